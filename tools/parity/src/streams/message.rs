//! Gives the messages of Watch, LeaseKeepAlive and Observe one form.

use bytes::Bytes;
use cetera_proto::etcdserverpb::watch_request::RequestUnion;
use cetera_proto::{etcdserverpb as pb, v3electionpb};
use prost::{DecodeError, Message as _};

#[derive(Clone, Debug)]
pub(super) enum Request {
    Create(pb::WatchCreateRequest),
    Cancel(i64),
    Progress,
    Renew(i64),
    Observe(String),
}

/// Returns a watcher of the keys under `directory/`.
pub(super) fn watcher(directory: &str) -> pb::WatchCreateRequest {
    let (key, range_end) = (format!("{directory}/").into(), format!("{directory}0").into());
    pb::WatchCreateRequest { key, range_end, ..Default::default() }
}

impl Request {
    pub(super) fn watch(directory: &str, watch_id: i64, start_revision: i64) -> Request {
        Request::Create(pb::WatchCreateRequest { watch_id, start_revision, ..watcher(directory) })
    }

    pub(super) fn method(&self) -> &'static str {
        match self {
            Request::Renew(_) => "/etcdserverpb.Lease/LeaseKeepAlive",
            Request::Observe(_) => "/v3electionpb.Election/Observe",
            _ => "/etcdserverpb.Watch/Watch",
        }
    }

    pub(super) fn encode(&self) -> Vec<u8> {
        let watch = |request| pb::WatchRequest { request_union: Some(request) }.encode_to_vec();
        match self.clone() {
            Request::Create(request) => watch(RequestUnion::CreateRequest(request)),
            Request::Cancel(watch_id) => watch(RequestUnion::CancelRequest(pb::WatchCancelRequest { watch_id })),
            Request::Progress => watch(RequestUnion::ProgressRequest(pb::WatchProgressRequest {})),
            Request::Renew(id) => pb::LeaseKeepAliveRequest { id }.encode_to_vec(),
            Request::Observe(name) => v3electionpb::LeaderRequest { name: name.into() }.encode_to_vec(),
        }
    }

    /// Decodes a response of this request's method.
    pub(super) fn decode(&self, body: Bytes) -> Result<Response, DecodeError> {
        let with = |header: Option<_>| Response { header: header.unwrap_or_default(), ..Response::default() };
        match self {
            Request::Renew(_) => {
                pb::LeaseKeepAliveResponse::decode(body).map(|it| Response { ttl: Some(it.ttl), ..with(it.header) })
            }
            Request::Observe(_) => v3electionpb::LeaderResponse::decode(body)
                .map(|it| Response { events: it.kv.iter().map(|kv| kv.mod_revision).collect(), ..with(it.header) }),
            _ => pb::WatchResponse::decode(body).map(|it| Response {
                watch_id: it.watch_id,
                created: it.created,
                canceled: it.canceled,
                compact_revision: it.compact_revision,
                reason: it.cancel_reason,
                events: it.events.into_iter().map(|event| event.kv.unwrap_or_default().mod_revision).collect(),
                ..with(it.header)
            }),
        }
    }
}

#[derive(Debug, Default)]
pub(super) struct Response {
    pub(super) header: pb::ResponseHeader,
    pub(super) watch_id: i64,
    pub(super) created: bool,
    pub(super) canceled: bool,
    pub(super) compact_revision: i64,
    pub(super) reason: String,
    /// The revision of each event, or of the leader's key.
    pub(super) events: Vec<i64>,
    pub(super) ttl: Option<i64>,
}

impl Response {
    pub(super) fn is_empty(&self) -> bool {
        !self.created && !self.canceled && self.events.is_empty() && self.ttl.is_none()
    }

    /// Describes the response with revisions relative to `base`. For example, `#2 events [1] @1` has the watch ID 2,
    /// and its event and its header have the revision after `base`.
    pub(super) fn describe(&self, base: i64) -> String {
        let events: Vec<_> = self.events.iter().map(|revision| revision - base).collect();
        let words = [
            (self.watch_id != 0).then(|| format!("#{}", self.watch_id)),
            self.created.then(|| "created".to_owned()),
            self.canceled.then(|| "canceled".to_owned()),
            (self.compact_revision != 0).then(|| format!("compacted {}", self.compact_revision - base)),
            (!self.reason.is_empty()).then(|| format!("({})", self.reason)),
            (!events.is_empty()).then(|| format!("events {events:?}")),
            self.ttl.map(|ttl| format!("ttl {ttl}")),
            self.is_empty().then(|| "empty".to_owned()),
            (self.header.revision != 0).then(|| format!("@{}", self.header.revision - base)),
        ];
        words.into_iter().flatten().collect::<Vec<_>>().join(" ")
    }
}
