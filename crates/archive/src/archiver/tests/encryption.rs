//! Tests clusters in which only some members have a key.

use cetera_node::history::History;

use super::*;
use crate::layout;
use crate::records::{self, Head};

/// Returns a cluster with an encrypted archive, in which only member 1 has a key.
fn encrypted(options: Options) -> Arc<World> {
    let world = World::with_keys(Cluster::new(), MemoryStore::default(), options, &[1]);
    world.settle();
    world.write(1);
    world.settle();
    world
}

#[test]
fn a_member_without_a_key_uploads_nothing() {
    let changes: [fn(&World); 4] = [
        |_| {},
        |world| world.delete("head.json"),
        |world| {
            let older_release = Head { encrypted: None, ..world.catalog().head.unwrap() };
            world.store.put(&layout::head(1), records::encode(&older_release)).unwrap();
        },
        |world| {
            let mut shared = world.cluster.lock();
            shared.history = History { branch: 5, ..shared.history };
        },
    ];
    for change in changes {
        let world = encrypted(Options::default());
        change(&world);
        let paths = world.store.paths();
        // Otherwise member 1 would upload for its leader.
        world.member(1).partition();
        world.cluster.elect(2);
        world.write(1);
        (2..=3).for_each(|id| _ = (world.archiver(id).sync(), world.archiver(id).maintain()));
        assert!(world.archiver(2).flush().is_err() && world.archiver(3).flush().is_err());
        assert_eq!((world.failure(2), world.store.paths()), (Some(FailureCause::Unencrypted), paths));

        world.member(1).lock().partitioned = None;
        world.cluster.elect(1);
        world.settle();
        world.step(60_000);
        world.assert_caught_up(0);
    }
}

#[test]
fn encryption_can_be_turned_off_on_purpose() {
    let world = encrypted(Options { allows_plaintext: true, ..Options::default() });
    world.cluster.elect(2);
    world.settle();
    world.assert_caught_up(0);
    assert!(world.catalog().bases.last().unwrap().manifest.recipients.is_empty());
    let [warning] = &world.warnings(1)[..] else { panic!("expected one warning") };
    assert!(warning.contains("the leader does not encrypt"), "{warning}");

    // From then on, the option is not needed.
    let restarted = World::with(world.cluster.clone(), world.store.clone(), Options::default());
    restarted.cluster.elect(3);
    restarted.settle();
    restarted.assert_caught_up(0);
}

#[test]
fn another_clusters_plaintext_does_not_end_encryption() {
    let world = encrypted(Options::default());
    let (other, history) = (Cluster::new(), world.cluster.lock().history);
    other.lock().history = History { origin: 999, id: 8, ..history };
    World::with(other, world.store.clone(), Options { allows_plaintext: true, ..Options::default() }).settle();
    world.cluster.lock().history = History { branch: 5, ..history };
    world.cluster.elect(2);
    world.archiver(2).sync();
    assert_eq!((world.failure(2), world.catalog().number), (Some(FailureCause::Unencrypted), 2));
}
