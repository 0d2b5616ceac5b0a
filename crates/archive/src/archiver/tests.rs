//! Runs archivers on a test cluster and an in-memory store, with a simulated clock.

mod bases;
mod encryption;
mod inquiry;
mod log;
mod mounts;
mod ownership;
mod stores;
mod timelines;

use std::io::{self, Read, Write};
use std::sync::{Arc, Mutex};

use bytes::Bytes;

use super::{Archiver, Options};
use crate::Cipher;
use crate::catalog::{self, Catalog};
use crate::chunk::Chunk;
use crate::status::FailureCause;
use crate::store::{MemoryStore, Object, Store, StoreError, Upload};
use crate::testing::{Cluster, Member};

/// A cluster of three members, each with an archiver.
struct World {
    cluster: Cluster,
    store: MemoryStore,
    hooked: Arc<Hooked>,
    members: Vec<(Arc<Member>, Archiver)>,
}

impl World {
    fn new() -> Arc<Self> {
        Self::with(Cluster::new(), MemoryStore::default(), Options::default())
    }

    /// Returns a cluster with a base and one chunk.
    fn running(options: Options) -> Arc<Self> {
        let world = Self::with(Cluster::new(), MemoryStore::default(), options);
        world.settle();
        world.write(1);
        world.settle();
        world
    }

    fn with(cluster: Cluster, store: MemoryStore, options: Options) -> Arc<Self> {
        Self::with_keys(cluster, store, options, &[])
    }

    /// Gives a key to the members in `keyed`.
    fn with_keys(cluster: Cluster, store: MemoryStore, options: Options, keyed: &[u64]) -> Arc<Self> {
        let hooked = Arc::new(Hooked { store: store.clone(), hook: Mutex::default() });
        let members = (1..=3).map(|id| {
            let (member, cipher) = (cluster.member(id), keyed.contains(&id).then(|| Arc::new(Plain) as _));
            (member.clone(), Archiver::new(member, hooked.clone(), cipher, options.clone()))
        });
        Arc::new(Self { members: members.collect(), cluster, store, hooked })
    }

    fn member(&self, id: usize) -> &Member {
        &self.members[id - 1].0
    }

    fn archiver(&self, id: usize) -> &Archiver {
        &self.members[id - 1].1
    }

    /// Commits `count` writes.
    fn write(&self, count: usize) {
        for _ in 0..count {
            self.cluster.put("key", format!("{:100}", self.cluster.index()));
        }
    }

    /// Runs `action` once, just before the next store call whose verb and path contain `pattern`.
    fn before(self: &Arc<Self>, pattern: &'static str, action: impl FnOnce(&World) + Send + 'static) {
        let world = self.clone();
        *self.hooked.hook.lock().unwrap() = Some((pattern, Box::new(move || action(&world))));
    }

    fn delete(&self, pattern: &str) {
        let paths: Vec<_> = self.store.paths().into_iter().filter(|path| path.contains(pattern)).collect();
        assert!(!paths.is_empty(), "no path contains {pattern}");
        paths.iter().for_each(|path| self.store.delete(path).unwrap());
    }

    fn warnings(&self, id: usize) -> Vec<String> {
        self.archiver(id).take_notices().into_iter().filter(|it| it.is_warning).map(|it| it.message).collect()
    }

    fn failure(&self, id: usize) -> Option<FailureCause> {
        self.archiver(id).status().failure.map(|failure| failure.cause)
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
        assert!(self.hooked.hook.lock().unwrap().is_none(), "a hook did not run");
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

type Hook = (&'static str, Box<dyn FnOnce() + Send>);

/// A store that lets a test act in the middle of an archiver's call.
struct Hooked {
    store: MemoryStore,
    hook: Mutex<Option<Hook>>,
}

impl Hooked {
    fn enter(&self, verb: &str, path: &str) -> &MemoryStore {
        let hook = self.hook.lock().unwrap().take_if(|(pattern, _)| format!("{verb} {path}").contains(*pattern));
        if let Some((_, action)) = hook {
            action();
        }
        &self.store
    }
}

impl Store for Hooked {
    fn list_paged(&self, dir: &str, after: Option<&str>, on_page: &dyn Fn()) -> Result<Vec<Object>, StoreError> {
        self.list(dir, after).inspect(|listed| listed.chunks(1_000).skip(1).for_each(|_| on_page()))
    }

    fn list(&self, dir: &str, after: Option<&str>) -> Result<Vec<Object>, StoreError> {
        self.enter("list", dir).list(dir, after)
    }

    fn read(&self, path: &str) -> Result<Box<dyn Read + Send>, StoreError> {
        self.enter("read", path).read(path)
    }

    fn put(&self, path: &str, data: Bytes) -> Result<(), StoreError> {
        self.enter("put", path).put(path, data)
    }

    fn create(&self, path: &str, data: Bytes) -> Result<(), StoreError> {
        self.enter("create", path).create(path, data)
    }

    fn upload(&self, path: &str) -> Result<Box<dyn Upload>, StoreError> {
        self.enter("upload", path).upload(path)
    }

    fn delete(&self, path: &str) -> Result<(), StoreError> {
        self.enter("delete", path).delete(path)
    }
}

/// A cipher that changes nothing but has a public key.
struct Plain;
impl Cipher for Plain {
    fn recipients(&self) -> Vec<String> {
        vec!["key".to_owned()]
    }

    fn encrypt(&self, out: &mut dyn Write, fill: &mut dyn FnMut(&mut dyn Write) -> io::Result<()>) -> io::Result<()> {
        fill(out)
    }

    fn decrypt<'a>(&self, input: Box<dyn Read + 'a>) -> io::Result<Box<dyn Read + 'a>> {
        Ok(input)
    }
}
