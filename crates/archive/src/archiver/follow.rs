//! Reads the head on a member that does not archive.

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
        self.shared().set_head(known, head);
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
