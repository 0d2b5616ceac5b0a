//! Forwards lease requests to an etcd leader, which takes one HTTP request for each.
//!
//! Workers send the requests in order over a pool of connections and deliver the responses to the node. The node
//! repeats a request until it has a response or times out, so a request may be dropped here at any point.

use std::cell::RefCell;
use std::collections::{HashMap, VecDeque};
use std::rc::Rc;
use std::time::{Duration, Instant};

use cetera_config::Url;
use cetera_interop::leases::LeaseCall;
use cetera_interop::rafthttp::{self, Connection};
use cetera_node::limits::LEASE_FORWARD_RETRY_MS;
use cetera_proto::ceterapb::{LeaseAnswer, LeaseAsk, LeaseQuestion, LeaseReply, lease_reply::Reply};
use cetera_proto::ceterapb::{PeerMessage, peer_message::Body};
use prost::Message as _;
use tokio::task::JoinSet;

use super::etcd_dial::{dial, in_time};
use crate::dial::Hello;
use crate::net::Net;

/// The most connections, each with one request in flight. At 10 ms per request, they renew 6,400 leases per second.
const WORKERS_MAX: usize = 64;
/// The most pending requests. The workers could not send more before the node's request timeout.
const CALLS_MAX: usize = 1 << 16;
/// etcd waits up to a second for its apply, and holds the renewal of an expired lease until that is revoked.
const CALL_TIMEOUT: Duration = Duration::from_secs(2);
/// etcd closes a connection after five idle seconds.
const IDLE_MAX: Duration = Duration::from_secs(4);
/// A request that the node has not repeated for this long has timed out, or has gone to another leader.
const ABANDONED_AFTER: Duration = Duration::from_millis(3 * LEASE_FORWARD_RETRY_MS);

/// Dropping this cancels its requests and closes its connections.
pub(super) struct LeaseForwarder {
    shared: Rc<Shared>,
    workers: JoinSet<()>,
}

struct Shared {
    url: Url,
    hello: Hello,
    net: Rc<Net>,
    calls: RefCell<Calls>,
    /// Unused connections and when each was last used, oldest first.
    idle: RefCell<Vec<(Connection, Instant)>>,
}

#[derive(Default)]
struct Calls {
    /// The queued and in-flight requests by number, and when the node last sent each.
    pending: HashMap<u64, (LeaseCall, Instant)>,
    queue: VecDeque<u64>,
}

impl Calls {
    fn push(&mut self, number: u64, call: LeaseCall, now: Instant) {
        if let Some((_, asked)) = self.pending.get_mut(&number) {
            *asked = now;
        } else if self.pending.len() < CALLS_MAX {
            self.pending.insert(number, (call, now));
            self.queue.push_back(number);
        }
    }

    /// Returns the next request to send, which stays pending. Drops abandoned ones, because a late renewal would extend
    /// a lease whose client has given up.
    fn pop(&mut self, now: Instant) -> Option<(u64, LeaseCall)> {
        loop {
            let number = self.queue.pop_front()?;
            match self.pending.get(&number) {
                Some((call, asked)) if now.duration_since(*asked) < ABANDONED_AFTER => return Some((number, *call)),
                _ => self.pending.remove(&number),
            };
        }
    }
}

impl LeaseForwarder {
    pub(super) fn new(url: &Url, hello: &Hello, net: &Rc<Net>) -> Self {
        let (calls, idle) = Default::default();
        let shared = Shared { url: url.clone(), hello: hello.clone(), net: Rc::clone(net), calls, idle };
        Self { shared: Rc::new(shared), workers: JoinSet::new() }
    }

    pub(super) fn forward(&mut self, batch: LeaseAsk) {
        let (mut calls, now) = (self.shared.calls.borrow_mut(), Instant::now());
        for LeaseQuestion { number, question } in batch.questions {
            if let Some(call) = question.and_then(LeaseCall::of) {
                calls.push(number, call, now);
            }
        }
        while self.workers.try_join_next().is_some() {}
        for _ in self.workers.len()..calls.pending.len().min(WORKERS_MAX) {
            self.workers.spawn_local(Rc::clone(&self.shared).work());
        }
    }
}

impl Shared {
    /// Sends requests until the queue is empty.
    async fn work(self: Rc<Self>) {
        let next = || self.calls.borrow_mut().pop(Instant::now());
        while let Some((number, call)) = next() {
            // After a failure, the node pauses and then asks the member that leads by then.
            let reply = self.send(call).await.unwrap_or(Reply::NotPrimary(true));
            let answer = LeaseAnswer { replies: vec![LeaseReply { number, reply: Some(reply) }] };
            let bytes = answer.encoded_len();
            let (from, to, history) = (self.hello.to, self.hello.from, Some(rafthttp::stamp()));
            self.net
                .deliver(
                    vec![PeerMessage { from, to, body: Some(Body::LeaseAnswer(answer)), history, disk: None }],
                    bytes,
                )
                .await;
            self.calls.borrow_mut().pending.remove(&number);
        }
    }

    async fn send(&self, call: LeaseCall) -> Option<Reply> {
        let reused = {
            let mut idle = self.idle.borrow_mut();
            idle.retain(|(connection, since)| since.elapsed() < IDLE_MAX && !connection.is_closed());
            idle.pop()
        };
        let mut connection = match reused {
            Some((connection, _)) => connection,
            None => dial(&self.url, &self.hello, &self.net).await.ok()?,
        };
        let reply = in_time(CALL_TIMEOUT, connection.lease(call)).await.ok()?;
        self.idle.borrow_mut().push((connection, Instant::now()));
        reply
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_repeated_request_is_sent_once_and_an_abandoned_one_never() {
        let (mut calls, start) = (Calls::default(), Instant::now());
        let later = start + ABANDONED_AFTER;
        for (number, at) in [(1, start), (2, start), (3, start), (3, later), (1, later)] {
            calls.push(number, LeaseCall::Renew(7), at);
        }
        assert_eq!(calls.pop(later).map(|(number, _)| number), Some(1));
        calls.push(1, LeaseCall::Renew(7), later);
        assert_eq!(calls.pop(later).map(|(number, _)| number), Some(3));
        assert!(calls.pop(later).is_none());
        assert_eq!(calls.pending.len(), 2, "two are in flight");
    }
}
