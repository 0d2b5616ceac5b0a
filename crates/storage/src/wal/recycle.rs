//! Releases old segments, and reuses their files for new ones.

use super::segment::{self, Fill, Segment, Spare};
use super::{PrepareJob, Prepared, Wal, WalError};

/// Maximum number of released segments kept for reuse, unless [`Wal::release_keeping`] asks for more.
pub(crate) const MAX_SPARES: usize = 2;

impl Wal {
    /// Recycles or removes the segments that contain only entries at or below `through`, which a durable checkpoint
    /// must cover. An error leaves the log usable, and the next call retries the remaining segments.
    ///
    /// Appends wait for this call, so it does not sync the directory; creating the next segment does. Until then, a
    /// crash may bring released segments back.
    pub fn release(&mut self, through: u64) -> Result<(), WalError> {
        self.release_keeping(through, MAX_SPARES)
    }

    /// Like [`Wal::release`], but keeps up to `spares` files for reuse.
    pub fn release_keeping(&mut self, through: u64, spares: usize) -> Result<(), WalError> {
        if self.failed {
            return Err(WalError::Failed);
        }
        let spares = spares.max(MAX_SPARES);
        self.trim_spares(spares)?;
        // The first batch of the next segment carries the last hard state, so it must be durable first.
        while let Some(oldest) = self.segments.front()
            && oldest.highest_index <= through
            && oldest.sequence < self.synced.sequence
        {
            let reusable = self.spares.len() < spares && oldest.len == self.options.segment_bytes;
            let oldest = oldest.clone();
            self.retire(oldest, reusable)?;
            self.segments.pop_front();
            self.reader.map().release(self.segments.front().map_or(u64::MAX, |next| next.sequence));
        }
        Ok(())
    }

    /// Removes files that await reuse while the log has more than `count` files.
    pub fn limit_files(&mut self, count: u64) -> Result<(), WalError> {
        let needed = self.segments.len() + usize::from(self.ready.is_some() || self.preparing);
        self.trim_spares((count as usize).saturating_sub(needed))
    }

    fn trim_spares(&mut self, count: usize) -> Result<(), WalError> {
        while self.spares.len() > count
            && let Some(Spare { path, .. }) = self.spares.pop()
        {
            self.vfs.remove(&path).map_err(WalError::io("remove", &path))?;
        }
        Ok(())
    }

    /// Returns a job that creates the next segment, unless one is ready or in progress. Run it on another thread and
    /// pass the result to [`Wal::install`]. Otherwise the log creates segments on demand, which delays appends.
    pub fn prepare_job(&mut self) -> Option<PrepareJob> {
        if self.failed || self.preparing || self.ready.is_some() {
            return None;
        }
        self.preparing = true;
        let spare = self.spares.pop();
        let header = self.next_header();
        Some(PrepareJob {
            vfs: self.vfs.clone(),
            dir: self.dir.clone(),
            header,
            segment_bytes: self.options.segment_bytes,
            spare,
            writes_zeros: true,
        })
    }

    /// Installs the result of a [`PrepareJob`]. A failed job leaves the log usable; the next rollover tries again.
    pub fn install(&mut self, prepared: Prepared) -> Result<(), WalError> {
        self.preparing = false;
        let segment = prepared.segment?;
        if segment.sequence > self.active().sequence && self.ready.is_none() {
            self.ready = Some(segment);
            return Ok(());
        }
        // The log rolled over to a higher sequence number before this segment was ready.
        let reusable = self.spares.len() < MAX_SPARES;
        self.retire(segment, reusable)
    }

    /// Returns a durable segment of at least `len` bytes that is not yet part of the log.
    pub(super) fn next_segment(&mut self, len: u64) -> Result<Segment, WalError> {
        if let Some(ready) = self.ready.take() {
            if ready.len >= len {
                return Ok(ready);
            }
            let reusable = self.spares.len() < MAX_SPARES;
            self.retire(ready, reusable)?;
        }
        let spare = self.spares.iter().position(|spare| spare.len >= len).map(|i| self.spares.remove(i));
        let header = self.next_header();
        segment::make(&*self.vfs, &self.dir, &header, len, spare, Fill::Reserve)
    }

    /// Renames a segment to a spare if it is `reusable`, and removes it otherwise.
    fn retire(&mut self, segment: Segment, reusable: bool) -> Result<(), WalError> {
        if reusable {
            let spare = segment.into_spare(&*self.vfs, &self.dir)?;
            self.spares.push(spare);
            return Ok(());
        }
        self.vfs.remove(&segment.path).map_err(WalError::io("remove", &segment.path))
    }

    /// Removes or recycles the files that recovery does not need, and syncs the directory.
    pub(super) fn clean(&mut self, strays: Vec<Segment>) -> Result<(), WalError> {
        for name in self.vfs.list(&self.dir).map_err(WalError::io("list", &self.dir))? {
            let path = self.dir.join(&name);
            if segment::is_temporary(&name) {
                self.vfs.remove(&path).map_err(WalError::io("remove", &path))?;
            } else if segment::is_spare(&name) && name != super::ballast::NAME {
                let file = self.vfs.open(&path).map_err(WalError::io("open", &path))?;
                let len = file.len().map_err(WalError::io("read", &path))?;
                if len == self.options.segment_bytes && self.spares.len() < MAX_SPARES {
                    self.spares.push(Spare { path, file, len, name_synced: false });
                } else {
                    self.vfs.remove(&path).map_err(WalError::io("remove", &path))?;
                }
            }
        }
        for stray in strays {
            let reusable = self.spares.len() < MAX_SPARES && stray.len == self.options.segment_bytes;
            self.retire(stray, reusable)?;
        }
        self.vfs.sync_dir(&self.dir).map_err(WalError::io("sync", &self.dir))?;
        self.spares.iter_mut().for_each(|spare| spare.name_synced = true);
        Ok(())
    }
}
