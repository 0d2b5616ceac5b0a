//! Decides whether another log in the same timeline had diverged from a state.
//!
//! A cluster and its copy can both write to a timeline until they notice each other. The archive does not show which of
//! them is the original, so a restore stops at the last state that they share.

use cetera_state::State;

use super::base;
use super::reader::{Reader, is_damage};
use crate::catalog::{self, Base, Catalog};
use crate::chunk::Chunk;
use crate::layout::{self, ChunkName};
use crate::records::{Epoch, Hex, Mark};
use crate::{Error, Store};

/// An object that is this much older than a base no longer disputes it, because its cluster had left the timeline long
/// before. A leader reviews the whole timeline at least this often.
const SETTLED_MS: u64 = 600_000;

/// An object that shows which log its writer had.
#[derive(Clone)]
struct Witness {
    path: String,
    index: u64,
    epoch: Epoch,
}

/// The objects that could dispute a base, or a state that was replayed from it. The replay compares the later chunks.
#[derive(Clone, Default)]
pub(super) struct Witnesses {
    /// The latest object of each epoch.
    objects: Vec<Witness>,
    /// The state's epoch at the last comparison.
    compared: Option<Epoch>,
}

/// Imports a base, unless another log had diverged from it. `refused` collects the epochs of such bases, which are more
/// than their manifests name.
pub(super) fn import(
    reader: &Reader,
    catalog: &Catalog,
    base: &Base,
    refused: &mut Witnesses,
) -> Result<(State, Witnesses), Error> {
    let state = base::import(reader, catalog.number, base)?;
    let (path, mut witnesses) = (base.name.path(catalog.number, layout::MANIFEST), refused.clone());
    witnesses.read(reader.store, catalog, base.manifest.mark)?;
    witnesses.check(&state, &path).inspect_err(|_| {
        let mut last = base.name.index;
        for epoch in state.epochs().through(last).iter().rev() {
            refused.add(path.clone(), last, Some(Epoch::from(*epoch)));
            last = epoch.first_index.saturating_sub(1);
        }
    })?;
    Ok((state, witnesses))
}

impl Witnesses {
    fn read(&mut self, store: &dyn Store, catalog: &Catalog, base: Mark) -> Result<(), Error> {
        let number = catalog.number;
        let is_recent = |mark: Mark| mark.time_ms.saturating_add(SETTLED_MS) >= base.time_ms;
        if let Some(head) = &catalog.head {
            self.add(catalog.head_path.clone(), head.mark.index, head.epoch);
        }
        for Base { name, manifest } in catalog.bases.iter().filter(|it| is_recent(it.manifest.mark)) {
            self.add(name.path(number, layout::MANIFEST), name.index, manifest.epoch);
        }
        let names = catalog.chunks.iter().map(|(name, _)| *name);
        let chunks: Vec<ChunkName> = names.take_while(|name| name.first <= base.index + 1).collect();
        let chunks: Vec<_> = catalog::overlaps(&chunks).collect();
        // Only a request tells two logs apart, so the chunks before the base are read back to a term that has one.
        let mut lacks_request = true;
        for (name, overlaps) in chunks.into_iter().rev() {
            let is_earlier = name.last <= base.index;
            if is_earlier && !(is_recent(name.end()) && (overlaps || lacks_request)) {
                continue;
            }
            let epoch = match Chunk::read(store, (number, catalog.timeline.id), name) {
                Ok(chunk) => chunk.header.epoch,
                Err(error) if is_damage(&error) => None,
                Err(error) => return Err(error),
            };
            lacks_request &= !is_earlier || epoch.is_some_and(|it| it.mark.0 == 0 || it.first_index == name.last);
            self.add(name.path(number), name.last, epoch);
        }
        Ok(())
    }

    fn add(&mut self, path: String, index: u64, epoch: Option<Epoch>) {
        let Some(mut epoch) = epoch else { return };
        // An object that ends at the start of a term does not contain the term's first request.
        if index == epoch.first_index {
            epoch.mark = Hex(0);
        }
        self.objects.retain(|it| it.epoch != epoch || it.index >= index);
        if self.objects.iter().all(|it| it.epoch != epoch) {
            self.objects.push(Witness { path, index, epoch });
        }
    }

    /// Fails if an object comes from a log that had diverged from `state`, whose last entry came from `source`. A replay
    /// must call this after every entry.
    pub(super) fn check(&mut self, state: &State, source: &str) -> Result<(), Error> {
        let (epochs, applied) = (state.epochs(), state.applied_index());
        let current = epochs.current().map(Epoch::from);
        // The answer changes only when either log enters another epoch.
        let has_changed = std::mem::replace(&mut self.compared, current) != current;
        let mut due = self.objects.iter().filter(|it| has_changed || it.epoch.first_index == applied);
        match due.find(|it| epochs.contradict(applied, &it.epoch.into(), it.index)) {
            Some(other) => Err(Error::Forked { one: source.to_owned(), other: other.path.clone() }),
            None => Ok(()),
        }
    }
}
