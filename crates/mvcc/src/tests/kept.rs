//! Tests that the surviving records are the same before, during and after a compaction pass.

use std::ops::ControlFlow;

use cetera_rng::Rng;
use cetera_storage::revision::Revision;

use super::{empty_store, finish_compaction, write};
use crate::{KeptRecords, Store, View};

type Kept = Vec<(Revision, bool, Vec<u8>)>;

/// Runs one traversal in steps of random length.
fn round(records: &mut KeptRecords, rng: &mut Rng) -> Kept {
    let mut all = Vec::new();
    loop {
        let (mut left, bytes_max) = (rng.within(1, 9), rng.below(400));
        let more = records.step(bytes_max, &mut |record| {
            all.push((record.revision, record.tombstone, record.payload.to_vec()));
            left -= 1;
            if left == 0 { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        });
        if !more.unwrap() {
            return all;
        }
    }
}

fn kept(view: View, rng: &mut Rng) -> Kept {
    let mut records = KeptRecords::new(view);
    let first = round(&mut records, rng);
    assert_eq!(round(&mut records, rng), first, "the second round needs no index");
    first
}

/// Returns the records in the index after all passes have finished.
fn indexed(store: &mut Store) -> Kept {
    let view = store.view().unwrap();
    let mut all = Vec::new();
    for entry in view.index.range(&[], crate::KeyEnd::Open) {
        for revision in entry.revisions() {
            all.push((revision.modified, revision.is_tombstone(), view.at(revision.location).unwrap().to_vec()));
        }
    }
    all.sort();
    all
}

#[test]
#[ignore = "slow: run ./scripts/test --all"]
fn kept_records_do_not_depend_on_compaction_progress() {
    let mut rng = Rng::new(11);
    let mut store = empty_store(4096);
    let mut dropped = 0;
    for _ in 0..60 {
        for _ in 0..rng.within(1, 30) {
            write(&mut store, |txn| {
                for _ in 0..rng.within(1, 4) {
                    let key = [b'a' + rng.below(12) as u8];
                    if rng.below(3) == 0 {
                        txn.delete_range(&key, &[], &mut |_, _| {});
                    } else {
                        txn.put(&key, &vec![1; rng.below(40) as usize], 0);
                    }
                }
            });
        }
        let revision = store.compacted().max(0) + 1;
        store.compact(rng.within(revision as u64, store.revision() as u64) as i64).unwrap();
        let before = kept(store.view().unwrap(), &mut rng);
        let records = store.view().unwrap();
        store.compaction_step(5).unwrap();
        assert_eq!(kept(store.view().unwrap(), &mut rng), before, "in the middle of the pass");
        finish_compaction(&mut store, 7);
        assert_eq!(kept(store.view().unwrap(), &mut rng), before, "after it");
        assert_eq!(indexed(&mut store), before);
        assert_eq!(kept(records, &mut rng), before, "a view from before it");
        dropped += store.revision() as usize - before.len().min(store.revision() as usize);
    }
    assert!(dropped > 0, "compactions dropped something");
}
