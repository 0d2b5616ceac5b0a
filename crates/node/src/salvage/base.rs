//! Loads the state on which the write-ahead log (WAL) is replayed, and uses the WAL's older entries if it is corrupt.
//!
//! A WAL that still has the whole history replaces the checkpoint. Otherwise the index supplies each unreadable
//! record's key and revisions, a logged put supplies its value and lease, and the record's checksum confirms the pair.
//! As a last resort, one flipped bit is corrected and reported as a problem.

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::path::Path;
use std::sync::Arc;

use cetera_mvcc::{KeyRevision, Store, View};
use cetera_proto::etcdserverpb::PutRequest;
use cetera_proto::mvccpb::KeyValue;
use cetera_state::{State, StateLimits, StateRestore};
use cetera_storage::checkpoint;
use cetera_storage::compression::Compression;
use cetera_storage::revlog::{LogManifest, Record, RevLog, RevLogOptions, is_segment_name, scan_segment, segment_name};
use cetera_storage::vfs::Vfs;
use prost::Message as _;

use super::log::{Log, Write};
use super::source::Source;
use super::text;

/// Returns the state, and the corruption that was found in it.
pub(super) fn load(source: &Source, problems: &mut Vec<String>) -> Result<(State, Option<String>), String> {
    let mut state = load_checkpoint(source);
    let damage = match &state {
        Ok(state) => state.store().log().reader().verify(u64::MAX).err().map(text),
        Err(error) => Some(error.clone()),
    };
    if damage.is_some() {
        let (wal, index) = (source.wal.as_ref().ok(), state.as_ref().map_or(1, State::applied_index));
        let range = wal.filter(|wal| wal.damage.is_none()).map(|wal| wal.contents.reader.range());
        if source.began_empty && range.is_some_and(|(first, last)| first == 1 && last >= index) {
            state = empty(source.overlay()?);
        } else if let Ok(state) = &mut state {
            substitute(state, wal, problems)?;
        }
    }
    let mut state = state?;
    if source.is_from_etcd {
        state.begin_migration();
    }
    if let (Some(_), Ok(wal)) = (&damage, &source.wal) {
        // The replayed records stay in memory, and a compressed WAL can hold many times its size.
        let wal = &wal.contents.reader;
        let compression = Compression::new(wal.bytes_from(0) > wal.stored_bytes_from(0));
        compression.permit(true);
        state.store_mut().log_mut().set_compression(compression);
    }
    Ok((state, damage))
}

/// Loads the state of the newest checkpoint, or an empty state if there is none.
fn load_checkpoint(source: &Source) -> Result<State, String> {
    let (vfs, dir) = (source.overlay()?, &source.checkpoint_dir);
    let Some(mut reader) = checkpoint::open_newest(vfs.clone(), dir).map_err(text)? else {
        return if source.lacks_restored_checkpoint { Err("it is missing".to_owned()) } else { empty(vfs) };
    };
    let mut parts = StateRestore::new();
    while let Some((kind, data)) = reader.next_chunk().map_err(text)? {
        if !parts.chunk(kind, data).map_err(text)? {
            return Err(format!("{} has a chunk of unknown kind {kind}", reader.path().display()));
        }
    }
    let open = |manifest: &LogManifest| {
        // If this fails, opening the log reports the segment.
        _ = pad_segments(vfs.as_ref(), manifest);
        RevLog::open(vfs, dir, RevLogOptions::default(), manifest)
    };
    parts.finish(StateLimits::default(), open).map_err(text)
}

/// Fills missing and short segments with zeros, so that they cost only their own records. Does nothing if a rewrite has
/// moved records to a segment that the checkpoint does not know.
fn pad_segments(overlay: &dyn Vfs, manifest: &LogManifest) -> io::Result<()> {
    let mut listed: BTreeMap<_, _> = manifest.segments.iter().map(|it| (segment_name(it.id), it)).collect();
    let mut others = overlay.list(Path::new(""))?;
    others.retain(|name| is_segment_name(name) && !listed.contains_key(name));
    listed.retain(|name, info| overlay.open(Path::new(name)).and_then(|file| file.len()).unwrap_or(0) < info.bytes);
    let mut has_moved = false;
    for name in others.iter().filter(|_| !listed.is_empty()) {
        scan_segment(overlay.open(Path::new(name))?.as_ref(), |record, _| {
            has_moved |= listed.values().any(|info| (info.first..=info.last).contains(&record.revision));
        })?;
    }
    for (name, info) in listed.iter().filter(|_| !has_moved) {
        overlay.open(Path::new(name)).or_else(|_| overlay.create(Path::new(name)))?.allocate(info.bytes)?;
    }
    Ok(())
}

pub(super) fn empty(vfs: Arc<dyn Vfs>) -> Result<State, String> {
    let log = RevLog::open(vfs, Path::new("log"), RevLogOptions::default(), &LogManifest::default()).map_err(text)?;
    Ok(State::create(Store::create(log), StateLimits::default()))
}

/// The unreadable puts of one key, newest first, and the pair that its last logged put would have written.
#[derive(Default)]
struct Wanted {
    puts: VecDeque<KeyRevision>,
    pair: KeyValue,
}

/// Rebuilds the unreadable records of `state` as far as possible.
fn substitute(state: &mut State, wal: Option<&Log>, problems: &mut Vec<String>) -> Result<(), String> {
    let (view, applied) = (state.view().map_err(text)?, state.applied_index());
    let log = state.store_mut().log_mut();
    let mut wanted = BTreeMap::<Vec<u8>, Wanted>::new();
    for (key, change) in view.kept().filter(|(_, change)| view.at(change.location).is_err()) {
        if change.is_tombstone() {
            let payload = &KeyValue { key: key.to_vec().into(), ..KeyValue::default() }.encode_to_vec();
            log.substitute(change.location, Record { revision: change.modified, tombstone: true, payload });
        } else {
            wanted.entry(key.to_vec()).or_default().puts.push_back(change);
        }
    }
    if let Some(wal) = wal.filter(|_| !wanted.is_empty()) {
        wal.each_write(0..=applied, &mut |write| {
            if let Write::Put(put) = write
                && let Some(wanted) = wanted.get_mut(&put.key[..])
            {
                wanted.offer(put, &view, log);
            }
        });
    }
    for (key, Wanted { puts, .. }) in &wanted {
        for change in puts.iter().filter(|change| log.substitute_corrected(change.location)) {
            let (key, main) = (key.escape_ascii(), change.modified.main);
            problems.push(format!(
                "revision {main} of key \"{key}\" was corrupt: one flipped bit was corrected; check its value"
            ));
        }
    }
    Ok(())
}

impl Wanted {
    /// Tries a put, which may not have been executed, for the newest and the oldest record. The others need not be
    /// tried, because puts arrive in order and the history is kept only if it is complete.
    fn offer(&mut self, put: &PutRequest, view: &View, log: &mut RevLog) {
        let Self { puts, pair } = self;
        pair.key = put.key.clone();
        if !put.ignore_value {
            pair.value = put.value.clone();
        }
        if !put.ignore_lease {
            pair.lease = put.lease;
        }
        let mut fits = |change: &mut KeyRevision| {
            let KeyRevision { modified: revision, created, version, location } = *change;
            (pair.create_revision, pair.mod_revision, pair.version) = (created, revision.main, version);
            let mut matches = |pair: &KeyValue| {
                log.substitute(location, Record { revision, tombstone: false, payload: &pair.encode_to_vec() })
            };
            matches(pair) || inherit(put, pair, view).is_some_and(|pair| matches(&pair))
        };
        puts.pop_front_if(&mut fits);
        puts.pop_back_if(&mut fits);
    }
}

/// Returns `pair` with the fields that `put` keeps from the key's previous revision, if that is readable.
fn inherit(put: &PutRequest, pair: &KeyValue, view: &View) -> Option<KeyValue> {
    if !put.ignore_value && !put.ignore_lease {
        return None;
    }
    let previous = KeyValue::decode(view.kv(&put.key, pair.mod_revision - 1).ok()??).ok()?;
    let value = if put.ignore_value { previous.value } else { put.value.clone() };
    Some(KeyValue { value, lease: if put.ignore_lease { previous.lease } else { put.lease }, ..pair.clone() })
}
