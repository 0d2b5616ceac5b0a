//! Tests the server-side locks and elections.

use cetera_proto::v3electionpb::*;
use cetera_proto::v3lockpb::*;

use super::*;

const LOCK: &str = "/v3lockpb.Lock/Lock";
const UNLOCK: &str = "/v3lockpb.Lock/Unlock";
const CAMPAIGN: &str = "/v3electionpb.Election/Campaign";
const PROCLAIM: &str = "/v3electionpb.Election/Proclaim";
const LEADER: &str = "/v3electionpb.Election/Leader";
const OBSERVE: &str = "/v3electionpb.Election/Observe";
const RESIGN: &str = "/v3electionpb.Election/Resign";
const REVOKE: &str = "/etcdserverpb.Lease/LeaseRevoke";

fn lock(lease: i64) -> LockRequest {
    LockRequest { name: "l".into(), lease }
}

fn campaign(lease: i64, value: &'static str) -> CampaignRequest {
    CampaignRequest { name: "e".into(), lease, value: value.into() }
}

fn election() -> LeaderRequest {
    LeaderRequest { name: "e".into() }
}

fn unknown(message: &str) -> Status {
    Status { code: 2, message: message.to_owned() }
}

impl Harness {
    fn grant(&mut self, ids: impl IntoIterator<Item = i64>) {
        for id in ids {
            let _: LeaseGrantResponse = self.ok(GRANT, &LeaseGrantRequest { ttl: 1_000, id });
        }
    }

    /// Returns the response of an RPC that has succeeded, or `None` if it is still open.
    fn responded<R: Message + Default>(&self, call: CallId) -> Option<R> {
        let response = self.frontend.response(call);
        let status = response.status.as_ref()?;
        assert_eq!(*status, ok());
        Some(R::decode(response.messages[0].clone()).expect("a response"))
    }

    fn waits(&self, call: CallId) -> bool {
        self.frontend.response(call).status.is_none()
    }

    /// Returns the queued keys with their create revisions, oldest first.
    fn queue(&mut self, prefix: &'static str) -> Vec<(Bytes, i64)> {
        let end = [&prefix.as_bytes()[..prefix.len() - 1], b"0"].concat().into();
        let range =
            RangeRequest { key: prefix.into(), range_end: end, sort_order: 1, sort_target: 2, ..Default::default() };
        let keys: RangeResponse = self.ok(RANGE, &range);
        keys.kvs.into_iter().map(|kv| (kv.key, kv.create_revision)).collect()
    }

    fn give_up(&mut self, call: CallId) {
        self.frontend.cancel(call);
        self.turn();
    }

    /// Drops the pending proposal, and reports a timeout for it.
    fn time_out_proposal(&mut self) {
        let proposal = {
            let mut inner = self.node.0.borrow_mut();
            let at = inner.events.iter().position(|event| matches!(event, Event::Propose(_))).expect("a proposal");
            let Event::Propose(proposals) = inner.events.remove(at) else { unreachable!() };
            proposals.into_iter().next().expect("one")
        };
        let rejected = Reply::Rejected(cetera_node::event::Rejection::Timeout);
        self.frontend.turn(&mut vec![Mail::Reply(proposal.ticket, rejected)]);
    }

    fn unlock(&mut self, key: Bytes) -> i64 {
        let unlocked: UnlockResponse = self.ok(UNLOCK, &UnlockRequest { key });
        unlocked.header.expect("a header").revision
    }
}

/// LK-1, LK-2: waiters acquire the lock in arrival order, with the same keys that Go's clients use.
#[test]
fn a_lock_passes_to_the_next_waiter() {
    let mut harness = Harness::new();
    harness.grant([0x10, 0x2a, 3]);
    let first: LockResponse = harness.ok(LOCK, &lock(0x10));
    assert_eq!((first.key.as_ref(), first.header.expect("a header").revision), (&b"l/10"[..], 2));
    let [second, third] = [0x2a, 3].map(|lease| harness.call(LOCK, &lock(lease)));
    assert!(harness.waits(second) && harness.waits(third));
    assert_eq!(harness.queue("l/"), [("l/10".into(), 2), ("l/2a".into(), 3), ("l/3".into(), 4)]);
    assert_eq!(harness.unlock(first.key), 5);
    let second: LockResponse = harness.responded(second).expect("the lock was acquired");
    assert_eq!((second.key.as_ref(), second.header.expect("a header").revision), (&b"l/2a"[..], 5));
    assert!(harness.waits(third));
    // Revoking the lease releases the lock.
    let _: LeaseRevokeResponse = harness.ok(REVOKE, &LeaseRevokeRequest { id: 0x2a });
    assert_eq!(harness.responded::<LockResponse>(third).expect("the lock was acquired").key, "l/3");
    assert!(!harness.node.0.borrow().wants_changes, "no watchers remain");
    // Unlocking a missing key is not an error.
    assert_eq!(harness.unlock("l/2a".into()), 6);
    let none = UnlockRequest::default();
    assert_eq!(harness.fails(UNLOCK, &none), unknown("etcdserver: key is not provided"));
}

/// LK-1: a request without a lease gets one with a TTL of a minute.
#[test]
fn a_lock_without_a_lease_gets_its_own_lease() {
    let mut harness = Harness::new();
    let leases = |harness: &mut Harness| -> LeaseLeasesResponse {
        harness.ok("/etcdserverpb.Lease/LeaseLeases", &LeaseLeasesRequest {})
    };
    let held: LockResponse = harness.ok(LOCK, &lock(0));
    let [lease] = leases(&mut harness).leases[..] else { panic!("one lease") };
    assert_eq!(held.key, format!("l/{:x}", lease.id));
    let request = LeaseTimeToLiveRequest { id: lease.id, keys: false };
    let received: LeaseTimeToLiveResponse = harness.ok("/etcdserverpb.Lease/LeaseTimeToLive", &request);
    assert_eq!(received.granted_ttl, 60);
    // A canceled waiter leaves neither its key nor its lease behind.
    let waiting = harness.call(LOCK, &lock(0));
    assert_eq!((harness.queue("l/").len(), leases(&mut harness).leases.len()), (2, 2));
    harness.give_up(waiting);
    assert_eq!((harness.queue("l/").len(), leases(&mut harness).leases.len()), (1, 1));
}

#[test]
fn a_lock_requires_a_live_lease() {
    let mut harness = Harness::new();
    assert_eq!(harness.fails(LOCK, &lock(9)), unknown("etcdserver: requested lease not found"));
    assert_eq!(harness.fails(LOCK, &lock(-9)), unknown("etcdserver: requested lease not found"));
    harness.grant([1, 2]);
    let _: LockResponse = harness.ok(LOCK, &lock(1));
    let waiting = harness.call(LOCK, &lock(2));
    assert!(harness.waits(waiting));
    let _: LeaseRevokeResponse = harness.ok(REVOKE, &LeaseRevokeRequest { id: 2 });
    assert_eq!(harness.frontend.response(waiting).status, Some(unknown("mutex: session is expired")));
}

#[test]
fn a_canceled_waiter_leaves_the_queue() {
    let mut harness = Harness::new();
    harness.grant([1, 2, 3]);
    let first: LockResponse = harness.ok(LOCK, &lock(1));
    let [second, third] = [2, 3].map(|lease| harness.call(LOCK, &lock(lease)));
    harness.give_up(second);
    assert_eq!(harness.queue("l/"), [("l/1".into(), 2), ("l/3".into(), 4)]);
    harness.unlock(first.key);
    assert!(!harness.waits(third));
    // The same holds if it is canceled before its key exists, even in the batch in which it arrived.
    harness.grant([4]);
    for turn_between in [true, false] {
        let fourth = harness.frontend.call(LOCK, &lock(4));
        if turn_between {
            harness.frontend.turn(&mut Vec::new());
        }
        harness.give_up(fourth);
        assert_eq!(harness.queue("l/"), [("l/3".into(), 4)]);
    }
}

/// A client that loses its connection retries with the same lease, possibly before this member notices.
#[test]
fn canceling_a_call_does_not_affect_another_with_the_same_lease() {
    let mut harness = Harness::new();
    harness.grant([1, 2]);
    let first: LockResponse = harness.ok(LOCK, &lock(1));
    let lost = harness.call(LOCK, &lock(2));
    let again = harness.call(LOCK, &lock(2));
    harness.give_up(lost);
    assert_eq!(harness.queue("l/"), [("l/1".into(), 2), ("l/2".into(), 3)], "the retry keeps its queue position");
    harness.unlock(first.key);
    let held: LockResponse = harness.responded(again).expect("the lock was acquired");
    // The holder may request the lock again and cancel that request in flight.
    let third = harness.frontend.call(LOCK, &lock(2));
    harness.frontend.turn(&mut Vec::new());
    harness.give_up(third);
    assert_eq!(harness.queue("l/"), [(held.key, 3)]);
}

/// The client cancels just as it acquires the lock. The frontend drops the response and reports the cancellation in the
/// next batch.
#[test]
fn a_lock_is_released_if_its_caller_cancels_during_the_grant() {
    let mut harness = Harness::new();
    harness.grant([1, 2]);
    for lease in [1, 0] {
        let acquired = harness.call(LOCK, &lock(lease));
        assert!(!harness.waits(acquired));
        harness.give_up(acquired);
        assert_eq!(harness.queue("l/"), []);
    }
    let acquired = harness.call(LOCK, &lock(1));
    let again = harness.call(LOCK, &lock(1));
    harness.give_up(again);
    assert_eq!(harness.queue("l/").len(), 1, "the earlier RPC still holds the lock");
    for now_ms in 1..5 {
        harness.frontend.tick(now_ms);
    }
    harness.give_up(acquired);
    assert_eq!(harness.queue("l/").len(), 1, "a late cancellation does not release the lock");
}

#[test]
fn a_failed_cleanup_is_retried() {
    let mut harness = Harness::new();
    harness.grant([1, 2]);
    let _: LockResponse = harness.ok(LOCK, &lock(1));
    let second = harness.call(LOCK, &lock(2));
    harness.frontend.cancel(second);
    harness.frontend.turn(&mut Vec::new());
    // The node rejects the cleanup, as it does when there is no leader.
    harness.time_out_proposal();
    harness.turn();
    assert_eq!(harness.queue("l/").len(), 2);
    harness.frontend.tick(1);
    harness.turn();
    assert_eq!(harness.queue("l/"), [("l/1".into(), 2)]);
}

/// The member is cut off, so the client acquires the lock with the same lease through another one.
#[test]
fn a_request_whose_put_was_lost_does_not_delete_the_key_of_its_retry() {
    for is_canceled in [false, true] {
        let mut harness = Harness::new();
        harness.grant([1]);
        let lost = harness.frontend.call(LOCK, &lock(1));
        harness.frontend.turn(&mut Vec::new());
        if is_canceled {
            harness.frontend.cancel(lost);
            harness.frontend.turn(&mut Vec::new());
        }
        while harness.node.0.borrow().events.iter().any(|event| matches!(event, Event::Propose(_))) {
            harness.time_out_proposal();
        }
        let held: LockResponse = harness.ok(LOCK, &lock(1));
        harness.frontend.tick(1);
        harness.turn();
        assert_eq!(harness.queue("l/"), [(held.key, 2)], "canceled: {is_canceled}");
    }
}

#[test]
fn a_compaction_does_not_affect_waiters() {
    let mut harness = Harness::new();
    harness.grant([1, 2]);
    let first: LockResponse = harness.ok(LOCK, &lock(1));
    let second = harness.call(LOCK, &lock(2));
    harness.put("a", "1");
    let revision = harness.revision();
    let _: CompactionResponse = harness.ok(COMPACT, &CompactionRequest { revision, physical: true });
    assert!(harness.waits(second));
    harness.unlock(first.key);
    assert!(!harness.waits(second));
}

/// EL-1 to EL-3.
#[test]
fn an_election_has_one_leader_and_then_the_next() {
    let mut harness = Harness::new();
    harness.grant([0xa, 0xb]);
    assert_eq!(harness.fails(LEADER, &election()), unknown("election: no leader"));
    let won: CampaignResponse = harness.ok(CAMPAIGN, &campaign(0xa, "one"));
    let one = won.leader.expect("a leader");
    assert_eq!(one, LeaderKey { name: "e".into(), key: "e/a".into(), rev: 2, lease: 0xa });
    let waiting = harness.call(CAMPAIGN, &campaign(0xb, "two"));
    assert!(harness.waits(waiting));
    let leader = |harness: &mut Harness| {
        let received: LeaderResponse = harness.ok(LEADER, &election());
        received.kv.expect("a leader").value
    };
    assert_eq!(leader(&mut harness), "one");
    let proclaim = ProclaimRequest { leader: Some(one.clone()), value: "uno".into() };
    let proclaimed: ProclaimResponse = harness.ok(PROCLAIM, &proclaim);
    assert_eq!((proclaimed.header.expect("a header").revision, leader(&mut harness)), (4, "uno".into()));
    let resign = ResignRequest { leader: Some(one) };
    let resigned: ResignResponse = harness.ok(RESIGN, &resign);
    assert_eq!(resigned.header.expect("a header").revision, 5);
    let won: CampaignResponse = harness.responded(waiting).expect("the campaign succeeded");
    // As in Go, the header comes from the response that put the key.
    assert_eq!((won.header.expect("a header").revision, won.leader.expect("a leader").rev), (3, 3));
    assert_eq!(leader(&mut harness), "two");
    // A former leader can resign again but cannot proclaim.
    let _: ResignResponse = harness.ok(RESIGN, &resign);
    assert_eq!(harness.fails(PROCLAIM, &proclaim), unknown("election: not leader"));
    let missing = unknown("\"leader\" field must be provided");
    assert_eq!(harness.fails(PROCLAIM, &ProclaimRequest::default()), missing);
    assert_eq!(harness.fails(RESIGN, &ResignRequest::default()), missing);
}

#[test]
fn a_candidate_without_a_lease_never_leads() {
    let mut harness = Harness::new();
    harness.grant([1, 2]);
    let _: CampaignResponse = harness.ok(CAMPAIGN, &campaign(1, "one"));
    let waiting = harness.call(CAMPAIGN, &campaign(2, "two"));
    let _: LeaseRevokeResponse = harness.ok(REVOKE, &LeaseRevokeRequest { id: 2 });
    assert_eq!(harness.frontend.response(waiting).status, Some(unknown("election: not leader")));
}

/// A Proclaim request without a lease keeps the key's lease.
#[test]
fn a_proclamation_keeps_the_leaders_lease() {
    let mut harness = Harness::new();
    harness.grant([1]);
    let won: CampaignResponse = harness.ok(CAMPAIGN, &campaign(1, "one"));
    let leader = LeaderKey { lease: 0, ..won.leader.expect("a leader") };
    let _: ProclaimResponse = harness.ok(PROCLAIM, &ProclaimRequest { leader: Some(leader), value: "uno".into() });
    assert_eq!(harness.get("e/1").kvs[0].lease, 1);
}

/// EL-4.
#[test]
fn an_observer_sees_each_leader_and_proclamation() {
    let mut harness = Harness::new();
    harness.grant([1, 2]);
    let observer = harness.call(OBSERVE, &election());
    let seen = |harness: &mut Harness| -> Vec<(i64, Bytes)> {
        let received = harness.frontend.take_messages(observer).into_iter().map(|message| {
            let received = LeaderResponse::decode(message).expect("a response");
            (received.header.expect("a header").revision, received.kv.expect("a leader").value)
        });
        received.collect()
    };
    assert_eq!(seen(&mut harness), []);
    let won: CampaignResponse = harness.ok(CAMPAIGN, &campaign(1, "one"));
    let waiting = harness.call(CAMPAIGN, &campaign(2, "two"));
    assert_eq!(seen(&mut harness), [(2, "one".into())]);
    let proclaim = ProclaimRequest { leader: won.leader.clone(), value: "uno".into() };
    let _: ProclaimResponse = harness.ok(PROCLAIM, &proclaim);
    let _: ResignResponse = harness.ok(RESIGN, &ResignRequest { leader: won.leader });
    assert!(!harness.waits(waiting));
    assert_eq!(seen(&mut harness), [(4, "uno".into()), (5, "two".into())]);
    // A slow observer is paused, and later receives what it missed.
    harness.frontend.services().full(observer);
    let two = harness.responded::<CampaignResponse>(waiting).expect("the campaign succeeded").leader;
    for value in ["dos", "deux"] {
        let proclaim = ProclaimRequest { leader: two.clone(), value: value.into() };
        let _: ProclaimResponse = harness.ok(PROCLAIM, &proclaim);
    }
    assert_eq!(seen(&mut harness), []);
    harness.frontend.drained(observer);
    harness.turn();
    harness.frontend.settle();
    let values: Vec<Bytes> = seen(&mut harness).into_iter().map(|(_, value)| value).collect();
    assert_eq!(values, ["dos", "deux"]);
    harness.give_up(observer);
    assert!(!harness.node.0.borrow().wants_changes);
}
