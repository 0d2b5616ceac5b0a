//! Renews all of a client's leases on one keep-alive stream, and reconnects when the stream fails.
//!
//! Each lease is renewed after a third of its TTL. If a response is late, the stream moves to another endpoint, so a
//! stalled host does not cause leases to expire. The client considers a lease lost only after a full TTL, measured from
//! when it sent the last acknowledged renewal. The server cannot have expired the lease before then.
//!
//! The task runs on the lease thread and has its own connections, so nothing that the application's tasks do delays it.
//! If it has no connection that works, it uses one of the application's until a response on that one is late.
//!
//! A server rejects a renewal by ending the whole stream, without naming the lease. The task then repeats each renewal
//! that was in flight on a stream of its own, so that only the rejected leases are lost.

use super::{Client, Token};
use crate::runtime::spawn_independent;
use crate::sync::lock;
use crate::time::{sleep, sleep_until, timeout_at};
use crate::transport::balancer::Choice;
use crate::transport::stream::{Receiver, Sender};
use crate::{Error, Header, LeaseId, Status};
use cetera_proto::etcdserverpb::{LeaseKeepAliveRequest, LeaseKeepAliveResponse};
use cetera_proto::services::MethodId;
use std::collections::{BTreeSet, HashMap};
use std::fmt;
use std::pin::pin;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tracing::{debug, warn};

/// The bounds on the wait for a renewal response, which is a twelfth of the TTL. The wait doubles after each timeout in
/// case the servers are slow rather than down.
const RESPONSE_TIMEOUT: (Duration, Duration) = (Duration::from_millis(300), Duration::from_secs(3));
/// The maximum number of times that the response timeout doubles.
const MAX_TIMEOUT_DOUBLINGS: u32 = 3;
/// After this many failed streams, every second one uses a connection of the application.
const FAILURES_BEFORE_BORROWING: u32 = 2;
/// Renewals that are due within this window are sent together to reduce wakeups.
const BATCH_WINDOW: Duration = Duration::from_millis(250);
/// The bounds of the exponential backoff for reopening the stream.
const MIN_BACKOFF: Duration = Duration::from_millis(10);
const MAX_BACKOFF: Duration = Duration::from_millis(500);
/// The task connects this long before the first renewal, so that a short-lived lease needs no connection.
const CONNECT_AHEAD: Duration = Duration::from_secs(1);
/// The task connects after this time at the latest, because only a connection reveals that the cluster has restarted.
const MAX_CONNECT_DELAY: Duration = Duration::from_secs(5);
const TIMED_OUT: &str = "lease renewal timed out";

/// The reason that a lease was lost.
#[derive(Clone, Debug, Eq, PartialEq)]
pub enum LeaseLost {
    /// The lease expired on the server or was revoked. A guard also reports this if its key was deleted.
    Ended,
    /// No server acknowledged a renewal before the TTL elapsed.
    NotRenewed,
    /// The server rejected the renewal with a permanent error.
    Refused(Error),
}

impl fmt::Display for LeaseLost {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            LeaseLost::Ended => f.write_str("the lease expired or was revoked"),
            LeaseLost::NotRenewed => f.write_str("the lease was not renewed in time"),
            LeaseLost::Refused(error) => write!(f, "the server rejected the lease renewal: {error}"),
        }
    }
}

impl std::error::Error for LeaseLost {
    fn source(&self) -> Option<&(dyn std::error::Error + 'static)> {
        match self {
            LeaseLost::Refused(error) => Some(error),
            LeaseLost::Ended | LeaseLost::NotRenewed => None,
        }
    }
}

impl From<LeaseLost> for Error {
    fn from(lost: LeaseLost) -> Error {
        match lost {
            LeaseLost::Ended | LeaseLost::NotRenewed => Error::LeaseLost,
            LeaseLost::Refused(error) => error,
        }
    }
}

/// A successful lease renewal.
#[derive(Copy, Clone, Debug, Eq, PartialEq)]
pub struct Renewal {
    /// The response header.
    pub header: Header,
    /// The ID of the lease.
    pub id: LeaseId,
    /// The TTL of the lease after this renewal.
    pub ttl: Duration,
}

/// etcd's `MaxLeaseTTL`. Clamping to it prevents a larger value from overflowing an `Instant`.
const MAX_TTL: u64 = 9_000_000_000;

/// Converts a TTL from the server to a duration.
pub(crate) fn duration(ttl: i64) -> Duration {
    Duration::from_secs(ttl.unsigned_abs().min(MAX_TTL))
}

/// A lease that is registered for renewal.
#[derive(Debug)]
pub(crate) struct Registration {
    pub(crate) id: i64,
    pub(crate) state: watch::Sender<State>,
}

impl Registration {
    /// Marks the lease as lost. Returns `false` if it already was.
    pub(crate) fn mark_lost(&self, reason: LeaseLost) -> bool {
        self.state.send_if_modified(|state| state.lost.is_none() && state.lost.replace(reason).is_none())
    }
}

/// The current state of a lease.
#[derive(Clone, Debug)]
pub(crate) struct State {
    /// The number of successful renewals.
    pub(crate) renewals: u64,
    /// The latest renewal, or the grant.
    pub(crate) last: Renewal,
    /// The lease is guaranteed to exist until this time, unless it is revoked.
    pub(crate) expires_at: Instant,
    /// The number of new connections that have carried the renewals. The cluster may have been restored before each.
    pub(crate) connections: u64,
    /// The reason that the lease was lost, if it was.
    pub(crate) lost: Option<LeaseLost>,
}

enum Command {
    Keep(Arc<Registration>),
    Forget(Arc<Registration>),
}

/// The channel to the keep-alive task, which runs while there are leases to renew.
#[derive(Clone, Default)]
pub(crate) struct Keeper(Arc<Mutex<Option<UnboundedSender<Command>>>>);

impl Client {
    /// Renews a lease until it is unregistered or lost.
    pub(crate) fn keep(&self, registration: &Arc<Registration>) {
        let mut keeper = lock(&self.core.leases.0);
        let mut keep = Command::Keep(Arc::clone(registration));
        if let Some(commands) = &*keeper {
            match commands.send(keep) {
                Ok(()) => return,
                // The task has panicked.
                Err(unsent) => keep = unsent.0,
            }
        }
        let (commands, receiver) = unbounded_channel();
        // Cannot fail: the receiver is still in scope.
        let _ = commands.send(keep);
        *keeper = Some(commands);
        let (mut task, shutdown) = (KeepAliveTask::new(self, receiver), self.shutdown());
        spawn_independent(async move {
            if shutdown.or(task.run()).await.is_err() {
                // New leases are sent under this lock, so none is in transit afterward.
                *lock(&task.keeper.0) = None;
            }
        });
    }

    /// Stops renewing a lease.
    pub(crate) fn forget(&self, registration: &Arc<Registration>) {
        if let Some(commands) = &*lock(&self.core.leases.0) {
            // If the task has exited, the lease is no longer renewed anyway.
            let _ = commands.send(Command::Forget(Arc::clone(registration)));
        }
    }
}

struct KeepAliveTask {
    client: Client,
    keeper: Keeper,
    commands: UnboundedReceiver<Command>,
    leases: HashMap<i64, Entry>,
    /// The next deadline of each lease: a renewal, a response timeout or its expiry.
    timers: BTreeSet<(Instant, i64)>,
    token: Token,
    /// The number of consecutive streams that were abandoned after a response timeout.
    timeouts: u32,
    /// The number of streams that have failed, for any reason, since the last renewal.
    failures: u32,
    /// The ID of the newest connection that has carried the stream.
    newest_connection: Option<u64>,
    /// The renewals that are being repeated on their own streams.
    repeats: JoinSet<Repeated>,
}

/// The ID of a lease, and the result of renewing it on its own stream.
type Repeated = (i64, Result<LeaseKeepAliveResponse, Status>);

/// A lease and the handles that keep it alive (usually one).
struct Entry {
    registration: Vec<Arc<Registration>>,
    deadline: Instant,
    expires_at: Instant,
    /// When the renewal in flight was sent.
    sent_at: Option<Instant>,
    /// Whether that renewal is being repeated on its own stream.
    is_repeating: bool,
}

impl KeepAliveTask {
    fn new(client: &Client, commands: UnboundedReceiver<Command>) -> KeepAliveTask {
        KeepAliveTask {
            client: client.independent(),
            keeper: client.core.leases.clone(),
            commands,
            leases: HashMap::new(),
            timers: BTreeSet::new(),
            token: Token::default(),
            timeouts: 0,
            failures: 0,
            newest_connection: None,
            repeats: JoinSet::new(),
        }
    }

    /// Runs until there are no leases left.
    async fn run(&mut self) {
        let mut backoff = MIN_BACKOFF;
        let mut choice = Choice::Any;
        let mut waits_for_renewal = true;
        while self.has_leases() {
            if std::mem::take(&mut waits_for_renewal) && !self.until_needed().await {
                waits_for_renewal = true;
                continue;
            }
            let started = Instant::now();
            let Err(status) = self.serve(&mut choice).await else { continue };
            debug!(%status, "lease keep-alive stream failed");
            self.failures = self.failures.saturating_add(1);
            let (client, token) = (self.client.clone(), self.token.clone());
            let Some(should_retry) = self.while_disconnected(client.should_reopen(&status, &token, &mut choice)).await
            else {
                continue;
            };
            if !should_retry {
                self.repeat_in_flight();
                waits_for_renewal = true;
            }
            if started.elapsed() > MAX_BACKOFF {
                backoff = MIN_BACKOFF;
            }
            self.while_disconnected(sleep(backoff)).await;
            backoff = (backoff * 2).min(MAX_BACKOFF);
        }
    }

    /// Returns `false`, and detaches this task from the client, if there are no leases left.
    fn has_leases(&mut self) -> bool {
        let keeper = self.keeper.clone();
        // New leases are sent to this task under the same lock.
        let mut keeper = lock(&keeper.0);
        while let Ok(command) = self.commands.try_recv() {
            self.handle_command(command);
        }
        if self.leases.is_empty() {
            *keeper = None;
        }
        !self.leases.is_empty()
    }

    /// Waits until it is time to open a stream. Returns `false` if no leases are left.
    async fn until_needed(&mut self) -> bool {
        let latest = Instant::now() + MAX_CONNECT_DELAY;
        if self.leases.values().any(|lease| lease.sent_at.is_some() && !lease.is_repeating) {
            return true;
        }
        while let Some(&(at, _)) = self.timers.first() {
            tokio::select! {
                () = sleep_until(at.checked_sub(CONNECT_AHEAD).unwrap_or(at).min(latest)) => return true,
                Some(command) = self.commands.recv() => self.handle_command(command),
                Some(Ok(repeated)) = self.repeats.join_next() => self.handle_repeated(repeated),
            }
        }
        false
    }

    /// Awaits `future` while processing commands and expiring leases. Returns `None` if no leases are left.
    async fn while_disconnected<T>(&mut self, future: impl Future<Output = T>) -> Option<T> {
        let mut future = pin!(future);
        while let Some(&(at, _)) = self.timers.first() {
            tokio::select! {
                done = &mut future => return Some(done),
                () = sleep_until(at) => self.run_timers(None).ok()?,
                Some(command) = self.commands.recv() => self.handle_command(command),
                Some(Ok(repeated)) = self.repeats.join_next() => self.handle_repeated(repeated),
            }
        }
        None
    }

    /// Opens a stream and renews all leases on it. Returns `Ok` when no leases are left.
    async fn serve(&mut self, choice: &mut Choice) -> Result<(), Status> {
        let client = self.client.clone();
        let chosen = match *choice {
            // One fault can affect all of this thread's connections, and the TTL may be too short to try each.
            Choice::Not(id) if self.failures >= FAILURES_BEFORE_BORROWING => Choice::Alternate(id),
            Choice::Not(id) if self.timeouts > 0 => Choice::Avoid(id),
            choice => choice,
        };
        let open = async {
            let token = client.token().await?;
            let (requests, responses): (Sender<LeaseKeepAliveRequest>, Receiver<LeaseKeepAliveResponse>) =
                client.open(MethodId::LeaseKeepAlive, &token, chosen).await?;
            Ok::<_, Status>((token, requests, responses))
        };
        let Some(opened) = self.while_disconnected(open).await else { return Ok(()) };
        let (token, mut requests, mut responses) = opened?;
        self.token = token;
        let id = responses.connection().id;
        if self.failures == FAILURES_BEFORE_BORROWING && client.core.balancer.is_borrowed(id) {
            // The application's runtime may be blocked, so leave time for another attempt.
            self.timeouts = 0;
        }
        *choice = Choice::Not(id);
        self.resume_on(id);
        while let Some(&(at, _)) = self.timers.first() {
            tokio::select! {
                response = responses.message() => {
                    self.handle_response(response?.ok_or_else(|| Status::broken("the server closed the stream"))?);
                }
                () = sleep_until(at) => self.run_timers(Some(&mut requests))?,
                Some(command) = self.commands.recv() => self.handle_command(command),
                Some(Ok(repeated)) = self.repeats.join_next() => self.handle_repeated(repeated),
                sent = requests.flush(), if requests.is_waiting() => sent?,
            }
        }
        Ok(())
    }

    fn handle_command(&mut self, command: Command) {
        match command {
            Command::Keep(registration) => {
                let State { last: Renewal { ttl, .. }, expires_at, .. } = *registration.state.borrow();
                let deadline = expires_at - ttl + ttl / 3;
                let id = registration.id;
                let new = Entry { registration: Vec::new(), deadline, expires_at, sent_at: None, is_repeating: false };
                let lease = self.leases.entry(id).or_insert(new);
                lease.registration.push(registration);
                self.timers.insert((lease.deadline, id));
            }
            Command::Forget(registration) => {
                let Some(lease) = self.leases.get_mut(&registration.id) else { return };
                lease.registration.retain(|k| !Arc::ptr_eq(k, &registration));
                if lease.registration.is_empty() {
                    self.timers.remove(&(lease.deadline, registration.id));
                    self.leases.remove(&registration.id);
                }
            }
        }
    }

    /// Schedules the renewals that a new stream must send at once: those that were in flight on the previous one, or
    /// all of them on a new connection, because a restore may have removed any lease.
    fn resume_on(&mut self, connection: u64) {
        let is_new = self.newest_connection.is_none_or(|newest| connection > newest);
        let renews_all = is_new && self.newest_connection.replace(connection).is_some();
        let now = Instant::now();
        for (id, lease) in &mut self.leases {
            if !lease.is_repeating && (lease.sent_at.take().is_some() || renews_all) {
                self.timers.remove(&(lease.deadline, *id));
                lease.deadline = now;
                self.timers.insert((now, *id));
            }
            for registration in lease.registration.iter().filter(|_| is_new) {
                registration.state.send_modify(|state| state.connections += 1);
            }
        }
    }

    /// Repeats each renewal that was in flight on a stream of its own.
    fn repeat_in_flight(&mut self) {
        for (&id, lease) in self.leases.iter_mut().filter(|(_, lease)| lease.sent_at.is_some() && !lease.is_repeating) {
            self.timers.remove(&(lease.deadline, id));
            (lease.deadline, lease.is_repeating) = (lease.expires_at, true);
            self.timers.insert((lease.deadline, id));
            let (client, expires_at) = (self.client.clone(), lease.expires_at);
            self.repeats.spawn(async move {
                let request = LeaseKeepAliveRequest { id };
                let renewed = timeout_at(expires_at, client.request_stream(MethodId::LeaseKeepAlive, &request)).await;
                (id, renewed.unwrap_or_else(|_| Err(Status::broken(TIMED_OUT))).map(|(response, _)| response))
            });
        }
    }

    fn handle_repeated(&mut self, (id, renewed): Repeated) {
        let Some(lease) = self.leases.get_mut(&id).filter(|lease| lease.is_repeating) else { return };
        lease.is_repeating = false;
        match renewed {
            Ok(response) => self.handle_response(response),
            Err(status) if status.is_transient() => {
                self.timers.remove(&(lease.deadline, id));
                (lease.deadline, lease.sent_at) = (Instant::now(), None);
                self.timers.insert((lease.deadline, id));
            }
            Err(status) => self.lose(id, &LeaseLost::Refused(status.into())),
        }
    }

    /// Processes the timers that are due. Without a stream, this only expires leases.
    fn run_timers(&mut self, mut requests: Option<&mut Sender<LeaseKeepAliveRequest>>) -> Result<(), Status> {
        let now = Instant::now();
        while let Some(&(at, id)) = self.timers.first()
            && at <= now + BATCH_WINDOW
        {
            let renews = |lease: &Entry| lease.sent_at.is_none() && requests.is_some();
            // Only renewals may run early.
            if at > now && !self.leases.get(&id).is_some_and(renews) {
                break;
            }
            self.timers.pop_first();
            let Some(lease) = self.leases.get_mut(&id) else { continue };
            if now >= lease.expires_at {
                self.lose(id, &LeaseLost::NotRenewed);
                continue;
            }
            let timed_out = lease.sent_at.is_some();
            lease.deadline = lease.expires_at;
            if !timed_out && let Some(requests) = &mut requests {
                requests.push(&LeaseKeepAliveRequest { id });
                let ttl = lease
                    .registration
                    .first()
                    .map_or(Duration::ZERO, |registration| registration.state.borrow().last.ttl);
                lease.deadline = (now
                    + (ttl / 12).clamp(RESPONSE_TIMEOUT.0, RESPONSE_TIMEOUT.1) * (1 << self.timeouts))
                    .min(lease.expires_at);
            }
            lease.sent_at.get_or_insert(now);
            self.timers.insert((lease.deadline, id));
            if timed_out && requests.is_some() {
                self.timeouts = (self.timeouts + 1).min(MAX_TIMEOUT_DOUBLINGS);
                return Err(Status::broken(TIMED_OUT));
            }
        }
        Ok(())
    }

    fn handle_response(&mut self, response: LeaseKeepAliveResponse) {
        let LeaseKeepAliveResponse { header, id, ttl } = response;
        if ttl <= 0 {
            return self.lose(id, &LeaseLost::Ended);
        }
        // Ignore responses for unregistered leases, and duplicates.
        let Some(lease) = self.leases.get_mut(&id) else { return };
        let Some(sent_at) = lease.sent_at.take() else { return };
        (self.timeouts, self.failures) = (0, 0);
        let ttl = duration(ttl);
        self.timers.remove(&(lease.deadline, id));
        lease.expires_at = sent_at + ttl;
        lease.deadline = sent_at + ttl / 3;
        self.timers.insert((lease.deadline, id));
        for registration in &lease.registration {
            registration.state.send_modify(|state| {
                state.renewals += 1;
                state.last = Renewal { header: header.into(), id: id.into(), ttl };
                state.expires_at = lease.expires_at;
            });
        }
    }

    fn lose(&mut self, id: i64, reason: &LeaseLost) {
        let Some(lease) = self.leases.remove(&id) else { return };
        self.timers.remove(&(lease.deadline, id));
        for registration in lease.registration {
            if registration.mark_lost(reason.clone()) {
                warn!(lease = %LeaseId::new(id), %reason, "lease lost");
            }
        }
    }
}

/// Marks the remaining leases as lost if the task panics, or if an embedded member shuts down.
impl Drop for KeepAliveTask {
    fn drop(&mut self) {
        while let Ok(command) = self.commands.try_recv() {
            self.handle_command(command);
        }
        for registration in self.leases.values().flat_map(|lease| &lease.registration) {
            registration.mark_lost(LeaseLost::NotRenewed);
        }
    }
}
