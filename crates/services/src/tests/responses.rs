//! Tests large responses: their parts, their memory, fairness between clients, and clients that stop reading.

use super::*;
use crate::budget::Category;

const PART_BYTES: usize = 256 << 10;

/// Returns a store whose keys take about five parts.
fn filled() -> Harness {
    let mut harness = Harness::new();
    for n in 0..330 {
        let put =
            PutRequest { key: format!("k{n:03}").into(), value: vec![n as u8; 4_000].into(), ..Default::default() };
        harness.frontend.call(PUT, &put);
    }
    harness.turn();
    harness
}

fn all() -> RangeRequest {
    RangeRequest { key: "k".into(), range_end: "l".into(), ..Default::default() }
}

fn range_op() -> RequestOp {
    RequestOp { request: Some(request_op::Request::RequestRange(all())) }
}

fn put_op() -> RequestOp {
    RequestOp { request: Some(request_op::Request::RequestPut(PutRequest { key: "x".into(), ..Default::default() })) }
}

impl Harness {
    /// Reads the rest of an RPC's output, and returns its status.
    pub(super) fn read_to_end(&mut self, call: CallId) -> Status {
        for _ in 0..10_000 {
            if let Some(status) = &self.frontend.response(call).status {
                return status.clone();
            }
            self.frontend.drained(call);
            self.turn();
            self.frontend.settle();
        }
        panic!("{call:?} makes no progress");
    }

    fn read_response<R: Message + Default>(&mut self, call: CallId) -> R {
        assert_eq!(self.read_to_end(call), ok());
        R::decode(self.frontend.take_messages(call).remove(0)).expect("a response")
    }

    /// Starts a serializable range on the connection `peer`, without running anything.
    fn start_range(&mut self, peer: &Arc<PeerIdentity>, request: RangeRequest) -> CallId {
        let call = self.frontend.open(RANGE, CallMetadata { peer: Some(Arc::clone(peer)), ..Default::default() });
        self.frontend.send(call, &RangeRequest { serializable: true, ..request });
        call
    }

    fn delete_and_compact(&mut self) {
        let _: DeleteRangeResponse =
            self.ok(DELETE, &DeleteRangeRequest { key: "k".into(), range_end: "l".into(), prev_kv: false });
        self.put("y", "");
        let revision = self.revision();
        let _: CompactionResponse = self.ok(COMPACT, &CompactionRequest { revision, physical: true });
    }

    fn pass_time(&mut self, ms: u64) {
        self.node.0.borrow_mut().now_ms += ms;
        self.frontend.tick(self.node.now_ms());
    }
}

fn peer() -> Arc<PeerIdentity> {
    Arc::new(PeerIdentity { address: "127.0.0.1:1".into(), common_name: None })
}

fn assert_complete(kvs: &[mvccpb::KeyValue]) {
    assert_eq!(kvs.len(), 330);
    assert!(kvs.iter().enumerate().all(|(n, kv)| kv.key == format!("k{n:03}") && kv.value == vec![n as u8; 4_000]));
}

#[test]
fn a_response_waits_for_its_client_and_survives_a_compaction() {
    let mut harness = filled();
    let call = harness.call(RANGE, &all());
    harness.pass_time(3_600_000);
    harness.turn();
    assert_eq!(harness.frontend.response(call).partial.len(), PART_BYTES);
    harness.frontend.drained(call);
    harness.delete_and_compact();
    harness.pass_time(1_000);
    assert!(harness.node.memory().used(Category::Views) > 0);
    let response: RangeResponse = harness.read_response(call);
    assert_complete(&response.kvs);
    assert_eq!((response.count, response.header.map(|header| header.revision)), (330, Some(331)));
    harness.pass_time(100);
    assert_eq!([Category::Responses, Category::Views].map(|category| harness.node.memory().used(category)), [0, 0]);
}

#[test]
fn a_stalled_client_loses_its_response_after_a_compaction() {
    let mut harness = filled();
    let read = harness.call(RANGE, &all());
    let write = harness.call(TXN, &TxnRequest { success: vec![put_op(), range_op()], ..Default::default() });
    harness.delete_and_compact();
    let codes =
        |harness: &Harness| [read, write].map(|call| harness.frontend.response(call).status.as_ref().map(|it| it.code));
    harness.pass_time(20_000);
    assert_eq!(codes(&harness), [None, None]);
    harness.pass_time(10_000);
    assert_eq!(codes(&harness), [Some(14), Some(15)], "only the read may be retried");
    assert_eq!(harness.node.memory().used(Category::Responses), 0);
}

#[test]
fn a_stalled_sort_ends_after_a_compaction_at_its_own_revision() {
    let mut harness = filled();
    let plain = harness.call(RANGE, &all());
    let sorted = harness.call(RANGE, &RangeRequest { sort_order: 2, sort_target: 3, ..all() });
    let revision = harness.revision();
    let _: CompactionResponse = harness.ok(COMPACT, &CompactionRequest { revision, physical: true });
    harness.pass_time(30_000);
    assert_eq!([plain, sorted].map(|call| harness.frontend.response(call).status.is_some()), [false, true]);
}

#[test]
fn writes_report_their_pairs_in_parts() {
    let mut harness = filled();
    let delete = DeleteRangeRequest { key: "k".into(), range_end: "l".into(), prev_kv: true };
    let delete = RequestOp { request: Some(request_op::Request::RequestDeleteRange(delete)) };
    let call = harness
        .call(TXN, &TxnRequest { success: vec![put_op(), range_op(), delete, range_op()], ..Default::default() });
    assert_eq!(harness.frontend.response(call).partial.len(), PART_BYTES);
    let response: TxnResponse = harness.read_response(call);
    use response_op::Response::{ResponseDeleteRange, ResponseRange};
    let ops: Vec<_> = response.responses.into_iter().filter_map(|op| op.response).collect();
    let [_, ResponseRange(before), ResponseDeleteRange(deleted), ResponseRange(after)] = &ops[..] else {
        panic!("the responses do not match the operations");
    };
    assert_complete(&before.kvs);
    assert_complete(&deleted.prev_kvs);
    assert_eq!((deleted.deleted, after.count), (330, 0));
}

#[test]
fn a_response_that_grpc_cannot_carry_fails_before_any_part() {
    let mut harness = filled();
    let nested = |ops| RequestOp {
        request: Some(request_op::Request::RequestTxn(TxnRequest { success: ops, ..Default::default() })),
    };
    let request = TxnRequest { success: vec![nested(vec![range_op(); 50]); 40], ..Default::default() };
    harness.frontend = harness.node.frontend(1 << 20, None);
    let call = harness.call(TXN, &request);
    let response = harness.frontend.response(call);
    let status = response.status.as_ref().expect("the RPC has ended");
    assert!(
        status.code == 8 && status.message.contains("larger than max") && response.partial.is_empty(),
        "{status:?}"
    );
}

#[test]
fn a_corrupt_record_fails_only_the_response_that_needs_it() {
    let mut harness = filled();
    let location = harness.node.published().view.get(b"k300", 0).expect("readable").expect("live").location;
    let call = harness.call(RANGE, &all());
    let other = harness.call(RANGE, &RangeRequest { limit: 290, ..all() });
    {
        let inner = harness.node.0.borrow();
        let file = inner.data_dir.log_dir(0).join(cetera_storage::revlog::segment_name(location.segment));
        inner.disk.flip(&file, u64::from(location.offset) + 100, 1);
    }
    assert_eq!(harness.read_response::<RangeResponse>(other).kvs.len(), 290);
    // Run only the frontend and its jobs, because a single member stops once it learns of the corruption.
    while harness.frontend.response(call).status.is_none() {
        harness.frontend.drained(call);
        harness.frontend.turn(&mut harness.node.run_work());
    }
    let response = harness.frontend.response(call);
    assert_eq!(response.status.as_ref().map(|status| status.code), Some(14));
    assert!(response.messages.is_empty() && response.partial.len() >= PART_BYTES);
    assert_eq!(harness.node.memory().used(Category::Responses), 0);
}

#[test]
fn a_scan_does_not_wait_for_the_many_scans_of_another_client() {
    let mut harness = filled();
    let (greedy, modest) = (peer(), peer());
    let many: Vec<CallId> = (0..16).map(|_| harness.start_range(&greedy, all())).collect();
    let single = harness.start_range(&modest, all());
    while harness.frontend.response(single).status.is_none() {
        many.iter().chain([&single]).for_each(|call| harness.frontend.drained(*call));
        harness.frontend.turn(&mut harness.node.run_work());
        harness.frontend.settle();
    }
    let sent: usize = many.iter().map(|call| harness.frontend.response(*call).partial.len()).sum();
    assert!((1..=20 * PART_BYTES).contains(&sent), "the other client received {sent} bytes meanwhile");
}

#[test]
fn a_point_read_does_not_wait_behind_another_clients_ranges() {
    let mut harness = filled();
    let (greedy, modest) = (peer(), peer());
    let many: Vec<CallId> =
        (0..50).map(|_| harness.start_range(&greedy, RangeRequest { limit: 100, ..all() })).collect();
    let get = harness.start_range(&modest, RangeRequest { key: "k001".into(), ..Default::default() });
    harness.frontend.turn(&mut Vec::new());
    while harness.frontend.response(get).status.is_none() {
        harness.frontend.pending_turn();
    }
    assert!(many.iter().filter(|call| harness.frontend.response(**call).status.is_some()).count() < 5);
}

#[test]
fn without_memory_each_client_still_makes_progress_and_stalled_responses_end() {
    let mut harness = filled();
    let (first, second) = (peer(), peer());
    let _full = harness.node.memory().charge(Category::Responses, 1 << 40);
    let stalled = harness.start_range(&first, all());
    let queued: Vec<CallId> = (0..63).map(|_| harness.start_range(&first, all())).collect();
    let extra = harness.start_range(&first, all());
    let reading = harness.start_range(&second, all());
    harness.turn();
    harness.frontend.settle();
    assert_complete(&harness.read_response::<RangeResponse>(reading).kvs);
    let exhausted = Some(harness.node.memory().exhausted());
    assert_eq!(harness.frontend.response(extra).status, exhausted);
    assert_eq!(harness.frontend.response(stalled).partial.len(), 16 << 10);
    // The unread response delays the client's others only briefly.
    harness.pass_time(1_000);
    assert_complete(&harness.read_response::<RangeResponse>(queued[0]).kvs);
    harness.pass_time(30_000);
    assert_eq!(harness.frontend.response(stalled).status, exhausted);
}

#[test]
fn the_keys_of_a_lease_are_listed_a_few_at_a_time_and_only_with_memory() {
    const TIME_TO_LIVE: &str = "/etcdserverpb.Lease/LeaseTimeToLive";
    let mut harness = Harness::new();
    let _: LeaseGrantResponse = harness.ok(GRANT, &LeaseGrantRequest { id: 7, ttl: 1_000 });
    for n in 0..10 {
        let _: PutResponse =
            harness.ok(PUT, &PutRequest { key: vec![n; 2_000].into(), lease: 7, ..Default::default() });
    }
    let request = LeaseTimeToLiveRequest { id: 7, keys: true };
    let calls: Vec<CallId> = (0..9).map(|_| harness.frontend.call(TIME_TO_LIVE, &request)).collect();
    harness.frontend.turn(&mut Vec::new());
    assert_eq!(harness.node.0.borrow().events.len(), 2);
    for call in calls {
        assert_eq!(harness.read_response::<LeaseTimeToLiveResponse>(call).keys.len(), 10);
    }
    let _full = harness.node.memory().charge(Category::Responses, 1 << 40);
    assert_eq!(harness.fails(TIME_TO_LIVE, &request), harness.node.memory().exhausted());
    let _: LeaseTimeToLiveResponse = harness.ok(TIME_TO_LIVE, &LeaseTimeToLiveRequest { keys: false, ..request });
}
