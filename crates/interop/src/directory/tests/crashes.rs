//! Interrupts a conversion at every file operation.

use cetera_storage::vfs::memory::{Fault, FaultError, Op};

use super::super::layout::FENCE;
use super::*;

/// Returns whether etcd starts as before. Panics unless it would fail otherwise.
fn etcd_starts(vfs: &MemoryVfs, etcd: &Etcd) -> bool {
    let names = vfs.list(etcd.wal()).unwrap();
    assert!(names.iter().any(|name| name.ends_with(".wal")), "etcd would bootstrap a new member");
    let starts = !names.iter().any(|name| name == FENCE) && !crate::wal::segments(vfs, etcd.wal()).unwrap().is_empty();
    let files = tree(vfs, Path::new("/"));
    assert!(!starts || etcd.files().iter().all(|(path, bytes)| files.get(path) == Some(bytes)), "{:?}", files.keys());
    starts
}

/// Converts the directory again, after running etcd on it if etcd still starts. Returns whether it did.
fn resume(vfs: &MemoryVfs, etcd: &Etcd) -> bool {
    let (mut etcd, starts) = (etcd.clone(), etcd_starts(vfs, etcd));
    if starts {
        etcd.log.entry(&put(8, 3)).state(3, OTHER, 8);
        etcd.write_to(vfs);
    } else {
        // etcd creates a database before it fails.
        drop(vfs.create(Path::new("/d/member/snap/db")));
    }
    run(vfs, &etcd).unwrap();
    assert!(!etcd_starts(vfs, &etcd));
    let backup = tree(vfs, Path::new("/d/member/etcd-backup"));
    assert!(backup.values().eq(etcd.files().values()), "{:?}", backup.keys());
    assert_eq!(logged(vfs, etcd.wal()).1.len(), if starts { 8 } else { 7 });
    ownership::check(vfs, Path::new("/d"), etcd.wal()).unwrap();
    if etcd.wal_dir.is_none() {
        assert_eq!(open(vfs).node.published().view.revision(), if starts { 7 } else { 5 });
    }
    starts
}

#[test]
#[ignore = "slow: run ./scripts/test --all"]
fn a_crash_leaves_the_directory_with_exactly_one_server() {
    for (wal_dir, crashes_per_operation) in [(None, 2), (Some(Path::new("/w")), 1)] {
        let etcd = Etcd { wal_dir, ..Etcd::follower() };
        let mut outcomes = [0; 2];
        for ops in 0.. {
            let vfs = etcd.disk();
            vfs.crash_after(vfs.ops() + ops);
            let is_done = run(&vfs, &etcd).is_ok();
            for seed in 0..crashes_per_operation {
                let starts = resume(&vfs.crash(ops * 1_000 + seed), &etcd);
                assert!(!(is_done && starts));
                outcomes[usize::from(starts)] += 1;
            }
            if is_done {
                break;
            }
        }
        assert!(outcomes.iter().all(|count| *count > 15), "{outcomes:?}");
    }
}

#[test]
fn a_failed_write_is_undone_or_finished_later() {
    let etcd = Etcd::follower();
    for after in 0.. {
        let vfs = etcd.disk();
        vfs.fail(Fault { on: Op::Write, after, error: FaultError::Enospc, path_contains: None, sticky: true });
        let Err(error) = run(&vfs, &etcd) else { return assert!(after > 10) };
        vfs.clear_faults();
        assert!(!error.contains("corrupt"), "{error}");
        if error.ends_with("etcd's files were not changed") {
            let left: usize = tree(&vfs, Path::new("/")).values().map(Vec::len).sum();
            assert!(left < etcd.files().values().map(Vec::len).sum::<usize>() + 100, "{error}");
        }
        assert_eq!(resume(&vfs, &etcd), error.ends_with("etcd's files were not changed"), "{error}");
    }
}

#[test]
fn an_earlier_backup_is_kept() {
    let etcd = Etcd::follower();
    let vfs = etcd.disk();
    vfs.create_dir_all(Path::new("/d/member/etcd-backup/snap")).unwrap();
    vfs.create(Path::new("/d/member/etcd-backup/snap/db")).unwrap();
    run(&vfs, &etcd).unwrap();
    assert!(tree(&vfs, Path::new("/d/member/etcd-backup.2")).values().eq(etcd.files().values()));
}
