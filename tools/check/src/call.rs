//! What a call may do, by its request alone, and whether it wrote, by its answer.

use cetera_proto::etcdserverpb as pb;
use cetera_proto::etcdserverpb::request_op::Request as Op;
use cetera_proto::etcdserverpb::response_op::Response as Answer;

use crate::history::{Request, Response};
use crate::model::{self, in_range};

/// Whether an answered call made a revision. A revocation may have made one or not: that depends on the keys.
pub(crate) fn wrote(response: &Response) -> bool {
    fn txn(answer: &pb::TxnResponse) -> bool {
        answer.responses.iter().any(|op| match &op.response {
            Some(Answer::ResponsePut(_)) => true,
            Some(Answer::ResponseDeleteRange(answer)) => answer.deleted > 0,
            Some(Answer::ResponseTxn(answer)) => txn(answer),
            _ => false,
        })
    }
    match response {
        Response::Put(_) => true,
        Response::DeleteRange(answer) => answer.deleted > 0,
        Response::Txn(answer) => txn(answer),
        _ => false,
    }
}

/// Whether a call may be answered from the past.
pub(crate) fn is_serializable(request: &Request) -> bool {
    match request {
        Request::Range(range) => range.serializable,
        Request::Txn(txn) => model::is_serializable(txn),
        _ => false,
    }
}

/// Whether a call may make a revision.
pub(crate) fn may_write(request: &Request) -> bool {
    match request {
        Request::Put(_) | Request::DeleteRange(_) | Request::LeaseRevoke(_) => true,
        Request::Txn(txn) => !model::is_read_only(txn),
        _ => false,
    }
}

/// Whether a request has a put that keeps something of what is there.
pub(crate) fn keeps(request: &Request, what: fn(&pb::PutRequest) -> bool) -> bool {
    fn txn(request: &pb::TxnRequest, what: fn(&pb::PutRequest) -> bool) -> bool {
        request.success.iter().chain(&request.failure).any(|op| match &op.request {
            Some(Op::RequestPut(put)) => what(put),
            Some(Op::RequestTxn(inner)) => txn(inner, what),
            _ => false,
        })
    }
    match request {
        Request::Put(put) => what(put),
        Request::Txn(request) => txn(request, what),
        _ => false,
    }
}

/// Whether a request may change a key of a range, in any branch.
pub(crate) fn may_touch(request: &Request, key: &[u8], end: &[u8]) -> bool {
    fn txn(request: &pb::TxnRequest, meets: &dyn Fn(&[u8], &[u8]) -> bool) -> bool {
        request.success.iter().chain(&request.failure).any(|op| match &op.request {
            Some(Op::RequestPut(put)) => meets(&put.key, &[]),
            Some(Op::RequestDeleteRange(delete)) => meets(&delete.key, &delete.range_end),
            Some(Op::RequestTxn(inner)) => txn(inner, meets),
            _ => false,
        })
    }
    let meets = |from: &[u8], to: &[u8]| in_range(from, key, end) || in_range(key, from, to);
    match request {
        Request::Put(put) => meets(&put.key, &[]),
        Request::DeleteRange(delete) => meets(&delete.key, &delete.range_end),
        Request::Txn(request) => txn(request, &meets),
        _ => false,
    }
}

/// Whether a request may be refused for a lease that is not there.
pub(crate) fn names_a_lease(request: &Request) -> bool {
    match request {
        Request::Put(_) | Request::Txn(_) => !asked_leases(request).is_empty(),
        // Renewals and questions are answered 0 and -1 (L-5, L-9).
        Request::LeaseRevoke(_) => true,
        _ => false,
    }
}

/// The leases that a request may attach keys to.
pub(crate) fn asked_leases(request: &Request) -> Vec<i64> {
    fn txn(request: &pb::TxnRequest, leases: &mut Vec<i64>) {
        for op in request.success.iter().chain(&request.failure) {
            match &op.request {
                Some(Op::RequestPut(put)) => leases.push(put.lease),
                Some(Op::RequestTxn(inner)) => txn(inner, leases),
                _ => {}
            }
        }
    }
    let mut leases = Vec::new();
    match request {
        Request::Put(put) => leases.push(put.lease),
        Request::Txn(request) => txn(request, &mut leases),
        _ => {}
    }
    leases.sort_unstable();
    leases.dedup();
    leases.retain(|lease| *lease != 0);
    leases
}
