//! Stops reading from a connection whose requests arrive faster than they complete, or whose client does not read.

use std::rc::Rc;
use std::task::Waker;

use cetera_services::limits;

use crate::front::ledger::{Account, AccountCharge, CALL_BYTES, Purpose};

/// Streams that may wait for a full socket whatever the state of the budget.
const BLOCKED_STREAMS_MIN: usize = 1 << 10;

pub(super) struct Intake {
    /// The output that the socket has not taken.
    unsent: AccountCharge,
    /// The streams that arrived while the socket was full. Even a rejected stream stays in `h2` until it is written.
    blocked: AccountCharge,
    /// A header block that has not been passed on yet.
    headers: AccountCharge,
}

impl Intake {
    pub(super) fn new(account: &Rc<Account>) -> Intake {
        Intake {
            unsent: account.charge(Purpose::Messages, 0),
            blocked: account.charge(Purpose::Responses, 0),
            headers: account.charge(Purpose::Receiving, 0),
        }
    }

    /// Returns whether there is room for the header block in progress. HTTP/2 has no way to skip one.
    pub(super) fn admits_headers(&mut self, bytes: usize) -> bool {
        self.headers.try_resize(if bytes > limits::CONNECTION_BYTES_MIN { bytes } else { 0 })
    }

    /// Records a turn of the connection's task, and returns whether to stop reading.
    pub(super) fn end_turn(&mut self, accepted: usize, sent_frames: usize, unsent_bytes: usize, task: &Waker) -> bool {
        let blocked = self.blocked.bytes() / CALL_BYTES + accepted;
        let blocked = if unsent_bytes == 0 { 0 } else { blocked.saturating_sub(sent_frames) };
        self.blocked.resize(blocked * CALL_BYTES);
        self.unsent.resize(unsent_bytes);
        self.unsent.advance(sent_frames * CALL_BYTES);
        let account = self.blocked.account();
        account.is_throttled(task) || blocked > BLOCKED_STREAMS_MIN && !account.admits(Purpose::Responses, 0)
    }
}
