//! Finds where a new leader continues the archive, or starts a timeline if its log continues none.

use super::Archiver;
use super::end::End;
use super::marks::Sample;
use super::shared::Tenure;
use super::timelines::{Claims, Survey, survey};
use crate::Error;
use crate::records::Head;
use crate::status::Failure;

/// A member that loses a claim finds the winner's timeline on its next attempt, unless other clusters keep claiming.
const CLAIM_ATTEMPTS: usize = 3;
/// If the head is this much older than an interval, the cluster was down or this member's clock is ahead.
const SILENCE_MS_MAX: u64 = 10 * 60_000;

/// The outcome of a search for the timeline that a member's log continues.
enum Search {
    Found(Box<End>),
    /// With `is_unproven`, nothing contradicts the newest timeline, so another member may be able to prove it.
    None {
        is_unproven: bool,
    },
    /// The member cannot confirm that its state is current.
    Undecided,
}

impl Archiver {
    /// Starts a tenure for `term`, unless the member turns out not to lead. With `may_wait`, it starts no timeline
    /// while a follower could still extend the archive to a point that this member can prove.
    pub(super) fn resume(&self, claims: &mut Claims, term: u64, may_wait: bool) -> Result<(), Failure> {
        for _ in 0..CLAIM_ATTEMPTS {
            let survey = survey(&*self.store, &self.source.published())?;
            self.check_presence(survey.is_empty())?;
            let end = match self.search(&survey)? {
                Search::Found(end) => Some(*end),
                Search::None { is_unproven: true } if may_wait => return Ok(()),
                Search::None { .. } => {
                    self.shared().set_head(None, None);
                    self.claim(claims, term, &survey)?
                }
                Search::Undecided => return Ok(()),
            };
            if !self.leads_in(term) {
                return Ok(());
            }
            if let Some(end) = end {
                self.announce_claim(claims, end.number(), &end.timeline);
                self.shared().set_head(Some(end.file.timeline), end.head.clone());
                self.check_encryption(&end)?;
                self.begin_tenure(term, end);
                return Ok(());
            }
        }
        Err(Error::other("cannot claim a timeline, because other members or clusters keep taking the next number")
            .into())
    }

    pub(super) fn leads_in(&self, term: u64) -> bool {
        let published = self.source.published();
        super::leads(&published) && published.term == term
    }

    /// Returns the newest timeline that this member's log continues. A newer one may belong to a copy of the cluster.
    fn search(&self, survey: &Survey) -> Result<Search, Error> {
        let (forked, mut given_up, mut is_unproven) = (self.shared().forked, None, None);
        for (number, timeline) in survey.own().take_while(|(number, _)| *number > forked) {
            let end = End::read(&*self.store, *number, timeline.clone())?;
            // The archive was read first, so after this the member has applied all of it, even if a successor wrote it.
            let Some(state) = self.current_state() else { return Ok(Search::Undecided) };
            if Some(end.reach().index) > given_up && self.continues(&state, &end) {
                return Ok(Search::Found(Box::new(end)));
            }
            is_unproven.get_or_insert(!end.contradicts(&state));
            given_up = given_up.max(self.began_at(&state, timeline));
        }
        Ok(Search::None { is_unproven: is_unproven == Some(true) })
    }

    fn begin_tenure(&self, term: u64, end: End) {
        let published = self.source.published();
        let mut shared = self.shared();
        let now = Sample::of(&published, shared.clock);
        let (number, (mark, chunk)) = (end.number(), end.log.unwrap_or((now.mark, None)));
        let silence_ms = now.mark.time_ms.saturating_sub(mark.time_ms);
        if silence_ms > self.options.interval_ms + SILENCE_MS_MAX {
            shared.clock.suspect(silence_ms);
        }
        let summary = end.head.unwrap_or_else(|| Head {
            timeline_id: end.timeline.id,
            last_gap_ms: shared.lost_ms.take(),
            ..Head::default()
        });
        shared.archived = mark.index;
        let (encrypted, interval_ms) = (Some(self.cipher.is_some()), Some(self.options.interval_ms));
        shared.tenure = Some(Tenure {
            term,
            number,
            timeline: end.timeline,
            file: end.file,
            run: shared.rng.next_u64(),
            restorable_from: (summary.restorable && !end.has_gap).then_some(0),
            // The epoch is set along with the mark before the head is written.
            head: Head { mark, epoch: None, chunk, encrypted, interval_ms, ..summary },
            log_bytes: 0,
        });
    }
}
