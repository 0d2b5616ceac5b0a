//! Continues the watchers of a stream that the server has ended, so that their program notices nothing (W-7).
//!
//! Only the member that ended a stream knows where its watchers have to continue, but clientv3 opens each stream at its
//! next endpoint. Right after auth is enabled, a member therefore sends the client on if it cannot tell whether the
//! first change is wanted. A watch that is really new is created after a few such rounds.

use std::collections::BTreeMap;

use cetera_proto::watch::resumptions::{RESUME_MS, Resumptions};

use super::WatchService;
use crate::access::NodeAccess;
use crate::caller::ClientId;
use crate::context::Context;
use crate::hub::{Create, StreamKey};
use crate::transport::{CallId, PeerIdentity};

/// How often one member sends a connection on. Other RPCs advance the client's rotation too, so once is not enough.
const REDIRECTS_MAX: u8 = 8;

#[derive(Default)]
pub(super) struct Resuming {
    expected: Resumptions<PeerIdentity>,
    /// Set for [`RESUME_MS`] after auth is enabled, which ends streams on every member.
    enabling: Option<Enabling>,
}

struct Enabling {
    until_ms: u64,
    revision: i64,
    redirects: BTreeMap<ClientId, u8>,
}

impl Resuming {
    pub(super) fn on_auth_enabled(&mut self, revision: i64, now_ms: u64) {
        self.enabling = Some(Enabling { until_ms: now_ms + RESUME_MS, revision, redirects: BTreeMap::new() });
    }

    pub(super) fn tick(&mut self, now_ms: u64) {
        self.expected.sweep(now_ms);
        self.enabling.take_if(|enabling| now_ms >= enabling.until_ms);
    }
}

impl WatchService {
    /// Remembers where the watchers of a stream continue.
    pub(super) fn expect_resumption<N: NodeAccess>(&mut self, cx: &Context<N>, call: CallId, stream: StreamKey) {
        let caller = &self.calls[&call].1.caller;
        let Some(connection) = &caller.connection else { return };
        for (request, next) in self.hub.resumptions(stream, caller.is_clientv3) {
            self.resuming.expected.expect(connection, request, next, cx.node.now_ms());
        }
    }

    /// Sets [`Create::resumed_at`] if the request may resume a watcher. Returns whether this thread expected it.
    pub(super) fn recognize<N: NodeAccess>(&mut self, cx: &Context<N>, call: CallId, create: &mut Create) -> bool {
        let request = (&create.key[..], &create.range_end[..], create.start_revision);
        let connection = self.calls[&call].1.caller.connection.as_ref();
        let next = connection.and_then(|connection| self.resuming.expected.take(connection, request, cx.node.now_ms()));
        let may_resume = self
            .resuming
            .enabling
            .as_ref()
            .is_some_and(|enabling| (1..=enabling.revision + 1).contains(&create.start_revision));
        create.resumed_at = next.or(may_resume.then_some(create.start_revision));
        next.is_some()
    }

    /// Returns whether the client should take a request that was not expected to its next endpoint.
    pub(super) fn redirects(&mut self, call: CallId, create: &Create) -> bool {
        let Some(enabling) = &mut self.resuming.enabling else { return false };
        let (stream, subscriber) = &self.calls[&call];
        let caller = &subscriber.caller;
        if self.is_alone || !caller.is_clientv3 || caller.connection.is_none() || caller.token().is_none() {
            return false;
        }
        let redirects = enabling.redirects.entry(caller.client).or_default();
        let redirect = *redirects < REDIRECTS_MAX
            && (2..=enabling.revision).contains(&create.start_revision)
            && self.hub.may_start_with_change(create)
            // A stream with a watcher that only this member could resume stays here.
            && self.hub.resumptions(*stream, true).all(|((_, _, start), next)| start == next);
        *redirects += u8::from(redirect);
        redirect
    }
}
