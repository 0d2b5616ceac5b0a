//! Multiplexes watches on one stream, and reconnects when the stream fails.
//!
//! A task owns the stream. The server responds to create requests in order, so each "created" response belongs to the
//! oldest pending request. After that, the server's watch ID identifies the watch.
//!
//! The task never waits for a reader. If a watch buffers too much, the task cancels only that watch on the server, and
//! recreates it at the next revision once the reader has caught up.

pub(super) mod queue;

use super::{Client, Token};
use crate::status::is_token_rejected;
use crate::transport::balancer::{Choice, lock};
use crate::transport::stream::{Receiver, Sender};
use crate::{Code, Status};
use cetera_proto::etcdserverpb::watch_request::RequestUnion;
use cetera_proto::etcdserverpb::{WatchCancelRequest, WatchProgressRequest, WatchRequest, WatchResponse};
use cetera_proto::services::MethodId;
use queue::Queue;
use std::collections::{HashMap, VecDeque};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::time::{Instant, sleep};
use tracing::debug;

/// The bounds of the exponential backoff for reopening the stream.
const MIN_BACKOFF: Duration = Duration::from_millis(10);
const MAX_BACKOFF: Duration = Duration::from_millis(500);
/// The watch ID of a response that applies to all watches, or to a watch that could not be created.
const NO_ID: i64 = -1;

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
        tokio::spawn(Hub::new(self.for_shared_task(), receiver).run());
        hub.insert(commands).clone()
    }
}

struct Hub {
    client: Client,
    commands: UnboundedReceiver<Command>,
    /// All watches, including paused ones, keyed by the address of their queue.
    watches: HashMap<usize, Watched>,
    /// Watches that are waiting for a "created" response, in request order.
    pending: VecDeque<Arc<Queue>>,
    /// Watches that are active on this stream, keyed by watch ID.
    created: HashMap<i64, Arc<Queue>>,
    token: Token,
}

struct Watched {
    queue: Arc<Queue>,
    /// The server's watch ID, while the watch is active.
    id: Option<i64>,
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
            pending: VecDeque::new(),
            created: HashMap::new(),
            token: Token::default(),
        }
    }

    /// Runs until there are no watches left.
    async fn run(mut self) {
        let mut backoff = MIN_BACKOFF;
        let mut choice = Choice::Any;
        while self.has_watches() {
            let started = Instant::now();
            let Err(status) = self.serve(&mut choice).await else { continue };
            debug!(%status, "watch stream failed");
            if !self.should_retry(&status, &mut choice).await {
                self.end_all(&status, |_| true);
                continue;
            }
            if status.unreachable {
                // Fail the watches that were never established. The others resume after reconnecting.
                self.end_all(&status, |queue| !queue.is_created());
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
        let must_report = self.client.scope.require_leader && status.message == "etcdserver: no leader";
        !must_report && self.client.should_reopen(status, &self.token, choice).await
    }

    fn end_all(&mut self, status: &Status, which: impl Fn(&Queue) -> bool) {
        self.watches.retain(|_, watched| {
            let ends = which(&watched.queue);
            if ends {
                watched.queue.end(Err(status.clone()));
            }
            !ends
        });
    }

    /// Processes commands between streams. Returns `false`, and detaches this task from the client, if there are no
    /// watches left.
    fn has_watches(&mut self) -> bool {
        self.pending.clear();
        self.created.clear();
        // New watches are sent to this task under the same lock.
        let mut hub = lock(&self.client.core.watches.0[usize::from(self.client.scope.require_leader)]);
        while let Ok(command) = self.commands.try_recv() {
            match command {
                Command::Create(queue) => drop(self.watches.insert(address(&queue), Watched { queue, id: None })),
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
        *choice = Choice::Not(responses.connection().id);
        let watches: Vec<_> = self.watches.values().map(|w| Arc::clone(&w.queue)).collect();
        watches.into_iter().for_each(|queue| self.send_create(queue, &mut requests));
        while !self.watches.is_empty() {
            tokio::select! {
                response = responses.message() => {
                    let response = response?.ok_or_else(|| Status::broken("the server closed the stream"))?;
                    self.handle_response(response, &mut requests)?;
                }
                command = self.commands.recv() => {
                    if let Some(command) = command {
                        self.dispatch(command, &mut requests);
                    }
                }
                sent = requests.flush(), if requests.is_waiting() => sent?,
            }
        }
        Ok(())
    }

    /// Sends a create request, unless the watch is paused.
    fn send_create(&mut self, queue: Arc<Queue>, requests: &mut Requests) {
        if let Some(create) = queue.request() {
            requests.push(&request(RequestUnion::CreateRequest(create)));
            self.pending.push_back(queue);
        }
    }

    fn dispatch(&mut self, command: Command, requests: &mut Requests) {
        match command {
            Command::Create(queue) => {
                self.watches.insert(address(&queue), Watched { queue: Arc::clone(&queue), id: None });
                self.send_create(queue, requests);
            }
            Command::Forget(queue) => {
                // A pending watch is canceled when its "created" response arrives.
                if let Some(id) = self.watches.remove(&address(&queue)).and_then(|w| w.id) {
                    self.cancel(id, requests);
                }
            }
            Command::Progress => requests.push(&request(RequestUnion::ProgressRequest(WatchProgressRequest {}))),
        }
    }

    fn cancel(&mut self, id: i64, requests: &mut Requests) {
        self.created.remove(&id);
        requests.push(&request(RequestUnion::CancelRequest(WatchCancelRequest { watch_id: id })));
    }

    fn handle_response(&mut self, response: WatchResponse, requests: &mut Requests) -> Result<(), Status> {
        if response.created {
            return self.handle_created(response, requests);
        }
        let id = response.watch_id;
        if id == NO_ID {
            // A progress notification. It does not apply to paused or pending watches.
            self.created.values().for_each(|queue| queue.progress(&response));
            return Ok(());
        }
        // Ignore responses that were in flight when the watch was canceled.
        let Some(queue) = self.created.get(&id).cloned() else { return Ok(()) };
        if response.canceled {
            self.created.remove(&id);
            self.watches.remove(&address(&queue));
            queue.push(response);
        } else if queue.push(response) {
            if let Some(watched) = self.watches.get_mut(&address(&queue)) {
                watched.id = None;
            }
            self.cancel(id, requests);
        }
        Ok(())
    }

    /// Handles the response to the oldest pending create request.
    fn handle_created(&mut self, response: WatchResponse, requests: &mut Requests) -> Result<(), Status> {
        let queue = self
            .pending
            .pop_front()
            .ok_or_else(|| Status::broken("the server created a watch that was not requested"))?;
        if response.canceled && is_token_rejected(reason(&response)) {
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
                watched.id = Some(id);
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
        self.end_all(&Status::broken("the runtime that drives this watch has shut down"), |_| true);
    }
}

fn request(union: RequestUnion) -> WatchRequest {
    WatchRequest { request_union: Some(union) }
}

/// Returns the cancel reason without the gRPC prefix that the server may add.
pub(crate) fn reason(response: &WatchResponse) -> &str {
    let reason = response.cancel_reason.as_str();
    reason.rsplit_once("desc = ").map_or(reason, |(_, text)| text)
}
