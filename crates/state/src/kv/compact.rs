//! Applies Compact (KV-18). It only moves the watermark; space is reclaimed in the background.

use cetera_mvcc::{CompactionHash, MvccError, Store};

use crate::error::Failure;

/// Moves the watermark and returns the job that computes the compaction's hash (D-4). Returns no job if the log could
/// not be flushed for it, because a full disk must not prevent compaction and the hash is local to the member.
pub(crate) fn apply(store: &mut Store, revision: i64) -> Result<Option<CompactionHash>, Failure> {
    match store.compact_hashed(revision) {
        Ok(job) => Ok(Some(job)),
        Err(MvccError::Log(_)) => {
            store.compact(revision)?;
            Ok(None)
        }
        Err(rejected) => Err(rejected.into()),
    }
}
