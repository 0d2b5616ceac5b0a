//! Seals the end of the log, so that recovery reports damage to the last write instead of discarding it as torn.
//!
//! A seal is an empty batch after the end of the log. Its epoch keeps it out of the chain of batches, so every release
//! reads only its claim, and the next append overwrites it. No later write depends on a seal: it may be lost or torn,
//! and a failure to sync it leaves the log usable.
//!
//! The seal usually shares a disk block with the last batches, so the segment's last block gets a copy.

use super::format::{ALIGN, BATCH_HEADER_BYTES, BatchHeader, Encoded, Position, header_bytes};
use super::{Wal, WalError};

/// The epoch of every seal. A log begins in epoch 1.
pub(super) const EPOCH: u32 = 0;

impl Wal {
    /// Writes a seal, without a sync, unless a claim already covers all synced data. It uses only the space that the
    /// active segment reserves. After [`WalError::NoSpace`], the call can be repeated.
    pub fn seal(&mut self) -> Result<(), WalError> {
        if self.failed {
            return Err(WalError::Failed);
        }
        if self.claimed >= self.data_end.min(self.synced) {
            return Ok(());
        }
        let active = self.active();
        let header = BatchHeader {
            sequence: active.sequence,
            offset: active.end as u32,
            epoch: EPOCH,
            previous_crc: self.last_crc,
            synced: self.synced,
            last_index: self.last_index,
            flags: 0,
        };
        let seal = Encoded::new(header, self.salt, None, None, &[], None);
        // A segment is empty only while its first batch waits for space.
        if seal.end() > active.len || active.end == header_bytes(&self.metadata) {
            return Ok(());
        }
        let mut written = active.file.write_at(&seal.slices(), active.end);
        let copy_at = (active.len - BATCH_HEADER_BYTES) / ALIGN * ALIGN;
        if written.is_ok() && copy_at >= seal.end() {
            let copy = Encoded::new(BatchHeader { offset: copy_at as u32, ..header }, self.salt, None, None, &[], None);
            written = active.file.write_at(&copy.slices(), copy_at);
        }
        let written = written.map_err(WalError::io("write", &active.path));
        (self.claimed, self.has_unsynced_seal) = (self.synced, true);
        written.inspect_err(|error| self.forget_seal(error))
    }

    /// Syncs all batches, and a seal that covers them. Does no I/O if that is already done.
    pub fn seal_synced(&mut self) -> Result<(), WalError> {
        self.sync()?;
        self.seal()?;
        if !std::mem::take(&mut self.has_unsynced_seal) {
            return Ok(());
        }
        let synced = self.active().file.sync_data().map_err(WalError::io("sync", &self.active().path));
        synced.inspect_err(|error| self.forget_seal(error))
    }

    /// Makes the next attempt write the seal again, because a second sync alone could report success for lost data.
    fn forget_seal(&mut self, error: &WalError) {
        (self.claimed, self.has_unsynced_seal) = (Position::default(), false);
        (self.failed, self.failed_when_full) = (!matches!(error, WalError::NoSpace), false);
    }
}
