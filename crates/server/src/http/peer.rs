//! Serves etcd's HTTP endpoints on the peer port (P-8 to P-13): members, versions, hashes, and forwarded promotions and
//! lease requests.
//!
//! Handlers may block for up to a request timeout. The transport limits body sizes and adds the server version and
//! cluster ID to every response.

mod join;

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cetera_mvcc::{HashKv, View};
use cetera_net::clock;
use cetera_node::event::{Event, LeaseQuery, Rejection, Renewal, Reply};
use cetera_node::published::Published;
use cetera_proto::etcdserverpb::{
    LeaseKeepAliveRequest, LeaseKeepAliveResponse, LeaseTimeToLiveRequest, LeaseTimeToLiveResponse, ResponseHeader,
};
use cetera_proto::leasepb::{LeaseInternalRequest, LeaseInternalResponse};
use cetera_state::member::{Member, write_member};
use cetera_state::version::KNOWN_FEATURE_LEVEL;
use http::header::{ALLOW, AUTHORIZATION, HeaderName, HeaderValue};
use http::{Method, Request, Response, StatusCode};
use prost::Message as _;

use crate::migration::{self, FINALIZE_PATH, STATUS_PATH};
use crate::node_thread::{NodeHandle, WorkKind};
use crate::overview::{REPORT_TIMEOUT, report_in};
use crate::peer::TRANSPORT_PATHS;
use crate::peer::auto::{JOIN_PATH, REPORT_PATH};
use crate::peer::http::{PeerHttp, PendingResponse, json, text, typed};
use crate::rpc::Settings;
use crate::rpc::promote::{MEMBER_NOT_FOUND, MEMBER_NOT_LEARNER, promote_as_leader};
use crate::rpc::status::{Code, Error, other};
use crate::traffic;
use crate::versions;

/// Includes the time spent queued behind other hashes.
const HASH_WAIT: Duration = Duration::from_secs(60);
/// etcd's `applyTimeout`.
const LEASE_WAIT: Duration = Duration::from_secs(1);

const CLUSTER_ID: HeaderName = HeaderName::from_static("x-etcd-cluster-id");
/// [`cetera_peer::FEATURE_LEVEL_HEADER`].
const FEATURE_LEVEL: HeaderName = HeaderName::from_static("x-cetera-feature-level");
const PROTOBUF: &str = "application/protobuf";

// Error texts that etcd members match on.
const LEASE_NOT_FOUND: &str = "lease not found";
const LEASE_TIMEOUT: &str = "waiting for node to catch up its applied index has timed out";

pub(crate) struct PeerEndpoints {
    node: NodeHandle,
    settings: Arc<Settings>,
    is_auto: bool,
    /// Whether only holders of a peer certificate can reach the port.
    pub(crate) verifies_peers: bool,
}

impl PeerEndpoints {
    pub(crate) fn new(node: NodeHandle, settings: Arc<Settings>, is_auto: bool) -> Self {
        PeerEndpoints { node, settings, is_auto, verifies_peers: false }
    }
}

type Handler = fn(&PeerEndpoints, &Request<Bytes>) -> Response<Bytes>;

const PROMOTE: &str = "/members/promote/";
/// An etcd follower sends one request per renewal, so these two routes must not occupy a thread while they wait.
const RENEW: &str = "/leases";
const TIME_TO_LIVE: &str = "/leases/internal";

/// The other routes of the peer port. Only the port's client certificates protect them.
///
/// Each route has its required method.
const ROUTES: &[(&str, &str, Handler)] = &[
    ("/members", "GET", |peer, _| peer.members()),
    ("/version", "GET", |peer, _| peer.version()),
    ("/members/hashkv", "GET", PeerEndpoints::hash_kv),
    ("/downgrade/enabled", "GET", |peer, _| peer.downgrade_enabled()),
    (PROMOTE, "POST", |peer, request| peer.promote(&request.uri().path()[PROMOTE.len()..])),
    (JOIN_PATH, "POST", |peer, request| {
        typed(StatusCode::OK, PROTOBUF, join::respond(&peer.node, peer.is_auto, request.body()).encode_to_vec())
    }),
    (STATUS_PATH, "GET", |peer, _| peer.migration_status()),
    (FINALIZE_PATH, "POST", |peer, request| peer.finalize(&request.uri().path()[FINALIZE_PATH.len()..])),
    (traffic::PATH, "POST", PeerEndpoints::traffic),
    (traffic::watches::PATH, "POST", PeerEndpoints::watches),
];

pub(super) fn paths() -> impl Iterator<Item = &'static str> {
    ROUTES.iter().map(|(path, ..)| *path).chain([RENEW, TIME_TO_LIVE, REPORT_PATH]).chain(TRANSPORT_PATHS)
}

impl PeerHttp for PeerEndpoints {
    fn respond(&self, request: &Request<Bytes>) -> Response<Bytes> {
        match ROUTES.iter().find(|(pattern, ..)| super::matches(pattern, request.uri().path())) {
            Some((_, method, _)) if request.method().as_str() != *method => not_allowed(Some(method)),
            Some((.., handler)) => handler(self, request),
            None => error(StatusCode::NOT_FOUND, "404 page not found"),
        }
    }

    fn respond_async<'a>(&'a self, request: &'a Request<Bytes>) -> Option<PendingResponse<'a>> {
        match request.uri().path() {
            REPORT_PATH => Some(Box::pin(self.report(request))),
            RENEW => Some(Box::pin(self.renew(request))),
            TIME_TO_LIVE => Some(Box::pin(self.time_to_live(request))),
            _ => None,
        }
    }
}

impl PeerEndpoints {
    fn published(&self) -> Arc<Published> {
        self.node.published()
    }

    async fn report(&self, request: &Request<Bytes>) -> Response<Bytes> {
        if *request.method() != Method::GET {
            return not_allowed(Some("GET"));
        }
        match report_in(&self.node, self.node.request_async(Event::Report, REPORT_TIMEOUT).await) {
            Some(report) => typed(StatusCode::OK, PROTOBUF, report.encode_to_vec()),
            None => error(StatusCode::SERVICE_UNAVAILABLE, Error::Timeout.row().1),
        }
    }

    /// P-8.
    fn members(&self) -> Response<Bytes> {
        json(members_json(&self.published().members))
    }

    /// P-9.
    fn version(&self) -> Response<Bytes> {
        let published = self.published();
        let mut response = json(versions::json(&published));
        response.headers_mut().insert(FEATURE_LEVEL, HeaderValue::from(KNOWN_FEATURE_LEVEL));
        if published.migrating {
            response.headers_mut().insert(cetera_peer::remote::MIGRATING_HEADER, HeaderValue::from_static("true"));
        }
        response
    }

    /// P-11. Never forwards: a member that reaches a non-leader retries by itself.
    fn promote(&self, id: &str) -> Response<Bytes> {
        match parse_id(id) {
            None => error(StatusCode::NOT_FOUND, &format!("member {id} not found in cluster")),
            Some(id) => promoted(promote_as_leader(&self.node, &self.settings, id)),
        }
    }

    fn migration_status(&self) -> Response<Bytes> {
        typed(StatusCode::OK, PROTOBUF, migration::own_status(&self.published()).encode_to_vec())
    }

    fn finalize(&self, members: &str) -> Response<Bytes> {
        let members = members.split(',').map(|id| u64::from_str_radix(id, 16).ok()).collect::<Option<Vec<_>>>();
        match members.map(|members| migration::finalize_as_leader(&self.node, members)) {
            Some(true) => text(StatusCode::OK, ""),
            Some(false) => error(StatusCode::PRECONDITION_FAILED, "the migration was not finalized"),
            None => error(StatusCode::BAD_REQUEST, "invalid member ID"),
        }
    }

    /// The response names keys and users, so with auth on it needs a peer certificate or root's token.
    fn traffic(&self, request: &Request<Bytes>) -> Response<Bytes> {
        let auth = Arc::clone(&self.published().auth);
        let is_root =
            |token: &HeaderValue| self.node.logins().is_root(token.as_bytes(), &auth, clock::now_ms(), clock::unix_ms);
        if auth.is_enabled() && !self.verifies_peers && !request.headers().get(AUTHORIZATION).is_some_and(is_root) {
            return error(StatusCode::FORBIDDEN, Error::PermissionDenied.row().1);
        }
        match request.uri().path()[traffic::PATH.len()..].parse::<u16>() {
            Ok(seconds) => {
                typed(StatusCode::OK, PROTOBUF, traffic::own_report(&self.node, seconds.into()).encode_to_vec())
            }
            Err(_) => error(StatusCode::BAD_REQUEST, "invalid period"),
        }
    }

    fn watches(&self, request: &Request<Bytes>) -> Response<Bytes> {
        let exceeds = &request.uri().path()[traffic::watches::PATH.len()..] == "true";
        match self.node.usage().report_watches(&self.published(), exceeds, clock::now_ms()) {
            Some(report) => typed(StatusCode::OK, PROTOBUF, report.encode_to_vec()),
            None => error(StatusCode::GONE, "this member does not serve watches"),
        }
    }

    /// P-12.
    fn hash_kv(&self, request: &Request<Bytes>) -> Response<Bytes> {
        let published = self.published();
        let cluster_id = published.cluster_id;
        let expected = request.headers().get(CLUSTER_ID).map_or(&b""[..], HeaderValue::as_bytes);
        if !expected.is_empty() && expected != format!("{cluster_id:x}").as_bytes() {
            return error(StatusCode::PRECONDITION_FAILED, "cluster ID mismatch");
        }
        // etcd would raise the CORRUPT alarm and stop all writes, or refuse to start, because of a member that no longer
        // serves. It skips a member that returns an error.
        if published.migrating && published.withholds_state() {
            return error(StatusCode::SERVICE_UNAVAILABLE, "this member does not serve its state");
        }
        let Some(revision) = revision_of(request.body()) else {
            return error(StatusCode::BAD_REQUEST, "error unmarshalling request");
        };
        let is_migrating = published.migrating;
        drop(published);
        let work = Box::new(move |view: &View| {
            if is_migrating && migration::is_hash_unreliable(view, revision) {
                return Err(other(Code::Unavailable, "the hash of a revision without keys is not comparable"));
            }
            // After a compaction at 0, etcd's corruption check asks for revision 0 and expects that compaction's hash.
            let recorded = view.compaction_hash(revision).filter(|_| is_migrating);
            let found = recorded.map_or_else(|| view.hash_kv(revision), Ok)?;
            Ok((view.revision(), vec![hash_json(view, found)]))
        });
        match self.node.run_job_blocking(WorkKind::Hash, work, HASH_WAIT) {
            Some(Ok((_, found))) => json(found.concat()),
            Some(Err(status)) => {
                let text = status.message.strip_prefix("etcdserver: ").unwrap_or(&status.message);
                error(StatusCode::BAD_REQUEST, text)
            }
            None => error(StatusCode::INTERNAL_SERVER_ERROR, Error::Timeout.row().1),
        }
    }

    /// P-13.
    fn downgrade_enabled(&self) -> Response<Bytes> {
        let timeout = Duration::from_millis(self.settings.request_timeout_ms());
        let reply = self.node.request(|ticket| Event::Read(vec![ticket]), timeout);
        let published = self.published();
        match reply {
            Some(Reply::Read) => typed(StatusCode::OK, "text/plain", published.downgrade_target.is_some().to_string()),
            other => {
                let reason = reply_error(other).row().1;
                error(StatusCode::INTERNAL_SERVER_ERROR, &format!("failed linearized read: {reason}"))
            }
        }
    }

    /// P-10.
    async fn renew(&self, request: &Request<Bytes>) -> Response<Bytes> {
        let lease = match self.lease_request(request, |body| LeaseKeepAliveRequest::decode(body).map(|r| r.id).ok()) {
            Ok(lease) => lease,
            Err(response) => return *response,
        };
        match self.node.request_async(|ticket| Event::Renew(vec![Renewal { ticket, lease }]), LEASE_WAIT).await {
            Some(Reply::Renewed { ttl: 0 }) => error(StatusCode::NOT_FOUND, LEASE_NOT_FOUND),
            Some(Reply::Renewed { ttl }) => {
                typed(StatusCode::OK, PROTOBUF, LeaseKeepAliveResponse { header: None, id: lease, ttl }.encode_to_vec())
            }
            None => error(StatusCode::REQUEST_TIMEOUT, LEASE_TIMEOUT),
            other => error(StatusCode::BAD_REQUEST, reply_error(other).row().1),
        }
    }

    /// P-10.
    async fn time_to_live(&self, request: &Request<Bytes>) -> Response<Bytes> {
        let read = |body| Some(LeaseInternalRequest::decode(body).ok()?.lease_time_to_live_request.unwrap_or_default());
        let LeaseTimeToLiveRequest { id: lease, keys } = match self.lease_request(request, read) {
            Ok(decoded) => decoded,
            Err(response) => return *response,
        };
        let query = LeaseQuery::TimeToLive { lease, keys };
        match self.node.request_async(|ticket| Event::Lease(ticket, query), LEASE_WAIT).await {
            Some(Reply::TimeToLive { ttl: -1, .. }) => error(StatusCode::NOT_FOUND, LEASE_NOT_FOUND),
            Some(Reply::TimeToLive { ttl, granted: granted_ttl, keys }) => {
                let header = Some(ResponseHeader::default());
                let found = LeaseTimeToLiveResponse { header, id: lease, ttl, granted_ttl, keys };
                let response = LeaseInternalResponse { lease_time_to_live_response: Some(found) };
                typed(StatusCode::OK, PROTOBUF, response.encode_to_vec())
            }
            None => error(StatusCode::REQUEST_TIMEOUT, LEASE_TIMEOUT),
            other => error(StatusCode::INTERNAL_SERVER_ERROR, reply_error(other).row().1),
        }
    }

    /// Decodes a lease request and checks that this member is the leader.
    fn lease_request<T>(
        &self,
        request: &Request<Bytes>,
        decode: impl FnOnce(Bytes) -> Option<T>,
    ) -> Result<T, Box<Response<Bytes>>> {
        if *request.method() != Method::POST {
            return Err(Box::new(not_allowed(None)));
        }
        let decoded = decode(request.body().clone())
            .ok_or_else(|| Box::new(error(StatusCode::BAD_REQUEST, "error unmarshalling request")))?;
        let published = self.published();
        // Otherwise the node would forward the request, possibly back to its sender.
        if published.leader != published.member_id {
            return Err(Box::new(error(StatusCode::BAD_REQUEST, Error::NotPrimaryLessor.row().1)));
        }
        Ok(decoded)
    }
}

/// etcd members distinguish these errors by status code and text.
fn promoted(result: Result<Arc<Vec<Member>>, Error>) -> Response<Bytes> {
    match result {
        Ok(members) => json(members_json(&members)),
        Err(Error::MemberNotFound) => error(StatusCode::NOT_FOUND, MEMBER_NOT_FOUND),
        Err(Error::MemberNotLearner) => error(StatusCode::PRECONDITION_FAILED, MEMBER_NOT_LEARNER),
        Err(Error::LearnerNotReady) => error(StatusCode::PRECONDITION_FAILED, Error::LearnerNotReady.row().1),
        Err(_) => {
            let mut response = json(r#"{"message":"Internal Server Error"}"#);
            *response.status_mut() = StatusCode::INTERNAL_SERVER_ERROR;
            response
        }
    }
}

/// Parses a decimal ID as Go does, rejecting a sign.
fn parse_id(text: &str) -> Option<u64> {
    if text.bytes().all(|b| b.is_ascii_digit()) { text.parse().ok() } else { None }
}

/// Encodes members as Go's JSON encoder does, with a trailing newline.
fn members_json(members: &[Member]) -> Bytes {
    let members: Vec<Vec<u8>> = members.iter().map(write_member).collect();
    [&b"["[..], &members.join(&b','), b"]\n"].concat().into()
}

/// Parses a JSON `HashKVRequest`. A missing revision means the current one.
fn revision_of(body: &[u8]) -> Option<i64> {
    let value: serde_json::Value = serde_json::from_slice(body).ok()?;
    match value.as_object()?.get("revision") {
        None | Some(serde_json::Value::Null) => Some(0),
        Some(number) => number.as_i64(),
    }
}

/// Encodes a `HashKVResponse` as Go does, omitting zero fields.
fn hash_json(view: &View, found: HashKv) -> Bytes {
    let mut out = format!("{{\"header\":{{\"revision\":{}}}", view.revision());
    for (name, value) in [
        ("hash", i64::from(found.hash)),
        ("compact_revision", found.compact_revision),
        ("hash_revision", found.hash_revision),
    ] {
        if value != 0 {
            out.push_str(&format!(",\"{name}\":{value}"));
        }
    }
    out.push('}');
    out.into()
}

fn reply_error(reply: Option<Reply>) -> Error {
    match reply {
        Some(Reply::Rejected(rejection)) => rejection.into(),
        _ => Rejection::Stopped.into(),
    }
}

/// Matches Go's `http.Error`.
fn error(status: StatusCode, line: &str) -> Response<Bytes> {
    text(status, format!("{line}\n"))
}

fn not_allowed(allow: Option<&'static str>) -> Response<Bytes> {
    let mut response = error(StatusCode::METHOD_NOT_ALLOWED, "Method Not Allowed");
    if let Some(allow) = allow {
        response.headers_mut().insert(ALLOW, HeaderValue::from_static(allow));
    }
    response
}

#[cfg(test)]
mod tests;
