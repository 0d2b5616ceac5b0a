//! Deletes the bases and chunks that the retention window no longer needs.
//!
//! A cleanup keeps one intact base that is at least a window old, and everything after it. Every restorable point in
//! the window therefore stays restorable, and so does the latest point, however old it is. Two members can prune at
//! once, even from stale catalogs, because each deletes only what precedes a base that it has just read back. An object's
//! absence from a listing never causes a deletion.

use std::io::{self, BufRead, BufReader};

use crate::catalog::{Base, Catalog};
use crate::codec::read_error;
use crate::layout::{self, BaseName};
use crate::records::{self, File, Manifest, Mark};
use crate::store::{Object, StoreErrorKind};
use crate::{Error, Store};

/// A base without a manifest is abandoned when none of its files was written for this long. No upload takes a day.
const ABANDONED_MS: u64 = 24 * 60 * 60 * 1000;
/// The files of a base, other than its manifest. Any other file in its directory is not ours to delete.
const FILES: [&str; 4] = ["snapshot.db.zst", "snapshot.db.zst.age", "tables.zst", "tables.zst.age"];

/// The outcome of a cleanup.
#[derive(Debug, Default)]
pub(crate) struct Pruned {
    /// The base that now starts the timeline, if the cleanup deleted what preceded it.
    pub kept: Option<Mark>,
    /// The number of manifests and chunks deleted, and the size of all deleted objects.
    pub bases: u64,
    pub chunks: u64,
    pub bytes: u64,
    /// The bases that failed [`check_base`], and why. The cleanup did not rely on them.
    pub damaged: Vec<(BaseName, Error)>,
}

/// Deletes what the timeline in `catalog` does not need for the last `window_ms`. A window of 0 keeps everything.
///
/// If the cleanup fails or the process crashes, the archive remains valid and the next cleanup finishes the job.
pub(crate) fn prune(store: &dyn Store, catalog: &Catalog, now_ms: u64, window_ms: u64) -> Result<Pruned, Error> {
    let mut cleanup = Cleanup { store, catalog, now_ms, pruned: Pruned::default() };
    if window_ms > 0 {
        cleanup.delete_expired(window_ms)?;
        cleanup.delete_abandoned()?;
        cleanup.delete_heads(window_ms)?;
    }
    Ok(cleanup.pruned)
}

/// Reads both files of a base back, and compares their sizes and checksums with its manifest. This needs no key.
///
/// A missing or damaged file is [`Error::Corrupt`]. Other errors say nothing about the base.
pub(crate) fn check_base(store: &dyn Store, timeline: u32, base: &Base) -> Result<(), Error> {
    let files = [&base.manifest.tables, &base.manifest.snapshot];
    files.into_iter().try_for_each(|file| check_file(store, &base.name.path(timeline, &file.name), file))
}

fn check_file(store: &dyn Store, path: &str, file: &File) -> Result<(), Error> {
    let input = match store.read(path) {
        Err(error) if error.kind == StoreErrorKind::NotFound => return Err(Error::corrupt(path, "it is missing")),
        input => input?,
    };
    let (bytes, sum) =
        checksum(BufReader::with_capacity(128 << 10, input)).map_err(|error| read_error(path, &error))?;
    if bytes != file.bytes {
        return Err(Error::corrupt(path, format_args!("it has {bytes} bytes instead of {}", file.bytes)));
    }
    if sum != file.crc32c {
        return Err(Error::corrupt(path, "checksum mismatch"));
    }
    Ok(())
}

fn checksum(mut input: impl BufRead) -> io::Result<(u64, u32)> {
    let (mut bytes, mut sum) = (0, 0);
    loop {
        let data = input.fill_buf()?;
        let len = data.len();
        if len == 0 {
            return Ok((bytes, sum));
        }
        (bytes, sum) = (bytes + len as u64, crc32c::crc32c_append(sum, data));
        input.consume(len);
    }
}

struct Cleanup<'a> {
    store: &'a dyn Store,
    catalog: &'a Catalog,
    now_ms: u64,
    pruned: Pruned,
}

impl<'a> Cleanup<'a> {
    fn delete_expired(&mut self, window_ms: u64) -> Result<(), Error> {
        let catalog = self.catalog;
        let first_base = self.files().map(|(name, ..)| name.index).min().unwrap_or(u64::MAX);
        let first_chunk = catalog.chunks.iter().map(|(name, _)| name.last).min().unwrap_or(u64::MAX);
        let frees_space = |base: &Base| first_base < base.name.index || first_chunk <= base.name.index;
        let manifests = self.files().filter(|(_, file, _)| *file == layout::MANIFEST);
        let mut time_ms = 0;
        let old = manifests.filter_map(|(name, _, object)| {
            let base = catalog.bases.iter().find(|base| base.name == name)?;
            // A base is no older than the ones before it, even if the clock was behind when it was taken.
            time_ms = Some(base.manifest.mark.time_ms).filter(|own| *own <= self.now_ms)?.max(time_ms);
            (frees_space(base) && self.is_old(time_ms, object, window_ms)).then_some(base)
        });
        let Some(kept) = self.newest_intact(old.collect())? else { return Ok(()) };
        // A base at the same index stays, because another member may have chosen to keep that one.
        let older = self.files().filter(|(name, ..)| name.index < kept.index);
        let (manifests, files): (Vec<_>, Vec<_>) = older.partition(|(_, file, _)| *file == layout::MANIFEST);
        // All manifests go first, oldest first, so that no listed base ever lacks its files or the log after it.
        let mut names: Vec<_> = manifests.iter().chain(&files).map(|(name, ..)| *name).collect();
        names.sort_unstable();
        names.dedup();
        for name in names {
            let listed = manifests.iter().find(|it| it.0 == name);
            self.delete(&name.path(catalog.number, layout::MANIFEST), listed.map_or(0, |(.., it)| it.bytes))?;
        }
        for (.., object) in &files {
            self.delete(&object.path, object.bytes)?;
        }
        for (name, bytes) in catalog.chunks.iter().filter(|(name, _)| name.last <= kept.index) {
            self.delete(&name.path(catalog.number), *bytes)?;
            self.pruned.chunks += 1;
        }
        (self.pruned.kept, self.pruned.bases) = (Some(kept), manifests.len() as u64);
        Ok(())
    }

    /// Deletes the files of unfinished bases, once an intact base supersedes them. Until then they may be the last
    /// copy: etcd's tools can restore a snapshot that has lost its manifest.
    fn delete_abandoned(&mut self) -> Result<(), Error> {
        let is_abandoned = |base: BaseName| {
            let mut files = self.files().filter(|(name, ..)| *name == base);
            files.all(|(_, file, it)| file != layout::MANIFEST && self.is_old(it.modified_ms, it, ABANDONED_MS))
        };
        let start = self.pruned.kept.map_or(0, |kept| kept.index);
        let files: Vec<_> = self.files().filter(|(name, ..)| name.index >= start && is_abandoned(*name)).collect();
        let Some((first, ..)) = files.first() else { return Ok(()) };
        let later = self.catalog.bases.iter().filter(|base| base.name.index >= first.index);
        let Some(intact) = self.newest_intact(later.collect())? else { return Ok(()) };
        for (name, _, object) in files.iter().filter(|(name, ..)| name.index <= intact.index) {
            // The listing may have omitted the manifest.
            match self.store.read(&name.path(self.catalog.number, layout::MANIFEST)) {
                Err(error) if error.kind == StoreErrorKind::NotFound => self.delete(&object.path, object.bytes)?,
                read => drop(read?),
            }
        }
        Ok(())
    }

    /// Deletes the numbered heads that are older than the window, except for the newest.
    fn delete_heads(&mut self, window_ms: u64) -> Result<(), Error> {
        for head in self.catalog.heads.iter().rev().skip(1) {
            if self.is_old(head.modified_ms, head, window_ms) {
                self.delete(&head.path, head.bytes)?;
            }
        }
        Ok(())
    }

    /// Returns the mark of the last of `bases` that can be read back.
    fn newest_intact(&mut self, bases: Vec<&Base>) -> Result<Option<Mark>, Error> {
        for base in bases.into_iter().rev() {
            if self.pruned.damaged.iter().any(|(name, _)| *name == base.name) {
                continue;
            }
            let checked = check_base(self.store, self.catalog.number, base);
            // The catalog may be stale. A base that another member has pruned is not damaged.
            let manifest = base.name.path(self.catalog.number, layout::MANIFEST);
            match (checked, records::read::<Manifest>(self.store, &manifest)) {
                (_, Ok(None)) => {}
                (Ok(()), Ok(Some(_))) => return Ok(Some(base.manifest.mark)),
                (_, Err(error)) | (Err(error), _) => match error {
                    Error::Corrupt { .. } => self.pruned.damaged.push((base.name, error)),
                    _ => return Err(error),
                },
            }
        }
        Ok(None)
    }

    /// Returns whether `age_ms` has passed since `time_ms` by the member's clock, and also since `object` was written
    /// by the store's clock. One clock that jumps forward therefore expires nothing early.
    fn is_old(&self, time_ms: u64, object: &Object, age_ms: u64) -> bool {
        let by_store = self.catalog.modified_ms.saturating_sub(object.modified_ms);
        self.now_ms.saturating_sub(time_ms).min(by_store) >= age_ms
    }

    /// Returns the files of all bases in ascending order of index, with their file names.
    fn files(&self) -> impl Iterator<Item = (BaseName, &'a str, &'a Object)> + use<'a> {
        let number = self.catalog.number;
        self.catalog.base_files.iter().filter_map(move |(name, object)| {
            let (_, file) = BaseName::parse(number, &object.path)?;
            (file == layout::MANIFEST || FILES.contains(&file)).then_some((*name, file, object))
        })
    }

    fn delete(&mut self, path: &str, bytes: u64) -> Result<(), Error> {
        self.store.delete(path)?;
        self.pruned.bytes += bytes;
        Ok(())
    }
}
