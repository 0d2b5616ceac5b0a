//! Defines the key-value operations.
//!
//! An operation created by a [`Client`](crate::Client) method can be awaited. One created by `new` is a plain value for
//! a transaction or [`Client::execute`](crate::Client::execute).

mod compare;
mod delete;
mod get;
mod put;
pub(crate) mod txn;

pub use compare::{Comparable, Compare};
pub use delete::Delete;
pub use get::Get;
pub use put::Put;
pub use txn::Txn;

use crate::{DeleteResponse, GetResponse, OpResponse, PutResponse, TxnResponse};
use cetera_proto::etcdserverpb::RequestOp;
use cetera_proto::etcdserverpb::request_op::Request;

/// An operation of any type, for mixed lists or for operations chosen at run time.
///
/// ```
/// # cetera_testing::example! { |client|
/// use cetera_etcd::{Get, Op, OpResponse, Put};
///
/// for op in [Op::from(Put::new("greeting", "hello")), Op::from(Get::new("greeting"))] {
///     match client.execute(op).await? {
///         OpResponse::Get(found) => println!("{} found", found.count),
///         done => println!("done at revision {}", done.revision()),
///     }
/// }
/// # }
/// ```
#[derive(Clone, Debug, PartialEq)]
pub enum Op {
    /// A read.
    Get(Get),
    /// A write.
    Put(Put),
    /// A delete.
    Delete(Delete),
    /// A transaction.
    Txn(Txn),
}

/// An operation that [`Client::execute`](crate::Client::execute) accepts.
pub trait Operation: Into<Op> {
    /// The response type of the operation.
    type Response: Send;
    /// Extracts this operation's response. Returns `None` if `response` has a different type.
    fn answer(response: OpResponse) -> Option<Self::Response>;
}

impl Operation for Op {
    type Response = OpResponse;
    fn answer(response: OpResponse) -> Option<OpResponse> {
        Some(response)
    }
}

macro_rules! operations {
    ($($op:ident $response:ident;)*) => {$(
        impl From<$op> for Op {
            fn from(op: $op) -> Op {
                Op::$op(op)
            }
        }

        impl Operation for $op {
            type Response = $response;
            fn answer(response: OpResponse) -> Option<$response> {
                match response {
                    OpResponse::$op(response) => Some(response),
                    _ => None,
                }
            }
        }
    )*};
}

operations! {
    Get GetResponse;
    Put PutResponse;
    Delete DeleteResponse;
    Txn TxnResponse;
}

impl From<Op> for RequestOp {
    fn from(op: Op) -> RequestOp {
        let request = match op {
            Op::Get(get) => Request::RequestRange(get.request),
            Op::Put(put) => Request::RequestPut(put.request),
            Op::Delete(delete) => Request::RequestDeleteRange(delete.request),
            Op::Txn(txn) => Request::RequestTxn(txn.request),
        };
        RequestOp { request: Some(request) }
    }
}
