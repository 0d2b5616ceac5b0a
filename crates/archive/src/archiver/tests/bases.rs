//! Tests when the leader takes bases, and how it checks and prunes the archive.

use super::*;

const HOUR_MS: u64 = 3_600_000;

fn hourly() -> Options {
    Options { base_interval_ms: HOUR_MS, ..Options::default() }
}

fn snapshot_path(world: &World) -> String {
    world.store.paths().into_iter().rfind(|path| path.contains("snapshot")).unwrap()
}

#[test]
fn an_old_base_is_replaced_only_if_the_log_has_advanced() {
    let world = World::running(hourly());
    world.step(HOUR_MS / 2);
    assert_eq!(world.catalog().bases.len(), 1);
    world.step(HOUR_MS / 2);
    assert_eq!(world.catalog().bases.len(), 2);
    world.step(HOUR_MS);
    let catalog = world.catalog();
    assert_eq!((catalog.bases.len(), catalog.head.unwrap().verified_ms), (2, Some(world.cluster.now_ms())));
}

#[test]
fn a_base_is_taken_when_the_log_outgrows_the_last() {
    let world = World::running(Options { base_log_bytes_min: 3_000, ..Options::default() });
    let log_bytes = || world.catalog().chunks.iter().map(|(_, bytes)| bytes).sum::<u64>();
    while log_bytes() <= 3_000 {
        assert_eq!(world.catalog().bases.len(), 1);
        world.write(1);
        world.step(1);
    }
    world.write(1);
    world.settle();
    assert_eq!(world.catalog().bases.len(), 2);
}

#[test]
fn new_keys_lead_to_a_new_base() {
    let world = World::new();
    world.settle();
    let restarted = Archiver::new(world.cluster.member(1), world.hooked.clone(), Some(Arc::new(Plain)), hourly());
    for _ in 0..3 {
        restarted.sync();
        restarted.maintain();
    }
    let bases = world.catalog().bases;
    assert_eq!((bases.len(), bases.iter().filter(|it| it.manifest.snapshot.name.ends_with(".age")).count()), (2, 1));
}

#[test]
fn the_log_and_the_status_do_not_wait_for_a_base() {
    let world = World::new();
    world.before("upload", |world| {
        world.write(2);
        world.archiver(1).sample();
        world.archiver(1).sync();
        let status = world.archiver(1).status();
        let head = status.head.unwrap();
        assert_eq!((head.mark.index, head.restorable, status.lag_ms), (world.cluster.index(), false, 5_000));
    });
    world.settle();
    world.assert_caught_up(0);
    assert_eq!(world.catalog().bases.len(), 1);
}

#[test]
fn a_base_ahead_of_the_log_is_not_a_gap() {
    let world = World::running(hourly());
    world.write(3);
    world.cluster.advance(HOUR_MS);
    world.archiver(1).maintain();
    assert_eq!(world.catalog().windows().len(), 2);
    world.settle();
    world.assert_caught_up(0);
    assert_eq!((world.warnings(1).len(), world.catalog().bases.len()), (0, 2));
}

#[test]
fn a_gap_during_a_base_leads_to_another() {
    let world = World::new();
    world.before("upload", |world| {
        world.write(2);
        world.cluster.drop_log();
        world.archiver(1).sync();
    });
    world.settle();
    world.assert_caught_up(1);
}

#[test]
fn stopping_or_a_full_disk_cancels_a_base() {
    let causes: [fn(&World); 2] =
        [|world| world.archiver(1).stop(), |world| world.member(1).lock().low_on_space = true];
    for (cancel, failure) in causes.into_iter().zip([None, Some(FailureCause::Other)]) {
        let world = World::new();
        world.before("upload", cancel);
        world.settle();
        assert_eq!((world.catalog().base_files.len(), world.failure(1)), (0, failure));
    }
}

#[test]
fn failed_bases_back_off_for_a_bounded_time() {
    let world = World::new();
    world.member(1).lock().low_on_space = true;
    (0..120).for_each(|_| world.step(1_000));
    assert_eq!(world.archiver(1).status().errors, 8);
    world.member(1).lock().low_on_space = false;
    world.step(30_000);
    world.assert_caught_up(0);
}

#[test]
fn a_base_that_reads_back_wrong_is_replaced() {
    let world = World::new();
    world.before("manifest.json", |world| world.store.damage(&snapshot_path(world), |data| data[9] ^= 1));
    world.step(1);
    assert!(world.catalog().base_files.is_empty() && world.warnings(1)[0].contains("checksum mismatch"));
    world.settle();
    world.assert_caught_up(0);
}

#[test]
fn a_base_that_decays_is_replaced_but_not_deleted() {
    let world = World::with(Cluster::new(), MemoryStore::default(), hourly());
    world.settle();
    world.store.damage(&snapshot_path(&world), |data| data[9] ^= 1);
    world.step(HOUR_MS);
    world.settle();
    let catalog = world.catalog();
    assert_eq!((catalog.bases.len(), catalog.head.unwrap().restorable), (2, true));
    assert!(world.warnings(1)[0].contains("checksum mismatch"));
}

#[test]
fn lost_objects_lead_to_a_new_base() {
    for (lost, within_ms, gaps) in [("manifest", 60_000, 0), ("snapshot", 600_000, 0), (".chunk", 600_000, 1)] {
        let world = World::running(Options::default());
        world.delete(lost);
        world.write(1);
        world.step(within_ms);
        world.assert_caught_up(gaps);
        assert!(world.catalog().head.unwrap().last_gap_ms.is_some() && !world.warnings(1).is_empty());
    }
}

#[test]
fn retention_keeps_the_window() {
    let world = World::running(Options { retention_ms: 2 * HOUR_MS, ..hourly() });
    for _ in 0..30 {
        world.write(1);
        world.step(HOUR_MS / 6);
    }
    world.settle();
    world.assert_caught_up(0);
    let age_ms = world.cluster.now_ms() - world.catalog().windows()[0].from.time_ms;
    assert!((2 * HOUR_MS..=3 * HOUR_MS + HOUR_MS / 2).contains(&age_ms), "{age_ms}");
}

#[test]
fn clock_steps_stall_nothing() {
    let world = World::running(hourly());
    for (nth, step_ms) in [1_000 * HOUR_MS as i64, -2_000 * HOUR_MS as i64].into_iter().enumerate() {
        let now_ms = world.cluster.now_ms().strict_add_signed(step_ms);
        world.cluster.lock().now_ms = now_ms;
        world.write(1);
        world.settle();
        world.assert_caught_up(0);
        let base = world.catalog().head.unwrap().base.unwrap();
        assert_eq!((base.index, base.time_ms), (world.cluster.index(), now_ms + 5_000), "step {nth}");
    }
    world.delete("manifest");
    world.step(60_000);
    world.assert_caught_up(0);
}

#[test]
fn the_base_after_a_gap_records_that_time_ran_backwards() {
    for (step_ms, restarts) in [(0, false), (0, true), (90_000, false), (90_000, true)] {
        let mut world = World::running(Options::default());
        let head = world.archiver(1).status().head.unwrap().mark;
        world.cluster.lock().now_ms -= step_ms;
        let corrected_ms = world.cluster.now_ms();
        if restarts {
            let World { members, hooked, .. } = Arc::get_mut(&mut world).unwrap();
            for (member, archiver) in members {
                *archiver = Archiver::new(member.clone(), hooked.clone(), None, Options::default());
            }
        }
        world.write(2);
        world.cluster.drop_log();
        world.settle();
        world.settle();
        world.assert_caught_up(1);
        let rewinds = world.catalog().bases.pop().unwrap().manifest.rewinds;
        assert!(rewinds.iter().all(|it| it.index >= head.index), "{rewinds:?}");
        assert_eq!(rewinds.iter().map(|it| it.time_ms).min(), (step_ms > 0).then_some(corrected_ms));
    }
}
