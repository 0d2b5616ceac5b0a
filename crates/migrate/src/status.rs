//! Implements `cetera migrate status`, which shows the progress of a migration and can wait for a healthy cluster.

use std::time::Duration;

use cetera_args::exit::{ERROR, Exit};
use cetera_args::{Command, Flag, Invocation};
use cetera_formats::format_duration;
use serde_json::{Value, json};

use crate::check::procedure::Procedure;
use crate::cluster::{Cluster, Implementation, Member, Phase, Role};
use crate::finalize::split_reason;
use crate::findings::{Findings, Severity};
use crate::output::{Format, Text};
use crate::quota;
use crate::session::{Session, read_flags};

/// Each round opens new connections and logs in, so this is not shorter.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// The blockers that waiting does not resolve.
const PERMANENT: [&str; 8] = [
    "hash-differs",
    "fenced",
    "directory-lost",
    "permission",
    "other-cluster",
    "split-cluster",
    "etcd-refused",
    "proxy",
];
/// Waiting ends once such a blocker has been seen this often in a row. A member that has just started can reject a token.
const PERMANENT_ROUNDS: usize = 3;

pub(crate) const COMMAND: Command = Command {
    long: "Show each member's implementation, version, role, lag and hash agreement, and the next step.

Exits with 0 if every member is reachable, has caught up and agrees, and no alarm is active.",
    flags: &[
        Flag::bool("wait", "wait until every member is reachable, has caught up and agrees"),
        Flag::duration("timeout", "5m", "how long to --wait"),
    ],
    ..Command::new("status", "Show the progress of a migration and the next step", run)
};

fn run(invocation: &Invocation) -> Result<(), Exit> {
    invocation.require_args(0, "status takes no arguments; use --endpoints, or --wait --timeout=DURATION")?;
    let (flags, format) = read_flags(invocation)?;
    if flags.changed("timeout") && !flags.bool("wait") {
        return Err(Exit::error("--timeout requires --wait; --command-timeout limits a single request"));
    }
    let session = Session::open(invocation, &flags)?;
    let (cluster, findings) = session.runtime.block_on(async {
        let (cluster, mut findings) = match flags.bool("wait") {
            true => wait(&session, flags.duration("timeout")).await,
            false => observe(&session, &mut None, true).await,
        };
        quota::check(&session, &cluster, &mut findings).await;
        (cluster, findings)
    });
    print(&cluster, &findings, format)?;
    if findings.is_blocked() { Err(Exit::silent(ERROR)) } else { Ok(()) }
}

/// Surveys the cluster. `revision` keeps the first revision that was seen, so that a busy cluster is no moving target.
async fn observe(session: &Session, revision: &mut Option<i64>, always_hash: bool) -> (Cluster, Findings) {
    let mut cluster = Cluster::survey(session).await;
    *revision = revision.or(cluster.members.iter().filter_map(Member::revision).max());
    let mut findings = Findings::default();
    cluster.assess(revision.unwrap_or(0), &mut findings);
    // Hashing is expensive for the members, so waiting postpones it until nothing else is missing.
    if always_hash || !findings.is_blocked() {
        cluster.compare_hashes(session).await;
        findings = Findings::default();
        cluster.assess(revision.unwrap_or(0), &mut findings);
        cluster.assess_hashes(&mut findings);
    }
    cluster.assess_possible_refusals(&mut findings);
    // After the last member, success also means that finalizing can follow at once.
    if !findings.is_blocked() && !cluster.members.iter().any(Member::is_etcd) {
        for reason in cluster.reports.iter().flat_map(|report| &report.blockers) {
            let (problem, remedy) = split_reason(reason);
            let message = format!("Finalizing is not possible yet: {problem}");
            findings.add(Severity::Blocker, "not-finalizable", "", &message, &remedy);
        }
    }
    (cluster, findings)
}

async fn wait(session: &Session, timeout: Duration) -> (Cluster, Findings) {
    let (mut last, mut revision, mut shown) = (<(Cluster, Findings)>::default(), None, String::new());
    let poll = async {
        let mut rounds = 0;
        loop {
            last = observe(session, &mut revision, false).await;
            let blockers = || last.1.of(Severity::Blocker);
            rounds = if blockers().any(|finding| PERMANENT.contains(&finding.code)) { rounds + 1 } else { 0 };
            let Some(first) = blockers().next().filter(|_| rounds < PERMANENT_ROUNDS) else { break };
            if shown != first.summary() {
                shown = first.summary();
                cetera_args::report::note(format_args!("Waiting: {shown}"));
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    };
    if tokio::time::timeout(timeout, poll).await.is_err() {
        let message = format!("The cluster did not become ready within {}.", format_duration(timeout));
        let remedy = "Wait again with a longer --timeout. Converting a large database takes time; the member's log \
                      shows its progress.";
        last.1.add(Severity::Blocker, "timeout", "", &message, remedy);
    }
    last
}

fn print(cluster: &Cluster, findings: &Findings, format: Format) -> Result<(), Exit> {
    let row = |member: &Member| {
        let [name, id, implementation, version, role] = member.cells();
        [name, id, implementation, version, role, member.lag_text(), member.hash_text()]
    };
    let mut text = Text::default();
    text.section("Members");
    text.table(["NAME", "ID", "IMPLEMENTATION", "VERSION", "ROLE", "LAG", "HASH"], cluster.members.iter().map(row));
    findings.write(&mut text);
    text.section("");
    text.paragraph("Migration: ", &progress(cluster));
    let next = next_step(cluster, findings);
    text.paragraph("Next step: ", &next);
    let json = json!({
        "ok": !findings.is_blocked(),
        "phase": cluster.phase().name(),
        "finalized": cluster.phase() == Phase::Finalized,
        "members": cluster.members.iter().map(Member::json).collect::<Value>(),
        "findings": findings.json(),
        "next_member": next_member(cluster).filter(|_| !findings.is_blocked()).map(|member| &member.name),
        "next_step": next,
    });
    format.print(&text, &json)
}

fn progress(cluster: &Cluster) -> String {
    match cluster.phase() {
        Phase::Unknown if cluster.is_split() => "Unknown, because the members are not in one cluster.".to_owned(),
        Phase::Unknown => "Unknown, because no Cetera member responded and not every member was checked.".to_owned(),
        Phase::NotStarted => "Not started. Every member runs etcd.".to_owned(),
        Phase::Migrating => format!(
            "In progress, not finalized. Cetera runs on {} of {} members.",
            cluster.running(Implementation::Cetera).count(),
            cluster.members.len()
        ),
        Phase::Finalized => "Finalized, or the cluster never ran etcd. etcd members cannot join.".to_owned(),
    }
}

/// Returns the etcd member to migrate next, if a rolling migration is possible.
fn next_member(cluster: &Cluster) -> Option<&Member> {
    let next = cluster.running(Implementation::Etcd).min_by_key(|member| member.role);
    next.filter(|_| matches!(Procedure::of(cluster), Procedure::Rolling | Procedure::Restart))
}

fn next_step(cluster: &Cluster, findings: &Findings) -> String {
    if findings.is_blocked() {
        return "Resolve the blockers before you stop any member.".to_owned();
    }
    match (cluster.phase(), next_member(cluster)) {
        (Phase::Finalized, _) => "None.".to_owned(),
        (phase, Some(member)) => format!(
            "{} etcd on {}{}, start Cetera there with the same flags and data directory, and run \
             `cetera migrate status --wait`.",
            if phase == Phase::NotStarted { "Run `cetera migrate check`. Then stop" } else { "Stop" },
            member.name,
            if member.role == Some(Role::Leader) { " with SIGTERM, which hands over its leadership" } else { "" },
        ),
        _ if cluster.members.iter().any(Member::is_etcd) => {
            "Run `cetera migrate check`, because these etcd releases cannot migrate one member at a time.".to_owned()
        }
        _ => {
            "Run `cetera migrate finalize` when you no longer need a way back to etcd. It cannot be undone.".to_owned()
        }
    }
}
