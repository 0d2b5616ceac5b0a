//! Archives a test cluster step by step, and remembers each state for comparison.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use cetera_state::{EtcdFlags, StateExport};
use cetera_storage::revlog::RevLogOptions;
use cetera_storage::vfs::{MemoryVfs, Vfs as _};

use crate::base::{self, Label};
use crate::chunk::{self, Header};
use crate::layout::{self, ChunkName};
use crate::records::{self, Cause, Earlier, FORMAT, Head, Hex, Mark, Start, Timeline};
use crate::restore::{self, Archive, Observer, Reader, Restored, Target, Verified};
use crate::store::MemoryStore;
use crate::testing::Cluster;
use crate::{Cipher, Error, Store, snapshot};

pub(super) const SCRATCH: &str = "/scratch";

pub(super) struct Fixture {
    pub(super) cluster: Cluster,
    pub(super) store: Arc<MemoryStore>,
    pub(super) cipher: Option<Box<dyn Cipher>>,
    pub(super) vfs: Arc<MemoryVfs>,
    pub(super) warnings: RefCell<Vec<String>>,
    number: u32,
    /// The sampled states, by index.
    pub(super) samples: BTreeMap<u64, (Mark, StateExport)>,
    archived: u64,
}

impl Observer for Fixture {
    fn warn(&self, warning: String) {
        self.warnings.borrow_mut().push(warning);
    }
}

impl Fixture {
    /// Returns an archive with one timeline and no base.
    pub(super) fn new() -> Self {
        Self::timeline(Arc::new(MemoryStore::new(1)), 1, Cause::Bootstrap, 0)
    }

    /// Starts a timeline for a new cluster whose clock is `later_ms` ahead of the first one's start.
    pub(super) fn timeline(store: Arc<MemoryStore>, number: u32, cause: Cause, later_ms: u64) -> Self {
        let cluster = Cluster::new();
        cluster.advance(later_ms);
        let (id, created_ms) = (Hex(number.into()), cluster.now_ms());
        let timeline = Timeline {
            format: FORMAT,
            id,
            cluster_id: Hex(0xc1),
            history: String::new(),
            cause,
            created_ms,
            start: None,
        };
        store.put(&layout::timeline(number), records::encode(&timeline)).unwrap();
        let (vfs, archived) = (Arc::new(MemoryVfs::new()), cluster.index());
        let (warnings, samples) = Default::default();
        Self { cluster, store, cipher: None, vfs, warnings, number, samples, archived }
    }

    /// Returns an archive with a base at revision 1 and three chunks, which end at revisions 4, 7 and 10.
    pub(super) fn with_three_chunks() -> (Self, [String; 3]) {
        let mut fixture = Self::new();
        fixture.base();
        let chunks = [(); 3].map(|()| fixture.puts(3));
        (fixture, chunks)
    }

    /// Adds what a leader records when it begins this timeline after that of `earlier`.
    pub(super) fn record_start(&self, earlier: &Self, is_ahead: bool) {
        let head: Head = records::read(&*self.store, &layout::head(earlier.number)).unwrap().unwrap();
        let earlier = vec![Earlier { timeline_id: head.timeline_id, end: head.mark, is_ahead }];
        let path = layout::timeline(self.number);
        let timeline: Timeline = records::read(&*self.store, &path).unwrap().unwrap();
        let start = Some(Start { mark: Mark { revision: 1, ..Mark::default() }, earlier, ..Start::default() });
        self.store.put(&path, records::encode(&Timeline { start, ..timeline })).unwrap();
    }

    /// Advances the clock by a second, and samples the state.
    pub(super) fn mark(&mut self) -> Mark {
        self.cluster.advance(1_000);
        self.store.set_now_ms(self.cluster.now_ms());
        let state = self.cluster.export();
        let mark = Mark { index: state.applied_index, revision: state.view.revision(), time_ms: self.cluster.now_ms() };
        self.samples.entry(mark.index).or_insert((mark, state));
        mark
    }

    /// Uploads a base and returns the path of its snapshot.
    pub(super) fn base(&mut self) -> String {
        self.base_with(Label::default())
    }

    pub(super) fn base_with(&mut self, label: Label) -> String {
        let label = Label { time_ms: self.mark().time_ms, etcd_flags: EtcdFlags::DEFAULT, ..label };
        let (timeline, state) = ((self.number, Hex(self.number.into())), self.cluster.export());
        let base = base::write(&*self.store, self.cipher.as_deref(), timeline, &state, label, &mut || Ok(())).unwrap();
        base.name.path(self.number, &base.manifest.snapshot.name)
    }

    /// Writes and samples `count` revisions, and archives them as one chunk.
    pub(super) fn puts(&mut self, count: u64) -> String {
        for _ in 0..count {
            self.cluster.put(&format!("key{}", self.cluster.index() % 4), self.cluster.index().to_string());
            self.mark();
        }
        self.flush()
    }

    /// Archives the new entries and writes the head. Returns the chunk's path.
    pub(super) fn flush(&mut self) -> String {
        if !self.samples.contains_key(&self.cluster.index()) {
            self.mark();
        }
        let path = self.chunk(self.archived + 1, self.cluster.index(), |_, _| {});
        self.archived = self.cluster.index();
        self.head(self.samples[&self.archived].0);
        path
    }

    pub(super) fn head(&self, mark: Mark) {
        let head = Head { timeline_id: Hex(self.number.into()), mark, restorable: true, ..Head::default() };
        self.store.put(&layout::head(self.number), records::encode(&head)).unwrap();
    }

    /// Uploads a chunk with a valid checksum, after `change` has seen its header and encoded entries.
    pub(super) fn chunk(&self, first: u64, last: u64, change: impl Fn(&mut Header, &mut [Vec<u8>])) -> String {
        let entries = self.cluster.lock().wal.reader().read(first, last + 1, usize::MAX).unwrap();
        let mut entries: Vec<_> = entries.into_iter().map(|entry| entry.data.to_vec()).collect();
        let mut header = Header {
            timeline_id: Hex(self.number.into()),
            first,
            last,
            marks: self.samples.range(first..=last).map(|(_, (mark, _))| *mark).collect(),
            hash: self.samples.get(&last).map(|(_, state)| state.hash.into()),
            epoch: None,
            coarse: Vec::new(),
            next_mark: self.samples.range(last..).next().map(|(index, _)| *index).filter(|index| *index > last),
            written_ms: Some(self.cluster.now_ms()),
            jumped_ms: None,
            recipients: self.cipher.as_deref().map(Cipher::recipients).unwrap_or_default(),
        };
        change(&mut header, &mut entries);
        let (_, data) = chunk::encode(self.cipher.as_deref(), &mut |out| {
            entries.iter().try_for_each(|entry| chunk::write_entry(out, entry)).map(|()| header.clone())
        })
        .unwrap();
        let (_, (Mark { revision, time_ms, .. }, _)) = self.samples.range(..=last).next_back().unwrap();
        let path = ChunkName { first, last, revision: *revision, time_ms: *time_ms }.path(self.number);
        self.store.put(&path, data).unwrap();
        path
    }

    /// Flips a bit in the middle of an object.
    pub(super) fn corrupt(&self, path: &str) {
        self.store.damage(path, |data| {
            let middle = data.len() / 2;
            data[middle] ^= 1;
        });
    }

    pub(super) fn reader(&self) -> Reader<'_> {
        Reader {
            store: &*self.store,
            cipher: self.cipher.as_deref(),
            vfs: self.vfs.clone(),
            scratch: Path::new(SCRATCH),
            log: RevLogOptions { segment_bytes: 4 << 10 },
            observer: self,
        }
    }

    /// Restores a target, and checks that no scratch file remains.
    pub(super) fn restore_from(&self, timeline: Option<u32>, target: Target) -> Result<Restored, Error> {
        self.warnings.take();
        let restored = restore::restore(&self.reader(), &Archive::load(&*self.store)?, timeline, target);
        assert_eq!(self.vfs.list(Path::new(SCRATCH)).unwrap_or_default(), [""; 0]);
        restored
    }

    /// Restores a target, and checks that its snapshot is the cluster's at the same index. Returns its mark.
    #[track_caller]
    pub(super) fn restore(&self, target: Target) -> Mark {
        let Restored { state, time_ms, .. } = self.restore_from(None, target).unwrap();
        let (_, expected) = &self.samples[&state.applied_index];
        assert!(snapshot_of(&state) == snapshot_of(expected), "the snapshot of {target} differs");
        assert_eq!(state.outline, expected.outline);
        Mark { index: state.applied_index, revision: state.view.revision(), time_ms }
    }

    /// Checks that a restore fails with all of these phrases, and that every revision it suggests can be restored.
    #[track_caller]
    pub(super) fn assert_fails(&self, target: Target, phrases: &[&str]) {
        let error = self.restore_from(None, target).unwrap_err().to_string();
        assert!(phrases.iter().all(|phrase| error.contains(phrase)), "{error}");
        for rest in error.split("(use --to-revision ").skip(1) {
            let revision = rest.split(')').next().unwrap().parse().unwrap();
            assert_eq!(self.restore(Target::Revision(revision)).revision, revision);
        }
    }

    #[track_caller]
    pub(super) fn assert_warned(&self, phrase: &str) {
        let warnings = self.warnings.borrow();
        assert!(warnings.iter().any(|warning| warning.contains(phrase)), "{warnings:?}");
    }

    pub(super) fn verify(&self) -> Verified {
        let archive = Archive::load(&*self.store).unwrap();
        restore::verify(&self.reader(), &archive, &archive.select(Some(self.number)).unwrap()[0]).unwrap()
    }

    /// Checks that verification finds one problem per item, with all of the item's phrases.
    #[track_caller]
    pub(super) fn assert_problems(&self, expected: &[&[&str]]) {
        let problems = self.verify().problems;
        let matches = |(problem, phrases): (&String, &&[&str])| phrases.iter().all(|phrase| problem.contains(phrase));
        assert!(problems.len() == expected.len() && problems.iter().zip(expected).all(matches), "{problems:#?}");
    }
}

pub(super) fn snapshot_of(state: &StateExport) -> Vec<u8> {
    let mut file = Vec::new();
    snapshot::write(state, &mut file, &mut |_| Ok(())).unwrap();
    file
}
