//! Queues events for the node and decides which thread steps it.
//!
//! When the node is idle, the thread that delivers a small event steps the node itself. Waking the node thread would
//! cost more than the step and add latency to every write, because a Put in a three-member cluster takes five steps.
//! Large events go to the node thread.
//!
//! A sole member has no one to replicate to, so its proposals can do nothing until the log thread has finished its
//! current write. They wait for that thread, which steps them as one batch. Any other event or timer takes them along.

use std::time::Duration;

use cetera_proto::ceterapb::PeerMessage;

use crate::event::Event;
use crate::limits;

/// Maximum bytes of queued peer messages. Each connection may exceed it by one read.
const PEER_BYTES_MAX: usize = 16 << 20;
/// Maximum bytes of peer messages that the reading thread steps itself. Larger batches go to the node thread, so that
/// reading continues in parallel.
const STEPPED_PEER_BYTES_MAX: usize = 48 << 10;
/// Maximum number of requests that a frontend thread steps itself, for the same reason.
const STEPPED_REQUESTS_MAX: usize = 4;
/// Maximum number of turns that a delivering thread runs. All but the first process other threads' events.
const STEPPED_TURNS_MAX: usize = 4;
/// The node thread's sleep interval while other threads keep setting alarms this close, as they do for every write on a
/// leader. Short sleeps cost less than being woken for each alarm.
const NAP: Duration = Duration::from_millis(limits::COMMIT_PIGGYBACK_MS);

/// What a thread does after delivering an event.
#[derive(Copy, Clone, Debug, Eq, PartialEq)]
pub enum Next {
    /// Do nothing, because the inbox is empty.
    Nothing,
    /// Step the node. If another thread holds the node, do nothing: every thread rechecks the inbox after releasing it.
    Step,
    Wake,
}

/// The queued events and the node thread's wake-up time.
#[derive(Default)]
pub struct Inbox {
    events: Vec<Event>,
    /// Bytes of peer messages in `events`.
    peer_bytes: usize,
    /// Whether some event requires the node thread, because it may take long.
    needs_node_thread: bool,
    /// Whether the log thread of a sole member is writing, and the number of `events` that wait for it.
    is_log_busy: bool,
    deferred: usize,
    /// Whether the node thread is waiting for the node. Other threads yield, or they would always beat a thread that
    /// sleeps on the lock.
    is_next: bool,
    is_stopping: bool,
    /// The time by which the node thread must wake up.
    alarm: Duration,
    /// Whether an alarm within [`NAP`] has been requested since the node thread last went to sleep.
    naps: bool,
}

impl Inbox {
    /// Queues an event for the node thread. The caller must wake that thread.
    pub fn send(&mut self, event: Event) {
        self.is_stopping |= matches!(event, Event::Stop);
        self.events.push(event);
        self.needs_node_thread = true;
    }

    /// Queues an event that the calling thread may step itself if it is small. Returns the caller's turn limit.
    pub fn submit(&mut self, event: Event) -> usize {
        let (is_short, turns_max) = match &event {
            Event::Propose(_) | Event::ProposeFor(..) if self.is_log_busy => {
                self.deferred += 1;
                (true, 0)
            }
            Event::Propose(proposals) | Event::ProposeFor(proposals, _) => {
                (proposals.len() <= STEPPED_REQUESTS_MAX, STEPPED_TURNS_MAX)
            }
            Event::Read(tickets) => (tickets.len() <= STEPPED_REQUESTS_MAX, STEPPED_TURNS_MAX),
            // The log thread must get back to the next write.
            Event::Persisted(_) => (true, 1),
            _ => (false, STEPPED_TURNS_MAX),
        };
        self.events.push(event);
        self.needs_node_thread |= !is_short;
        turns_max
    }

    /// Sets whether the log thread of a sole member is writing. After clearing this, that thread must act on
    /// [`Inbox::next`].
    pub fn set_log_busy(&mut self, is_busy: bool) {
        self.is_log_busy = is_busy;
        self.deferred *= usize::from(is_busy);
    }

    /// Queues peer messages with a total size of `bytes`. Returns the caller's turn limit.
    pub fn push_peer_messages(&mut self, messages: Vec<PeerMessage>, bytes: usize) -> usize {
        self.events.push(Event::Peer(messages));
        self.peer_bytes += bytes;
        self.needs_node_thread |= self.peer_bytes > STEPPED_PEER_BYTES_MAX;
        STEPPED_TURNS_MAX
    }

    /// Returns whether more peer messages may be queued before the node drains the inbox.
    pub fn has_peer_capacity(&self) -> bool {
        self.peer_bytes < PEER_BYTES_MAX
    }

    /// Returns what a delivering thread should do after running `turns` of its `turns_max` turns.
    pub fn next(&self, turns: usize, turns_max: usize) -> Next {
        if self.is_empty() {
            Next::Nothing
        } else if self.needs_node_thread || self.is_next || turns >= turns_max {
            Next::Wake
        } else {
            Next::Step
        }
    }

    pub fn take(&mut self, events: &mut Vec<Event>) {
        events.append(&mut self.events);
        self.needs_node_thread = false;
        (self.peer_bytes, self.deferred) = (0, 0);
    }

    /// Returns whether no event needs a step now.
    pub fn is_empty(&self) -> bool {
        self.events.len() == self.deferred
    }

    /// Returns whether [`Event::Stop`] has been sent.
    pub fn is_stopping(&self) -> bool {
        self.is_stopping
    }

    /// Returns the time until which the node thread may sleep, or `None` if it has work to do.
    pub fn sleeps_until(&self, now: Duration) -> Option<Duration> {
        let sleeps = self.is_empty() && !self.is_stopping && now < self.alarm;
        sleeps.then_some(self.alarm)
    }

    /// Sets whether the node thread is waiting for the node or holding it.
    pub fn set_next(&mut self, is_next: bool) {
        self.is_next = is_next;
    }

    /// Asks the node thread to step the node by `until`. Returns whether it must be woken to see the earlier alarm.
    pub fn set_alarm(&mut self, until: Duration, now: Duration) -> bool {
        self.naps |= until <= now + NAP;
        let is_earlier = until < self.alarm;
        if is_earlier {
            self.alarm = until;
        }
        is_earlier
    }

    /// Sets the node thread's wake-up time to `until`, or to at most [`NAP`] from now if such a short alarm was
    /// requested.
    pub fn rest(&mut self, until: Duration, now: Duration) {
        let naps = std::mem::take(&mut self.naps);
        self.alarm = if naps { until.min(now + NAP) } else { until };
    }
}
