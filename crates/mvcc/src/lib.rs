//! Implements the multi-version store: revisions, the key index, range reads, compaction and history for watchers.
//!
//! This crate is internal to Cetera; see `docs/reference/stability.md`.
//!
//! The store keeps every revision of every key since the compaction watermark. Payloads are in a revision log on disk,
//! and their locations are in an in-memory index. [`Store`] is the single writer, and [`View`] is a snapshot for any
//! number of readers.
//!
//! Results match etcd's byte for byte (contract KV, TX-8 to TX-11, D-1 to D-5). The store uses no async runtime or
//! socket, and never starts a thread, reads a clock or syncs a file on its own. It exposes background work as jobs to
//! run on other threads and as bounded steps to run on the writer's thread.

#![forbid(unsafe_code)]

mod browse;
mod changes;
mod checkpoint;
mod encode;
mod error;
mod event;
mod folders;
mod garbage;
mod hash;
mod history;
mod import;
mod kept;
pub mod past;
mod query;
mod range;
mod recent;
mod scan;
mod store;
#[cfg(test)]
mod tests;
pub mod tree;
mod txn;
mod view;

pub use cetera_storage::{
    revision::Revision,
    revlog::{Cold, Location, LogError},
};

pub use self::{
    browse::{Child, Found, Needle, prefix_end},
    checkpoint::{ChunkSink, RestoreError, StoreCheckpoint, StoreRestore, WriteError},
    encode::KeyValueRef,
    error::MvccError,
    event::EventRec,
    event::large::{ChangeCursor, ChangeFilter, LargeRevision, Summary},
    folders::{Folder, Folders},
    hash::CompactionHash,
    import::{ImportError, StoreImport},
    kept::KeptRecords,
    past::{KeyRevision, KeyRevision as LiveKey},
    query::{RangeQuery, SortOrder, SortTarget, UnknownSortOption},
    range::{KVS_TAG, RESPONSE_BYTES_MAX, RangeTotals},
    recent::{Recent, RecentQuery},
    scan::{Allowance, Measure, Measured, Scan, Selection, Walk},
    store::{Store, StoreRewrite},
    tree::{Key, KeyEnd, Records, Totals},
    txn::WriteTxn,
    view::{HashKv, View, compaction_feed::CompactionFeed},
};
