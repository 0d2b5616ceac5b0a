//! Seals the end of the log, so that recovery reports damage to the last write instead of discarding it as torn.
//!
//! A seal is an ordinary empty batch, which every release can read. It claims only what was synced before it was
//! written, so a seal that is lost, torn or written early never makes a torn write look like damage.

use super::{Steps, Wal, WalBatch, WalError};

impl Wal {
    /// Appends a seal, without a sync, unless a claim already covers all synced data. It uses only the space that the
    /// active segment reserves, and does nothing if a full disk rejects the write.
    pub fn seal(&mut self) -> Result<(), WalError> {
        if self.failed {
            return Err(WalError::Failed);
        }
        if self.claimed >= self.data_end.min(self.synced) {
            return Ok(());
        }
        let seal = self.encode(&WalBatch::default(), None, 0);
        if seal.end() > self.active().len {
            return Ok(());
        }
        match self.write(&seal, Steps::Optional) {
            Err(WalError::NoSpace) => Ok(()),
            written => written,
        }
    }

    /// Syncs all batches, and a seal that covers them. Does no I/O if that is already done.
    pub fn seal_synced(&mut self) -> Result<(), WalError> {
        self.sync()?;
        self.seal()?;
        self.sync()
    }
}
