//! Checks the cluster after a round's faults: members accept writes, watchers catch up, a restart changes nothing, and
//! all members agree.

use std::rc::Rc;
use std::time::{Duration, Instant};

use cetera_check::history::{Outcome, Request};
use cetera_proto::etcdserverpb as pb;
use cetera_proto::services::MethodId;
use cetera_rng::Rng;
use tokio::time::{sleep, timeout};

use crate::backup::Archive;
use crate::conn::Reply;
use crate::load::{self, Phase, Shared};
use crate::member::{AUTO, Member, SERVE_TIMEOUT};
use crate::nemesis::Harness;
use crate::state::equal_states;

/// How long the load continues after the last fault.
const COOL_DOWN: Duration = Duration::from_millis(1_000);
/// Timeout for one request to a healthy member.
const CALL_TIMEOUT: Duration = Duration::from_secs(10);
/// Timeout for clients and watchers to finish.
const END_TIMEOUT: Duration = Duration::from_secs(60);
/// Timeout for a member to exit when it must refuse to start.
const REFUSE_TIMEOUT: Duration = Duration::from_secs(15);
/// Timeout for members to reach the same revision, which expiring leases keep advancing.
const CONVERGE_TIMEOUT: Duration = Duration::from_secs(20);

/// The result of a successful recovery.
#[derive(Copy, Clone, Debug)]
pub struct Recovery {
    /// The time from the last fault until every member accepted a write.
    pub recovered: Duration,
    /// Whether state hashes were compared in addition to `HashKV`.
    pub states_compared: bool,
}

/// Runs the checks and returns the first violation.
pub async fn verify(
    harness: &Rc<Harness>,
    shared: &Rc<Shared>,
    mut load: load::Load,
    archive: Option<&Archive>,
    rng: &mut Rng,
) -> Result<Recovery, String> {
    let started = Instant::now();
    harness.finish_replacement(rng).await?;
    let replaced = started.elapsed();
    for member in &harness.members {
        member.await_serving(SERVE_TIMEOUT).await?;
    }
    let client = shared.client();
    await_writes(shared, harness, client).await?;
    let recovered = started.elapsed() - replaced;
    if recovered > SERVE_TIMEOUT / 2 {
        harness.report(format!("members took {recovered:?} to serve after the last fault"));
    }
    sleep(COOL_DOWN).await;
    let head = drain(harness, shared, &mut load).await?;
    let before = equal_hashes(harness, head).await?;
    equal_states(harness).await?;
    no_alarm(harness).await?;
    if harness.members.len() > 1 && rng.chance(50) && !harness.members[0].has_flag(AUTO) {
        refuses_to_bootstrap(harness, rng).await?;
    }
    if harness.members.len() > 1 && rng.chance(50) {
        restart(harness, &harness.members.iter().collect::<Vec<_>>()).await?;
    } else {
        for member in &harness.members {
            restart(harness, &[member]).await?;
        }
    }
    for (n, member) in harness.members.iter().enumerate() {
        let mut replays = tokio::task::JoinSet::new();
        replays.spawn_local(load::replay(Rc::clone(shared), n, rng.next_u64()));
        join_watchers(&mut replays).await.map_err(|message| format!("replay: {message}"))?;
        member.health().await?;
    }
    read_all(shared, harness, client).await?;
    let after = equal_hashes(harness, head).await?;
    if before.compact_revision == after.compact_revision && before.hash != after.hash {
        let (before, after) = (before.hash, after.hash);
        return Err(format!("HashKV at {head} changed from {before} to {after} after a restart"));
    }
    if let Some(archive) = archive {
        archive.verify(&after).await?;
        harness.note("restored the final state from the archive".to_owned());
    }
    Ok(Recovery { recovered, states_compared: equal_states(harness).await? })
}

/// Stops the clients, reads all keys from every member, and waits for the watchers to reach the returned revision.
///
/// # Errors
/// If a read fails, or a client or watcher does not finish.
pub async fn drain(harness: &Harness, shared: &Rc<Shared>, load: &mut load::Load) -> Result<i64, String> {
    shared.close();
    let callers = timeout(END_TIMEOUT, async { while load.callers.join_next().await.is_some() {} }).await;
    callers.map_err(|_| "clients did not finish")?;
    let head = read_all(shared, harness, shared.client()).await?;
    shared.enter(Phase::CatchUp(head));
    join_watchers(&mut load.watchers).await?;
    if shared.lost_events.get() {
        return Err("a compaction overtook the watcher that records every revision".to_owned());
    }
    Ok(head)
}

/// Kills the members at once, restarts them and waits until they serve.
async fn restart(harness: &Harness, members: &[&Member]) -> Result<(), String> {
    let locked: Vec<_> = members.iter().filter_map(|member| member.try_lock()).collect();
    members.iter().for_each(|member| harness.kill_member(member));
    members.iter().try_for_each(|member| member.start())?;
    drop(locked);
    for member in members {
        member.await_serving(SERVE_TIMEOUT).await?;
    }
    Ok(())
}

/// Checks that a member with an emptied directory and its original flags does not bootstrap again, because its peers
/// know it.
async fn refuses_to_bootstrap(harness: &Harness, rng: &mut Rng) -> Result<(), String> {
    let member = &harness.members[rng.within(0, harness.members.len() as u64) as usize];
    // etcd does not check for removed IDs.
    if (member.is_etcd() || !harness.has_hooks()) && member.is_replacement() {
        return Ok(());
    }
    let lock = member.try_lock();
    harness.kill_member(member);
    let ended = member.start_emptied(REFUSE_TIMEOUT).await?;
    member.start()?;
    drop(lock);
    member.await_serving(SERVE_TIMEOUT).await?;
    match ended {
        Some(status) if status.code().is_some_and(|code| code != 0) => {
            harness.note("refused to start on an emptied directory".to_owned());
            Ok(())
        }
        other => {
            let name = &member.launch.place.name;
            Err(format!("{name} did not refuse to start on an emptied directory: {other:?}"))
        }
    }
}

/// Checks that every member responds and reports no CORRUPT alarm.
pub async fn no_alarm(harness: &Harness) -> Result<(), String> {
    for member in &harness.members {
        let name = &member.launch.place.name;
        let conn = member.dial(CALL_TIMEOUT).await;
        let conn = conn.ok_or_else(|| format!("cannot connect to {name}"))?;
        match conn.call::<_, pb::AlarmResponse>(MethodId::Alarm, &pb::AlarmRequest::default(), CALL_TIMEOUT).await {
            Reply::Done(reply) if reply.alarms.iter().any(|alarm| alarm.alarm == pb::AlarmType::Corrupt as i32) => {
                return Err(format!("{name} reports a CORRUPT alarm: {:?}", reply.alarms));
            }
            Reply::Done(_) => {}
            other => return Err(format!("{name}: Alarm: {other:?}")),
        }
    }
    Ok(())
}

/// Waits until all members are at the same revision, and checks that their `HashKV` agrees.
async fn equal_hashes(harness: &Harness, revision: i64) -> Result<pb::HashKvResponse, String> {
    let started = Instant::now();
    loop {
        let mut hashes = hashes(harness, revision).await?;
        let at = |hash: &pb::HashKvResponse| {
            (hash.header.as_ref().map_or(0, |header| header.revision), hash.compact_revision)
        };
        if hashes.iter().all(|hash| at(hash) == at(&hashes[0])) {
            if hashes.iter().any(|hash| hash.hash != hashes[0].hash) {
                return Err(format!("HashKV at {revision} differs among members: {hashes:?}"));
            }
            return Ok(hashes.swap_remove(0));
        }
        if started.elapsed() > CONVERGE_TIMEOUT {
            return Err(format!("members did not reach the same revision within {CONVERGE_TIMEOUT:?}: {hashes:?}"));
        }
        sleep(Duration::from_millis(50)).await;
    }
}

async fn join_watchers(watchers: &mut tokio::task::JoinSet<bool>) -> Result<(), String> {
    let all = async {
        let mut behind = 0;
        while let Some(ended) = watchers.join_next().await {
            behind += u64::from(!matches!(ended, Ok(true)));
        }
        behind
    };
    match timeout(END_TIMEOUT, all).await {
        Ok(0) => Ok(()),
        Ok(behind) => Err(format!("{behind} watchers did not catch up")),
        Err(_) => Err("watchers did not finish".to_owned()),
    }
}

/// Waits until each member accepts a write.
async fn await_writes(shared: &Rc<Shared>, harness: &Harness, client: u32) -> Result<(), String> {
    let started = Instant::now();
    for (n, member) in harness.members.iter().enumerate() {
        let name = &member.launch.place.name;
        loop {
            let request = shared.unique_put();
            let last = match member.dial(CALL_TIMEOUT).await {
                None => "no connection".to_owned(),
                Some(conn) => {
                    match load::call(&shared.recorder, client, n as u32, &conn, &request, CALL_TIMEOUT).await.0 {
                        Outcome::Done(_) => break,
                        Outcome::Refused(text) | Outcome::Unknown(text) => text,
                    }
                }
            };
            if started.elapsed() > SERVE_TIMEOUT {
                return Err(format!("{name} still fails writes {SERVE_TIMEOUT:?} after the last fault: {last}"));
            }
            sleep(Duration::from_millis(100)).await;
        }
    }
    Ok(())
}

/// Reads all keys from each member, records the requests and returns the highest revision.
async fn read_all(shared: &Rc<Shared>, harness: &Harness, client: u32) -> Result<i64, String> {
    let mut head = 0;
    for (n, member) in harness.members.iter().enumerate() {
        let name = &member.launch.place.name;
        let conn = member.dial(CALL_TIMEOUT).await;
        let conn = conn.ok_or_else(|| format!("cannot connect to {name}"))?;
        let all = bytes::Bytes::from_static(b"\0");
        let request = Request::Range(pb::RangeRequest { key: all.clone(), range_end: all, ..Default::default() });
        match load::call(&shared.recorder, client, n as u32, &conn, &request, CALL_TIMEOUT).await.0 {
            Outcome::Done(response) => head = head.max(response.revision()),
            other => return Err(format!("{name}: reading all keys failed: {other:?}")),
        }
    }
    Ok(head)
}

async fn hashes(harness: &Harness, revision: i64) -> Result<Vec<pb::HashKvResponse>, String> {
    let mut hashes = Vec::new();
    for member in &harness.members {
        let name = &member.launch.place.name;
        let conn = member.dial(CALL_TIMEOUT).await;
        let conn = conn.ok_or_else(|| format!("cannot connect to {name}"))?;
        match conn.call(MethodId::HashKv, &pb::HashKvRequest { revision }, CALL_TIMEOUT).await {
            Reply::Done(hash) => hashes.push(hash),
            other => return Err(format!("{name}: HashKV: {other:?}")),
        }
    }
    Ok(hashes)
}
