use cetera_rng::Rng;

use super::recycle::MAX_SPARES;
use super::*;
use crate::vfs::{
    MemoryVfs, RealVfs,
    memory::{Fault, FaultError, Op},
};

const DIR: &str = "/wal";

pub(super) fn options() -> WalOptions {
    WalOptions { segment_bytes: 8192, max_bytes: 1 << 20, salt: 77 }
}

pub(super) fn entry(index: u64, term: u64, len: usize) -> WalEntry {
    let mut rng = Rng::new(index << 20 ^ term << 8 ^ len as u64);
    WalEntry { index, term, data: (0..len).map(|_| rng.next_u64() as u8).collect() }
}

pub(super) fn batch(entries: impl IntoIterator<Item = WalEntry>) -> WalBatch {
    WalBatch { entries: entries.into_iter().collect(), ..WalBatch::default() }
}

fn state(state: &'static str) -> WalBatch {
    WalBatch { state: Some(Bytes::from_static(state.as_bytes())), ..WalBatch::default() }
}

pub(super) fn new_log() -> (MemoryVfs, Wal) {
    let vfs = MemoryVfs::new();
    let wal = Wal::create(Arc::new(vfs.clone()), Path::new(DIR), options(), Bytes::from_static(b"me")).unwrap();
    vfs.sync_dir(Path::new("/")).unwrap();
    (vfs, wal)
}

/// The contents of an opened log above a checkpoint.
#[derive(Debug)]
struct Found {
    metadata: Bytes,
    state: Option<Bytes>,
    torn: Option<TornTail>,
    entries: Vec<WalEntry>,
}

fn open(vfs: &MemoryVfs, after: u64) -> Result<(Wal, Found), WalError> {
    let (wal, Recovered { metadata, state, torn }) =
        Wal::open(Arc::new(vfs.clone()), Path::new(DIR), options(), after)?;
    let entries = wal.reader().read_after(after)?;
    Ok((wal, Found { metadata, state, torn, entries }))
}

fn indexes(found: &Found) -> Vec<(u64, u64)> {
    found.entries.iter().map(|entry| (entry.index, entry.term)).collect()
}

/// Appends and syncs entries of 500 bytes one by one.
pub(super) fn fill(wal: &mut Wal, indexes: std::ops::RangeInclusive<u64>) {
    for index in indexes {
        wal.append(&batch([entry(index, 1, 500)])).unwrap();
        wal.sync().unwrap();
    }
}

#[test]
fn appended_entries_are_read_back() {
    let (vfs, mut wal) = new_log();
    wal.append(&WalBatch::default()).unwrap();
    wal.append(&state("s1")).unwrap();
    wal.append(&batch([entry(1, 1, 10), entry(2, 1, 0), entry(3, 1, 5000)])).unwrap();
    wal.sync().unwrap();
    let (_, recovered) = open(&vfs.crash(0), 0).unwrap();
    assert_eq!(recovered.metadata, "me");
    assert_eq!(recovered.state.as_deref(), Some(&b"s1"[..]));
    assert_eq!(recovered.entries, [entry(1, 1, 10), entry(2, 1, 0), entry(3, 1, 5000)]);
    assert_eq!(recovered.torn, None);
    let (_, recovered) = open(&vfs, 2).unwrap();
    assert_eq!(indexes(&recovered), [(3, 1)]);
}

#[test]
fn appended_entries_are_read_back_on_a_real_disk() {
    let dir = tempfile::tempdir().unwrap();
    let vfs: Arc<dyn Vfs> = Arc::new(RealVfs);
    let mut wal = Wal::create(vfs.clone(), dir.path(), options(), Bytes::from_static(b"me")).unwrap();
    assert!(Wal::exists(&*vfs, dir.path()).unwrap());
    for index in 1..=200 {
        if index % 3 == 0 {
            wal.append(&batch([entry(index, 1, 300)])).unwrap();
            wal.sync().unwrap();
        } else {
            wal.append_synced(&batch([entry(index, 1, 300)])).unwrap();
        }
        if index % 50 == 0 {
            wal.release(index - 10).unwrap();
        }
        if let Some(job) = wal.prepare_job() {
            wal.install(job.run(|| {})).unwrap();
        }
    }
    drop(wal);
    let (wal, _) = Wal::open(vfs.clone(), dir.path(), options(), 190).unwrap();
    assert_eq!(
        wal.reader().read_after(190).unwrap(),
        (191..=200).map(|index| entry(index, 1, 300)).collect::<Vec<_>>()
    );
    let files = vfs.list(dir.path()).unwrap();
    assert!(files.len() <= 2 + 1 + MAX_SPARES, "{files:?}");
}

#[test]
fn a_failed_durable_append_prevents_further_appends() {
    for (op, error) in [(Op::Write, FaultError::Eio), (Op::Sync, FaultError::Eio), (Op::Sync, FaultError::Enospc)] {
        let (vfs, mut wal) = new_log();
        wal.append_synced(&batch([entry(1, 1, 9)])).unwrap();
        vfs.fail(Fault::once(op, error));
        assert!(matches!(wal.append_synced(&batch([entry(2, 1, 9)])), Err(WalError::Io { .. })));
        assert!(matches!(wal.append_synced(&batch([entry(2, 1, 9)])), Err(WalError::Failed)));
        let (_, recovered) = open(&vfs.crash(1), 0).unwrap();
        assert_eq!(indexes(&recovered)[0], (1, 1), "what was acknowledged is there");
    }
}

#[test]
fn an_append_without_space_leaves_the_log_unchanged() {
    let (vfs, mut wal) = new_log();
    wal.append_synced(&batch([entry(1, 1, 9)])).unwrap();
    // Fail the combined write and sync, and then the fallback write.
    vfs.fail(Fault::once(Op::Write, FaultError::Enospc));
    vfs.fail(Fault::once(Op::Write, FaultError::Enospc));
    assert!(matches!(wal.append_synced(&batch([entry(2, 1, 9)])), Err(WalError::NoSpace)));
    wal.append_synced(&batch([entry(2, 2, 9)])).unwrap();
    let (_, recovered) = open(&vfs.crash(1), 0).unwrap();
    assert_eq!(indexes(&recovered), [(1, 1), (2, 2)]);
}

#[test]
fn later_entries_override() {
    let (vfs, mut wal) = new_log();
    wal.append(&batch((1..=9).map(|index| entry(index, 1, 9)))).unwrap();
    wal.append(&batch([entry(5, 2, 9), entry(6, 2, 9)])).unwrap();
    wal.sync().unwrap();
    assert_eq!(wal.last_index(), 6);
    let (_, recovered) = open(&vfs, 3).unwrap();
    assert_eq!(indexes(&recovered), [(4, 1), (5, 2), (6, 2)]);
    // An override below the checkpoint still discards the old suffix.
    let (mut wal, recovered) = open(&vfs, 5).unwrap();
    assert_eq!(indexes(&recovered), [(6, 2)]);
    // A snapshot was installed at index 20, and entries continue after it.
    wal.append(&batch([entry(21, 4, 9)])).unwrap();
    wal.sync().unwrap();
    let (_, recovered) = open(&vfs, 20).unwrap();
    assert_eq!(indexes(&recovered), [(21, 4)]);
    assert!(matches!(open(&vfs, 5), Err(WalError::Gap { expected: 6, found: 21 })));
}

#[test]
fn a_suffix_older_than_the_snapshot_is_detected() {
    let (vfs, mut wal) = new_log();
    wal.append(&batch((1..=9).map(|index| entry(index, 1, 9)))).unwrap();
    wal.sync().unwrap();
    let (wal, _) = open(&vfs, 5).unwrap();
    assert!(wal.continues(5, 1) && wal.continues(9, 1), "the checkpoint was taken from this log");
    assert!(!wal.continues(5, 2), "what is here conflicts with the snapshot");
    assert!(!wal.continues(10, 1), "what is here ends before the snapshot");
}

#[test]
fn entries_before_a_log_restart_are_permanently_discarded() {
    for above in [0, 3, 40] {
        let (vfs, mut wal) = new_log();
        wal.append(&batch((1..=20 + above).map(|index| entry(index, 1, 9)))).unwrap();
        wal.append(&state("vote")).unwrap();
        wal.restart(30).unwrap();
        for after in [30, 31] {
            let (wal, recovered) = open(&vfs, after).unwrap();
            assert_eq!(wal.reader().range(), (31, 30), "{above} {after}");
            assert_eq!(recovered.state.as_deref(), Some(&b"vote"[..]));
        }
        let (mut wal, _) = open(&vfs, 30).unwrap();
        wal.append(&batch((31..=50).map(|index| entry(index, 3, 9)))).unwrap();
        wal.sync().unwrap();
        let (mut wal, _) = open(&vfs, 40).unwrap();
        assert!(wal.continues(40, 3) && !wal.continues(40, 1));
        assert_eq!(wal.reader().range(), (31, 50));
        assert!(matches!(open(&vfs, 20), Err(WalError::Gap { expected: 21, .. })), "an older checkpoint does not go");
        wal.release(40).unwrap();
        assert_eq!(indexes(&open(&vfs, 40).unwrap().1).len(), 10);
    }
}

#[test]
fn entries_are_read_back_by_index() {
    let (_, mut wal) = new_log();
    let reader = wal.reader();
    let mut terms = std::collections::BTreeMap::new();
    let mut put = |wal: &mut Wal, indexes: std::ops::RangeInclusive<u64>, term, len| {
        terms.split_off(indexes.start());
        terms.extend(indexes.clone().map(|index| (index, term)));
        wal.append(&batch(indexes.map(|index| entry(index, term, len)))).unwrap();
        terms.clone()
    };
    for round in 0..40 {
        put(&mut wal, round * 10 + 1..=round * 10 + 10, 1, 500);
    }
    put(&mut wal, 391..=420, 2, 40);
    put(&mut wal, 415..=416, 3, 4_000);
    let terms = put(&mut wal, 417..=600, 3, 10);
    assert_eq!(reader.range(), (1, 600));
    for low in (1..=600).step_by(7) {
        for (high, limit) in [(low + 1, 1), (601.min(low + 50), 2_000), (601, 1 << 20)] {
            let found = reader.read(low, high, limit).unwrap();
            let wanted: Vec<(u64, u64)> = terms.range(low..high).map(|(index, term)| (*index, *term)).collect();
            let got: Vec<(u64, u64)> = found.iter().map(|entry| (entry.index, entry.term)).collect();
            assert_eq!(got, wanted[..got.len()], "from {low}");
            assert!(!got.is_empty() && (got.len() == wanted.len() || limit < 1 << 20));
        }
    }
    let runs = reader.terms();
    assert_eq!(runs, [(1, 1), (391, 2), (415, 3)]);
    let all = reader.bytes_from(1);
    assert!(reader.bytes_from(300) < all && reader.bytes_from(600) < reader.bytes_from(300));
    wal.sync().unwrap();
    wal.release(300).unwrap();
    let (first, last) = reader.range();
    assert!(first > 1 && first <= 301 && last == 600);
    assert!(matches!(reader.read(first - 1, 600, 1), Err(WalError::Gap { .. })));
    assert_eq!(reader.read(first, first + 1, 1).unwrap()[0].index, first);
    assert_eq!(reader.terms()[0], (first - 1, 1));
}

#[test]
fn unreleased_entries_below_the_checkpoint_stay_readable() {
    let (vfs, mut wal) = new_log();
    wal.append(&batch((1..=100).map(|index| entry(index, 1, 9)))).unwrap();
    wal.append(&batch((81..=90).map(|index| entry(index, 2, 9)))).unwrap();
    wal.sync().unwrap();
    let (wal, recovered) = open(&vfs, 85).unwrap();
    assert_eq!(indexes(&recovered), (86..=90).map(|index| (index, 2)).collect::<Vec<_>>());
    let below: Vec<(u64, u64)> =
        wal.reader().read_after(0).unwrap()[..85].iter().map(|entry| (entry.index, entry.term)).collect();
    let wanted: Vec<(u64, u64)> = (1..=80).map(|index| (index, 1)).chain((81..=85).map(|index| (index, 2))).collect();
    assert_eq!(below, wanted, "overrides applied");
}

#[test]
fn segments_roll_are_released_and_recycled() {
    let (vfs, mut wal) = new_log();
    wal.append(&state("first")).unwrap();
    fill(&mut wal, 1..=60);
    assert!(wal.segments.len() > 5);
    let before = wal.bytes();
    wal.release(58).unwrap();
    assert!(wal.bytes() < before / 3);
    assert_eq!(wal.spares.len(), MAX_SPARES);
    let names = vfs.list(Path::new(DIR)).unwrap();
    assert_eq!(names.iter().filter(|name| name.starts_with("spare-")).count(), MAX_SPARES);
    let (_, recovered) = open(&vfs.crash(1), 58).unwrap();
    assert_eq!(recovered.state.as_deref(), Some(&b"first"[..]), "the hard state outlives its segment");
    // Recycled files contain intact stale batches directly after the new ones.
    fill(&mut wal, 61..=70);
    assert!(wal.spares.len() < MAX_SPARES);
    for seed in 0..20 {
        let (_, recovered) = open(&vfs.crash(seed), 58).unwrap();
        assert_eq!(recovered.entries, (59..=70).map(|index| entry(index, 1, 500)).collect::<Vec<_>>());
        assert_eq!(recovered.torn, None);
    }
    assert!(matches!(open(&vfs, 20), Err(WalError::Gap { expected: 21, .. })), "released too much for that checkpoint");
}

#[test]
fn a_large_batch_gets_a_large_segment() {
    let (vfs, mut wal) = new_log();
    fill(&mut wal, 1..=3);
    wal.append(&batch([entry(4, 1, 100_000), entry(5, 1, 3)])).unwrap();
    wal.sync().unwrap();
    fill(&mut wal, 6..=30);
    let (mut wal, recovered) = open(&vfs.crash(3), 0).unwrap();
    assert_eq!(indexes(&recovered), (1..=30).map(|index| (index, 1)).collect::<Vec<_>>());
    assert_eq!(recovered.entries[3], entry(4, 1, 100_000));
    wal.release(30).unwrap();
    assert!(wal.disk_bytes() < 8192 * 8, "the large file is not kept as a spare");
}

#[test]
fn prepared_segments_are_used_and_late_ones_kept() {
    let (vfs, mut wal) = new_log();
    let job = wal.prepare_job().unwrap();
    assert!(wal.prepare_job().is_none(), "one at a time");
    wal.install(job.run(|| {})).unwrap();
    assert!(wal.prepare_job().is_none(), "one is ready");
    let ops = vfs.ops();
    fill(&mut wal, 1..=8);
    assert_eq!(wal.segments.len(), 2);
    assert_eq!(vfs.ops() - ops, 16, "rolling into a prepared segment costs nothing: one write, one sync a batch");
    let late = wal.prepare_job().unwrap();
    fill(&mut wal, 9..=20);
    wal.install(late.run(|| {})).unwrap();
    assert!(wal.ready.is_none());
    assert_eq!(wal.spares.len(), 1);
    fill(&mut wal, 21..=30);
    let (_, recovered) = open(&vfs.crash(9), 0).unwrap();
    assert_eq!(recovered.entries.len(), 30);
}

#[test]
fn a_failed_sync_is_permanent() {
    let (vfs, mut wal) = new_log();
    fill(&mut wal, 1..=2);
    wal.append(&batch([entry(3, 1, 600)])).unwrap();
    vfs.fail(Fault::once(Op::Sync, FaultError::Eio));
    assert!(matches!(wal.sync(), Err(WalError::Io { doing: "sync", .. })));
    assert!(matches!(wal.sync(), Err(WalError::Failed)));
    assert!(matches!(wal.append(&batch([entry(4, 1, 1)])), Err(WalError::Failed)));
    assert!(matches!(wal.release(1), Err(WalError::Failed)));
    drop(wal);
    // A new process finds entry 3 in the page cache. Whatever `open` returns must survive a later power failure.
    let (_, recovered) = open(&vfs, 0).unwrap();
    assert_eq!(recovered.entries.len(), 3);
    for seed in 0..20 {
        assert_eq!(open(&vfs.crash(seed), 0).unwrap().1.entries.len(), 3);
    }
}

#[test]
fn no_space_is_a_distinct_and_recoverable_error() {
    let (vfs, mut wal) = new_log();
    fill(&mut wal, 1..=2);
    vfs.fail(Fault::once(Op::Write, FaultError::Enospc));
    assert!(matches!(wal.append(&batch([entry(3, 1, 2000)])), Err(WalError::NoSpace)));
    wal.append(&batch([entry(3, 2, 8)])).unwrap();
    wal.sync().unwrap();
    assert_eq!(indexes(&open(&vfs.crash(0), 0).unwrap().1), [(1, 1), (2, 1), (3, 2)]);
    // Without space for another segment, only batches that fit in the active one are accepted.
    let (vfs, mut wal) = new_log();
    vfs.set_capacity(8192 + 100);
    fill(&mut wal, 1..=6);
    for _ in 0..3 {
        assert!(matches!(wal.append(&batch([entry(7, 1, 500)])), Err(WalError::NoSpace)));
    }
    wal.append(&batch([entry(7, 1, 5)])).unwrap();
    wal.sync().unwrap();
    assert_eq!(vfs.list(Path::new(DIR)).unwrap().len(), 1, "no half-made segment is left");
    // The reserved space allows the log to be opened repeatedly on a full disk.
    drop(wal);
    for _ in 0..3 {
        assert_eq!(open(&vfs, 0).unwrap().1.entries.len(), 7);
    }
    vfs.set_capacity(1 << 20);
    let (mut wal, _) = open(&vfs, 0).unwrap();
    fill(&mut wal, 8..=20);
    assert_eq!(open(&vfs.crash(2), 0).unwrap().1.entries.len(), 20);
}

#[test]
fn a_rejected_batch_is_not_recovered() {
    let (vfs, mut wal) = new_log();
    fill(&mut wal, 1..=2);
    // Half of the write succeeds, including the entire batch header.
    vfs.fail(Fault::once(Op::Write, FaultError::Enospc));
    assert!(matches!(wal.append(&batch([entry(3, 1, 700)])), Err(WalError::NoSpace)));
    let (_, recovered) = open(&vfs, 0).unwrap();
    assert_eq!((recovered.entries.len(), recovered.torn), (2, None));
    // The same holds if even the erasure fails, as on a copy-on-write file system.
    let (vfs, mut wal) = new_log();
    fill(&mut wal, 1..=2);
    vfs.fail(Fault::always(Op::Write, FaultError::Enospc));
    assert!(matches!(wal.append(&batch([entry(3, 1, 700)])), Err(WalError::NoSpace)));
    vfs.clear_faults();
    assert_eq!(open(&vfs.crash(1), 0).unwrap().1.entries.len(), 2);
    fill(&mut wal, 3..=4);
    assert_eq!(open(&vfs, 0).unwrap().1.entries.len(), 4);
}

#[test]
fn failed_writes_free_the_ballast_but_leave_half_for_a_restart() {
    let (vfs, mut wal) = new_log();
    let path = wal.dir.join(ballast::NAME);
    let held = || vfs.open(&path).unwrap().len().unwrap();
    ballast::fill(&vfs, &wal.dir, 2_048, 1).unwrap();
    vfs.fail(Fault::once(Op::Write, FaultError::Enospc));
    fill(&mut wal, 1..=1);
    assert_eq!(held(), 2_048 - 64);
    vfs.fail(Fault::always(Op::Write, FaultError::Enospc));
    wal.append(&batch([entry(2, 1, 700)])).unwrap_err();
    assert_eq!(held(), 1_024);
    vfs.clear_faults();
    // The first write of an open repeats the last batch, and the second begins the epoch.
    vfs.fail(Fault::once(Op::Write, FaultError::Enospc).after(1));
    assert_eq!((open(&vfs, 0).unwrap().1.entries.len(), held()), (1, 1_024 - 64));
}

#[test]
fn a_log_that_failed_on_a_full_disk_notices_free_space_and_reopens() {
    let (vfs, mut wal) = new_log();
    fill(&mut wal, 1..=2);
    vfs.hide_capacity();
    vfs.fail(Fault::always(Op::Sync, FaultError::Enospc));
    wal.append_synced(&batch([entry(3, 1, 700)])).unwrap_err();
    assert!(wal.has_failed_for_space() && !wal.probe_space());
    vfs.clear_faults();
    assert!(wal.probe_space());
    drop(wal);
    let (mut wal, recovered) = open(&vfs, 0).unwrap();
    assert_eq!(indexes(&recovered)[..2], [(1, 1), (2, 1)]);
    vfs.fail(Fault::always(Op::Sync, FaultError::Eio));
    wal.append_synced(&batch([entry(3, 2, 700)])).unwrap_err();
    assert!(!wal.has_failed_for_space());
}

#[test]
fn the_log_reports_its_size_limit_but_still_appends() {
    let (_, mut wal) = new_log();
    wal.options.max_bytes = 8192 * 4;
    let mut index = 1;
    while !wal.is_at_bound() {
        wal.append_synced(&batch([entry(index, 1, 500)])).unwrap();
        index += 1;
    }
    assert!(wal.bytes() <= 8192 * 4 && wal.bytes() > 8192 * 3);
    for _ in 0..20 {
        wal.append_synced(&batch([entry(index, 1, 500)])).expect("another member may have proposed it");
        index += 1;
    }
    assert!(wal.bytes() > 8192 * 4);
    wal.release(index - 3).unwrap();
    assert!(!wal.is_at_bound());
}

#[test]
fn torn_tails_are_truncated_and_reported() {
    let (vfs, mut wal) = new_log();
    fill(&mut wal, 1..=2);
    let end = wal.active().end;
    wal.append(&batch([entry(3, 1, 2000)])).unwrap();
    let segment = wal.active().path.clone();
    vfs.flip(&segment, end + 1000, 4);
    let (mut wal, recovered) = open(&vfs, 0).unwrap();
    assert_eq!(recovered.entries.len(), 2);
    assert_eq!(recovered.torn, Some(TornTail { file: segment, offset: end, bytes: 64 }));
    wal.append(&batch([entry(3, 2, 8)])).unwrap();
    wal.sync().unwrap();
    let (_, recovered) = open(&vfs, 0).unwrap();
    assert_eq!(indexes(&recovered), [(1, 1), (2, 1), (3, 2)]);
    assert_eq!(recovered.torn, None);
}

#[test]
fn truncated_batches_never_reappear() {
    let (vfs, mut wal) = new_log();
    let end = wal.active().end;
    wal.append(&batch([entry(1, 1, 500)])).unwrap();
    wal.append(&batch([entry(2, 1, 500)])).unwrap();
    vfs.flip(&wal.active().path, end + 100, 1);
    let (mut wal, recovered) = open(&vfs, 0).unwrap();
    assert!(recovered.entries.is_empty());
    // `open` wrote an empty batch, so this one ends exactly where the old second batch begins.
    wal.append(&batch([entry(1, 2, 500 - BATCH_HEADER_BYTES as usize)])).unwrap();
    wal.sync().unwrap();
    assert_eq!(wal.active().end, end + 584, "the old batch is right behind");
    for seed in 0..10 {
        assert_eq!(indexes(&open(&vfs.crash(seed), 0).unwrap().1), [(1, 2)]);
    }
}

#[test]
fn corruption_of_synced_data_fails_the_open_and_reports_its_location() {
    let (vfs, mut wal) = new_log();
    wal.append(&state("s")).unwrap();
    fill(&mut wal, 1..=30);
    let files: Vec<_> = wal.segments.iter().map(|s| (s.path.clone(), s.end)).collect();
    let claimed = wal.active().end;
    wal.append(&batch([entry(31, 1, 8)])).unwrap();
    wal.sync().unwrap();
    let mut rng = Rng::new(5);
    for (path, end) in &files {
        let end = if path == &wal.active().path { claimed } else { *end };
        for _ in 0..200 {
            let disk = vfs.crash(0);
            let at = rng.below(end);
            disk.flip(path, at, 1 << rng.below(8));
            match open(&disk, 0).err() {
                Some(WalError::Corrupt { file, offset, .. }) => {
                    assert_eq!(&file, path);
                    assert!(offset <= at && at - offset < 4096, "flipped {at}, named {offset}");
                }
                Some(WalError::NewerFormat { file, .. }) => assert!(&file == path && (8..12).contains(&at)),
                other => panic!("flipped {at} of {}: {other:?}", path.display()),
            }
        }
        // Zero an entire sector, and then truncate the file.
        let disk = vfs.crash(0);
        disk.open(path).unwrap().write_at(&[&[0; 512]], 4608).unwrap();
        assert!(matches!(open(&disk, 0), Err(WalError::Corrupt { .. })));
        let disk = vfs.crash(0);
        disk.open(path).unwrap().set_len(end - 1).unwrap();
        assert!(matches!(open(&disk, 0), Err(WalError::Corrupt { .. })));
    }
}

#[test]
fn a_missing_segment_fails_the_open() {
    let (vfs, mut wal) = new_log();
    fill(&mut wal, 1..=30);
    let last = wal.segments.len() - 1;
    for (missing, gone) in wal.segments.iter().enumerate().take(last) {
        let disk = vfs.crash(0);
        disk.remove(&gone.path).unwrap();
        assert!(matches!(open(&disk, 0), Err(WalError::Gap { expected: 1, .. })), "segment {missing}");
        // If the checkpoint covers the missing segment, this is just an interrupted release.
        let (_, recovered) = open(&disk, gone.highest_index).unwrap();
        assert_eq!(recovered.entries.last().unwrap().index, 30);
    }
}

#[test]
fn a_missing_segment_fails_the_open_even_if_no_entry_follows() {
    let (vfs, mut wal) = new_log();
    fill(&mut wal, 1..=3);
    let gone = wal.active().path.clone();
    while wal.segments.len() < 2 {
        wal.append(&state("s")).unwrap();
        wal.sync().unwrap();
    }
    vfs.remove(&gone).unwrap();
    assert!(matches!(open(&vfs, 2), Err(WalError::Gap { expected: 3, found: 0 })));
    assert_eq!(open(&vfs, 3).unwrap().1.state.as_deref(), Some(&b"s"[..]));
}

#[test]
fn other_logs_and_versions_are_refused() {
    let (vfs, wal) = new_log();
    let path = wal.active().path.clone();
    let create = Wal::create(Arc::new(vfs.clone()), Path::new(DIR), options(), Bytes::new());
    assert!(matches!(create, Err(WalError::Exists(_))));
    let newer = vfs.crash(0);
    newer.open(&path).unwrap().write_at(&[&[2]], 8).unwrap();
    let error = open(&newer, 0).err().unwrap();
    assert_eq!(error.to_string(), "wal: /wal/0000000000000001.wal has format 2, which requires a newer release");
    let renamed = vfs.crash(0);
    renamed.rename(&path, &Path::new(DIR).join("0000000000000002.wal")).unwrap();
    assert!(matches!(open(&renamed, 0), Err(WalError::Corrupt { offset: 16, .. })));
    assert!(matches!(open(&MemoryVfs::new(), 0), Err(WalError::Io { .. })));
}

#[test]
fn malformed_input_never_panics() {
    let (vfs, mut wal) = new_log();
    fill(&mut wal, 1..=20);
    for seed in 0..2000 {
        let mut rng = Rng::new(seed);
        let disk = vfs.crash(0);
        for name in disk.list(Path::new(DIR)).unwrap() {
            let file = disk.open(&Path::new(DIR).join(name)).unwrap();
            match rng.below(4) {
                0 => file.set_len(rng.below(9000)).unwrap(),
                1 => {
                    let noise: Vec<u8> = (0..rng.below(9000)).map(|_| rng.next_u64() as u8).collect();
                    file.write_at(&[&noise], rng.below(5000)).unwrap();
                }
                2 => {
                    // Copy bytes to another offset, to put intact batches in the wrong place.
                    let mut copy = vec![0; rng.below(3000) as usize];
                    let n = file.read_at(&mut copy, 4096 + rng.below(500) * 8).unwrap();
                    file.write_at(&[&copy[..n]], 4096 + rng.below(400) * 8).unwrap();
                }
                _ => {}
            }
        }
        if let Ok((_, recovered)) = open(&disk, 0) {
            let expected: Vec<_> = (1..=recovered.entries.len() as u64).map(|index| entry(index, 1, 500)).collect();
            assert_eq!(recovered.entries, expected, "seed {seed}");
        }
    }
    // Use random bytes, including after a valid magic number.
    for seed in 0..2000 {
        let mut rng = Rng::new(seed);
        let disk = MemoryVfs::new();
        disk.create_dir_all(Path::new(DIR)).unwrap();
        for sequence in 1..=rng.below(3) + 1 {
            let file = disk.create(&Path::new(DIR).join(format!("{sequence:016x}.wal"))).unwrap();
            let mut noise: Vec<u8> = (0..rng.below(6000)).map(|_| rng.next_u64() as u8).collect();
            if rng.coin() && noise.len() > 40 {
                noise[..12].copy_from_slice(b"cetera-w\x01\0\0\0");
                noise[32..40].copy_from_slice(&[0, 0x10, 0, 0, 4, 0, 0, 0]);
            }
            file.write_at(&[&noise], 0).unwrap();
        }
        assert!(open(&disk, 0).is_err());
    }
}

#[test]
fn the_end_of_a_long_log_can_be_copied_and_all_of_it_read_in_pieces() {
    let (vfs, mut wal) = new_log();
    let entries: Vec<_> = (1..=1_100).map(|index| entry(index, 1, 3_000)).collect();
    entries.iter().for_each(|entry| wal.append_synced(&batch([entry.clone()])).unwrap());
    let mut read = Vec::new();
    while read.len() < entries.len() {
        read.extend(wal.reader().read(read.len() as u64 + 1, 1_101, 3_500_000).unwrap());
    }
    assert!(read == entries);
    vfs.create_dir_all(Path::new("/copy")).unwrap();
    wal.reader().copy_from(1_090, &vfs, Path::new("/copy")).unwrap();
    let copy = Wal::inspect(&vfs, Path::new("/copy")).unwrap().reader;
    assert_eq!(copy.range(), (1_090, 1_100));
    assert!(copy.read_after(1_090).unwrap() == entries[1_090..]);
}
