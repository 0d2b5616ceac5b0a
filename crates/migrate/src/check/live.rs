//! Checks a running cluster and the flags that its members expose.

use cetera_node::recovery::Start;
use cetera_proto::etcdserverpb::{AuthStatusRequest, AuthStatusResponse};
use cetera_proto::services::MethodId;
use futures_util::future::join_all;
use serde_json::{Value, json};

use super::flags::Flags;
use super::mixed;
use super::procedure::{self, Procedure, Tolerance};
use crate::cluster::{Cluster, Hash, Member, Role};
use crate::findings::Findings;
use crate::output::{Text, bytes};
use crate::session::{Session, call, is_denied};

pub(super) struct Live {
    cluster: Cluster,
    pub(super) procedure: Procedure,
    is_auth_enabled: Option<bool>,
}

impl Live {
    /// Also returns the flags of the members, except for the one that the `given` flags describe.
    pub(super) async fn check(session: &Session, given: Option<&Flags>, findings: &mut Findings) -> (Live, Vec<Flags>) {
        let mut cluster = Cluster::survey(session).await;
        let revision = cluster.members.iter().filter_map(Member::revision).max().unwrap_or(0);
        cluster.compare_hashes(session).await;
        cluster.assess(revision, findings);
        cluster.assess_hashes(findings);
        procedure::assess(&cluster, findings);
        let flags = read_flags(session, &cluster, given, findings).await;
        let is_auth_enabled = is_auth_enabled(&cluster).await;
        (Live { procedure: Procedure::of(&cluster), cluster, is_auth_enabled }, flags)
    }

    pub(super) fn is_silent(&self) -> bool {
        self.cluster.is_silent()
    }

    /// Returns whether this cluster is known not to have the member.
    pub(super) fn excludes(&self, cluster_id: u64, member_id: u64) -> bool {
        let mut headers = self.cluster.statuses().filter_map(|status| status.header.as_ref());
        let is_listed = self.cluster.members.iter().any(|member| member.id == member_id);
        headers.any(|header| header.cluster_id != cluster_id) || (self.cluster.unlisted.is_none() && !is_listed)
    }

    /// Returns whether all voters agree, or `None` if some were not compared and none differs.
    fn hashes_agree(&self) -> Option<bool> {
        let members = &self.cluster.members;
        let differs = members.iter().any(|member| member.hash == Hash::Differs);
        let is_complete = members.iter().all(|m| m.hash == Hash::Agrees || m.role == Some(Role::Learner));
        (differs || (is_complete && self.cluster.unlisted.is_none())).then_some(!differs)
    }

    fn alarms(&self) -> Option<Vec<String>> {
        let mut alarms: Vec<_> = self.cluster.alarms().into_iter().map(|(alarm, _)| alarm).collect();
        alarms.dedup();
        self.cluster.statuses().next().map(|_| alarms)
    }

    pub(super) fn write(&self, text: &mut Text) {
        const UNKNOWN: &str = "not checked";
        let row = |member: &Member| {
            let [name, id, implementation, version, role] = member.cells();
            let size = member.status.as_ref().map(|status| status.db_size.unsigned_abs());
            let [size, needed] = [size, space_needed(member)].map(|size| size.map(bytes));
            let [size, needed] = [size, needed.map(|size| format!("about {size}"))].map(|it| it.unwrap_or("-".into()));
            [name, id, implementation, version, role, size, needed, member.hash_text()]
        };
        text.section("Members");
        let titles = ["NAME", "ID", "IMPLEMENTATION", "VERSION", "ROLE", "DATABASE", "DISK NEEDED", "HASH"];
        text.table(titles, self.cluster.members.iter().map(row));

        text.section("Cluster");
        let alarms = self.alarms().map(|alarms| if alarms.is_empty() { "none".to_owned() } else { alarms.join(", ") });
        text.field("Alarms", alarms.as_deref().unwrap_or(UNKNOWN));
        let downgrade =
            self.cluster.downgrade_target().map_or("none".to_owned(), |target| format!("in progress, to {target}"));
        text.field("Downgrade", if alarms.is_some() { &downgrade } else { UNKNOWN });
        text.field(
            "Authentication",
            self.is_auth_enabled.map_or(UNKNOWN, |on| if on { "enabled" } else { "disabled" }),
        );
        let hashes = match (self.hashes_agree(), self.cluster.hash_revision) {
            (Some(true), Some(revision)) => &format!("agree at revision {revision}"),
            (Some(true), None) => "agree",
            (Some(false), _) => "differ",
            (None, _) => "not compared on every voter",
        };
        text.field("Hashes", hashes);
        let tolerance = Tolerance::of(&self.cluster).map(|tolerance| {
            let verdict = if tolerance.allows_one_down() { "one member can stop" } else { "no voter can stop" };
            let Tolerance { voters, healthy, quorum } = tolerance;
            format!("{verdict} (voters up: {healthy} of {voters}, quorum: {quorum})")
        });
        text.field("Fault tolerance", tolerance.as_deref().unwrap_or(UNKNOWN));
    }

    pub(super) fn json(&self) -> Value {
        let member = |member: &Member| {
            let mut json = member.json();
            json["needed_bytes"] = space_needed(member).into();
            json
        };
        json!({
            "phase": self.cluster.phase().name(),
            "members": self.cluster.members.iter().map(member).collect::<Value>(),
            "alarms": self.alarms(),
            "downgrade_target": self.cluster.downgrade_target(),
            "auth_enabled": self.is_auth_enabled,
            "hashes_agree": self.hashes_agree(),
            "hash_revision": self.cluster.hash_revision,
            "tolerates_one_down": Tolerance::of(&self.cluster).map(|tolerance| tolerance.allows_one_down()),
        })
    }
}

/// Estimates the free disk space that converting an etcd member takes: a copy of the data with room for its index, and
/// the files that a member preallocates. Checking the directory gives the exact figure.
fn space_needed(member: &Member) -> Option<u64> {
    let status = member.status.as_ref().filter(|_| member.is_etcd())?;
    let (data, start) = (status.db_size_in_use.unsigned_abs(), Start::default());
    Some(data.saturating_add(data / 2).saturating_add(start.log.segment_bytes + 2 * start.wal.segment_bytes))
}

async fn is_auth_enabled(cluster: &Cluster) -> Option<bool> {
    if cluster.unlisted.as_ref().is_some_and(is_denied) {
        return Some(true);
    }
    let leader = cluster.members.iter().find(|member| member.role == Some(Role::Leader))?;
    match call::<AuthStatusResponse>(leader.client.as_ref()?, MethodId::AuthStatus, AuthStatusRequest {}).await {
        Ok(response) => Some(response.enabled),
        Err(error) => is_denied(&error).then_some(true),
    }
}

async fn read_flags(
    session: &Session,
    cluster: &Cluster,
    given: Option<&Flags>,
    findings: &mut Findings,
) -> Vec<Flags> {
    let is_given = |member: &Member| given.is_some_and(|given| given.values.text("name") == member.name);
    let members = || cluster.members.iter().filter(|member| member.is_reachable && !is_given(member));
    let read = async |member: &Member| match (&member.client, &member.endpoint) {
        (Some(_), Some(url)) => tokio::join!(session.page(url, "/debug/vars"), session.page(url, "/metrics")),
        _ => (Err(member.error.clone()), Ok(Vec::new())),
    };
    let mut all = Vec::new();
    for (member, (vars, metrics)) in members().zip(join_all(members().map(read)).await) {
        if member.is_etcd() {
            let flags = Flags::remote(&member.name, vars, findings);
            let metrics = metrics.unwrap_or_default();
            mixed::check_member(&member.name, flags.as_ref(), &String::from_utf8_lossy(&metrics), findings);
            all.extend(flags);
        } else {
            // A Cetera member has accepted its flags already. They only matter for the comparison.
            all.extend(Flags::remote(&member.name, vars, &mut Findings::default()));
        }
    }
    all
}
