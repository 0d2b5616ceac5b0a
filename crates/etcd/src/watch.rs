//! Implements watches, which stream events and resume after a lost connection.

use crate::bytes::{OPEN, all_from, all_with_prefix};
use crate::client::{Command, Layer, Queue, Scope, Taken, reason};
use crate::namespace::Namespace;
use crate::{Client, Code, Error, GetResponse, IntoBytes, KeyValue, Status};
use cetera_proto::etcdserverpb::watch_create_request::FilterType;
use cetera_proto::etcdserverpb::{ResponseHeader, WatchCreateRequest, WatchResponse};
use cetera_proto::mvccpb;
use cetera_proto::mvccpb::event::EventType;
use futures_core::Stream;
use std::collections::VecDeque;
use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use tokio::sync::mpsc::UnboundedSender;

/// The number of events for which a watcher keeps room between responses.
const IDLE_CAPACITY: usize = 64;

/// A request to start a watch, created by [`Client::watch`]. Await it to get a [`Watcher`].
#[derive(Clone, Debug)]
#[must_use = "requests do nothing unless awaited"]
pub struct Watch {
    request: WatchCreateRequest,
    client: Client,
}

impl Client {
    /// Watches a key. Use [`Watch::prefix`] or [`Watch::range`] to watch several keys.
    ///
    /// Once the future completes, the watch is registered and receives every later change. If the connection is lost,
    /// the watch resumes on any endpoint without gaps or duplicates.
    ///
    /// ```
    /// # cetera_testing::example! { |client|
    /// use cetera_etcd::Event;
    ///
    /// let mut jobs = client.watch("/cron/jobs/").prefix().await?;
    /// # client.put("/cron/jobs/7", "echo hello").await?;
    /// while let Some(event) = jobs.try_next().await? {
    ///     match event {
    ///         Event::Put(job) => println!("{} is now {}", job.key_str(), job.value_str()),
    ///         Event::Delete(job) => println!("{} was deleted", job.key_str()),
    ///     }
    /// #   break;
    /// }
    /// # }
    /// ```
    ///
    /// # Cancel safety
    ///
    /// Dropping the future cancels the watch. The methods of [`Watcher`] are cancel safe.
    pub fn watch(&self, key: impl IntoBytes) -> Watch {
        let request = WatchCreateRequest { key: key.into_bytes(), ..Default::default() };
        Watch { request, client: self.clone() }
    }
}

impl Watch {
    /// Watches the keys in the range `[key, end)`.
    pub fn range(mut self, end: impl IntoBytes) -> Watch {
        self.request.range_end = end.into_bytes();
        self
    }
    /// Watches all keys that start with the given key.
    pub fn prefix(mut self) -> Watch {
        all_with_prefix(&mut self.request.key, &mut self.request.range_end);
        self
    }
    /// Watches all keys greater than or equal to the given key.
    pub fn from_key(mut self) -> Watch {
        all_from(&mut self.request.key, &mut self.request.range_end);
        self
    }
    /// Starts at `revision`, which may be in the past. 0 starts with the next change.
    ///
    /// To see every change after a read, start at the read's revision plus one:
    ///
    /// ```
    /// # cetera_testing::example! { |client|
    /// let found = client.get("config").await?;
    /// let changes = client.watch("config").from_revision(found.revision() + 1).await?;
    /// # }
    /// ```
    pub fn from_revision(mut self, revision: i64) -> Watch {
        self.request.start_revision = revision;
        self
    }
    /// Includes the previous key-value pair in each event. See [`KeyValue::previous`].
    pub fn prev_kv(mut self) -> Watch {
        self.request.prev_kv = true;
        self
    }
    /// Delivers only put events.
    pub fn only_puts(mut self) -> Watch {
        self.request.filters.push(FilterType::Nodelete as i32);
        self
    }
    /// Delivers only delete events.
    pub fn only_deletes(mut self) -> Watch {
        self.request.filters.push(FilterType::Noput as i32);
        self
    }
    /// Enables periodic progress notifications, which advance [`Watcher::revision`] while there are no events.
    pub fn progress_notify(mut self) -> Watch {
        self.request.progress_notify = true;
        self
    }

    /// Starts a watch that leaves a stalled member within seconds, even if the client is otherwise idle.
    pub(crate) async fn monitored(self) -> Result<Watcher, Error> {
        self.begin(true, None).await
    }

    /// Starts a monitored watch for the changes after `listing`, which has all keys of the watched range.
    pub(crate) async fn after(self, listing: &GetResponse) -> Result<Watcher, Error> {
        // Progress notifications keep an idle watch's resume revision ahead of compaction.
        self.from_revision(listing.revision() + 1).progress_notify().begin(true, Some(listing)).await
    }

    async fn begin(self, is_monitored: bool, listing: Option<&GetResponse>) -> Result<Watcher, Error> {
        let Watch { mut request, client } = self;
        if request.key.is_empty() {
            // Servers treat an empty key as `\0`.
            request.key = OPEN;
        }
        client.scope.namespace.prefix_range(&mut request.key, &mut request.range_end)?;
        let mut queue = Queue::new(request);
        queue.is_monitored = is_monitored;
        if let Some(listing) = listing {
            queue.continue_listing(listing, &client.scope.namespace);
        }
        let raw = RawWatcher::start(&client, queue);
        let created = raw.created();
        match client.scope.timeout {
            Some(timeout) => crate::time::timeout(timeout, created).await.map_err(|_| Error::DeadlineExceeded)?,
            None => created.await,
        }
        let revision = raw.queue.first_revision() - 1;
        let Scope { namespace, layer, .. } = client.scope;
        let mut watcher = Watcher { raw, events: VecDeque::new(), revision, namespace, layer };
        watcher.check_created()?;
        Ok(watcher)
    }
}

impl IntoFuture for Watch {
    type Output = Result<Watcher, Error>;
    type IntoFuture = Pin<Box<dyn Future<Output = Self::Output> + Send>>;
    fn into_future(self) -> Self::IntoFuture {
        Box::pin(self.begin(false, None))
    }
}

/// A change to a key.
#[derive(Clone, Debug, Eq, PartialEq)]
pub enum Event {
    /// The key was written.
    Put(KeyValue),
    /// The key was deleted. `mod_revision` is the revision of the delete.
    Delete(KeyValue),
}

impl Event {
    /// Returns the affected key-value pair. The value is empty for a delete.
    pub fn kv(&self) -> &KeyValue {
        match self {
            Event::Put(kv) | Event::Delete(kv) => kv,
        }
    }

    fn kv_mut(&mut self) -> &mut KeyValue {
        match self {
            Event::Put(kv) | Event::Delete(kv) => kv,
        }
    }

    /// Returns the revision of the change.
    pub fn revision(&self) -> i64 {
        self.kv().mod_revision
    }

    /// Returns `true` if the event created the key.
    pub fn is_create(&self) -> bool {
        matches!(self, Event::Put(kv) if kv.create_revision == kv.mod_revision)
    }

    /// Returns `true` if the event updated an existing key.
    pub fn is_modify(&self) -> bool {
        matches!(self, Event::Put(kv) if kv.create_revision < kv.mod_revision)
    }
}

impl From<mvccpb::Event> for Event {
    fn from(event: mvccpb::Event) -> Event {
        let is_put = event.r#type() == EventType::Put;
        let mut kv = KeyValue::from(event.kv.unwrap_or_default());
        kv.previous = event.prev_kv.map(|previous| Box::new(previous.into()));
        if is_put { Event::Put(kv) } else { Event::Delete(kv) }
    }
}

/// An active watch, as a [`Stream`] of events.
///
/// The stream ends after an error. Dropping the watcher cancels the watch.
#[derive(Debug)]
pub struct Watcher {
    raw: RawWatcher,
    /// The undelivered events of the last response.
    events: VecDeque<Event>,
    /// The revision that the last response reached.
    revision: i64,
    namespace: Namespace,
    /// The layer to notify of observed revisions.
    layer: Option<Arc<dyn Layer>>,
}

impl Watcher {
    /// Returns the next event, or `None` after an error has ended the watch.
    ///
    /// # Errors
    ///
    /// Returns [`Error::Compacted`] if the watch needs revisions that were compacted or its member's data was wrong,
    /// [`Error::RolledBack`] if the cluster was restored to an older state, or another permanent error such as
    /// [`Error::PermissionDenied`].
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe. Dropping its future loses no items, and the stream keeps working between calls.
    pub async fn next(&mut self) -> Option<Result<Event, Error>> {
        poll_fn(|cx| self.poll_event(cx)).await
    }

    /// Returns the next event, in a form that suits `while let Some(event) = watcher.try_next().await?`.
    ///
    /// # Errors
    ///
    /// See [`Watcher::next`].
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe. Dropping its future loses no items, and the stream keeps working between calls.
    pub async fn try_next(&mut self) -> Result<Option<Event>, Error> {
        self.next().await.transpose()
    }

    /// Returns the next batch of events. An empty batch is a progress notification.
    ///
    /// The events of one revision are never split across batches.
    ///
    /// # Errors
    ///
    /// See [`Watcher::next`].
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe. Dropping its future loses no items, and the stream keeps working between calls.
    pub async fn batch(&mut self) -> Result<Option<Vec<Event>>, Error> {
        poll_fn(|cx| self.poll_batch(cx)).await
    }

    pub(crate) fn poll_batch(&mut self, cx: &mut Context<'_>) -> Poll<Result<Option<Vec<Event>>, Error>> {
        if self.events.is_empty() && !ready!(self.poll_response(cx))? {
            return Poll::Ready(Ok(None));
        }
        Poll::Ready(Ok(Some(std::mem::take(&mut self.events).into())))
    }

    /// Returns the revision up to which all events have been delivered.
    pub fn revision(&self) -> i64 {
        self.events.front().map_or(self.revision, |next| next.revision() - 1)
    }

    /// Requests a progress notification, which advances [`Watcher::revision`] and arrives as an empty
    /// [`Watcher::batch`].
    pub fn request_progress(&self) {
        self.raw.request_progress();
    }

    /// Returns a handle for requesting progress from another task.
    pub(crate) fn progress(&self) -> Progress {
        self.raw.progress()
    }

    /// Removes the buffered events of `revision`.
    pub(crate) fn rest_of(&mut self, revision: i64) -> impl Iterator<Item = Event> {
        self.events.drain(..self.events.partition_point(|event| event.revision() <= revision))
    }

    /// Returns the error if the server did not create the watch.
    fn check_created(&mut self) -> Result<(), Error> {
        if self.raw.queue.is_created() {
            return Ok(());
        }
        let mut cx = Context::from_waker(std::task::Waker::noop());
        match self.poll_response(&mut cx) {
            Poll::Ready(Err(error)) => Err(error),
            _ => Ok(()),
        }
    }

    fn poll_event(&mut self, cx: &mut Context<'_>) -> Poll<Option<Result<Event, Error>>> {
        loop {
            if let Some(event) = self.events.pop_front() {
                return Poll::Ready(Some(Ok(event)));
            }
            match ready!(self.poll_response(cx)) {
                Ok(true) => {}
                Ok(false) => return Poll::Ready(None),
                Err(error) => return Poll::Ready(Some(Err(error))),
            }
        }
    }

    /// Polls for the next response and buffers its events. Returns `false` if the watch has ended.
    fn poll_response(&mut self, cx: &mut Context<'_>) -> Poll<Result<bool, Error>> {
        self.events.shrink_to(IDLE_CAPACITY);
        let response = match ready!(self.raw.poll_next(cx)) {
            Ok(Some(response)) => response,
            Ok(None) => return Poll::Ready(Ok(false)),
            Err(status) => return Poll::Ready(Err(status.into())),
        };
        if let Some(error) = error_of(&response) {
            return Poll::Ready(Err(error));
        }
        self.events.extend(response.events.into_iter().map(Event::from));
        let reached = match self.events.back() {
            Some(last) => last.revision(),
            None => response.header.map_or(0, |header| header.revision),
        };
        self.revision = self.revision.max(reached);
        if let Some(layer) = &self.layer {
            layer.observe(self.revision);
        }
        if !self.namespace.is_root() {
            self.events.iter_mut().for_each(|event| self.namespace.strip_kv(event.kv_mut()));
        }
        Poll::Ready(Ok(true))
    }
}

impl Stream for Watcher {
    type Item = Result<Event, Error>;
    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        self.poll_event(cx)
    }
}

/// Returns the error if the response ends the watch.
fn error_of(response: &WatchResponse) -> Option<Error> {
    if response.compact_revision != 0 {
        return Some(Error::Compacted { revision: response.compact_revision });
    }
    if !response.canceled {
        return None;
    }
    Some(match reason(response) {
        // etcd rejects a future revision with an empty reason.
        "" => Error::FutureRevision,
        reason => Status::new(Code::FailedPrecondition, reason).into(),
    })
}

/// A watch that yields protobuf responses. It reassembles fragments and resumes after a lost connection.
#[derive(Debug)]
pub struct RawWatcher {
    queue: Arc<Queue>,
    commands: UnboundedSender<Command>,
}

impl RawWatcher {
    /// Starts a watch. Must be called within a Tokio runtime.
    pub fn new(client: &Client, request: WatchCreateRequest) -> RawWatcher {
        RawWatcher::start(client, Queue::new(request))
    }

    fn start(client: &Client, queue: Queue) -> RawWatcher {
        let queue = Arc::new(queue);
        let commands = client.subscribe(&queue);
        RawWatcher { queue, commands }
    }

    /// Waits until the server has created or rejected the watch.
    pub fn created(&self) -> impl Future<Output = ()> + Send + use<> {
        let queue = Arc::clone(&self.queue);
        poll_fn(move |cx| queue.poll_created(cx))
    }

    /// Returns the header of the first "created" response, or `None` if the watch has not been created.
    pub fn header(&self) -> Option<ResponseHeader> {
        self.queue.header()
    }

    /// Returns the first revision that the watch covers, once it is created.
    pub fn first_revision(&self) -> i64 {
        self.queue.first_revision()
    }

    /// Polls for the next response, or `None` at the end. If the server cancels the watch, the last response has the
    /// reason.
    pub fn poll_next(&mut self, cx: &mut Context<'_>) -> Poll<Result<Option<WatchResponse>, Status>> {
        let resume = || {
            // If the task has exited, it has already ended this watch.
            let _ = self.commands.send(Command::Create(Arc::clone(&self.queue)));
        };
        Poll::Ready(match ready!(self.queue.poll_take(cx, resume)) {
            Taken::Response(response) => Ok(Some(response)),
            Taken::Failed(status) => Err(status),
            Taken::Done => Ok(None),
        })
    }

    /// Requests a progress notification.
    pub fn request_progress(&self) {
        self.progress().request();
    }

    /// Returns a handle for requesting progress from another task.
    pub fn progress(&self) -> Progress {
        Progress { queue: Arc::clone(&self.queue), commands: self.commands.clone() }
    }
}

/// A handle for requesting progress notifications, created by [`RawWatcher::progress`].
#[derive(Clone, Debug)]
pub struct Progress {
    pub(crate) queue: Arc<Queue>,
    commands: UnboundedSender<Command>,
}

impl Progress {
    /// Requests a progress notification. The watcher receives it as a response without events.
    pub fn request(&self) {
        self.queue.want_progress();
        // If the task has exited, it has already ended this watch.
        let _ = self.commands.send(Command::Progress);
    }
}

impl Drop for RawWatcher {
    fn drop(&mut self) {
        self.queue.close();
        let _ = self.commands.send(Command::Forget(Arc::clone(&self.queue)));
    }
}
