//! Compares packed rows and revision lists with a plain vector, and tests very long lists.

use cetera_rng::Rng;

use super::*;

fn revision(main: i64, sub: i64) -> KeyRevision {
    let location = Location::raw(main as u32 / 7, main as u32, main as u32 % 100);
    let created = if main % 10 == 0 { 0 } else { main - main % 10 };
    KeyRevision { modified: Revision::new(main, sub), created, version: main % 10, location }
}

/// Returns revisions with main revisions 3, 6, 9 and so on, newest first.
fn revisions(count: i64) -> Vec<KeyRevision> {
    (1..=count).rev().map(|n| revision(3 * n, 0)).collect()
}

/// Builds a list by adding `step` revisions at a time.
fn list(revisions: &[KeyRevision], step: usize) -> Arc<Past> {
    revisions.rchunks(step).fold(None, Past::extend).expect("there are revisions")
}

#[test]
fn rows_hold_values_of_every_width() {
    let mut rng = Rng::new(1);
    for _ in 0..300 {
        let mut bits = [0; 7];
        let (mut rows, mut model) = (Rows::new(&[]), Vec::new());
        for _ in 0..20 {
            bits[rng.below(7) as usize] = rng.below(65) as u32;
            let (snapshot, before) = (rows.clone(), model.clone());
            let count = rng.below(4);
            let mut random = || {
                // Half of the values are the greatest of their width.
                let [main, sub, created, version, segment, offset, len] =
                    bits.map(|bits| (rng.next_u64() | rng.below(2).wrapping_neg()).unbounded_shr(64 - bits));
                let location = Location::raw(segment as u32, offset as u32, len as u32);
                let modified = Revision::new(main as i64, i64::from(sub as u32));
                let created = if version == 0 { 0 } else { created as i64 };
                KeyRevision { modified, created, version: version as i64, location }
            };
            let added: Vec<_> = (0..count).map(|_| random()).collect();
            let start = rng.below(model.len() as u64 + 1) as usize;
            let range = start..model.len().min(start + rng.below(3) as usize);
            rows.splice(range.clone(), &added, rng.below(3) as usize);
            model.splice(range, added);
            for (rows, model) in [(&rows, &model), (&snapshot, &before)] {
                assert_eq!(&(0..rows.len()).map(|at| rows.get(at)).collect::<Vec<_>>(), model);
            }
        }
    }
}

#[test]
#[should_panic(expected = "invalid revision")]
fn an_oversized_sub_revision_is_refused() {
    Rows::new(&[revision(5, 1 << 32)]);
}

#[test]
fn a_search_finds_the_newest_revision_that_is_old_enough() {
    for (count, step) in [(1, 1), (31, 2), (32, 32), (33, 1), (64, 5), (65, 65), (250, 40), (700, 7)] {
        let all = revisions(count);
        let list = list(&all, step);
        list.check_invariants();
        assert!(list.iter(0).eq(all.iter().copied()));
        for main in 0..=3 * count + 4 {
            let expected = &all[(count - (main / 3).min(count)) as usize..];
            let mut found = list.iter(0).at_or_before(main);
            assert_eq!((found.len(), found.bytes()), (expected.len(), payload_bytes(expected.iter().copied())));
            assert_eq!(found.next(), expected.first().copied(), "{main} of {count}");
        }
    }
}

#[test]
fn the_revisions_of_one_transaction_may_span_chunks() {
    let all: Vec<_> = (0..300).rev().map(|n| revision(5 + n / 100, n % 100)).collect();
    let list = list(&all, 9);
    for (main, skipped) in [(4, 300), (5, 200), (6, 100), (7, 0)] {
        assert!(list.iter(0).at_or_before(main).eq(all[skipped..].iter().copied()));
    }
}

#[test]
#[should_panic(expected = "pushed onto")]
fn an_older_revision_is_refused() {
    list(&[revision(5, 1), revision(5, 1)], 1);
}

#[test]
fn a_long_list_is_searched_in_logarithmic_steps_and_dropped_in_a_small_stack() {
    let run = || {
        let full = list(&revisions(4_000 * CHUNK_MAX as i64), 1_000);
        for main in [0, 3, 4, 150_000, 299_999, 300_000] {
            let steps = std::iter::successors(Some(&*full), |chunk| chunk.toward(main)).count();
            assert!(steps <= 35, "{steps} steps to {main}");
        }
        // A second list shares the tail, so the first drop must stop there and leave it intact.
        let shared = Past::extend(full.older().cloned(), &[revision(9_000_001, 0)]).expect("not empty");
        drop(full);
        assert_eq!(shared.iter(0).len(), 3_999 * CHUNK_MAX + 1);
        assert_eq!(shared.iter(0).at_or_before(5).next(), Some(revision(3, 0)));
        let weak = Arc::downgrade(shared.older().expect("there"));
        drop(shared);
        assert!(weak.upgrade().is_none());
    };
    let thread = std::thread::Builder::new().stack_size(64 * 1024).spawn(run);
    thread.expect("a thread starts").join().expect("no overflow");
}

#[test]
fn the_rest_of_a_list_does_not_retain_its_start() {
    let all = revisions(70);
    for skipped in 0..=all.len() {
        let full = list(&all, 3);
        let mut rest = full.iter(0);
        rest.by_ref().take(skipped).for_each(drop);
        let rest = rest.into_list();
        assert!(rest.iter().flat_map(|rest| rest.iter(0)).eq(all[skipped..].iter().copied()));
        rest.as_ref().inspect(|rest| rest.check_invariants());
        assert_eq!(Arc::strong_count(&full), 1);
    }
}
