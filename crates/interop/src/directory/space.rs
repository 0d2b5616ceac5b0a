//! Estimates the disk space that a conversion needs next to etcd's files, which it keeps.

use std::path::Path;

use cetera_bolt::schema::Records;
use cetera_mvcc::KeyValueRef;
use cetera_node::recovery::Start;
use cetera_storage::vfs::Vfs;

use super::layout::Layout;
use super::source::{Source, unreadable};
use super::{Blocker, Space};

/// A record's header in the revision log, and its location in a checkpoint and in the checkpoint's copy.
const RECORD_OVERHEAD_BYTES: u64 = 20 + 2 * 16;
/// The same for a lease, user or role.
const ROW_BYTES: u64 = 256;

/// Returns an upper bound on [`measure`] without reading the keys. A key is stored at most five times.
pub(super) fn upper_bound(source: &Source) -> u64 {
    source.summary.database_bytes.saturating_mul(5)
}

/// Returns the size of the converted state, at most. Unlike the size of the database, it excludes free pages.
pub(super) fn measure(source: &Source) -> Result<u64, Blocker> {
    if source.summary.applied_index == 0 {
        return Ok(0);
    }
    let failed = |error| unreadable(&source.summary.database, error);
    let tables = &source.tables;
    let mut bytes = (tables.leases.len() + tables.users.len() + tables.roles.len()) as u64 * ROW_BYTES;
    let mut records = Records::new(&source.database).map_err(failed)?;
    while let Some(record) = records.next().map_err(failed)? {
        // Both checkpoints hold the key in the index, and again if it has a lease.
        let keys = KeyValueRef::decode(record.payload).map_or(0, |it| it.key.len() * if it.lease == 0 { 2 } else { 4 });
        bytes += RECORD_OVERHEAD_BYTES + (record.payload.len() + keys) as u64;
    }
    Ok(bytes)
}

/// Returns the space for the data directory and for the WAL directory, including what the member preallocates.
pub(super) fn needed(
    vfs: &dyn Vfs,
    layout: &Layout,
    source: &Source,
    state_bytes: u64,
    start: &Start,
) -> Result<Vec<Space>, Blocker> {
    let space = |dir: &Path, needed_bytes| {
        let available_bytes = vfs.free_bytes(dir).map_err(Blocker::io(dir))?;
        Ok(Space { dir: dir.to_owned(), needed_bytes, available_bytes })
    };
    // Even a separate WAL directory may be on the same file system.
    let (member_bytes, wal_bytes) = start.budget().for_new_member(state_bytes, source.tail.bytes);
    [space(&layout.member, member_bytes), space(&layout.wal, wal_bytes)].into_iter().collect()
}

pub(super) fn shortage(spaces: &[Space]) -> Option<Blocker> {
    spaces.iter().find(|space| space.needed_bytes > space.available_bytes).cloned().map(Blocker::NoSpace)
}
