//! Decides whether another log in the same timeline had diverged from a state.
//!
//! A cluster and its copy can both write to a timeline until they notice each other. The archive does not show which of
//! them is the original, so a restore stops at the last state that they share.

use std::collections::BTreeMap;

use cetera_state::{Epochs, State};

use super::base;
use super::reader::{Reader, is_damage};
use crate::catalog::{self, Base, Catalog};
use crate::chunk::Chunk;
use crate::layout::{self, ChunkName};
use crate::records::{Epoch, Hex, Mark};
use crate::{Error, Store};

/// An object that is this much older than a base does not dispute it. A leader reviews the whole timeline at least
/// this often, and leaves one that has forked.
const SETTLED_MS: u64 = 600_000;
/// Two logs can meet without a seam if objects were lost. At the default interval, this many chunks cover four times
/// the period for which two clusters can share a timeline.
const CHUNKS_BEFORE_BASE: usize = 16;

/// An object that shows which log its writer had.
#[derive(Clone)]
struct Witness {
    path: String,
    index: u64,
    epoch: Epoch,
}

/// The objects that could dispute a base, or a state that was replayed from it.
#[derive(Clone, Default)]
pub(super) struct Witnesses {
    /// The latest object of each epoch.
    objects: Vec<Witness>,
    /// The state's epoch at the last comparison.
    compared: Option<Epoch>,
}

/// Imports the bases of one timeline, and remembers what it has learned about its logs.
#[derive(Default)]
pub(super) struct Importer {
    /// The epochs of the refused bases, which are more than their manifests name.
    refused: Witnesses,
    /// The epochs of the chunks that have been read.
    chunks: BTreeMap<ChunkName, Option<Epoch>>,
}

impl Importer {
    /// Imports a base, unless another log had diverged from it.
    pub(super) fn import(
        &mut self,
        reader: &Reader,
        catalog: &Catalog,
        base: &Base,
    ) -> Result<(State, Witnesses), Error> {
        let state = base::import(reader, catalog.number, base)?;
        let path = base.name.path(catalog.number, layout::MANIFEST);
        let mut witnesses = self.witnesses(reader.store, catalog, base.manifest.mark)?;
        witnesses.check(&state, &path).inspect_err(|_| {
            let mut last = base.name.index;
            for epoch in state.epochs().through(last).iter().rev() {
                self.refused.add(path.clone(), last, Some(Epoch::from(*epoch)));
                last = epoch.first_index.saturating_sub(1);
            }
        })?;
        Ok((state, witnesses))
    }

    fn witnesses(&mut self, store: &dyn Store, catalog: &Catalog, base: Mark) -> Result<Witnesses, Error> {
        let (number, mut witnesses) = (catalog.number, self.refused.clone());
        let is_recent = |mark: Mark| mark.time_ms.saturating_add(SETTLED_MS) >= base.time_ms;
        if let Some(head) = &catalog.head {
            witnesses.add(catalog.head_path.clone(), head.mark.index, head.epoch);
        }
        for Base { name, manifest } in catalog.bases.iter().filter(|it| is_recent(it.manifest.mark)) {
            witnesses.add(name.path(number, layout::MANIFEST), name.index, manifest.epoch);
        }
        let names: Vec<_> = catalog.chunks.iter().map(|(name, _)| *name).collect();
        let through_base = names.partition_point(|name| name.first <= base.index + 1);
        let beside_base = through_base.saturating_sub(CHUNKS_BEFORE_BASE)..through_base;
        for (position, (name, is_seam)) in catalog::seams(&names).enumerate() {
            if (is_seam || beside_base.contains(&position)) && (name.last > base.index || is_recent(name.end())) {
                witnesses.add(name.path(number), name.last, self.epoch_of(store, catalog, name)?);
            }
        }
        Ok(witnesses)
    }

    fn epoch_of(&mut self, store: &dyn Store, catalog: &Catalog, name: ChunkName) -> Result<Option<Epoch>, Error> {
        if let Some(epoch) = self.chunks.get(&name) {
            return Ok(*epoch);
        }
        let epoch = match Chunk::read(store, (catalog.number, catalog.timeline.id), name) {
            Ok(chunk) => chunk.header.epoch,
            Err(error) if is_damage(&error) => None,
            Err(error) => return Err(error),
        };
        self.chunks.insert(name, epoch);
        Ok(epoch)
    }
}

/// Describes a fork that the records of a timeline show, without importing a base. The timeline's windows ignore it.
pub fn find_fork(store: &dyn Store, catalog: &Catalog) -> Result<Option<Error>, Error> {
    let mut importer = Importer::default();
    let mut witnesses = importer.witnesses(store, catalog, Mark::default())?;
    for Base { name: base, .. } in &catalog.bases {
        let beside = catalog.chunks.iter().map(|(name, _)| *name).filter(|it| it.first <= base.index + 1);
        for name in beside.filter(|it| it.last >= base.index) {
            witnesses.add(name.path(catalog.number), name.last, importer.epoch_of(store, catalog, name)?);
        }
    }
    let objects = witnesses.objects;
    Ok(objects.iter().find_map(|one| {
        let epochs = Epochs::only(one.epoch.into());
        let other = objects.iter().find(|it| epochs.contradict(one.index, &it.epoch.into(), it.index))?;
        let fork = Error::Forked { one: one.path.clone(), other: other.path.clone() };
        Some(Error::other(format!(
            "only the points of timeline {} before a fork can be restored: {fork}",
            catalog.number
        )))
    }))
}

impl Witnesses {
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
