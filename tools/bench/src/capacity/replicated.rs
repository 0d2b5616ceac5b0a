//! Takes three members through an outage and a replacement, under steady updates and compactions.

use std::cell::RefCell;
use std::rc::Rc;
use std::time::{Duration, Instant};

use tokio::time::sleep;

use super::{Capacity, UPDATED_ONE_IN};
use crate::cluster::start_learner;
use crate::files::disk_bytes;
use crate::load::unary::{Load, PACED_IN_FLIGHT};
use crate::load::wire;
use crate::operations::LARGE_VALUE_BYTES;
use crate::rng::Rng;
use crate::store::compact_all;
use crate::store::model::{Keys, SharedModel, Writes};
use crate::suite::members::{Member, Members, megabytes, milliseconds};
use crate::suite::results::Figures;

const COMPACTION_INTERVAL: Duration = Duration::from_secs(15);
/// A member has caught up once it is at most this far behind.
const LAG_MAX: Duration = Duration::from_millis(250);

impl Capacity {
    pub(super) async fn replicated(
        &self,
        members: &Members,
        model: &SharedModel,
        figures: &mut Figures,
    ) -> Result<(), String> {
        let leader = members.leader().await?;
        let follower = members.voters.iter().find(|it| it.address() != leader.address()).ok_or("no follower")?;
        let keys = Keys::Random((self.large_keys / UPDATED_ONE_IN).max(3 * PACED_IN_FLIGHT as u64), Rng::new(1));
        let writes = Rc::new(RefCell::new(Writes::new(model, keys, PACED_IN_FLIGHT)));
        let load = Load::paced(&[leader.address()], self.updates_per_second, 1, writes)?;
        // The replacement has the follower's addresses and directory.
        let joiner = Member::new(follower.launch.clone().with_flags(["--initial-cluster-state=existing"]));
        let mut snapshots = snapshots_sent(members)?;
        let mut end_phase = |phase: &str| {
            let (meter, before) = (load.take_meter(), std::mem::replace(&mut snapshots, snapshots_sent(members)?));
            figures.set(format!("{phase}_s"), meter.measured().as_secs_f64());
            figures.set(format!("{phase}_mb_s"), meter.rate() * megabytes(LARGE_VALUE_BYTES as u64));
            figures.set(format!("{phase}_pause_ms"), milliseconds(meter.longest_pause));
            figures.set(format!("{phase}_snapshots"), (snapshots - before) as f64);
            figures.set(format!("{phase}_wal_mb"), megabytes(disk_bytes(&leader.launch.data_dir.join("member/wal"))));
            meter.check()
        };
        let faults = async {
            caught_up(leader, follower).await?;
            follower.kill()?;
            load.measure();
            sleep(self.outage).await;
            end_phase("outage")?;
            follower.spawn()?;
            caught_up(leader, follower).await?;
            end_phase("return")?;
            remove(leader, follower).await?;
            load.measure();
            let (id, _) = start_learner(leader, &joiner).await?;
            caught_up(leader, &joiner).await?;
            leader.client()?.promote_member(id).await.map_err(|error| format!("cannot promote: {error}"))?;
            end_phase("replacement")
        };
        tokio::select! {
            outcome = faults => outcome?,
            outcome = compact_regularly(leader) => outcome?,
        }
        load.stop().await?;
        figures.set("leader_peak_memory_mb", megabytes(leader.take_peak()));
        self.verify(&joiner.address(), model).await
    }
}

async fn compact_regularly(leader: &Member) -> Result<(), String> {
    loop {
        sleep(COMPACTION_INTERVAL).await;
        compact_all(&leader.address(), false).await?;
    }
}

async fn caught_up(leader: &Member, member: &Member) -> Result<(), String> {
    // Field 7 is `raftAppliedIndex`.
    let applied = async |member: &Member| wire::integer(&member.status().await, 7);
    loop {
        let target = applied(leader).await;
        sleep(LAG_MAX).await;
        if target > 0 && applied(member).await >= target {
            return Ok(());
        }
        member.check_running()?;
    }
}

/// Kills and removes a member, and deletes its data.
async fn remove(leader: &Member, member: &Member) -> Result<(), String> {
    let status = member.status().await;
    let id = wire::integer(wire::message(&status, 1).ok_or("the follower has no status")?, 2) as u64;
    member.kill()?;
    let (client, deadline) = (leader.client()?, Instant::now() + Duration::from_secs(10));
    // A cluster rejects the removal until its peers have been connected for a few seconds.
    while let Err(error) = client.remove_member(id).await {
        if Instant::now() > deadline {
            return Err(format!("cannot remove the follower: {error}"));
        }
        sleep(LAG_MAX).await;
    }
    let dir = member.launch.data_dir.clone();
    let removed = tokio::task::spawn_blocking(|| std::fs::remove_dir_all(dir)).await;
    removed.map_err(|error| error.to_string())?.map_err(|error| format!("cannot delete its data: {error}"))
}

/// Counts the snapshot transfers that the voters have begun.
fn snapshots_sent(members: &Members) -> Result<usize, String> {
    let count = |voter: &Member| {
        let log = std::fs::read_to_string(&voter.launch.log).map_err(|error| format!("cannot read a log: {error}"))?;
        Ok(log.matches("sending database snapshot").count())
    };
    members.voters.iter().map(count).sum()
}
