//! Uploads the entries that the archive lacks from any member, whether or not it leads.
//!
//! When a whole cluster stops, its last writes may be known only to members that have no leader or quorum. Applied
//! entries are committed, so any member may add them to a timeline that its log continues. It writes only chunks: the
//! next leader finds them after the head.

use cetera_node::Published;

use super::end::End;
use super::timelines::survey;
use super::{Archiver, may_write};
use crate::layout::ChunkName;
use crate::records::Mark;
use crate::status::Failure;
use crate::{Error, chunk};

impl Archiver {
    /// Uploads the applied entries that the archive lacks. This needs no quorum, and never waits for [`Archiver::sync`].
    pub fn flush(&self) -> Result<(), Failure> {
        let published = self.observe();
        if published.history.awaits_archive && !published.withholds_state() && published.history.history.is_decided() {
            return Err(Error::other("this member has not compared its log with the archive yet").into());
        }
        if !may_write(&published) || self.flush_as_leader(&published)? {
            return Ok(());
        }
        let Some(end) = self.end_to_flush(&published)? else { return Ok(()) };
        self.check_encryption(&end)?;
        let Some((mut mark, _)) = end.log else { return Err(Error::other("the archive has no base yet").into()) };
        let wal = self.source.wal();
        while mark.index < published.applied_index {
            let first = mark.index + 1;
            // A quorum of other members can commit an entry before it reaches this member's log.
            let samples = self
                .shared()
                .marks
                .between(first, self.source.published().logged_index.min(published.applied_index).min(wal.range().1));
            if samples.is_empty() {
                return Err(Error::other(format!("entry {first} has not reached this member's log")).into());
            }
            let (header, data) = chunk::encode(self.cipher.as_deref(), &mut |out| {
                self.fill_chunk(out, &wal, end.timeline.id, first, &samples)
            })
            .map_err(|error| Error::other(format!("cannot archive the log from entry {first}: {error}")))?;
            mark = Mark { index: header.last, ..*header.marks.last().unwrap_or(&mark) };
            let name = ChunkName { first, last: mark.index, revision: mark.revision, time_ms: mark.time_ms };
            self.put_chunk(end.file.timeline, name, data)?;
        }
        Ok(())
    }

    /// Returns the end of the timeline that this member's log continues, or `None` if the archive is ahead of it.
    fn end_to_flush(&self, published: &Published) -> Result<Option<End>, Failure> {
        let survey = survey(&*self.store, published)?;
        let Some((newest, _)) = survey.own().next() else {
            return Err(Error::other("the archive has no timeline for this cluster yet").into());
        };
        let (forked, mut given_up) = (self.shared().forked, None);
        for (number, timeline) in survey.own().take_while(|(number, _)| *number > forked) {
            let end = End::read(&*self.store, *number, timeline.clone())?;
            let Some(state) = self.source.export() else { break };
            if Some(end.reach().index) > given_up && self.continues(&state, &end) {
                return Ok(Some(end));
            }
            if !end.has_forked_from(&state) && end.reach().index > state.applied_index {
                return Ok(None);
            }
            given_up = given_up.max(self.began_at(&state, timeline));
        }
        Err(Error::other(format!("this member's log does not continue timeline {newest}")).into())
    }

    /// Continues this member's tenure, which also advances the head. Returns whether the archive is then complete.
    fn flush_as_leader(&self, published: &Published) -> Result<bool, Failure> {
        let Ok(mut stream) = self.stream.try_lock() else { return Ok(false) };
        let is_behind = || {
            let shared = self.shared();
            let tenure = shared.tenure.as_ref().filter(|tenure| tenure.holds(published))?;
            Some(tenure.head.mark.index < published.applied_index)
        };
        while is_behind() == Some(true) && self.lead(&mut stream, published.term)? {}
        Ok(is_behind() == Some(false))
    }
}
