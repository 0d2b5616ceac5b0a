//! Reads and writes the head of a timeline.
//!
//! The head is one object that the leader replaces. If the store refuses that, as write-once buckets do, the timeline
//! switches to numbered heads for good, and the last one counts.

use super::timelines::intact;
use crate::records::{self, Head, Hex};
use crate::store::{StoreError, StoreErrorKind};
use crate::{Error, Store, layout};

/// The location of a timeline's head.
#[derive(Clone, Debug, Eq, PartialEq)]
pub(super) struct HeadFile {
    /// The timeline's number and ID.
    pub(super) timeline: (u32, Hex),
    /// The path of the last numbered head that this member has seen.
    numbered: Option<String>,
}

impl HeadFile {
    pub(super) fn new(timeline: (u32, Hex)) -> Self {
        Self { timeline, numbered: None }
    }

    /// Reads the head, unless it is missing, damaged or foreign. A listing costs much more than a read, so this looks
    /// for the first numbered head only with `search`.
    pub(super) fn read(&mut self, store: &dyn Store, search: bool) -> Result<Option<Head>, Error> {
        let (number, id) = self.timeline;
        if search || self.numbered.is_some() {
            let listed = store.list(&layout::heads(number), self.numbered.as_deref())?;
            let newest = listed.into_iter().map(|it| it.path).rfind(|path| layout::is_numbered_head(number, path));
            self.numbered = newest.or(self.numbered.take());
        }
        let path = self.numbered.clone().unwrap_or_else(|| layout::head(number));
        Ok(intact(records::read::<Head>(store, &path))?.filter(|head| head.timeline_id == id))
    }

    /// Writes a head as the leader of `term`, and returns its size. `count` must grow with each call.
    pub(super) fn write(&mut self, store: &dyn Store, head: &Head, term: u64, count: u64) -> Result<u64, Error> {
        let (number, data) = (self.timeline.0, records::encode(head));
        let bytes = data.len() as u64;
        if self.numbered.is_none() {
            match store.put(&layout::head(number), data.clone()) {
                Err(error) if may_be_write_once(&error) => {}
                written => return Ok(written.map(|()| bytes)?),
            }
        }
        let path = layout::numbered_head(number, head.mark.index, term, count);
        store.put(&path, data)?;
        self.numbered = Some(path);
        Ok(bytes)
    }
}

/// Returns whether a write may have failed only because the object exists.
pub(super) fn may_be_write_once(error: &StoreError) -> bool {
    matches!(error.kind, StoreErrorKind::Denied | StoreErrorKind::Exists)
}
