//! Holds a member's node, and the state of the threads that step it.

use std::time::Duration;

use cetera_node::Node;
use cetera_node::shell::{Inbox, Options, Stepper};

/// The thread that holds the node.
#[derive(Copy, Clone, Debug)]
pub(super) enum Holder {
    NodeThread,
    /// A thread that submitted an event, and has used `turns` of its `turns_max`.
    OtherThread {
        turns: usize,
        turns_max: usize,
    },
}

/// The node and the state of its threads.
pub(super) struct Turns {
    pub(super) inbox: Inbox,
    /// `None` during a turn.
    pub(super) stepper: Option<Box<Stepper>>,
    pub(super) holder: Option<Holder>,
    /// The node thread is waiting for the node.
    pub(super) waits: bool,
    /// When the node thread wakes.
    pub(super) wakes_us: Option<u64>,
}

impl Turns {
    /// `now` is the member's clock.
    pub(super) fn new(node: Node, options: Options, now: Duration) -> Self {
        let stepper = Some(Box::new(Stepper::new(node, options, now)));
        Self { inbox: Inbox::default(), stepper, holder: None, waits: false, wakes_us: None }
    }

    /// Must not be called during a turn.
    pub(super) fn node(&self) -> &Node {
        self.stepper().node()
    }

    pub(super) fn stepper(&self) -> &Stepper {
        self.stepper.as_deref().expect("the node is not accessed during a turn")
    }

    pub(super) fn is_idle(&self) -> bool {
        self.inbox.is_empty() && self.stepper().is_quiescent()
    }
}
