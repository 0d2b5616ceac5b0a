//! Serves one client's Watch stream from shared upstream watches.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use cetera_etcd::raw::proto::etcdserverpb::watch_create_request::FilterType;
use cetera_etcd::raw::proto::etcdserverpb::watch_request::RequestUnion;
use cetera_etcd::raw::proto::etcdserverpb::{ResponseHeader, WatchCreateRequest, WatchRequest, WatchResponse};
use cetera_etcd::raw::proto::mvccpb::Event;
use cetera_etcd::raw::proto::mvccpb::event::EventType;
use cetera_etcd::raw::{Namespace, Status};
use tokio::sync::mpsc;

use super::share::{End, Found, Place, WatchId, last_revision};
use super::{Range, Shares};
use crate::grpc::caller::Caller;
use crate::grpc::message::{Answers, Requests};
use crate::grpc::namespace::leave_kv;

/// The ID in stream-wide responses and failed creations (`clientv3.InvalidWatchID`).
const NO_ID: WatchId = -1;

/// Serves the stream until the client disconnects or an upstream watch fails.
pub(in crate::grpc) async fn serve(
    caller: Arc<Caller>,
    namespace: Namespace,
    mut requests: Requests,
    answers: Answers,
) {
    let (ready, mut told) = mpsc::unbounded_channel();
    let mut stream = Stream {
        shares: &caller.watches,
        namespace,
        answers: &answers,
        ready,
        watches: BTreeMap::new(),
        creating: VecDeque::new(),
        next_id: 0,
        wants_progress: false,
    };
    let mut is_finished = false;
    let end = loop {
        let done = tokio::select! {
            request = requests.next::<WatchRequest>(), if !is_finished => match request {
                Ok(Some(request)) => stream.take(request).await,
                // Events continue after a half-close.
                Ok(None) => { is_finished = true; Ok(()) }
                Err(status) => Err(Ended::Failed(status)),
            },
            Some(id) = told.recv() => stream.advance(id).await,
            () = answers.gone() => Err(Ended::Gone),
        };
        match done {
            Ok(()) => {}
            Err(Ended::Gone) => break None,
            Err(Ended::Failed(status)) => break Some(status),
        }
    };
    drop(stream);
    if let Some(status) = end {
        answers.end(Err(status)).await;
    }
}

enum Ended {
    Gone,
    Failed(Status),
}

struct Stream<'a> {
    shares: &'a Shares,
    namespace: Namespace,
    answers: &'a Answers,
    /// Receives the IDs of watches that have news.
    ready: mpsc::UnboundedSender<WatchId>,
    watches: BTreeMap<WatchId, Watch>,
    /// Pending creations. Clients match `created` responses to requests by order.
    creating: VecDeque<WatchId>,
    next_id: WatchId,
    wants_progress: bool,
}

struct Watch {
    range: Range,
    place: Place,
    is_created: bool,
    /// The revision of the next event; 0 until the watch is created.
    next: i64,
    filters: Vec<i32>,
    prev_kv: bool,
    progress_notify: bool,
    /// The pending progress request is waiting for this watch.
    owes_progress: bool,
    header: ResponseHeader,
}

impl Drop for Stream<'_> {
    fn drop(&mut self) {
        std::mem::take(&mut self.watches).into_values().for_each(|watch| self.forget(watch));
    }
}

impl Stream<'_> {
    async fn take(&mut self, request: WatchRequest) -> Result<(), Ended> {
        match request.request_union {
            Some(RequestUnion::CreateRequest(create)) => self.create(create).await,
            Some(RequestUnion::CancelRequest(cancel)) => self.cancel(cancel.watch_id).await,
            Some(RequestUnion::ProgressRequest(_)) => {
                for watch in self.watches.values_mut().filter(|watch| watch.is_created) {
                    self.wants_progress = true;
                    watch.owes_progress = true;
                    watch.place.share.ask_progress();
                }
                Ok(())
            }
            None => Ok(()),
        }
    }

    async fn send(&self, answer: WatchResponse) -> Result<(), Ended> {
        self.answers.send(&answer).await.map_err(|_| Ended::Gone)
    }

    async fn create(&mut self, mut create: WatchCreateRequest) -> Result<(), Ended> {
        if create.key.is_empty() {
            // Members do the same.
            create.key = vec![0].into();
        }
        let entered = self.namespace.prefix_range(&mut create.key, &mut create.range_end);
        let is_taken = create.watch_id != 0 && self.watches.contains_key(&create.watch_id);
        let refused = match entered {
            Err(error) => Some(error.to_string()),
            Ok(()) if is_taken => Some("mvcc: duplicate watch ID provided on the WatchStream".to_string()),
            Ok(()) => None,
        };
        if let Some(cancel_reason) = refused {
            let header = Some(ResponseHeader::default());
            let answer = WatchResponse {
                header,
                watch_id: NO_ID,
                created: true,
                canceled: true,
                cancel_reason,
                ..Default::default()
            };
            return self.send(answer).await;
        }
        let id = if create.watch_id == 0 { self.free_id() } else { create.watch_id };
        let range = Range { key: create.key, end: create.range_end };
        let place = self.shares.begin(&range, create.start_revision, &self.ready, id);
        let watch = Watch {
            range,
            place,
            is_created: false,
            next: 0,
            filters: create.filters,
            prev_kv: create.prev_kv,
            progress_notify: create.progress_notify,
            owes_progress: false,
            header: ResponseHeader::default(),
        };
        self.watches.insert(id, watch);
        self.creating.push_back(id);
        Ok(())
    }

    fn free_id(&mut self) -> WatchId {
        while self.watches.contains_key(&self.next_id) {
            self.next_id += 1;
        }
        self.next_id += 1;
        self.next_id - 1
    }

    async fn cancel(&mut self, id: WatchId) -> Result<(), Ended> {
        let Some(watch) = self.watches.remove(&id) else { return Ok(()) };
        self.creating.retain(|creating| *creating != id);
        let header = Some(watch.header);
        self.forget(watch);
        self.send(WatchResponse { header, watch_id: id, canceled: true, ..Default::default() }).await?;
        self.finish_creations().await?;
        self.tell_progress().await
    }

    fn forget(&self, watch: Watch) {
        let Watch { range, place, .. } = watch;
        drop(place);
        self.shares.tidy(&range);
    }

    async fn advance(&mut self, id: WatchId) -> Result<(), Ended> {
        self.finish_creations().await?;
        self.pass_on(id).await
    }

    /// Reports completed creations in request order.
    async fn finish_creations(&mut self) -> Result<(), Ended> {
        while let Some(&oldest) = self.creating.front() {
            if !self.finish_creation(oldest).await? {
                break;
            }
            self.creating.pop_front();
            self.pass_on(oldest).await?;
        }
        Ok(())
    }

    /// Sends the result of a creation. Returns false if it is still pending.
    async fn finish_creation(&mut self, id: WatchId) -> Result<bool, Ended> {
        let Some(watch) = self.watches.get_mut(&id) else { return Ok(true) };
        if let Some(header) = watch.place.share.header() {
            watch.is_created = true;
            watch.next = watch.place.share.began();
            watch.header = header;
            self.settle(id);
            self.send(WatchResponse { header: Some(header), watch_id: id, created: true, ..Default::default() })
                .await?;
            return Ok(true);
        }
        match watch.place.take() {
            Found::End(End::Canceled(answer)) => {
                self.drop_watch(id);
                self.send(WatchResponse { watch_id: NO_ID, created: true, ..(*answer).clone() }).await?;
                Ok(true)
            }
            Found::End(End::Failed(status)) => Err(Ended::Failed(status)),
            _ => Ok(false),
        }
    }

    fn drop_watch(&mut self, id: WatchId) {
        if let Some(watch) = self.watches.remove(&id) {
            self.forget(watch);
        }
    }

    /// Moves a caught-up watch to a shared one, if possible.
    fn settle(&mut self, id: WatchId) {
        let Some(watch) = self.watches.remove(&id) else { return };
        let place = self.shares.settle(&watch.range, watch.place, watch.next, &self.ready, id);
        self.watches.insert(id, Watch { place, ..watch });
    }

    /// Sends a watch's buffered responses.
    async fn pass_on(&mut self, id: WatchId) -> Result<(), Ended> {
        loop {
            let Some(watch) = self.watches.get_mut(&id).filter(|watch| watch.is_created) else { return Ok(()) };
            match watch.place.take() {
                Found::Answer(answer) => {
                    let answer = watch.read(id, &answer, &self.namespace);
                    if let Some(answer) = answer {
                        self.send(answer).await?;
                    }
                    self.tell_progress().await?;
                }
                Found::Nothing => {
                    self.settle(id);
                    return Ok(());
                }
                Found::Lost => {
                    let place = self.shares.begin(&watch.range, watch.next, &self.ready, id);
                    watch.place = place;
                    return Ok(());
                }
                Found::End(End::Canceled(answer)) => {
                    self.drop_watch(id);
                    return self.send(WatchResponse { watch_id: id, created: false, ..(*answer).clone() }).await;
                }
                Found::End(End::Failed(status)) => return Err(Ended::Failed(status)),
            }
        }
    }

    /// Responds to a progress request once every watch has reported.
    async fn tell_progress(&mut self) -> Result<(), Ended> {
        if !self.wants_progress || self.watches.values().any(|watch| watch.owes_progress) {
            return Ok(());
        }
        let Some(last) = self.watches.values().min_by_key(|watch| watch.next) else { return Ok(()) };
        self.wants_progress = false;
        let header = Some(ResponseHeader { revision: last.next - 1, ..last.header });
        self.send(WatchResponse { header, watch_id: NO_ID, ..Default::default() }).await
    }
}

impl Watch {
    /// Filters an upstream response for this client.
    fn read(&mut self, id: WatchId, answer: &WatchResponse, namespace: &Namespace) -> Option<WatchResponse> {
        let header = answer.header.unwrap_or_default();
        let next = last_revision(answer).unwrap_or(header.revision) + 1;
        let first = self.next;
        self.next = first.max(next);
        self.header = header;
        if answer.events.is_empty() {
            self.owes_progress = false;
            return (self.progress_notify && next >= first).then(|| WatchResponse { watch_id: id, ..answer.clone() });
        }
        let events: Vec<Event> = answer.events.iter().filter_map(|event| self.event(event, first, namespace)).collect();
        (!events.is_empty()).then(|| WatchResponse {
            watch_id: id,
            events,
            header: answer.header,
            ..Default::default()
        })
    }

    fn event(&self, event: &Event, first: i64, namespace: &Namespace) -> Option<Event> {
        let kind = if event.r#type() == EventType::Put { FilterType::Noput } else { FilterType::Nodelete };
        let kv = event.kv.as_ref().filter(|kv| kv.mod_revision >= first && !self.filters.contains(&(kind as i32)))?;
        let mut kv = kv.clone();
        let mut prev_kv = event.prev_kv.clone().filter(|_| self.prev_kv);
        for kv in [Some(&mut kv), prev_kv.as_mut()].into_iter().flatten() {
            leave_kv(namespace, kv);
        }
        Some(Event { r#type: event.r#type, kv: Some(kv), prev_kv })
    }
}
