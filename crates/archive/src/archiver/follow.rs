//! Reads the head on a member that does not archive, and uploads the entries that a new leader lacks.

use cetera_node::Published;

use super::Archiver;
use super::head::HeadFile;
use super::ownership::REVIEW_INTERVAL_MS;
use super::proof::Point;
use super::timelines::survey;
use crate::Error;
use crate::records::Head;
use crate::status::Failure;

/// How often a follower looks for a newer timeline even though nothing suggests that there is one.
const SURVEY_INTERVAL_MS: u64 = 60_000;

#[derive(Default)]
pub(super) struct Follower {
    /// The head that was last read.
    file: Option<HeadFile>,
    /// The elapsed time at which the timelines are next listed.
    survey_at: u64,
    /// The current term, and the elapsed time until which this member may upload for its leader.
    handover: (u64, u64),
    has_warned: bool,
    /// Whether another history has replaced this one, and the elapsed time at which that is next checked.
    replaced: (bool, u64),
}

impl Archiver {
    pub(super) fn follow(&self, follower: &mut Follower, published: &Published) -> Result<(), Failure> {
        if !published.history.history.is_decided() {
            return Ok(());
        }
        let shared = self.shared();
        let (known, before, now) = (shared.timeline, shared.head.clone(), shared.clock.elapsed_ms);
        let (is_observing, read_at) = (shared.marks.is_observing(shared.clock), shared.clock);
        drop(shared);
        // After a restart, a partition or a lag, only a fast read shows that this member has caught up.
        if !is_observing && published.leader != 0 && self.source.confirm() {
            self.observe();
            self.shared().marks.confirm(read_at);
        }
        if follower.file.as_ref().map(|file| file.timeline) != known {
            follower.file = known.map(HeadFile::new);
        }
        let head = follower.file.as_mut().map_or(Ok(None), |file| self.read_own_head(file, false))?;
        let is_stuck = head.as_ref().is_none_or(|head| {
            before.is_some_and(|before| before == *head) && head.mark.index != published.applied_index
        });
        if follower.handover.0 != published.term {
            follower.handover = (published.term, now + self.handover_ms());
        }
        // A leader that joined by snapshot lacks the entries after the head, and one that came from etcd lacks its epoch.
        // Both wait for another member to extend the archive.
        let is_behind = head.as_ref().is_some_and(|head| head.mark.index < published.applied_index);
        self.warn_of_plaintext(follower, head.as_ref());
        // Without a leader, nothing records in the head that a restore would now choose another timeline.
        if published.leader != 0 {
            follower.replaced = (false, now + REVIEW_INTERVAL_MS);
        } else if now >= follower.replaced.1 {
            follower.replaced = (self.has_successor(published)?, now + REVIEW_INTERVAL_MS);
        }
        let is_replaced = follower.replaced.0;
        let judged = |head: Option<Head>| head.map(|head| Head { contested: head.contested || is_replaced, ..head });
        self.shared().set_head(known, judged(head));
        if is_stuck && is_behind && published.leader != 0 && now < follower.handover.1 {
            // After a failure, the leader records a gap or starts a timeline.
            let _ = self.flush();
        }
        if is_stuck || now >= follower.survey_at {
            let (file, head) = self.find_head(follower.file.as_ref(), published)?.unzip();
            self.shared().set_head(file.as_ref().map(|file| file.timeline), judged(head));
            (follower.file, follower.survey_at) = (file, now + SURVEY_INTERVAL_MS);
        } else {
            self.recheck_presence()?;
        }
        Ok(())
    }

    /// Returns the head that reaches furthest into this member's log. A newer timeline may belong to a copy of the
    /// cluster that has written nothing since.
    fn find_head(&self, known: Option<&HeadFile>, published: &Published) -> Result<Option<(HeadFile, Head)>, Failure> {
        let (mut best, mut reached) = (None, None);
        let survey = survey(&*self.store, published)?;
        self.check_presence(survey.is_empty())?;
        for (number, timeline) in survey.own() {
            if reached >= Some(published.applied_index) {
                break;
            }
            let id = (*number, timeline.id);
            let mut file = known.filter(|file| file.timeline == id).cloned().unwrap_or_else(|| HeadFile::new(id));
            if let Some(head) = self.read_own_head(&mut file, true)?.filter(|head| Some(head.mark.index) > reached) {
                (reached, best) = (Some(head.mark.index), Some((file, head)));
            } else {
                reached = reached.max(self.source.export().and_then(|state| self.began_at(&state, timeline)));
            }
        }
        Ok(best)
    }

    /// Reads a head, and returns it if it belongs to this member's log.
    fn read_own_head(&self, file: &mut HeadFile, search: bool) -> Result<Option<Head>, Error> {
        let Some(head) = file.read(&*self.store, search)? else { return Ok(None) };
        let shared = self.shared();
        let before = shared.head.as_ref().filter(|_| shared.timeline == Some(file.timeline));
        let is_unchanged = before.is_some_and(|it| (it.mark.index, it.epoch) == (head.mark.index, head.epoch));
        let before = before.cloned();
        drop(shared);
        let published = self.source.published();
        let is_applied = head.mark.index <= published.applied_index;
        let is_current_epoch = head.epoch.is_some_and(|it| it.mark.0 != 0 && published.epoch == Some(it.into()));
        if is_applied && (is_unchanged || is_current_epoch) {
            return Ok(Some(head));
        }
        let point = Point::of_head(&*self.store, file.timeline.0, &head)?;
        let is_current = is_applied || (published.leader != 0 && self.source.confirm());
        Ok(match self.source.export() {
            Some(state) if is_current => self.proves(&state, &point).then_some(head),
            // A member that is cut off cannot tell whose head this is, and keeps the last one that it proved.
            Some(state) if !point.has_forked_from(&state) => {
                self.shared().unproven_head = Some(head);
                before
            }
            _ => None,
        })
    }

    /// Warns once if this member has a key but the leader does not encrypt, which only a follower can notice.
    fn warn_of_plaintext(&self, follower: &mut Follower, head: Option<&Head>) {
        let Some(encrypted) = head.and_then(|head| head.encrypted).filter(|_| self.cipher.is_some()) else { return };
        if !std::mem::replace(&mut follower.has_warned, !encrypted) && !encrypted {
            let message = "the leader does not encrypt the backup, although this member has a key; set \
                           --backup-key-file on every member";
            self.shared().warn(message.to_owned());
        }
    }
}
