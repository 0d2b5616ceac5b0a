//! Tests that a frontend thread leaves reads of records that are not in the page cache to background jobs.

use cetera_proto::etcdserverpb::watch_request::RequestUnion;

use super::*;

/// Returns a harness in which the value of `warm` is in the page cache and that of `cold` is not.
fn evicted() -> Harness {
    let mut harness = Harness::new();
    for key in ["cold", "gap", "gap", "gap", "warm"] {
        harness.put(key, vec![b'v'; 3_000]);
    }
    let view = harness.node.published().view.clone();
    let location = view.get(b"warm", 0).expect("the latest revision").expect("the key exists").location;
    harness.node.0.borrow().disk.evict();
    // Records stay in memory until the node has written them.
    let cold = (0..1_000).find_map(|_| {
        harness.turn();
        view.cold([location])
    });
    cold.expect("the records are written").load();
    harness
}

#[test]
fn only_cold_reads_run_in_the_background() {
    let mut harness = evicted();
    for (key, is_inline) in [("cold", false), ("warm", true)] {
        let range = RangeRequest { key: key.into(), serializable: true, ..Default::default() };
        let txn = TxnRequest { success: vec![range_op(range.clone())], ..Default::default() };
        for (path, body) in [(RANGE, range.encode_to_vec()), (TXN, txn.encode_to_vec())] {
            let call = harness.frontend.open(path, CallMetadata::default());
            harness.frontend.send_bytes(call, body.into());
            harness.frontend.turn(&mut Vec::new());
            harness.frontend.settle();
            assert_eq!(harness.frontend.response(call).status.is_some(), is_inline, "{path} {key}");
            assert_eq!(harness.node.0.borrow().work.is_empty(), is_inline, "{path} {key}");
            assert_eq!(harness.read_to_end(call), ok());
            assert!(harness.frontend.take_messages(call)[0].len() > 3_000, "{path} {key}");
        }
    }
}

#[test]
fn a_rejected_load_of_history_is_retried_after_a_tick() {
    let mut harness = evicted();
    let create = WatchCreateRequest { key: "cold".into(), start_revision: 2, ..Default::default() };
    let request = WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) };
    let call = harness.frontend.call("/etcdserverpb.Watch/Watch", &request);
    harness.frontend.turn(&mut Vec::new());
    assert_eq!(harness.frontend.take_messages(call).len(), 1, "only the confirmation");
    let (ticket, _) = harness.node.0.borrow_mut().work.pop().expect("a load");
    harness.frontend.turn(&mut vec![Mail::Work(ticket, Err(Error::RequestTooManyRequests.into()))]);
    assert!(!harness.frontend.services().pending());
    assert!(harness.node.0.borrow().work.is_empty());

    harness.frontend.tick(harness.node.now_ms());
    harness.frontend.settle();
    assert!(harness.frontend.take_messages(call).is_empty());
    harness.turn();
    harness.frontend.settle();
    let response = WatchResponse::decode(harness.frontend.take_messages(call).remove(0)).expect("a response");
    assert_eq!(response.events.len(), 1);
}
