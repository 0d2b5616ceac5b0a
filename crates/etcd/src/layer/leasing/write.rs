//! Implements writes for the leasing layer, which first revoke other clients' leasing keys.

use super::cache::Span;
use super::{REVOKE, Shared};
use crate::sync::lock;
use crate::{Client, Compare, Delete, Error, Get, KeyValue, Op, OpResponse, Put, Txn, TxnResponse};
use ::bytes::Bytes;
use cetera_proto::etcdserverpb::request_op::Request;
use cetera_proto::etcdserverpb::{RequestOp, TxnRequest};

/// Returns the keys and ranges that an operation may write.
pub(super) fn spans(op: &Op) -> Vec<Span> {
    let mut spans = Vec::new();
    match op {
        Op::Get(_) => {}
        Op::Put(put) => spans.push(Span { key: put.request.key.clone(), end: Bytes::new() }),
        Op::Delete(delete) => {
            spans.push(Span { key: delete.request.key.clone(), end: delete.request.range_end.clone() });
        }
        Op::Txn(txn) => collect(&txn.request, &mut spans),
    }
    spans
}

fn collect(txn: &TxnRequest, spans: &mut Vec<Span>) {
    for RequestOp { request } in txn.success.iter().chain(&txn.failure) {
        let span = match request {
            Some(Request::RequestPut(put)) => Span { key: put.key.clone(), end: Bytes::new() },
            Some(Request::RequestDeleteRange(delete)) => {
                Span { key: delete.key.clone(), end: delete.range_end.clone() }
            }
            Some(Request::RequestTxn(txn)) => {
                collect(txn, spans);
                continue;
            }
            Some(Request::RequestRange(_)) | None => continue,
        };
        if !spans.contains(&span) {
            spans.push(span);
        }
    }
}

/// A write in flight. Its keys are not cached until it is dropped.
struct Writing<'a> {
    shared: &'a Shared,
    number: u64,
}

impl Drop for Writing<'_> {
    fn drop(&mut self) {
        lock(&self.shared.cache).written(self.number);
    }
}

impl Shared {
    pub(super) async fn write(&self, below: &Client, op: Op, spans: Vec<Span>) -> Result<OpResponse, Error> {
        let (number, mut known) = lock(&self.cache).write(&spans);
        let _writing = Writing { shared: self, number };
        let leasing: Vec<Span> = spans.into_iter().map(|span| self.leasing_keys_of(span)).collect::<Result<_, _>>()?;
        loop {
            let mut txn = Txn::new().then(op.clone());
            for (span, &known) in leasing.iter().zip(&known) {
                // Require that every leasing key is one already known to belong to this client.
                txn = txn.when(Compare::create_revision(&span.key).lt(known + 1).range(&span.end));
                txn = txn.or_else(Get::new(&span.key).range(&span.end));
                if known > 0 {
                    txn = txn.then(Delete::new(&span.key).range(&span.end));
                }
            }
            let response = below.execute(txn).await?;
            if response.succeeded {
                return Ok(first_response(response));
            }
            for (found, known) in response.responses.iter().zip(&mut known) {
                *known = self.revoke_others(below, found.kvs()).await?;
            }
        }
    }

    fn leasing_keys_of(&self, Span { mut key, mut end }: Span) -> Result<Span, Error> {
        self.prefix.prefix_range(&mut key, &mut end)?;
        Ok(Span { key, end })
    }

    /// Revokes other clients' leasing keys. Returns the highest creation revision among `leasing_keys`; any remaining
    /// key up to that revision belongs to this client.
    async fn revoke_others(&self, below: &Client, leasing_keys: &[KeyValue]) -> Result<i64, Error> {
        let ours = lock(&self.cache).lease();
        for kv in leasing_keys.iter().filter(|kv| kv.lease != ours || ours.is_none()) {
            let unchanged = Compare::create_revision(&kv.key).eq(kv.create_revision);
            let revoke = Put::new(&kv.key, REVOKE).ignore_lease();
            // The owner may serve its cached value until the key is gone, so an interrupted wait starts over.
            loop {
                let revoked = below.txn().when(unchanged.clone()).then(revoke.clone()).await?;
                if !revoked.succeeded {
                    break;
                }
                let deletes = below.watch(&kv.key).from_revision(revoked.revision() + 1).only_deletes();
                match async { deletes.monitored().await?.try_next().await }.await {
                    Ok(Some(_)) => break,
                    // The creation revisions that were read before a restore prove nothing.
                    Err(Error::RolledBack) => return Ok(0),
                    Ok(None) | Err(Error::Compacted { .. }) => {}
                    Err(error) => return Err(error),
                }
            }
        }
        Ok(leasing_keys.iter().map(|kv| kv.create_revision).max().unwrap_or(0))
    }
}

/// Extracts the response to the operation from the response to the wrapping transaction.
fn first_response(outer: TxnResponse) -> OpResponse {
    let mut response = outer.responses.into_iter().next().expect("a transaction has one response per operation");
    match &mut response {
        OpResponse::Get(get) => get.header = outer.header,
        OpResponse::Put(put) => put.header = outer.header,
        OpResponse::Delete(delete) => delete.header = outer.header,
        OpResponse::Txn(txn) => txn.header = outer.header,
    }
    response
}
