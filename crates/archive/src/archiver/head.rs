//! Reads and writes the head of a timeline.
//!
//! The head is one object that the leader replaces. If the store refuses that, as write-once buckets do, the timeline
//! switches to numbered heads for good, and the last one counts.

use crate::records::{self, Head, Hex, intact};
use crate::store::{StoreError, StoreErrorKind};
use crate::{Error, Store, catalog, layout};

/// The location of a timeline's head.
#[derive(Clone, Debug, Eq, PartialEq)]
pub(super) struct HeadFile {
    /// The timeline's number and ID.
    pub(super) timeline: (u32, Hex),
    /// The last numbered head that this member has seen, or 0.
    pub(super) numbered: u64,
}

impl HeadFile {
    pub(super) fn new(timeline: (u32, Hex)) -> Self {
        Self { timeline, numbered: 0 }
    }

    /// Reads the head, unless it is missing, damaged or foreign. A listing costs much more than a read, so this looks
    /// for the first numbered head only with `search`.
    pub(super) fn read(&mut self, store: &dyn Store, search: bool) -> Result<Option<Head>, Error> {
        let (number, id) = self.timeline;
        if search || self.numbered > 0 {
            self.numbered = catalog::last_head(store, number, self.numbered, search)?;
        }
        let path = layout::current_head(number, self.numbered);
        Ok(intact(records::read::<Head>(store, &path))?.filter(|head| head.timeline_id == id))
    }

    /// Writes a head, and returns its size.
    pub(super) fn write(&mut self, store: &dyn Store, head: &Head) -> Result<u64, Error> {
        let (number, data) = (self.timeline.0, records::encode(head));
        let bytes = data.len() as u64;
        if self.numbered == 0 {
            match store.put(&layout::head(number), data.clone()) {
                Err(error) if may_be_write_once(&error) => {}
                written => return Ok(written.map(|()| bytes)?),
            }
        }
        match store.create(&layout::numbered_head(number, self.numbered + 1), data.clone()) {
            // A deposed leader or an attempt that seemed to fail has taken the number.
            Err(error) if may_be_write_once(&error) => {
                self.numbered = catalog::last_head(store, number, self.numbered, true)?;
                store.create(&layout::numbered_head(number, self.numbered + 1), data)?;
            }
            created => created?,
        }
        self.numbered += 1;
        Ok(bytes)
    }
}

/// Returns whether a write may have failed only because the object exists.
pub(super) fn may_be_write_once(error: &StoreError) -> bool {
    matches!(error.kind, StoreErrorKind::Denied | StoreErrorKind::Exists)
}
