//! Defines the responses to key-value requests.

use crate::connection::Answers;
use crate::message::{Around, answers};
use crate::pb::etcdserverpb::response_op::Response;
use crate::pb::etcdserverpb::{self, RangeRequest, RangeStreamResponse};
use crate::{KeyValue, Result};
use futures_core::Stream;
use std::pin::Pin;
use std::task::{Context, Poll};

answers! {
    /// The response to [`KvClient::put`](crate::KvClient::put).
    PutResponse(etcdserverpb::PutResponse);
    /// The response to [`KvClient::get`](crate::KvClient::get).
    GetResponse(etcdserverpb::RangeResponse);
    /// The response to [`KvClient::delete`](crate::KvClient::delete).
    DeleteResponse(etcdserverpb::DeleteRangeResponse);
    /// The response to [`KvClient::compact`](crate::KvClient::compact).
    CompactionResponse(etcdserverpb::CompactionResponse);
    /// The response to [`KvClient::txn`](crate::KvClient::txn).
    TxnResponse(etcdserverpb::TxnResponse);
}

impl PutResponse {
    /// Returns the previous key-value pair, if it was requested.
    pub fn prev_key(&self) -> Option<&KeyValue> {
        self.0.prev_kv.as_ref().map(KeyValue::one)
    }
    /// Takes the previous key-value pair out of the response, leaving `None`.
    pub fn take_prev_key(&mut self) -> Option<KeyValue> {
        self.0.prev_kv.take().map(KeyValue)
    }
}

impl GetResponse {
    /// Returns the matching key-value pairs.
    pub fn kvs(&self) -> &[KeyValue] {
        KeyValue::all(&self.0.kvs)
    }
    /// Takes the key-value pairs out of the response, leaving it empty.
    pub fn take_kvs(&mut self) -> Vec<KeyValue> {
        std::mem::take(&mut self.0.kvs).into_iter().map(KeyValue).collect()
    }
    /// Returns true if the limit excluded some matching keys.
    pub const fn more(&self) -> bool {
        self.0.more
    }
    /// Returns the number of keys in the range, regardless of the limit.
    pub const fn count(&self) -> i64 {
        self.0.count
    }
}

impl DeleteResponse {
    /// Returns the number of deleted keys.
    pub const fn deleted(&self) -> i64 {
        self.0.deleted
    }
    /// Returns the deleted key-value pairs, if they were requested.
    pub fn prev_kvs(&self) -> &[KeyValue] {
        KeyValue::all(&self.0.prev_kvs)
    }
    /// Takes the deleted key-value pairs out of the response, leaving it empty.
    pub fn take_prev_kvs(&mut self) -> Vec<KeyValue> {
        std::mem::take(&mut self.0.prev_kvs).into_iter().map(KeyValue).collect()
    }
}

/// The response to one operation in a transaction.
#[derive(Clone, Debug)]
pub enum TxnOpResponse {
    /// The response to a put.
    Put(PutResponse),
    /// The response to a get.
    Get(GetResponse),
    /// The response to a delete.
    Delete(DeleteResponse),
    /// The response to a nested transaction.
    Txn(TxnResponse),
}

impl TxnResponse {
    /// Returns true if all conditions held.
    pub const fn succeeded(&self) -> bool {
        self.0.succeeded
    }
    /// Returns the responses to the operations, in order.
    pub fn op_responses(&self) -> Vec<TxnOpResponse> {
        let told = self.0.responses.iter().filter_map(|r| r.response.clone());
        told.map(|response| match response {
            Response::ResponsePut(put) => TxnOpResponse::Put(put.into()),
            Response::ResponseRange(get) => TxnOpResponse::Get(get.into()),
            Response::ResponseDeleteRange(delete) => TxnOpResponse::Delete(delete.into()),
            Response::ResponseTxn(txn) => TxnOpResponse::Txn(txn.into()),
        })
        .collect()
    }
}

/// A stream of range chunks, returned by [`KvClient::get_stream`](crate::KvClient::get_stream).
#[derive(Debug)]
pub struct GetStreamResponse(pub(super) Answers<RangeRequest, RangeStreamResponse>);

impl GetStreamResponse {
    /// Returns the next chunk, or `None` at the end of the stream.
    pub async fn message(&mut self) -> Result<Option<GetResponse>> {
        Ok(self.0.message().await?.and_then(piece))
    }
}

fn piece(answer: RangeStreamResponse) -> Option<GetResponse> {
    answer.range_response.map(GetResponse)
}

impl Stream for GetStreamResponse {
    type Item = Result<GetResponse>;
    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        self.0.poll_next(cx).map(|answer| answer?.map(piece).transpose())
    }
}
