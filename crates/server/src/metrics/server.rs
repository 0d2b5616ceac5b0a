//! Renders the member's own metrics: leadership, proposals, health checks, slow disks and alarms.

use std::fmt::Write as _;
use std::sync::PoisonError;
use std::sync::atomic::{AtomicU64, Ordering};

use cetera_config::{GIT_SHA, VERSION};
use cetera_net::clock;
use cetera_node::conditions::Conditions;
use cetera_node::published::Published;

use super::{Metrics, escape, family, labelled, member_name, metric};

pub(super) fn render(out: &mut String, published: &Published, quota_bytes: Option<u64>, metrics: &Metrics) {
    let load = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
    let id = format!("server_id=\"{:x}\"", published.member_id);
    let version = format!("server_version=\"{VERSION}\"");
    labelled(out, "gauge", "etcd_server_id", "Server or member ID in hexadecimal format.", &id, 1);
    labelled(out, "gauge", "etcd_server_version", "Which version is running.", &version, 1);
    let build = format!("server_go_version=\"{GIT_SHA}\"");
    labelled(out, "gauge", "etcd_server_go_version", "The build identifier of the server.", &build, 1);
    if let Some((minor, _)) = published.cluster_version.rsplit_once('.') {
        let labels = format!("cluster_version=\"{minor}\"");
        labelled(out, "gauge", "etcd_cluster_version", "Which version is running.", &labels, 1);
    }
    let leads = published.leader == published.member_id && published.member_id != 0;
    for (name, help, value) in [
        (
            "etcd_server_has_leader",
            "Whether or not a leader exists. 1 is existence, 0 is not.",
            u64::from(published.leader != 0),
        ),
        ("etcd_server_is_leader", "Whether or not this member is a leader. 1 if is, 0 otherwise.", u64::from(leads)),
        (
            "etcd_server_is_learner",
            "Whether or not this member is a learner. 1 if is, 0 otherwise.",
            u64::from(published.is_learner),
        ),
        (
            "cetera_server_state_fenced",
            "Whether this member rejects requests because its state is corrupt or differs from the majority's. 1 if so, 0 otherwise.",
            u64::from(published.fenced),
        ),
        (
            "cetera_server_stale",
            "Whether this member has no leader, or cannot keep up with it or reach it. 1 if so, 0 otherwise.",
            u64::from(Conditions::of(published, clock::now_ms()).any(|row| row.is_stale)),
        ),
        (
            "cetera_server_foreign_members",
            "The number of running members that belong to a different cluster history.",
            published.history.conflicts.len() as u64,
        ),
        (
            "cetera_server_unverified_members",
            "The number of running members whose state could not be confirmed equal to this member's for a minute.",
            published.unverified.len() as u64,
        ),
        (
            "cetera_server_disagreeing_members",
            "The number of running members that had different voters or learners than this member at the same log index.",
            published.disagreeing.len() as u64,
        ),
        (
            "cetera_server_disk_low",
            "Whether this member's disk has no room for writes that grow the store. 1 if so, 0 otherwise.",
            u64::from(metrics.disk_low.load(Ordering::Relaxed)),
        ),
        (
            "etcd_server_proposals_committed_total",
            "The total number of consensus proposals committed.",
            published.committed_index,
        ),
        (
            "etcd_server_proposals_applied_total",
            "The total number of consensus proposals applied.",
            published.applied_index,
        ),
        (
            "etcd_server_proposals_pending",
            "The current number of pending proposals to commit.",
            load(&metrics.proposals_pending),
        ),
    ] {
        metric(out, "gauge", name, help, value);
    }
    let (name, help) = ("etcd_server_quota_backend_bytes", "Current backend storage quota size in bytes.");
    metric(out, "gauge", name, help, quota_bytes.map_or(-1, |bytes| bytes as i64));
    for (name, help, value) in [
        ("etcd_server_leader_changes_seen_total", "The number of leader changes seen.", load(&metrics.leader_changes)),
        (
            "etcd_server_proposals_failed_total",
            "The total number of failed proposals seen.",
            load(&metrics.proposals_failed),
        ),
        (
            "etcd_server_heartbeat_send_failures_total",
            "The total number of leader heartbeats sent late (likely overloaded).",
            load(&metrics.heartbeats_late),
        ),
        (
            "etcd_server_learner_promote_successes",
            "The total number of successful learner promotions while this member is leader.",
            load(&metrics.promotions),
        ),
        (
            "etcd_server_read_indexes_failed_total",
            "The total number of failed read indexes seen.",
            load(&metrics.reads_unconfirmed),
        ),
        (
            "etcd_server_slow_read_indexes_total",
            "The total number of read requests that timed out before leadership was confirmed.",
            load(&metrics.reads_late),
        ),
        ("etcd_server_health_success", "The total number of successful health checks", load(&metrics.health_success)),
        ("etcd_server_health_failures", "The total number of failed health checks", load(&metrics.health_failures)),
    ] {
        metric(out, "counter", name, help, value);
    }
    let failed = metrics.promotions_failed.lock().unwrap_or_else(PoisonError::into_inner).clone();
    let name = "etcd_server_learner_promote_failures";
    let series = failed.iter().map(|(reason, count)| (format!("Reason=\"{reason}\""), *count));
    family(out, "counter", name, "The total number of failed learner promotions while this member is leader.", series);
    let alarms = published.alarms.iter().map(|alarm| {
        let kind = cetera_proto::etcdserverpb::AlarmType::try_from(alarm.alarm).map_or("", |kind| kind.as_str_name());
        (format!("alarm_type=\"{kind}\",server_id=\"{:x}\"", alarm.member_id), 1)
    });
    family(out, "gauge", "etcd_debugging_server_alarms", "Alarms for every member in cluster.", alarms);
    let slow = published.slow_disks.iter();
    slow_disks(out, slow.map(|disk| (disk.member, member_name(published, disk.member), disk.latency_ms)));
}

/// Renders a series for each member ID, member name and latency in milliseconds.
fn slow_disks<'a>(out: &mut String, disks: impl Iterator<Item = (u64, &'a str, u64)>) {
    const NAME: &str = "cetera_server_slow_disk_latency_seconds";
    for (index, (id, name, latency_ms)) in disks.enumerate() {
        if index == 0 {
            let _ = writeln!(out, "# HELP {NAME} The sync latency of each member with a slow disk.");
            let _ = writeln!(out, "# TYPE {NAME} gauge");
        }
        let (name, seconds) = (escape(name), latency_ms as f64 / 1_000.0);
        let _ = writeln!(out, "{NAME}{{member_id=\"{id:x}\",member_name=\"{name}\"}} {seconds}");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_slow_disk_has_a_series_that_names_its_member() {
        let mut text = String::new();
        slow_disks(&mut text, std::iter::empty());
        assert_eq!(text, "");
        slow_disks(&mut text, [(0xab, "m1", 500), (0xcd, "m\"2", 2_000)].into_iter());
        let series = [
            r#"cetera_server_slow_disk_latency_seconds{member_id="ab",member_name="m1"} 0.5"#,
            r#"cetera_server_slow_disk_latency_seconds{member_id="cd",member_name="m\"2"} 2"#,
        ];
        assert_eq!(text.lines().skip(2).collect::<Vec<_>>(), series);
    }
}
