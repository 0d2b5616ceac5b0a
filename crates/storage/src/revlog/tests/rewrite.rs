//! Tests that rewrites keep live records, reclaim the rest and do not affect readers.

use super::*;
use crate::revlog::rewrite::REWRITE_MAX_SEGMENTS;

/// Runs one complete rewrite against an index of live records. Returns false if none was planned.
fn rewrite_once(log: &mut RevLog, live: &mut History) -> bool {
    let Some(plan) = log.plan_rewrite(u64::MAX) else { return false };
    let mut before = None;
    let done = plan
        .run(&mut |revision, tombstone, payload, location| {
            assert!(before < Some(revision));
            before = Some(revision);
            let entry = live.get(&revision);
            assert!(entry.is_none_or(|(content, _)| content == &(tombstone, payload.to_vec())));
            entry.is_some_and(|(_, at)| *at == location)
        })
        .unwrap();
    let relocation = log.install_rewrite(done);
    relocate(log, live, &relocation, 0, relocation.len());
    log.finish_relocation();
    true
}

fn relocate(log: &mut RevLog, live: &mut History, relocation: &Relocation, start: usize, end: usize) {
    for moved in relocation.slice(start, end) {
        assert_eq!(relocation.translate(moved.old), Some(moved.new));
        assert_eq!(log.read(moved.old, own).unwrap(), log.read(moved.new, own).unwrap());
        match live.get_mut(&moved.revision) {
            Some((_, location)) if *location == moved.old => *location = moved.new,
            _ => log.release(moved.new),
        }
    }
}

fn checkpoint(log: &mut RevLog) -> LogManifest {
    log.flush().unwrap();
    let manifest = log.manifest();
    log.sync_job().run().unwrap();
    manifest
}

fn live_bytes(live: &History) -> u64 {
    live.values().map(|(_, location)| location.record_bytes()).sum()
}

#[test]
fn live_records_survive_and_garbage_is_removed() {
    let (vfs, mut log) = memory_log(3 << 10);
    let mut rng = Rng::new(11);
    let mut live = History::new();
    fill(&mut log, &mut rng, &mut live, 600, 100);
    log.flush().unwrap();
    let dead: Vec<Revision> = live.keys().copied().filter(|_| rng.below(5) > 0).collect();
    for revision in dead {
        log.release(live.remove(&revision).unwrap().1);
    }
    let disk = log.disk_bytes();
    let files = log.manifest().segments.len();
    let (mut rewrites, mut retired) = (0, 0);
    while rewrite_once(&mut log, &mut live) {
        rewrites += 1;
        assert!(log.disk_bytes() > log.retired_bytes());
        let durable = checkpoint(&mut log);
        retired += log.remove_retired(&durable).unwrap().len();
        assert!(log.retired().is_empty());
        check_reads(&live, |location| log.read(location, own));
    }
    assert!(rewrites > 3 && retired > rewrites);
    assert!(log.disk_bytes() < disk / 2, "{disk} -> {}", log.disk_bytes());
    assert!(log.manifest().segments.len() < files / 2);
    assert_eq!(log.live_bytes(), live_bytes(&live));
    let scanned = scan(&log.reader(), Revision::default());
    assert!(live.iter().all(|(revision, entry)| scanned.get(revision) == Some(entry)));
    assert_eq!(vfs.list(&dir()).unwrap().len(), log.manifest().segments.len());
    let manifest = log.manifest();
    let log = RevLog::open(Arc::new(vfs), &dir(), options(3 << 10), &manifest).unwrap();
    assert_eq!(log.manifest(), manifest);
    assert_eq!(scan(&log.reader(), Revision::default()), scanned);
}

#[test]
fn a_single_segment_that_is_mostly_garbage_is_rewritten_only_on_a_nearly_full_disk() {
    let (_, mut log) = memory_log(16 << 10);
    let mut locations = Vec::new();
    while log.manifest().segments.len() < 2 {
        locations.push(log.append(Revision::new(locations.len() as i64 + 1, 0), false, &[&[7; 1_000]]));
        log.flush().unwrap();
    }
    log.set_low_on_space(true);
    locations[..4].iter().for_each(|location| log.release(*location));
    assert!(log.plan_rewrite(u64::MAX).is_none(), "most of the segment is live");
    locations[4..12].iter().for_each(|location| log.release(*location));
    assert_eq!(log.plan_rewrite(u64::MAX).map(|plan| plan.segments()), Some(vec![locations[0].segment]));
    log.set_low_on_space(false);
    assert!(log.plan_rewrite(u64::MAX).is_none());
}

#[test]
fn old_and_new_locations_are_readable_during_a_rewrite() {
    let temp = tempfile::tempdir().unwrap();
    let mut log = RevLog::create(Arc::new(RealVfs), temp.path(), options(8 << 10)).unwrap();
    let mut rng = Rng::new(12);
    let mut live = History::new();
    fill(&mut log, &mut rng, &mut live, 800, 100);
    log.flush().unwrap();
    let kill = |log: &mut RevLog, live: &mut History, rng: &mut Rng, of_ten: u64| {
        let dead: Vec<Revision> = live.keys().copied().filter(|_| rng.below(10) < of_ten).collect();
        for revision in dead {
            log.release(live.remove(&revision).unwrap().1);
        }
    };
    kill(&mut log, &mut live, &mut rng, 7);
    let old_reader = log.reader();
    let before = live.clone();
    let older = checkpoint(&mut log);

    let plan = log.plan_rewrite(u64::MAX).unwrap();
    let replaced = plan.segments();
    kill(&mut log, &mut live, &mut rng, 1);
    let done = plan.run(&mut |revision, _, _, _| live.contains_key(&revision)).unwrap();
    kill(&mut log, &mut live, &mut rng, 1);
    let (old_bytes, new_bytes) = done.bytes();
    assert!(done.moved() > 0 && new_bytes < old_bytes);
    let relocation = log.install_rewrite(done);
    assert_eq!(log.retired(), replaced);
    assert!(log.plan_rewrite(u64::MAX).is_none(), "not before the index has moved");
    let mixed = log.manifest();
    assert!(replaced.iter().all(|id| older.names(*id) && !mixed.names(*id)));
    for start in (0..relocation.len()).step_by(50) {
        kill(&mut log, &mut live, &mut rng, 1);
        // At this point, a checkpoint's manifest lists the new segments, and translated locations agree with it.
        for (_, location) in live.values() {
            let location = relocation.translate(*location).unwrap_or(*location);
            assert!(mixed.names(location.segment));
        }
        assert!(log.remove_retired(&mixed).unwrap().is_empty(), "the index still points there");
        check_reads(&live, |location| log.read(location, own));
        relocate(&mut log, &mut live, &relocation, start, start + 50);
    }
    log.finish_relocation();
    assert_eq!(log.live_bytes(), live_bytes(&live));

    assert!(log.remove_retired(&older).unwrap().is_empty(), "an older checkpoint names them");
    assert_eq!(log.remove_retired(&mixed).unwrap().len(), replaced.len());
    assert!(log.retired().is_empty());
    check_reads(&live, |location| log.read(location, own));
    // The earlier reader can still read its unlinked files.
    assert!(log.pinned_bytes() > 0);
    check_reads(&before, |location| old_reader.read(location, own));
    let seen = scan(&old_reader, Revision::default());
    assert!(before.iter().all(|(revision, entry)| seen.get(revision) == Some(entry)));
    drop(old_reader);
    assert_eq!(log.pinned_bytes(), 0);
}

#[test]
fn a_segment_with_only_garbage_is_removed_without_a_replacement() {
    let (_, mut log) = memory_log(4 << 10);
    let mut live = History::new();
    fill(&mut log, &mut Rng::new(13), &mut live, 200, 100);
    log.flush().unwrap();
    assert!(log.plan_rewrite(u64::MAX).is_none(), "nothing to gain");
    for (_, location) in live.values().filter(|(_, location)| location.segment == 1) {
        log.release(*location);
    }
    live.retain(|_, (_, location)| location.segment != 1);
    let plan = log.plan_rewrite(u64::MAX).unwrap();
    assert_eq!(plan.segments(), [1]);
    let done = plan.run(&mut |_, _, _, _| false).unwrap();
    assert_eq!((done.moved(), done.bytes().1), (0, 0));
    assert!(log.install_rewrite(done).is_empty());
    log.finish_relocation();
    let durable = checkpoint(&mut log);
    assert_eq!(log.remove_retired(&durable).unwrap(), [segment::file_name(1)]);
    check_scans(&log.reader(), &live);
}

#[test]
fn a_plan_is_bounded() {
    let (_, mut log) = memory_log(4 << 10);
    let mut live = History::new();
    fill(&mut log, &mut Rng::new(14), &mut live, 1000, 100);
    log.flush().unwrap();
    for (_, location) in live.values() {
        log.release(*location);
    }
    let count = |log: &mut RevLog, budget| log.plan_rewrite(budget).unwrap().segments().len();
    assert_eq!(count(&mut log, u64::MAX), REWRITE_MAX_SEGMENTS);
    assert_eq!(count(&mut log, 8 << 10), 2);
    assert_eq!(count(&mut log, 1), 1);
}

#[test]
fn retired_files_block_copying_until_a_checkpoint_releases_them() {
    let (_, mut log) = memory_log(4 << 10);
    let mut live = History::new();
    fill(&mut log, &mut Rng::new(14), &mut live, 4000, 100);
    log.flush().unwrap();
    let mut keeps = [true, false, false, false].into_iter().cycle();
    live.extract_if(.., |_, _| keeps.next() == Some(false)).for_each(|(_, (_, location))| log.release(location));
    for (allowance, segments) in [(0, 5..=8), (40 << 10, 11..=14)] {
        log.allow_retired(allowance);
        while rewrite_once(&mut log, &mut live) {}
        assert!(segments.contains(&log.retired().len()), "{:?}", log.retired());
    }
    let durable = checkpoint(&mut log);
    log.remove_retired(&durable).unwrap();
    assert!(log.plan_rewrite(u64::MAX).is_some());
}

/// Overwrites `keys` keys at random, with periodic checkpoints. Returns the peak disk overhead, the live bytes, and the
/// number of bytes rewritten per byte appended.
fn churn(keys: u64, writes: u64, segment_bytes: u64, skewed: bool) -> (u64, u64, f64) {
    let (_, mut log) = memory_log(segment_bytes);
    let mut rng = Rng::new(15);
    let mut index: BTreeMap<u64, Revision> = BTreeMap::new();
    let mut live = History::new();
    let (mut limit, mut appended, mut copied) = (0, 0, 0);
    for at in 0..writes {
        let key = if skewed && rng.below(10) > 0 { rng.below(keys.div_ceil(10)) } else { rng.below(keys) };
        fill(&mut log, &mut rng, &mut live, 1, 120);
        appended += live.last_key_value().unwrap().1.1.record_bytes();
        if let Some(dead) = index.insert(key, log.appended) {
            log.release(live.remove(&dead).unwrap().1);
        }
        if at % 16 == 0 {
            log.flush().unwrap();
            if let Some(plan) = log.plan_rewrite(u64::MAX) {
                let done = plan.run(&mut |revision, _, _, _| live.contains_key(&revision)).unwrap();
                copied += done.bytes().1;
                let relocation = log.install_rewrite(done);
                relocate(&mut log, &mut live, &relocation, 0, relocation.len());
                log.finish_relocation();
            }
        }
        if at % 256 == 0 {
            let durable = checkpoint(&mut log);
            log.remove_retired(&durable).unwrap();
        }
        if at > keys {
            let allowed = log.live_bytes() / 2 * 3;
            limit = limit.max(log.disk_bytes().saturating_sub(allowed));
            assert!(log.manifest().segments.len() as u64 <= 2 * log.disk_bytes().div_ceil(segment_bytes) + 9);
        }
    }
    check_reads(&live, |location| log.read(location, own));
    (limit, log.live_bytes(), copied as f64 / appended as f64)
}

#[test]
fn disk_use_is_bounded_under_endless_overwrites() {
    let segment = 8 << 10;
    for (keys, skewed) in [(20, false), (1500, false), (1500, true)] {
        let (over, live, again) = churn(keys, 12_000, segment, skewed);
        // The overhead beyond 3/2 of the live bytes is the active segment, one of slack, and retired files.
        assert!(over <= 8 * segment, "{keys} keys: {over} bytes over 3/2 of {live}");
        assert!(again < 2.5, "{keys} keys: {again} bytes copied for each one appended");
    }
}
