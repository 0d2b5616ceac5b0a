//! Downloads a base and rebuilds the exact state that it was taken from.

use std::io::{self, Read};
use std::sync::Arc;

use cetera_bolt::file::{Database, ReadError};
use cetera_bolt::schema::{Records, Tables};
use cetera_bolt::snapshot::check_sum;
use cetera_mvcc::{ImportError, StoreImport};
use cetera_state::{RestoreError, State, StateLimits, StateRestore};
use cetera_storage::revlog::RevLog;
use cetera_storage::vfs;

use super::reader::{BASE_FILE, Phase, Reader, scratch_error};
use crate::Error;
use crate::catalog::Base;
use crate::codec::{self, read_error};
use crate::records::{File, Hash, Manifest};

/// Bytes decoded or imported between progress reports.
const STEP_BYTES: usize = 1 << 20;

/// Imports a base, replacing the scratch files of any earlier one. The state has no compaction in progress.
pub(super) fn import(reader: &Reader, timeline: u32, Base { name, manifest }: &Base) -> Result<State, Error> {
    reader.clear_scratch();
    let (tables_path, mut tables) = (name.path(timeline, &manifest.tables.name), Vec::new());
    download(reader, &tables_path, &manifest.tables, &manifest.recipients, &mut |data, _| {
        tables.extend_from_slice(data);
        Ok(())
    })?;
    let restore = read_tables(&tables_path, &tables)?;
    drop(tables);

    let (path, local) = (name.path(timeline, &manifest.snapshot.name), reader.scratch.join(BASE_FILE));
    reader.vfs.create_dir_all(reader.scratch).map_err(scratch_error)?;
    let file = reader.vfs.create(&local).map_err(scratch_error)?;
    download(reader, &path, &manifest.snapshot, &manifest.recipients, &mut |data, at| file.write_at(&[data], at))?;
    let store = read_store(reader, &path, file)?;
    reader.vfs.remove(&local).map_err(scratch_error)?;

    let mut state = restore.finish_with(store, StateLimits::default()).map_err(|error| match error {
        RestoreError::Fatal(fatal) => Error::other(format!("{tables_path} needs a newer release: {fatal}")),
        error => Error::corrupt(&tables_path, error),
    })?;
    state.view().map_err(scratch_error)?;
    check(&state, manifest).map_err(|cause| Error::corrupt(&path, cause))?;
    Ok(state)
}

/// Compares a state with the manifest of a base at the same index.
pub(super) fn check(state: &State, manifest: &Manifest) -> Result<(), &'static str> {
    let hash = Hash::from(state.hash());
    if (state.applied_index(), state.revision()) != (manifest.mark.index, manifest.mark.revision) {
        Err("the index or revision does not match the manifest")
    } else if state.outline() != manifest.outline.0 {
        Err("the leases, users, members or compaction do not match the manifest")
    } else if hash.finished_compaction == manifest.hash.finished_compaction && hash != manifest.hash {
        Err("the state hash does not match the manifest")
    } else {
        Ok(())
    }
}

/// Streams the decoded object to `take`, with the offset of each part, and checks its sizes and checksum.
fn download(
    reader: &Reader,
    path: &str,
    file: &File,
    recipients: &[String],
    take: &mut dyn FnMut(&[u8], u64) -> io::Result<()>,
) -> Result<(), Error> {
    let mut stored = Stored { input: reader.store.read(path)?, reader, file, bytes: 0, crc32c: 0 };
    let decoded = codec::decode(reader.cipher, path, recipients, Box::new(&mut stored)).and_then(|input| {
        let (mut input, mut part, mut offset) = (input.take(file.raw_bytes.saturating_add(1)), Vec::new(), 0);
        while input.by_ref().take(STEP_BYTES as u64).read_to_end(&mut part).map_err(|it| read_error(path, &it))? > 0 {
            take(&part, offset).map_err(scratch_error)?;
            offset += part.len() as u64;
            part.clear();
        }
        if offset == file.raw_bytes { Ok(()) } else { Err(Error::corrupt(path, "its decoded size is wrong")) }
    });
    match decoded {
        // If the key is right, then damage made the decryption fail.
        Err(Error::Key { .. }) if reader.has_key(recipients) => {}
        Ok(()) | Err(Error::Corrupt { .. }) => {}
        Err(error) => return Err(error),
    }
    io::copy(&mut stored, &mut io::sink()).map_err(|error| read_error(path, &error))?;
    if (stored.bytes, stored.crc32c) != (file.bytes, file.crc32c) {
        return Err(Error::corrupt(path, "checksum mismatch"));
    }
    decoded
}

fn read_tables(path: &str, mut data: &[u8]) -> Result<StateRestore, Error> {
    let mut restore = StateRestore::new();
    while !data.is_empty() {
        let split = data.split_first_chunk().and_then(|([kind, len @ ..], rest): (&[u8; 5], _)| {
            Some((*kind, rest.split_at_checked(u32::from_le_bytes(*len) as usize)?))
        });
        let (kind, (chunk, rest)) = split.ok_or_else(|| Error::corrupt(path, "it is truncated"))?;
        if !restore.chunk(kind, chunk.to_vec()).map_err(|error| Error::corrupt(path, error))? {
            return Err(Error::other(format!("{path} has a table of kind {kind}, which needs a newer release")));
        }
        data = rest;
    }
    Ok(restore)
}

fn read_store(reader: &Reader, path: &str, file: Arc<dyn vfs::File>) -> Result<cetera_mvcc::Store, Error> {
    let unreadable = |error| match error {
        ReadError::Io { error, .. } if error.kind() != io::ErrorKind::UnexpectedEof => scratch_error(error),
        error => Error::corrupt(path, error),
    };
    let total = file.len().map_err(scratch_error)?;
    reader.observer.progress(Phase::Import, 0, total);
    if !check_sum(&file).map_err(unreadable)? {
        return Err(Error::corrupt(path, "it has no SHA-256 checksum"));
    }
    let database = Database::open(file).map_err(unreadable)?;
    let meta = Tables::read(&database).map_err(unreadable)?.meta;
    let log = RevLog::create(reader.vfs.clone(), reader.scratch, reader.log).map_err(scratch_error)?;
    let (mut import, mut records) = (StoreImport::new(log), Records::new(&database).map_err(unreadable)?);
    let (mut done, mut reported) = (0, 0);
    while let Some(record) = records.next().map_err(unreadable)? {
        import.record(&record).map_err(|error| match error {
            ImportError::Log(error) => scratch_error(error),
            error => Error::corrupt(path, error),
        })?;
        done += record.payload.len();
        if done - reported >= STEP_BYTES {
            reader.observer.progress(Phase::Import, done as u64, total);
            reported = done;
        }
    }
    // A base omits the records that its compaction drops, even if the member had not dropped them yet.
    Ok(import.finish(meta.compacted(), meta.compacted()))
}

/// Measures an object as it is read.
struct Stored<'a> {
    input: Box<dyn Read + Send>,
    reader: &'a Reader<'a>,
    file: &'a File,
    bytes: u64,
    crc32c: u32,
}

impl Read for Stored<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.input.read(buffer)?;
        self.bytes += count as u64;
        self.crc32c = crc32c::crc32c_append(self.crc32c, &buffer[..count]);
        self.reader.observer.progress(Phase::Download, self.bytes, self.file.bytes);
        Ok(count)
    }
}
