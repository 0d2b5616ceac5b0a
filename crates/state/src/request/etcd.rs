//! Decodes the entries of a log that etcd started. Such a log may also hold v2 requests, deeply nested transactions,
//! and fields that Cetera does not know.

use bytes::Bytes;
use cetera_proto::etcdserverpb::{RequestHeader, RequestOp, TxnRequest, request_op::Request as Op};
use cetera_proto::wire::raft_request;
use prost::Message;

use super::lenient::{flat, next_delimited};
use super::v2::{self, V2};
use super::{Entry, Request, decode_request};
use crate::auth::AuthRequest;
use crate::error::Fatal;
use crate::wire::{Field, next_field};

/// Maximum nesting of transactions, which apply processes recursively. etcd accepts as many levels as `--max-txn-ops`,
/// which is 128 by default.
const TXN_DEPTH_MAX: usize = 256;

/// `InternalRaftRequest.auth_user_get`.
const AUTH_USER_GET: u32 = 1102;
/// `InternalRaftRequest.auth_role_get`.
const AUTH_ROLE_GET: u32 = 1202;

/// Whether Cetera can apply an entry of etcd's log.
#[derive(Debug)]
pub enum EntryClass {
    Applicable,
    /// A write to the v2 key space, which Cetera does not have.
    V2Data {
        path: String,
    },
    /// An entry that would stop the member with this error.
    Unknown(Fatal),
}

/// Classifies the data of the normal entry at `index` of a log that etcd started.
pub fn classify(index: u64, data: &Bytes) -> EntryClass {
    match v2::read(data) {
        _ if data.is_empty() => EntryClass::Applicable,
        Some((_, V2::Data { path })) => EntryClass::V2Data { path },
        _ => decode(index, data).map_or_else(EntryClass::Unknown, |_| EntryClass::Applicable),
    }
}

/// Nests a transaction in one that always chooses it, and that apply removes again.
///
/// An etcd 3.6 member on which no client waits drops the top-level ranges of a transaction, and so performs its writes
/// even if a range makes the others reject it. It keeps nested ranges. The failure branch marks the outer transaction
/// with an empty operation, which no server accepts from a client (TX-2).
pub fn protect_ranges(request: TxnRequest) -> TxnRequest {
    let success = vec![RequestOp { request: Some(Op::RequestTxn(request)) }];
    TxnRequest { compare: Vec::new(), success, failure: vec![RequestOp { request: None }] }
}

pub(crate) fn decode(index: u64, data: &Bytes) -> Result<Entry, Fatal> {
    let malformed = |what| Fatal::Malformed { index, what };
    if let Some((request_id, found)) = v2::read(data) {
        let request = match found {
            V2::Metadata(request) => *request,
            V2::Data { path } => {
                return Err(malformed(format!("it writes v2 key {path:?}, and Cetera has no v2 store")));
            }
            V2::Invalid(what) => return Err(malformed(what)),
        };
        return Ok(Entry { request_id, header: RequestHeader::default(), request });
    }
    let (mut input, mut id, mut header) = (data.clone(), 0, RequestHeader::default());
    let (mut found, mut unknown) = (None, None);
    while let Some((number, field)) = next_field(&mut input).map_err(malformed)? {
        match (number, field) {
            (raft_request::ID, Field::Int(value)) => id = value,
            (raft_request::HEADER, Field::Message(bytes)) => header = message(bytes).map_err(malformed)?,
            (number, Field::Message(bytes)) => match request(number, bytes).map_err(malformed)? {
                Some(_) if found.is_some() => return Err(malformed("it contains two requests".into())),
                Some(request) => found = Some(request),
                None => unknown = Some(number),
            },
            (number, _) => unknown = Some(number),
        }
    }
    match (found, unknown) {
        (Some(request), _) => Ok(Entry { request_id: if id != 0 { id } else { header.id }, header, request }),
        (None, Some(field)) => Err(Fatal::UnknownRequest { index, field }),
        (None, None) => Err(malformed("it contains no request".into())),
    }
}

/// Returns the header of an entry that holds an auth request, without decoding the request.
pub(crate) fn auth_header(data: &Bytes) -> Option<RequestHeader> {
    let (mut input, mut header, mut is_auth) = (data.clone(), RequestHeader::default(), false);
    while let Some(field) = next_field(&mut input).ok()? {
        match field {
            (raft_request::HEADER, Field::Message(bytes)) => header = message(bytes).ok()?,
            (raft_request::AUTH_ENABLE..=raft_request::AUTH_ROLE_REVOKE_PERMISSION, _) => is_auth = true,
            _ => return None,
        }
    }
    is_auth.then_some(header)
}

/// Decodes the request in field `number`. Returns `None` for an unknown field.
fn request(number: u32, bytes: Bytes) -> Result<Option<Request>, String> {
    Ok(Some(match number {
        raft_request::PUT => Request::Put(flat(bytes)?),
        raft_request::DELETE_RANGE => Request::DeleteRange(flat(bytes)?),
        raft_request::TXN => txn_request(txn(bytes, TXN_DEPTH_MAX)?),
        raft_request::COMPACTION => Request::Compaction(flat(bytes)?),
        raft_request::LEASE_GRANT => Request::LeaseGrant(flat(bytes)?),
        raft_request::LEASE_REVOKE => Request::LeaseRevoke(flat(bytes)?),
        raft_request::ALARM => Request::Alarm(flat(bytes)?),
        _ => return administrative_request(number, bytes),
    }))
}

/// Decodes an auth request or a request that members make themselves.
fn administrative_request(number: u32, bytes: Bytes) -> Result<Option<Request>, String> {
    if let Some(request) = decode_request(number, bytes.clone()).map_err(|error| error.to_string())? {
        return Ok(Some(request));
    }
    let mut alone = bytes::BytesMut::new();
    crate::wire::bytes_field(&mut alone, number, &bytes);
    match message(alone.freeze()).map(AuthRequest::read) {
        // etcd 3.6 logs names that are not UTF-8. No user or role has such a name, so these requests change nothing.
        Err(_) if needs_existing_names(number) => Ok(Some(Request::NoOp("AuthInvalidName"))),
        Ok(Some(request)) if request.has_plain_password() => {
            Err("it has a plaintext password, as etcd logged before 3.5, which each member hashes differently".into())
        }
        request => Ok(request?.map(Request::Auth)),
    }
}

fn needs_existing_names(number: u32) -> bool {
    use raft_request as field;
    matches!(
        number,
        AUTH_USER_GET
            | AUTH_ROLE_GET
            | field::AUTH_USER_DELETE
            | field::AUTH_USER_GRANT_ROLE
            | field::AUTH_USER_REVOKE_ROLE
            | field::AUTH_ROLE_DELETE
            | field::AUTH_ROLE_GRANT_PERMISSION
            | field::AUTH_ROLE_REVOKE_PERMISSION
    )
}

/// Undoes [`protect_ranges`].
fn txn_request(mut outer: TxnRequest) -> Request {
    match (&outer.compare[..], &mut outer.success[..], &outer.failure[..]) {
        ([], [RequestOp { request: Some(Op::RequestTxn(inner)) }], [RequestOp { request: None }]) => {
            Request::Txn(std::mem::take(inner))
        }
        _ => Request::Txn(outer),
    }
}

/// Decodes a transaction level by level, because the generated decoder stops at 49 levels (TX-1).
fn txn(mut input: Bytes, depth_left: usize) -> Result<TxnRequest, String> {
    let depth_left = depth_left.checked_sub(1).ok_or("its transactions are nested too deeply")?;
    let mut request = TxnRequest::default();
    while let Some(field) = next_delimited(&mut input)? {
        match field {
            (1, bytes) => request.compare.push(flat(bytes)?),
            (2, bytes) => request.success.push(op(bytes, depth_left)?),
            (3, bytes) => request.failure.push(op(bytes, depth_left)?),
            _ => {}
        }
    }
    Ok(request)
}

fn op(mut input: Bytes, depth_left: usize) -> Result<RequestOp, String> {
    let mut request = None;
    // As with any oneof, the last variant counts.
    while let Some(field) = next_delimited(&mut input)? {
        request = Some(match field {
            (1, bytes) => Op::RequestRange(flat(bytes)?),
            (2, bytes) => Op::RequestPut(flat(bytes)?),
            (3, bytes) => Op::RequestDeleteRange(flat(bytes)?),
            (4, bytes) => Op::RequestTxn(txn(bytes, depth_left)?),
            _ => continue,
        });
    }
    Ok(RequestOp { request })
}

fn message<M: Message + Default>(bytes: Bytes) -> Result<M, String> {
    M::decode(bytes).map_err(|error| error.to_string())
}
