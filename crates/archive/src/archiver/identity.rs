//! Notices when the store loses its archive or holds another one, as happens when a backup volume is mounted late.
//!
//! Two archives use the same paths, so only a timeline's record tells them apart. An archive that begins in place of a
//! missing one has a note, and members warn while they see it. The note disappears under the returning volume.

use std::io::Read;

use bytes::Bytes;

use super::Archiver;
use super::head::may_be_write_once;
use super::timelines::Survey;
use crate::records::{self, Hex, Timeline, intact};
use crate::store::{Object, StoreError, StoreErrorKind, Upload};
use crate::{Error, Store, catalog, layout};

const NOTE: &str = "Cetera started this archive because the earlier one was missing from this location.\n\
                    Mount the backup volume or, if that archive is gone for good, delete this file.\n";

impl Archiver {
    /// Returns whether the store still holds a timeline. If not, ends the tenure on it.
    pub(super) fn check_identity(&self, (number, id): (u32, Hex)) -> Result<bool, Error> {
        let path = layout::timeline(number);
        let is_present = intact(records::read::<Timeline>(&*self.store, &path))?.is_some_and(|it| it.id == id);
        let mut shared = self.shared();
        if !is_present && shared.leave((number, id)) {
            shared.lost_ms = Some(shared.clock.now_ms);
            shared.warn(format!(
                "{path} was deleted from the backup archive or replaced, so its timeline ends unless the file returns; \
                 check that the archive is mounted"
            ));
        }
        Ok(is_present)
    }

    /// Returns the store through which to write to a timeline.
    pub(super) fn guarded(&self, timeline: (u32, Hex)) -> Guarded<'_> {
        Guarded { archiver: self, timeline }
    }

    /// Decides whether the cluster's earlier archive is missing. `is_empty` says that the store has no timeline.
    pub(super) fn check_presence(&self, is_empty: bool) -> Result<(), Error> {
        let has_archived = self.options.has_archived || self.shared().has_archived;
        let is_missing = is_empty && has_archived || catalog::is_substitute(&*self.store)?;
        let mut shared = self.shared();
        if !std::mem::replace(&mut shared.is_missing, is_missing) && is_missing {
            shared.warn(format!(
                "the earlier backup archive is missing, so the leader starts a new one; mount the backup volume or, if \
                 that archive is gone for good, delete {} from the new one",
                layout::MISSING
            ));
        }
        Ok(())
    }

    /// Ends the warning once the note is gone.
    pub(super) fn recheck_presence(&self) -> Result<(), Error> {
        let is_missing = self.shared().is_missing;
        if is_missing { self.check_presence(false) } else { Ok(()) }
    }

    /// Writes the note if the next timeline begins an archive in place of a missing one.
    pub(super) fn record_absence(&self, survey: &Survey) -> Result<(), Error> {
        if !survey.is_empty() || !self.shared().is_missing {
            return Ok(());
        }
        let check = || require_unchanged(catalog::numbers(&*self.store).map(|numbers| numbers.is_empty()));
        match self.store.put_checked(layout::MISSING, NOTE.into(), &check) {
            Err(error) if may_be_write_once(&error) && catalog::is_substitute(&*self.store)? => {}
            written => written?,
        }
        let mut shared = self.shared();
        shared.lost_ms = Some(shared.clock.now_ms);
        Ok(())
    }
}

/// A store that adds records and chunks only while it holds a timeline. The files of a base need no check, because
/// their names are random and they count only with their manifest.
pub(super) struct Guarded<'a> {
    archiver: &'a Archiver,
    timeline: (u32, Hex),
}

impl Guarded<'_> {
    fn check(&self) -> Result<(), StoreError> {
        require_unchanged(self.archiver.check_identity(self.timeline))
    }
}

impl Store for Guarded<'_> {
    fn list(&self, dir: &str, after: Option<&str>) -> Result<Vec<Object>, StoreError> {
        self.archiver.store.list(dir, after)
    }

    fn read(&self, path: &str) -> Result<Box<dyn Read + Send>, StoreError> {
        self.archiver.store.read(path)
    }

    fn put(&self, path: &str, data: Bytes) -> Result<(), StoreError> {
        self.archiver.store.put_checked(path, data, &|| self.check())
    }

    fn create(&self, path: &str, data: Bytes) -> Result<(), StoreError> {
        self.check().and_then(|()| self.archiver.store.create(path, data))
    }

    fn upload(&self, path: &str) -> Result<Box<dyn Upload>, StoreError> {
        self.archiver.store.upload(path)
    }

    fn delete(&self, path: &str) -> Result<(), StoreError> {
        self.archiver.store.delete(path)
    }
}

fn require_unchanged(is_unchanged: Result<bool, Error>) -> Result<(), StoreError> {
    let message = match is_unchanged {
        Ok(true) => return Ok(()),
        Ok(false) => "the archive was removed or replaced during an upload".to_owned(),
        Err(Error::Store(error)) => return Err(error),
        Err(error) => error.to_string(),
    };
    Err(StoreError { kind: StoreErrorKind::Unavailable, message })
}
