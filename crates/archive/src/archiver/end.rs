//! Reads the end of a timeline: its head, and what was written after it.

use cetera_state::StateExport;

use super::Archiver;
use super::head::HeadFile;
use super::proof::Point;
use crate::chunk::Chunk;
use crate::layout::{self, BaseName, ChunkName};
use crate::records::{self, Epoch, Head, Manifest, Mark, Timeline, intact};
use crate::status::{Failure, FailureCause};
use crate::{Error, Store};

pub(super) struct End {
    pub(super) timeline: Timeline,
    pub(super) file: HeadFile,
    /// The head as it is stored.
    pub(super) head: Option<Head>,
    /// The end of the log, and the chunk that ends there.
    pub(super) log: Option<(Mark, Option<String>)>,
    /// Whether entries are missing between the head and the end of the log.
    pub(super) has_gap: bool,
    /// The latest states that the timeline's cluster is known to have had.
    points: Vec<Point>,
    is_encrypted: bool,
}

impl End {
    /// Returns the end of a timeline that has only its record.
    pub(super) fn empty(number: u32, timeline: Timeline) -> Self {
        let file = HeadFile::new((number, timeline.id));
        Self { timeline, file, head: None, log: None, has_gap: false, points: Vec::new(), is_encrypted: false }
    }

    /// This takes a few calls, however long the log is.
    pub(super) fn read(store: &dyn Store, number: u32, timeline: Timeline) -> Result<Self, Error> {
        let mut end = Self::empty(number, timeline);
        end.head = end.file.read(store, true)?;
        if let Some(head) = &end.head {
            end.log = Some((head.mark, head.chunk.clone()));
            end.points.push(Point::of_head(store, number, head)?);
            end.is_encrypted = head.encrypted == Some(true);
        }
        end.read_chunks(store)?;
        end.read_base(store)?;
        if let Some(start) = end.timeline.start.as_ref().filter(|_| end.points.is_empty()) {
            end.points.push(Point::new(start.mark, start.epoch, None));
            end.is_encrypted |= start.encrypted;
        }
        Ok(end)
    }

    pub(super) fn number(&self) -> u32 {
        self.file.timeline.0
    }

    /// Returns the last archived index and revision, and the time in the head.
    pub(super) fn reach(&self) -> Mark {
        let (last, _) = self.last().unwrap_or_default();
        Mark { time_ms: self.head.as_ref().map_or(0, |head| head.mark.time_ms), ..last }
    }

    /// Returns the latest point and its epoch.
    pub(super) fn last(&self) -> Option<(Mark, Option<Epoch>)> {
        self.points.iter().max_by_key(|point| point.mark.index).map(|point| (point.mark, point.epoch))
    }

    pub(super) fn contradicts(&self, state: &StateExport) -> bool {
        self.points.iter().any(|point| point.contradicts(state))
    }

    pub(super) fn has_forked_from(&self, state: &StateExport) -> bool {
        self.points.iter().any(|point| point.has_forked_from(state))
    }

    fn read_chunks(&mut self, store: &dyn Store) -> Result<(), Error> {
        let number = self.number();
        let dir = layout::log(number);
        let after = self.log.clone().map(|(mark, chunk)| chunk.unwrap_or_else(|| format!("{dir}/{:020}", mark.index)));
        let (mut index, mut last) = (self.log.as_ref().map_or(0, |(mark, _)| mark.index), None);
        for name in store.list(&dir, after.as_deref())?.iter().filter_map(|it| ChunkName::parse(number, &it.path)) {
            if name.last > index {
                self.has_gap |= name.first > index + 1;
                (index, last) = (name.last, Some(name));
            }
        }
        let Some(name) = last else { return Ok(()) };
        // A damaged chunk proves nothing, so no member continues it.
        let header = Chunk::find(store, self.file.timeline, name)?.map(|chunk| chunk.header).unwrap_or_default();
        self.points.push(Point::new(name.end(), header.epoch, header.hash).completed(store, self.file.timeline)?);
        self.is_encrypted |= !header.recipients.is_empty();
        self.log = Some((name.end(), Some(name.path(number))));
        Ok(())
    }

    /// Reads the newest base if it is ahead of the log.
    fn read_base(&mut self, store: &dyn Store) -> Result<(), Error> {
        let (number, id) = self.file.timeline;
        let listed = store.list(&layout::bases(number), None)?;
        let files: Vec<_> = listed.iter().filter_map(|object| BaseName::parse(number, &object.path)).collect();
        let Some((newest, _)) = files.iter().rfind(|(_, file)| *file == layout::MANIFEST) else { return Ok(()) };
        let is_ahead = self.log.as_ref().is_none_or(|(mark, _)| newest.index > mark.index);
        if is_ahead || self.head.as_ref().is_none_or(|head| head.encrypted.is_none()) {
            self.is_encrypted |= files.iter().any(|(name, file)| name.index >= newest.index && file.ends_with(".age"));
        }
        if is_ahead
            && let Some(base) = intact(records::read::<Manifest>(store, &newest.path(number, layout::MANIFEST)))?
            && base.timeline_id == id
        {
            self.points.push(Point::new(base.mark, base.epoch, Some(base.hash)));
            self.log.get_or_insert((base.mark, None));
        }
        Ok(())
    }
}

impl Archiver {
    /// Returns whether the log of `state` is proven to continue a timeline.
    pub(super) fn continues(&self, state: &StateExport, end: &End) -> bool {
        // The writer of the last point had proven the ones before it.
        let last = end.points.iter().max_by_key(|point| point.mark.index);
        !end.contradicts(state) && last.is_none_or(|last| self.proves(state, last))
    }

    /// Fails if this member would add plain text to an archive that is encrypted at `end`.
    pub(super) fn check_encryption(&self, end: &End) -> Result<(), Failure> {
        if !end.is_encrypted || self.cipher.is_some() || self.options.allows_plaintext {
            return Ok(());
        }
        let message = format!(
            "timeline {} is encrypted, but this member has no key, so it uploads nothing; set --backup-key-file as on \
             the other members, or set --backup-allow-plaintext to stop encrypting",
            end.number()
        );
        Err(Failure { cause: FailureCause::Unencrypted, message })
    }
}
