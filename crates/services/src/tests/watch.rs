//! Tests watch streams through the services against a real node.

use cetera_proto::etcdserverpb::watch_request::RequestUnion;

use super::*;
use crate::budget::Category;
use crate::status::{Code, other};

const WATCH: &str = "/etcdserverpb.Watch/Watch";

fn create(key: &'static str) -> WatchRequest {
    request(RequestUnion::CreateRequest(WatchCreateRequest { key: key.into(), ..Default::default() }))
}

fn request(union: RequestUnion) -> WatchRequest {
    WatchRequest { request_union: Some(union) }
}

impl Harness {
    fn watch(&mut self, key: &'static str) -> CallId {
        self.call(WATCH, &create(key))
    }

    /// Returns a stream that has received the first part of a large response for revision 202.
    fn watch_bulk_delete(&mut self) -> CallId {
        for key in 0..200 {
            self.ok::<PutResponse>(
                PUT,
                &PutRequest { key: format!("k{key}").into(), value: vec![7; 3_000].into(), ..Default::default() },
            );
        }
        let all = DeleteRangeRequest { key: "k".into(), range_end: "l".into(), prev_kv: false };
        self.ok::<DeleteRangeResponse>("/etcdserverpb.KV/DeleteRange", &all);
        let watch = WatchCreateRequest {
            key: all.key,
            range_end: all.range_end,
            start_revision: 202,
            prev_kv: true,
            ..Default::default()
        };
        let call = self.call(WATCH, &request(RequestUnion::CreateRequest(watch)));
        self.frontend.settle();
        assert_eq!(self.received(call), [(0, 201, vec![])]);
        assert!((200_000..300_000).contains(&self.frontend.response(call).partial.len()));
        call
    }

    /// Fences the member because its state differs from the majority's.
    fn diverge(&mut self) {
        let diverged = Published { divergences: 1, fenced: true, ..(*self.node.published()).clone() };
        self.node.0.borrow_mut().published = Arc::new(diverged);
        self.frontend.tick(10_000);
    }

    /// Takes the new responses of a stream, each as its watch ID, header revision and event revisions.
    fn received(&mut self, call: CallId) -> Vec<(i64, i64, Vec<i64>)> {
        let received = self.frontend.take_messages(call).into_iter().map(|message| {
            let response = WatchResponse::decode(message).expect("a response");
            let header = response.header.expect("a header");
            assert_eq!((header.cluster_id, header.member_id), (CLUSTER, MEMBER));
            let events = response.events.iter().map(|event| event.kv.as_ref().expect("a pair").mod_revision);
            (response.watch_id, header.revision, events.collect())
        });
        received.collect()
    }
}

#[test]
fn changes_reach_all_watchers_of_all_streams() {
    let mut harness = Harness::new();
    let (one, two) = (harness.watch("a"), harness.watch("a"));
    harness.frontend.send(one, &create("a"));
    harness.frontend.send(one, &create("b"));
    harness.turn();
    assert_eq!(harness.received(one), [(0, 1, vec![]), (1, 1, vec![]), (2, 1, vec![])]);
    assert_eq!(harness.received(two), [(0, 1, vec![])]);
    harness.put("a", "1");
    harness.put("b", "1");
    assert_eq!(harness.received(one), [(0, 2, vec![2]), (1, 2, vec![2]), (2, 3, vec![3])]);
    assert_eq!(harness.received(two), [(0, 2, vec![2])]);
    harness.frontend.send(one, &request(RequestUnion::CancelRequest(WatchCancelRequest { watch_id: 0 })));
    harness.frontend.send(one, &request(RequestUnion::ProgressRequest(WatchProgressRequest {})));
    harness.turn();
    harness.put("a", "2");
    assert_eq!(harness.received(one), [(0, 3, vec![]), (-1, 3, vec![]), (1, 4, vec![4])]);
}

#[test]
fn a_frontend_receives_changes_only_while_it_has_streams() {
    let mut harness = Harness::new();
    let wants = |harness: &Harness| harness.node.0.borrow().wants_changes;
    harness.put("a", "1");
    assert!(!wants(&harness));
    let one = harness.watch("a");
    let two = harness.frontend.open(WATCH, CallMetadata::default());
    harness.put("a", "2");
    assert_eq!(harness.received(one), [(0, 2, vec![]), (0, 3, vec![3])]);
    harness.frontend.cancel(one);
    harness.turn();
    assert!(wants(&harness), "a stream without watchers may ask for progress");
    harness.frontend.cancel(two);
    harness.turn();
    assert!(!wants(&harness));
    harness.put("a", "3");
    let call = harness.watch("a");
    let past = WatchCreateRequest { key: "a".into(), start_revision: 3, ..Default::default() };
    harness.frontend.send(call, &request(RequestUnion::CreateRequest(past)));
    harness.turn();
    assert_eq!(harness.received(call), [(0, 4, vec![]), (1, 2, vec![]), (1, 4, vec![3, 4])]);
    harness.put("a", "4");
    assert_eq!(harness.received(call), [(0, 5, vec![5]), (1, 5, vec![5])]);
}

#[test]
fn a_change_right_before_the_first_stream_is_not_lost() {
    let mut harness = Harness::new();
    let before = harness.node.published();
    harness.put("a", "1");
    {
        // The node applied a write and found no subscriber while the frontend was accepting RPCs.
        let inner = &mut *harness.node.0.borrow_mut();
        inner.published_then = Some(std::mem::replace(&mut inner.published, before));
    }
    let past = WatchCreateRequest { key: "a".into(), start_revision: 2, ..Default::default() };
    let call = harness.call(WATCH, &request(RequestUnion::CreateRequest(past)));
    harness.put("a", "2");
    assert_eq!(harness.received(call), [(0, 1, vec![]), (0, 2, vec![2]), (0, 3, vec![3])]);
}

#[test]
fn history_is_sent_in_the_same_turn_as_the_request() {
    let mut harness = Harness::new();
    harness.put("a", "1");
    harness.put("a", "2");
    let past = WatchCreateRequest { key: "a".into(), start_revision: 2, ..Default::default() };
    let call = harness.frontend.call(WATCH, &request(RequestUnion::CreateRequest(past)));
    harness.frontend.turn(&mut Vec::new());
    assert_eq!(harness.received(call), [(0, 1, vec![]), (0, 3, vec![2, 3])]);
}

#[test]
fn w17_an_empty_request_is_ignored_and_a_malformed_one_ends_the_stream() {
    let mut harness = Harness::new();
    let call = harness.watch("a");
    harness.frontend.send(call, &WatchRequest { request_union: None });
    harness.put("a", "1");
    assert_eq!(harness.received(call), [(0, 1, vec![]), (0, 2, vec![2])]);
    assert_eq!(harness.frontend.response(call).status, None);
    harness.frontend.send(call, &create("b"));
    // A WatchRequest with a truncated field 1.
    harness.frontend.send(call, &Unfinished);
    harness.turn();
    assert_eq!(harness.received(call), [(1, 2, vec![])]);
    let status = harness.frontend.response(call).status.clone().expect("the stream ended");
    assert_eq!((status.code, status.message.starts_with("grpc: failed to unmarshal")), (13, true));
    // No watcher receives later changes.
    harness.put("a", "2");
    assert_eq!(harness.frontend.services().watch.stats().watchers, 0);
}

#[test]
fn w18_a_stream_outlives_its_requests_but_not_its_client() {
    let mut harness = Harness::new();
    let call = harness.watch("a");
    harness.frontend.half_close(call);
    harness.put("a", "1");
    assert_eq!(harness.received(call), [(0, 1, vec![]), (0, 2, vec![2])]);
    harness.frontend.cancel(call);
    harness.put("a", "2");
    assert!(harness.received(call).is_empty());
    assert_eq!(harness.frontend.response(call).status, None);
    assert_eq!(harness.frontend.services().watch.stats().streams, 0);
}

#[test]
fn w18_a_stream_that_needs_a_leader_ends_without_one() {
    let mut harness = Harness::new();
    let metadata = CallMetadata { has_leader: Some("true".into()), ..Default::default() };
    let call = harness.frontend.open(WATCH, metadata);
    harness.frontend.send(call, &create("a"));
    harness.turn();
    let mut leaderless = (*harness.node.published()).clone();
    leaderless.leader = 0;
    harness.node.0.borrow_mut().published = Arc::new(leaderless);
    for poll in 0..3 {
        assert_eq!(harness.frontend.response(call).status, None, "poll {poll}");
        harness.frontend.tick(10_000 + 1_000 * poll);
    }
    assert_eq!(harness.frontend.response(call).status, Some(Error::NoLeader.into()));
    assert_eq!(harness.frontend.services().watch.stats().streams, 0);
}

#[test]
fn a_stream_ends_when_the_member_is_fenced() {
    let mut harness = Harness::new();
    let call = harness.watch("a");
    let mut fenced = (*harness.node.published()).clone();
    fenced.fenced = true;
    harness.node.0.borrow_mut().published = Arc::new(fenced);
    harness.frontend.tick(10_000);
    assert_eq!(harness.frontend.response(call).status, Some(Error::Unhealthy.into()));
    let next = harness.watch("a");
    assert_eq!(harness.frontend.response(next).status, Some(Error::Unhealthy.into()));
    assert_eq!(harness.frontend.services().watch.stats().streams, 0);
}

#[test]
fn a_stream_ends_after_a_repair_between_two_ticks() {
    let mut harness = Harness::new();
    let call = harness.watch("a");
    let mut repaired = (*harness.node.published()).clone();
    repaired.repairs = 1;
    harness.node.0.borrow_mut().published = Arc::new(repaired);
    harness.watch("a");
    assert_eq!(harness.frontend.response(call).status, Some(Error::Unhealthy.into()));
    assert_eq!(harness.frontend.services().watch.stats().streams, 1);
}

#[test]
fn w22_watchers_of_a_diverged_state_end_as_compacted() {
    let mut harness = Harness::new();
    let call = harness.watch("a");
    harness.put("a", "1");
    harness.received(call);
    harness.diverge();
    let response = WatchResponse::decode(harness.frontend.take_messages(call).remove(0)).expect("a response");
    assert!(response.canceled && response.cancel_reason.ends_with("corrupt cluster"), "{response:?}");
    assert_eq!((response.compact_revision, response.header.expect("a header").revision), (3, 2));
    assert_eq!(harness.frontend.response(call).status, Some(other(Code::Unavailable, Error::Corrupt.row().1)));
}

#[test]
fn w22_a_large_response_does_not_hide_a_divergence() {
    let mut harness = Harness::new();
    let call = harness.watch_bulk_delete();
    harness.diverge();
    for _ in 0..2 {
        assert_eq!(harness.frontend.response(call).status, None);
        harness.frontend.tick(10_000);
        harness.frontend.drained(call);
        harness.turn();
        harness.frontend.settle();
    }
    let last = harness.frontend.take_messages(call).pop().expect("responses");
    assert_eq!(WatchResponse::decode(last).expect("a response").compact_revision, 203);
    assert!(harness.frontend.response(call).status.is_some());
}

#[test]
fn w9_a_compaction_in_the_same_batch_keeps_the_previous_pair() {
    let mut harness = Harness::new();
    harness.put("a", "1");
    let watch = WatchCreateRequest { key: "a".into(), prev_kv: true, ..Default::default() };
    let call = harness.call(WATCH, &request(RequestUnion::CreateRequest(watch)));
    harness.frontend.call(DELETE, &DeleteRangeRequest { key: "a".into(), ..Default::default() });
    harness.ok::<CompactionResponse>(COMPACT, &CompactionRequest { revision: 3, physical: true });
    let response = WatchResponse::decode(harness.frontend.take_messages(call).remove(1)).expect("a response");
    assert_eq!(response.events[0].prev_kv.as_ref().expect("a previous pair").value, "1");
}

#[test]
fn w19_a_full_stream_waits_and_misses_nothing() {
    let mut harness = Harness::new();
    let (slow, quick) = (harness.watch("a"), harness.watch("a"));
    harness.received(slow);
    harness.received(quick);
    harness.frontend.services().full(slow);
    for revision in 2..12 {
        harness.put("a", vec![1; 100]);
        assert_eq!(harness.received(quick), [(0, revision, vec![revision])]);
    }
    assert!(harness.received(slow).is_empty());
    harness.frontend.drained(slow);
    harness.turn();
    harness.frontend.settle();
    let received = harness.received(slow);
    assert_eq!(
        received.iter().flat_map(|(_, _, events)| events.clone()).collect::<Vec<_>>(),
        (2..12).collect::<Vec<_>>()
    );
    harness.put("a", "last");
    assert_eq!(harness.received(slow), [(0, 12, vec![12])]);
}

/// Encodes to a malformed message.
#[derive(Clone, Debug, Default)]
struct Unfinished;

impl Message for Unfinished {
    fn encode_raw(&self, buf: &mut impl bytes::BufMut) {
        buf.put_slice(&[0x0a, 5]);
    }

    fn merge_field(
        &mut self,
        _: u32,
        _: prost::encoding::WireType,
        _: &mut impl bytes::Buf,
        _: prost::encoding::DecodeContext,
    ) -> Result<(), prost::DecodeError> {
        unreachable!("this message is never decoded")
    }

    fn encoded_len(&self) -> usize {
        2
    }

    fn clear(&mut self) {}
}

#[test]
fn a_bulk_delete_reaches_a_watcher_in_parts() {
    let mut harness = Harness::new();
    let call = harness.watch_bulk_delete();
    harness.frontend.send(call, &create("a"));
    harness.turn();
    assert_eq!(harness.received(call), []);
    for _ in 0..2 {
        harness.frontend.drained(call);
        harness.turn();
        harness.frontend.settle();
    }
    assert_eq!(harness.received(call), [(0, 202, vec![202; 200]), (1, 202, vec![])]);
}

#[test]
fn watchers_are_charged_and_rejected_when_memory_runs_out() {
    let mut harness = Harness::new();
    let memory = harness.node.memory();
    let first = harness.watch("a");
    assert!(memory.used(Category::Watchers) > 0);
    memory.set_limit(Some(10 << 20));
    let backlog = memory.charge(Category::Watchers, 100 << 20);
    let mut others = crate::budget::WatcherState::new(&memory);
    // Returns how many of 20 watchers a new stream gets, and its status.
    let mut open = || {
        let call = harness.watch("b");
        (1..20).for_each(|_| harness.frontend.send(call, &create("b")));
        harness.turn();
        let outcome = (harness.received(call).len(), harness.frontend.response(call).status.clone());
        harness.frontend.cancel(call);
        outcome
    };
    others.resize(20 << 20);
    assert_eq!(open(), (20, None), "unsent events do not count");
    others.resize(32 << 20);
    assert_eq!(open(), (16, Some(memory.exhausted())));
    harness.put("a", "1");
    assert_eq!(harness.received(first), [(0, 1, vec![]), (0, 2, vec![2])]);
    drop((backlog, others));
    harness.frontend.cancel(first);
    harness.turn();
    assert_eq!(memory.used(Category::Watchers), 0);
}
