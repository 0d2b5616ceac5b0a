//! Keeps the list of members that the proxy forwards to, and monitors their health.
//!
//! Every round, each member is probed with a linearizable read. A member gets a *strike* for each round in which it
//! serves no probe although another member does. Requests leave a member only because of strikes, so an election, a
//! loss of quorum or a pause of the proxy itself moves nothing.
//!
//! The probe requires a leader, so a stale member rejects it at once. Its strikes move all requests, including watches
//! that do not require a leader themselves.

mod member;

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;

use cetera_etcd::raw::Status;
use cetera_etcd::{Client, Error};
use tokio::task::JoinSet;
use tokio::time::sleep;

pub(super) use member::{Member, Tolerance};

/// The length of a round. It is short enough to move a lease with the minimum TTL of two seconds.
const ROUND: Duration = Duration::from_millis(500);
/// The timeout of one attempt to sync the endpoints.
const SYNC_TIMEOUT: Duration = Duration::from_secs(2);

pub(super) struct Pool {
    /// Has the settings for new connections, and the same endpoints as `members`.
    client: Client,
    /// Never empty.
    members: Mutex<Arc<[Arc<Member>]>>,
    /// Members that a sync has removed. They are monitored for as long as requests use them.
    retired: Mutex<Vec<Weak<Member>>>,
    turn: AtomicUsize,
}

pub(super) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Pool {
    /// Creates a pool of the endpoints of `client`. Its tasks end when it is dropped.
    pub(super) fn start(client: Client, sync_every: Duration) -> Arc<Pool> {
        let members = client.endpoints().into_iter().map(|endpoint| Member::new(&client, endpoint)).collect();
        let pool = Pool { client, members: Mutex::new(members), retired: Mutex::default(), turn: AtomicUsize::new(0) };
        let pool = Arc::new(pool);
        tokio::spawn(monitor(Arc::downgrade(&pool)));
        if !sync_every.is_zero() {
            tokio::spawn(keep_synced(Arc::downgrade(&pool), sync_every));
        }
        pool
    }

    pub(super) fn members(&self) -> Arc<[Arc<Member>]> {
        Arc::clone(&lock(&self.members))
    }

    /// Returns the healthiest member that is not in `tried`, in round-robin order among equals. A stalled member is
    /// considered only if no other member is connected.
    pub(super) fn pick(&self, tried: &[Arc<Member>]) -> Option<Arc<Member>> {
        let members = self.members();
        let has_choice = members.iter().any(|member| member.is_connected() && !member.is_stalled());
        let is_candidate = |member: &&Arc<Member>| !(member.is_among(tried) || (has_choice && member.is_stalled()));
        let ranked: Vec<_> = members.iter().filter(is_candidate).map(|member| (member.rank(), member)).collect();
        let best = ranked.iter().map(|(rank, _)| *rank).min()?;
        let equals: Vec<_> = ranked.iter().filter(|(rank, _)| *rank == best).collect();
        Some(Arc::clone(equals[self.turn.fetch_add(1, Ordering::Relaxed) % equals.len()].1))
    }

    /// Returns whether a member that is not in `tried` serves linearizable reads.
    pub(super) fn has_healthy(&self, tried: &[Arc<Member>]) -> bool {
        self.members().iter().any(|member| member.is_healthy() && !member.is_among(tried))
    }

    /// Probes all members now, and succeeds as soon as one of them serves the read.
    pub(super) async fn check(&self, timeout: Duration) -> Result<(), String> {
        let probe = |member: Arc<Member>| async move { member.probe(timeout).await };
        let mut probes: JoinSet<Result<(), Status>> = self.members().iter().cloned().map(probe).collect();
        let mut errors = Vec::new();
        while let Some(Ok(result)) = probes.join_next().await {
            match result {
                Ok(()) => return Ok(()),
                Err(status) => errors.push(status.message),
            }
        }
        Err(errors.join("; "))
    }

    fn next_round(&self) {
        let members = self.members();
        let any_served = members.iter().any(|member| member.has_served());
        let mut retired = lock(&self.retired);
        retired.retain(|member| member.strong_count() > 0);
        for member in members.iter().cloned().chain(retired.iter().filter_map(Weak::upgrade)) {
            member.next_round(any_served);
        }
    }

    /// Replaces the members with those that the cluster lists.
    async fn sync(&self) -> Result<(), Error> {
        let Some(source) = self.pick(&[]) else { return Ok(()) };
        let request = source.client().with_timeout(SYNC_TIMEOUT);
        let listed = request.members().await?;
        // A member without a name has not started yet.
        let voters = listed.iter().filter(|member| !member.name.is_empty() && !member.is_learner);
        self.client.set_endpoints(voters.flat_map(|member| &member.client_urls).collect::<Vec<_>>())?;

        let (old, endpoints) = (self.members(), self.client.endpoints());
        let member = |endpoint: &String| match old.iter().find(|member| member.endpoint == *endpoint) {
            Some(member) => Arc::clone(member),
            None => Member::new(&self.client, endpoint.clone()),
        };
        let new: Arc<[Arc<Member>]> = endpoints.iter().map(member).collect();
        if new.len() != old.len() || !new.iter().all(|member| member.is_among(&old)) {
            *lock(&self.members) = Arc::clone(&new);
            lock(&self.retired).extend(old.iter().filter(|member| !member.is_among(&new)).map(Arc::downgrade));
            // Scripts wait for a line with the new member's address.
            say!(Info, "updated endpoints", "endpoints" = endpoints);
        }
        Ok(())
    }
}

async fn monitor(pool: Weak<Pool>) {
    while pool.upgrade().map(|pool| pool.next_round()).is_some() {
        sleep(ROUND).await;
    }
}

async fn keep_synced(pool: Weak<Pool>, interval: Duration) {
    let mut last_error = None;
    loop {
        sleep(interval).await;
        let Some(pool) = pool.upgrade() else { return };
        let error = pool.sync().await.err().map(|error| error.to_string());
        if let Some(text) = error.as_ref().filter(|_| error != last_error) {
            say!(Warn, "failed to sync endpoints; keeping the current ones", "error" = *text);
        }
        last_error = error;
    }
}
