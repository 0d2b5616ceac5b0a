//! Builds the internal requests of the wait queue and decodes their responses.

use bytes::Bytes;
use cetera_mvcc::prefix_end;
use cetera_proto::etcdserverpb::compare::{CompareResult, CompareTarget, TargetUnion};
use cetera_proto::etcdserverpb::range_request::{SortOrder, SortTarget};
use cetera_proto::etcdserverpb::{
    Compare, DeleteRangeRequest, PutRequest, RangeRequest, RangeResponse, RequestOp, ResponseOp, request_op,
    response_op,
};
use prost::Message;

use crate::status::{Code, other};
use crate::transport::Status;

/// Returns the key prefix of the queue for `name`.
pub(crate) fn prefix_of(name: &[u8]) -> Bytes {
    [name, b"/"].concat().into()
}

/// Builds a request for the oldest key under `prefix`, which must end with a slash.
pub(crate) fn oldest(prefix: &Bytes) -> RangeRequest {
    RangeRequest {
        key: prefix.clone(),
        range_end: range_end_of(prefix),
        limit: 1,
        sort_order: SortOrder::Ascend as i32,
        sort_target: SortTarget::Create as i32,
        keys_only: true,
        ..RangeRequest::default()
    }
}

/// Returns the range end for `prefix`, which must end with a slash.
pub(crate) fn range_end_of(prefix: &Bytes) -> Bytes {
    prefix_end(prefix).expect("a prefix that ends with a slash has a range end").into()
}

pub(crate) fn put(put: PutRequest) -> RequestOp {
    RequestOp { request: Some(request_op::Request::RequestPut(put)) }
}

pub(crate) fn delete(key: &Bytes) -> RequestOp {
    let delete = DeleteRangeRequest { key: key.clone(), ..DeleteRangeRequest::default() };
    RequestOp { request: Some(request_op::Request::RequestDeleteRange(delete)) }
}

pub(super) fn range(range: RangeRequest) -> RequestOp {
    RequestOp { request: Some(request_op::Request::RequestRange(range)) }
}

/// Builds a comparison of one field of `key` with `number`.
pub(crate) fn compare(key: &Bytes, result: CompareResult, number: TargetUnion) -> Compare {
    let target = match number {
        TargetUnion::Version(_) => CompareTarget::Version,
        TargetUnion::CreateRevision(_) => CompareTarget::Create,
        TargetUnion::ModRevision(_) => CompareTarget::Mod,
        TargetUnion::Value(_) => CompareTarget::Value,
        TargetUnion::Lease(_) => CompareTarget::Lease,
    };
    Compare {
        result: result as i32,
        target: target as i32,
        key: key.clone(),
        target_union: Some(number),
        ..Compare::default()
    }
}

pub(super) fn range_response(op_response: Option<ResponseOp>) -> RangeResponse {
    match op_response.and_then(|op| op.response) {
        Some(response_op::Response::ResponseRange(range)) => range,
        _ => RangeResponse::default(),
    }
}

/// Decodes the response to an internal RPC. A failure indicates a bug.
pub(crate) fn read<M: Message + Default>(body: &Bytes) -> Result<M, Status> {
    M::decode(body.clone())
        .map_err(|error| other(Code::Internal, format!("failed to decode an internal response: {error}")))
}
