//! Seals the end of the log, so that recovery reports damage to the last write instead of discarding it as torn.
//!
//! A seal is an empty batch after the end of the log. Its epoch keeps it out of the chain of batches, so every release
//! reads only its claim, and the next append overwrites it. No later write depends on a seal: it may be lost or torn,
//! and a failure to sync it leaves the log usable.
//!
//! The seal usually shares a disk block with the last batches, so the segment's last block gets a copy.
//!
//! Once the next segment has a synced batch, a *forward seal* that claims it replaces the copy. Without it, deleting
//! the last segment would leave a valid log.

use super::format::{ALIGN, BATCH_HEADER_BYTES, BatchHeader, Encoded, Position, header_bytes};
use super::segment::Segment;
use super::{Wal, WalError};

/// The epoch of every seal. A log begins in epoch 1.
pub(super) const EPOCH: u32 = 0;

impl Wal {
    /// Writes a seal, without a sync, unless a claim already covers all synced data. It uses only the space that the
    /// active segment reserves. After [`WalError::NoSpace`], the call can be repeated.
    pub fn seal(&mut self) -> Result<(), WalError> {
        self.seal_forward()?;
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
        let copy_at = last_slot(active);
        if written.is_ok() && copy_at >= seal.end() {
            let copy = Encoded::new(BatchHeader { offset: copy_at as u32, ..header }, self.salt, None, None, &[], None);
            written = active.file.write_at(&copy.slices(), copy_at);
        }
        let written = written.map_err(WalError::io("write", &active.path));
        (self.claimed, self.has_unsynced_seal) = (self.synced, true);
        written.inspect_err(|error| self.forget_seal(error))
    }

    /// Writes the forward seal, without a sync, if the log has a new segment. Otherwise does no I/O.
    pub fn seal_forward(&mut self) -> Result<(), WalError> {
        if self.failed {
            return Err(WalError::Failed);
        }
        let sequence = self.synced.sequence;
        if self.forward_seal.0 == sequence {
            return Ok(());
        }
        self.forward_seal = (sequence, false);
        let Some(previous) = self.forward_sealed() else { return Ok(()) };
        let header = BatchHeader {
            sequence: previous.sequence,
            offset: last_slot(previous) as u32,
            epoch: EPOCH,
            previous_crc: 0,
            synced: Position { sequence, offset: header_bytes(&self.metadata) + BATCH_HEADER_BYTES },
            last_index: self.last_index,
            flags: 0,
        };
        let seal = Encoded::new(header, self.salt, None, None, &[], None);
        let written = previous.file.write_at(&seal.slices(), header.offset.into());
        let written = written.map_err(WalError::io("write", &previous.path));
        self.forward_seal.1 = true;
        written.inspect_err(|error| self.forget_seal(error))
    }

    /// Returns the segment that holds the forward seal, unless it was released or has no room.
    fn forward_sealed(&self) -> Option<&Segment> {
        let precedes = |it: &&Segment| it.sequence < self.forward_seal.0 && it.end > header_bytes(&self.metadata);
        self.segments.iter().rfind(precedes).filter(|it| it.end <= last_slot(it))
    }

    /// Syncs all batches, and a seal that covers them. Does no I/O if that is already done.
    pub fn seal_synced(&mut self) -> Result<(), WalError> {
        self.sync()?;
        self.seal()?;
        if std::mem::take(&mut self.forward_seal.1)
            && let Some(previous) = self.forward_sealed()
        {
            let synced = previous.file.sync_data().map_err(WalError::io("sync", &previous.path));
            synced.inspect_err(|error| self.forget_seal(error))?;
        }
        if !std::mem::take(&mut self.has_unsynced_seal) {
            return Ok(());
        }
        let synced = self.active().file.sync_data().map_err(WalError::io("sync", &self.active().path));
        synced.inspect_err(|error| self.forget_seal(error))
    }

    /// Makes the next attempt write the seal again, because a second sync alone could report success for lost data.
    fn forget_seal(&mut self, error: &WalError) {
        (self.claimed, self.has_unsynced_seal, self.forward_seal) = Default::default();
        (self.failed, self.failed_when_full) = (!matches!(error, WalError::NoSpace), false);
    }
}

/// Returns the last offset at which a seal fits.
fn last_slot(segment: &Segment) -> u64 {
    (segment.len - BATCH_HEADER_BYTES) / ALIGN * ALIGN
}
