//! Limits the lease queries whose replies grow with the state: the keys of a lease, and the list of all leases.
//!
//! The lessor builds such a reply in full. Only a few run at a time, and the budget must have room for each response.

use cetera_node::event::{Event, LeaseQuery};

use super::Context;
use crate::access::NodeAccess;
use crate::budget::Category;
use crate::caller::ClientId;
use crate::calls::wait::Wait;
use crate::fair::FairQueue;
use crate::status::Error;
use crate::transport::{CallId, Status};

/// Queries in flight per frontend thread.
const RUNNING_MAX: usize = 2;
/// A response up to this size is sent even if memory is exhausted.
const SMALL_BYTES: usize = 16 << 10;

#[derive(Default)]
pub(crate) struct Listings {
    /// Each query with its deadline.
    waiting: FairQueue<(CallId, LeaseQuery, u64)>,
    running: Vec<CallId>,
}

impl<N: NodeAccess> Context<N> {
    /// Queues a query, and suspends the RPC until its reply arrives.
    pub(crate) fn list(&mut self, (call, client): (CallId, ClientId), query: LeaseQuery, wait: impl Into<Wait>) {
        let deadline_ms = self.node.now_ms() + self.settings.request_timeout_ms();
        self.listings.waiting.push(client, (call, query, deadline_ms));
        self.wait(call, wait);
    }

    /// Sends the node the queries whose turn it is.
    pub(super) fn run_listings(&mut self) {
        if self.listings.waiting.is_empty() {
            return;
        }
        self.listings.running.retain(|call| self.calls.contains_key(call));
        while self.listings.running.len() < RUNNING_MAX
            && let Some((call, query, deadline_ms)) = self.listings.waiting.pop()
        {
            if !self.is_open(call) {
                continue;
            }
            if self.node.now_ms() >= deadline_ms {
                self.end(call, Error::Timeout);
            } else {
                self.listings.running.push(call);
                self.node.send(Event::Lease(self.ticket(call), query));
            }
        }
    }

    /// Responds to a query. Fails if the budget has no room for the response.
    pub(crate) fn respond_listing(&mut self, call: CallId, body: &impl prost::Message) -> Result<(), Status> {
        let len = body.encoded_len();
        if len <= SMALL_BYTES {
            self.respond_message(call, body);
            return Ok(());
        }
        let charge = self.memory.try_charge(Category::Responses, len).ok_or_else(|| self.memory.exhausted())?;
        let header = self.headers.shared(self.published.view.revision());
        self.respond(call, vec![header, charge.attach(body.encode_to_vec().into())]);
        Ok(())
    }
}
