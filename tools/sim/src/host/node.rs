//! Simulates the threads that step a member's node, using the server's [`cetera_node::shell`].
//!
//! A turn takes no time, but its thread holds the node for a moment afterward. New events wait in the inbox meanwhile.
//! This models the server's lock, which cannot be held across simulator events.

use std::time::Duration;

use cetera_node::event::{Event, Fatal};
use cetera_node::job::{JobDone, Work};
use cetera_node::shell::{Next, SteppedBy, Stepper};
use cetera_proto::ceterapb::PeerMessage;
use cetera_services::NodeAccess as _;
use prost::Message as _;

use super::Host;
use super::environment::ShellEnv;
use super::turns::Holder;
use crate::core::{Core, Thread};

/// The range of a thread's wakeup latency, skewed low.
const WAKE_US: (u64, u64) = (2, 200);
/// The range of a turn's duration, skewed low.
const TURN_US: (u64, u64) = (1, 100);

impl Host {
    /// Queues an event for the node thread.
    pub(crate) fn send(&mut self, event: Event, core: &mut Core) {
        let Some(process) = &mut self.process else { return };
        self.space.failed_rewrites +=
            u64::from(matches!(event, Event::Job(JobDone::Failed { what: Work::Rewrite, .. })));
        process.turns.inbox.send(event);
        self.wake_node(core);
    }

    /// Submits an event, and steps the node on this thread if the node is free and the work is short.
    pub(super) fn submit(&mut self, event: Event, core: &mut Core) {
        let Some(process) = &mut self.process else { return };
        let turns_max = process.turns.inbox.submit(event);
        self.try_step(0, turns_max, core);
    }

    /// Tells the inbox whether the log thread is writing, which matters only for a sole member.
    pub(super) fn set_log_busy(&mut self, is_writing: bool, core: &mut Core) {
        let Some(process) = &mut self.process else { return };
        let was_empty = process.turns.inbox.is_empty();
        process.turns.inbox.set_log_busy(is_writing && process.access.published().is_alone);
        match was_empty && !process.turns.inbox.is_empty() {
            true if is_writing => self.wake_node(core),
            true => self.try_step(0, 1, core),
            false => {}
        }
    }

    /// Submits a peer message. The simulator never queues enough to need backpressure.
    pub(super) fn receive_peer(&mut self, message: PeerMessage, core: &mut Core) {
        let Some(process) = &mut self.process else { return };
        let bytes = message.encoded_len();
        let turns_max = process.turns.inbox.push_peer_messages(vec![message], bytes);
        self.try_step(0, turns_max, core);
    }

    fn try_step(&mut self, turns: usize, turns_max: usize, core: &mut Core) {
        let Some(process) = &mut self.process else { return };
        match process.turns.inbox.next(turns, turns_max) {
            Next::Nothing => return,
            Next::Wake => return self.wake_node(core),
            Next::Step if process.turns.holder.is_some() => return,
            Next::Step => {}
        }
        let Some(until) = self.step(core, |stepper, env| stepper.turn(SteppedBy::OtherThread, env)) else {
            return;
        };
        let (now, name) = (self.now(core), self.name());
        let Some(process) = &mut self.process else { return };
        core.trace.say(core.now_us, &name, || "a submitting thread steps the node".to_owned());
        if process.turns.inbox.set_alarm(until, now) {
            self.wake_node(core);
        }
        self.hold(Holder::OtherThread { turns: turns + 1, turns_max }, core);
    }

    /// Runs a turn. Returns `None` if the process has exited or lost power.
    fn step(
        &mut self,
        core: &mut Core,
        turn: impl FnOnce(&mut Stepper, &mut ShellEnv) -> Result<Duration, Fatal>,
    ) -> Option<Duration> {
        let mut stepper = self.process.as_mut()?.turns.stepper.take()?;
        let outcome = turn(&mut stepper, &mut ShellEnv { host: self, core });
        self.process.as_mut()?.turns.stepper = Some(stepper);
        if self.disk.has_stopped() {
            return None;
        }
        outcome.map_err(|fatal| self.fatal(&fatal.0, core)).ok()
    }

    /// Holds the node for a moment after a turn.
    fn hold(&mut self, holder: Holder, core: &mut Core) {
        let Some(process) = &mut self.process else { return };
        process.turns.holder = Some(holder);
        let after_us = core.rng.skewed(TURN_US.0, TURN_US.1);
        self.schedule(after_us, Thread::ReleaseNode, core);
    }

    /// Releases the node and checks the inbox again.
    pub(super) fn release_node(&mut self, core: &mut Core) {
        let Some(process) = &mut self.process else { return };
        let holder = process.turns.holder.take();
        if process.turns.waits {
            return self.node_thread_has_node(core);
        }
        match holder {
            Some(Holder::OtherThread { turns, turns_max }) => self.try_step(turns, turns_max, core),
            Some(Holder::NodeThread) => self.node_thread(core),
            None => {}
        }
    }
}

/// The node thread.
impl Host {
    pub(super) fn wake_node(&mut self, core: &mut Core) {
        let after_us = core.rng.skewed(WAKE_US.0, WAKE_US.1);
        self.node_thread_wakes(after_us, core);
    }

    fn node_thread_wakes(&mut self, after_us: u64, core: &mut Core) {
        let Some(process) = &mut self.process else { return };
        let at_us = core.now_us + after_us;
        let is_awake = process.turns.waits || matches!(process.turns.holder, Some(Holder::NodeThread));
        if !is_awake && process.turns.wakes_us.is_none_or(|wakes_us| at_us < wakes_us) {
            process.turns.wakes_us = Some(at_us);
            self.schedule(after_us, Thread::Node, core);
        }
    }

    /// Ignores a wakeup that an earlier one has superseded.
    pub(super) fn node_thread_woken(&mut self, core: &mut Core) {
        let Some(process) = &mut self.process else { return };
        if process.turns.wakes_us.take_if(|wakes_us| *wakes_us <= core.now_us).is_some() {
            self.node_thread(core);
        }
    }

    /// Puts the node thread to sleep, or lets it acquire the node.
    fn node_thread(&mut self, core: &mut Core) {
        let now = self.now(core);
        let Some(process) = &mut self.process else { return };
        if let Some(until) = process.turns.inbox.sleeps_until(now) {
            let after_us = self.clock.world_us_until((until - now).as_micros() as u64);
            return self.node_thread_wakes(after_us, core);
        }
        process.turns.inbox.set_next(true);
        process.turns.waits = true;
        if process.turns.holder.is_none() {
            self.node_thread_has_node(core);
        }
    }

    fn node_thread_has_node(&mut self, core: &mut Core) {
        let now = self.now(core);
        let Some(process) = &mut self.process else { return };
        process.turns.waits = false;
        process.turns.inbox.set_next(false);
        let until = process.turns.stepper().due();
        if process.turns.inbox.is_empty() && until > now {
            // Another thread did what the alarm was set for.
            process.turns.inbox.rest(until, now);
            return self.node_thread(core);
        }
        self.node_turns(core);
    }

    fn node_turns(&mut self, core: &mut Core) {
        let Some(until) = self.step(core, |stepper, env| stepper.turns(env)) else { return };
        let now = self.now(core);
        let Some(process) = &mut self.process else { return };
        process.turns.inbox.rest(until, now);
        let holder = Holder::NodeThread;
        core.trace
            .say(core.now_us, &format!("m{}", self.index), || format!("the node thread steps the node: {holder:?}"));
        self.hold(holder, core);
    }
}
