//! What the disk gets back.

use cetera_node::conditions::{Condition, Conditions};
use cetera_node::event::Event;
use cetera_node::job::{JobDone, Work};
use cetera_node::space::DiskSpace;
use cetera_storage::vfs::Vfs as _;

use crate::group::harness::{Cluster, seconds};
use crate::group::ownership::files;

/// A single member with 20 keys, written over and over, and compacted.
fn compacted(mut cluster: Cluster, entries: usize) -> (Cluster, usize) {
    let only = cluster.elect(None);
    for n in 0..entries {
        cluster.put(only, &format!("key-{}", n % 20), &format!("{n:02000}"));
        cluster.settle();
    }
    cluster.compact(only);
    (cluster, only)
}

#[test]
fn compacted_space_is_reclaimed_without_further_writes() {
    const LOG_BYTES: u64 = 128 << 10;
    let (mut cluster, only) = compacted(Cluster::with_checkpoints(1, LOG_BYTES), 600);
    let (before, _) = cluster.revision_log_bytes(only);
    cluster.tick(200);
    let (after, retired) = cluster.revision_log_bytes(only);
    assert!(before > 1 << 20, "{before} bytes are not worth a test");
    assert!(retired < LOG_BYTES, "{retired} bytes of {after} wait for a checkpoint that nobody makes");
    assert_eq!(cluster.node(only).state().store().log().pinned_bytes(), 0, "a published state holds what was removed");
}

/// Garbage that costs more to collect than it takes is left lying, unless the disk is nearly full.
#[test]
fn all_garbage_is_reclaimed_when_the_disk_is_nearly_full() {
    let mut cluster = Cluster::new(1);
    let only = cluster.elect(None);
    for n in (0..400).chain((0..400).step_by(3)) {
        cluster.put(only, &format!("key-{n}"), &format!("{n:02000}"));
        cluster.settle();
    }
    cluster.compact(only);
    cluster.tick(200);
    let (before, retired) = cluster.revision_log_bytes(only);
    assert_eq!((before > 1 << 20, retired), (true, 0), "{before} bytes for 800,000 that live");
    cluster.node_mut(only).set_disk_space(0, true);
    cluster.tick(200);
    let (after, retired) = cluster.revision_log_bytes(only);
    assert!(after < 950 << 10 && retired == 0, "{after} bytes for 800,000 that live");
}

#[test]
#[ignore = "slow: run ./scripts/test --all"]
fn a_nearly_full_disk_gets_no_copies_of_records_that_compaction_is_dropping() {
    let mut cluster = Cluster::new(1);
    let only = cluster.elect(None);
    for n in 0..10_000 {
        cluster.put(only, "key", &format!("{n:020}"));
    }
    cluster.node_mut(only).set_disk_space(0, true);
    cluster.tick(10);
    let (before, _) = cluster.revision_log_bytes(only);
    cluster.compact(only);
    assert!(cluster.node(only).state().store().is_compacting());
    while cluster.node(only).state().store().is_compacting() {
        assert_eq!(cluster.revision_log_bytes(only), (before, 0));
        cluster.tick(1);
    }
    cluster.tick(200);
    assert!(cluster.revision_log_bytes(only).0 < before / 3);
}

/// Of a large store the next checkpoint may be further than what rewrites may leave behind until then.
#[test]
fn a_checkpoint_that_did_not_fit_is_retried_as_soon_as_space_is_freed() {
    const PLENTY: u64 = 1 << 40;
    let measured = |free| {
        Event::Job(JobDone::Measured(DiskSpace { free: Some(free), wal_free: Some(free), checkpoint: 0, loss: None }))
    };
    // A quota can reject a write although the volume reports free space. Early retries would then never end.
    for (free, has_to_wait) in [(0, false), (PLENTY, true)] {
        let mut cluster = Cluster::new(1);
        let only = cluster.elect(None);
        let is_full =
            |cluster: &Cluster| Conditions::of(&cluster.published(only), cluster.now_ms).contains(Condition::DiskFull);
        let failed = JobDone::Failed { what: Work::CheckpointWithoutSpace, error: "no space".to_owned() };
        cluster.step(only, vec![measured(free), Event::Job(failed)]);
        cluster.tick(seconds(1));
        assert!(is_full(&cluster));
        cluster.step(only, vec![measured(PLENTY)]);
        cluster.tick(seconds(1));
        assert_eq!(is_full(&cluster), has_to_wait);
        cluster.tick(seconds(10));
        assert!(!is_full(&cluster));
    }
}

#[test]
fn rewrites_do_not_wait_for_a_distant_checkpoint() {
    let (mut cluster, only) = compacted(Cluster::new(1), 1_000);
    let (before, _) = cluster.revision_log_bytes(only);
    cluster.tick(400);
    let (after, _) = cluster.revision_log_bytes(only);
    assert!(after < before / 3, "{after} bytes of {before} are left, for 40,000 that live");
}

/// Else many short lives would add up to a log that no start gets through.
#[test]
fn replayed_entries_count_toward_the_next_checkpoint() {
    const LOG_BYTES: u64 = 64 << 10;
    let mut cluster = Cluster::with_checkpoints(1, LOG_BYTES);
    for _ in 0..4 {
        let only = cluster.elect(None);
        for _ in 0..20 {
            cluster.put(only, "key", &"x".repeat(1 << 10));
            cluster.settle();
        }
        cluster.restart();
    }
    assert!(cluster.hosts[0].report.checkpoint.is_some(), "80 KiB were written");
}

#[test]
fn a_start_removes_the_previous_checkpoint_if_the_newest_has_a_copy() {
    const CHECKPOINTS: &str = "/data/member/checkpoint";
    for has_copy in [true, false] {
        let (mut cluster, only) = compacted(Cluster::with_checkpoints(1, 8 << 10), 20);
        let previous = files(&cluster.hosts[only].vfs, CHECKPOINTS);
        for _ in 0..20 {
            cluster.put(only, "key", &"x".repeat(2_000));
            cluster.settle();
        }
        cluster.stop(only);
        let vfs = cluster.hosts[only].vfs.clone();
        let newest = files(&vfs, CHECKPOINTS);
        assert!(previous.len() == 2 && newest.keys().all(|path| !previous.contains_key(path)), "{:?}", newest.keys());
        for (path, bytes) in &previous {
            vfs.create(path).unwrap().write_at(&[bytes], 0).unwrap();
        }
        if !has_copy {
            vfs.remove(newest.keys().find(|path| path.to_string_lossy().contains("copy")).unwrap()).unwrap();
        }
        cluster.start(only);
        let left = files(&vfs, CHECKPOINTS);
        assert_eq!(previous.keys().filter(|path| left.contains_key(*path)).count(), if has_copy { 0 } else { 2 });
    }
}
