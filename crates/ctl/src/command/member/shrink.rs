//! Implements `member shrink`, which removes members one at a time without an election or a loss of the quorum.

use std::time::{Duration, Instant};

use cetera_args::exit::Exit;
use cetera_args::report::note;
use cetera_args::{Command, Flag, Invocation, print};
use cetera_etcd::Client;
use cetera_formats::{printable, quote};
use cetera_node::conditions::{Condition, Conditions};
use cetera_proto::ceterapb::NumbersRequest;
use cetera_proto::etcdserverpb::{
    AlarmRequest, Member, MemberListRequest, MemberRemoveRequest, MoveLeaderRequest, StatusRequest, StatusResponse,
};
use cetera_rng::member_id::is_replica_id;

use crate::connect::{Session, rpc};

pub(super) const COMMAND: Command = Command {
    long: "Removes every member that --keep does not name, after moving leadership to one that it names.

Run it before you stop the departing members. It removes nothing until every name in --keep is a
healthy voting member, and it is safe to repeat. It ignores read replicas.",
    example: "cetera ctl member shrink --keep m1,m2,m3",
    flags: &[
        Flag::texts("keep", "", "names of the members that remain (required)"),
        Flag::duration("timeout", "2m0s", "how long to retry while the cluster is not ready for a change"),
    ],
    ..Command::new("shrink --keep <names>", "Removes all members except the named ones", run)
};

const RETRY: Duration = Duration::from_millis(500);
/// How often, at intervals of [`RETRY`], the leader is asked whether the members have synced an entry.
const SYNC_POLLS: usize = 6;
/// How long a member with the default timeouts takes to report that a sync hangs, if its peers run etcd.
const HANG_DETECTION: Duration = Duration::from_secs(8);

enum Failure {
    Temporary(String),
    Permanent(Exit),
}

impl From<rpc::Error> for Failure {
    fn from(error: rpc::Error) -> Failure {
        use cetera_etcd::Code::{InvalidArgument, PermissionDenied, Unauthenticated};
        match error.0.code {
            InvalidArgument | PermissionDenied | Unauthenticated => Failure::Permanent(error.into()),
            _ => Failure::Temporary(error.to_string()),
        }
    }
}

impl From<Exit> for Failure {
    fn from(exit: Exit) -> Failure {
        Failure::Permanent(exit)
    }
}

fn run(invocation: &Invocation) -> Result<(), Exit> {
    invocation.require_args(0, "member shrink takes no arguments; use --keep NAME,NAME")?;
    let keep: Vec<String> = invocation.flags.texts("keep").iter().map(|name| name.trim().to_owned()).collect();
    if keep.is_empty() || keep.iter().any(String::is_empty) {
        return Err(Exit::bad_args("--keep must name the members that remain"));
    }
    let (session, started) = (Session::open_lazily(invocation)?, Instant::now());
    let (mut client, mut last_reason) = (session.client.clone(), String::new());
    loop {
        match session.block_on(rpc::quietly(step(&session, &mut client, &keep))) {
            Ok(true) => return Ok(()),
            Ok(false) => {}
            Err(Failure::Permanent(exit)) => return Err(exit),
            Err(Failure::Temporary(reason)) if started.elapsed() >= invocation.flags.duration("timeout") => {
                return Err(Exit::error(format!("the cluster was not fully shrunk: {reason}")));
            }
            Err(Failure::Temporary(reason)) => {
                if reason != last_reason {
                    note(format_args!("Waiting: {reason}"));
                    last_reason = reason;
                }
                std::thread::sleep(RETRY);
            }
        }
    }
}

/// Makes one change, and points `client` at a member that remains. Returns whether the work is complete.
async fn step(session: &Session, client: &mut Client, keep: &[String]) -> Result<bool, Failure> {
    let members = rpc::call(client, &MemberListRequest { linearizable: true }).await?.members;
    if members.iter().all(|member| member.peer_urls.is_empty()) {
        return Err(
            Exit::error("the endpoint is a gRPC proxy, which hides the members; set --endpoints to a member").into()
        );
    }
    let others = members.iter().filter(|member| !member.is_learner || !is_replica_id(member.id));
    let (kept, departing): (Vec<_>, Vec<_>) = others.partition(|member| keep.contains(&member.name));
    if departing.is_empty() {
        let mut names: Vec<String> = members.iter().map(name).collect();
        names.sort();
        print(format!("The members are {}.\n", names.join(", ")).as_bytes())?;
        return Ok(true);
    }
    // A misspelled name would remove a member that should remain.
    if let Some(unknown) = keep.iter().find(|name| !members.iter().any(|member| member.name == **name)) {
        return Err(Exit::error(format!("no member is called {}; check --keep", quote(unknown.as_bytes()))).into());
    }
    // Members that are down or unreliable go first, because the quorum may need the others until then.
    let mut ranked = Vec::new();
    for member in &departing {
        let conditions = reach(session, member).await.map(|(_, status)| Condition::of_errors(&status.errors));
        ranked.push((
            conditions.map(|it| (!it.without(Condition::DiskFull).is_unreliable(), !it.is_unreliable())),
            *member,
        ));
    }
    ranked.sort_by_key(|(rank, _)| *rank);
    let (next, loses_reliable) = (ranked[0].1, ranked.iter().any(|(rank, _)| matches!(rank, Some((_, true)))));
    let mut leader_id = 0;
    for member in &kept {
        let unhealthy = || {
            Failure::Temporary(format!("{} must be a healthy voting member, reachable at its client URL", name(member)))
        };
        let (reached, status) = reach(session, member).await.ok_or_else(unhealthy)?;
        let conditions = Condition::of_errors(&status.errors);
        // Full members may remain if those that depart are no better.
        check_reliable(member, if loses_reliable { conditions } else { conditions.without(Condition::DiskFull) })?;
        (*client, leader_id) = (reached, status.leader);
    }
    let successor = kept.first().ok_or_else(|| Exit::error("--keep must name a voting member"))?;
    let leader = members.iter().find(|member| member.id == leader_id);
    let leader = leader.ok_or_else(|| Failure::Temporary("the cluster has no leader".to_owned()))?;
    let unreachable = || Failure::Temporary(format!("the leader {} is unreachable", name(leader)));
    let (leader, status) = reach(session, leader).await.ok_or_else(unreachable)?;
    check_disks(session, &leader, status.raft_index, &kept).await?;
    if departing.iter().any(|member| member.id == leader_id) {
        rpc::call(&leader, &MoveLeaderRequest { target_id: successor.id }).await?;
        print(format!("Moved leadership to {}.\n", name(successor)).as_bytes())?;
        return Ok(false);
    }
    rpc::call(client, &MemberRemoveRequest { id: next.id }).await?;
    print(
        format!("Removed {}. Stop it for good; with `auto`, it joins again if it is restarted.\n", name(next))
            .as_bytes(),
    )?;
    Ok(false)
}

fn check_reliable(member: &Member, conditions: Conditions) -> Result<(), Failure> {
    let Some(text) = conditions.first(|row| row.is_unreliable.then(|| row.text())) else { return Ok(()) };
    Err(Failure::Temporary(format!("{} is not healthy. {}", name(member), text.replace("NAME", "It"))))
}

/// Checks that the followers in `kept` sync an entry after `index`. An idle member does not know that its disk hangs.
async fn check_disks(session: &Session, leader: &Client, index: u64, kept: &[&Member]) -> Result<(), Failure> {
    // Listing the alarms appends an entry, and changes nothing.
    rpc::call(leader, &AlarmRequest::default()).await?;
    let mut late = String::new();
    for _ in 0..SYNC_POLLS {
        let appended = rpc::call(leader, &StatusRequest {}).await?.raft_index.saturating_sub(index);
        // etcd does not report its followers' progress.
        let Ok(numbers) = rpc::call(leader, &NumbersRequest {}).await else { return recheck(session, kept).await };
        let is_late = |id| numbers.progress.iter().any(|it| it.member_id == id && it.behind >= appended);
        let Some(member) = kept.iter().find(|member| is_late(member.id)) else { return Ok(()) };
        late = name(member);
        tokio::time::sleep(RETRY).await;
    }
    Err(Failure::Temporary(format!("{late} has not synced the latest write; check its disk")))
}

/// Asks the members themselves after a write. If its disk hangs, etcd then serves no linearizable request.
async fn recheck(session: &Session, kept: &[&Member]) -> Result<(), Failure> {
    tokio::time::sleep(HANG_DETECTION).await;
    for member in kept {
        let late = || Failure::Temporary(format!("{} has not applied the latest write; check its disk", name(member)));
        let (_, status) = reach(session, member).await.ok_or_else(late)?;
        check_reliable(member, Condition::of_errors(&status.errors).without(Condition::DiskFull))?;
    }
    Ok(())
}

/// Returns a client of a voting member that serves linearizable requests, and its status.
async fn reach(session: &Session, member: &Member) -> Option<(Client, StatusResponse)> {
    let client = session.config.plain_builder(&member.client_urls).build().ok()?;
    let status = rpc::call(&client, &StatusRequest {}).await.ok()?;
    rpc::call(&client, &MemberListRequest { linearizable: true }).await.ok()?;
    (status.header.as_ref()?.member_id == member.id && !member.is_learner).then_some((client, status))
}

fn name(member: &Member) -> String {
    if member.name.is_empty() { format!("{:x}", member.id) } else { printable(member.name.as_bytes()) }
}
