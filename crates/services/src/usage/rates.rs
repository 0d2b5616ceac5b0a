//! Enforces the request rates of clients on this member, and counts the rejections of every limit.

use std::collections::BTreeSet;
use std::sync::Arc;

use cetera_node::id_map::IdMap;
use cetera_proto::ceterapb::{Limit, LimitUsage};
use cetera_state::usage_limits::{UsageLimits, id_of};

/// The rate of each reserve. It covers several API servers that share a certificate.
const RESERVE_PER_SECOND: i64 = 5;
/// The most tokens that are lent in a second, which bounds the list of their keys.
const LOANS_MAX: i64 = 256;
/// The most releases that are remembered. Forgetting one only lets a duplicate pass.
const RELEASES_MAX: usize = 16_384;

/// The rate that a request counts toward.
#[derive(Copy, Clone, Debug, Eq, PartialEq)]
pub(crate) enum Access {
    Read,
    Write,
}

/// How a request is charged.
#[derive(Copy, Clone, Debug)]
pub(crate) enum Cost {
    /// Takes a token.
    New(Access),
    /// Concerns the one existing key with this ID, as the steps before a delete do. During a lasting overload, it may
    /// borrow the token that new work would get next: once a second for each key, and up to half of the rate.
    Existing(Access, u64),
    /// Frees the data with this ID. It is free once a second, so duplicates take a write token.
    Release(u64),
    /// May free data. It falls back on a reserve.
    PossibleRelease,
    /// Checks the health or prepares a compaction. It falls back on another reserve.
    Upkeep(Access),
}

impl Cost {
    pub(super) fn access(self) -> Access {
        match self {
            Cost::New(access) | Cost::Existing(access, _) | Cost::Upkeep(access) => access,
            Cost::Release(_) | Cost::PossibleRelease => Access::Write,
        }
    }
}

#[derive(Default)]
pub(super) struct Rates {
    /// The limits that `states` was last pruned for.
    limits: Arc<UsageLimits>,
    states: IdMap<u64, State>,
    /// A second, and the releases that were free in it.
    released: (u64, BTreeSet<u64>),
}

#[derive(Default)]
struct State {
    writes: Bucket,
    reads: Bucket,
    /// By [`Access`].
    upkeep: [Bucket; 2],
    possible_releases: Bucket,
    rejected: i64,
}

impl State {
    /// Returns the bucket that pays for a request, if one can. Notes a refusal otherwise.
    fn payer(&mut self, limit: &Limit, cost: Cost, now_ms: u64) -> Option<&mut Bucket> {
        let (bucket, rate) = match cost.access() {
            Access::Read => (&mut self.reads, limit.reads_per_second),
            Access::Write => (&mut self.writes, limit.writes_per_second),
        };
        if bucket.refill(rate, now_ms) || matches!(cost, Cost::Existing(_, key) if bucket.lends(rate, key)) {
            return Some(bucket);
        }
        bucket.has_refused[0] = true;
        let reserve = match cost {
            Cost::Upkeep(access) => &mut self.upkeep[access as usize],
            Cost::PossibleRelease => &mut self.possible_releases,
            Cost::New(_) | Cost::Existing(..) | Cost::Release(_) => return None,
        };
        reserve.refill(RESERVE_PER_SECOND, now_ms).then_some(reserve)
    }
}

/// A token bucket that holds one second's requests.
#[derive(Default)]
struct Bucket {
    /// The tokens that have been spent and not refilled, in thousandths.
    spent: u64,
    refilled_ms: u64,
    /// The requests accepted in the second of `refilled_ms`, and in the one before.
    accepted: [i64; 2],
    /// Whether it ran out in those seconds.
    has_refused: [bool; 2],
    /// The keys that have borrowed in this second.
    loans: Vec<u64>,
    is_empty: bool,
}

impl Bucket {
    /// Refills the bucket, and returns whether it has a token.
    fn refill(&mut self, rate: i64, now_ms: u64) -> bool {
        let debt_max = loans_max(rate) as u64 * 1_000;
        let (rate, now_ms) = (rate as u64, now_ms.max(self.refilled_ms));
        let capacity = rate.saturating_mul(1_000);
        for _ in 0..(now_ms / 1_000 - self.refilled_ms / 1_000).min(2) {
            (self.accepted, self.has_refused) = ([0, self.accepted[0]], [false, self.has_refused[0]]);
            self.loans.clear();
        }
        let refilled = rate.saturating_mul(now_ms - self.refilled_ms);
        self.spent = self.spent.min(capacity.saturating_add(debt_max)).saturating_sub(refilled);
        self.refilled_ms = now_ms;
        self.is_empty = rate > 0 && self.spent + 1_000 > capacity;
        !self.is_empty
    }

    fn lends(&self, rate: i64, key: u64) -> bool {
        self.has_refused[1]
            && (self.loans.len() as i64) < loans_max(rate)
            && self.spent.div_ceil(1_000) < rate as u64 + loans_max(rate) as u64
            && !self.loans.contains(&key)
    }

    fn pay(&mut self, cost: Cost) {
        self.spent += 1_000;
        self.accepted[0] += 1;
        if let (Cost::Existing(_, key), true) = (cost, self.is_empty) {
            self.loans.push(key);
        }
    }
}

fn loans_max(rate: i64) -> i64 {
    (rate / 2).min(LOANS_MAX)
}

impl Rates {
    /// Takes a token from each limit, or from none. Fails with the limit that has run out.
    pub(super) fn take<'a>(
        &mut self,
        all: &Arc<UsageLimits>,
        limits: [Option<&'a Limit>; 3],
        cost: Cost,
        now_ms: u64,
    ) -> Result<(), &'a Limit> {
        self.prune(all);
        if let Cost::Release(id) = cost {
            if self.released.0 < now_ms / 1_000 || self.released.1.len() >= RELEASES_MAX {
                self.released = (now_ms / 1_000, BTreeSet::new());
            }
            if self.released.1.insert(id) {
                return Ok(());
            }
        }
        for pays in [false, true] {
            for limit in limits.into_iter().flatten() {
                let bucket = self.states.entry(id_of(limit)).or_default().payer(limit, cost, now_ms).ok_or(limit)?;
                if pays {
                    bucket.pay(cost);
                }
            }
        }
        Ok(())
    }

    pub(super) fn has_write_token(&mut self, limit: &Limit, now_ms: u64) -> bool {
        self.states.get_mut(&id_of(limit)).is_none_or(|state| state.writes.refill(limit.writes_per_second, now_ms))
    }

    pub(super) fn count_rejection(&mut self, all: &Arc<UsageLimits>, limit: &Limit) {
        self.prune(all);
        self.states.entry(id_of(limit)).or_default().rejected += 1;
    }

    /// Returns the rejections, and the requests accepted in the last full second.
    pub(super) fn usage(&mut self, limit: &Limit, now_ms: u64) -> LimitUsage {
        let Some(State { writes, reads, rejected, .. }) = self.states.get_mut(&id_of(limit)) else {
            return LimitUsage::default();
        };
        writes.refill(limit.writes_per_second, now_ms);
        reads.refill(limit.reads_per_second, now_ms);
        let (writes_per_second, reads_per_second) = (writes.accepted[1], reads.accepted[1]);
        LimitUsage { writes_per_second, reads_per_second, rejected: *rejected, ..LimitUsage::default() }
    }

    /// Forgets the limits that have been removed.
    pub(super) fn prune(&mut self, all: &Arc<UsageLimits>) {
        if !Arc::ptr_eq(&self.limits, all) {
            self.limits = Arc::clone(all);
            self.states = all.iter().filter_map(|limit| self.states.remove_entry(&id_of(limit))).collect();
        }
    }
}
