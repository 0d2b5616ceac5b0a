//! Checks that slow and stalled disks stop neither writes nor leases. No other fault may be active meanwhile.
//!
//! The disks stay delayed until the cluster has made the required progress, so a busy machine only lengthens the check.

use std::cell::Cell;
use std::rc::Rc;
use std::time::{Duration, Instant};

use cetera_check::history::{Outcome, Request, Response};
use cetera_proto::etcdserverpb as pb;
use cetera_proto::services::MethodId;
use cetera_rng::Rng;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::Harness;
use super::disk::{CRASH_PERCENT, delays};
use crate::conn::Reply;
use crate::kind::Kind;
use crate::load::{self, Shared};

/// The TTL of the renewed lease, in seconds.
const TTL: i64 = 5;
/// The disks are delayed for at least this long, which exceeds the TTL.
const LEAST_DURATION: Duration = Duration::from_secs(6);
/// The delay of each sync on a slow disk, which exceeds the election timeout.
const SLOW_SYNC: Duration = Duration::from_millis(1_200);
/// The delay of each write on a stalled disk.
const STALLED_WRITE: Duration = Duration::from_millis(6_500);
/// Timeout for the required progress, and for a renewal after the fault.
const PROGRESS_TIMEOUT: Duration = Duration::from_secs(30);
/// The writes that a healthy majority must complete. They would time out if each waited for a delayed disk.
const HEALTHY_WRITES: u32 = 30;
/// How long one leader must last while a majority is slow: three election timeouts.
const STABLE_LEADERSHIP: Duration = Duration::from_secs(3);
const WRITE_TIMEOUT: Duration = Duration::from_secs(8);
const RENEWAL_TIMEOUT: Duration = Duration::from_secs(1);
/// The pause between two requests of one task.
const PAUSE: Duration = Duration::from_millis(50);

/// A lease that is renewed through every member. It has no keys, so the history need not include it.
#[derive(Debug, Default)]
struct Lease {
    id: i64,
    /// When the latest successful renewal was sent.
    renewed: Cell<Option<Instant>>,
    has_expired: Cell<bool>,
}

impl Harness {
    /// Delays some disks with a fault of this `kind`, and reports missing progress or a lost lease. Needs auth to be
    /// disabled.
    ///
    /// # Errors
    /// If a fault file cannot be written or a member cannot be started.
    pub async fn check_progress(self: Rc<Self>, shared: &Rc<Shared>, kind: Kind, rng: &mut Rng) -> Result<(), String> {
        let delayed = self.pick_disks(self.pick_member(rng), rng);
        let names: Vec<&str> = delayed.iter().map(|member| self.members[*member].launch.place.name.as_str()).collect();
        let report = |message: String| self.report(format!("{} on {}: {message}", kind.name(), names.join(", ")));
        let lease = match self.grant_lease().await {
            Ok(lease) => Rc::new(lease),
            Err(message) => {
                report(message);
                return Ok(());
            }
        };
        let mut renewers = JoinSet::new();
        for member in 0..self.members.len() {
            renewers.spawn_local(Rc::clone(&self).renew(member, Rc::clone(&lease)));
        }
        let is_stalled = kind == Kind::StalledDisk;
        let faults = if is_stalled { delays(Duration::ZERO, STALLED_WRITE) } else { delays(SLOW_SYNC, Duration::ZERO) };
        delayed.iter().try_for_each(|member| self.members[*member].hooks.set(&faults))?;
        let started = Instant::now();
        // Members poll their fault files, so earlier writes may not be delayed.
        sleep(SLOW_SYNC).await;
        if let Err(message) = Rc::clone(&self).await_progress(shared, &delayed, is_stalled).await {
            report(message);
        }
        sleep(LEAST_DURATION.saturating_sub(started.elapsed())).await;
        delayed.iter().try_for_each(|member| self.members[*member].hooks.heal())?;
        if rng.chance(CRASH_PERCENT) {
            delayed.iter().for_each(|member| self.kill_member(&self.members[*member]));
            delayed.iter().try_for_each(|member| self.members[*member].start())?;
        }
        if let Err(message) = lease.await_renewal().await {
            report(message);
        }
        *self.injected.borrow_mut().entry(kind).or_default() += 1;
        Ok(())
    }

    /// Waits for the progress that the remaining disks allow. A stalled majority allows none.
    async fn await_progress(
        self: Rc<Self>,
        shared: &Rc<Shared>,
        delayed: &[usize],
        is_stalled: bool,
    ) -> Result<(), String> {
        let has_healthy_majority = delayed.len() * 2 < self.members.len();
        if is_stalled && !has_healthy_majority {
            return Ok(());
        }
        let writes = if has_healthy_majority { HEALTHY_WRITES } else { 1 };
        let mut checks = JoinSet::new();
        for member in (0..self.members.len()).filter(|member| !(is_stalled && delayed.contains(member))) {
            checks.spawn_local(Rc::clone(&self).await_writes(Rc::clone(shared), member, writes));
        }
        if !has_healthy_majority {
            let stable = timeout(PROGRESS_TIMEOUT, self.await_stable_leader()).await;
            stable.map_err(|_| format!("no leader lasted {STABLE_LEADERSHIP:?} within {PROGRESS_TIMEOUT:?}"))?;
        }
        while let Some(checked) = checks.join_next().await {
            checked.map_err(|error| error.to_string())??;
        }
        Ok(())
    }

    /// Waits until `count` puts have succeeded through a member.
    async fn await_writes(self: Rc<Self>, shared: Rc<Shared>, member: usize, count: u32) -> Result<(), String> {
        let (started, client) = (Instant::now(), shared.client());
        let (mut done, mut last) = (0, "none".to_owned());
        while done < count {
            if started.elapsed() > PROGRESS_TIMEOUT {
                let name = &self.members[member].launch.place.name;
                return Err(format!(
                    "{name} completed {done} of {count} writes within {PROGRESS_TIMEOUT:?}; last error: {last}"
                ));
            }
            sleep(PAUSE).await;
            let Some(conn) = self.members[member].dial(WRITE_TIMEOUT).await else {
                last = "no connection".to_owned();
                continue;
            };
            let put = shared.unique_put();
            match load::call(&shared.recorder, client, member as u32, &conn, &put, WRITE_TIMEOUT).await.0 {
                Outcome::Done(_) => done += 1,
                Outcome::Refused(text) | Outcome::Unknown(text) => last = text,
            }
        }
        Ok(())
    }

    /// Waits until a member has led one term for [`STABLE_LEADERSHIP`].
    async fn await_stable_leader(&self) {
        let (mut term, mut since) = (0, Instant::now());
        for member in self.members.iter().cycle() {
            sleep(PAUSE).await;
            let leads = |status: &pb::StatusResponse| {
                status.header.as_ref().is_some_and(|header| header.member_id == status.leader)
            };
            let Some(status) = member.status().await.filter(leads) else { continue };
            if status.raft_term > term {
                (term, since) = (status.raft_term, Instant::now());
            } else if status.raft_term == term && since.elapsed() >= STABLE_LEADERSHIP {
                return;
            }
        }
    }

    async fn grant_lease(&self) -> Result<Lease, String> {
        let (started, request) = (Instant::now(), pb::LeaseGrantRequest { ttl: TTL, ..Default::default() });
        while started.elapsed() < PROGRESS_TIMEOUT {
            if let Some(conn) = self.members[0].dial(WRITE_TIMEOUT).await
                && let Reply::Done(granted) =
                    conn.call::<_, pb::LeaseGrantResponse>(MethodId::LeaseGrant, &request, WRITE_TIMEOUT).await
            {
                return Ok(Lease { id: granted.id, ..Lease::default() });
            }
            sleep(PAUSE).await;
        }
        Err(format!("no lease was granted within {PROGRESS_TIMEOUT:?} before the fault"))
    }

    /// Renews the lease through a member until the task is dropped.
    async fn renew(self: Rc<Self>, member: usize, lease: Rc<Lease>) {
        let request = Request::LeaseKeepAlive(pb::LeaseKeepAliveRequest { id: lease.id });
        loop {
            sleep(PAUSE * 4).await;
            let Some(conn) = self.members[member].dial(RENEWAL_TIMEOUT).await else { continue };
            let sent = Instant::now();
            match conn.make(&request, RENEWAL_TIMEOUT).await.0 {
                Outcome::Done(Response::LeaseKeepAlive(response)) if response.ttl > 0 => {
                    lease.renewed.set(lease.renewed.get().max(Some(sent)));
                }
                Outcome::Done(_) => lease.has_expired.set(true),
                Outcome::Refused(_) | Outcome::Unknown(_) => {}
            }
        }
    }
}

impl Lease {
    /// Waits until a renewal that is sent from now on succeeds.
    async fn await_renewal(&self) -> Result<(), String> {
        let started = Instant::now();
        while !self.has_expired.get() {
            if self.renewed.get() >= Some(started) {
                return Ok(());
            }
            if started.elapsed() > PROGRESS_TIMEOUT {
                return Err(format!("no renewal succeeded within {PROGRESS_TIMEOUT:?} after the fault"));
            }
            sleep(PAUSE).await;
        }
        Err(format!("lease {:x} expired although it was renewed continuously", self.id))
    }
}
