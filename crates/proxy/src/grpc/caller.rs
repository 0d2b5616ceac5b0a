//! Chooses the member for each attempt of a client's RPC, and decides whether to retry after a failure.
//!
//! A client connection stays with one member, so it sees that member's revisions in order and keeps its simple token
//! alive there, as a direct connection does.
//!
//! **Invariant:** a write is sent again only if it is certain that no member applied it.

use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;

use cetera_etcd::raw::Status;
use cetera_etcd::{Client, Code};
use cetera_proto::cause::Cause;
use http::{HeaderMap, HeaderName, HeaderValue};
use tokio::time::{Instant, sleep};

use super::pool::{Member, Pool, Tolerance, lock};

/// How long an RPC is retried after its first failure.
const RETRY_PERIOD: Duration = Duration::from_secs(5);
/// The same for watches. It is longer, because a client may have to resume from an older revision than the proxy.
const WATCH_RETRY_PERIOD: Duration = Duration::from_secs(30);
/// The bounds of the exponential backoff after every member has failed.
const BACKOFF: (Duration, Duration) = (Duration::from_millis(10), Duration::from_millis(250));

/// Errors with which one member rejects a request, without applying it, that another member may accept. Simple tokens
/// are among them, because each member expires them separately and forgets them when it restarts.
const LOCAL_REJECTIONS: [Cause; 5] =
    [Cause::InvalidAuthToken, Cause::NoLeader, Cause::NotLeader, Cause::NotCapable, Cause::Unhealthy];

/// The member that serves a client connection.
pub(super) struct Route {
    pool: Arc<Pool>,
    member: Mutex<Weak<Member>>,
    /// The connection's last token that a member reported as outdated, and when that first happened.
    outdated: Mutex<Option<(String, Instant)>>,
}

impl Route {
    pub(super) fn new(pool: &Arc<Pool>) -> Arc<Route> {
        Arc::new(Route { pool: Arc::clone(pool), member: Mutex::default(), outdated: Mutex::default() })
    }

    fn member(&self) -> Arc<Member> {
        let mut current = lock(&self.member);
        let is_usable = |member: &Arc<Member>| !member.is_stalled() && member.is_among(&self.pool.members());
        current.upgrade().filter(is_usable).unwrap_or_else(|| {
            let member = self.pool.pick(&[]).unwrap_or_else(|| Arc::clone(&self.pool.members()[0]));
            *current = Arc::downgrade(&member);
            member
        })
    }

    /// Moves the connection from `member` to another one, if there is any.
    pub(super) fn leave(&self, member: Arc<Member>) {
        if let Some(other) = self.pool.pick(&[member]) {
            *lock(&self.member) = Arc::downgrade(&other);
        }
    }
}

/// Twice the trace state that W3C asks a system to pass on.
const TRACE_HEADER_BYTES_MAX: usize = 1_024;

/// The metadata that the proxy forwards.
#[derive(Clone, Eq, Hash, PartialEq)]
pub(super) struct Metadata {
    token: Option<String>,
    wants_leader: bool,
}

#[derive(Clone)]
pub(super) struct Caller {
    pub(super) route: Arc<Route>,
    pub(super) metadata: Metadata,
    /// Whether the client is etcd's Go client (W-7).
    pub(super) is_clientv3: bool,
    trace_context: Option<Arc<HeaderMap>>,
}

/// The kind of RPC, which determines how it is retried.
#[derive(Copy, Clone, Eq, PartialEq)]
pub(super) enum Retry {
    Read,
    Write,
    /// A write or a long read that concerns the member itself.
    Maintenance,
    /// Retried for as long as any member is connected.
    Renewal,
    /// Retried for as long as any member is connected.
    Watch,
}

impl Retry {
    pub(super) fn tolerance(self) -> Tolerance {
        match self {
            Retry::Read | Retry::Renewal => Tolerance::Low,
            Retry::Watch => Tolerance::Medium,
            Retry::Write => Tolerance::High,
            Retry::Maintenance => Tolerance::Unlimited,
        }
    }

    /// Returns the tolerance of an RPC that has sent part of its response, and so cannot move to another member.
    pub(super) fn tolerance_once_started(self) -> Tolerance {
        if self == Retry::Read { Tolerance::High } else { self.tolerance() }
    }
}

impl Caller {
    pub(super) fn new(route: Arc<Route>, headers: &HeaderMap) -> Caller {
        let text = |name: &str| headers.get(name).and_then(|value| value.to_str().ok());
        // etcd accepts both headers.
        let token = text("token").or_else(|| text("authorization")).map(str::to_string);
        let user_agent = text("user-agent").unwrap_or_default().as_bytes();
        let is_clientv3 = cetera_proto::watch::is_clientv3(user_agent, headers.contains_key("client-api-version"));
        let metadata = Metadata { token, wants_leader: text("hasleader") == Some("true") };
        Caller { route, is_clientv3, metadata, trace_context: None }
    }

    /// Makes the members' spans children of the client's, if it has sent a trace context.
    pub(super) fn forward_trace_context(&mut self, headers: &HeaderMap) {
        let pair = |name: &'static str| {
            let value = headers.get(name).filter(|value| value.len() <= TRACE_HEADER_BYTES_MAX)?;
            // A clone would keep the connection's read buffer alive.
            Some((HeaderName::from_static(name), HeaderValue::from_bytes(value.as_bytes()).ok()?))
        };
        self.trace_context =
            pair("traceparent").map(|parent| Arc::new(pair("tracestate").into_iter().chain([parent]).collect()));
    }

    /// Returns the same connection's caller without a token or a leader requirement.
    pub(super) fn anonymous(&self) -> Caller {
        Caller::new(Arc::clone(&self.route), &HeaderMap::new())
    }

    pub(super) fn has_token(&self) -> bool {
        self.metadata.token.is_some()
    }

    /// Records that a member reported this caller's token as outdated, and returns the time since the first report.
    pub(super) fn note_outdated_token(&self) -> Duration {
        let token = self.metadata.token.as_deref().unwrap_or_default();
        let mut outdated = lock(&self.route.outdated);
        outdated.take_if(|(known, _)| known != token);
        outdated.get_or_insert_with(|| (token.to_owned(), Instant::now())).1.elapsed()
    }

    /// Returns a client that sends this caller's metadata to `member`.
    pub(super) fn client(&self, member: &Member) -> Client {
        let client = match &self.metadata.token {
            Some(token) => member.client().with_token_raw(Some(token)),
            None => member.client(),
        };
        let client = client.forwarding(self.trace_context.clone());
        if self.metadata.wants_leader { client.require_leader() } else { client }
    }

    pub(super) fn attempts(&self, retry: Retry) -> Attempts<'_> {
        let member = self.route.member();
        Attempts { caller: self, retry, member, tried: Vec::new(), first_failure: None, backoff: BACKOFF.0 }
    }

    /// Runs `request` with retries. Returns its result and the member that served it.
    pub(super) async fn call<T, F: Future<Output = Result<T, Status>>>(
        &self,
        retry: Retry,
        request: impl Fn(Client) -> F,
    ) -> Result<(T, Arc<Member>), Status> {
        let mut attempts = self.attempts(retry);
        loop {
            let member = attempts.member();
            match member.unless_stalled(retry.tolerance(), request(self.client(&member))).await {
                Ok(result) => {
                    attempts.succeeded();
                    return Ok((result, member));
                }
                Err(status) => attempts.failed(status).await?,
            }
        }
    }

    /// Returns whether `status` tells a caller that requires a leader that no member has one.
    pub(super) fn has_lost_leader(&self, status: &Status) -> bool {
        self.metadata.wants_leader && status.reason() == Cause::NoLeader && !self.route.pool.has_healthy(&[])
    }
}

/// The attempts of one RPC.
pub(super) struct Attempts<'a> {
    caller: &'a Caller,
    retry: Retry,
    member: Arc<Member>,
    /// The members that have failed since the last backoff.
    tried: Vec<Arc<Member>>,
    first_failure: Option<Instant>,
    backoff: Duration,
}

impl Attempts<'_> {
    /// Returns the member for the current attempt.
    pub(super) fn member(&self) -> Arc<Member> {
        Arc::clone(&self.member)
    }

    /// Records a response. After a failure, the connection moves to the member that responded.
    pub(super) fn succeeded(&mut self) {
        if self.first_failure.take().is_some() {
            *lock(&self.caller.route.member) = Arc::downgrade(&self.member);
            self.tried.clear();
            self.backoff = BACKOFF.0;
        }
    }

    /// Prepares the next attempt, or returns the error for the client.
    pub(super) async fn failed(&mut self, status: Status) -> Result<(), Status> {
        let pool = &self.caller.route.pool;
        let failing_for = self.first_failure.get_or_insert_with(Instant::now).elapsed();
        self.tried.push(self.member());
        let is_rejected = LOCAL_REJECTIONS.contains(&status.reason());
        if !(is_rejected && pool.has_healthy(&self.tried)) {
            let must_report = self.caller.metadata.wants_leader && status.reason() == Cause::NoLeader;
            if must_report || !self.may_repeat(&status) {
                if status.code == Code::Unavailable {
                    self.caller.route.leave(self.member());
                }
                return Err(status);
            }
            if self.is_exhausted(failing_for) {
                // With this message, clientv3 knows that the request was not sent, and retries even a write.
                let unsent = Status::new(Code::Unavailable, "there is no connection available");
                return Err(if status.unreachable { unsent } else { status });
            }
        }
        self.member = match pool.pick(&self.tried) {
            Some(member) => member,
            None => {
                sleep(self.backoff).await;
                self.backoff = (self.backoff * 2).min(BACKOFF.1);
                self.tried.clear();
                pool.pick(&[]).unwrap_or_else(|| self.member())
            }
        };
        Ok(())
    }

    fn may_repeat(&self, status: &Status) -> bool {
        let is_learner = status.reason() == Cause::NotSupportedForLearner;
        status.never_processed
            || (is_learner && self.caller.route.pool.members().len() > 1)
            || (status.is_transient() && !matches!(self.retry, Retry::Write | Retry::Maintenance))
    }

    /// Returns whether to give up. A stream gives up if the proxy is cut off, so that its client can try another proxy.
    fn is_exhausted(&self, failing_for: Duration) -> bool {
        let is_cut_off = || !self.caller.route.pool.members().iter().any(|member| member.is_connected());
        match self.retry {
            Retry::Watch if !self.caller.metadata.wants_leader => failing_for > WATCH_RETRY_PERIOD && is_cut_off(),
            Retry::Watch | Retry::Renewal => failing_for > RETRY_PERIOD && is_cut_off(),
            Retry::Read | Retry::Write | Retry::Maintenance => failing_for > RETRY_PERIOD,
        }
    }
}
