//! Applies the limits on watches, and holds a stream's requests while this member surveys the others for room.
//!
//! All later requests wait too, because clients match responses to requests by their order.

use std::collections::VecDeque;

use bytes::Bytes;

use super::WatchService;
use super::ending::retry;
use crate::access::NodeAccess;
use crate::context::Context;
use crate::status::Error;
use crate::transport::CallId;
use crate::usage::{Knowledge, Usage, Verdict};

/// The memory for one thread's held requests. It lets clients resume about 100,000 watches at once.
const HELD_BYTES_MAX: usize = 16 << 20;

pub(super) struct Held {
    requests: VecDeque<Bytes>,
    /// The number of requests that arrived before the survey.
    surveyed: usize,
}

fn held_bytes(request: &Bytes) -> usize {
    request.len() + 2 * size_of::<Bytes>()
}

/// Returns since when each other member that has ever started is connected.
fn connections<N: NodeAccess>(cx: &Context<N>) -> impl Iterator<Item = Option<u64>> {
    let others = cx.published.members.iter().filter(|it| it.id != cx.published.member_id && !it.name.is_empty());
    others.map(|member| cx.node.connected_since_ms(member.id))
}

pub(super) fn tick<N: NodeAccess>(cx: &Context<N>, now_ms: u64) {
    if cx.published.usage_limits.has_clients() {
        cx.meter.usage.tick_shares(&cx.published, connections(cx).any(|since| since.is_none()), now_ms);
    }
}

impl WatchService {
    /// Decides whether the client of a stream may have another watcher.
    pub(super) fn check_limits<'a, N: NodeAccess>(
        &mut self,
        cx: &Context<N>,
        usage: &'a Usage,
        (call, is_resumed): (CallId, bool),
        knowledge: Knowledge,
    ) -> Verdict<'a> {
        let Some(client) = cx.published.usage_limits.has_clients().then(|| cx.meter.client(call)).flatten() else {
            return Verdict::Accept(None);
        };
        cx.meter.count_watches(|count| self.hub.take_census(count));
        let latest = connections(cx).max();
        let times = (latest.flatten().unwrap_or(0), cx.node.now_ms());
        usage.admit_watch(&cx.published, (&client, is_resumed), latest.map_or(Knowledge::Local, |_| knowledge), times)
    }

    /// Queues a request, and starts a survey if it is the stream's first.
    pub(super) fn hold<N: NodeAccess>(&mut self, cx: &mut Context<N>, call: CallId, request: &Bytes) {
        if self.held_bytes + held_bytes(request) > HELD_BYTES_MAX {
            return self.interrupt(cx, call, retry(Error::RequestTooManyRequests));
        }
        self.held_bytes += held_bytes(request);
        let held = self.held.entry(call).or_insert_with(|| {
            cx.node.survey_watches(cx.ticket(call));
            Held { requests: VecDeque::new(), surveyed: 1 }
        });
        // The copy does not keep the connection's buffer in memory.
        held.requests.push_back(Bytes::copy_from_slice(request));
    }

    /// Handles the held requests, until one needs another survey.
    pub(super) fn release<N: NodeAccess>(&mut self, cx: &mut Context<N>, call: CallId, knowledge: Knowledge) {
        let Some(Held { mut requests, mut surveyed }) = self.held.remove(&call) else { return };
        while let Some(request) = requests.front() {
            if !self.try_message(cx, call, request.clone(), if surveyed > 0 { knowledge } else { Knowledge::Old }) {
                self.held.insert(call, Held { surveyed: requests.len(), requests });
                return cx.node.survey_watches(cx.ticket(call));
            }
            self.held_bytes -= held_bytes(request);
            surveyed = surveyed.saturating_sub(1);
            requests.pop_front();
        }
    }

    pub(super) fn drop_held(&mut self, call: CallId) {
        self.held_bytes -= self.held.remove(&call).map_or(0, |held| held.requests.iter().map(held_bytes).sum());
    }
}
