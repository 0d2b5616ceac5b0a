//! Simulates a directory. Only `sync_dir` makes its entries durable. Until then, a crash may lose or keep each change,
//! but keeps one only if it also keeps the earlier changes to the same names.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex, PoisonError},
};

use cetera_rng::Rng;

use super::file::FileState;

pub(super) type FileRef = Arc<Mutex<FileState>>;
pub(super) type DirRef = Arc<Mutex<DirState>>;

#[derive(Clone)]
pub(super) enum Node {
    File(FileRef),
    Dir(DirRef),
}

/// Entries that are set, or removed if `None`, in one atomic step.
type Change = Vec<(String, Option<Node>)>;

#[derive(Default)]
pub(super) struct DirState {
    pub(super) entries: BTreeMap<String, Node>,
    durable: BTreeMap<String, Node>,
    pending: Vec<Change>,
}

impl DirState {
    pub(super) fn change(&mut self, change: Change) {
        apply(&mut self.entries, &change);
        self.pending.push(change);
    }

    pub(super) fn sync(&mut self) {
        for change in std::mem::take(&mut self.pending) {
            apply(&mut self.durable, &change);
        }
    }

    /// Returns a recursive copy of the directory as a power failure could leave it.
    pub(super) fn crashed(&self, rng: &mut Rng, done: &mut CrashedFiles) -> DirState {
        let mut names = self.durable.clone();
        let bias = rng.below(4);
        let mut lost = BTreeSet::new();
        for change in &self.pending {
            let coin = match bias {
                0 => false,
                1 => true,
                _ => rng.coin(),
            };
            if coin && change.iter().all(|(name, _)| !lost.contains(name)) {
                apply(&mut names, change);
            } else {
                lost.extend(change.iter().map(|(name, _)| name));
            }
        }
        let entries: BTreeMap<String, Node> =
            names.into_iter().map(|(name, node)| (name, crashed_node(&node, rng, done))).collect();
        DirState { durable: entries.clone(), entries, pending: Vec::new() }
    }

    /// Collects the identity and length of each file in this tree.
    pub(super) fn lengths(&self, files: &mut Vec<(*const Mutex<FileState>, u64)>) {
        for node in self.entries.values() {
            match node {
                Node::File(file) => files.push((Arc::as_ptr(file), lock(file).volatile.len())),
                Node::Dir(dir) => lock(dir).lengths(files),
            }
        }
    }
}

/// The files visited so far, so that hard links still share one file after a crash.
pub(super) type CrashedFiles = BTreeMap<*const Mutex<FileState>, FileRef>;

fn crashed_node(node: &Node, rng: &mut Rng, done: &mut CrashedFiles) -> Node {
    match node {
        Node::Dir(dir) => Node::Dir(Arc::new(Mutex::new(lock(dir).crashed(rng, done)))),
        Node::File(file) => {
            let new = done.entry(Arc::as_ptr(file)).or_insert_with(|| Arc::new(Mutex::new(lock(file).crashed(rng))));
            Node::File(new.clone())
        }
    }
}

fn apply(names: &mut BTreeMap<String, Node>, change: &Change) {
    for (name, node) in change {
        match node {
            Some(node) => names.insert(name.clone(), node.clone()),
            None => names.remove(name),
        };
    }
}

/// Locks `mutex`, ignoring poisoning: a test that panics under a lock has already failed, and the data is still valid.
pub(super) fn lock<T>(mutex: &Mutex<T>) -> std::sync::MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
