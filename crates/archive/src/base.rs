//! Uploads a base: the snapshot, the exact state tables, and finally the manifest that makes the base complete.

use std::io::{self, Write};

use cetera_mvcc::WriteError;
use cetera_state::{EtcdFlags, StateExport};

use crate::catalog::Base;
use crate::layout::{self, BaseName};
use crate::records::{self, Epoch, File, Hex, Manifest, Mark, REWINDS_MAX, Rewind};
use crate::store::{StoreError, Upload};
use crate::{Cipher, Error, Store, codec, snapshot};

/// The facts about a base that its export lacks.
#[derive(Copy, Clone, Debug, Default)]
pub struct Label {
    /// A random number. See [`BaseName`].
    pub id: u64,
    /// The time and the cluster's feature level, both read after the export.
    pub time_ms: u64,
    pub feature_level: u64,
    /// See [`crate::chunk::Header::jumped_ms`].
    pub jumped_ms: u64,
    /// See [`Manifest::rewinds`].
    pub rewinds: [Option<Rewind>; REWINDS_MAX],
    /// The member's flags.
    pub etcd_flags: EtcdFlags,
}

/// Uploads `state` to the timeline with this number and ID.
///
/// `progress` is called regularly, and cancels the upload by returning an error. A failed upload may leave files without
/// a manifest; see [`discard`].
pub fn write(
    store: &dyn Store,
    cipher: Option<&dyn Cipher>,
    (timeline, timeline_id): (u32, Hex),
    state: &StateExport,
    Label { id, time_ms, feature_level, jumped_ms, rewinds, etcd_flags }: Label,
    progress: &mut dyn FnMut() -> io::Result<()>,
) -> Result<Base, Error> {
    let name = BaseName { index: state.applied_index, id };
    let upload = |file: &str, fill: &mut dyn FnMut(&mut dyn Write) -> io::Result<u64>| {
        let file = if cipher.is_some() { format!("{file}.age") } else { file.to_owned() };
        let path = name.path(timeline, &file);
        let (mut out, mut raw_bytes) = (Measured { upload: store.upload(&path)?, bytes: 0, crc32c: 0 }, 0);
        codec::encode(cipher, &mut out, &mut |out| fill(out).map(|bytes| raw_bytes = bytes))
            .map_err(|error| upload_error(&path, &error))?;
        out.upload.finish()?;
        Ok::<_, Error>(File { name: file, bytes: out.bytes, crc32c: out.crc32c, raw_bytes })
    };
    let manifest = Manifest {
        timeline_id,
        mark: Mark { index: state.applied_index, revision: state.view.revision(), time_ms },
        jumped_ms: Some(jumped_ms).filter(|ms| *ms > 0),
        rewinds: rewinds.into_iter().flatten().collect(),
        term: state.applied_term,
        epoch: Epoch::at(&state.epochs, state.applied_index),
        feature_level,
        hash: state.hash.into(),
        outline: Hex(state.outline),
        max_learners: etcd_flags.max_learners.unwrap_or_default(),
        lease_ttl_min: etcd_flags.lease_ttl_min,
        recipients: cipher.map(Cipher::recipients).unwrap_or_default(),
        snapshot: upload("snapshot.db.zst", &mut |out| snapshot::write(state, out, &mut |_| progress()))?,
        tables: upload("tables.zst", &mut |out| write_tables(state, out))?,
    };
    store.put(&name.path(timeline, layout::MANIFEST), records::encode(&manifest))?;
    Ok(Base { name, manifest })
}

/// Deletes the files of a failed upload, unless it completed after all, so that retries cannot fill the store. The
/// member still has the state. If this fails, retention deletes the files later.
pub fn discard(store: &dyn Store, timeline: u32, name: BaseName) -> Result<(), Error> {
    if records::read::<Manifest>(store, &name.path(timeline, layout::MANIFEST))?.is_none() {
        let files = store.list(name.path(timeline, "").trim_end_matches('/'), None)?;
        files.iter().try_for_each(|file| store.delete(&file.path))?;
    }
    Ok(())
}

fn write_tables(state: &StateExport, out: &mut dyn Write) -> io::Result<u64> {
    let mut bytes = 0;
    let written = state.tables.write(&mut |kind: u8, data: &[u8]| {
        let len = u32::try_from(data.len()).map_err(io::Error::other)?;
        bytes += 5 + u64::from(len);
        [&[kind][..], &len.to_le_bytes(), data].into_iter().try_for_each(|part| out.write_all(part))
    });
    match written {
        Ok(()) => Ok(bytes),
        Err(WriteError::Sink(error)) => Err(error),
        Err(WriteError::Log(error)) => Err(io::Error::other(error)),
    }
}

fn upload_error(path: &str, error: &io::Error) -> Error {
    match error.get_ref().and_then(|inner| inner.downcast_ref::<StoreError>()) {
        Some(error) => Error::Store(error.clone()),
        None => Error::other(format!("cannot write {path}: {error}")),
    }
}

/// An upload that tracks the size and checksum of its data.
struct Measured {
    upload: Box<dyn Upload>,
    bytes: u64,
    crc32c: u32,
}

impl Write for Measured {
    fn write(&mut self, data: &[u8]) -> io::Result<usize> {
        let count = self.upload.write(data)?;
        self.bytes += count as u64;
        self.crc32c = crc32c::crc32c_append(self.crc32c, &data[..count]);
        Ok(count)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.upload.flush()
    }
}
