//! Tests the log stream, the head and the lag.

use cetera_proto::raftpb;
use cetera_rng::Rng;
use cetera_storage::wal::WalBatch;
use prost::Message as _;

use super::*;
use crate::Source as _;
use crate::archiver::marks::SAMPLES_MAX;
use crate::store::{Faults, StoreErrorKind};

#[test]
fn the_leader_archives_and_the_followers_learn_of_it() {
    let world = World::new();
    assert!(world.archiver(1).is_due() && !world.archiver(2).is_due());
    world.archiver(2).sample();
    assert_eq!(world.member(2).lock().retained, Some(0));
    world.settle();
    world.assert_caught_up(0);
    let revisions = ["a", "b", "c"].map(|key| {
        let revision = world.cluster.put(key, "value");
        world.archiver(1).sample();
        revision
    });
    world.settle();
    world.assert_caught_up(0);
    let [chunk] = &world.chunks()[..] else { panic!("expected one chunk") };
    assert_eq!(chunk.header.marks.iter().map(|mark| mark.revision).collect::<Vec<_>>(), revisions);
    assert_eq!(chunk.header.hash, Some(world.cluster.export().hash.into()));
    let logged = world.cluster.lock().wal.reader().read_after(2).unwrap();
    assert!(chunk.entries(None).unwrap().map(Result::unwrap).eq(logged.into_iter().map(|entry| entry.data)));
    assert_eq!([1, 2].map(|id| world.archiver(id).status().archiving), [true, false]);
    assert_eq!(world.archiver(2).status().uploaded_bytes, 0);
    assert_eq!(world.catalog().bases.len(), 1);
}

#[test]
fn chunks_end_at_marks_or_else_by_size() {
    let world = World::running(Options { chunk_bytes: 2_000, ..Options::default() });
    for _ in 0..20 {
        world.write(3);
        world.archiver(1).sample();
    }
    assert!(world.archiver(1).is_due());
    world.settle();
    let sampled = world.chunks().len();
    assert!(sampled > 5 && world.chunks().iter().all(|chunk| chunk.header.hash.is_some()));

    let head = world.catalog().head;
    world.write(40);
    assert!(world.archiver(1).sync());
    assert_eq!(world.catalog().head, head, "the chunk's revision is not exact");
    world.settle();
    world.assert_caught_up(0);
    let chunks = world.chunks();
    let hashed: Vec<bool> = chunks[sampled..].iter().map(|chunk| chunk.header.hash.is_some()).collect();
    assert_eq!(hashed, [false, false, true]);
    let next_marks: Vec<_> = chunks[sampled..].iter().map(|chunk| chunk.header.next_mark).collect();
    assert_eq!(next_marks, [Some(world.cluster.index()), Some(world.cluster.index()), None]);
    assert!(chunks.iter().all(|chunk| chunk.header.epoch.is_some()));
    assert!(chunks.windows(2).all(|pair| pair[0].header.last + 1 == pair[1].header.first));
}

#[test]
fn the_lag_grows_on_every_member_during_an_outage() {
    for (kind, cause) in
        [(StoreErrorKind::Unavailable, FailureCause::Unavailable), (StoreErrorKind::Denied, FailureCause::Denied)]
    {
        let world = World::running(Options { chunk_bytes: 1, ..Options::default() });
        world.store.set_faults(Faults { outage: Some(kind), ..Faults::default() });
        for _ in 0..4 {
            world.write(1);
            world.step(5_000);
        }
        for id in 1..=3 {
            let status = world.archiver(id).status();
            assert_eq!((status.lag_entries, status.lag_ms, status.errors), (4, 20_000, 4));
            assert_eq!((world.failure(id), world.warnings(id).len()), (Some(cause), 1));
        }
        world.store.set_faults(Faults::default());
        world.settle();
        world.assert_caught_up(0);
    }
}

#[test]
fn only_an_unfenced_leader_with_a_history_writes() {
    let world = World::new();
    world.cluster.lock().history.id = 0;
    world.settle();
    world.cluster.lock().history.id = 7;
    world.member(1).lock().fenced = true;
    world.settle();
    world.cluster.elect(9);
    world.member(1).lock().fenced = false;
    world.settle();
    assert_eq!(world.store.paths(), [""; 0]);
    assert!((1..=3).all(|id| world.archiver(id).status().lag_ms == 45_000));
    world.cluster.elect(1);
    world.settle();
    world.assert_caught_up(0);
}

#[test]
fn marks_of_a_state_that_was_fenced_are_not_archived() {
    let world = World::running(Options::default());
    world.write(1);
    world.archiver(2).sample();
    world.member(2).lock().fenced = true;
    world.archiver(2).sample();
    world.member(2).lock().fenced = false;
    world.cluster.elect(2);
    world.archiver(2).sync();
    let indexes: Vec<u64> = world.chunks()[1].header.marks.iter().map(|mark| mark.index).collect();
    assert_eq!(indexes, [world.cluster.index()]);
}

#[test]
fn marks_are_not_archived_after_a_repair_between_two_samples() {
    let world = World::running(Options::default());
    world.write(1);
    world.archiver(2).sample();
    world.member(2).lock().repairs = 1;
    world.cluster.elect(2);
    world.archiver(2).sync();
    let header = &world.chunks()[1].header;
    let indexes: Vec<u64> = header.marks.iter().map(|mark| mark.index).collect();
    assert_eq!(indexes, [world.cluster.index()]);
    assert_eq!(header.coarse, indexes);
}

#[test]
fn a_corrupt_leaders_revision_does_not_end_the_timeline() {
    let world = World::running(Options::default());
    let mut head = world.catalog().head.unwrap();
    head.mark.revision += 100;
    world.store.put(&crate::layout::head(1), crate::records::encode(&head)).unwrap();
    world.cluster.elect(2);
    world.settle();
    assert_eq!(world.catalog().number, 1);
    world.assert_caught_up(0);
}

#[test]
fn a_base_waits_until_the_state_is_compared() {
    let world = World::new();
    let exported = export_unconfirmed(&world);
    world.member(1).lock().confirmed_index = Some(exported);
    world.archiver(1).maintain();
    assert_eq!(world.catalog().bases[0].name.index, exported);
    world.settle();
    world.assert_caught_up(0);
}

#[test]
fn a_base_waits_a_limited_time_and_omits_a_state_that_was_repaired() {
    for repairs in [0, 1] {
        let world = World::new();
        let exported = export_unconfirmed(&world);
        world.member(1).lock().repairs = repairs;
        (0..2).for_each(|_| world.settle());
        assert_eq!(world.catalog().bases[0].name.index, exported + repairs);
        world.assert_caught_up(0);
    }
}

#[test]
fn a_disputed_state_is_never_a_base() {
    let world = World::new();
    export_unconfirmed(&world);
    world.member(1).lock().disputed = true;
    (0..4).for_each(|_| world.settle());
    assert!(world.catalog().bases.is_empty());
    assert!(world.archiver(1).status().failure.unwrap().message.contains("state differs"));
    world.member(1).lock().disputed = false;
    (0..3).for_each(|_| world.settle());
    world.assert_caught_up(0);
}

/// Has the leader export a state whose last entry is unconfirmed, and commits another. Returns the exported index.
fn export_unconfirmed(world: &World) -> u64 {
    let exported = world.cluster.index();
    world.member(1).lock().confirmed_index = Some(exported - 1);
    world.archiver(1).sync();
    world.archiver(1).maintain();
    assert!(world.catalog().bases.is_empty());
    world.cluster.commit(raftpb::EntryType::EntryNormal, Bytes::new());
    exported
}

#[test]
fn marks_are_thinned_evenly() {
    let world = World::running(Options::default());
    let (start, count) = (world.cluster.now_ms(), 2 * SAMPLES_MAX as u64);
    for _ in 0..count {
        world.cluster.commit(raftpb::EntryType::EntryNormal, Bytes::new());
        world.archiver(1).sample();
        world.cluster.advance(100);
    }
    assert_eq!(world.archiver(1).status().lag_ms, count * 100);
    world.archiver(1).sync();
    let marks = &world.chunks()[1].header.marks;
    assert!(marks.len() <= SAMPLES_MAX && marks[0].time_ms == start);
    assert!(marks.windows(2).all(|pair| pair[1].time_ms - pair[0].time_ms <= 1_000));
}

#[test]
fn an_idle_leader_advances_the_time_of_the_head() {
    let world = World::running(Options::default());
    let age_ms = || world.cluster.now_ms() - world.catalog().head.unwrap().mark.time_ms;
    let ages: Vec<u64> = (0..24).map(|_| (world.step(5_000), age_ms()).1).collect();
    assert_eq!(ages, [0; 24]);

    // A leader that cannot confirm its state must not claim that nothing has changed.
    let head = world.catalog().head;
    world.member(1).partition();
    world.step(120_000);
    assert_eq!(world.catalog().head, head);
}

#[test]
fn the_stream_waits_for_a_log_that_lags_behind_the_state() {
    let world = World::running(Options { chunk_bytes: 1, ..Options::default() });
    let index = world.cluster.index();
    world.write(2);
    let entries = world.member(1).wal().read_after(index).unwrap();
    world.cluster.lock().wal.restart(index).unwrap();
    world.settle();
    assert_eq!((world.archiver(1).status().lag_entries, world.warnings(1).len()), (2, 0));
    world.cluster.lock().wal.append_synced(&WalBatch { entries, ..WalBatch::default() }).unwrap();
    world.settle();
    world.assert_caught_up(0);
}

#[test]
fn entries_that_the_log_has_dropped_become_a_gap_and_a_new_base() {
    let world = World::running(Options::default());
    world.write(2);
    world.cluster.drop_log();
    world.member(1).lock().low_on_space = true;
    world.settle();
    world.write(1);
    world.settle();
    for id in 1..=3 {
        let status = world.archiver(id).status();
        let head = status.head.unwrap();
        assert_eq!((status.lag_entries, status.lag_ms, head.restorable, head.gaps), (3, 30_000, false, 1));
        assert!(head.last_gap_ms.is_some());
        assert_eq!(world.member(id).lock().retained, Some(world.cluster.index()));
    }
    let warnings = world.warnings(1);
    assert!(warnings[0].contains("gap after revision 2") && warnings[1].contains("nearly full"), "{warnings:?}");
    world.member(1).lock().low_on_space = false;
    world.step(30_000);
    world.settle();
    world.assert_caught_up(1);
}

#[test]
fn other_members_upload_the_entries_that_a_new_leader_lacks() {
    let world = World::running(Options::default());
    world.write(2);
    world.member(3).forget_log();
    // The former leader is gone, so only member 2 has the entries.
    world.member(1).lock().fenced = true;
    world.cluster.elect(3);
    world.step(5_000);
    world.step(5_000);
    assert_eq!(world.catalog().windows().last().unwrap().to.index, world.cluster.index());
    world.member(3).lock().wal = None;
    world.member(1).lock().fenced = false;
    world.settle();
    world.assert_caught_up(0);
    assert_eq!(world.archiver(3).status().head.unwrap().last_gap_ms, None);
}

#[test]
fn a_new_leader_stops_waiting_for_entries_that_no_member_has() {
    let world = World::running(Options::default());
    world.write(2);
    world.cluster.drop_log();
    world.cluster.elect(3);
    world.settle();
    world.settle();
    world.assert_caught_up(1);
}

#[test]
fn faults_and_elections_lose_no_entry() {
    for seed in 0..6 {
        let options = Options { chunk_bytes: 1_000, base_interval_ms: 60_000, seed, ..Options::default() };
        let (world, mut rng) = (World::with(Cluster::new(), MemoryStore::new(seed), options), Rng::new(seed));
        world.store.set_faults(Faults { failed_percent: 10, lost_percent: 10, ..Faults::default() });
        for _ in 0..60 {
            world.write(rng.below(8) as usize);
            if rng.chance(20) {
                let deposed = world.cluster.lock().leader;
                (1..=3).for_each(|id| world.member(id).lock().partitioned = None);
                world.member(deposed as usize).partition();
                world.cluster.elect(1 + (deposed + rng.below(2)) % 3);
            }
            world.step(rng.within(1, 8_000));
        }
        world.store.set_faults(Faults::default());
        (1..=3).for_each(|id| world.member(id).lock().partitioned = None);
        world.step(60_000);
        world.settle();
        world.assert_caught_up(0);
        assert_eq!((world.catalog().number, world.catalog().head.unwrap().last_gap_ms), (1, None), "seed {seed}");
        for chunk in world.chunks() {
            let indexes = chunk.entries(None).unwrap().map(|it| raftpb::Entry::decode(it.unwrap()).unwrap().index);
            assert!(indexes.eq(chunk.header.first..=chunk.header.last));
        }
    }
}

#[test]
fn the_first_entries_after_an_election_have_a_coarse_mark() {
    let world = World::running(Options::default());
    let restarted = World::with(world.cluster.clone(), world.store.clone(), Options::default());
    // The member knows its leader before it learns which entries are committed.
    restarted.cluster.lock().term += 1;
    restarted.archiver(1).sample();
    restarted.cluster.lock().term -= 1;
    restarted.write(2);
    restarted.cluster.elect(1);
    restarted.settle();
    assert_eq!(restarted.chunks().last().unwrap().header.coarse, [restarted.cluster.index()]);
}

#[test]
fn a_restarted_member_dates_only_the_entries_that_it_saw_being_written() {
    for (missed, coarse) in [(0, 0), (2, 1)] {
        let world = World::running(Options::default());
        let restarted = World::with(world.cluster.clone(), world.store.clone(), Options::default());
        // As a follower, the member may still be catching up in the same term.
        (0..2).for_each(|_| restarted.archiver(2).sample());
        restarted.write(missed);
        restarted.archiver(2).sample();
        restarted.cluster.elect(2);
        restarted.write(1);
        restarted.archiver(2).sample();
        restarted.archiver(2).sync();
        assert_eq!(restarted.chunks().last().unwrap().header.coarse.len(), coarse);
    }
}

#[test]
fn a_follower_that_lags_does_not_date_its_entries() {
    // The member's confirmation is late, and then a read takes this long.
    for (overdue_ms, confirm_ms, coarse) in [(0, 0, 0), (600, 0, 1), (600, 600, 2)] {
        let world = World::running(Options::default());
        world.archiver(2).sync();
        world.member(2).lock().overdue_ms = overdue_ms;
        world.write(1);
        world.archiver(2).sample();
        world.member(2).lock().overdue_ms = 0;
        world.member(2).lock().confirm_ms = confirm_ms;
        world.archiver(2).sync();
        world.write(1);
        world.archiver(2).flush().unwrap();
        let header = world.chunks().pop().unwrap().header;
        assert_eq!((header.marks.len(), header.coarse.len()), (2, coarse));
    }
}

#[test]
fn the_first_mark_after_a_leader_has_lagged_is_coarse() {
    let world = World::running(Options::default());
    world.member(1).lock().overdue_ms = 600;
    world.archiver(1).sample();
    world.member(1).lock().overdue_ms = 0;
    world.write(1);
    world.archiver(1).sample();
    let first = world.cluster.index();
    world.write(1);
    world.settle();
    assert_eq!(world.chunks().last().unwrap().header.coarse, [first]);
}

#[test]
fn writes_around_a_suspension_have_a_coarse_mark() {
    for (suspended_ms, coarse) in [(0, 0), (3_600_000, 1)] {
        let world = World::running(Options::default());
        world.archiver(1).sample();
        world.write(1);
        world.cluster.lock().now_ms += suspended_ms;
        world.archiver(1).sample();
        let first = world.cluster.index();
        world.write(1);
        world.settle();
        assert_eq!(world.chunks().last().unwrap().header.coarse, [first][..coarse]);
    }
}

#[test]
fn chunks_record_a_clock_jump_until_it_is_corrected() {
    let world = World::running(Options::default());
    for (step_ms, jumped_ms) in [(0, None), (10_000, Some(10_000)), (0, Some(10_000)), (-10_000, None)] {
        let now_ms = world.cluster.now_ms().saturating_add_signed(step_ms);
        world.cluster.lock().now_ms = now_ms;
        world.write(1);
        world.settle();
        assert_eq!(world.chunks().last().unwrap().header.jumped_ms, jumped_ms);
    }
}
