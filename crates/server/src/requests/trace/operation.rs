//! Chooses the fields of a request that a span may show: keys, numbers and switches, under etcd's names.

use std::time::Instant;

use bytes::Bytes;
use cetera_otlp::messages::{KeyValue, boolean, int, text};
use cetera_proto::cause::Cause;
use cetera_proto::etcdserverpb::{self as pb, request_op::Request, watch_request::RequestUnion};
use cetera_proto::services::MethodId;
use prost::Message as _;

/// Longer keys are cut. This fits the namespace and name of any Kubernetes object.
const KEY_BYTES_MAX: usize = 512;
/// The most memory that an operation takes.
pub(super) const OPERATION_BYTES: usize = 2 * KEY_BYTES_MAX + 1_024;

pub(super) struct Operation {
    pub(super) name: &'static str,
    pub(super) attributes: Vec<KeyValue>,
    pub(super) started_at: Instant,
}

impl Operation {
    /// Returns `None` if etcd has no span for the request, or it is malformed.
    pub(super) fn of(method: MethodId, body: Bytes) -> Option<Operation> {
        let (name, attributes) = match method {
            MethodId::Range => ("range", range(&pb::RangeRequest::decode(body).ok()?, true)),
            MethodId::RangeStream => ("range_streaming", range(&pb::RangeRequest::decode(body).ok()?, false)),
            MethodId::Put => ("put", vec![key("key", &pb::PutRequest::decode(body).ok()?.key)]),
            MethodId::DeleteRange => {
                let delete = pb::DeleteRangeRequest::decode(body).ok()?;
                ("delete_range", vec![key("range_begin", &delete.key), key("range_end", &delete.range_end)])
            }
            MethodId::Txn => ("txn", txn(&pb::TxnRequest::decode(body).ok()?)),
            MethodId::Compact => {
                let compact = pb::CompactionRequest::decode(body).ok()?;
                ("compact", vec![boolean("is_physical", compact.physical), int("rev", compact.revision)])
            }
            MethodId::LeaseGrant => {
                let grant = pb::LeaseGrantRequest::decode(body).ok()?;
                ("lease_grant", vec![int("id", grant.id), int("ttl", grant.ttl)])
            }
            MethodId::LeaseRevoke => ("lease_revoke", vec![int("id", pb::LeaseRevokeRequest::decode(body).ok()?.id)]),
            MethodId::LeaseKeepAlive => {
                ("lease_renew", vec![int("id", pb::LeaseKeepAliveRequest::decode(body).ok()?.id)])
            }
            MethodId::Watch => match pb::WatchRequest::decode(body).ok()?.request_union? {
                RequestUnion::CreateRequest(create) => ("watch", watch(&create)),
                _ => return None,
            },
            _ => return None,
        };
        Some(Operation { name, attributes, started_at: Instant::now() })
    }

    /// Takes the ID of a `lease_grant` from its response, because the server may have chosen it.
    pub(super) fn set_granted_id(&mut self, response: &[u8]) {
        if let Ok(granted) = pb::LeaseGrantResponse::decode(response) {
            self.attributes[0] = int("id", granted.id);
        }
    }
}

/// Returns whether etcd reports this error before it starts the operation's span.
pub(super) fn is_prevented_by(cause: Cause) -> bool {
    use Cause as C;
    matches!(cause, C::EmptyKey | C::ValueProvided | C::LeaseProvided | C::TooManyOps | C::DuplicateKey)
        || matches!(cause, C::InvalidSortOption | C::InvalidClientApiVersion | C::NotSupportedForLearner)
}

fn range(range: &pb::RangeRequest, shows_keys_only: bool) -> Vec<KeyValue> {
    let common = [
        key("range_begin", &range.key),
        key("range_end", &range.range_end),
        int("rev", range.revision),
        int("limit", range.limit),
        boolean("count_only", range.count_only),
    ];
    common.into_iter().chain(shows_keys_only.then(|| boolean("keys_only", range.keys_only))).collect()
}

fn txn(txn: &pb::TxnRequest) -> Vec<KeyValue> {
    let success = || {
        txn.success.iter().filter_map(|op| op.request.as_ref()).map(|request| match request {
            Request::RequestRange(range) => ("range", Some(&range.key[..]), None),
            Request::RequestPut(put) => ("put", Some(&put.key[..]), Some(put.lease)),
            Request::RequestDeleteRange(delete) => ("delete_range", Some(&delete.key[..]), None),
            Request::RequestTxn(_) => ("txn", None, None),
        })
    };
    let is_range = |op: &pb::RequestOp| matches!(op.request, Some(Request::RequestRange(_)));
    vec![
        key("compare_first_key", txn.compare.first().map(|compare| &compare.key[..]).unwrap_or_default()),
        key("success_first_key", success().find_map(|(_, key, _)| key).unwrap_or_default()),
        text("success_first_type", success().next().map_or("", |(name, ..)| name)),
        int("success_first_lease", success().find_map(|(.., lease)| lease).unwrap_or(-1)),
        int("compare_len", txn.compare.len() as i64),
        int("success_len", txn.success.len() as i64),
        int("failure_len", txn.failure.len() as i64),
        boolean("read_only", txn.success.iter().chain(&txn.failure).all(is_range)),
    ]
}

fn watch(create: &pb::WatchCreateRequest) -> Vec<KeyValue> {
    vec![
        // etcd shows the range as it has normalized it.
        key("key", if create.key.is_empty() { b"\0" } else { &create.key }),
        key("range_end", if create.range_end == "\0" { b"" } else { &create.range_end }),
        int("start_rev", create.start_revision),
        boolean("progress_notify", create.progress_notify),
        boolean("prev_kv", create.prev_kv),
        boolean("fragment", create.fragment),
    ]
}

/// Shows a key as text. Bytes that are not UTF-8 are escaped, because a collector may reject their whole batch.
fn key(name: &str, key: &[u8]) -> KeyValue {
    let mut shown = String::new();
    // The extra bytes complete a character that crosses the limit.
    for chunk in key[..key.len().min(KEY_BYTES_MAX + 3)].utf8_chunks() {
        shown.push_str(chunk.valid());
        shown.extend(chunk.invalid().escape_ascii().map(char::from));
    }
    text(name, &shown[..shown.floor_char_boundary(KEY_BYTES_MAX)])
}
