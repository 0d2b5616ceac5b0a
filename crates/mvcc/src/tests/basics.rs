//! Tests the store's rules individually.

use bytes::BytesMut;
use cetera_proto::{etcdserverpb::RangeResponse, mvccpb};
use prost::Message;

use super::{empty_store, finish_compaction, write};
use crate::store::SLICE_REVISIONS;
use crate::{MvccError, RangeQuery, SortOrder, SortTarget, Store, View};

fn range(view: &View, query: &RangeQuery<'_>) -> RangeResponse {
    let mut out = BytesMut::from(&b"before"[..]);
    let totals = view.range(query, &mut out).unwrap();
    let response = RangeResponse::decode(&out[6..]).unwrap();
    assert_eq!((totals.count, totals.kvs as usize, totals.more), (response.count, response.kvs.len(), response.more));
    response
}

#[test]
fn revisions_versions_and_generations_of_a_key() {
    let mut store = empty_store(1 << 20);
    assert_eq!((store.revision(), store.compacted()), (1, -1));
    write(&mut store, |_| {});
    assert_eq!(store.revision(), 1, "a transaction without writes is no revision");
    write(&mut store, |txn| assert_eq!(txn.put(b"k", b"1", 0), None));
    write(&mut store, |txn| assert!(txn.put(b"k", b"2", 7).is_some()));
    write(&mut store, |txn| assert_eq!(txn.delete_range(b"k", b"", &mut |_, _| {}), 1));
    write(&mut store, |txn| assert_eq!(txn.delete_range(b"k", b"", &mut |_, _| {}), 0));
    write(&mut store, |txn| assert_eq!(txn.put(b"k", b"3", 0), None));
    assert_eq!(store.revision(), 5);
    let view = store.view().unwrap();
    let at = |revision| {
        let kv = view.kv(b"k", revision).unwrap()?;
        let kv = mvccpb::KeyValue::decode(kv).unwrap();
        Some((kv.create_revision, kv.mod_revision, kv.version, kv.value.to_vec(), kv.lease))
    };
    assert_eq!(at(1), None);
    assert_eq!(at(2), Some((2, 2, 1, b"1".to_vec(), 0)));
    assert_eq!(at(3), Some((2, 3, 2, b"2".to_vec(), 7)));
    assert_eq!(at(4), None);
    assert_eq!(at(0), Some((5, 5, 1, b"3".to_vec(), 0)));
    assert!(matches!(view.kv(b"k", 6), Err(MvccError::FutureRevision)));
}

#[test]
fn uncommitted_writes_are_visible_only_to_their_transaction() {
    let mut store = empty_store(1 << 20);
    write(&mut store, |txn| {
        txn.put(b"a", b"1", 0);
    });
    let before = store.view().unwrap();
    write(&mut store, |txn| {
        assert_eq!(txn.revision(), 2);
        txn.put(b"b", b"2", 0);
        assert_eq!(txn.revision(), 3);
        txn.delete_range(b"a", b"", &mut |_, _| {});
        let mut out = BytesMut::new();
        let totals = txn
            .range_within(&RangeQuery { key: b"a", end: b"z", ..Default::default() }, &mut 100_000_000, &mut out)
            .unwrap()
            .unwrap();
        assert_eq!((totals.count, totals.kvs), (1, 1));
        out.clear();
        let old = RangeQuery { key: b"a", end: b"z", revision: 2, ..Default::default() };
        assert_eq!(txn.range_within(&old, &mut 100_000_000, &mut out).unwrap().unwrap().count, 1);
        assert_eq!(RangeResponse::decode(&out[..]).unwrap().kvs[0].key, b"a"[..]);
        assert!(matches!(
            txn.range_within(&RangeQuery { revision: 4, ..old }, &mut 100_000_000, &mut out),
            Err(MvccError::FutureRevision)
        ));
    });
    assert_eq!(range(&before, &RangeQuery { key: b"a", end: b"z", ..Default::default() }).kvs[0].key, b"a"[..]);
    assert_eq!(before.revision(), 2);
}

#[test]
fn a_long_range_is_deleted_completely_in_order_and_within_its_bounds() {
    for count in [62, 63, 64, 2_007] {
        let mut store = empty_store(1 << 20);
        // Each key is the immediate successor of the previous one, so no key can sort between them.
        let keys: Vec<Vec<u8>> = (0..count).map(|at| [&b"k"[..], &vec![0; at]].concat()).collect();
        write(&mut store, |txn| {
            for key in &keys {
                txn.put(key, b"", 0);
            }
            txn.put(b"l", b"", 0);
        });
        assert_eq!(store.key_count(b"k", b"l"), count as u64);
        let mut reported = Vec::new();
        let events = write(&mut store, |txn| {
            let deleted = txn.delete_range(b"k", b"l", &mut |key, _| reported.push(key.to_vec()));
            assert_eq!(deleted, count as u64);
        });
        assert!(reported == keys && events.iter().map(|event| &event.key[..]).eq(keys.iter().map(|key| &key[..])));
        assert_eq!((store.key_count(b"k", b"l"), store.key_count(b"a", b"\0")), (0, 1));
    }
}

#[test]
fn events_are_encoded_messages_with_their_predecessors() {
    let mut store = empty_store(1 << 20);
    write(&mut store, |txn| {
        txn.put(b"a", b"1", 0);
        txn.put(b"b", b"1", 0);
    });
    let events = write(&mut store, |txn| {
        txn.put(b"b", b"2", 9);
        txn.delete_range(b"a", b"b", &mut |_, _| {});
    });
    let view = store.view().unwrap();
    let (history, next) = view.history(3, 1 << 20, &mut |_| true).unwrap();
    assert_eq!((history.len(), next), (2, 4));
    assert_eq!(history, events);
    let put = mvccpb::Event::decode(&events[0].event[..]).unwrap();
    assert_eq!((put.r#type, put.kv.as_ref().unwrap().version), (0, 2));
    assert_eq!(put.encode_to_vec(), events[0].event);
    let delete = mvccpb::Event::decode(&events[1].event[..]).unwrap();
    assert_eq!(delete.r#type, 1);
    assert_eq!(delete.encode_to_vec(), events[1].event);
    let kv = delete.kv.unwrap();
    assert_eq!((&kv.key[..], kv.mod_revision, kv.create_revision, kv.version), (&b"a"[..], 3, 0, 0));
    let previous = mvccpb::KeyValue::decode(view.previous(&events[0]).unwrap().unwrap()).unwrap();
    assert_eq!((&previous.value[..], previous.mod_revision), (&b"1"[..], 2));
}

#[test]
fn watermark_rules_of_compact_range_and_history() {
    let mut store = empty_store(1 << 20);
    for value in [&b"1"[..], b"2", b"3"] {
        write(&mut store, |txn| {
            txn.put(b"k", value, 0);
        });
    }
    assert!(matches!(store.compact(5), Err(MvccError::FutureRevision)));
    store.compact(3).unwrap();
    assert!(matches!(store.compact(3), Err(MvccError::Compacted)));
    finish_compaction(&mut store, 1);
    let view = store.view().unwrap();
    assert!(matches!(view.kv(b"k", 2), Err(MvccError::Compacted)));
    assert!(view.kv(b"k", 3).unwrap().is_some());
    assert!(matches!(view.history(2, 100, &mut |_| true), Err(MvccError::Compacted)));
    let (events, next) = view.history(3, 1, &mut |_| true).unwrap();
    assert_eq!((events.len(), next), (1, 4));
    assert_eq!(view.previous(&events[0]).unwrap(), None, "2 is compacted");
    assert_eq!(view.history(9, 1, &mut |_| true).unwrap(), (vec![], 9));
}

fn three_keys() -> Store {
    let mut store = empty_store(1 << 20);
    for (key, value) in [(b"a", &b"z"[..]), (b"b", b"y"), (b"c", b"x")] {
        write(&mut store, |txn| {
            txn.put(key, value, 5);
        });
    }
    store
}

#[test]
fn the_limit_is_applied_after_sorting_even_without_an_order() {
    let store = &mut three_keys();
    let view = store.view().unwrap();
    use crate::{SortOrder, SortTarget};
    let query = RangeQuery { key: b"a", end: b"\0", limit: 1, sort_target: SortTarget::Value, ..Default::default() };
    let response = range(&view, &query);
    assert_eq!(response, range(&view, &RangeQuery { sort_order: SortOrder::Ascend, ..query }));
    assert_eq!((&response.kvs[0].key[..], response.count, response.more), (&b"c"[..], 3, true));
}

#[test]
fn keys_only_omits_the_lease_unless_sorted_by_value() {
    let store = &mut three_keys();
    let view = store.view().unwrap();
    use crate::SortTarget;
    let query = RangeQuery { key: b"a", end: b"\0", keys_only: true, ..Default::default() };
    assert!(range(&view, &query).kvs.iter().all(|kv| kv.lease == 0 && kv.value.is_empty() && kv.version == 1));
    let by_value = RangeQuery { sort_target: SortTarget::Value, ..query };
    let kvs = range(&view, &by_value).kvs;
    assert!(kvs.iter().all(|kv| kv.lease == 5 && kv.value.is_empty()));
    assert_eq!(kvs[0].key, b"c"[..]);
    let single = RangeQuery { key: b"a", keys_only: true, sort_target: SortTarget::Value, ..Default::default() };
    assert_eq!(range(&view, &single).kvs[0].lease, 5);
}

#[test]
fn bounds_follow_etcds_convention() {
    let store = &mut three_keys();
    let view = store.view().unwrap();
    let count = |key: &[u8], end: &[u8]| {
        let query = RangeQuery { key, end, ..Default::default() };
        let response = range(&view, &query);
        assert_eq!(response.count as usize, response.kvs.len());
        assert_eq!(range(&view, &RangeQuery { count_only: true, ..query }).count, response.count);
        assert_eq!(view.live(key, end).count(), response.kvs.len());
        assert_eq!(view.totals(key, end).keys, response.count as u64);
        response.count
    };
    assert_eq!(count(b"a", b""), 1);
    assert_eq!(count(b"aa", b""), 0);
    assert_eq!(count(b"b", b"\0"), 2);
    assert_eq!(count(b"\0", b"\0"), 3);
    assert_eq!(count(b"a", b"c"), 2);
    assert_eq!(count(b"c", b"a"), 0);
    assert_eq!(count(b"b", b"b"), 0);
}

#[test]
#[should_panic(expected = "was dropped after 1 writes")]
fn a_transaction_that_wrote_must_be_committed() {
    let mut store = empty_store(1 << 20);
    store.begin().put(b"k", b"v", 0);
}

/// All revisions of a key are relocated along with the first one visited. If a compaction drops one before its own move
/// is visited, it must be subtracted from the live bytes only once.
#[test]
fn a_record_that_is_rewritten_and_then_compacted_is_released_once() {
    let mut store = empty_store(2_048);
    let put = |store: &mut Store, key: &str| {
        write(store, |txn| {
            txn.put(key.as_bytes(), &[b'v'; 90], 0);
        })
    };
    for round in 0..10 {
        put(&mut store, "long");
        for number in 0..3 {
            put(&mut store, &format!("other/{round}/{number}"));
        }
    }
    put(&mut store, "last");
    store.view().unwrap();
    // Simulate a compaction that drops the other keys but keeps the history of "long". Reaching this state naturally
    // would take many more segments.
    let index = store.index.clone();
    for entry in index.range(b"other/", crate::KeyEnd::Before(b"other0")) {
        store.index.replace(&entry.key().to_vec(), &[]);
        entry.revisions().for_each(|gone| store.log.release(gone.location));
    }
    let live = |store: &Store| -> u64 {
        let found = store.index.iter().flat_map(|entry| entry.revisions());
        found.map(|found| found.location.record_bytes()).sum::<u64>()
            + store.garbage.iter().map(|location| location.record_bytes()).sum::<u64>()
    };
    assert_eq!(store.log.live_bytes(), live(&store));
    let done = store.plan_rewrite(1 << 20).expect("most is garbage").run().unwrap();
    assert!(done.moved() > 4, "{} records move", done.moved());
    store.install_rewrite(done);
    assert!(store.rewrite_step(1).unwrap());
    let now = store.revision();
    store.compact(now).unwrap();
    finish_compaction(&mut store, 3);
    while store.rewrite_step(1).unwrap() {}
    assert_eq!(store.log.live_bytes(), live(&store));
}

/// Without this limit, one slice could block the writer for seconds.
#[test]
#[ignore = "slow: run ./scripts/test --all"]
fn a_slice_of_compaction_copies_few_long_histories() {
    const REVISIONS: usize = SLICE_REVISIONS * 2 / 3;
    let mut store = empty_store(16 << 20);
    let mut put_all = || {
        for key in [b"a", b"b", b"c"] {
            write(&mut store, |txn| _ = txn.put(key, b"1", 0));
        }
        store.revision()
    };
    put_all();
    let second = put_all();
    for _ in 0..REVISIONS {
        put_all();
    }
    let last = store.revision();
    let queued = |store: &Store| store.garbage.iter().count();
    store.compact(second).unwrap();
    assert!(store.compaction_step(100).unwrap());
    assert_eq!(queued(&store), 2, "the third has to wait");
    finish_compaction(&mut store, 100);
    store.compact(last).unwrap();
    assert!(store.compaction_step(100).unwrap());
    assert_eq!(queued(&store), 3 * REVISIONS, "what goes as a whole is not copied");
    finish_compaction(&mut store, 100);
    assert_eq!(store.view().unwrap().totals(b"a", b"d").keys, 3);
}

#[test]
fn a_range_is_read_at_once_only_within_its_budget() {
    let mut store = empty_store(1 << 20);
    for n in 0..100_u8 {
        write(&mut store, |txn| {
            txn.put(&[b'k', n], &[0; 1_000], 0);
        });
    }
    let view = store.view().unwrap();
    let all = RangeQuery { key: b"k", end: b"l", ..Default::default() };
    let near = |query: &RangeQuery<'_>, bytes: u64| {
        let (mut budget, mut out) = (bytes + bytes / 20, BytesMut::new());
        assert!(view.range_within(query, &mut budget, &mut out).unwrap().is_some(), "{query:?}");
        assert!(budget <= bytes / 20, "{query:?} leaves {budget}");
        out.clear();
        assert!(
            bytes == 0 || view.range_within(query, &mut (bytes - 1), &mut out).unwrap().is_none() && out.is_empty()
        );
    };
    near(&all, 106_800);
    // One more pair reveals whether the limit truncates the response.
    near(&RangeQuery { limit: 10, ..all }, 11_700);
    near(&RangeQuery { keys_only: true, ..all }, 9_000);
    near(&RangeQuery { count_only: true, ..all }, 0);
    near(&RangeQuery { key: &[b'k', 7], end: b"", ..all }, 1_000);
    near(&RangeQuery { end: b"", ..all }, 0);
    near(&RangeQuery { key: b"l", end: b"m", ..all }, 0);
    // These queries examine every key, regardless of the limit.
    near(&RangeQuery { limit: 10, sort_order: SortOrder::Descend, sort_target: SortTarget::Value, ..all }, 106_800);
    near(&RangeQuery { revision: 50, count_only: true, ..all }, 6_400);
}
