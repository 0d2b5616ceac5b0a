//! Tests how a starting member reads the archive.

use std::sync::Arc;

use super::World;
use crate::archiver::Options;
use crate::archiver::inquiry::Inquiry;
use crate::store::{Faults, StoreErrorKind};
use crate::{Error, Store as _, layout};

fn restart(world: &World, faults: Faults) -> Arc<World> {
    let world = World::with(world.cluster.clone(), world.store.fork(), Options::default());
    world.member(1).lock().awaits_archive = true;
    world.store.set_faults(faults);
    world
}

/// Repeats the attempts that are due before the next interval.
fn inquire(world: &World) {
    for _ in 0..200 {
        if world.archiver(1).is_due() {
            world.archiver(1).sync();
        }
        world.cluster.advance(200);
    }
    assert!(!world.archiver(1).is_due());
}

#[test]
fn each_response_counts_as_progress_once() {
    for failed_percent in [0, 60] {
        let world = restart(&World::running(Options::default()), Faults { failed_percent, ..Faults::default() });
        inquire(&world);
        assert!(failed_percent > 0 || world.store.calls() == 9);
        assert_eq!(world.member(1).lock().evidence.take().unwrap().ends[0].index, world.cluster.index());
        world.archiver(1).sync();
        assert_eq!(world.member(1).lock().progress, 9);
    }
}

#[test]
fn errors_are_not_progress() {
    let denied = Faults { outage: Some(StoreErrorKind::Denied), ..Faults::default() };
    for (faults, progress) in [(denied, 0), (Faults { fail_after: Some(1), ..Faults::default() }, 1)] {
        let world = restart(&World::running(Options::default()), faults);
        inquire(&world);
        world.store.set_faults(faults);
        world.archiver(1).sync();
        assert_eq!(world.member(1).lock().progress, progress);
    }
}

#[test]
fn only_a_recovered_cluster_learns_the_term_of_its_id() {
    let world = World::running(Options::default());
    for (branch, cluster_id, term) in [(0, 0xc1, 0), (1, 0xc1, 2), (1, 0xc2, 0)] {
        world.cluster.lock().history.branch = branch;
        world.cluster.lock().cluster_id = cluster_id;
        let world = restart(&world, Faults::default());
        inquire(&world);
        assert_eq!(world.member(1).lock().evidence.take().unwrap().previous_term, term);
    }
}

#[test]
fn each_page_of_a_listing_is_progress() {
    let progress = |heads| {
        let world = World::running(Options::default());
        let head = world.store.get(&layout::head(1)).unwrap();
        (1..=heads).for_each(|number| world.store.put(&layout::numbered_head(1, number), head.clone()).unwrap());
        let world = restart(&world, Faults::default());
        inquire(&world);
        world.member(1).lock().progress
    };
    assert_eq!(progress(3_500), progress(500) + 3);
}

#[test]
fn restored_members_learn_the_term_before_their_first_election() {
    let world = World::running(Options::default());
    world.cluster.lock().history.origin = 77;
    world.cluster.lock().history.id = 0;
    let world = restart(&world, Faults { failed_percent: 60, ..Faults::default() });
    for (id, is_term_only) in [(0, true), (8, false)] {
        world.cluster.lock().history.id = id;
        inquire(&world);
        let evidence = world.member(1).lock().evidence.take().unwrap();
        assert_eq!((evidence.previous_term, evidence.is_term_only), (2, is_term_only));
        world.store.set_faults(Faults::default());
    }
}

#[test]
fn a_transfer_that_starts_again_is_progress_a_few_times() {
    let world = World::running(Options::default());
    let inquiry = Inquiry::new(world.members[0].0.clone(), world.hooked.clone());
    world.store.put("chunk", "data".into()).unwrap();
    let is_progress = |bytes: usize| {
        let before = world.member(1).lock().progress;
        let failed = inquiry.attempt(|store| -> Result<(), Error> {
            store.read("chunk")?.read_exact(&mut vec![0; bytes]).unwrap();
            Err(Error::other("the connection broke"))
        });
        assert!(failed.is_err());
        world.cluster.advance(2_000);
        world.member(1).lock().progress > before
    };
    assert_eq!([2, 1, 2, 1, 2, 3, 1].map(is_progress), [true, true, true, true, false, true, true]);
    // A member that has stopped waiting does not start again for old data.
    world.cluster.advance(5_000);
    assert!(!is_progress(3));
}
