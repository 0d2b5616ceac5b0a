//! Compares key entries with etcd's model of a key, a list of generations that end in tombstones.

use cetera_storage::revision::Revision;
use cetera_storage::revlog::Location;

use crate::past::KeyRevision;
use crate::tree::{Builder, Tree};

/// Changes as (main, sub, is put), oldest first.
type Script<'a> = &'a [(i64, i64, bool)];

/// Returns a tree whose only key is the empty one.
fn tree(script: Script<'_>) -> Tree {
    let mut revisions: Vec<KeyRevision> = Vec::new();
    for (at, (main, sub, put)) in script.iter().enumerate() {
        let location = Location::raw(0, at as u32, 1);
        let tombstone = KeyRevision::tombstone(Revision::new(*main, *sub), location);
        revisions.insert(0, if *put { KeyRevision { created: 2, version: 1, ..tombstone } } else { tombstone });
    }
    let mut builder = Builder::new();
    builder.push(b"", &revisions);
    builder.finish()
}

/// Returns the surviving revisions, newest first. The first generation whose tombstone is not below the watermark, or
/// else the last generation, is kept from its newest revision at or below the watermark. Later generations are kept
/// whole.
fn kept_by_generations(script: Script<'_>, watermark: i64) -> Vec<Revision> {
    let mut generations = vec![Vec::new()];
    for (main, sub, put) in script {
        generations.last_mut().expect("never empty").push(Revision::new(*main, *sub));
        if !put {
            generations.push(Vec::new());
        }
    }
    let last = generations.len() - 1;
    let first = generations[..last].iter().position(|g| g[g.len() - 1].main >= watermark).unwrap_or(last);
    let generation = &generations[first];
    let from = generation.iter().rposition(|r| r.main <= watermark).unwrap_or(0);
    let mut kept: Vec<_> = generation[from..].to_vec();
    kept.extend(generations[first + 1..].iter().flatten());
    kept.reverse();
    kept
}

fn check(script: Script<'_>) {
    let tree = tree(script);
    let whole = tree.get(b"").unwrap();
    let all: Vec<_> = whole.revisions().collect();
    assert_eq!(all.len(), script.len());
    let newest = all[0].modified.main;
    for at in 0..=newest + 1 {
        let expected = all.iter().find(|r| r.modified.main <= at).filter(|r| r.version > 0);
        assert_eq!(whole.at(at), expected.copied(), "{script:?} at {at}");
    }
    for watermark in 0..=newest + 1 {
        let kept = &all[..whole.kept(watermark)];
        let expected = kept_by_generations(script, watermark);
        assert_eq!(kept.iter().map(|r| r.modified).collect::<Vec<_>>(), expected, "{script:?} {watermark}");
        assert_eq!(whole.kept_from(watermark), expected.last().copied().filter(|oldest| oldest.main <= watermark));
    }
}

#[test]
fn reads_and_compactions_of_one_key() {
    check(&[(2, 0, true)]);
    check(&[(2, 0, true), (3, 0, true), (9, 0, true)]);
    check(&[(2, 0, true), (5, 0, false)]);
    check(&[(1, 0, true), (2, 0, true), (3, 0, false), (4, 0, true), (5, 0, false)]);
    check(&[(2, 0, true), (4, 0, true), (6, 0, false), (8, 1, true), (12, 0, true), (14, 1, false), (16, 0, true)]);
    // Several changes in one transaction.
    check(&[(2, 0, true), (5, 0, false), (5, 1, true)]);
    check(&[(2, 0, true), (5, 0, true), (5, 1, false)]);
    check(&[(2, 0, true), (5, 0, false), (5, 1, true), (5, 2, false)]);
    check(&[(2, 0, true), (5, 0, false), (5, 1, true), (5, 2, false), (5, 3, true), (7, 0, true)]);
    check(&[(5, 0, true), (5, 1, false), (5, 2, true), (7, 0, false), (7, 1, true)]);
}

#[test]
fn every_script_of_eight_changes() {
    // Each change either starts a transaction or joins the current one, and either deletes a live key or puts it.
    for bits in 0..1u32 << 16 {
        if bits % 5 != 0 && bits & 0x5555 != 0x5555 {
            continue; // sample a fifth of the cases with shared transactions
        }
        let (mut main, mut sub, mut live) = (2, 0, false);
        let mut script = Vec::new();
        for change in 0..8 {
            let (fresh, put) = (bits >> (2 * change) & 1 == 1, bits >> (2 * change + 1) & 1 == 1);
            (main, sub) = if fresh { (main + 1, 0) } else { (main, sub + 1) };
            live = put || !live;
            script.push((main, sub, live));
        }
        check(&script);
    }
}

#[test]
fn a_history_that_spans_rows_and_chunks() {
    check(&(0..250).map(|n| (2 + n / 3, n % 3, n % 7 != 6)).collect::<Vec<_>>());
}

#[test]
fn hash_counts_the_kept_put_but_no_tombstone_at_the_watermark() {
    let first = tree(&[(2, 0, true), (3, 0, true), (5, 0, false), (7, 0, true), (7, 1, false)]);
    let entry = first.get(b"").unwrap();
    let hashed: Vec<_> = (0..9).map(|at| entry.hashed_below(at).map(|r| (r.main, r.sub))).collect();
    assert_eq!(hashed, [None, None, Some((2, 0)), Some((3, 0)), Some((3, 0)), None, None, None, None]);
    let second = tree(&[(2, 0, true), (5, 0, false), (5, 1, true)]);
    let entry = second.get(b"").unwrap();
    assert_eq!(entry.hashed_below(5), None);
    assert_eq!(entry.hashed_below(6), Some(Revision::new(5, 1)));
}
