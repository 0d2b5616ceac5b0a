//! Summarizes a request for the audit log and the slow-request log.
//!
//! Invariant: a summary contains keys, names and IDs, but never a value or a password.

use bytes::Bytes;
use cetera_formats::redact_value;
use cetera_proto::authpb::permission::Type as PermissionType;
use cetera_proto::etcdserverpb::alarm_request::AlarmAction;
use cetera_proto::etcdserverpb::downgrade_request::DowngradeAction;
use cetera_proto::etcdserverpb::request_op::Request as Op;
use cetera_proto::etcdserverpb::{self as pb, AlarmType, RequestOp};
use cetera_proto::services::{Method, MethodId};
use cetera_proto::{ceterapb, v3electionpb, v3lockpb};
use prost::{DecodeError, Message};

use crate::raw::{self, RawTxn};

/// Stands for a name that no user has, which may be a password in the wrong place.
pub const UNKNOWN_USER: &str = "<unknown user>";
/// The length of a key or a name in an abridged summary.
const ABRIDGED_BYTES: usize = 512;
/// Requests up to this length are retained unmodified.
const SHORT_BYTES: usize = 256;

#[derive(Clone, Debug, Eq, PartialEq)]
pub struct KeyOp {
    /// `read`, `put` or `delete`, or `grant` or `revoke` for a role's permissions.
    pub verb: &'static str,
    /// The key, as sent.
    pub key: Bytes,
    /// The range end, as sent. Empty for a single key.
    pub range_end: Bytes,
    /// In a transaction, whether the operation is in the success branch or the failure branch.
    pub if_succeeded: Option<bool>,
    /// The lease that a put attaches its key to, or 0.
    pub lease: i64,
}

#[derive(Clone, Debug, Default, Eq, PartialEq)]
pub struct RequestSummary {
    /// Keys and ranges, in request order.
    pub keys: Vec<KeyOp>,
    /// Other identifying fields, as name-value pairs.
    pub fields: Vec<(&'static str, String)>,
    /// The number of operations after those in `keys`.
    pub omitted_keys: usize,
    /// Whether a key or a field was shortened.
    pub is_abridged: bool,
}

impl RequestSummary {
    /// Returns whether every key operation is a read. Intended for transactions.
    pub fn is_read_only(&self) -> bool {
        self.keys.iter().all(|keys| keys.verb == "read")
    }

    pub fn keys(mut self, verb: &'static str, key: Bytes, range_end: Bytes) -> Self {
        let (key, range_end) = (Bytes::copy_from_slice(&key), Bytes::copy_from_slice(&range_end));
        self.keys.push(KeyOp { verb, key, range_end, if_succeeded: None, lease: 0 });
        self
    }

    fn field(mut self, name: &'static str, value: impl ToString) -> Self {
        self.fields.push((name, value.to_string()));
        self
    }

    /// Adds a lease or member ID in hexadecimal, as etcd's tools print it.
    fn id(self, name: &'static str, id: u64) -> Self {
        self.field(name, format_args!("{id:x}"))
    }

    /// Adds a lease, unless it is 0.
    pub fn leased(self, lease: i64) -> Self {
        if lease == 0 { self } else { self.id("lease", lease as u64) }
    }

    /// Adds a put or an operation of a transaction. The summary does not record which branch of a nested one ran.
    fn op(&mut self, op: &Op, if_succeeded: Option<bool>) {
        let (verb, key, range_end, lease) = match op {
            Op::RequestRange(range) => ("read", &range.key, &range.range_end[..], 0),
            Op::RequestPut(put) => ("put", &put.key, &[][..], put.lease),
            Op::RequestDeleteRange(delete) => ("delete", &delete.key, &delete.range_end[..], 0),
            Op::RequestTxn(_) => return,
        };
        let (key, range_end) = (Bytes::copy_from_slice(key), Bytes::copy_from_slice(range_end));
        self.keys.push(KeyOp { verb, key, range_end, if_succeeded, lease });
    }

    /// Adds the parts of `other` that this summary lacks.
    pub fn merge(&mut self, mut other: RequestSummary) {
        other.fields.retain(|(name, _)| self.fields.iter().all(|(own, _)| own != name));
        self.keys.append(&mut other.keys);
        self.fields.append(&mut other.fields);
    }

    /// Shortens all keys and names to a fixed length.
    pub fn abridge(&mut self) {
        for key in self.keys.iter_mut().flat_map(|it| [&mut it.key, &mut it.range_end]) {
            if let Some(start) = key.get(..ABRIDGED_BYTES).filter(|start| start.len() < key.len()) {
                (*key, self.is_abridged) = (Bytes::copy_from_slice(start), true);
            }
        }
        for (_, text) in self.fields.iter_mut().filter(|(_, text)| text.len() > ABRIDGED_BYTES) {
            (*text, self.is_abridged) = (abridged(text).to_owned(), true);
        }
    }
}

/// Returns the start of a text, as [`RequestSummary::abridge`] keeps it.
pub fn abridged(text: &str) -> &str {
    &text[..(0..=ABRIDGED_BYTES.min(text.len())).rfind(|end| text.is_char_boundary(*end)).unwrap_or(0)]
}

/// Copies the part of a request that [`summarize`] needs. Values are stripped from long requests, and the copy does not
/// keep the receive buffer alive.
pub fn trim_request(method: &Method, body: &Bytes) -> Box<[u8]> {
    if body.len() <= SHORT_BYTES {
        return Box::from(&body[..]);
    }
    let pruned = match method.id {
        MethodId::Put => pb::PutRequest::decode(body.clone())
            .map(|put| pb::PutRequest { value: Bytes::new(), ..put }.encode_to_vec()),
        MethodId::Txn => Ok(flatten(body.clone()).unwrap_or_default()),
        MethodId::Campaign => v3electionpb::CampaignRequest::decode(body.clone())
            .map(|campaign| v3electionpb::CampaignRequest { value: Bytes::new(), ..campaign }.encode_to_vec()),
        MethodId::Proclaim => v3electionpb::ProclaimRequest::decode(body.clone())
            .map(|proclaim| v3electionpb::ProclaimRequest { value: Bytes::new(), ..proclaim }.encode_to_vec()),
        _ => Ok(body.to_vec()),
    };
    // A malformed request is rejected, so there is nothing to summarize.
    pruned.unwrap_or_default().into()
}

/// Encodes the reads and writes of a transaction as one level, without their values.
fn flatten(txn: Bytes) -> Option<Vec<u8>> {
    let mut flat = Vec::new();
    RawTxn::new(txn).leaves(&mut |is_success, mut op| {
        if let Op::RequestPut(put) = &mut op {
            put.value = Bytes::new();
        }
        prost::encoding::message::encode(if is_success { 2 } else { 3 }, &RequestOp { request: Some(op) }, &mut flat);
    })?;
    Some(flat)
}

/// Returns the summary of a request, which does not keep `body` alive. It is empty if the request cannot be decoded.
pub fn summarize(method: &Method, body: Bytes) -> RequestSummary {
    summarize_within(method, body, usize::MAX)
}

/// Works like [`summarize`], but only counts the operations after the first `keys_max`.
pub fn summarize_within(method: &Method, body: Bytes, keys_max: usize) -> RequestSummary {
    if method.id != MethodId::Txn {
        return read(method.id, body).unwrap_or_default();
    }
    let mut summary = RequestSummary::default();
    let read = RawTxn::new(body).leaves(&mut |is_success, op| match summary.keys.len() < keys_max {
        true => summary.op(&op, Some(is_success)),
        false => summary.omitted_keys += 1,
    });
    read.map(|()| summary).unwrap_or_default()
}

/// Returns the IDs that the server has chosen for a request.
pub fn summarize_response(method: &Method, slices: &[Bytes]) -> RequestSummary {
    let (summary, body) = (RequestSummary::default(), || Bytes::from(slices.concat()));
    let read = match method.id {
        MethodId::LeaseGrant => pb::LeaseGrantResponse::decode(body()).map(|it| summary.leased(it.id)),
        MethodId::MemberAdd => {
            pb::MemberAddResponse::decode(body()).map(|it| summary.id("member", it.member.unwrap_or_default().id))
        }
        _ => Ok(summary),
    };
    read.unwrap_or_default()
}

/// Adds the URLs in field `number`, without their passwords.
fn with_urls(summary: RequestSummary, body: Bytes, number: u32) -> RequestSummary {
    let mut urls = String::new();
    raw::fields(body, |field, url| {
        if field == number {
            urls.extend([",", &redact_value(&String::from_utf8_lossy(&url))]);
        }
        Some(())
    });
    summary.field("peer_urls", urls.get(1..).unwrap_or_default())
}

fn read(method: MethodId, body: Bytes) -> Result<RequestSummary, DecodeError> {
    use MethodId as M;
    let summary = RequestSummary::default();
    Ok(match method {
        M::Range | M::RangeStream => {
            let pb::RangeRequest { key, range_end, .. } = Message::decode(body)?;
            summary.keys("read", key, range_end)
        }
        M::Put => {
            let mut summary = summary;
            summary.op(&Op::RequestPut(Message::decode(body)?), None);
            summary
        }
        M::DeleteRange => {
            let pb::DeleteRangeRequest { key, range_end, .. } = Message::decode(body)?;
            summary.keys("delete", key, range_end)
        }
        M::Watch => match pb::WatchRequest::decode(body)?.request_union {
            Some(pb::watch_request::RequestUnion::CreateRequest(create)) => {
                summary.keys("read", create.key, create.range_end)
            }
            _ => summary,
        },
        M::Compact => summary.field("compacts", pb::CompactionRequest::decode(body)?.revision),
        M::LeaseGrant => {
            let pb::LeaseGrantRequest { ttl, id, .. } = Message::decode(body)?;
            summary.field("ttl", ttl).leased(id)
        }
        M::LeaseRevoke => summary.id("lease", pb::LeaseRevokeRequest::decode(body)?.id as u64),
        M::LeaseTimeToLive => summary.id("lease", pb::LeaseTimeToLiveRequest::decode(body)?.id as u64),
        M::MemberAdd => with_urls(summary, body, 1),
        M::MemberRemove => summary.id("member", pb::MemberRemoveRequest::decode(body)?.id),
        M::MemberPromote => summary.id("member", pb::MemberPromoteRequest::decode(body)?.id),
        // The ID has the same field as in a removal, which skips the list.
        M::MemberUpdate => with_urls(summary.id("member", pb::MemberRemoveRequest::decode(body.clone())?.id), body, 2),
        M::MoveLeader => summary.id("member", pb::MoveLeaderRequest::decode(body)?.target_id),
        M::Alarm => {
            let pb::AlarmRequest { action, member_id, alarm } = Message::decode(body)?;
            let action = AlarmAction::try_from(action).map_or("", |action| action.as_str_name());
            let alarm = AlarmType::try_from(alarm).map_or("", |alarm| alarm.as_str_name());
            summary.field("action", action).field("alarm", alarm).id("member", member_id)
        }
        M::Downgrade => {
            let pb::DowngradeRequest { action, version } = Message::decode(body)?;
            let action = DowngradeAction::try_from(action).map_or("", |action| action.as_str_name());
            summary.field("action", action).field("version", version)
        }
        M::Lock => {
            let v3lockpb::LockRequest { name, lease } = Message::decode(body)?;
            with_name(summary, name).leased(lease)
        }
        M::Unlock => summary.keys("delete", v3lockpb::UnlockRequest::decode(body)?.key, Bytes::new()),
        M::Campaign => {
            let v3electionpb::CampaignRequest { name, lease, .. } = Message::decode(body)?;
            with_name(summary, name).leased(lease)
        }
        M::Leader | M::Observe => with_name(summary, v3electionpb::LeaderRequest::decode(body)?.name),
        M::Proclaim => with_leader(summary, v3electionpb::ProclaimRequest::decode(body)?.leader, "put"),
        M::Resign => with_leader(summary, v3electionpb::ResignRequest::decode(body)?.leader, "delete"),
        M::History => summary.keys("read", ceterapb::HistoryRequest::decode(body)?.key, Bytes::new()),
        M::Children => with_prefix(summary, ceterapb::ChildrenRequest::decode(body)?.prefix),
        M::Changes => with_prefix(summary, ceterapb::ChangesRequest::decode(body)?.prefix),
        M::Folders => with_prefix(summary, ceterapb::FoldersRequest::decode(body)?.prefix),
        M::Search => with_prefix(summary, ceterapb::SearchRequest::decode(body)?.prefix),
        M::LimitSet => with_limit(summary, ceterapb::LimitSetRequest::decode(body)?.limit.unwrap_or_default()),
        M::LimitRemove => {
            let ceterapb::LimitRemoveRequest { prefix, client } = Message::decode(body)?;
            with_limit(summary, ceterapb::Limit { prefix, client, ..Default::default() })
        }
        _ => summarize_auth(summary, method, body)?,
    })
}

/// Adds the name of a lock or an election, which is the prefix of its keys.
fn with_name(summary: RequestSummary, name: Bytes) -> RequestSummary {
    summary.field("name", String::from_utf8_lossy(&name))
}

fn with_leader(summary: RequestSummary, leader: Option<v3electionpb::LeaderKey>, verb: &'static str) -> RequestSummary {
    let leader = leader.unwrap_or_default();
    with_name(summary, leader.name).leased(leader.lease).keys(verb, leader.key, Bytes::new())
}

fn with_prefix(summary: RequestSummary, prefix: Bytes) -> RequestSummary {
    summary.field("prefix", String::from_utf8_lossy(&prefix))
}

fn with_limit(summary: RequestSummary, limit: ceterapb::Limit) -> RequestSummary {
    let ceterapb::Limit { prefix, client, bytes, keys, writes_per_second, reads_per_second, watches, .. } = limit;
    let values = [
        ("max_bytes", bytes),
        ("max_keys", keys),
        ("max_writes_per_second", writes_per_second),
        ("max_reads_per_second", reads_per_second),
        ("max_watches", watches),
    ];
    let summary = if client.is_empty() { with_prefix(summary, prefix) } else { summary.field("client", client) };
    values
        .into_iter()
        .filter(|(_, value)| *value != 0)
        .fold(summary, |summary, (name, value)| summary.field(name, value))
}

fn summarize_auth(summary: RequestSummary, method: MethodId, body: Bytes) -> Result<RequestSummary, DecodeError> {
    use MethodId as M;
    Ok(match method {
        M::Authenticate => summary.field("name", pb::AuthenticateRequest::decode(body)?.name),
        M::UserAdd => summary.field("name", pb::AuthUserAddRequest::decode(body)?.name),
        M::UserGet => summary.field("name", pb::AuthUserGetRequest::decode(body)?.name),
        M::UserDelete => summary.field("name", pb::AuthUserDeleteRequest::decode(body)?.name),
        M::UserChangePassword => summary.field("name", pb::AuthUserChangePasswordRequest::decode(body)?.name),
        M::UserGrantRole => {
            let pb::AuthUserGrantRoleRequest { user, role } = Message::decode(body)?;
            summary.field("name", user).field("role", role)
        }
        M::UserRevokeRole => {
            let pb::AuthUserRevokeRoleRequest { name, role } = Message::decode(body)?;
            summary.field("name", name).field("role", role)
        }
        M::RoleAdd => summary.field("role", pb::AuthRoleAddRequest::decode(body)?.name),
        M::RoleGet => summary.field("role", pb::AuthRoleGetRequest::decode(body)?.role),
        M::RoleDelete => summary.field("role", pb::AuthRoleDeleteRequest::decode(body)?.role),
        M::RoleGrantPermission => {
            let pb::AuthRoleGrantPermissionRequest { name, perm } = Message::decode(body)?;
            let perm = perm.unwrap_or_default();
            let kind = PermissionType::try_from(perm.perm_type).map_or("", |kind| kind.as_str_name());
            summary.field("role", name).field("permission", kind).keys("grant", perm.key, perm.range_end)
        }
        M::RoleRevokePermission => {
            let pb::AuthRoleRevokePermissionRequest { role, key, range_end } = Message::decode(body)?;
            summary.field("role", role).keys("revoke", key, range_end)
        }
        _ => summary,
    })
}

#[cfg(test)]
mod tests {
    use cetera_proto::etcdserverpb::TxnRequest;
    use cetera_proto::services::METHODS;

    use super::*;

    const SECRET: &[u8] = b"nobody may read this";

    fn put(key: &'static str, value: &[u8]) -> pb::PutRequest {
        pb::PutRequest { key: key.into(), value: value.to_vec().into(), ..Default::default() }
    }

    fn op(request: Op) -> RequestOp {
        RequestOp { request: Some(request) }
    }

    fn summary_of(method: MethodId, request: &impl Message) -> RequestSummary {
        let kept = trim_request(method.method(), &request.encode_to_vec().into());
        assert!(kept.len() <= SHORT_BYTES, "{method:?} keeps {} bytes", kept.len());
        summarize(method.method(), Bytes::from(kept))
    }

    #[test]
    fn long_values_are_not_kept() {
        let value = SECRET.repeat(1_000);
        let keys = |keys: &[(&'static str, &'static str, Option<bool>)]| {
            let keys = keys.iter().map(|&(verb, key, if_succeeded)| KeyOp {
                verb,
                key: Bytes::from(key),
                range_end: Bytes::new(),
                if_succeeded,
                lease: 0,
            });
            RequestSummary { keys: keys.collect(), ..RequestSummary::default() }
        };
        assert_eq!(summary_of(MethodId::Put, &put("a", &value)), keys(&[("put", "a", None)]));
        let inner = TxnRequest { failure: vec![op(Op::RequestPut(put("b", &value)))], ..Default::default() };
        let compare = pb::Compare {
            target_union: Some(pb::compare::TargetUnion::Value(value.clone().into())),
            ..Default::default()
        };
        let txn = TxnRequest {
            compare: vec![compare],
            success: vec![op(Op::RequestPut(put("a", &value))), op(Op::RequestTxn(inner))],
            failure: vec![op(Op::RequestDeleteRange(pb::DeleteRangeRequest { key: "c".into(), ..Default::default() }))],
        };
        let summary = summary_of(MethodId::Txn, &txn);
        assert_eq!(summary, keys(&[("put", "a", Some(true)), ("put", "b", Some(true)), ("delete", "c", Some(false))]));
        assert!(!summary.is_read_only());
    }

    /// The contents of value and password fields never appear in a summary.
    #[test]
    fn no_summary_contains_values_or_passwords() {
        let check_summary = |method: MethodId, request: &dyn Fn() -> Vec<u8>| {
            let summary = summarize(method.method(), request().into());
            let text = format!("{summary:?}");
            assert!(!text.contains("nobody"), "{method:?}: {text}");
            assert_ne!(summary, RequestSummary::default(), "{method:?} has an empty summary");
        };
        let secret = || String::from_utf8_lossy(SECRET).into_owned();
        check_summary(MethodId::Put, &|| put("a", SECRET).encode_to_vec());
        check_summary(MethodId::Authenticate, &|| {
            pb::AuthenticateRequest { name: "u".into(), password: secret() }.encode_to_vec()
        });
        check_summary(MethodId::UserAdd, &|| {
            let hashed_password = secret();
            pb::AuthUserAddRequest { name: "u".into(), password: secret(), hashed_password, options: None }
                .encode_to_vec()
        });
        check_summary(MethodId::UserChangePassword, &|| {
            let hashed_password = secret();
            pb::AuthUserChangePasswordRequest { name: "u".into(), password: secret(), hashed_password }.encode_to_vec()
        });
        check_summary(MethodId::Campaign, &|| {
            let value = Bytes::from_static(SECRET);
            v3electionpb::CampaignRequest { name: "e".into(), lease: 1, value }.encode_to_vec()
        });
        check_summary(MethodId::Proclaim, &|| {
            let leader = v3electionpb::LeaderKey { name: "e".into(), key: "e/1".into(), ..Default::default() };
            v3electionpb::ProclaimRequest { leader: Some(leader), value: Bytes::from_static(SECRET) }.encode_to_vec()
        });
    }

    #[test]
    fn a_malformed_request_has_no_keys() {
        for method in METHODS {
            let body = Bytes::from(vec![0xff; 300]);
            assert_eq!(summarize(method, body.clone()).keys, Vec::new());
            let _ = trim_request(method, &body);
        }
    }
}
