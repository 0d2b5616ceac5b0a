//! Guarantees monotonic reads.

use super::Kind;
use crate::op::txn::is_read_only;
use crate::{Client, Error, Op, OpResponse};
use cetera_proto::etcdserverpb::TxnRequest;
use cetera_proto::etcdserverpb::request_op::Request;
use std::sync::atomic::{AtomicI64, Ordering as Atomic};

impl Client {
    /// Returns a clone whose reads are never older than any response or watch event that it or its clones have seen.
    ///
    /// Linearizable reads already have this property, but a [serializable](crate::Get::serializable) read may reach a
    /// member that is behind. This client then tries the other endpoints, and finally falls back to a linearizable
    /// read.
    ///
    /// ```
    /// # cetera_testing::example! { |client|
    /// let client = client.ordered();
    /// let written = client.put("config", "on").await?.revision();
    /// assert!(client.get("config").serializable().await?.revision() >= written);
    /// # }
    /// ```
    pub fn ordered(&self) -> Client {
        self.with_layer(Kind::Ordering(Ordering::default()))
    }
}

#[derive(Default)]
pub(super) struct Ordering {
    seen: AtomicI64,
}

impl Ordering {
    pub(super) fn observe(&self, revision: i64) {
        self.seen.fetch_max(revision, Atomic::Relaxed);
    }

    pub(super) async fn execute(&self, below: &Client, mut op: Op) -> Result<OpResponse, Error> {
        let seen = self.seen.load(Atomic::Relaxed);
        if is_serializable(&op) {
            // Requests are sent round-robin, so this tries each endpoint once.
            for _ in 0..below.core.balancer.len() {
                let response = below.execute(op.clone()).await?;
                if response.revision() >= seen {
                    self.observe(response.revision());
                    return Ok(response);
                }
            }
            make_linearizable(&mut op);
        }
        let response = below.execute(op).await?;
        self.observe(response.revision());
        Ok(response)
    }
}

/// Returns `true` if a member may serve the operation from its local state.
fn is_serializable(op: &Op) -> bool {
    match op {
        Op::Get(get) => get.request.serializable,
        Op::Txn(txn) => is_read_only(&txn.request),
        Op::Put(_) | Op::Delete(_) => false,
    }
}

fn make_linearizable(op: &mut Op) {
    match op {
        Op::Get(get) => get.request.serializable = false,
        Op::Txn(txn) => make_txn_linearizable(&mut txn.request),
        Op::Put(_) | Op::Delete(_) => {}
    }
}

fn make_txn_linearizable(txn: &mut TxnRequest) {
    for op in txn.success.iter_mut().chain(&mut txn.failure) {
        match &mut op.request {
            Some(Request::RequestRange(get)) => get.serializable = false,
            Some(Request::RequestTxn(txn)) => make_txn_linearizable(txn),
            _ => {}
        }
    }
}
