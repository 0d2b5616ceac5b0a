//! Defines watch responses and events.

use super::EventType;
use crate::KeyValue;
use crate::message::{Around, answers, around};
use crate::pb::{etcdserverpb, mvccpb};
use cetera_etcd::raw::proto;

answers! {
    /// A batch of events, or a notification about the watch itself.
    WatchResponse(etcdserverpb::WatchResponse);
}
around! {
    /// A change to a key.
    Event(mvccpb::Event);
}

impl WatchResponse {
    /// Returns the watch ID, or -1 if the response applies to the whole stream or to a rejected watch.
    pub const fn watch_id(&self) -> i64 {
        self.0.watch_id
    }
    /// Returns true for the response to a create request. If [`WatchResponse::canceled`] is also true, the watch was
    /// rejected.
    pub const fn created(&self) -> bool {
        self.0.created
    }
    /// Returns true if the watch has ended.
    pub const fn canceled(&self) -> bool {
        self.0.canceled
    }
    /// Returns the oldest revision that can be watched if the requested one was compacted, or 0 otherwise.
    pub const fn compact_revision(&self) -> i64 {
        self.0.compact_revision
    }
    /// Returns the reason that the watch ended.
    pub fn cancel_reason(&self) -> &str {
        &self.0.cancel_reason
    }
    /// Returns the events in order.
    pub fn events(&self) -> &[Event] {
        Event::all(&self.0.events)
    }
}

impl Event {
    /// Returns whether the key was written or deleted.
    pub fn event_type(&self) -> EventType {
        self.0.r#type()
    }
    /// Returns the key-value pair after the change.
    pub fn kv(&self) -> Option<&KeyValue> {
        self.0.kv.as_ref().map(KeyValue::one)
    }
    /// Returns the key-value pair before the change, if it was requested.
    pub fn prev_kv(&self) -> Option<&KeyValue> {
        self.0.prev_kv.as_ref().map(KeyValue::one)
    }
}

/// Converts a response from the underlying client and assigns it `watch_id`.
pub(super) fn response(answer: proto::etcdserverpb::WatchResponse, watch_id: i64) -> etcdserverpb::WatchResponse {
    let events = answer.events.into_iter().map(|event| mvccpb::Event {
        r#type: event.r#type,
        kv: event.kv.map(key_value),
        prev_kv: event.prev_kv.map(key_value),
    });
    etcdserverpb::WatchResponse {
        header: answer.header.map(|h| etcdserverpb::ResponseHeader {
            cluster_id: h.cluster_id,
            member_id: h.member_id,
            revision: h.revision,
            raft_term: h.raft_term,
        }),
        watch_id,
        created: answer.created,
        canceled: answer.canceled,
        compact_revision: answer.compact_revision,
        cancel_reason: answer.cancel_reason,
        fragment: answer.fragment,
        events: events.collect(),
    }
}

fn key_value(kv: proto::mvccpb::KeyValue) -> mvccpb::KeyValue {
    mvccpb::KeyValue {
        key: kv.key.into(),
        create_revision: kv.create_revision,
        mod_revision: kv.mod_revision,
        version: kv.version,
        value: kv.value.into(),
        lease: kv.lease,
    }
}
