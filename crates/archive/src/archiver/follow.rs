//! Reads the head on a member that does not archive, and uploads the entries that a new leader lacks.

use cetera_node::Published;

use super::Archiver;
use super::timelines::{read_head, survey};
use crate::status::Failure;

/// How often a follower looks for a newer timeline even though nothing suggests that there is one.
const SURVEY_INTERVAL_MS: u64 = 60_000;

#[derive(Default)]
pub(super) struct Follower {
    /// The elapsed time at which the timelines are next listed.
    survey_at: u64,
    /// The current term, and the elapsed time until which this member may upload for its leader.
    handover: (u64, u64),
}

impl Archiver {
    pub(super) fn follow(&self, follower: &mut Follower, published: &Published) -> Result<(), Failure> {
        if !published.history.history.is_decided() {
            return Ok(());
        }
        let shared = self.shared();
        let (known, before, now) = (shared.timeline, shared.head.clone(), shared.clock.elapsed_ms);
        drop(shared);
        let read = |timeline: Option<_>| timeline.map_or(Ok(None), |timeline| read_head(&*self.store, timeline));
        let head = read(known)?;
        let is_stuck = head.as_ref().is_none_or(|head| {
            before.is_some_and(|before| before == *head) && head.mark.index != published.applied_index
        });
        if follower.handover.0 != published.term {
            follower.handover = (published.term, now + self.handover_ms());
        }
        // A leader that joined by snapshot lacks the entries after the head, and waits for another member to upload them.
        let is_behind = head.as_ref().is_some_and(|head| head.mark.index < published.applied_index);
        self.shared().set_head(known, head);
        if is_stuck && is_behind && published.leader != 0 && now < follower.handover.1 && self.flush().is_ok() {
            follower.handover.1 = 0;
        }
        if is_stuck || now >= follower.survey_at {
            let newest = survey(&*self.store, published)?.own.map(|(number, timeline)| (number, timeline.id));
            if newest != known {
                let head = read(newest)?;
                self.shared().set_head(newest, head);
            }
            follower.survey_at = now + SURVEY_INTERVAL_MS;
        }
        Ok(())
    }
}
