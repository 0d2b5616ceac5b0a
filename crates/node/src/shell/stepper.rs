//! Runs the node's turns. A turn takes all queued events as one batch, steps the node, and performs the effects in the
//! order described in [`crate::shell`]. Any thread may run a turn, but only one at a time.

use std::time::Duration;

use super::due::Due;
use super::log_room::proposed_bytes;
use super::{By, Outside};
use crate::event::{Effects, Event, Fatal, Refusal, Reply};
use crate::node::Node;
use crate::tally::Tally;

/// Settings of a [`Stepper`].
#[derive(Copy, Clone, Debug)]
pub struct Options {
    /// Time between ticks.
    pub tick: Duration,
    /// Whether the node thread may sync the log itself in a single-member cluster.
    pub sync_inline: bool,
    /// Free disk bytes below which writes that grow the store are rejected, so that both logs can still create their
    /// next files. Space for the next checkpoint is added automatically. 0 disables the reserve.
    pub reserve_bytes: u64,
}

/// The node and the state of its turns.
pub struct Stepper {
    node: Node,
    options: Options,
    due: Due,
    disk_low: bool,
    /// Events taken from the inbox but not yet processed.
    events: Vec<Event>,
    /// The effects of a slow step that another thread began and the node thread must finish.
    begun: Option<Effects>,
}

impl Stepper {
    /// Creates a stepper whose timers are all due immediately. `now` is [`Outside::now`].
    pub fn new(node: Node, options: Options, now: Duration) -> Self {
        Self { node, options, due: Due::at_once(now), disk_low: false, events: Vec::new(), begun: None }
    }

    /// Returns the node.
    pub fn node(&self) -> &Node {
        &self.node
    }

    /// Returns whether a delivering thread may run a turn. It may not while a step is unfinished, or in a single-member
    /// cluster, where the node thread syncs the log so that no other thread blocks on it.
    pub fn may_be_stepped_by_others(&self) -> bool {
        !self.node.is_alone() && self.begun.is_none()
    }

    /// Returns when the next turn is due if no event arrives first.
    pub fn due(&self) -> Duration {
        if self.events.is_empty() && self.begun.is_none() { self.due.first() } else { Duration::ZERO }
    }

    /// Returns whether no work remains except timers.
    pub fn is_at_rest(&self) -> bool {
        self.events.is_empty() && self.begun.is_none() && !self.due.has_slices()
    }

    /// Runs turns on the node thread until no events are left over. Returns when the next turn is due.
    ///
    /// # Errors
    /// The member must stop.
    pub fn turns(&mut self, outside: &mut impl Outside) -> Result<Duration, Fatal> {
        if let Some(effects) = self.begun.take() {
            self.finish(effects, false, By::Its, outside)?;
        }
        loop {
            let until = self.turn(By::Its, outside)?;
            if self.events.is_empty() {
                return Ok(until);
            }
        }
    }

    /// Takes all queued events, steps the node and performs the effects. Returns when the next turn is due.
    ///
    /// # Errors
    /// The member must stop.
    pub fn turn(&mut self, by: By, outside: &mut impl Outside) -> Result<Duration, Fatal> {
        let mut events = std::mem::take(&mut self.events);
        outside.take(&mut events);
        let bytes = proposed_bytes(&events);
        if by == By::Another && !outside.has_room_at_hand(bytes) {
            // Allocating log space may block on the disk, so leave the batch to the node thread.
            self.events = events;
            return Ok(self.due());
        }
        let now = outside.now();
        let slice = by == By::Its && self.due.is_slice(now, events.is_empty());
        if by == By::Its {
            self.keep_time(now, outside);
        }
        // Start every batch with a tick, so that no lease is timed from before its grant arrived.
        events.insert(0, Event::Tick { now_ms: outside.now_ms() });
        if bytes > 0 && !outside.has_room_at_hand(bytes) && !outside.has_room(bytes) {
            refuse_proposals(&mut events, outside);
        }
        let mut effects = Effects::default();
        self.node.begin(&mut events, &mut effects)?;
        self.events = events;
        outside.stepped(&self.node, &effects);
        if !self.syncs_itself(by) {
            hand_on(&mut effects, outside);
        }
        if by == By::Another && effects.takes_long {
            self.begun = Some(effects);
            return Ok(self.due());
        }
        self.finish(effects, slice, by, outside)?;
        Ok(self.due())
    }

    /// Reports the result of a write that [`Outside::write_inline`] left in flight.
    pub fn wrote(&mut self, event: Option<Event>) {
        self.events.extend(event);
    }

    /// Runs the second half of a turn.
    fn finish(&mut self, mut effects: Effects, slice: bool, by: By, outside: &mut impl Outside) -> Result<(), Fatal> {
        let began = outside.now();
        self.node.advance(&mut effects)?;
        let applied = if effects.tally.applied.is_empty() { began } else { outside.now() };
        self.node.finish(&mut effects, slice)?;
        if effects.tally != Tally::default() {
            outside.tally(&effects.tally, applied - began);
        }
        let ended = outside.now();
        let wake = effects.wake_ms.map(|at| ended + Duration::from_millis(at.saturating_sub(outside.now_ms())));
        self.due.stepped((began, ended), effects.more, slice, wake);
        outside.stepped(&self.node, &effects);
        self.carry_out(effects, by, outside)
    }

    fn keep_time(&mut self, now: Duration, outside: &mut impl Outside) {
        let late = self.due.ticks(now, self.options.tick);
        if late.is_some_and(|late| late > self.options.tick) {
            let published = self.node.published();
            if published.leader == published.member_id {
                // The heartbeat to every other member came after more than twice the usual interval.
                outside.heartbeats_late(published.members.len().saturating_sub(1) as u64);
            }
        }
        if self.due.looks(now) {
            let look = outside.look_at_disk();
            let reserve = look.reserve(self.options.reserve_bytes);
            let low = look.is_low(reserve);
            self.node.set_short_of_room(low);
            if std::mem::replace(&mut self.disk_low, low) != low {
                outside.disk_low(low, reserve);
            }
        }
    }

    /// Returns whether this thread may sync the log itself.
    fn syncs_itself(&self, by: By) -> bool {
        by == By::Its && self.options.sync_inline && self.node.is_alone()
    }

    /// Performs the remaining effects of a step, in the order described in [`crate::shell`].
    fn carry_out(&mut self, mut effects: Effects, by: By, outside: &mut impl Outside) -> Result<(), Fatal> {
        let inline = self.syncs_itself(by) && outside.is_idle();
        let writes = if inline { std::mem::take(&mut effects.wal) } else { Vec::new() };
        hand_on(&mut effects, outside);
        if !effects.token_effects.is_empty() {
            outside.tokens(&effects.token_effects);
        }
        let before = effects.publish.map(|published| outside.publish(published));
        if let Some(batch) = effects.events {
            outside.changed(batch);
        }
        if !effects.replies.is_empty() {
            outside.answer(effects.replies);
        }
        // Drop the previous state only now, so that freeing its memory does not delay the replies.
        drop(before);
        let released = effects.release_wal.is_none_or(|index| outside.release_log(index));
        if !released || !effects.jobs.into_iter().all(|job| outside.work(job)) {
            return Err(Fatal("a background worker thread has exited".into()));
        }
        // Do this last, because it blocks until the fsync completes.
        if !writes.is_empty() {
            self.events.extend(outside.write_inline(writes));
        }
        Ok(())
    }
}

/// Sends messages and then queues log writes, so that replication overlaps with the local fsync.
fn hand_on(effects: &mut Effects, outside: &mut impl Outside) {
    let snapshots = std::mem::take(&mut effects.snapshots);
    outside.send(&mut effects.messages, snapshots, effects.publish.as_deref());
    if !effects.wal.is_empty() {
        outside.log(std::mem::take(&mut effects.wal));
    }
}

/// Rejects the batch's proposals because the log has no space for them.
fn refuse_proposals(events: &mut [Event], outside: &mut impl Outside) {
    let mut refused = Vec::new();
    for event in events {
        if let Event::Propose(proposals) = event {
            let refuse = |ticket| (ticket, Reply::Refused(Refusal::NoSpace));
            refused.extend(proposals.drain(..).map(|proposal| refuse(proposal.ticket)));
        }
    }
    outside.answer(refused);
}
