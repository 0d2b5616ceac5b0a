//! Runs archivers on a test cluster and an in-memory store, with a simulated clock.

use std::sync::Arc;

use super::{Archiver, Options};
use crate::catalog::{self, Catalog};
use crate::chunk::Chunk;
use crate::store::MemoryStore;
use crate::testing::{Cluster, Member};

/// A cluster of three members, each with an archiver.
struct World {
    cluster: Cluster,
    store: MemoryStore,
    members: Vec<(Arc<Member>, Archiver)>,
}

impl World {
    fn new() -> Self {
        Self::with(Cluster::new(), MemoryStore::default(), Options::default())
    }

    fn with(cluster: Cluster, store: MemoryStore, options: Options) -> Self {
        let members = (1..=3).map(|id| cluster.member(id));
        let members = members.map(|it| (it.clone(), Archiver::new(it, Arc::new(store.clone()), None, options.clone())));
        Self { members: members.collect(), cluster, store }
    }

    fn member(&self, id: usize) -> &Member {
        &self.members[id - 1].0
    }

    fn archiver(&self, id: usize) -> &Archiver {
        &self.members[id - 1].1
    }

    /// Lets `ms` pass, and then makes the calls that the threads of every member would.
    fn step(&self, ms: u64) {
        let archivers = || self.members.iter().map(|(_, archiver)| archiver);
        archivers().for_each(Archiver::sample);
        self.cluster.advance(ms);
        self.store.set_now_ms(self.cluster.now_ms());
        for archiver in archivers() {
            while archiver.sync() {}
            archiver.maintain();
            if archiver.is_due() {
                while archiver.sync() {}
            }
            assert!(!archiver.is_due(), "the archiver would spin");
        }
    }

    /// Runs enough intervals for every member to catch up.
    fn settle(&self) {
        (0..3).for_each(|_| self.step(5_000));
    }

    /// Returns the newest timeline.
    fn catalog(&self) -> Catalog {
        let store = self.store.fork();
        let (number, timeline) = catalog::timelines(&store).unwrap().pop().unwrap();
        Catalog::load(&store, number, timeline).unwrap()
    }

    fn chunks(&self) -> Vec<Chunk> {
        let (catalog, store) = (self.catalog(), self.store.fork());
        let read = |name| Chunk::read(&store, (catalog.number, catalog.timeline.id), name).unwrap();
        catalog.chunks.iter().map(|(name, _)| read(*name)).collect()
    }

    /// Asserts that the current state is restorable after `gaps` gaps, and that every member knows it.
    #[track_caller]
    fn assert_caught_up(&self, gaps: u32) {
        let (catalog, state) = (self.catalog(), self.cluster.export());
        let windows = catalog.windows();
        let latest = windows.last().map(|window| (window.to.index, window.to.revision));
        assert_eq!((latest, windows.len()), (Some((state.applied_index, state.view.revision())), gaps as usize + 1));
        for (member, archiver) in &self.members {
            self.cluster.advance(1_000);
            archiver.sample();
            let status = archiver.status();
            assert_eq!((status.lag_entries, status.lag_ms, &status.failure), (0, 0, &None), "{status:?}");
            assert_eq!((status.timeline, member.lock().retained), (Some(catalog.number), Some(state.applied_index)));
            let head = status.head.unwrap();
            assert_eq!((head.restorable, head.gaps, head.oldest), (true, gaps, Some(windows[0].from)));
        }
    }
}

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
