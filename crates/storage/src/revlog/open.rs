//! Creates a new revision log, or opens an existing one from a checkpoint's manifest.

use std::{
    io,
    path::Path,
    sync::{Arc, Weak, atomic::AtomicU32},
};

use super::{
    Active, Compression, Encoder, LogError, LogManifest, Pending, RevLog, RevLogOptions, SparseCursor, SyncState,
    record::RECORD_HEADER,
    segment::{self, SEGMENT_HEADER, Segment},
    table::Table,
};
use crate::vfs::Vfs;

pub(crate) fn create(vfs: Arc<dyn Vfs>, dir: &Path, options: RevLogOptions) -> Result<RevLog, LogError> {
    let dir_name = dir.display().to_string();
    make_dir(&*vfs, dir)?;
    let names = vfs.list(dir).map_err(LogError::io(&dir_name, "list"))?;
    if let Some(file) = names.into_iter().find(|name| segment::parse_name(name).is_some()) {
        return Err(LogError::NotEmpty { file });
    }
    open(vfs, dir, options, &LogManifest::default())
}

pub(crate) fn open(
    vfs: Arc<dyn Vfs>,
    dir: &Path,
    options: RevLogOptions,
    manifest: &LogManifest,
) -> Result<RevLog, LogError> {
    let log = load(vfs, dir, options, manifest, true)?;
    // Remove files only after all listed segments have opened, so that a failed open removes nothing.
    remove_unnamed(&*log.vfs, dir, manifest)?;
    Ok(log)
}

impl RevLog {
    /// Like [`RevLog::open`], but keeps the records after the manifest's end. The log must only be read.
    pub fn inspect(
        vfs: Arc<dyn Vfs>,
        dir: &Path,
        options: RevLogOptions,
        manifest: &LogManifest,
    ) -> Result<RevLog, LogError> {
        load(vfs, dir, options, manifest, false)
    }
}

fn load(
    vfs: Arc<dyn Vfs>,
    dir: &Path,
    options: RevLogOptions,
    manifest: &LogManifest,
    truncates: bool,
) -> Result<RevLog, LogError> {
    assert!(
        options.segment_bytes > SEGMENT_HEADER + RECORD_HEADER as u64 && options.segment_bytes <= 1 << 30,
        "invalid segment size: {} bytes",
        options.segment_bytes
    );
    manifest.check()?;
    let mut segments = Vec::with_capacity(manifest.segments.len());
    for (at, info) in manifest.segments.iter().enumerate() {
        let active = (truncates && at + 1 == manifest.segments.len()).then_some(options.segment_bytes);
        segments.push(Arc::new(Segment::open(&*vfs, dir, info, active)?));
    }
    let active = segments.last().filter(|_| truncates).map(|last| Active {
        id: last.id,
        position: last.end(),
        limit: last.length,
    });
    let last = manifest.last().unwrap_or_default();
    Ok(RevLog {
        vfs,
        dir: dir.to_owned(),
        options,
        table: Arc::new(Table::new(segments, Vec::new())),
        sync: Arc::new(SyncState::default()),
        pending: Pending::default(),
        sparse: SparseCursor::default(),
        active,
        next_id: Arc::new(AtomicU32::new(manifest.next_id)),
        appended: last,
        flushed: last,
        generation: manifest.generation,
        retired: Vec::new(),
        unlinked: Vec::new(),
        planned: Weak::new(),
        relocating: false,
        is_low_on_space: false,
        retired_allowance: 0,
        allowance: super::Allowance { copy_bytes: u64::MAX, garbage_bytes: options.segment_bytes / 2 },
        appended_bytes: 0,
        tombstone_bytes: 0,
        planned_bytes: 0,
        deferred: None,
        burst_bytes: 0,
        compression: Compression::default(),
        encoder: Encoder::default(),
        live_bytes: manifest.segments.iter().map(|segment| segment.live_bytes).sum(),
        futile: None,
        is_stand_in: false,
    })
}

/// Removes the segments that the manifest does not list. Ignores other files in the directory.
fn remove_unnamed(vfs: &dyn Vfs, dir: &Path, manifest: &LogManifest) -> Result<(), LogError> {
    let dir_name = dir.display().to_string();
    let names = match vfs.list(dir) {
        Ok(names) => names,
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            make_dir(vfs, dir)?;
            Vec::new()
        }
        Err(error) => return Err(LogError::io(&dir_name, "list")(error)),
    };
    for name in names.iter().filter(|name| segment::parse_name(name).is_some_and(|id| !manifest.names(id))) {
        vfs.remove(&dir.join(name)).map_err(LogError::io(name, "remove"))?;
    }
    // No sync is needed: if a file reappears after a power failure, the next open removes it again.
    Ok(())
}

/// Creates the log's directory and syncs its parent, because checkpoints will depend on the directory's contents.
fn make_dir(vfs: &dyn Vfs, dir: &Path) -> Result<(), LogError> {
    let name = dir.display().to_string();
    vfs.create_dir_all(dir).map_err(LogError::io(&name, "create directory"))?;
    match dir.parent().filter(|parent| !parent.as_os_str().is_empty()) {
        Some(parent) => vfs.sync_dir(parent).map_err(LogError::io(&name, "sync the parent directory of")),
        None => Ok(()),
    }
}
