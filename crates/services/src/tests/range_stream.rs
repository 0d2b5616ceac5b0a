//! Tests the chunking and backpressure of RangeStream.

use super::*;

const RANGE_STREAM: &str = "/etcdserverpb.KV/RangeStream";

#[test]
fn range_streams_add_up_to_the_range() {
    let mut harness = Harness::new();
    for n in 0..100 {
        let put = PutRequest { key: format!("{n:03}").into(), value: vec![1; 3_000].into(), ..Default::default() };
        let _: PutResponse = harness.ok(PUT, &put);
    }
    for (limit, revision) in [(0, 0), (57, 0), (100, 60), (5, 0)] {
        let request = RangeRequest { key: "0".into(), range_end: "\0".into(), limit, revision, ..Default::default() };
        let whole: RangeResponse = harness.ok(RANGE, &request);
        let call = harness.call(RANGE_STREAM, &request);
        assert_eq!(harness.frontend.response(call).status, Some(ok()));
        let mut merged = RangeResponse::default();
        let messages = harness.frontend.take_messages(call);
        assert_eq!(messages.len() > 1, limit != 5);
        for message in messages {
            let chunk = RangeStreamResponse::decode(message)
                .expect("a chunk")
                .range_response
                .expect("the chunk has a range response");
            assert!(merged.header.is_none(), "the header comes last");
            merged.kvs.extend(chunk.kvs);
            (merged.header, merged.count, merged.more) = (chunk.header, chunk.count, chunk.more);
        }
        assert_eq!(merged, whole, "limit {limit}, revision {revision}");
    }
    let sorted = RangeRequest { key: "0".into(), sort_order: 2, ..Default::default() };
    let status = harness.fails(RANGE_STREAM, &sorted);
    assert_eq!((status.code, status.message.as_str()), (12, "RangeStream does not support custom sort orders"));
    let filtered = RangeRequest { key: "0".into(), min_mod_revision: 2, ..Default::default() };
    let status = harness.fails(RANGE_STREAM, &filtered);
    assert_eq!(status.message, "RangeStream does not support revision filters");
}

/// Starts a range stream that needs more than two turns.
fn long_range_stream() -> (Harness, CallId) {
    let mut harness = Harness::new();
    for n in 0..600 {
        let put = PutRequest { key: format!("{n:03}").into(), value: vec![1; 4_000].into(), ..Default::default() };
        let _: PutResponse = harness.ok(PUT, &put);
    }
    let request = RangeRequest { key: "0".into(), range_end: "\0".into(), serializable: true, ..Default::default() };
    let call = harness.call(RANGE_STREAM, &request);
    (harness, call)
}

#[test]
fn a_range_stream_waits_for_its_client() {
    let (mut harness, call) = long_range_stream();
    let bytes = |messages: Vec<Bytes>| messages.iter().map(Bytes::len).sum::<usize>();
    let first = bytes(harness.frontend.take_messages(call));
    assert!((STREAM_BUDGET_BYTES..2 * STREAM_BUDGET_BYTES).contains(&first), "{first}");
    harness.frontend.services().full(call);
    harness.turn();
    assert!(harness.frontend.take_messages(call).is_empty());
    harness.frontend.drained(call);
    harness.turn();
    let second = bytes(harness.frontend.take_messages(call));
    assert!(second > 0);
    harness.frontend.drained(call);
    harness.turn();
    assert_eq!(harness.frontend.response(call).status, Some(ok()));
    let third = bytes(harness.frontend.take_messages(call));
    assert!(first + second + third > 600 * 4_000);
}

/// The frontend reports a drained stream only if it reported the stream as full before.
#[test]
fn a_range_stream_that_nobody_reads_ends_when_its_revision_is_compacted() {
    let (mut harness, call) = long_range_stream();
    harness.frontend.services().full(call);
    harness.frontend.tick(1_000);
    assert_eq!(harness.frontend.response(call).status, None);
    harness.put("a", "1");
    let revision = harness.revision();
    let _: CompactionResponse = harness.ok(COMPACT, &CompactionRequest { revision, physical: true });
    harness.frontend.tick(2_000);
    assert_eq!(harness.frontend.response(call).status, Some(Error::Compacted.into()));
}

#[test]
fn a_range_stream_goes_on_by_itself_while_its_client_reads() {
    let (mut harness, call) = long_range_stream();
    assert_eq!(harness.frontend.response(call).status, None, "it is more than one turn's worth");
    let mut out = Vec::new();
    while harness.frontend.services().pending() {
        harness.frontend.services().turn(&mut out);
    }
    assert!(matches!(out.last(), Some(Outbound::Finish { status: Status { code: 0, .. }, .. })));
}
