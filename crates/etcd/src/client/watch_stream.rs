//! Multiplexes watches on one stream, and reconnects when the stream fails.
//!
//! A task owns the stream. Each "created" response belongs to the oldest pending request, and after that the server's
//! watch ID identifies the watch. etcd's proxy reorders these responses, so the task sends one create request at a time
//! unless it knows that the endpoint is a member.
//!
//! The task never waits for a reader. If a watch buffers too much, the task cancels only that watch on the server, and
//! recreates it at the next revision once the reader has caught up.
//!
//! On a new stream, established watches resume only after [`history`] has ruled out a restore. A proxy keeps
//! the stream open across a restore, so watches behind one repeat that check periodically.

mod history;
pub(super) mod queue;

use super::failover::PROBE_DELAY;
use super::{Client, Token};
use crate::sync::lock;
use crate::time::sleep;
use crate::transport::balancer::Choice;
use crate::transport::connection::Connection;
use crate::transport::stream::{Receiver, Sender};
use crate::{Code, Error, Status};
use cetera_proto::cause::Cause;
use cetera_proto::etcdserverpb::watch_request::RequestUnion;
use cetera_proto::etcdserverpb::{WatchCancelRequest, WatchProgressRequest, WatchRequest, WatchResponse};
use cetera_proto::services::MethodId;
use history::Position;
use queue::Queue;
use std::collections::{HashMap, VecDeque};
use std::pin::pin;
use std::sync::{Arc, Mutex, Weak};
use std::time::{Duration, Instant};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tracing::{debug, warn};

/// The bounds of the exponential backoff for reopening the stream.
const MIN_BACKOFF: Duration = Duration::from_millis(10);
const MAX_BACKOFF: Duration = Duration::from_millis(500);
/// The watch ID of a response that applies to all watches, or to a watch that could not be created.
const NO_ID: i64 = -1;
/// How often the member is probed while the stream has a monitored watch.
const MONITOR_INTERVAL: Duration = Duration::from_secs(3);
/// The interval between history checks behind a proxy, if no watch is monitored.
const UNMONITORED_INTERVAL: Duration = Duration::from_secs(10);
/// With this many create requests queued, a probe to find out whether they can be sent together is worthwhile.
const MANY_CREATES: usize = 16;
/// The most progress notifications that can be waiting in etcd's send queue (contract W-19).
const MAX_QUEUED_NOTIFICATIONS: u32 = 128;
/// The error of a member whose state differed from the majority's, so that its events may have been wrong (W-22).
const DIVERGED: Cause = Cause::Corrupt;

/// A command for the watch task. The channel is unbounded because each watch has only a few commands in flight.
pub(crate) enum Command {
    /// Creates a watch, or resumes one whose reader has caught up.
    Create(Arc<Queue>),
    /// Cancels a watch whose reader was dropped.
    Forget(Arc<Queue>),
    /// Requests a progress notification for all watches.
    Progress,
}

type Requests = Sender<WatchRequest>;

/// The channels to a client's two watch tasks, indexed by `require_leader`.
#[derive(Default)]
pub(crate) struct Hubs([Mutex<Option<UnboundedSender<Command>>>; 2]);

impl Client {
    /// Starts a watch and returns the channel to its task.
    pub(crate) fn subscribe(&self, queue: &Arc<Queue>) -> UnboundedSender<Command> {
        let mut hub = lock(&self.core.watches.0[usize::from(self.scope.require_leader)]);
        let mut create = Command::Create(Arc::clone(queue));
        if let Some(commands) = &*hub {
            match commands.send(create) {
                Ok(()) => return commands.clone(),
                // The task exited because it had no watches or its runtime shut down.
                Err(unsent) => create = unsent.0,
            }
        }
        let (commands, receiver) = unbounded_channel();
        // Cannot fail: the receiver is still in scope.
        let _ = commands.send(create);
        let (mut task, shutdown) = (Hub::new(self.for_shared_task(), receiver), self.shutdown());
        tokio::spawn(async move {
            if let Err(error) = shutdown.or(task.run()).await {
                // New watches are sent under this lock, so none is in transit afterward.
                *lock(&task.client.core.watches.0[usize::from(task.client.scope.require_leader)]) = None;
                task.close(&error.into());
            }
        });
        hub.insert(commands).clone()
    }
}

struct Hub {
    client: Client,
    commands: UnboundedReceiver<Command>,
    /// All watches, including paused ones, keyed by the address of their queue.
    watches: HashMap<usize, Watched>,
    /// Watches whose create request has not been sent yet.
    unsent: VecDeque<Arc<Queue>>,
    /// Watches that are waiting for a "created" response, in request order, each with the value of
    /// `unanswered_progress` at its request.
    pending: VecDeque<(Arc<Queue>, u32)>,
    /// The number of progress requests on this stream that have had no response. The server may ignore a request.
    unanswered_progress: u32,
    /// Watches that are active on this stream, keyed by watch ID.
    created: HashMap<i64, Arc<Queue>>,
    token: Token,
}

struct Watched {
    queue: Arc<Queue>,
    state: State,
}

/// The state of a watch on the current stream.
#[derive(Copy, Clone, Eq, PartialEq)]
enum State {
    /// The watch is new or paused.
    Idle,
    /// The watch ran on an earlier stream, and is waiting for the history check.
    Interrupted,
    /// The create request is queued or in flight.
    Requested,
    /// The watch is active with this ID.
    Active(i64),
}

fn address(queue: &Arc<Queue>) -> usize {
    Arc::as_ptr(queue) as usize
}

impl Hub {
    fn new(client: Client, commands: UnboundedReceiver<Command>) -> Hub {
        Hub {
            client,
            commands,
            watches: HashMap::new(),
            unsent: VecDeque::new(),
            pending: VecDeque::new(),
            unanswered_progress: 0,
            created: HashMap::new(),
            token: Token::default(),
        }
    }

    /// Runs until there are no watches left.
    async fn run(&mut self) {
        let mut backoff = MIN_BACKOFF;
        let mut choice = Choice::Any;
        while self.has_watches() {
            let started = Instant::now();
            let Err(status) = self.serve(&mut choice).await else { continue };
            debug!(%status, "watch stream failed");
            for watched in self.watches.values_mut() {
                watched.queue.detach();
                watched.state = if watched.queue.is_created() { State::Interrupted } else { State::Idle };
            }
            if status.code == Code::Unavailable && status.reason() == DIVERGED {
                // The member has canceled the watches that it knew, but not those that were paused or resuming.
                for (_, watched) in self.watches.extract_if(|_, watched| watched.queue.is_created()) {
                    watched.queue.invalidate(DIVERGED.message());
                }
            }
            if !self.should_retry(&status, &mut choice).await {
                self.end_all(&status, |_| true);
                continue;
            }
            if status.unreachable {
                // Fail the watches that were never established. The others resume after reconnecting.
                self.end_all(&status, |watched| !watched.queue.is_created());
            }
            if started.elapsed() > MAX_BACKOFF {
                backoff = MIN_BACKOFF;
            }
            sleep(backoff).await;
            backoff = (backoff * 2).min(MAX_BACKOFF);
        }
    }

    /// Returns `true` if the stream should be reopened after this error.
    async fn should_retry(&mut self, status: &Status, choice: &mut Choice) -> bool {
        // With `require_leader`, the caller must see the "no leader" error.
        let must_report = self.client.scope.require_leader && status.reason() == Cause::NoLeader;
        !must_report && self.client.should_reopen(status, &self.token, choice).await
    }

    /// Ends all watches, including those that this task has not received yet. Later ones start a new task.
    fn close(&mut self, status: &Status) {
        self.commands.close();
        while let Ok(command) = self.commands.try_recv() {
            if let Command::Create(queue) = command {
                queue.end(Err(status.clone()));
            }
        }
        self.end_all(status, |_| true);
    }

    fn end_all(&mut self, status: &Status, which: impl Fn(&Watched) -> bool) {
        self.watches.retain(|_, watched| {
            let ends = which(watched);
            if ends {
                watched.queue.end(Err(status.clone()));
            }
            !ends
        });
    }

    /// Processes commands between streams. Returns `false`, and detaches this task from the client, if there are no
    /// watches left.
    fn has_watches(&mut self) -> bool {
        self.unsent.clear();
        self.pending.clear();
        self.created.clear();
        self.unanswered_progress = 0;
        // New watches are sent to this task under the same lock.
        let mut hub = lock(&self.client.core.watches.0[usize::from(self.client.scope.require_leader)]);
        while let Ok(command) = self.commands.try_recv() {
            match command {
                Command::Create(queue) => {
                    self.watches.entry(address(&queue)).or_insert(Watched { queue, state: State::Idle });
                }
                Command::Forget(queue) => drop(self.watches.remove(&address(&queue))),
                Command::Progress => {}
            }
        }
        if self.watches.is_empty() {
            *hub = None;
        }
        !self.watches.is_empty()
    }

    /// Opens a stream and serves all watches on it. Returns `Ok` when no watches are left.
    async fn serve(&mut self, choice: &mut Choice) -> Result<(), Status> {
        self.token = self.client.token().await?;
        let (mut requests, mut responses): (Requests, Receiver<WatchResponse>) =
            self.client.open(MethodId::Watch, &self.token, *choice).await?;
        let (client, connection) = (Client::on(Arc::clone(&self.client.core)), Arc::clone(responses.connection()));
        *choice = Choice::Not(connection.id);
        self.create_all(State::Idle);

        // The watches that the running history check applies to.
        let (mut checked, mut checked_at) = (self.established(), Instant::now());
        let mut check = pin!(history::is_rolled_back(&client, positions(&checked).collect()));
        let mut superseded = pin!(client.superseded(&connection));
        let mut monitor = pin!(sleep(MONITOR_INTERVAL));
        // Runs from a request until the next response.
        let mut response_timer = pin!(sleep(PROBE_DELAY));
        let mut expects_response = false;
        while !self.watches.is_empty() {
            self.send_creates(&client, &connection, &mut requests);
            if requests.is_waiting() && !expects_response && client.core.balancer.len() > 1 {
                expects_response = true;
                response_timer.set(sleep(PROBE_DELAY));
            }
            tokio::select! {
                response = responses.message() => {
                    let response = response?.ok_or_else(|| Status::broken("the server closed the stream"))?;
                    expects_response = false;
                    if response.created {
                        self.handle_created(response, &connection, &mut requests)?;
                    } else {
                        self.handle_response(response, &mut requests);
                    }
                }
                Some(command) = self.commands.recv() => self.dispatch(command, &mut requests),
                sent = requests.flush(), if requests.is_waiting() => sent?,
                is_rolled_back = &mut check, if !checked.is_empty() => {
                    self.resume(is_rolled_back, &std::mem::take(&mut checked), &mut requests);
                }
                () = &mut response_timer, if expects_response => {
                    expects_response = false;
                    client.probe(&connection, PROBE_DELAY);
                }
                () = &mut monitor => {
                    monitor.set(sleep(MONITOR_INTERVAL));
                    let is_monitored = self.monitor(&client, &connection);
                    let is_due = is_monitored || checked_at.elapsed() >= UNMONITORED_INTERVAL;
                    if connection.health.is_proxy() == Some(true) && is_due && checked.is_empty() {
                        (checked, checked_at) = (self.established(), Instant::now());
                        let positions = positions(&checked).map(Position::without_count).collect();
                        check.set(history::is_rolled_back(&client, positions));
                    }
                }
                status = &mut superseded => return Err(status),
            }
        }
        Ok(())
    }

    fn established(&self) -> Vec<Weak<Queue>> {
        self.watches
            .values()
            .map(|watched| &watched.queue)
            .filter(|queue| queue.is_created())
            .map(Arc::downgrade)
            .collect()
    }

    /// Probes the connection, but only once unless a watch is monitored. Returns whether one is.
    fn monitor(&self, client: &Client, connection: &Arc<Connection>) -> bool {
        let is_monitored = self.watches.values().any(|watched| watched.queue.is_monitored);
        *lock(&connection.health.readable_key) = self.created.values().next().map(|queue| queue.position().key);
        client.probe(connection, if is_monitored { MONITOR_INTERVAL / 2 } else { Duration::MAX });
        is_monitored
    }

    /// Resumes the interrupted watches or ends the outdated ones, depending on the result of the history check.
    fn resume(&mut self, is_rolled_back: bool, checked: &[Weak<Queue>], requests: &mut Requests) {
        if is_rolled_back {
            warn!("the cluster was restored to an older state; ending its watches");
            for queue in checked.iter().filter_map(Weak::upgrade) {
                queue.end(Err(Error::RolledBack.into()));
                self.dispatch(Command::Forget(queue), requests);
            }
        } else {
            self.create_all(State::Interrupted);
        }
    }

    fn create_all(&mut self, state: State) {
        for watched in self.watches.values_mut().filter(|watched| watched.state == state) {
            watched.state = State::Requested;
            self.unsent.push_back(Arc::clone(&watched.queue));
        }
    }

    /// Sends as many queued create requests as is safe. Skips watches that are paused or have ended.
    fn send_creates(&mut self, client: &Client, connection: &Arc<Connection>, requests: &mut Requests) {
        let is_member = self.unsent.len() >= MANY_CREATES && client.is_proxy(connection) == Some(false);
        while (self.pending.is_empty() || is_member)
            && let Some(queue) = self.unsent.pop_front()
        {
            if let Some(create) = queue.request() {
                requests.push(&request(RequestUnion::CreateRequest(create)));
                self.pending.push_back((queue, self.unanswered_progress));
            } else if let Some(watched) = self.watches.get_mut(&address(&queue)) {
                watched.state = State::Idle;
            }
        }
    }

    fn dispatch(&mut self, command: Command, requests: &mut Requests) {
        match command {
            Command::Create(queue) => {
                if self.watches.get(&address(&queue)).is_none_or(|watched| watched.state == State::Idle) {
                    self.unsent.push_back(Arc::clone(&queue));
                    self.watches.insert(address(&queue), Watched { queue, state: State::Requested });
                }
            }
            Command::Forget(queue) => {
                // A pending watch is canceled when its "created" response arrives.
                if let Some(Watched { state: State::Active(id), .. }) = self.watches.remove(&address(&queue)) {
                    self.cancel(id, requests);
                }
            }
            Command::Progress => self.request_progress(requests),
        }
    }

    fn request_progress(&mut self, requests: &mut Requests) {
        self.unanswered_progress = self.unanswered_progress.saturating_add(1);
        requests.push(&request(RequestUnion::ProgressRequest(WatchProgressRequest {})));
    }

    fn cancel(&mut self, id: i64, requests: &mut Requests) {
        self.created.remove(&id);
        requests.push(&request(RequestUnion::CancelRequest(WatchCancelRequest { watch_id: id })));
    }

    fn handle_response(&mut self, response: WatchResponse, requests: &mut Requests) {
        let id = response.watch_id;
        if id == NO_ID {
            // A progress notification. It does not apply to paused or pending watches.
            self.unanswered_progress = self.unanswered_progress.saturating_sub(1);
            if self.created.values().filter(|queue| queue.progress(&response)).count() > 0 {
                self.request_progress(requests);
            }
            return;
        }
        // Ignore responses that were in flight when the watch was canceled.
        let Some(queue) = self.created.get(&id).cloned() else { return };
        if response.canceled || response.compact_revision != 0 {
            // etcd keeps a compacted watcher, and sends the stream no progress, until the client cancels it.
            self.cancel(id, requests);
            self.watches.remove(&address(&queue));
            queue.push(response);
        } else if queue.push(response) {
            self.watches.insert(address(&queue), Watched { queue, state: State::Idle });
            self.cancel(id, requests);
        }
    }

    /// Handles the response to the oldest pending create request.
    fn handle_created(
        &mut self,
        response: WatchResponse,
        connection: &Arc<Connection>,
        requests: &mut Requests,
    ) -> Result<(), Status> {
        let (queue, unanswered_progress) = self
            .pending
            .pop_front()
            .ok_or_else(|| Status::broken("the server created a watch that was not requested"))?;
        if response.canceled && Cause::of(&response.cancel_reason).needs_login() {
            return Err(Status::new(Code::Unauthenticated, reason(&response)));
        }
        let (id, watched) = (response.watch_id, self.watches.get_mut(&address(&queue)));
        match watched {
            _ if response.canceled => {
                self.watches.remove(&address(&queue));
                queue.push(response);
            }
            None => self.cancel(id, requests),
            Some(watched) => {
                watched.state = State::Active(id);
                if queue.attach(connection, unanswered_progress.min(MAX_QUEUED_NOTIFICATIONS)) {
                    // The reader's request may have preceded the create request, or been lost with an earlier stream.
                    self.request_progress(requests);
                }
                queue.created(response.header.unwrap_or_default());
                self.created.insert(id, queue);
            }
        }
        Ok(())
    }
}

/// Fails the remaining watches when the runtime shuts down, so that their readers do not hang.
impl Drop for Hub {
    fn drop(&mut self) {
        self.close(&Status::broken("the runtime that drives this watch has shut down"));
    }
}

fn positions(queues: &[Weak<Queue>]) -> impl Iterator<Item = Position> {
    queues.iter().filter_map(Weak::upgrade).map(|queue| queue.position())
}

fn request(union: RequestUnion) -> WatchRequest {
    WatchRequest { request_union: Some(union) }
}

/// Returns the cancel reason without the gRPC prefix that the server may add.
pub(crate) fn reason(response: &WatchResponse) -> &str {
    cetera_proto::watch::reason_message(&response.cancel_reason)
}
