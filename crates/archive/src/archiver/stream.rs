//! Streams the leader's applied entries from the write-ahead log into chunks, and writes the head.

use std::io::{self, Write};
use std::ops::ControlFlow;

use bytes::Bytes;
use cetera_storage::wal::{WalError, WalReader};

use super::Archiver;
use super::follow::Follower;
use super::head::may_be_write_once;
use super::marks::Sample;
use super::ownership::Ownership;
use super::shared::Tenure;
use super::timelines::Claims;
use crate::chunk::{self, Chunk, Header};
use crate::layout::ChunkName;
use crate::records::{Epoch, Head, Hex, Mark};
use crate::status::Failure;
use crate::{Error, Store as _};

/// The state that only [`Archiver::sync`] uses.
#[derive(Default)]
pub(super) struct Stream {
    pub(super) follower: Follower,
    claims: Claims,
    ownership: Ownership,
    /// The last term that this member led, and the elapsed time until which it waits for another member to upload the
    /// entries that it lacks.
    handover: (u64, u64),
    /// The last head that this member tried to write. A failed attempt may still have taken effect.
    unconfirmed: Option<Head>,
}

impl Archiver {
    /// Does the leader's part of [`Archiver::sync`].
    pub(super) fn lead(&self, stream: &mut Stream, term: u64) -> Result<bool, Failure> {
        self.check_head(stream)?;
        let is_resuming = self.shared().tenure.is_none();
        let now = self.shared().clock.elapsed_ms;
        if stream.handover.0 != term {
            stream.handover = (term, now + self.handover_ms());
        }
        let may_wait = is_resuming && now < stream.handover.1 && !self.source.published().is_alone;
        if is_resuming {
            self.resume(&mut stream.claims, term, may_wait)?;
            stream.ownership.review_at = 0;
        }
        let tenure = self.shared().tenure.clone();
        if let Some(tenure) = tenure
            && !self.review_ownership(&mut stream.ownership, &tenure)?
        {
            return Ok(false);
        }
        let published = self.observe();
        let Some(tenure) = self.shared().tenure.clone().filter(|it| it.holds(&published)) else { return Ok(false) };
        let first = tenure.head.mark.index + 1;
        if first > published.applied_index {
            self.refresh_head(stream, &tenure)?;
            return Ok(false);
        }
        let wal = self.source.wal();
        let (wal_first, wal_last) = wal.range();
        if wal_first > first {
            if may_wait {
                // The next attempt lists the chunks again.
                self.shared().tenure = None;
            } else {
                self.skip_gap(stream, &tenure)?;
            }
            return Ok(false);
        }
        // A quorum of other members can commit an entry before it reaches this member's log.
        let samples = self.shared().marks.between(first, published.logged_index.min(wal_last));
        let Some(goal) = samples.last().map(|sample| sample.mark.index) else { return Ok(false) };
        let Some((header, data)) = self.encode_chunk(&wal, &tenure, &samples)? else {
            self.skip_gap(stream, &tenure)?;
            return Ok(false);
        };
        self.upload_chunk(&tenure, &header, data)?;
        // Only a sampled state has the exact revision and time that the head promises.
        if header.hash.is_some() {
            self.write_head(stream)?;
        }
        Ok(header.last < goal)
    }

    /// Ends the tenure if another member has written the head. That is a deposed leader, whose log this one continues,
    /// or the leader of a copy of the cluster. The tenure also ends if the store now holds another archive.
    fn check_head(&self, stream: &mut Stream) -> Result<(), Error> {
        let Some(Tenure { mut file, run, .. }) = self.shared().tenure.clone() else { return Ok(()) };
        let stored = file.read(&*self.store, false)?;
        if stored.is_none() && !self.check_identity(file.timeline)? {
            return Ok(());
        }
        self.recheck_presence()?;
        let mut shared = self.shared();
        let is_own = stored.is_none() || stored == shared.head || stored == stream.unconfirmed;
        let Some(tenure) = shared.tenure_in(run) else { return Ok(()) };
        if !is_own {
            shared.tenure = None;
        } else if stored.is_some() {
            let uploaded = tenure.head.mark.index;
            tenure.file.numbered = tenure.file.numbered.max(file.numbered);
            shared.set_head(Some(file.timeline), stored);
            // The chunks may reach past the stored head.
            shared.archived = uploaded;
        }
        Ok(())
    }

    /// Encodes the entries after the tenure's head, up to the last of `samples` or until the chunk is full. Returns
    /// `None` if the write-ahead log no longer has them.
    fn encode_chunk(
        &self,
        wal: &WalReader,
        tenure: &Tenure,
        samples: &[Sample],
    ) -> Result<Option<(Header, Bytes)>, Error> {
        let (first, timeline_id) = (tenure.head.mark.index + 1, tenure.timeline.id);
        match chunk::encode(self.cipher.as_deref(), &mut |out| self.fill_chunk(out, wal, timeline_id, first, samples)) {
            Ok(encoded) => Ok(Some(encoded)),
            Err(error) => match error.get_ref().and_then(|inner| inner.downcast_ref()) {
                Some(WalError::Gap { .. }) => Ok(None),
                _ => Err(Error::other(format!("cannot archive the log from entry {first}: {error}"))),
            },
        }
    }

    pub(super) fn fill_chunk(
        &self,
        out: &mut dyn Write,
        wal: &WalReader,
        timeline_id: Hex,
        first: u64,
        samples: &[Sample],
    ) -> io::Result<Header> {
        let goal = samples.last().map_or(first, |sample| sample.mark.index);
        let (mut last, mut term, mut bytes, mut passed) = (0, 0, 0, 0);
        let scanned = wal.scan(first, goal + 1, |entry| {
            (last, term, bytes) = (entry.index, entry.term, bytes + entry.data.len());
            let is_sampled = samples.get(passed).is_some_and(|sample| sample.mark.index == last);
            passed += usize::from(is_sampled);
            // A half-full chunk ends at the next sample, because the one after that may not fit.
            let limit = if is_sampled { self.options.chunk_bytes / 2 } else { self.options.chunk_bytes };
            match chunk::write_entry(out, &entry.data) {
                Ok(()) if bytes < limit => ControlFlow::Continue(()),
                written => ControlFlow::Break(written),
            }
        });
        scanned.map_err(io::Error::other)?.transpose()?;
        let end = samples[..passed].last().filter(|sample| sample.mark.index == last);
        Ok(Header {
            timeline_id,
            first,
            last,
            marks: samples[..passed].iter().map(|sample| sample.mark).collect(),
            written_ms: Some(self.source.now_ms()),
            jumped_ms: samples[..passed].last().or(samples.first()).map(|it| it.jumped_ms).filter(|ms| *ms > 0),
            coarse: samples[..passed].iter().filter(|it| it.is_coarse).map(|it| it.mark.index).collect(),
            next_mark: samples.get(passed).filter(|it| end.is_none() && !it.is_coarse).map(|it| it.mark.index),
            hash: end.map(|sample| sample.hash),
            epoch: self.identify(epoch_of(term, samples), last),
            recipients: self.recipients(),
        })
    }

    fn upload_chunk(&self, tenure: &Tenure, header: &Header, data: Bytes) -> Result<(), Error> {
        let Mark { revision, time_ms, .. } = *header.marks.last().unwrap_or(&tenure.head.mark);
        let name = ChunkName { first: header.first, last: header.last, revision, time_ms };
        let (path, bytes) = (name.path(tenure.number), data.len() as u64);
        self.put_chunk(tenure.id(), name, data)?;
        let mut shared = self.shared();
        shared.uploaded_bytes += bytes;
        shared.archived = header.last;
        if let Some(Tenure { head, log_bytes, .. }) = shared.tenure_in(tenure.run) {
            head.mark = Mark { index: header.last, revision, time_ms };
            (head.epoch, head.hash, head.chunk) = (header.epoch, header.hash, Some(path));
            *log_bytes += bytes;
        }
        Ok(())
    }

    /// Stores a chunk. A write-once store refuses a retry if the failed attempt took effect, which is not an error.
    pub(super) fn put_chunk(&self, timeline: (u32, Hex), name: ChunkName, data: Bytes) -> Result<(), Error> {
        match self.guarded(timeline).put(&name.path(timeline.0), data) {
            Err(error) if may_be_write_once(&error) && Chunk::read(&*self.store, timeline, name).is_ok() => Ok(()),
            stored => Ok(stored?),
        }
    }

    /// Continues from the current state, because the entries after the head are lost.
    fn skip_gap(&self, stream: &mut Stream, tenure: &Tenure) -> Result<(), Error> {
        let published = self.source.published();
        // A deposed leader's log may have been released or replaced, which says nothing about the archive.
        if !tenure.holds(&published) {
            return Ok(());
        }
        let epoch = self.identify(published.epoch.map(Into::into), published.applied_index);
        let mut shared = self.shared();
        let (now, run) = (Sample::of(&published, shared.clock), shared.rng.next_u64());
        let Some(current) = shared.tenure_in(tenure.run) else { return Ok(()) };
        current.run = run;
        current.head = Head {
            mark: now.mark,
            epoch,
            hash: Some(now.hash),
            chunk: None,
            gaps: current.head.gaps + u32::from(current.restorable_from.take().is_some()),
            last_gap_ms: Some(now.mark.time_ms),
            ..current.head.clone()
        };
        shared.archived = now.mark.index;
        shared.warn(format!(
            "the backup archive has a gap after revision {}, because this member no longer has log entry {}; archiving \
             continues from revision {} with a new base",
            tenure.head.mark.revision,
            tenure.head.mark.index + 1,
            now.mark.revision,
        ));
        drop(shared);
        self.write_head(stream)
    }

    /// Rewrites the head of an idle cluster with the current time, so that a restore to a recent time succeeds, and
    /// other clusters can tell that this one is alive.
    fn refresh_head(&self, stream: &mut Stream, tenure: &Tenure) -> Result<(), Error> {
        let clock = self.shared().clock;
        if !self.source.confirm() {
            return Ok(());
        }
        // The time was read before the confirmation, so no later entry had been committed by then.
        let published = self.source.published();
        let now = Sample::of(&published, clock);
        let known = tenure.head.epoch.filter(|known| now.epoch.is_some_and(|epoch| epoch.term == known.term));
        let epoch = self.identify(known.or(now.epoch), now.mark.index);
        let mut shared = self.shared();
        let is_idle = now.mark.index == tenure.head.mark.index && tenure.holds(&published);
        let Some(Tenure { head, .. }) = shared.tenure_in(tenure.run).filter(|_| is_idle) else { return Ok(()) };
        (head.mark, head.epoch, head.hash) = (now.mark, epoch, Some(now.hash));
        drop(shared);
        self.write_head(stream)
    }

    fn write_head(&self, stream: &mut Stream) -> Result<(), Error> {
        let Some(tenure) = self.shared().tenure.clone() else { return Ok(()) };
        let (head, mut file) = (tenure.next_head(), tenure.file.clone());
        stream.unconfirmed = Some(head.clone());
        let bytes = file.write(&self.guarded(tenure.id()), &head)?;
        let mut shared = self.shared();
        // A review may have left the timeline in the meantime.
        let Some(current) = shared.tenure.as_mut().filter(|current| current.id() == tenure.id()) else { return Ok(()) };
        current.file.numbered = current.file.numbered.max(file.numbered);
        shared.uploaded_bytes += bytes;
        shared.set_head(Some(tenure.id()), Some(head));
        Ok(())
    }
}

/// Returns the epoch of `term`, if it was sampled.
fn epoch_of(term: u64, samples: &[Sample]) -> Option<Epoch> {
    samples.iter().filter_map(|sample| sample.epoch).rfind(|epoch| epoch.term == term)
}
