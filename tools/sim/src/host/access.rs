//! Connects a member's frontends to its node.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use cetera_node::Published;
use cetera_node::event::{Event, Ticket};
use cetera_services::status::Error;
use cetera_services::{Logins, NodeAccess, ResponseSizes, Work, WorkKind};

use crate::backup::clocks::WALL_MS;

/// The frontends' handle to the node.
#[derive(Clone)]
pub(super) struct Access(pub(super) Rc<RefCell<Shared>>);

impl NodeAccess for Access {
    fn send(&self, event: Event) {
        self.0.borrow_mut().events.push(event);
    }

    fn published(&self) -> Arc<Published> {
        self.0.borrow().published.clone()
    }

    fn subscribe_changes(&self, frontend: u16, wanted: bool) {
        let subscribers = &mut self.0.borrow_mut().subscribers;
        _ = if wanted { subscribers.insert(frontend) } else { subscribers.remove(&frontend) };
    }

    fn disk_low(&self) -> bool {
        self.0.borrow().disk_low
    }

    fn response_sizes(&self) -> ResponseSizes {
        self.0.borrow().response_sizes
    }

    fn run_job(&self, kind: WorkKind, ticket: Ticket, work: Work) {
        self.0.borrow_mut().work.push((kind, ticket, work));
    }

    /// Simulated members have no HTTP to forward with, so promotions must be sent to the leader.
    fn promote_at_leader(&self, ticket: Ticket, _: u64, _: Option<&str>, _: Duration) {
        self.run_job(WorkKind::Response, ticket, Box::new(|_| Err(Error::NotLeader.into())));
    }

    /// All peers count as connected, so that the operator can make any change.
    fn connected_since_ms(&self, _: u64) -> Option<u64> {
        Some(0)
    }

    fn now_ms(&self) -> u64 {
        self.0.borrow().now_ms
    }

    fn unix_ms(&self) -> u64 {
        WALL_MS + self.now_ms()
    }

    fn logins(&self) -> Arc<Logins> {
        Arc::clone(&self.0.borrow().logins)
    }

    /// All members run this build.
    fn check_feature_level(&self, ticket: Ticket, _: u64) {
        self.run_job(WorkKind::Response, ticket, Box::new(|_| Ok((0, Vec::new()))));
    }
}

impl Access {
    pub(super) fn set_now_ms(&self, now_ms: u64) {
        self.0.borrow_mut().now_ms = now_ms;
    }

    /// Returns the previous state.
    pub(super) fn publish(&self, published: Arc<Published>) -> Arc<Published> {
        std::mem::replace(&mut self.0.borrow_mut().published, published)
    }

    pub(super) fn wants_changes(&self, frontend: u16) -> bool {
        self.0.borrow().subscribers.contains(&frontend)
    }

    pub(super) fn set_disk_low(&self, low: bool) {
        self.0.borrow_mut().disk_low = low;
    }

    pub(super) fn take_events(&self) -> Vec<Event> {
        std::mem::take(&mut self.0.borrow_mut().events)
    }

    pub(super) fn take_work(&self) -> Vec<(WorkKind, Ticket, Work)> {
        std::mem::take(&mut self.0.borrow_mut().work)
    }
}

pub(super) struct Shared {
    pub(super) published: Arc<Published>,
    /// The frontends that subscribe to changes.
    pub(super) subscribers: BTreeSet<u16>,
    pub(super) disk_low: bool,
    pub(super) events: Vec<Event>,
    pub(super) work: Vec<(WorkKind, Ticket, Work)>,
    /// The process's clock when a frontend last ran.
    pub(super) now_ms: u64,
    pub(super) logins: Arc<Logins>,
    pub(super) response_sizes: ResponseSizes,
}
