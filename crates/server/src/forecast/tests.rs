//! Tests the warnings about disks, with sizes that are scaled down from megabytes to kilobytes.

use std::path::Path;

use cetera_node::conditions::{Condition, Finding};
use cetera_storage::vfs::MemoryVfs;

use super::*;

const KB: u64 = 1_000;

fn forecaster(free: u64) -> (Arc<MemoryVfs>, Forecaster) {
    let config = Config::read(&["--data-dir=/data".into()], std::iter::empty(), &mut Vec::new()).expect("valid flags");
    let vfs = Arc::new(MemoryVfs::new());
    for dir in ["/data/member/wal", "/data/member/log"] {
        vfs.create_dir_all(Path::new(dir)).expect("a directory");
    }
    vfs.set_capacity(free);
    (vfs.clone(), Forecaster::new(&config, vfs, Budget::new(64 * KB, 16 * KB)))
}

#[test]
fn the_restore_warning_leaves_room_for_the_reserve() {
    let warns = |free, bytes, saved, is_automatic| {
        forecaster(free * KB).1.restore_warning(bytes * KB, saved * KB, is_automatic).is_some()
    };
    assert_eq!([126, 127].map(|free| warns(free, 84, 35, false)), [true, false]);
    assert_eq!([219, 220].map(|free| warns(free, 120, 100, true)), [true, false]);
    assert!(!warns(100, 500, 0, true), "the store is not compressed");
}

#[test]
fn the_keys_are_not_blamed_for_a_small_share_of_the_growth() {
    for (written_per_second, ratio, new_file, is_store) in [
        (10, 1.0, "/data/other", Some(false)),
        (10, 1.0, "/data/member/wal/segment", None),
        (150, 1.0, "/data/member/wal/segment", Some(true)),
        (1_000, 1.0, "/data/other", Some(true)),
        (1_000, 50.0, "/data/other", Some(false)),
    ] {
        let (vfs, mut forecaster) = forecaster(180 * KB);
        forecaster.ratio = ratio;
        let mut warning = None;
        for second in 0..=20 {
            if second == 10 {
                vfs.create(Path::new(new_file)).expect("a file");
                vfs.set_capacity(165 * KB);
            }
            let now = Duration::from_secs(second);
            forecaster.store.record(now, written_per_second * second as i64);
            warning = forecaster.disk_warning(now, forecaster.free_bytes(), 0, false);
        }
        let verdict = warning.filter(|it| it.seconds_left.is_some()).map(|it| it.is_store);
        assert_eq!(verdict, is_store, "{written_per_second} bytes per second at {ratio}:1, and {new_file}");
    }
}

#[test]
fn a_small_volume_is_nearly_full_only_if_the_store_is_large_for_it() {
    for (free, store, warns) in [(168, 0, false), (168, 30, true), (110, 0, true), (190, 500, false)] {
        let (_, mut forecaster) = forecaster(free * KB);
        forecaster.store.record(Duration::ZERO, store * KB as i64);
        let warning = forecaster.disk_warning(Duration::ZERO, forecaster.free_bytes(), 0, false);
        assert_eq!(warning.is_some(), warns, "{free} free, {store} stored");
    }
}

#[test]
fn a_separate_log_volume_gets_its_own_warning_and_needs_no_reserve() {
    for (wal, data, flag) in [
        (1, 900, Some("--wal-dir")),
        (1, 110, Some("--wal-dir")),
        (60, 900, None),
        (110, 900, None),
        (110, 110, Some("")),
        // `disk_full` covers this.
        (1, 1, None),
    ] {
        let (_, mut forecaster) = forecaster(0);
        forecaster.has_wal_dir = true;
        let warning = forecaster.disk_warning(Duration::ZERO, [wal, data].map(|free| Some(free * KB as i64)), 0, false);
        assert_eq!(warning.as_ref().map(|it| it.flag.as_str()), flag, "{wal} and {data} free");
    }
}

#[test]
fn the_advice_gives_the_space_of_both_directories_only_with_a_wal_dir() {
    let ((_, mut forecaster), spaces) = (forecaster(0), [Some(2 << 20), Some(5 << 20)]);
    assert_eq!(forecaster.space_advice(spaces, false), "");
    forecaster.has_wal_dir = true;
    assert_eq!(forecaster.space_advice(spaces, false), " Its --data-dir has 5 MiB free, and its --wal-dir 2 MiB.");
}

#[test]
fn compaction_is_not_advised_for_a_store_without_history() {
    let (_, mut forecaster) = forecaster(KB);
    for second in 0..=60 {
        let (now, bytes) = (Duration::from_secs(second), 1_000 * second.min(55) as i64);
        forecaster.store.record(now, bytes);
        // An earlier peak makes the growth of the live keys look cyclic.
        forecaster.live.record(now, if second == 0 { 90_000 } else { bytes });
    }
    let warning = forecaster.quota_warning(100 * KB, 55 * KB, 0).expect("a warning");
    assert!(warning.seconds_left.is_some() && !warning.is_history, "{warning:?}");
}

#[test]
fn only_a_finding_about_space_names_the_quarantine() {
    let (forecast, mut report) = (Forecast::default(), Report::default());
    forecast.lock().space_advice = QUARANTINE.to_owned();
    report.findings.extend([Condition::DiskFullAlone, Condition::QuotaFull].map(Finding::own));
    forecast.add_to(&mut report);
    assert!(report.findings.iter().map(|it| it.text.contains(evidence::DIRECTORY)).eq([true, false]));
}
