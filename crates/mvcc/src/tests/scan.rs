//! Checks that a scan yields the bytes of a buffered range, however it is cut and whatever happens between its steps.

use bytes::BytesMut;
use cetera_rng::Rng;

use super::{empty_store, finish_compaction, write};
use crate::{Allowance, KVS_TAG, Measure, RangeQuery, Scan, SortOrder, SortTarget, Store, View};

fn key(random: &mut Rng) -> Vec<u8> {
    format!("k/{}", random.below(120)).into_bytes()
}

/// Makes a few changes, and sometimes compacts and moves the surviving records to other segments.
fn disturb(store: &mut Store, random: &mut Rng, compaction_percent: u64) {
    write(store, |txn| {
        for _ in 0..random.within(1, 4) {
            if random.chance(20) {
                txn.delete_range(&key(random), &[], &mut |_, _| {});
            } else {
                // The values share prefixes of many lengths, and some are prefixes of others.
                let mut value = Vec::new();
                for _ in 0..random.below(4) {
                    value.extend(vec![random.below(2) as u8; [1, 6, 7, 8, 100][random.below(5) as usize]]);
                }
                txn.put(&key(random), &value, random.below(2) as i64);
            }
        }
    });
    if random.chance(compaction_percent) && store.compact(store.revision() - random.below(60) as i64).is_ok() {
        finish_compaction(store, 1_000);
        store.view().unwrap();
        if let Some(rewrite) = store.plan_rewrite(1 << 20) {
            store.install_rewrite(rewrite.run().unwrap());
            while store.rewrite_step(1_000).unwrap() {}
        }
    }
}

fn random_query<'a>(random: &mut Rng, key: &'a [u8], end: &'a [u8], view: &View) -> RangeQuery<'a> {
    let revision = |random: &mut Rng, percent| match random.chance(percent) {
        true => random.within(view.compacted().max(1) as u64, view.revision() as u64 + 1) as i64,
        false => 0,
    };
    RangeQuery {
        key,
        end,
        revision: revision(random, 30),
        limit: [0, 0, -1, 1, 7, 40, i64::MAX][random.below(7) as usize],
        sort_order: SortOrder::try_from(random.below(3) as i32).unwrap(),
        sort_target: SortTarget::try_from(random.below(7).saturating_sub(2) as i32).unwrap(),
        keys_only: random.chance(25),
        count_only: random.chance(5),
        min_mod_revision: revision(random, 10),
        max_mod_revision: revision(random, 10),
        min_create_revision: revision(random, 10),
        max_create_revision: revision(random, 10),
    }
}

#[test]
fn a_scan_equals_the_buffered_range() {
    let (mut followed, mut detached) = (0, 0);
    for seed in 0..30 {
        let random = &mut Rng::new(seed);
        let store = &mut empty_store(4 << 10);
        (0..100).for_each(|_| disturb(store, random, 0));
        for _ in 0..30 {
            let (first, last) = (if random.coin() { b"k".to_vec() } else { key(random) }, key(random));
            let end = [&b""[..], b"\0", b"\0", b"l", &last][random.below(5) as usize];
            let mut view = store.view().unwrap();
            let query = random_query(random, &first, end, &view);
            let mut buffered = BytesMut::new();
            view.range(&query, &mut buffered).unwrap();

            let selection = view.select(&query).unwrap();
            let mut next_step = |view: &mut View, random: &mut Rng| {
                if random.chance(20) {
                    disturb(store, random, 15);
                    let latest = store.view().unwrap();
                    if latest.can_replace(view, selection.revision()) {
                        (*view, followed) = (latest, followed + 1);
                    } else {
                        detached += 1;
                    }
                }
                Allowance { fuel: random.within(1, 4_000), sort_bytes: random.below(4_000) as usize }
            };
            let mut measure = Measure::new(&selection);
            let measured = loop {
                let mut allowance = next_step(&mut view, random);
                if let Some(measured) = measure.step(&view, &mut allowance).unwrap() {
                    break measured;
                }
            };
            let (mut scan, mut streamed) = (Scan::new(&selection, KVS_TAG), BytesMut::new());
            loop {
                let mut allowance = next_step(&mut view, random);
                let len_max = streamed.len() + random.within(1, 400) as usize;
                let is_done = scan.step(&view, &mut allowance, &mut streamed, len_max).unwrap();
                assert!(streamed.len() <= len_max);
                if is_done {
                    break;
                }
            }
            assert_eq!(streamed.len() as u64, measured.bytes, "seed {seed}: {query:?}");
            let mut allowance = next_step(&mut view, random);
            measured.totals(&selection, &view, &mut allowance).encode(&mut streamed);
            assert_eq!(streamed, buffered, "seed {seed}: {query:?}");
        }
    }
    assert!(followed > 100 && detached > 20, "{followed} steps followed and {detached} were detached");
}

#[test]
fn a_view_of_another_store_replaces_nothing() {
    let (one, other) = (empty_store(1 << 20).view().unwrap(), empty_store(1 << 20).view().unwrap());
    assert!(one.can_replace(&one, 1) && !other.can_replace(&one, 1));
}
