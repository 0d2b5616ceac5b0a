//! Records a cluster's history through a watch, independently of the archive, and compares snapshots with it.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use cetera_bolt::file::Database;
use cetera_bolt::schema::{Records, Tables};
use cetera_proto::etcdserverpb::{self as pb, watch_request::RequestUnion};
use cetera_proto::mvccpb::{Event, KeyValue, event::EventType};
use cetera_testbed::Client;
use cetera_testbed::calls::Transport as _;
use cetera_testbed::grpc::GrpcTransport;
use cetera_testbed::wait::until;
use prost::Message as _;

/// The live keys at one revision.
pub(crate) type Keys = BTreeMap<Bytes, KeyValue>;

/// Every event since the cluster was bootstrapped, in order.
#[derive(Clone, Default)]
pub(crate) struct History(Arc<Mutex<Vec<Event>>>);

impl History {
    /// Returns the last recorded revision.
    pub(crate) fn revision(&self) -> i64 {
        self.0.lock().unwrap().last().map_or(1, |event| pair(event).mod_revision)
    }

    pub(crate) fn await_revision(&self, revision: i64) {
        until("the watch to catch up", || self.revision() >= revision);
    }

    /// Appends the events of one member until the watch breaks.
    pub(crate) async fn record(&self, address: &str, token: Option<String>) {
        let Ok(transport) = GrpcTransport::connect(address).await else { return };
        let metadata = token.into_iter().map(|token| ("token".to_owned(), token.into())).collect();
        let mut stream = transport.stream("/etcdserverpb.Watch/Watch", metadata);
        let (key, range_end, start_revision) = ("\0".into(), "\0".into(), self.revision() + 1);
        let create = pb::WatchCreateRequest { key, range_end, start_revision, ..Default::default() };
        let request = pb::WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) };
        // If the stream has already ended, the loop does too.
        let _ = stream.send.as_ref().unwrap().send(request.encode_to_vec().into()).await;
        while let Some(Ok(message)) = stream.receive.recv().await {
            let response = pb::WatchResponse::decode(message).unwrap();
            assert_eq!(response.compact_revision, 0, "the load compacts only recorded revisions");
            if response.canceled {
                return;
            }
            self.0.lock().unwrap().extend(response.events);
        }
    }

    pub(crate) fn at(&self, revision: i64) -> Keys {
        assert!(revision <= self.revision(), "revision {revision} was not recorded");
        let mut keys = Keys::new();
        for event in self.0.lock().unwrap().iter().take_while(|event| pair(event).mod_revision <= revision) {
            apply(&mut keys, pair(event).clone(), event.r#type() == EventType::Delete);
        }
        keys
    }

    /// Returns whether `key` was set to `value` at `revision`.
    pub(crate) fn contains(&self, revision: i64, key: &[u8], value: &[u8]) -> bool {
        let events = self.0.lock().unwrap();
        let later = events[events.partition_point(|event| pair(event).mod_revision < revision)..].iter().map(pair);
        later.take_while(|it| it.mod_revision == revision).any(|it| it.key == key && it.value == value)
    }
}

/// The contents of a snapshot file.
pub(crate) struct Snapshot {
    pub(crate) revision: i64,
    pub(crate) keys: Keys,
    pub(crate) tables: Tables,
}

impl Snapshot {
    pub(crate) fn read(path: &str) -> Snapshot {
        Snapshot::parse(&std::fs::read(path).unwrap())
    }

    pub(crate) fn parse(file: &[u8]) -> Snapshot {
        let database = Database::open(file).unwrap();
        let (tables, mut records) = (Tables::read(&database).unwrap(), Records::new(&database).unwrap());
        let (mut revision, mut keys) = (1, Keys::new());
        while let Some(record) = records.next().unwrap() {
            revision = record.revision.main;
            // The record that a revision bump adds has no payload.
            if !record.payload.is_empty() {
                apply(&mut keys, KeyValue::decode(record.payload).unwrap(), record.tombstone);
            }
        }
        Snapshot { revision, keys, tables }
    }
}

/// Reads all keys of a cluster at `revision`, or at the latest one if that is 0.
pub(crate) fn read_keys(client: &Client, revision: i64) -> Keys {
    let request = pb::RangeRequest { key: "\0".into(), range_end: "\0".into(), revision, ..Default::default() };
    let response: pb::RangeResponse = client.call("KV/Range", &request).unwrap();
    response.kvs.into_iter().map(|pair| (pair.key.clone(), pair)).collect()
}

/// Asserts that two sets of keys are equal, and otherwise shows the first key that differs.
#[track_caller]
pub(crate) fn assert_same(found: &Keys, expected: &Keys, context: &str) {
    for key in found.keys().chain(expected.keys()) {
        assert_eq!(found.get(key), expected.get(key), "{context}");
    }
}

fn pair(event: &Event) -> &KeyValue {
    event.kv.as_ref().unwrap()
}

fn apply(keys: &mut Keys, pair: KeyValue, is_delete: bool) {
    if is_delete {
        keys.remove(&pair.key);
    } else {
        keys.insert(pair.key.clone(), pair);
    }
}
