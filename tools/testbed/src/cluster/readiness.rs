//! Defines when a member is ready, and when a cluster has settled.

use std::time::{Duration, Instant};

use cetera_proto::etcdserverpb as pb;
use tokio::time::{sleep, timeout};

use super::client::block_on;
use super::{Client, Member};
use crate::calls::Status;
use crate::wait::TIMEOUT;

/// A probe that was forwarded to a lost leader gets no response.
const PROBE_TIMEOUT: Duration = Duration::from_secs(1);

#[derive(Clone, Copy)]
struct Pace {
    interval: Duration,
    /// The time that each timeout adds to the next probe's.
    backoff: Duration,
}

/// Sets the resolution of the startup times that benchmarks report.
const PRECISE: Pace = Pace { interval: Duration::from_millis(1), backoff: Duration::ZERO };
/// Allows for logins to several members on a busy machine.
const RELAXED: Pace = Pace { interval: Duration::from_millis(20), backoff: PROBE_TIMEOUT };

impl Member {
    /// Waits until the member is ready. See [`Member::try_ready`].
    #[track_caller]
    pub fn await_ready(&self) -> &Member {
        require(poll(&[self], TIMEOUT, RELAXED, || self.probe()));
        self
    }

    /// Waits until the member serves a linearizable read or, as a learner, refuses one. Fails at once if it exits.
    pub async fn try_ready(&self, limit: Duration) -> Result<(), String> {
        poll(&[self], limit, PRECISE, || self.probe()).await.map(drop)
    }

    async fn probe(&self) -> Result<Client, String> {
        let read = pb::RangeRequest { key: "ready".into(), count_only: true, ..Default::default() };
        let client = self.try_connect().await.map_err(|status| self.describe(&status))?;
        match client.try_call::<()>("KV/Range", &read).await {
            Err(status) if !self.refuses_as_learner(&status) => Err(self.describe(&status)),
            _ => Ok(client),
        }
    }

    async fn status(&self, client: &Client) -> Result<pb::StatusResponse, String> {
        client.try_call("Maintenance/Status", &()).await.map_err(|status| self.describe(&status))
    }

    fn describe(&self, status: &Status) -> String {
        format!("{}: {}: {}", self.name(), status.code, status.message)
    }
}

/// Blocks on [`try_settle`]. `members` may be part of a cluster, but must include its leader.
#[track_caller]
pub fn settle(members: &[Member]) -> usize {
    require(try_settle(members))
}

/// Waits until all members are ready, follow one leader and have equal applied indexes. Returns the leader's index.
///
/// Under load the indexes may never be equal, so it suffices that each member reaches the highest one first seen.
/// Stopped and paused members are left out. Fails at once, with the member's log, if one has exited by itself.
pub async fn try_settle(members: &[Member]) -> Result<usize, String> {
    let (members, target) = (members.iter().collect::<Vec<_>>(), std::sync::OnceLock::new());
    let attempt = || async {
        let (mut clients, mut statuses) = (Vec::new(), Vec::new());
        for index in (0..members.len()).filter(|&index| members[index].is_active()).collect::<Vec<_>>() {
            clients.push((index, members[index].probe().await?));
        }
        // A learner issues no tokens, but accepts a voter's.
        let token = clients.iter().find_map(|(_, client)| client.token.clone());
        for (index, mut client) in clients {
            client.token = client.token.or_else(|| token.clone());
            statuses.push((index, members[index].status(&client).await?));
        }
        let leader = agreed_leader(&statuses)?;
        let applied: Vec<_> = statuses.iter().map(|(_, status)| status.raft_applied_index).collect();
        let target = *target.get_or_init(|| applied.iter().copied().max());
        if applied.iter().copied().min() >= target { Ok(leader) } else { Err(format!("applied indexes {applied:?}")) }
    };
    poll(&members, TIMEOUT, RELAXED, attempt).await
}

/// Waits until the running voters agree on a leader among them, and returns its index.
pub async fn try_leader(members: Vec<&Member>) -> Result<usize, String> {
    let attempt = || async {
        let mut statuses = Vec::new();
        for (index, member) in members.iter().enumerate() {
            if member.is_active() && !member.is_learner {
                let client = member.try_connect().await.map_err(|status| member.describe(&status))?;
                statuses.push((index, member.status(&client).await?));
            }
        }
        agreed_leader(&statuses)
    };
    poll(&members, TIMEOUT, RELAXED, attempt).await
}

/// Blocks on a wait that must succeed.
#[track_caller]
pub(super) fn require<T: Send>(wait: impl Future<Output = Result<T, String>> + Send) -> T {
    match block_on(wait) {
        Ok(value) => value,
        Err(error) => panic!("{error}"),
    }
}

fn agreed_leader(statuses: &[(usize, pb::StatusResponse)]) -> Result<usize, String> {
    let leaders: Vec<_> = statuses.iter().map(|(_, status)| status.leader).collect();
    let leads = |header: &pb::ResponseHeader| leaders.iter().all(|leader| *leader == header.member_id);
    let found = statuses.iter().find(|(_, status)| status.header.as_ref().is_some_and(leads));
    found.map(|(index, _)| *index).ok_or_else(|| format!("the members report the leaders {leaders:x?}"))
}

async fn poll<T, F: Future<Output = Result<T, String>>>(
    members: &[&Member],
    limit: Duration,
    pace: Pace,
    attempt: impl Fn() -> F,
) -> Result<T, String> {
    let (started, mut allowed) = (Instant::now(), PROBE_TIMEOUT);
    loop {
        members.iter().try_for_each(|member| member.check_running())?;
        let reason = match timeout(allowed, attempt()).await {
            Ok(Ok(value)) => return Ok(value),
            Ok(Err(reason)) => reason,
            Err(_) => {
                allowed += pace.backoff;
                "no response".to_owned()
            }
        };
        if started.elapsed() > limit {
            let names: Vec<_> = members.iter().map(|member| member.name()).collect();
            return Err(format!("{} did not become ready within {limit:?}: {reason}", names.join(", ")));
        }
        sleep(pace.interval).await;
    }
}
