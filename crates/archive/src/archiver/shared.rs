//! Holds the state that the archiver's threads share: the archive's position, failures and notices.

use std::collections::VecDeque;

use cetera_node::Published;
use cetera_rng::Rng;

use super::clock::Clock;
use super::head::HeadFile;
use super::marks::Marks;
use super::rewinds::Rewinds;
use super::{Notice, leads};
use crate::Error;
use crate::records::{Head, Hex, Timeline};
use crate::status::{Failure, FailureCause, Status};
use crate::store::{StoreError, StoreErrorKind};

/// Notices are rare, so this limit matters only if the caller never takes them.
const NOTICES_MAX: usize = 64;
/// The lag, beyond two intervals, at which the latest state no longer counts as restorable, if the member sees a failure.
const FAILING_LAG_MS: u64 = 30_000;
/// The same without a failure. Alerts on the lag apply only to a restorable backup, so they must have time to fire.
const SLOW_LAG_MS: u64 = 600_000;

/// The operations that fail and recover independently, in the order in which their failures are reported.
#[derive(Copy, Clone, Debug)]
pub(super) enum Task {
    Log,
    Base,
    Review,
    Prune,
}

/// This member's work on one timeline, as the leader of one term.
#[derive(Clone, Debug)]
pub(super) struct Tenure {
    pub(super) term: u64,
    pub(super) number: u32,
    pub(super) timeline: Timeline,
    pub(super) file: HeadFile,
    /// Identifies an unbroken run of the log. A catalog that was loaded during another run is out of date.
    pub(super) run: u64,
    /// The next head to write. Its mark is the end of the archived log.
    pub(super) head: Head,
    /// The index of the oldest base that the log continues without a gap. The log may not have reached it yet.
    pub(super) restorable_from: Option<u64>,
    /// The stored size of the log after the newest base.
    pub(super) log_bytes: u64,
}

impl Tenure {
    /// Returns whether the member still leads in this term.
    pub(super) fn holds(&self, published: &Published) -> bool {
        leads(published) && published.term == self.term
    }

    pub(super) fn id(&self) -> (u32, Hex) {
        (self.number, self.timeline.id)
    }

    pub(super) fn next_head(&self) -> Head {
        Head { restorable: self.restorable_from.is_some_and(|from| from <= self.head.mark.index), ..self.head.clone() }
    }
}

pub(super) struct Shared {
    pub(super) clock: Clock,
    pub(super) rewinds: Rewinds,
    pub(super) rng: Rng,
    pub(super) marks: Marks,
    /// The number and ID of this history's timeline.
    pub(super) timeline: Option<(u32, Hex)>,
    /// The head as last written or read.
    pub(super) head: Option<Head>,
    /// The index after which the archive needs entries, or 0 if that is not known.
    pub(super) archived: u64,
    pub(super) tenure: Option<Tenure>,
    /// The last term in which this member tried to archive.
    pub(super) attempted_term: u64,
    /// The term and leader when this member last tried to tell its node about the archive.
    pub(super) testified: Option<(u64, u64)>,
    /// Whether a restored member has read the previous term, or `None` before its first attempt.
    pub(super) has_read_term: Option<bool>,
    pub(super) is_sync_requested: bool,
    /// When the timeline's record was found to be gone. The next timeline reports that as a gap.
    pub(super) lost_ms: Option<u64>,
    /// Whether this process has seen a timeline of its history.
    pub(super) has_archived: bool,
    /// See [`Status::is_missing`].
    pub(super) is_missing: bool,
    /// See [`Status::unproven_head`].
    pub(super) unproven_head: Option<Head>,
    /// The number of the last timeline that another cluster has also written to, or 0.
    pub(super) forked: u32,
    /// The elapsed time at which the member is next told what to retain.
    pub(super) retain_at: u64,
    pub(super) uploaded_bytes: u64,
    pub(super) notices: VecDeque<Notice>,
    failures: [Option<Failure>; 4],
    errors: u64,
}

impl Shared {
    pub(super) fn new(seed: u64, clock: Clock) -> Self {
        Self {
            clock,
            rewinds: Rewinds::default(),
            rng: Rng::new(seed ^ clock.now_ms.rotate_left(20)),
            marks: Marks::default(),
            timeline: None,
            head: None,
            archived: 0,
            tenure: None,
            attempted_term: 0,
            testified: None,
            has_read_term: None,
            is_sync_requested: false,
            lost_ms: None,
            has_archived: false,
            is_missing: false,
            unproven_head: None,
            forked: 0,
            retain_at: 0,
            uploaded_bytes: 0,
            notices: VecDeque::new(),
            failures: Default::default(),
            errors: 0,
        }
    }

    /// Records this history's timeline and its head, as just read or written.
    pub(super) fn set_head(&mut self, timeline: Option<(u32, Hex)>, head: Option<Head>) {
        if self.timeline != timeline || head.is_none() {
            self.marks.clear_head();
        }
        if let Some(head) = &head {
            let next_ms = self.marks.first_after(head.mark.index).map_or(self.clock.now_ms, |next| next.time_ms);
            self.rewinds.compare(head.mark, next_ms);
            self.marks.set_head(head.mark.index, head.restorable, self.clock);
        }
        self.archived = head.as_ref().map_or(0, |head| head.mark.index);
        self.has_archived |= timeline.is_some();
        (self.timeline, self.head) = (timeline, head);
    }

    /// Ends the tenure and forgets the head if they belong to this timeline. Returns whether they did.
    pub(super) fn leave(&mut self, timeline: (u32, Hex)) -> bool {
        let has_left = self.tenure.take_if(|tenure| tenure.id() == timeline).is_some();
        if has_left {
            self.set_head(None, None);
            self.is_sync_requested = true;
        }
        has_left
    }

    /// Returns the tenure if it is still in this run.
    pub(super) fn tenure_in(&mut self, run: u64) -> Option<&mut Tenure> {
        self.tenure.as_mut().filter(|tenure| tenure.run == run)
    }

    /// Records the outcome of a task. A failure is logged when it begins, when its cause changes and when it ends.
    pub(super) fn report<T>(&mut self, task: Task, result: Result<T, impl Into<Failure>>) -> Option<T> {
        let (failed, recovered) = match task {
            Task::Log => ("cannot keep up with the backup archive", "the backup archive is available again"),
            Task::Base => ("cannot take a base backup", "base backups work again"),
            Task::Review => ("cannot check the backup archive", "checks of the backup archive work again"),
            Task::Prune => ("cannot delete expired backups", "deleting expired backups works again"),
        };
        let before = self.failures[task as usize].take().map(|failure| failure.cause);
        match result.map_err(Into::into) {
            Ok(value) => {
                if before.is_some() {
                    self.inform(recovered.to_owned());
                }
                Some(value)
            }
            Err(failure) => {
                if before != Some(failure.cause) {
                    let failed =
                        if failure.cause == FailureCause::Unencrypted { "refusing to back up" } else { failed };
                    self.warn(format!("{failed}: {}", failure.message));
                }
                self.errors += 1;
                self.failures[task as usize] = Some(failure);
                None
            }
        }
    }

    /// Clears the failure of a task that no longer needs to be done.
    pub(super) fn dismiss(&mut self, task: Task) {
        self.failures[task as usize] = None;
    }

    pub(super) fn is_failing(&self, task: Task) -> bool {
        self.failures[task as usize].is_some()
    }

    pub(super) fn inform(&mut self, message: String) {
        self.notify(Notice { is_warning: false, message });
    }

    pub(super) fn warn(&mut self, message: String) {
        self.notify(Notice { is_warning: true, message });
    }

    pub(super) fn status(&self, published: &Published, interval_ms: u64) -> Status {
        let (lag_entries, lag_ms) = self.marks.lag(published.applied_index, self.clock);
        // The leader may know of a loss that it cannot record in the head.
        let is_broken = self.tenure.as_ref().is_some_and(|tenure| tenure.restorable_from.is_none());
        let failure = self.failures.iter().flatten().next().cloned();
        let allowed_ms = if failure.is_some() { FAILING_LAG_MS } else { SLOW_LAG_MS };
        Status {
            archiving: self.tenure.as_ref().is_some_and(|tenure| tenure.holds(published)),
            timeline: self.timeline.map(|(number, _)| number),
            head: self.head.clone().map(|head| Head { restorable: head.restorable && !is_broken, ..head }),
            lag_entries,
            lag_ms,
            failure,
            errors: self.errors,
            is_missing: self.is_missing,
            unproven_head: self.unproven_head.clone(),
            uploaded_bytes: self.uploaded_bytes,
            is_overdue: lag_ms > interval_ms.saturating_mul(2).saturating_add(allowed_ms),
        }
    }

    fn notify(&mut self, notice: Notice) {
        if self.notices.len() >= NOTICES_MAX {
            self.notices.pop_front();
        }
        self.notices.push_back(notice);
    }
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        let cause = match &error {
            Error::Store(StoreError { kind: StoreErrorKind::Denied, .. }) => FailureCause::Denied,
            Error::Store(_) => FailureCause::Unavailable,
            _ => FailureCause::Other,
        };
        Self { cause, message: error.to_string() }
    }
}

impl From<StoreError> for Failure {
    fn from(error: StoreError) -> Self {
        Error::Store(error).into()
    }
}
