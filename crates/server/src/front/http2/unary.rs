//! Cancels a connection's unary calls as soon as their client resets them or disconnects.
//!
//! These calls have no companion task to notice that. Canceling at once keeps a write out of the log if it has not been
//! proposed yet.

use std::rc::Rc;

use cetera_net::clock;
use cetera_services::status::Code;
use cetera_services::transport::CallId;

use crate::front::Frontend;

/// A reset this close to a call's deadline comes from the client's timer, and counts as a timeout in the metrics.
const TIMER_SLACK_MS: u64 = 20;

pub(super) struct UnaryCalls {
    frontend: Rc<Frontend>,
    /// In the order of their streams. Calls that have ended are removed only when the vector is full.
    calls: Vec<Unary>,
}

struct Unary {
    stream: u32,
    call: CallId,
    /// The client's deadline, or `u64::MAX`.
    due_ms: u64,
}

impl UnaryCalls {
    pub(super) fn new(frontend: &Rc<Frontend>) -> Self {
        UnaryCalls { frontend: Rc::clone(frontend), calls: Vec::new() }
    }

    /// Adds a call on a stream that is newer than all the others.
    pub(super) fn add(&mut self, stream: u32, call: CallId, due_ms: u64) {
        if self.calls.len() == self.calls.capacity() {
            self.calls.retain(|unary| self.frontend.with(unary.call, |_| ()).is_some());
            // Room for as many again spreads the cost of this pass.
            self.calls.shrink_to(4 * (self.calls.len() + 1));
            self.calls.reserve(self.calls.len());
        }
        self.calls.push(Unary { stream, call, due_ms });
    }

    /// Cancels the call on a stream that the client has reset.
    pub(super) fn reset(&self, stream: u32) {
        let Ok(at) = self.calls.binary_search_by_key(&stream, |unary| unary.stream) else { return };
        let Unary { call, due_ms, .. } = self.calls[at];
        let code = if clock::now_ms() + TIMER_SLACK_MS >= due_ms { Code::DeadlineExceeded } else { Code::Canceled };
        self.frontend.end(call, code as u32, |_| {});
    }
}

impl Drop for UnaryCalls {
    fn drop(&mut self) {
        self.calls.iter().for_each(|unary| self.frontend.cancel(unary.call));
    }
}
