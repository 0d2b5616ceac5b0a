//! Counts the memory of one connection, and decides whether the connection may hold more.

use std::cell::Cell;
use std::rc::Rc;
use std::task::Waker;

use bytes::{Buf, Bytes};
use cetera_services::limits;

use super::{Ledger, Purpose, REPORT_BYTES};

/// The approximate memory of an open call in `h2`, the frontend and the services.
pub(crate) const CALL_BYTES: usize = 2 << 10;
/// The bytes that a connection must transfer to count as making progress, unless it holds less.
const PROGRESS_BYTES: usize = 256 << 10;

pub(crate) struct Account {
    pub(crate) ledger: Rc<Ledger>,
    usage: [Usage; Purpose::COUNT],
    throttled_since_ms: Cell<Option<u64>>,
    is_lagging: Cell<bool>,
    is_evicted: Cell<bool>,
    /// The connection's task.
    task: Cell<Option<Waker>>,
}

#[derive(Default)]
struct Usage {
    bytes: Cell<usize>,
    /// The bytes that remain to be transferred or released before `progress_ms` advances.
    owed: Cell<usize>,
    progress_ms: Cell<u64>,
}

/// Memory that counts toward an account until this value is dropped.
pub(crate) struct AccountCharge {
    account: Rc<Account>,
    purpose: Purpose,
    bytes: usize,
}

/// A piece of a response that counts toward its connection's account for as long as `h2` keeps it.
pub(crate) struct Payload {
    data: Bytes,
    _charge: AccountCharge,
}

impl Account {
    pub(crate) fn new(ledger: &Rc<Ledger>) -> Rc<Account> {
        Rc::new(Account {
            ledger: Rc::clone(ledger),
            usage: Default::default(),
            throttled_since_ms: Cell::default(),
            is_lagging: Cell::default(),
            is_evicted: Cell::default(),
            task: Cell::default(),
        })
    }

    pub(crate) fn charge(self: &Rc<Self>, purpose: Purpose, bytes: usize) -> AccountCharge {
        let mut charge = AccountCharge { account: Rc::clone(self), purpose, bytes: 0 };
        charge.resize(bytes);
        charge
    }

    /// Returns whether the connection may hold `bytes` more.
    pub(crate) fn admits(&self, purpose: Purpose, bytes: usize) -> bool {
        let held = match purpose {
            Purpose::Receiving | Purpose::Serving => self.held(Purpose::Receiving) + self.held(Purpose::Serving),
            _ => self.held(purpose),
        };
        if held + bytes <= limits::CONNECTION_BYTES_MIN {
            return true;
        }
        self.ledger.report(REPORT_BYTES);
        let (budget, category) = (&self.ledger.budget, purpose.category());
        let (used, allowance) = (budget.used(category), budget.allowance(category));
        // One message must be able to pass, even if it exceeds the whole allowance.
        held + bytes + used <= allowance + limits::RESERVE_BYTES
            || held <= limits::CONNECTION_BYTES_MIN && used <= allowance / 2
    }

    /// Works like [`Account::admits`] for a decoded request, which must fit the memory limit even if it is alone.
    pub(crate) fn affords(&self, purpose: Purpose, bytes: usize) -> bool {
        bytes <= self.ledger.budget.request_bytes_max() && self.admits(purpose, bytes)
    }

    /// Evicts the connection if it alone holds more than the allowance. This bounds responses that cannot be rejected.
    pub(crate) fn evict_if_overdrawn(&self, purpose: Purpose) {
        if self.held(purpose) > self.ledger.budget.allowance(purpose.category()) + limits::RESERVE_BYTES {
            self.evict();
        }
    }

    /// Returns whether the server should stop reading because the connection's requests in progress approach its share.
    /// If so, `task` is woken after the next batch.
    pub(crate) fn is_throttled(&self, task: &Waker) -> bool {
        // Ask for twice the current amount, so that throttling starts well before rejections.
        let serving = self.held(Purpose::Serving);
        if serving <= limits::CONNECTION_BYTES_MIN || self.admits(Purpose::Serving, 2 * serving) {
            self.throttled_since_ms.set(None);
            return false;
        }
        let now_ms = self.ledger.now_ms.get();
        let since_ms = self.throttled_since_ms.get().unwrap_or(now_ms);
        self.throttled_since_ms.set(Some(since_ms));
        let is_throttled = now_ms < since_ms + limits::THROTTLE_MS;
        if is_throttled {
            self.ledger.throttled.borrow_mut().push(task.clone());
        }
        is_throttled
    }

    /// Returns whether unary responses have recently waited for the client.
    pub(crate) fn is_lagging(&self) -> bool {
        self.is_lagging.get()
    }

    pub(crate) fn wake_on_eviction(&self, task: &Waker) {
        self.task.set(Some(task.clone()));
    }

    pub(crate) fn is_evicted(&self) -> bool {
        self.is_evicted.get()
    }

    pub(super) fn evict(&self) {
        self.is_evicted.set(true);
        self.task.take().into_iter().for_each(Waker::wake);
    }

    /// Records progress, and calls `stalled` for each significant amount on which there has been none for too long.
    pub(super) fn review(&self, now_ms: u64, mut stalled: impl FnMut(Purpose, usize)) {
        self.is_lagging.set(self.held(Purpose::Responses) > limits::CONNECTION_BYTES_MIN);
        for purpose in Purpose::AWAITING_CLIENT {
            let Usage { bytes, owed, progress_ms } = &self.usage[purpose as usize];
            if owed.get() == 0 || bytes.get() <= limits::CONNECTION_BYTES_MIN {
                owed.set(bytes.get().min(PROGRESS_BYTES));
                progress_ms.set(now_ms);
            } else if now_ms >= progress_ms.get() + purpose.stall_ms_max() {
                stalled(purpose, bytes.get());
            }
        }
    }

    fn held(&self, purpose: Purpose) -> usize {
        self.usage[purpose as usize].bytes.get()
    }
}

impl AccountCharge {
    pub(crate) fn account(&self) -> &Rc<Account> {
        &self.account
    }

    pub(crate) fn purpose(&self) -> Purpose {
        self.purpose
    }

    pub(crate) fn set_purpose(&mut self, purpose: Purpose) {
        if purpose != self.purpose {
            *self = self.account.charge(purpose, self.bytes);
        }
    }

    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Changes the amount, whether or not there is room for it. Releasing memory counts as progress.
    pub(crate) fn resize(&mut self, bytes: usize) {
        let before = std::mem::replace(&mut self.bytes, bytes);
        let index = self.purpose as usize;
        for total in [&self.account.usage[index].bytes, &self.account.ledger.totals[index]] {
            total.set(total.get() - before + bytes);
        }
        self.advance(before.saturating_sub(bytes));
    }

    /// Changes the amount, unless it grows and the account has no room. Returns whether it did.
    pub(crate) fn try_resize(&mut self, bytes: usize) -> bool {
        let fits = bytes <= self.bytes || self.account.admits(self.purpose, bytes - self.bytes);
        if fits {
            self.resize(bytes);
        }
        fits
    }

    /// Records that the client has transferred `bytes`.
    pub(crate) fn advance(&self, bytes: usize) {
        let owed = &self.account.usage[self.purpose as usize].owed;
        owed.set(owed.get().saturating_sub(bytes));
    }

    /// Keeps the charge until `h2` has written or discarded `data`.
    pub(crate) fn attach(self, data: Bytes) -> Payload {
        Payload { data, _charge: self }
    }
}

impl Drop for AccountCharge {
    fn drop(&mut self) {
        self.resize(0);
    }
}

impl Buf for Payload {
    fn remaining(&self) -> usize {
        self.data.len()
    }

    fn chunk(&self) -> &[u8] {
        &self.data
    }

    fn advance(&mut self, bytes: usize) {
        self.data.advance(bytes);
    }
}
