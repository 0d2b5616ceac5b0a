//! Tracks lease deadlines on the leader. Leases are renewed in memory and expired through the log.
//!
//! The replicated lease table knows the leases and their keys, but has no clock. The leader's lessor gives each lease a
//! deadline and places it in a timer wheel. A renewal only moves the deadline; the lease is rescheduled when its old
//! slot comes up. The wheel can fire late but never early, so no lease expires before its deadline.
//!
//! A new leader does not know about earlier renewals, so it gives each lease its full TTL plus an election timeout
//! (L-12), unless the log records a smaller remaining TTL (L-13). Only idle leases are recorded: a lease that is
//! renewed three times per TTL never qualifies. The node must delay the renewal of a recorded lease until the record is
//! cleared. Once a revocation is proposed, no renewal succeeds (L-7), and the waiting keep-alives get a TTL of 0 when
//! it is applied.
//!
//! With frequent leader changes, an idle lease would restart its TTL each time and never expire. A new leader therefore
//! records the leases that it inherited soon after taking over, and again whenever a third of its time as leader is
//! unrecorded. A leader change extends a lease by at most that third, plus one second and the duration of the election.

use std::collections::{BTreeMap, HashMap};

use cetera_bugs::{Bug, is_injected};

use crate::limits::{RECORDED_PARTS, RECORDED_REST_MIN_SECONDS};

/// Width of a wheel slot in milliseconds, which bounds how late an expiry is noticed.
const SLOT_MS: u64 = 100;
/// Slot width of the second wheel, which schedules the recording of idle leases.
const RECORD_SLOT_MS: u64 = 1_000;
/// Number of wheel slots. A lease that is due later goes into the last slot and is rescheduled when that comes up.
const SLOTS: u64 = 1024;

#[derive(Clone, Copy, Debug)]
struct Timing {
    /// Granted TTL in seconds.
    ttl: i64,
    /// Milliseconds on the lease clock.
    deadline_ms: u64,
    /// Sequence number of the grant or renewal that set the deadline. Breaks ties within a millisecond.
    set_by: u64,
    /// When a revocation was proposed, if one was.
    revoking_since_ms: Option<u64>,
    /// The lease's current wheel slot. Its entries in other slots are stale.
    slot: u64,
    /// The remaining TTL that is recorded in the log or about to be, in seconds; 0 if there is none.
    recorded: i64,
    /// The lease's current slot in the second wheel.
    record_slot: u64,
    /// Remaining seconds when this leader inherited the lease. `None` if this leader has granted or renewed it.
    inherited_ttl: Option<i64>,
}

impl Timing {
    /// Returns whether the lease can no longer be renewed, because its revocation is proposed or about to be.
    fn is_expiring(&self, now_ms: u64, hold_until_ms: u64) -> bool {
        if is_injected(Bug::RenewalAfterRevocation) {
            return false;
        }
        self.revoking_since_ms.is_some() || (self.deadline_ms <= now_ms && now_ms >= hold_until_ms)
    }

    /// Returns when the remaining TTL should next be recorded if the lease stays idle, or `None` for never.
    fn record_at_ms(&self, extend_ms: u64) -> Option<u64> {
        let part = (self.ttl / RECORDED_PARTS).max(1);
        let (left, least) = match (self.inherited_ttl, self.recorded) {
            (Some(first), recorded) => {
                let last = if recorded == 0 { self.ttl.min(first) } else { recorded };
                (last - ((first - last) / 2).clamp(1, part), 1)
            }
            (None, 0) => (self.ttl / 2, RECORDED_REST_MIN_SECONDS),
            (None, recorded) => (recorded - part, RECORDED_REST_MIN_SECONDS),
        };
        (left >= least).then(|| self.ends_unextended_ms(extend_ms).saturating_sub(ttl_ms(left)))
    }

    /// Returns the deadline without the extension for the last election, because the next leader adds its own.
    fn ends_unextended_ms(&self, extend_ms: u64) -> u64 {
        self.deadline_ms - if self.inherited_ttl.is_some() { extend_ms } else { 0 }
    }
}

#[derive(Copy, Clone, Debug, Eq, PartialEq)]
pub(super) enum Renewed {
    /// The lease now expires in this many seconds.
    Ttl(i64),
    Unknown,
    /// The lease has expired or is being revoked. The response follows when the revocation is applied.
    Expiring,
}

/// The deadlines of all leases. Empty on members other than the leader.
#[derive(Debug, Default)]
pub(super) struct Lessor {
    /// The term in which this member is the primary lessor.
    primary_in: Option<u64>,
    /// Number of grants and renewals so far.
    set: u64,
    leases: HashMap<i64, Timing>,
    /// Leases to check for expiry, by slot number (milliseconds / `SLOT_MS`).
    wheel: BTreeMap<u64, Vec<i64>>,
    /// Leases that may be due for recording, by slot number (milliseconds / `RECORD_SLOT_MS`).
    record_wheel: BTreeMap<u64, Vec<i64>>,
    /// Whether recording is suspended. Existing records are still honored and cleared.
    is_recording_suspended: bool,
    /// The extension that every lease got when this member became leader.
    extend_ms: u64,
    /// Nothing expires before this time. Set after a pause, so that delayed renewals are processed first.
    hold_until_ms: u64,
    /// How far the lease clock is behind the node's. Callers pass the node's time, and all fields hold lease time.
    excluded_ms: u64,
    /// The end of the last excluded interval, on the node's clock.
    excluded_until_ms: u64,
}

impl Lessor {
    /// Starts tracking deadlines, once this member leads in `term` and has applied an entry of that term.
    ///
    /// Each lease is (ID, granted TTL, recorded remaining TTL or 0). It gets its recorded or full TTL, plus `extend_ms`
    /// for the time during which it could not be renewed.
    pub(super) fn promote(
        &mut self,
        term: u64,
        leases: impl Iterator<Item = (i64, i64, i64)>,
        now_ms: u64,
        extend_ms: u64,
    ) {
        self.demote();
        let now_ms = self.clock(now_ms);
        (self.primary_in, self.extend_ms) = (Some(term), extend_ms);
        for (lease, ttl, recorded) in leases {
            self.reset_deadline(lease, ttl, recorded, now_ms, extend_ms);
        }
    }

    fn reset_deadline(&mut self, lease: i64, ttl: i64, recorded: i64, now_ms: u64, extend_ms: u64) {
        if is_injected(Bug::LeaseEarlyAfterLeaderChange) && self.leases.contains_key(&lease) {
            return;
        }
        let left = if recorded > 0 { recorded } else { ttl };
        self.insert(lease, (ttl, recorded.max(0), Some(left)), now_ms, now_ms + ttl_ms(left) + extend_ms);
    }

    pub(super) fn demote(&mut self) {
        self.primary_in = None;
        if is_injected(Bug::LeaseEarlyAfterLeaderChange) {
            return;
        }
        self.leases.clear();
        self.wheel.clear();
        self.record_wheel.clear();
    }

    pub(super) fn is_primary(&self) -> bool {
        self.primary_in.is_some()
    }

    pub(super) fn primary_in(&self) -> Option<u64> {
        self.primary_in
    }

    pub(super) fn granted(&mut self, lease: i64, ttl: i64, now_ms: u64) {
        let now_ms = self.clock(now_ms);
        if self.takes_grants() {
            self.insert(lease, (ttl, 0, None), now_ms, now_ms + ttl_ms(ttl));
        }
    }

    fn takes_grants(&self) -> bool {
        self.is_primary() || is_injected(Bug::LeaseEarlyAfterLeaderChange)
    }

    pub(super) fn revoked(&mut self, lease: i64) {
        self.leases.remove(&lease);
    }

    /// Moves the deadline of a lease to a full TTL from now.
    pub(super) fn renew(&mut self, lease: i64, now_ms: u64) -> Renewed {
        let now_ms = self.clock(now_ms);
        match self.leases.get_mut(&lease) {
            None => Renewed::Unknown,
            Some(timing) if timing.is_expiring(now_ms, self.hold_until_ms) => Renewed::Expiring,
            Some(timing) => {
                timing.deadline_ms = now_ms + ttl_ms(timing.ttl);
                timing.inherited_ttl = None;
                self.set += 1;
                timing.set_by = self.set;
                Renewed::Ttl(timing.ttl)
            }
        }
    }

    /// Returns the remaining whole seconds and the granted TTL (L-9).
    pub(super) fn time_left(&self, lease: i64, now_ms: u64) -> Option<(i64, i64)> {
        let now_ms = self.clock(now_ms);
        let timing = self.leases.get(&lease)?;
        // Part of the current millisecond has passed, so a lease just granted for 100 s has 99 whole seconds left.
        let left_ms = timing.deadline_ms.saturating_sub(now_ms + 1);
        Some(((left_ms / 1_000) as i64, timing.ttl))
    }

    /// Returns all leases in order of expiry (L-10).
    pub(super) fn by_expiry(&self) -> Vec<i64> {
        let mut all: Vec<(u64, u64, i64)> =
            self.leases.iter().map(|(id, timing)| (timing.deadline_ms, timing.set_by, *id)).collect();
        all.sort_unstable();
        all.into_iter().map(|(_, _, id)| id).collect()
    }

    /// Suspends expiry until `until_ms`, after a stall of the process or its disk.
    pub(super) fn hold(&mut self, until_ms: u64) {
        self.hold_until_ms = self.hold_until_ms.max(self.clock(until_ms));
    }

    /// Sets the lease clock back by the part of an interval that is not excluded yet. This only delays deadlines.
    pub(super) fn exclude(&mut self, from_ms: u64, to_ms: u64) {
        self.excluded_ms += to_ms.saturating_sub(from_ms.max(self.excluded_until_ms));
        self.excluded_until_ms = self.excluded_until_ms.max(to_ms);
    }

    pub(super) fn may_expire_by(&self, at_ms: u64) -> bool {
        self.wheel.first_key_value().is_some_and(|(slot, _)| slot * SLOT_MS <= self.clock(at_ms))
    }

    fn clock(&self, node_ms: u64) -> u64 {
        node_ms.saturating_sub(self.excluded_ms)
    }

    /// Takes expired leases until their total weight reaches `limit`, marks them as being revoked, and returns them in
    /// deadline order. A lease whose revocation is still unapplied after `retry_ms` is returned again.
    pub(super) fn expire(
        &mut self,
        now_ms: u64,
        retry_ms: u64,
        limit: usize,
        weigh: impl Fn(i64) -> usize,
    ) -> Vec<i64> {
        let now_ms = self.clock(now_ms);
        let (mut due, mut weight): (Vec<(u64, i64)>, _) = (Vec::new(), 0);
        if !self.is_primary() || now_ms < self.hold_until_ms {
            return Vec::new();
        }
        while let Some(slot) = self.wheel.first_entry() {
            if *slot.key() * SLOT_MS > now_ms || weight >= limit {
                break;
            }
            let (number, mut leases) = slot.remove_entry();
            while let Some(lease) = leases.pop() {
                let Some(timing) = self.leases.get_mut(&lease).filter(|timing| timing.slot == number) else { continue };
                let wait_until = match timing.revoking_since_ms {
                    Some(since) => since + retry_ms,
                    None => timing.deadline_ms,
                };
                if wait_until <= now_ms && weight >= limit {
                    // Leave the rest of the slot unvisited, so that mass expiry takes linear time.
                    leases.push(lease);
                    self.wheel.insert(number, leases);
                    break;
                }
                if wait_until <= now_ms {
                    timing.revoking_since_ms = Some(now_ms);
                    due.push((timing.deadline_ms, lease));
                    weight += weigh(lease);
                    self.schedule_expiry(lease, now_ms, now_ms + retry_ms);
                } else {
                    self.schedule_expiry(lease, now_ms, wait_until);
                }
            }
        }
        due.sort_unstable();
        due.into_iter().map(|(_, lease)| lease).collect()
    }

    /// Makes a lease eligible for expiry again, because its revocation did not enter the log.
    pub(super) fn revocation_dropped(&mut self, lease: i64, now_ms: u64) {
        let now_ms = self.clock(now_ms);
        if let Some(timing) = self.leases.get_mut(&lease) {
            timing.revoking_since_ms = None;
            self.schedule_expiry(lease, now_ms, now_ms);
        }
    }

    /// Takes up to `limit` idle leases whose remaining TTL is due to be recorded, and returns them with that TTL in
    /// seconds. They count as recorded from now on.
    pub(super) fn unrecorded(&mut self, now_ms: u64, limit: usize) -> Vec<(i64, i64)> {
        let now_ms = self.clock(now_ms);
        let mut due = Vec::new();
        while let Some(slot) = self.record_wheel.first_entry() {
            if *slot.key() * RECORD_SLOT_MS > now_ms || due.len() >= limit {
                break;
            }
            let (number, mut leases) = slot.remove_entry();
            while let Some(lease) = leases.pop().filter(|_| !self.is_recording_suspended) {
                let Some(timing) = self.leases.get_mut(&lease).filter(|timing| timing.record_slot == number) else {
                    continue;
                };
                let is_quiet = timing.record_at_ms(self.extend_ms).is_some_and(|at| at <= now_ms);
                if is_quiet && timing.revoking_since_ms.is_none() && timing.deadline_ms > now_ms {
                    // Round up, so that the next leader never shortens the lease.
                    let left = timing.ends_unextended_ms(self.extend_ms).saturating_sub(now_ms).div_ceil(1_000) as i64;
                    timing.recorded = left.clamp(1, timing.ttl);
                    due.push((lease, timing.recorded));
                }
                self.schedule_record(lease, now_ms);
                if due.len() >= limit && !leases.is_empty() {
                    self.record_wheel.insert(number, leases);
                    break;
                }
            }
        }
        due
    }

    /// Suspends or resumes the recording of remaining TTLs.
    pub(super) fn suspend_recording(&mut self, is_suspended: bool, now_ms: u64) {
        if std::mem::replace(&mut self.is_recording_suspended, is_suspended) && !is_suspended {
            self.record_wheel.clear();
            self.leases.values_mut().for_each(|timing| timing.record_slot = 0);
            for lease in self.by_expiry() {
                self.schedule_record(lease, self.clock(now_ms));
            }
        }
    }

    /// Returns whether a remaining TTL is recorded for the lease, or about to be.
    pub(super) fn is_recorded(&self, lease: i64) -> bool {
        self.leases.get(&lease).is_some_and(|timing| timing.recorded > 0)
    }

    /// Records that the log no longer holds a remaining TTL for the lease.
    pub(super) fn record_cleared(&mut self, lease: i64, now_ms: u64) {
        let now_ms = self.clock(now_ms);
        if let Some(timing) = self.leases.get_mut(&lease) {
            timing.recorded = 0;
            self.schedule_record(lease, now_ms);
        }
    }

    fn insert(
        &mut self,
        lease: i64,
        (ttl, recorded, inherited_ttl): (i64, i64, Option<i64>),
        now_ms: u64,
        deadline_ms: u64,
    ) {
        self.set += 1;
        let (set_by, slot) = (self.set, slot_of(now_ms, deadline_ms));
        let (revoking_since_ms, record_slot) = (None, 0);
        let mut timing =
            Timing { ttl, deadline_ms, set_by, revoking_since_ms, slot, recorded, record_slot, inherited_ttl };
        self.wheel.entry(slot).or_default().push(lease);
        if let Some(at_ms) = timing.record_at_ms(self.extend_ms) {
            timing.record_slot = record_slot_of(now_ms, at_ms);
            self.record_wheel.entry(timing.record_slot).or_default().push(lease);
        }
        self.leases.insert(lease, timing);
    }

    fn schedule_record(&mut self, lease: i64, now_ms: u64) {
        let Some(timing) = self.leases.get_mut(&lease) else { return };
        let Some(at_ms) = timing.record_at_ms(self.extend_ms) else { return };
        timing.record_slot = record_slot_of(now_ms, at_ms);
        self.record_wheel.entry(timing.record_slot).or_default().push(lease);
    }

    fn schedule_expiry(&mut self, lease: i64, now_ms: u64, at_ms: u64) {
        if let Some(timing) = self.leases.get_mut(&lease) {
            timing.slot = slot_of(now_ms, at_ms);
            self.wheel.entry(timing.slot).or_default().push(lease);
        }
    }
}

/// Returns the slot for a lease that is due at `at_ms`. The distance is capped at the wheel length, because the entry
/// of a revoked lease stays in its slot until that comes up.
fn slot_of(now_ms: u64, at_ms: u64) -> u64 {
    let now = now_ms / SLOT_MS;
    at_ms.div_ceil(SLOT_MS).clamp(now + 1, now + SLOTS)
}

/// Like [`slot_of`], for the second wheel.
fn record_slot_of(now_ms: u64, at_ms: u64) -> u64 {
    let now = now_ms / RECORD_SLOT_MS;
    at_ms.div_ceil(RECORD_SLOT_MS).clamp(now + 1, now + SLOTS)
}

fn ttl_ms(ttl: i64) -> u64 {
    ttl.max(0) as u64 * 1_000
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lessor(leases: &[(i64, i64)]) -> Lessor {
        let mut lessor = Lessor::default();
        lessor.promote(1, leases.iter().map(|(lease, ttl)| (*lease, *ttl, 0)), 0, 0);
        lessor
    }

    #[test]
    fn a_lease_expires_at_its_deadline_and_not_before() {
        let mut lessor = lessor(&[(1, 5)]);
        assert!(lessor.expire(4_999, 7_000, 10, |_| 1).is_empty());
        assert_eq!(lessor.expire(5_000, 7_000, 10, |_| 1), [1]);
        assert_eq!(lessor.renew(1, 5_000), Renewed::Expiring);
    }

    #[test]
    fn a_renewal_moves_the_deadline() {
        let mut lessor = lessor(&[(1, 5)]);
        assert_eq!(lessor.renew(1, 4_000), Renewed::Ttl(5));
        assert!(lessor.expire(8_999, 7_000, 10, |_| 1).is_empty());
        assert_eq!(lessor.time_left(1, 8_500), Some((0, 5)));
        assert_eq!(lessor.expire(9_000, 7_000, 10, |_| 1), [1]);
    }

    #[test]
    fn a_lease_beyond_the_timer_wheel_expires_on_time() {
        let ttl = (SLOTS * SLOT_MS / 1_000) as i64 * 3;
        let mut lessor = lessor(&[(7, ttl)]);
        let deadline = ttl as u64 * 1_000;
        for now in (0..deadline).step_by(10_000) {
            assert!(lessor.expire(now, 7_000, 10, |_| 1).is_empty());
        }
        assert_eq!(lessor.expire(deadline, 7_000, 10, |_| 1), [7]);
    }

    #[test]
    fn a_lost_revocation_is_proposed_again() {
        let mut lessor = lessor(&[(1, 5)]);
        assert_eq!(lessor.expire(5_000, 7_000, 10, |_| 1), [1]);
        assert!(lessor.expire(11_900, 7_000, 10, |_| 1).is_empty());
        assert_eq!(lessor.expire(12_100, 7_000, 10, |_| 1), [1]);
        lessor.revocation_dropped(1, 12_200);
        assert_eq!(lessor.expire(12_300, 7_000, 10, |_| 1), [1]);
        lessor.revoked(1);
        assert!(lessor.expire(60_000, 7_000, 10, |_| 1).is_empty());
    }

    #[test]
    fn expirations_are_batched_by_weight_and_none_is_lost() {
        let leases: Vec<(i64, i64)> = (1..=1_000).map(|id| (id, 2)).collect();
        let mut lessor = lessor(&leases);
        let weigh = |lease: i64| 1 + lease as usize % 10;
        let mut ended = Vec::new();
        let mut now = 2_000;
        while ended.len() < 1_000 {
            let some = lessor.expire(now, 7_000, 300, weigh);
            assert!(some.iter().copied().map(weigh).sum::<usize>() < 300 + 10 && now < 10_000);
            ended.extend(some);
            now += 100;
        }
        ended.sort_unstable();
        assert_eq!(ended, (1..=1_000).collect::<Vec<i64>>());
    }

    #[test]
    fn batches_do_not_rescan_the_remaining_leases() {
        const MANY: i64 = 200_000;
        let leases: Vec<(i64, i64)> = (1..=MANY).map(|id| (id, 60)).collect();
        let mut lessor = lessor(&leases);
        let (mut ended, mut recorded) = (0, 0);
        let cpu_before = cetera_testbed::process::thread_cpu();
        while recorded < MANY as usize {
            let some = lessor.unrecorded(30_000, 100).len();
            assert!(some > 0 && some <= 100);
            recorded += some;
        }
        while ended < MANY as usize {
            let some = lessor.expire(60_000, 7_000, 100, |_| 1).len();
            assert!(some > 0 && some <= 100);
            ended += some;
        }
        // Rescanning all remaining leases on each call would take minutes.
        let cpu = cetera_testbed::process::thread_cpu() - cpu_before;
        assert!(cpu.as_secs() < 20, "{cpu:?}");
    }

    #[test]
    fn no_lease_expires_during_the_hold_after_a_pause() {
        let mut lessor = lessor(&[(1, 5)]);
        lessor.hold(60_300);
        assert!(lessor.expire(60_000, 7_000, 10, |_| 1).is_empty());
        assert_eq!(lessor.expire(60_300, 7_000, 10, |_| 1), [1]);
    }

    #[test]
    fn a_renewal_that_waited_through_a_pause_counts() {
        let mut lessor = lessor(&[(1, 5), (2, 5)]);
        lessor.hold(60_300);
        assert_eq!(lessor.renew(1, 60_100), Renewed::Ttl(5));
        assert_eq!(lessor.expire(60_300, 7_000, 10, |_| 1), [2]);
        assert_eq!(lessor.renew(2, 60_300), Renewed::Expiring);
    }

    #[test]
    fn a_new_leader_uses_the_recorded_ttl_and_a_renewal_restores_the_full_ttl() {
        let mut lessor = Lessor::default();
        lessor.promote(1, [(1, 50, 10)].into_iter(), 1_000, 500);
        assert_eq!(lessor.time_left(1, 1_000), Some((10, 50)));
        assert_eq!(lessor.time_left(1, 1_500), Some((9, 50)));
        assert!(lessor.expire(11_499, 7_000, 10, |_| 1).is_empty());
        assert_eq!(lessor.renew(1, 11_499), Renewed::Ttl(50));
        assert!(lessor.expire(61_498, 7_000, 10, |_| 1).is_empty());
    }

    /// Each new leader starts from the remaining TTL that its predecessor recorded.
    #[test]
    fn a_lease_expires_despite_repeated_leader_changes() {
        const EXTEND_MS: u64 = 1_000;
        for (ttl, life_ms) in [(2, 2_500), (5, 2_000), (10, 4_000), (10, 2_500), (60, 5_000), (3_600, 4_000)] {
            let (mut recorded, mut lives, mut now_ms) = (0, 0, 0);
            'lives: loop {
                let mut lessor = Lessor::default();
                lessor.promote(1, [(1, ttl, recorded)].into_iter(), now_ms, EXTEND_MS);
                let first = if recorded == 0 { ttl } else { recorded };
                for _ in 0..life_ms / 100 {
                    now_ms += 100;
                    if !lessor.expire(now_ms, 7_000, 10, |_| 1).is_empty() {
                        break 'lives;
                    }
                    recorded = lessor.unrecorded(now_ms, 10).first().map_or(recorded, |(_, left)| *left);
                }
                lives += 1;
                let served = (life_ms / 1_000) as i64;
                assert!(recorded > 0 && recorded < first, "{ttl} s, lives of {life_ms} ms: {first}, then {recorded}");
                assert!(first - recorded <= served, "a successor ends it before its time");
            }
            assert!(now_ms >= ttl as u64 * 1_000, "{ttl} s: ended after {now_ms} ms");
            assert!(lives as i64 <= ttl, "{ttl} s: {lives} lives");
        }
    }

    #[test]
    fn an_inherited_lease_returns_to_the_normal_recording_schedule_after_a_renewal() {
        let mut lessor = lessor(&[(1, 60)]);
        assert_eq!(lessor.unrecorded(2_000, 10), [(1, 58)]);
        assert_eq!(lessor.renew(1, 3_000), Renewed::Ttl(60));
        lessor.record_cleared(1, 3_000);
        assert!((4..33).all(|second| lessor.unrecorded(second * 1_000, 10).is_empty()));
        assert_eq!(lessor.unrecorded(34_000, 10), [(1, 29)]);
    }

    #[test]
    fn leases_are_listed_by_expiry() {
        let mut lessor = lessor(&[(1, 50), (2, 5), (3, 20)]);
        assert_eq!(lessor.by_expiry(), [2, 3, 1]);
        lessor.renew(2, 4_000);
        lessor.granted(9, 5, 4_000);
        lessor.granted(4, 5, 4_000);
        assert_eq!(lessor.by_expiry(), [2, 9, 4, 3, 1]);
        lessor.demote();
        assert!(lessor.by_expiry().is_empty());
    }
}
