//! Defines when a member is stale: it may be missing changes, so its clients should move to another member.
//!
//! A member is stale if it has had no leader for an election timeout, or has not confirmed for
//! [`limits::STALE_ELECTIONS`] that it has applied everything that is committed. A follower confirms this with a read
//! round or a write of its own. Either covers its connections in both directions, its backlog and its apply.
//!
//! Readers compare a deadline with their own clock, so a member whose node is blocked becomes stale too.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use crate::limits;

/// The reason that a member is stale.
#[derive(Copy, Clone, Debug, Eq, PartialEq, thiserror::Error)]
pub enum Stale {
    #[error("no leader")]
    NoLeader,
    #[error("this member cannot keep up with the leader or cannot reach it")]
    Behind,
}

/// The deadline that all published states of a node share. The default never passes.
#[derive(Debug)]
pub struct Freshness {
    until_ms: AtomicU64,
    election_ms: u64,
}

impl Default for Freshness {
    fn default() -> Self {
        Self::until(u64::MAX, 0)
    }
}

impl Freshness {
    pub fn until(until_ms: u64, election_ms: u64) -> Self {
        Self { until_ms: until_ms.into(), election_ms }
    }

    /// Returns how late the member's next confirmation is. One is due after each election timeout.
    pub fn overdue_ms(&self, now_ms: u64) -> u64 {
        let due_ms =
            self.until_ms.load(Ordering::Relaxed).saturating_sub((limits::STALE_ELECTIONS - 1) * self.election_ms);
        now_ms.saturating_sub(due_ms)
    }

    pub(crate) fn staleness(&self, no_leader_since_ms: Option<u64>, now_ms: u64) -> Option<Stale> {
        match no_leader_since_ms {
            // An election is in progress until then. A client that reconnects is served once there is a new leader.
            Some(since_ms) if now_ms.saturating_sub(since_ms) >= self.election_ms => Some(Stale::NoLeader),
            _ => (now_ms >= self.until_ms.load(Ordering::Relaxed)).then_some(Stale::Behind),
        }
    }
}

/// The node's side of [`Freshness`].
pub(crate) struct Confirmations {
    pub(crate) shared: Arc<Freshness>,
    /// This member has applied everything that was committed at this time.
    confirmed_ms: u64,
    probed_ms: u64,
    /// Whether the member was behind at the last check.
    pub(crate) was_behind: bool,
}

impl Confirmations {
    pub(crate) fn new(now_ms: u64, election_ms: u64) -> Self {
        let shared = Arc::new(Freshness::until(0, election_ms));
        let mut this = Self { shared, confirmed_ms: now_ms, probed_ms: now_ms, was_behind: false };
        this.confirm(now_ms);
        this
    }

    pub(crate) fn confirm(&mut self, at_ms: u64) {
        self.confirmed_ms = self.confirmed_ms.max(at_ms);
        let until_ms = self.confirmed_ms + limits::STALE_ELECTIONS * self.shared.election_ms;
        self.shared.until_ms.store(until_ms, Ordering::Relaxed);
    }

    /// Discounts time spent in a long apply. The other members spent that time on the same entries.
    pub(crate) fn exclude(&mut self, apply_ms: u64) {
        self.confirm(self.confirmed_ms + apply_ms);
    }

    pub(crate) fn is_behind(&self, now_ms: u64) -> bool {
        self.shared.staleness(None, now_ms).is_some()
    }

    /// Returns whether the member is behind or nearly so, and must not wait for its next regular confirmation.
    pub(crate) fn is_urgent(&self, now_ms: u64) -> bool {
        self.is_behind(now_ms + self.shared.election_ms)
    }

    pub(crate) fn has_probed_since(&self, since_ms: u64) -> bool {
        self.probed_ms >= since_ms
    }

    /// Returns whether to start a confirmation on this tick. One is started on every tick while the member is behind.
    pub(crate) fn take_due(&mut self, now_ms: u64) -> bool {
        let is_due = self.is_behind(now_ms) || now_ms >= self.probed_ms + self.shared.election_ms;
        if is_due {
            self.probed_ms = now_ms;
        }
        is_due
    }
}
