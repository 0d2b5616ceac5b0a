//! Tests the hub against individual contract rows, and against a naive model under random load.

mod follow_up;
mod large;
mod loads;
mod model;
mod previous;
mod rows;

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use cetera_mvcc::{EventRec, Store, WriteTxn};
use cetera_node::event::EventBatch;
use cetera_proto::etcdserverpb::WatchResponse;
use cetera_storage::revlog::{RevLog, RevLogOptions};
use cetera_storage::vfs::{MemoryVfs, Vfs};
use prost::Message as _;

use super::{Create, Failure, Hub, HubOptions, Origin, Part, Sink, StreamKey};

const ORIGIN: Origin = Origin { cluster_id: 11, member_id: 12, term: 3 };

/// The responses that clients have received.
#[derive(Default)]
struct Received {
    streams: BTreeMap<StreamKey, Vec<WatchResponse>>,
    broken: Vec<StreamKey>,
    failures: Vec<String>,
    /// The pieces of incomplete messages.
    partial: BTreeMap<StreamKey, Vec<u8>>,
    /// Every complete message, in order.
    messages: Vec<Vec<u8>>,
    parts: usize,
    /// The size of the largest part or whole message.
    largest: usize,
}

impl Sink for Received {
    fn response(&mut self, stream: StreamKey, head: &[u8], events: &Bytes) {
        assert!(!self.partial.contains_key(&stream), "a response inside another");
        self.largest = self.largest.max(head.len() + events.len());
        self.complete(stream, [head, events].concat());
    }

    fn part(&mut self, stream: StreamKey, part: Part) {
        self.parts += 1;
        self.largest = self.largest.max(part.data.len());
        let mut message = self.partial.remove(&stream).unwrap_or_default();
        assert_eq!(message.len(), part.offset);
        message.extend_from_slice(&part.data);
        if part.is_last() { self.complete(stream, message) } else { _ = self.partial.insert(stream, message) }
    }

    fn broken(&mut self, stream: StreamKey, failure: &Failure) {
        self.partial.remove(&stream);
        self.broken.push(stream);
        self.failures.push(format!("{failure:?}"));
    }
}

impl Received {
    fn complete(&mut self, stream: StreamKey, message: Vec<u8>) {
        self.streams.entry(stream).or_default().push(WatchResponse::decode(&message[..]).expect("responses decode"));
        self.messages.push(message);
    }
}

/// A store and its hub.
struct World {
    vfs: MemoryVfs,
    store: Store,
    hub: Hub,
    received: Received,
    /// Changes not yet delivered to the hub.
    waiting: Vec<EventRec>,
    applied_index: u64,
}

impl World {
    fn new(options: HubOptions) -> World {
        let vfs = MemoryVfs::new();
        let disk: Arc<dyn Vfs> = Arc::new(vfs.clone());
        let log = RevLog::create(disk, Path::new("log"), RevLogOptions { segment_bytes: 2 << 10 });
        let mut store = Store::create(log.expect("an empty disk"));
        let hub = Hub::new(options, store.view().expect("a good disk"), ORIGIN);
        World { vfs, store, hub, received: Received::default(), waiting: Vec::new(), applied_index: 0 }
    }

    /// Commits a transaction without delivering it to the hub.
    fn write(&mut self, f: impl FnOnce(&mut WriteTxn<'_>)) {
        let mut txn = self.store.begin();
        f(&mut txn);
        txn.commit(&mut self.waiting);
        self.applied_index += 1;
    }

    fn publish(&mut self) {
        let view = self.store.view().expect("a good disk");
        self.hub.begin_turn(&view, self.applied_index, ORIGIN);
    }

    /// Takes the undelivered changes as a batch.
    fn batch(&mut self) -> Arc<EventBatch> {
        let events = std::mem::take(&mut self.waiting);
        Arc::new(EventBatch { events, revision: self.store.revision(), applied_index: self.applied_index })
    }

    fn deliver(&mut self, batch: &Arc<EventBatch>) {
        let state = |world: &World| (world.received.messages.len(), world.received.parts, world.hub.stats());
        let is_contiguous = batch.events.first().is_some_and(|event| event.revision.main <= self.hub.head());
        let ignored = (is_contiguous && !self.hub.interest().includes(batch)).then(|| state(self));
        self.hub.deliver(batch, &mut self.received);
        assert!(ignored.is_none_or(|before| before == state(self)), "a batch outside the interest had an effect");
    }

    /// Publishes the view and delivers the pending changes.
    fn notify(&mut self) {
        self.publish();
        let batch = self.batch();
        self.deliver(&batch);
    }

    fn put(&mut self, key: &str, value: &str) {
        self.write(|txn| _ = txn.put(key.as_bytes(), value.as_bytes(), 0));
        self.notify();
    }

    fn delete(&mut self, key: &str, end: &str) {
        self.write(|txn| _ = txn.delete_range(key.as_bytes(), end.as_bytes(), &mut |_, _| {}));
        self.notify();
    }

    fn compact(&mut self, revision: i64) {
        self.store.compact(revision).expect("a revision to compact at");
        while self.store.compaction_step(100).expect("a good disk") {}
        self.publish();
    }

    fn create(&mut self, stream: StreamKey, create: Create) {
        self.hub.create(stream, create, &mut self.received);
    }

    /// Runs turns until no work remains, with clients that read every part. Returns the number of turns.
    fn settle(&mut self) -> usize {
        self.run(true)
    }

    fn run(&mut self, reads_parts: bool) -> usize {
        for turns in 0..100_000 {
            for stream in self.received.partial.keys().filter(|_| reads_parts) {
                self.hub.drained(*stream);
            }
            if !self.hub.pending() {
                return turns;
            }
            self.publish();
            self.hub.turn(&mut self.received);
        }
        panic!("the hub does not come to rest");
    }

    fn take(&mut self, stream: StreamKey) -> Vec<WatchResponse> {
        self.received.streams.remove(&stream).unwrap_or_default()
    }
}

fn on(key: &str) -> Create {
    Create { key: Bytes::copy_from_slice(key.as_bytes()), ..Create::default() }
}

fn over(key: &str, end: &str) -> Create {
    Create { range_end: Bytes::copy_from_slice(end.as_bytes()), ..on(key) }
}

/// Formats a response as one line.
fn line(response: &WatchResponse) -> String {
    let mut line = format!("{}@{}", response.watch_id, response.header.as_ref().map_or(-1, |header| header.revision));
    if response.created {
        line.push_str(" created");
    }
    if response.canceled {
        line.push_str(" canceled");
    }
    if response.compact_revision != 0 {
        line.push_str(&format!(" compact={}", response.compact_revision));
    }
    if !response.cancel_reason.is_empty() {
        line.push_str(&format!(" {}", response.cancel_reason));
    }
    if response.fragment {
        line.push_str(" fragment");
    }
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    for event in &response.events {
        let kv = event.kv.as_ref().expect("events have a pair");
        let key = text(&kv.key);
        match event.r#type {
            0 => line.push_str(&format!(" {key}={}:{}", text(&kv.value), kv.mod_revision)),
            _ => line.push_str(&format!(" -{key}:{}", kv.mod_revision)),
        }
        if let Some(previous) = &event.prev_kv {
            line.push_str(&format!("({}:{})", text(&previous.value), previous.mod_revision));
        }
    }
    line
}

fn lines(responses: &[WatchResponse]) -> Vec<String> {
    responses.iter().map(line).collect()
}

#[test]
fn the_interest_covers_watched_keys_and_pending_progress_requests() {
    let mut world = World::new(HubOptions::default());
    let stream = world.hub.open();
    world.create(stream, on("a"));
    world.create(stream, over("m", "p"));
    for (key, is_included) in [("a", true), ("b", false), ("n", true), ("p", false)] {
        world.write(|txn| _ = txn.put(key.as_bytes(), b"", 0));
        world.publish();
        let batch = world.batch();
        assert_eq!(world.hub.interest().includes(&batch), is_included, "{key}");
        world.hub.progress(stream, &mut world.received);
        assert!(world.hub.interest().includes(&batch), "the response waits for {key}");
        world.deliver(&batch);
    }
    let replaced = world.batch();
    assert!(world.hub.interest().includes(&replaced));
}
