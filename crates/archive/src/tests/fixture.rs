//! Builds archives whose bases and chunks have valid names and checksums, but hold no state.

use bytes::Bytes;

use crate::Store;
use crate::catalog::Catalog;
use crate::layout::{self, BaseName, ChunkName};
use crate::records::{self, Cause, FORMAT, File, Hash, Head, Hex, Manifest, Mark, Timeline};
use crate::store::MemoryStore;

pub(super) const NUMBER: u32 = 2;
pub(super) const ID: Hex = Hex(0xabc);
pub(super) const SNAPSHOT: &str = "snapshot.db.zst";
pub(super) const TABLES: &str = "tables.zst";
/// The contents of every file of a base.
pub(super) const DATA: &[u8] = b"the contents of a file";
/// The cluster applies one entry per hour.
pub(super) const HOUR_MS: u64 = 3_600_000;

pub(super) fn mark(index: u64) -> Mark {
    Mark { index, revision: index as i64 * 2, time_ms: 1_700_000_000_000 + index * HOUR_MS }
}

pub(super) fn timeline() -> Timeline {
    Timeline {
        format: FORMAT,
        id: ID,
        cluster_id: Hex(1),
        history: "1".into(),
        cause: Cause::Bootstrap,
        created_ms: 0,
        start: None,
    }
}

pub(super) fn load(store: &dyn Store) -> Catalog {
    Catalog::load(store, NUMBER, timeline()).unwrap()
}

/// Returns the first and last index of each window.
pub(super) fn windows(catalog: &Catalog) -> Vec<(u64, u64)> {
    catalog.windows().iter().map(|window| (window.from.index, window.to.index)).collect()
}

pub(super) fn manifest(index: u64) -> Manifest {
    let file =
        |name: &str| File { name: name.into(), bytes: DATA.len() as u64, crc32c: crc32c::crc32c(DATA), raw_bytes: 0 };
    Manifest {
        timeline_id: ID,
        mark: mark(index),
        jumped_ms: None,
        rewinds: Vec::new(),
        term: 1,
        epoch: None,
        feature_level: 0,
        hash: Hash { sum: Hex(0), finished_compaction: 0 },
        outline: Hex(0),
        max_learners: 1,
        lease_ttl_min: 1,
        recipients: Vec::new(),
        snapshot: file(SNAPSHOT),
        tables: file(TABLES),
    }
}

/// Writes an object when the cluster reaches `index`.
pub(super) fn put(store: &MemoryStore, index: u64, path: &str, data: impl Into<Bytes>) {
    store.set_now_ms(mark(index).time_ms);
    store.put(path, data.into()).unwrap();
}

pub(super) fn add_base(store: &MemoryStore, index: u64, id: u64) -> BaseName {
    let name = BaseName { index, id };
    put(store, index, &name.path(NUMBER, SNAPSHOT), DATA);
    put(store, index, &name.path(NUMBER, TABLES), DATA);
    put(store, index, &name.path(NUMBER, layout::MANIFEST), records::encode(&manifest(index)));
    name
}

pub(super) fn add_chunk(store: &MemoryStore, first: u64, last: u64) {
    let Mark { revision, time_ms, .. } = mark(last);
    put(store, last, &ChunkName { first, last, revision, time_ms }.path(NUMBER), DATA);
}

/// Writes the head of a cluster that has been idle since `index`, at the time of entry `now`.
pub(super) fn set_head(store: &MemoryStore, index: u64, now: u64) {
    let head = Head {
        timeline_id: ID,
        mark: Mark { time_ms: mark(now).time_ms, ..mark(index) },
        restorable: true,
        ..Head::default()
    };
    put(store, now, &layout::head(NUMBER), records::encode(&head));
}

pub(super) fn archive(bases: &[u64], chunks: &[(u64, u64)]) -> MemoryStore {
    let store = MemoryStore::default();
    for &index in bases {
        add_base(&store, index, 0);
    }
    for &(first, last) in chunks {
        add_chunk(&store, first, last);
    }
    store
}
