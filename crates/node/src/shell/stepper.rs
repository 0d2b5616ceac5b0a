//! Runs the node's turns. A turn takes all queued events as one batch, steps the node, and performs the effects in the
//! order described in [`crate::shell`]. Any thread may run a turn, but only one at a time.

use std::sync::atomic::Ordering;
use std::time::Duration;

use cetera_proto::ceterapb::PeerMessage;
use cetera_storage::revlog::WriteJob;

use super::due::Due;
use super::log_space::{LogSpace, proposed_bytes, write_bytes};
use super::{Environment, Phase, SteppedBy};
use crate::event::{Effects, Event, Fatal, Rejection, Reply};
use crate::job::{Job, JobDone};
use crate::node::Node;
use crate::tally::Tally;

/// A log without room for this much counts as full.
const SMALL_WRITE_BYTES: u64 = 8 << 10;
/// The capacity of the message buffer that is kept between turns.
const KEPT_MESSAGES_MAX: usize = 16;

#[derive(Copy, Clone, Debug)]
pub struct Options {
    pub tick: Duration,
    /// See [`crate::space::Budget::base`].
    pub reserve_bytes: u64,
}

pub struct Stepper {
    node: Node,
    options: Options,
    due: Due,
    disk_low: bool,
    /// Whether a [`Job::MeasureDisk`] is running.
    is_measuring: bool,
    /// The buffers for a turn's events and messages.
    events: Vec<Event>,
    messages: Vec<PeerMessage>,
    ended: Duration,
    /// The duration of the first half of the current step.
    first_half: (Duration, Phase),
}

impl Stepper {
    /// Creates a stepper whose timers are all due immediately. `now` is [`Environment::now`].
    pub fn new(mut node: Node, options: Options, now: Duration) -> Self {
        node.account().budget.base = options.reserve_bytes;
        Self {
            node,
            options,
            due: Due::at_once(now),
            disk_low: false,
            is_measuring: false,
            events: Vec::new(),
            messages: Vec::new(),
            ended: now,
            first_half: (Duration::ZERO, Phase::Replication),
        }
    }

    pub fn node(&self) -> &Node {
        &self.node
    }

    /// See [`Node::last_write`].
    pub fn last_write(&mut self) -> Option<WriteJob> {
        self.node.last_write()
    }

    /// Returns when the next turn is due if no event arrives first.
    pub fn due(&self) -> Duration {
        self.due.first()
    }

    /// Returns when the last turn ended.
    pub fn ended(&self) -> Duration {
        self.ended
    }

    /// Returns whether no work remains except timers.
    pub fn is_quiescent(&self) -> bool {
        !self.due.has_slices()
    }

    /// Runs a turn on the node thread. Returns when the next turn is due.
    ///
    /// # Errors
    /// The member must stop.
    pub fn turns(&mut self, env: &mut impl Environment) -> Result<Duration, Fatal> {
        self.turn(SteppedBy::NodeThread, env)
    }

    /// Takes all queued events, steps the node and performs the effects. Returns when the next turn is due.
    ///
    /// # Errors
    /// The member must stop.
    pub fn turn(&mut self, by: SteppedBy, env: &mut impl Environment) -> Result<Duration, Fatal> {
        let mut events = std::mem::take(&mut self.events);
        env.take(&mut events);
        let now = env.now();
        self.due.has_had_events |= !events.is_empty();
        let slice = by == SteppedBy::NodeThread && self.due.is_slice(now, events.is_empty());
        if by == SteppedBy::NodeThread {
            self.run_timers(now, env);
        }
        if self.is_measuring {
            self.is_measuring = !events.iter().any(|event| matches!(event, Event::Job(JobDone::Measured(_))));
        }
        let (unused, may_grow) =
            env.log_space().map_or_else(|| (0, env.has_log_space(SMALL_WRITE_BYTES)), LogSpace::unused);
        self.node.account().set_log(unused, may_grow);
        // Start every batch with a tick, so that no lease is timed from before its grant arrived.
        events.insert(0, Event::Tick { now_ms: env.now_ms() });
        let bytes = proposed_bytes(&events);
        if bytes > 0 && !env.has_log_space(bytes) {
            reject_proposals(&mut events, self.node.log_rejection(), env);
        }
        let mut effects = Effects { messages: std::mem::take(&mut self.messages), ..Effects::default() };
        self.node.begin(&mut events, &mut effects)?;
        self.events = events;
        env.stepped(&self.node, &effects);
        self.send_and_log(&mut effects, env);
        let halfway = env.now();
        self.first_half = (halfway - now, if self.node.is_installing() { Phase::Install } else { Phase::Replication });
        self.finish(effects, slice, halfway, env)?;
        Ok(self.due())
    }

    /// Runs the second half of a turn.
    fn finish(
        &mut self,
        mut effects: Effects,
        slice: bool,
        began: Duration,
        env: &mut impl Environment,
    ) -> Result<(), Fatal> {
        self.node.advance(&mut effects)?;
        let applied = if effects.tally.applied.is_empty() { began } else { env.now() };
        self.node.finish(&mut effects, slice)?;
        if effects.tally != Tally::default() {
            env.tally(&effects.tally, applied - began);
        }
        let ended = env.now();
        let wake = effects.wake_ms.map(|at| ended + Duration::from_millis(at.saturating_sub(env.now_ms())));
        self.due.stepped((began, ended), effects.more, slice, wake);
        if self.disk_low != self.node.is_full() {
            self.disk_low = !self.disk_low;
            env.disk_low(self.disk_low, self.node.account().budget.reserve());
        }
        self.due.tick_slack =
            Duration::from_millis(if self.node.account().spare() == 0 { 0 } else { self.node.tick_slack_ms() });
        env.stepped(&self.node, &effects);
        self.perform_effects(effects, env)?;
        let done = env.now();
        self.ended = done;
        let rest = if slice { Phase::Compaction } else { Phase::Bookkeeping };
        let phases = [(applied - began, Phase::Apply), (ended - applied, rest), (done - ended, Phase::Publish)];
        let (_, longest) = phases.into_iter().fold(self.first_half, Ord::max);
        env.timed(self.first_half.0 + (done - began), longest);
        Ok(())
    }

    fn run_timers(&mut self, now: Duration, env: &mut impl Environment) {
        let late = self.due.ticks(now, self.options.tick);
        if late.is_some_and(|late| late > self.options.tick) {
            let published = self.node.published();
            if published.leader == published.member_id {
                // The heartbeat to every other member came after more than twice the usual interval.
                env.heartbeats_late(published.members.len().saturating_sub(1) as u64);
            }
        }
        let is_urgent = late.is_some() && self.node.account().is_changing(env.now_ms());
        if !self.is_measuring && (self.due.disk_check_due(now, self.node.account().budget.wal_segment / 4) || is_urgent)
        {
            self.node.account().measuring();
            self.is_measuring = env.work(Job::MeasureDisk);
            env.find_log_space();
        }
    }

    /// Sends messages and then queues log writes, so that replication overlaps with the local fsync.
    fn send_and_log(&mut self, effects: &mut Effects, env: &mut impl Environment) {
        let snapshots = std::mem::take(&mut effects.snapshots);
        env.send(&mut effects.messages, snapshots, effects.publish.as_deref());
        if !effects.wal.is_empty() {
            self.due.logged_bytes += effects.wal.iter().map(write_bytes).sum::<u64>();
            env.log(std::mem::take(&mut effects.wal));
        }
    }

    /// Performs the remaining effects of a step, in the order described in [`crate::shell`].
    fn perform_effects(&mut self, mut effects: Effects, env: &mut impl Environment) -> Result<(), Fatal> {
        self.send_and_log(&mut effects, env);
        self.messages = effects.messages;
        self.messages.clear();
        self.messages.shrink_to(KEPT_MESSAGES_MAX);
        if !effects.token_effects.is_empty() {
            env.tokens(&effects.token_effects);
        }
        let before = effects.publish.map(|published| env.publish(published));
        if let Some(batch) = effects.events {
            env.changed(batch);
        }
        if !effects.replies.is_empty() {
            env.send_replies(effects.replies);
        }
        // Drop the previous state only now, so that freeing its memory does not delay the replies.
        drop(before);
        if let Some(space) = env.log_space() {
            space.spares_max.store(self.node.account().log_spares_max(), Ordering::Release);
            space.is_tight.store(self.node.account().is_tight(), Ordering::Release);
            let files_max = self.node.account().log_files_max();
            if files_max < space.files_max.swap(files_max, Ordering::AcqRel) {
                effects.release_wal.get_or_insert(0);
            }
        }
        let released = effects.release_wal.is_none_or(|index| env.release_log(index));
        if !released || !effects.jobs.into_iter().all(|job| env.work(job)) {
            return Err(Fatal("a background worker thread has exited".into()));
        }
        Ok(())
    }
}

/// Rejects the batch's proposals because the log has no space for them.
fn reject_proposals(events: &mut [Event], rejection: Rejection, env: &mut impl Environment) {
    let mut rejected = Vec::new();
    for event in events {
        if let Event::Propose(proposals) | Event::ProposeFor(proposals, _) = event {
            let reject = |ticket| (ticket, Reply::Rejected(rejection));
            rejected.extend(proposals.drain(..).map(|proposal| reject(proposal.ticket)));
        }
    }
    env.send_replies(rejected);
}
