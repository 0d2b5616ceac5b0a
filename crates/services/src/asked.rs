//! Summarizes a request for the audit log and the slow-request log.
//!
//! Invariant: a summary contains keys, names and IDs, but never a value or a password.

use bytes::Bytes;
use cetera_proto::authpb::permission::Type as PermissionType;
use cetera_proto::etcdserverpb::alarm_request::AlarmAction;
use cetera_proto::etcdserverpb::downgrade_request::DowngradeAction;
use cetera_proto::etcdserverpb::request_op::Request as Op;
use cetera_proto::etcdserverpb::{self as pb, AlarmType, RequestOp, TxnRequest};
use cetera_proto::services::{Method, MethodId};
use cetera_proto::{ceterapb, v3electionpb, v3lockpb};
use prost::{DecodeError, Message};

/// Requests up to this length are retained unmodified.
const SHORT_BYTES: usize = 256;

/// An operation on a key or a range.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct Keys {
    /// `read`, `put` or `delete`, or `grant` or `revoke` for a role's permissions.
    pub verb: &'static str,
    /// The key, as sent.
    pub key: Bytes,
    /// The range end, as sent. Empty for a single key.
    pub range_end: Bytes,
    /// In a transaction, whether the operation is in the success branch or the failure branch.
    pub if_succeeded: Option<bool>,
}

/// The summary of a request.
#[derive(Clone, Debug, Default, Eq, PartialEq)]
pub struct Asked {
    /// Keys and ranges, in request order.
    pub keys: Vec<Keys>,
    /// Other identifying fields, as name-value pairs.
    pub more: Vec<(&'static str, String)>,
}

impl Asked {
    /// Returns whether every key operation is a read. Intended for transactions.
    pub fn only_reads(&self) -> bool {
        self.keys.iter().all(|keys| keys.verb == "read")
    }

    /// Adds an operation on a key or a range.
    pub fn keys(mut self, verb: &'static str, key: Bytes, range_end: Bytes) -> Self {
        self.keys.push(Keys { verb, key, range_end, if_succeeded: None });
        self
    }

    fn more(mut self, name: &'static str, value: impl ToString) -> Self {
        self.more.push((name, value.to_string()));
        self
    }

    /// Adds a lease or member ID in hexadecimal, as etcd's tools print it.
    fn id(self, name: &'static str, id: u64) -> Self {
        self.more(name, format_args!("{id:x}"))
    }

    fn ops(&mut self, ops: Vec<RequestOp>, if_succeeded: bool) {
        for op in ops.into_iter().filter_map(|op| op.request) {
            let (verb, key, range_end) = match op {
                Op::RequestRange(range) => ("read", range.key, range.range_end),
                Op::RequestPut(put) => ("put", put.key, Bytes::new()),
                Op::RequestDeleteRange(delete) => ("delete", delete.key, delete.range_end),
                Op::RequestTxn(txn) => {
                    // The summary does not record which branch of a nested transaction ran.
                    self.ops(txn.success, if_succeeded);
                    self.ops(txn.failure, if_succeeded);
                    continue;
                }
            };
            self.keys.push(Keys { verb, key, range_end, if_succeeded: Some(if_succeeded) });
        }
    }
}

/// Copies the part of a request that [`asked`] needs. Values are stripped from long requests, and the copy does not
/// keep the receive buffer alive.
pub fn kept(method: &Method, body: &Bytes) -> Box<[u8]> {
    if body.len() <= SHORT_BYTES {
        return Box::from(&body[..]);
    }
    let pruned = match method.id {
        MethodId::Put => pb::PutRequest::decode(body.clone())
            .map(|put| pb::PutRequest { value: Bytes::new(), ..put }.encode_to_vec()),
        MethodId::Txn => TxnRequest::decode(body.clone()).map(|txn| without_values(txn).encode_to_vec()),
        MethodId::Campaign => v3electionpb::CampaignRequest::decode(body.clone())
            .map(|campaign| v3electionpb::CampaignRequest { value: Bytes::new(), ..campaign }.encode_to_vec()),
        MethodId::Proclaim => v3electionpb::ProclaimRequest::decode(body.clone())
            .map(|proclaim| v3electionpb::ProclaimRequest { value: Bytes::new(), ..proclaim }.encode_to_vec()),
        _ => Ok(body.to_vec()),
    };
    // A malformed request is rejected, so there is nothing to summarize.
    pruned.unwrap_or_default().into()
}

fn without_values(mut txn: TxnRequest) -> TxnRequest {
    txn.compare.clear();
    for op in txn.success.iter_mut().chain(&mut txn.failure) {
        match &mut op.request {
            Some(Op::RequestPut(put)) => put.value = Bytes::new(),
            Some(Op::RequestTxn(txn)) => *txn = without_values(std::mem::take(txn)),
            _ => {}
        }
    }
    txn
}

/// Returns the summary of a request. The summary is empty if the request cannot be decoded.
pub fn asked(method: &Method, body: Bytes) -> Asked {
    read(method.id, body).unwrap_or_default()
}

fn read(method: MethodId, body: Bytes) -> Result<Asked, DecodeError> {
    use MethodId as M;
    let asked = Asked::default();
    Ok(match method {
        M::Range | M::RangeStream => {
            let pb::RangeRequest { key, range_end, .. } = Message::decode(body)?;
            asked.keys("read", key, range_end)
        }
        M::Put => asked.keys("put", pb::PutRequest::decode(body)?.key, Bytes::new()),
        M::DeleteRange => {
            let pb::DeleteRangeRequest { key, range_end, .. } = Message::decode(body)?;
            asked.keys("delete", key, range_end)
        }
        M::Txn => {
            let txn = TxnRequest::decode(body)?;
            let mut asked = asked;
            asked.ops(txn.success, true);
            asked.ops(txn.failure, false);
            asked
        }
        M::Watch => match pb::WatchRequest::decode(body)?.request_union {
            Some(pb::watch_request::RequestUnion::CreateRequest(create)) => {
                asked.keys("read", create.key, create.range_end)
            }
            _ => asked,
        },
        M::Compact => asked.more("compacts", pb::CompactionRequest::decode(body)?.revision),
        M::LeaseGrant => {
            let pb::LeaseGrantRequest { ttl, id, .. } = Message::decode(body)?;
            let asked = asked.more("ttl", ttl);
            if id == 0 { asked } else { asked.id("lease", id as u64) }
        }
        M::LeaseRevoke => asked.id("lease", pb::LeaseRevokeRequest::decode(body)?.id as u64),
        M::LeaseTimeToLive => asked.id("lease", pb::LeaseTimeToLiveRequest::decode(body)?.id as u64),
        M::MemberAdd => asked.more("peer_urls", pb::MemberAddRequest::decode(body)?.peer_urls.join(",")),
        M::MemberRemove => asked.id("member", pb::MemberRemoveRequest::decode(body)?.id),
        M::MemberPromote => asked.id("member", pb::MemberPromoteRequest::decode(body)?.id),
        M::MemberUpdate => {
            let pb::MemberUpdateRequest { id, peer_urls } = Message::decode(body)?;
            asked.id("member", id).more("peer_urls", peer_urls.join(","))
        }
        M::MoveLeader => asked.id("member", pb::MoveLeaderRequest::decode(body)?.target_id),
        M::Alarm => {
            let pb::AlarmRequest { action, member_id, alarm } = Message::decode(body)?;
            let action = AlarmAction::try_from(action).map_or("", |action| action.as_str_name());
            let alarm = AlarmType::try_from(alarm).map_or("", |alarm| alarm.as_str_name());
            asked.more("action", action).more("alarm", alarm).id("member", member_id)
        }
        M::Downgrade => {
            let pb::DowngradeRequest { action, version } = Message::decode(body)?;
            let action = DowngradeAction::try_from(action).map_or("", |action| action.as_str_name());
            asked.more("action", action).more("version", version)
        }
        M::Lock => named(asked, v3lockpb::LockRequest::decode(body)?.name),
        M::Unlock => asked.keys("delete", v3lockpb::UnlockRequest::decode(body)?.key, Bytes::new()),
        M::Campaign => named(asked, v3electionpb::CampaignRequest::decode(body)?.name),
        M::Leader | M::Observe => named(asked, v3electionpb::LeaderRequest::decode(body)?.name),
        M::Proclaim => led(asked, v3electionpb::ProclaimRequest::decode(body)?.leader, "put"),
        M::Resign => led(asked, v3electionpb::ResignRequest::decode(body)?.leader, "delete"),
        M::History => asked.keys("read", ceterapb::HistoryRequest::decode(body)?.key, Bytes::new()),
        M::Children => below(asked, ceterapb::ChildrenRequest::decode(body)?.prefix),
        M::Folders => below(asked, ceterapb::FoldersRequest::decode(body)?.prefix),
        M::Search => below(asked, ceterapb::SearchRequest::decode(body)?.prefix),
        _ => of_users(asked, method, body)?,
    })
}

/// Adds the name of a lock or an election, which is the prefix of its keys.
fn named(asked: Asked, name: Bytes) -> Asked {
    asked.more("name", String::from_utf8_lossy(&name))
}

fn led(asked: Asked, leader: Option<v3electionpb::LeaderKey>, verb: &'static str) -> Asked {
    let leader = leader.unwrap_or_default();
    named(asked, leader.name).keys(verb, leader.key, Bytes::new())
}

fn below(asked: Asked, prefix: Bytes) -> Asked {
    asked.more("prefix", String::from_utf8_lossy(&prefix))
}

/// Summarizes a request of the Auth service.
fn of_users(asked: Asked, method: MethodId, body: Bytes) -> Result<Asked, DecodeError> {
    use MethodId as M;
    Ok(match method {
        M::Authenticate => asked.more("name", pb::AuthenticateRequest::decode(body)?.name),
        M::UserAdd => asked.more("name", pb::AuthUserAddRequest::decode(body)?.name),
        M::UserGet => asked.more("name", pb::AuthUserGetRequest::decode(body)?.name),
        M::UserDelete => asked.more("name", pb::AuthUserDeleteRequest::decode(body)?.name),
        M::UserChangePassword => asked.more("name", pb::AuthUserChangePasswordRequest::decode(body)?.name),
        M::UserGrantRole => {
            let pb::AuthUserGrantRoleRequest { user, role } = Message::decode(body)?;
            asked.more("name", user).more("role", role)
        }
        M::UserRevokeRole => {
            let pb::AuthUserRevokeRoleRequest { name, role } = Message::decode(body)?;
            asked.more("name", name).more("role", role)
        }
        M::RoleAdd => asked.more("role", pb::AuthRoleAddRequest::decode(body)?.name),
        M::RoleGet => asked.more("role", pb::AuthRoleGetRequest::decode(body)?.role),
        M::RoleDelete => asked.more("role", pb::AuthRoleDeleteRequest::decode(body)?.role),
        M::RoleGrantPermission => {
            let pb::AuthRoleGrantPermissionRequest { name, perm } = Message::decode(body)?;
            let perm = perm.unwrap_or_default();
            let kind = PermissionType::try_from(perm.perm_type).map_or("", |kind| kind.as_str_name());
            asked.more("role", name).more("permission", kind).keys("grant", perm.key, perm.range_end)
        }
        M::RoleRevokePermission => {
            let pb::AuthRoleRevokePermissionRequest { role, key, range_end } = Message::decode(body)?;
            asked.more("role", role).keys("revoke", key, range_end)
        }
        _ => asked,
    })
}

#[cfg(test)]
mod tests {
    use cetera_proto::services::METHODS;

    use super::*;

    const SECRET: &[u8] = b"nobody may read this";

    fn put(key: &'static str, value: &[u8]) -> pb::PutRequest {
        pb::PutRequest { key: key.into(), value: value.to_vec().into(), ..Default::default() }
    }

    fn op(request: Op) -> RequestOp {
        RequestOp { request: Some(request) }
    }

    fn tell(method: MethodId, request: &impl Message) -> Asked {
        let kept = kept(method.method(), &request.encode_to_vec().into());
        assert!(kept.len() <= SHORT_BYTES, "{method:?} keeps {} bytes", kept.len());
        asked(method.method(), Bytes::from(kept))
    }

    #[test]
    fn long_values_are_not_kept() {
        let value = SECRET.repeat(1_000);
        let keys = |keys: &[(&'static str, &'static str, Option<bool>)]| {
            let keys = keys.iter().map(|&(verb, key, if_succeeded)| Keys {
                verb,
                key: Bytes::from(key),
                range_end: Bytes::new(),
                if_succeeded,
            });
            Asked { keys: keys.collect(), more: Vec::new() }
        };
        assert_eq!(tell(MethodId::Put, &put("a", &value)), keys(&[("put", "a", None)]));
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
        let told = tell(MethodId::Txn, &txn);
        assert_eq!(told, keys(&[("put", "a", Some(true)), ("put", "b", Some(true)), ("delete", "c", Some(false))]));
        assert!(!told.only_reads());
    }

    /// The contents of value and password fields never appear in a summary.
    #[test]
    fn values_and_passwords_are_told_of_no_method() {
        let tells = |method: MethodId, request: &dyn Fn() -> Vec<u8>| {
            let told = asked(method.method(), request().into());
            let text = format!("{told:?}");
            assert!(!text.contains("nobody"), "{method:?}: {text}");
            assert_ne!(told, Asked::default(), "{method:?} has an empty summary");
        };
        let secret = || String::from_utf8_lossy(SECRET).into_owned();
        tells(MethodId::Put, &|| put("a", SECRET).encode_to_vec());
        tells(MethodId::Authenticate, &|| {
            pb::AuthenticateRequest { name: "u".into(), password: secret() }.encode_to_vec()
        });
        tells(MethodId::UserAdd, &|| {
            let hashed_password = secret();
            pb::AuthUserAddRequest { name: "u".into(), password: secret(), hashed_password, options: None }
                .encode_to_vec()
        });
        tells(MethodId::UserChangePassword, &|| {
            let hashed_password = secret();
            pb::AuthUserChangePasswordRequest { name: "u".into(), password: secret(), hashed_password }.encode_to_vec()
        });
        tells(MethodId::Campaign, &|| {
            let value = Bytes::from_static(SECRET);
            v3electionpb::CampaignRequest { name: "e".into(), lease: 1, value }.encode_to_vec()
        });
        tells(MethodId::Proclaim, &|| {
            let leader = v3electionpb::LeaderKey { name: "e".into(), key: "e/1".into(), ..Default::default() };
            v3electionpb::ProclaimRequest { leader: Some(leader), value: Bytes::from_static(SECRET) }.encode_to_vec()
        });
    }

    #[test]
    fn what_is_no_message_asks_for_nothing() {
        for method in METHODS {
            let body = Bytes::from(vec![0xff; 300]);
            assert_eq!(asked(method, body.clone()).keys, Vec::new());
            let _ = kept(method, &body);
        }
    }
}
