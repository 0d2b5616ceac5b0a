//! Records requests for the slow-request log ([`slow`]), the audit log ([`audit`]) and traces ([`trace`]).
//!
//! The frontend records each client call when it starts and reports it when it completes, whichever protocol it uses.
//! A unary call with a large response is reported when the response starts.
//! The audit log takes the user that the services have identified, because a call may invalidate its own token.
//!
//! # Invariants
//!
//! - Logs contain keys and names, but never values or passwords.
//! - A rejected request has a line of bounded size, so that it cannot displace those of changes.
//! - No call waits for the audit log.

pub(crate) mod audit;
pub(crate) mod slow;
pub(crate) mod trace;

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cetera_proto::services::{Method, MethodId, ServiceId};
use cetera_services::status::may_have_run;
use cetera_services::summary::{self, RequestSummary};
use cetera_services::transport::{CallMetadata, PeerIdentity, Status};
use cetera_state::auth::AuthStore;
use prost::encoding::decode_varint;

use self::audit::{AuditLog, Line};
use self::slow::Slow;
use self::trace::Tracer;

/// Requests up to this length are copied whole, which is cheaper than trimming them. Most are never logged.
const UNTRIMMED_BYTES_MAX: usize = 8 << 10;
/// The operations that the logs list for a rejected transaction.
const ABRIDGED_KEYS: usize = 32;

/// Resolves a token or a certificate's common name to a user. Returns `None` if there is none or auth is disabled.
pub(crate) type UserLookup = Box<dyn Fn(Option<&[u8]>, Option<&str>) -> Option<Arc<str>>>;

/// The request logs of one frontend thread. The default logs nothing.
pub(crate) struct RequestObserver {
    pub(crate) users: UserLookup,
    pub(crate) auth: Box<dyn Fn() -> Arc<AuthStore>>,
    pub(crate) slow: Option<Slow>,
    pub(crate) audit: Option<Arc<AuditLog>>,
    pub(crate) tracer: Option<Rc<Tracer>>,
}

impl Default for RequestObserver {
    fn default() -> Self {
        RequestObserver {
            users: Box::new(|_, _| None),
            auth: Box::new(Arc::default),
            slow: None,
            audit: None,
            tracer: None,
        }
    }
}

#[derive(Default)]
pub(crate) struct RequestRecord {
    peer: Option<Arc<PeerIdentity>>,
    /// Set only if the audit log is enabled.
    user: Option<Arc<str>>,
    token: Option<Bytes>,
    /// The request, once it has arrived. A long one is trimmed by [`summary::trim_request`].
    request: Option<Box<[u8]>>,
    /// False once it is certain that the call changes nothing.
    may_run: bool,
    /// Whether the call has a line that says that it waits.
    is_waiting: bool,
    /// The keys and IDs that the server has chosen.
    chosen: RequestSummary,
    /// From the response header.
    revision: i64,
    succeeded: bool,
}

impl RequestRecord {
    /// Returns the summary of the request and its response. Unless it must be `complete`, its size is bounded.
    fn summary(&mut self, method: &Method, is_complete: bool) -> RequestSummary {
        let Some(request) = self.request.take() else { return RequestSummary::default() };
        let keys_max = if is_complete { usize::MAX } else { ABRIDGED_KEYS };
        let mut summary = summary::summarize_within(method, request.into(), keys_max);
        summary.merge(std::mem::take(&mut self.chosen));
        if !is_complete {
            summary.abridge();
        }
        summary
    }

    pub(crate) fn identify(&mut self, user: Arc<str>) {
        self.user = Some(user);
    }

    fn address(&self) -> &str {
        self.peer.as_ref().map_or("", |peer| &peer.address)
    }
}

impl RequestObserver {
    /// Returns `None` if the call can never be logged.
    pub(crate) fn begin(&self, method: &'static Method, metadata: &CallMetadata) -> Option<Box<RequestRecord>> {
        let may_be_slow = self.slow.is_some() && !method.is_open_ended();
        if metadata.is_internal || (self.audit.is_none() && !may_be_slow) {
            return None;
        }
        let (peer, token) = (metadata.peer.clone(), metadata.token.clone());
        let user = self.audit.as_ref().and_then(|_| self.user(&peer, &token));
        Some(Box::new(RequestRecord { peer, user, token, ..RequestRecord::default() }))
    }

    fn user(&self, peer: &Option<Arc<PeerIdentity>>, token: &Option<Bytes>) -> Option<Arc<str>> {
        let common_name = peer.as_ref().and_then(|peer| peer.common_name.as_deref());
        (self.users)(token.as_deref(), common_name)
    }

    /// Records a request message. Returns how many bytes of it `record` keeps.
    pub(crate) fn request(
        &self,
        method: &'static Method,
        record: &mut RequestRecord,
        body: &Bytes,
        may_run: bool,
    ) -> usize {
        if method.id == MethodId::Watch {
            if let Some(audit) = self.audit.as_ref().filter(|audit| may_run && audit.logs_reads()) {
                let summary = summary::summarize(method, body.clone());
                if !summary.keys.is_empty() {
                    audit.add(Line::of_call(method, record, summary, None));
                }
            }
        } else if record.request.is_none() {
            let is_short = body.len() <= UNTRIMMED_BYTES_MAX;
            record.request = Some(if is_short { body[..].into() } else { summary::trim_request(method, body) });
            record.may_run = may_run;
            return record.request.as_ref().map_or(0, |request| request.len());
        }
        0
    }

    /// Logs a rejected watcher. Its stream stays open.
    pub(crate) fn on_watch_rejected(
        &self,
        method: &'static Method,
        record: &RequestRecord,
        (key, range_end): (Bytes, Bytes),
        status: &Status,
    ) {
        if let Some(audit) = &self.audit {
            let mut summary = RequestSummary::default().keys("read", key, range_end);
            summary.abridge();
            audit.add(Line::of_call(method, record, summary, Some(status)));
        }
    }

    /// Records the key of a lock or a candidate. If the call must wait, the key gets its line now.
    pub(crate) fn on_queued(
        &self,
        method: &'static Method,
        record: &mut RequestRecord,
        (key, lease): (Bytes, i64),
        is_waiting: bool,
    ) {
        record.chosen = RequestSummary::default().leased(lease).keys("put", key, Bytes::new());
        if let Some(audit) = self.audit.as_ref().filter(|_| is_waiting && !record.is_waiting) {
            record.is_waiting = true;
            audit.add(Line::of_call(method, record, record.chosen.clone(), None));
        }
    }

    /// Logs an HTTP request that was denied before it became a call.
    pub(crate) fn denied(&self, peer: Option<Arc<PeerIdentity>>, path: &str, reason: &str) {
        if let Some(audit) = &self.audit {
            audit.add(Line::of_page(peer, path, reason));
        }
    }

    pub(crate) fn inspects_responses(&self) -> bool {
        self.audit.is_some()
    }

    pub(crate) fn ended(
        &self,
        method: &'static Method,
        mut record: Box<RequestRecord>,
        status: &Status,
        took: Duration,
    ) {
        let slow = self.slow.as_ref().filter(|slow| !method.is_open_ended() && slow.exceeds(took));
        let audit = self.audit.as_ref().filter(|audit| audit.wants(method, status));
        if slow.is_none() && audit.is_none() {
            return;
        }
        let auth = (self.auth)();
        record.user = record.user.take().or_else(|| self.user(&record.peer, &record.token));
        let is_anonymous = status.code != 0 && record.user.is_none() && auth.is_enabled();
        // A status without a message is the frontend's, which does not know what the services have done.
        record.may_run &= !is_anonymous && (status.message.is_empty() || may_have_run(status));
        let mut summary = record.summary(method, audit.is_some() && record.may_run);
        let is_failed_login = method.id == MethodId::Authenticate && status.code != 0;
        if is_failed_login || !record.may_run && method.service_id == ServiceId::Auth && method.id != MethodId::UserAdd
        {
            let names = summary.fields.iter_mut().filter(|(field, name)| *field == "name" && !auth.has_user(name));
            names.for_each(|(_, name)| summary::UNKNOWN_USER.clone_into(name));
        }
        if let Some(slow) = slow {
            slow.report(method, (record.address(), record.user.as_deref()), &summary, status, took);
        }
        if let Some(audit) = audit
            && (audit.logs_reads() || status.code != 0 || !(method.id == MethodId::Txn && summary.is_read_only()))
        {
            audit.add(Line::of_call(method, &record, summary, Some(status)));
        }
    }
}

impl RequestRecord {
    /// Extracts the revision, a transaction's `succeeded` flag and the server's choices from the first response.
    pub(crate) fn on_response(&mut self, method: &Method, slices: &[Bytes]) {
        if self.revision != 0 {
            return;
        }
        self.chosen.merge(summary::summarize_response(method, slices));
        let mut start = [0; 64];
        let mut len = 0;
        for byte in slices.iter().flatten().take(start.len()) {
            start[len] = *byte;
            len += 1;
        }
        (self.revision, self.succeeded) = header(&start[..len]).unwrap_or_default();
    }
}

/// Parses `ResponseHeader.revision`, and whether the field after the header is `true`.
fn header(response: &[u8]) -> Option<(i64, bool)> {
    const HEADER: u8 = 0x0a;
    const REVISION: u64 = 3 << 3;
    const SUCCEEDED: [u8; 2] = [2 << 3, 1];
    let [HEADER, len, rest @ ..] = response else { return None };
    let (mut fields, rest) = rest.split_at_checked(usize::from(*len))?;
    let mut revision = 0;
    while !fields.is_empty() {
        let (tag, value) = (decode_varint(&mut fields).ok()?, decode_varint(&mut fields).ok()?);
        if tag == REVISION {
            revision = value as i64;
        }
    }
    Some((revision, rest.starts_with(&SUCCEEDED)))
}
