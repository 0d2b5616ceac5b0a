//! The node of a running member, and the threads that step it: [`cetera_node::shell`], as in the server, between events of
//! the world.
//!
//! A turn happens at one moment, and whoever made it has the node for a little longer. What comes meanwhile waits in the
//! inbox, as behind the server's lock: real locks cannot be held here from one event to the next.

use std::time::Duration;

use cetera_node::Node;
use cetera_node::event::{Event, Fatal};
use cetera_node::shell::{Inbox, Next, Options, SteppedBy, Stepper};
use cetera_proto::ceterapb::PeerMessage;
use prost::Message as _;

use super::Host;
use super::outside::Process;
use crate::core::{Core, Thread};

/// Shortest and longest time until a thread that was woken runs, mostly near the shortest.
const WAKE_US: (u64, u64) = (2, 200);
/// Shortest and longest time that a turn takes, mostly near the shortest.
const TURN_US: (u64, u64) = (1, 100);

/// Who has the node.
#[derive(Copy, Clone, Debug)]
enum Holder {
    /// The node thread.
    NodeThread,
    /// The node thread, until the log is synced.
    ItsWrite,
    /// A thread that brought an event, and has made so many turns of so many.
    OtherThread { turns: usize, turns_max: usize },
}

/// The node, and where its threads stand.
pub(super) struct Turns {
    pub(super) inbox: Inbox,
    /// None while a turn is made.
    stepper: Option<Box<Stepper>>,
    holder: Option<Holder>,
    /// The node thread waits for the node.
    waits: bool,
    /// When the node thread wakes.
    wakes_us: Option<u64>,
}

impl Turns {
    /// `now`: what the member's clock shows.
    pub(super) fn new(node: Node, options: Options, now: Duration) -> Self {
        let stepper = Some(Box::new(Stepper::new(node, options, now)));
        Self { inbox: Inbox::default(), stepper, holder: None, waits: false, wakes_us: None }
    }

    /// The node. Nobody asks for it while it is stepped.
    pub(super) fn node(&self) -> &Node {
        self.stepper().node()
    }

    fn stepper(&self) -> &Stepper {
        self.stepper.as_deref().expect("who is told of a turn looks at what was published")
    }

    /// Whether nothing waits and nothing is left to do.
    pub(super) fn is_idle(&self) -> bool {
        self.inbox.is_empty() && self.stepper().is_quiescent()
    }
}

/// What any thread of the process does.
impl Host {
    /// Leaves an event for the node thread.
    pub(crate) fn send(&mut self, event: Event, core: &mut Core) {
        let Some(life) = &mut self.life else { return };
        life.turns.inbox.send(event);
        self.wake_node(core);
    }

    /// A thread brings an event, and steps the node if that is short and the node at rest.
    pub(super) fn bring(&mut self, event: Event, core: &mut Core) {
        let Some(life) = &mut self.life else { return };
        let turns_max = life.turns.inbox.submit(event);
        self.see_to_it(0, turns_max, core);
    }

    /// The peers' thread brings what another member said. It goes on when there is too much, as it never is here.
    pub(super) fn hear(&mut self, message: PeerMessage, core: &mut Core) {
        let Some(life) = &mut self.life else { return };
        let bytes = message.encoded_len();
        let turns_max = life.turns.inbox.push_peer_messages(vec![message], bytes);
        self.see_to_it(0, turns_max, core);
    }

    fn see_to_it(&mut self, turns: usize, turns_max: usize, core: &mut Core) {
        let Some(life) = &mut self.life else { return };
        match life.turns.inbox.next(turns, turns_max) {
            Next::Nothing => return,
            Next::Wake => return self.wake_node(core),
            Next::Step if life.turns.holder.is_some() => return,
            Next::Step => {}
        }
        if !life.turns.stepper().may_be_stepped_by_others() {
            return self.wake_node(core);
        }
        let Some(until) = self.step(core, |stepper, process| stepper.turn(SteppedBy::OtherThread, process)) else {
            return;
        };
        let (now, name) = (self.now(core), self.name());
        let Some(life) = &mut self.life else { return };
        let is_half = until.is_zero();
        core.trace.say(core.now_us, &name, || {
            format!(
                "a thread that brought something steps the node{}",
                if is_half { ", and leaves the rest" } else { "" }
            )
        });
        if life.turns.inbox.set_alarm(until, now) {
            self.wake_node(core);
        }
        self.hold(Holder::OtherThread { turns: turns + 1, turns_max }, core);
    }

    /// A turn is made. `None`: the process has ended, or its machine has no power any more.
    fn step(
        &mut self,
        core: &mut Core,
        turn: impl FnOnce(&mut Stepper, &mut Process) -> Result<Duration, Fatal>,
    ) -> Option<Duration> {
        let mut stepper = self.life.as_mut()?.turns.stepper.take()?;
        let outcome = turn(&mut stepper, &mut Process { host: self, core });
        self.life.as_mut()?.turns.stepper = Some(stepper);
        if self.disk.has_stopped() {
            return None;
        }
        outcome.map_err(|fatal| self.fatal(&fatal.0, core)).ok()
    }

    /// Whoever made a turn has the node a little longer.
    fn hold(&mut self, holder: Holder, core: &mut Core) {
        let Some(life) = &mut self.life else { return };
        life.turns.holder = Some(holder);
        if !matches!(holder, Holder::ItsWrite) {
            let after_us = core.dice.skewed(TURN_US.0, TURN_US.1);
            self.schedule(after_us, Thread::LetsGo, core);
        }
    }

    /// Whoever has the node lets go of it, and looks into the inbox again.
    pub(super) fn let_go(&mut self, core: &mut Core) {
        let Some(life) = &mut self.life else { return };
        let holder = life.turns.holder.take();
        if life.turns.waits {
            return self.node_thread_has_node(core);
        }
        match holder {
            Some(Holder::OtherThread { turns, turns_max }) => self.see_to_it(turns, turns_max, core),
            Some(Holder::NodeThread | Holder::ItsWrite) => self.node_thread(core),
            None => {}
        }
    }
}

/// The node thread.
impl Host {
    /// Something is to be done by it.
    pub(super) fn wake_node(&mut self, core: &mut Core) {
        let after_us = core.dice.skewed(WAKE_US.0, WAKE_US.1);
        self.node_thread_wakes(after_us, core);
    }

    fn node_thread_wakes(&mut self, after_us: u64, core: &mut Core) {
        let Some(life) = &mut self.life else { return };
        let at_us = core.now_us + after_us;
        let is_awake = life.turns.waits || matches!(life.turns.holder, Some(Holder::NodeThread | Holder::ItsWrite));
        if !is_awake && life.turns.wakes_us.is_none_or(|wakes_us| at_us < wakes_us) {
            life.turns.wakes_us = Some(at_us);
            self.schedule(after_us, Thread::Node, core);
        }
    }

    /// It wakes, if this is not a waking that another one came before.
    pub(super) fn node_thread_woken(&mut self, core: &mut Core) {
        let Some(life) = &mut self.life else { return };
        if life.turns.wakes_us.take_if(|wakes_us| *wakes_us <= core.now_us).is_some() {
            self.node_thread(core);
        }
    }

    /// It sleeps, or wants the node.
    fn node_thread(&mut self, core: &mut Core) {
        let now = self.now(core);
        let Some(life) = &mut self.life else { return };
        if let Some(until) = life.turns.inbox.sleeps_until(now) {
            let after_us = self.clock.world_us_until((until - now).as_micros() as u64);
            return self.node_thread_wakes(after_us, core);
        }
        life.turns.inbox.set_next(true);
        life.turns.waits = true;
        if life.turns.holder.is_none() {
            self.node_thread_has_node(core);
        }
    }

    fn node_thread_has_node(&mut self, core: &mut Core) {
        let now = self.now(core);
        let Some(life) = &mut self.life else { return };
        life.turns.waits = false;
        life.turns.inbox.set_next(false);
        let until = life.turns.stepper().due();
        if life.turns.inbox.is_empty() && until > now {
            // Another thread did what the alarm was set for.
            life.turns.inbox.rest(until, now);
            return self.node_thread(core);
        }
        self.node_turns(core);
    }

    fn node_turns(&mut self, core: &mut Core) {
        let Some(until) = self.step(core, |stepper, process| stepper.turns(process)) else { return };
        let now = self.now(core);
        let Some(life) = &mut self.life else { return };
        life.turns.inbox.rest(until, now);
        let holder = if life.log.holds_up_node() { Holder::ItsWrite } else { Holder::NodeThread };
        core.trace
            .say(core.now_us, &format!("m{}", self.index), || format!("the node thread steps the node: {holder:?}"));
        self.hold(holder, core);
    }

    /// The log write that the node thread waited for has ended.
    pub(super) fn node_wrote(&mut self, event: Option<Event>, core: &mut Core) {
        let Some(life) = &mut self.life else { return };
        let goes_on = event.is_some();
        life.turns.stepper.as_mut().expect("the node thread made no turn meanwhile").wrote(event);
        if goes_on {
            life.turns.holder = None;
            self.node_turns(core);
        } else {
            self.let_go(core);
        }
    }
}
