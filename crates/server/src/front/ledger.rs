//! Tracks the memory that each connection of a frontend thread holds, so that only a greedy client runs out.
//!
//! Every call and every unsent piece of a response carries an [`AccountCharge`] on its connection's [`Account`].
//! Charges only update cells of this thread; the [`Ledger`] passes the totals to the shared [`Budget`] once they have
//! changed noticeably.
//!
//! A connection may hold as much as is still free, so it gets at most half of the room and any number of connections
//! leave some for the next one. As it approaches that share, three things happen in order:
//!
//! 1. The server stops reading from it until earlier requests complete ([`Account::is_throttled`]).
//! 2. Its new requests, and the responses to its ranges, are rejected ([`Account::admits`]).
//! 3. If it makes no progress while memory is low, it is closed ([`Ledger::tick`]).

mod account;
#[cfg(test)]
mod tests;

use std::cell::{Cell, RefCell};
use std::cmp::Reverse;
use std::rc::{Rc, Weak};
use std::sync::Arc;
use std::task::Waker;

use cetera_proto::services::{Kind, Method, MethodId};
use cetera_services::budget::{Budget, Category, Charge};
use cetera_services::limits;

pub(crate) use self::account::{Account, AccountCharge, CALL_BYTES, Payload};

/// A change in a total that is worth a write to the shared budget.
const REPORT_BYTES: usize = 64 << 10;
/// Interval between checks of all connections.
const REVIEW_MS: u64 = 250;

/// The reason that a connection holds memory.
#[derive(Copy, Clone, Debug, Eq, PartialEq)]
pub(crate) enum Purpose {
    /// Requests that the client has not finished sending.
    Receiving,
    /// Requests that the server is working on.
    Serving,
    /// Lease renewal streams. They have their own share, so that other calls cannot cost their client a lease.
    Renewing,
    /// Other calls that may stay open indefinitely.
    Subscribed,
    /// Unsent responses to unary calls.
    Responses,
    /// Unsent messages of streams other than watches.
    Messages,
    /// Unsent parts of large messages, except the last. The services charge and limit them.
    Parts,
    /// Unsent messages of watches. The services charge them.
    Events,
}

impl Purpose {
    const COUNT: usize = Purpose::Events as usize + 1;
    /// The purposes that the ledger charges to the budget.
    const CHARGED: [Purpose; 6] = [
        Purpose::Receiving,
        Purpose::Serving,
        Purpose::Renewing,
        Purpose::Subscribed,
        Purpose::Responses,
        Purpose::Messages,
    ];
    /// The purposes whose memory only the client can release.
    const AWAITING_CLIENT: [Purpose; 5] =
        [Purpose::Receiving, Purpose::Responses, Purpose::Messages, Purpose::Parts, Purpose::Events];

    /// Returns the purpose of a call whose request has arrived.
    pub(crate) fn of_call(method: &Method) -> Purpose {
        match method.id {
            MethodId::LeaseKeepAlive => Purpose::Renewing,
            _ if method.is_open_ended() => Purpose::Subscribed,
            _ => Purpose::Serving,
        }
    }

    /// Returns the purpose of a call's unsent output.
    pub(crate) fn of_output(method: &Method, is_part: bool) -> Purpose {
        match method.kind {
            _ if method.id == MethodId::Watch => Purpose::Events,
            _ if is_part => Purpose::Parts,
            Kind::Unary => Purpose::Responses,
            _ => Purpose::Messages,
        }
    }

    fn stall_ms_max(self) -> u64 {
        if self == Purpose::Parts { limits::LOW_PARTS_STALL_MS } else { limits::LOW_CONNECTION_STALL_MS }
    }

    fn category(self) -> Category {
        match self {
            Purpose::Receiving | Purpose::Serving | Purpose::Renewing => Category::Requests,
            Purpose::Subscribed | Purpose::Messages => Category::Streams,
            Purpose::Responses | Purpose::Parts => Category::Responses,
            Purpose::Events => Category::Watchers,
        }
    }
}

/// The accounts of one frontend thread.
pub(crate) struct Ledger {
    budget: Arc<Budget>,
    totals: [Cell<usize>; Purpose::COUNT],
    /// The totals as last reported, in the order of [`Purpose::CHARGED`].
    reported: RefCell<[(usize, Charge); Purpose::CHARGED.len()]>,
    connections: RefCell<Vec<Weak<Account>>>,
    /// The tasks of connections that wait for their requests to complete.
    throttled: RefCell<Vec<Waker>>,
    stream_output_max: Cell<usize>,
    /// The time of the last tick.
    now_ms: Cell<u64>,
    next_review_ms: Cell<u64>,
}

impl Ledger {
    pub(crate) fn new(budget: Arc<Budget>) -> Rc<Ledger> {
        Rc::new(Ledger {
            reported: RefCell::new(Purpose::CHARGED.map(|purpose| (0, budget.charge(purpose.category(), 0)))),
            budget,
            totals: Default::default(),
            connections: RefCell::default(),
            throttled: RefCell::default(),
            stream_output_max: Cell::new(limits::STREAM_OUTPUT_BYTES_MAX),
            now_ms: Cell::new(0),
            next_review_ms: Cell::new(0),
        })
    }

    /// Opens an account that can be evicted.
    pub(crate) fn open(self: &Rc<Self>) -> Rc<Account> {
        let account = Account::new(self);
        self.connections.borrow_mut().push(Rc::downgrade(&account));
        account
    }

    /// Updates the budget after a batch, and lets throttled connections check whether they may continue.
    pub(crate) fn end_batch(&self) {
        self.report(REPORT_BYTES);
        self.throttled.borrow_mut().drain(..).for_each(Waker::wake);
    }

    /// Tracks the progress of connections, and evicts stalled ones if memory is low.
    pub(crate) fn tick(&self, now_ms: u64) {
        self.now_ms.set(now_ms);
        self.report(1);
        self.end_batch();
        if now_ms < self.next_review_ms.get() {
            return;
        }
        self.next_review_ms.set(now_ms + REVIEW_MS);
        self.stream_output_max.set(limits::STREAM_OUTPUT_BYTES_MAX.min(self.budget.allowance(Category::Streams) / 4));
        let mut stalled = Vec::new();
        self.connections.borrow_mut().retain(|account| {
            let Some(account) = account.upgrade() else { return false };
            account.review(now_ms, |purpose, bytes| stalled.push((bytes, purpose.category(), Rc::clone(&account))));
            true
        });
        stalled.sort_by_key(|(bytes, ..)| Reverse(*bytes));
        let mut excess =
            Category::ALL.map(|kind| self.budget.used(kind).saturating_sub(self.budget.allowance(kind) / 2));
        for (bytes, category, account) in stalled {
            let excess = &mut excess[category as usize];
            if *excess > 0 {
                *excess = excess.saturating_sub(bytes);
                account.evict();
            }
        }
    }

    /// Returns whether the connections hold nothing but open streams.
    pub(crate) fn is_quiet(&self) -> bool {
        let mut active = Purpose::AWAITING_CLIENT.into_iter().chain([Purpose::Serving]);
        active.all(|purpose| self.totals[purpose as usize].get() == 0)
    }

    /// Returns how much more stream output this thread should queue.
    pub(crate) fn stream_output_room(&self) -> usize {
        let total = |purpose: Purpose| self.totals[purpose as usize].get();
        self.stream_output_max.get().saturating_sub(total(Purpose::Messages) + total(Purpose::Events))
    }

    /// Returns how many request bytes this thread may leave unread.
    pub(crate) fn unread_bytes_max(&self) -> usize {
        (self.budget.allowance(Category::Requests) / 4).clamp(limits::ALLOWANCE_BYTES_MIN, limits::UNREAD_BYTES_MAX)
    }

    /// Passes the totals that have changed by at least `change_min` to the budget.
    fn report(&self, change_min: usize) {
        for (purpose, (reported, charge)) in Purpose::CHARGED.into_iter().zip(&mut *self.reported.borrow_mut()) {
            let total = self.totals[purpose as usize].get();
            if total.abs_diff(*reported) >= change_min {
                *reported = total;
                charge.resize(total);
            }
        }
    }
}
