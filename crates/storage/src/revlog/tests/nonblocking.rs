//! Tests deferred writes, and scans that do not wait for the disk.

use super::*;
use crate::vfs::memory::{Fault, FaultError, Op};

const SEGMENT_BYTES: u64 = 4 << 10;

/// Returns a log that defers its writes, and whose last segment already has records on disk.
fn deferred_log(rng: &mut Rng) -> (MemoryVfs, RevLog, History) {
    let (vfs, mut log) = memory_log(SEGMENT_BYTES);
    vfs.sync_dir(Path::new("/")).unwrap();
    let mut history = History::new();
    fill(&mut log, rng, &mut history, 5, 300);
    log.defer_writes().unwrap();
    (vfs, log, history)
}

fn check(log: &RevLog, history: &History) {
    let reader = log.reader();
    check_reads(history, |location| log.read(location, own));
    check_reads(history, |location| reader.read(location, own));
    check_scans(&reader, history);
}

/// Syncs the log, and checks that it survives a power loss.
fn check_durable(vfs: &MemoryVfs, log: &RevLog, history: &History) {
    log.sync_job().run().unwrap();
    assert_eq!(log.unwritten_bytes(), 0);
    let recovered = RevLog::open(Arc::new(vfs.crash(1)), &dir(), options(SEGMENT_BYTES), &log.manifest()).unwrap();
    check(&recovered, history);
}

#[test]
fn deferred_records_are_readable_before_and_after_they_are_written() {
    let mut rng = Rng::new(1);
    let (vfs, mut log, mut history) = deferred_log(&mut rng);
    // Some flushes stay within a segment, and others span several.
    for (round, records) in [1, 2, 60, 1, 3, 1, 40, 2, 1].into_iter().enumerate() {
        let ops = vfs.ops();
        fill(&mut log, &mut rng, &mut history, records, 300);
        log.flush().unwrap();
        assert_eq!(vfs.ops(), ops, "a flush used the disk");
        assert!(log.unwritten_bytes() > 0);
        check(&log, &history);
        if round % 3 == 1 {
            let before = log.reader();
            log.write_job().run().unwrap();
            assert_eq!(log.unwritten_bytes(), 0);
            check_scans(&before, &history);
        }
    }
    assert!(vfs.list(&dir()).unwrap().len() > 3);
}

#[test]
fn a_sync_writes_the_deferred_records_first() {
    let mut rng = Rng::new(2);
    let (vfs, mut log, mut history) = deferred_log(&mut rng);
    fill(&mut log, &mut rng, &mut history, 100, 300);
    log.flush().unwrap();
    assert!(log.unwritten_bytes() > 2 * SEGMENT_BYTES);
    check_durable(&vfs, &log, &history);
}

#[test]
fn a_failed_write_job_loses_nothing_and_can_be_repeated() {
    for op in [Op::Create, Op::Write] {
        let mut rng = Rng::new(3);
        let (vfs, mut log, mut history) = deferred_log(&mut rng);
        fill(&mut log, &mut rng, &mut history, 100, 300);
        log.flush().unwrap();
        vfs.fail(Fault::once(op, FaultError::Enospc).after(1));
        let error = log.write_job().run().unwrap_err();
        assert!(matches!(error, LogError::Io { .. }), "{op:?}: {error}");
        assert!(log.unwritten_bytes() > 0);
        check(&log, &history);
        log.write_job().run().unwrap();
        assert_eq!(log.unwritten_bytes(), 0);
        check_durable(&vfs, &log, &history);
    }
}

#[test]
fn only_written_records_can_be_cold() {
    let mut rng = Rng::new(4);
    let (vfs, mut log, written) = deferred_log(&mut rng);
    let mut unwritten = History::new();
    fill(&mut log, &mut rng, &mut unwritten, 60, 300);
    log.flush().unwrap();
    fill(&mut log, &mut rng, &mut unwritten, 5, 300);
    vfs.evict();
    let locations = |history: &History| history.values().map(|(_, location)| *location).collect::<Vec<_>>();
    assert!(log.cold(locations(&unwritten)).is_none());
    assert!(locations(&written).into_iter().all(|location| !log.is_cached(location)));
    log.cold(locations(&written)).expect("they were evicted").load();
    assert!(log.cold(locations(&written)).is_none());
}

#[test]
fn a_nonblocking_scan_reports_cold_ranges_until_they_are_loaded() {
    let (vfs, mut log) = memory_log(100 << 10);
    let mut history = History::new();
    fill(&mut log, &mut Rng::new(5), &mut history, 600, 1000);
    log.flush().unwrap();
    log.sync_job().run().unwrap();
    for skipped in [0, 100, 599] {
        // After a restart, even finding the first record reads the segment.
        let reopened = RevLog::open(Arc::new(vfs.clone()), &dir(), options(100 << 10), &log.manifest()).unwrap();
        let (reader, from) = (reopened.reader().nonblocking(), *history.keys().nth(skipped).unwrap());
        vfs.evict();
        let mut loads = 0;
        while let Err(error) = reader.scan(from, &mut |location, _| {
            assert!(reader.is_cached(location), "the scan read {location:?} from disk");
            ControlFlow::Continue(())
        }) {
            assert!(!error.is_corruption());
            let LogError::Cold(cold) = error else { panic!("{error}") };
            cold.load();
            loads += 1;
            assert!(loads < 20, "the scan makes no progress");
        }
        assert!(loads > 0);
        assert_eq!(scan(&reader, from), history.clone().split_off(&from));
    }
}
