//! Serves one client's Watch stream from upstream watches.

use std::collections::{HashMap, HashSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use bytes::BytesMut;
use cetera_etcd::Client;
use cetera_etcd::raw::{RetryPolicy, Status};
use cetera_proto::etcdserverpb::watch_request::RequestUnion;
use cetera_proto::etcdserverpb::{
    ResponseHeader, TxnRequest, TxnResponse, WatchCreateRequest, WatchRequest, WatchResponse,
};
use cetera_proto::services::MethodId;
use cetera_proto::watch::{DUPLICATE_ID, RESERVED_ID, is_invalidation};
use tokio::sync::mpsc;
use tokio::time::{Instant, timeout_at};

use super::delivery::flush;
use super::ending::{before, cancellation, interruption, must_log_in, outdated_login};
use super::progress::Progress;
use super::reader::Reader;
use super::share::{End, Found, Place, Waker, header};
use super::{NO_ID, Spec, upstream};
use crate::grpc::Proxy;
use crate::grpc::answers::ResponseWriter;
use crate::grpc::caller::{Caller, Retry};
use crate::grpc::message::Requests;

/// The maximum number of requests in flight per stream. Beyond it, the client gets backpressure.
const QUEUED_MAX: usize = 128;
/// The number of responses that one watch may send before the others get a turn.
const TURN_RESPONSES: usize = 64;
/// How long an interrupted stream waits for its watches to reach the store's revision.
const ANCHOR_TIMEOUT: Duration = Duration::from_secs(1);

/// Serves the stream until it fails.
pub(in crate::grpc) async fn serve(
    proxy: &Proxy,
    caller: &Caller,
    mut requests: Requests,
    answers: &ResponseWriter,
) -> Result<(), Status> {
    let (ready, mut woken) = mpsc::unbounded_channel();
    let mut stream = Stream {
        proxy,
        caller,
        answers,
        ready,
        queue: VecDeque::new(),
        readers: HashMap::new(),
        keys: HashMap::new(),
        next_key: 0,
        next_id: 0,
        header: ResponseHeader::default(),
        progress: Progress::default(),
        interruption: None,
    };
    let mut is_finished = false;
    loop {
        tokio::select! {
            request = requests.next::<WatchRequest>(), if !is_finished && stream.queue.len() < QUEUED_MAX => {
                match request? {
                    Some(request) => stream.enqueue(request)?,
                    // Events continue after a half-close.
                    None => is_finished = true,
                }
            }
            Some(key) = woken.recv() => stream.pass_on(key).await?,
        }
        stream.run_queue().await?;
        if let Some(status) = stream.interruption.take() {
            stream.anchor(&mut woken).await?;
            stream.expect_resumption();
            return Err(status);
        }
        stream.send_progress().await?;
    }
}

struct Stream<'a> {
    proxy: &'a Proxy,
    caller: &'a Caller,
    answers: &'a ResponseWriter,
    /// Receives the keys of readers that have news.
    ready: mpsc::UnboundedSender<u64>,
    /// Requests take effect in order, because clients match `created` responses to requests by order.
    queue: VecDeque<Queued>,
    /// The watches that have been created, by a key that is never reused.
    readers: HashMap<u64, Reader>,
    /// Maps watch IDs to keys.
    keys: HashMap<i64, u64>,
    next_key: u64,
    next_id: i64,
    /// The header with the highest revision so far.
    header: ResponseHeader,
    progress: Progress,
    /// The status that ends the stream and makes the client resume.
    interruption: Option<Status>,
}

enum Queued {
    Create(Creation),
    Cancel(i64),
    Progress,
}

struct Creation {
    id: i64,
    start_revision: i64,
    /// The first revision to send, if this resumes a watch whose stream the proxy ended.
    resumed_at: Option<i64>,
    spec: Arc<Spec>,
    place: Place,
    waker: Waker,
}

impl Drop for Stream<'_> {
    fn drop(&mut self) {
        self.readers.keys().copied().collect::<Vec<_>>().into_iter().for_each(|key| self.remove(key));
    }
}

impl Stream<'_> {
    fn enqueue(&mut self, request: WatchRequest) -> Result<(), Status> {
        let queued = match request.request_union {
            Some(RequestUnion::CreateRequest(create)) => Queued::Create(self.begin(create)?),
            Some(RequestUnion::CancelRequest(cancel)) => Queued::Cancel(cancel.watch_id),
            Some(RequestUnion::ProgressRequest(_)) => Queued::Progress,
            None => return Ok(()),
        };
        self.queue.push_back(queued);
        Ok(())
    }

    fn begin(&mut self, mut create: WatchCreateRequest) -> Result<Creation, Status> {
        if create.key.is_empty() {
            // Members do the same.
            create.key = vec![0].into();
        }
        self.proxy.namespace.prefix_range(&mut create.key, &mut create.range_end)?;
        let WatchCreateRequest { key, range_end, filters, prev_kv, progress_notify, fragment, .. } = create;
        let metadata = self.caller.metadata.clone();
        let spec = Arc::new(Spec { metadata, key, range_end, filters, prev_kv, progress_notify, fragment });
        self.next_key += 1;
        let waker = Waker { ready: self.ready.clone(), reader: self.next_key };
        let start_revision = create.start_revision;
        let resumed_at = self.proxy.interruptions.take(self.caller, &spec, start_revision);
        let place = upstream::begin(self.caller, &spec, resumed_at.unwrap_or(start_revision), &waker);
        Ok(Creation { id: create.watch_id, start_revision, resumed_at, spec, place, waker })
    }

    /// Completes requests, up to the first creation that is still pending.
    async fn run_queue(&mut self) -> Result<(), Status> {
        while self.interruption.is_none()
            && let Some(queued) = self.queue.pop_front()
        {
            match queued {
                Queued::Create(creation) => match creation.place.creation() {
                    Some(Ok(header)) => self.create(creation, header).await?,
                    Some(Err(End::Canceled(rejection))) => {
                        self.interruption = outdated_login(self.caller, creation.start_revision, &rejection);
                        if self.interruption.is_some() {
                            self.queue.push_front(Queued::Create(creation));
                            break;
                        }
                        let header = rejection.header.map(|header| before(header, creation.start_revision));
                        self.answers.send(&WatchResponse { header, ..(*rejection).clone() }).await?;
                    }
                    Some(Err(End::Failed(status))) => return Err(status),
                    None => {
                        self.queue.push_front(Queued::Create(creation));
                        break;
                    }
                },
                Queued::Cancel(id) => self.cancel(id).await?,
                Queued::Progress => self.request_progress().await?,
            }
        }
        Ok(())
    }

    async fn create(&mut self, creation: Creation, header: ResponseHeader) -> Result<(), Status> {
        let Creation { mut id, start_revision, resumed_at, spec, place, waker } = creation;
        let created =
            WatchResponse { header: Some(before(header, start_revision)), created: true, ..Default::default() };
        if id == 0 {
            while self.keys.contains_key(&self.next_id) {
                self.next_id += 1;
            }
            id = self.next_id;
            self.next_id += 1;
        } else if id == NO_ID || self.keys.contains_key(&id) {
            let cancel_reason = if id == NO_ID { RESERVED_ID } else { DUPLICATE_ID }.to_string();
            return self
                .answers
                .send(&WatchResponse { watch_id: NO_ID, canceled: true, cancel_reason, ..created })
                .await;
        }
        self.observe(header);
        let key = waker.reader;
        let next = resumed_at.unwrap_or(if start_revision == 0 { header.revision + 1 } else { start_revision });
        self.keys.insert(id, key);
        let mut reader = Reader {
            id,
            spec,
            place,
            waker,
            next,
            reported: next - 1,
            repeats: self.caller.is_clientv3 && next != start_revision,
            history: if resumed_at.is_some() { 0 } else { header.revision },
            rewound_from: 0,
            is_rejected: false,
            held: None,
        };
        if start_revision == 0 {
            reader.settle(&self.proxy.shares);
        }
        self.readers.insert(key, reader);
        self.answers.send(&WatchResponse { watch_id: id, ..created }).await?;
        self.pass_on(key).await
    }

    async fn cancel(&mut self, id: i64) -> Result<(), Status> {
        let Some(&key) = self.keys.get(&id) else { return Ok(()) };
        let header = Some(before(self.header, self.readers[&key].next));
        self.remove(key);
        self.answers.send(&WatchResponse { header, watch_id: id, canceled: true, ..Default::default() }).await
    }

    /// Reads the revision of the connection's member, which includes the client's own writes. An empty transaction
    /// needs neither a quorum nor a token.
    async fn store_header(&self) -> Option<ResponseHeader> {
        let read = |client: Client| async move {
            client.call_raw::<_, TxnResponse>(MethodId::Txn, RetryPolicy::No, &TxnRequest::default()).await
        };
        self.caller.anonymous().call(Retry::Read, read).await.ok()?.0.header
    }

    async fn request_progress(&mut self) -> Result<(), Status> {
        // A member may ignore a progress request too, so a failure need not end the stream.
        if let Some(header) = self.store_header().await {
            // Earlier headers may predate a restore.
            let revisions = self.readers.values().map(|reader| reader.place.share.lock().revision);
            self.header = ResponseHeader { revision: revisions.fold(header.revision, i64::max), ..header };
            self.progress.request(header.revision);
        }
        self.send_progress().await
    }

    async fn send_progress(&mut self) -> Result<(), Status> {
        while let Some(revision) = self.progress.due(&mut self.readers, self.header.revision) {
            let header = Some(ResponseHeader { revision, ..self.header });
            self.answers.send(&WatchResponse { header, watch_id: NO_ID, ..Default::default() }).await?;
        }
        Ok(())
    }

    /// Sends a progress notification to the watches that would otherwise resume at a compacted revision, or have asked
    /// for notifications. Other programs may not expect a response without events.
    async fn anchor(&mut self, woken: &mut mpsc::UnboundedReceiver<u64>) -> Result<(), Status> {
        let deadline = Instant::now() + ANCHOR_TIMEOUT;
        let goal = timeout_at(deadline, self.store_header()).await.ok().flatten().map_or(0, |header| header.revision);
        self.progress = Progress::default();
        for reader in self.readers.values() {
            reader.place.share.want(goal);
            reader.waker.wake();
        }
        let mut awaited: HashSet<u64> = self.readers.keys().copied().collect();
        while !awaited.is_empty()
            && Instant::now() < deadline
            && let Ok(Some(key)) = timeout_at(deadline, woken.recv()).await
        {
            self.pass_on(key).await?;
            if self.readers.get(&key).is_none_or(|reader| reader.next > goal || reader.is_rejected) {
                awaited.remove(&key);
            }
        }
        if self.readers.values().all(|reader| reader.resumes_at() == reader.next) {
            return Ok(());
        }
        let compacted = self.proxy.interruptions.compaction.revision(&self.proxy.pages).await;
        for reader in self.readers.values_mut().filter(|reader| reader.resumes_at() < reader.next) {
            let reached = reader.next - 1;
            if reader.spec.progress_notify || reader.resumes_at() < compacted.unwrap_or(reached) {
                reader.report(reached);
                let header = Some(ResponseHeader { revision: reached, ..self.header });
                self.answers.send(&WatchResponse { header, watch_id: reader.id, ..Default::default() }).await?;
            }
        }
        Ok(())
    }

    /// Remembers where each watch continues.
    fn expect_resumption(&self) {
        for reader in self.readers.values() {
            self.proxy.interruptions.expect(self.caller, &reader.spec, reader.resumes_at(), reader.reported + 1);
        }
        for queued in &self.queue {
            if let Queued::Create(Creation { spec, start_revision, resumed_at: Some(next), .. }) = queued {
                self.proxy.interruptions.expect(self.caller, spec, *start_revision, *next);
            }
        }
    }

    fn observe(&mut self, header: ResponseHeader) {
        if header.revision >= self.header.revision {
            self.header = header;
        }
    }

    fn remove(&mut self, key: u64) {
        if let Some(Reader { id, spec, place, .. }) = self.readers.remove(&key) {
            self.keys.remove(&id);
            self.progress.forget(key);
            drop(place);
            self.proxy.shares.tidy(&spec);
        }
    }

    /// Sends a watch's buffered responses.
    async fn pass_on(&mut self, key: u64) -> Result<(), Status> {
        let mut data = BytesMut::new();
        for turn in 1..=TURN_RESPONSES {
            let Some(reader) = self.readers.get_mut(&key) else { return Ok(()) };
            let found = reader.held.take().map_or_else(|| reader.place.take(), Found::Response);
            if matches!(found, Found::End(_)) {
                flush(self.answers, &mut data).await?;
            }
            match found {
                Found::Response(fragments) => {
                    let header = header(&fragments);
                    let responses = reader.read(fragments, self.progress.limit());
                    let is_held = reader.held.is_some();
                    if turn == TURN_RESPONSES && !is_held {
                        reader.waker.wake();
                    }
                    self.observe(header);
                    for response in &responses {
                        response.send(&self.proxy.namespace, self.answers, &mut data).await?;
                    }
                    if !is_held {
                        continue;
                    }
                }
                Found::Nothing { next, is_live } => {
                    reader.next = reader.next.max(next);
                    if is_live {
                        reader.settle(&self.proxy.shares);
                    }
                }
                // The shared watch was behind this reader, whose own events may still exist.
                Found::End(End::Canceled(end))
                    if !is_invalidation(&end)
                        && (1..=reader.next.max(reader.rewound_from)).contains(&end.compact_revision) =>
                {
                    reader.next = reader.next.max(end.compact_revision);
                    reader.restart(self.caller);
                }
                Found::Rewound { next } => reader.rewind(next, self.caller),
                Found::Evicted => reader.restart(self.caller),
                Found::End(End::Canceled(end)) => {
                    let response = cancellation(reader.id, reader.next, &end);
                    // After a login, this watch may resume too.
                    reader.is_rejected = must_log_in(&end);
                    if !reader.is_rejected {
                        self.remove(key);
                    }
                    match interruption(self.caller, &end) {
                        Some(status) => _ = self.interruption.get_or_insert(status),
                        None => self.answers.send(&response).await?,
                    }
                }
                Found::End(End::Failed(status)) => return Err(status),
            }
            break;
        }
        if let Some(reader) = self.readers.get(&key) {
            self.progress.update(key, reader);
        }
        flush(self.answers, &mut data).await
    }
}
