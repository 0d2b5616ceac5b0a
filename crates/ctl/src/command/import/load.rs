//! Writes validated pairs to a cluster in batches.
//!
//! The loader reads the keys of a batch, decides what to do with each, and writes them in one transaction. Without
//! `--overwrite`, the transaction requires that none of its keys exists. After a conflict or a lost response, the
//! loader reads the keys again, so every write is based on a fresh read.

use super::Options;
use super::input::{Input, request_bytes};
use super::record::Pair;
use super::summary::{Outcome, Summary};
use crate::connect::rpc;
use crate::transfer::client::{Bounded, describe, is_too_large};
use crate::transfer::{Ticker, quoted};
use cetera_proto::cause::Cause;
use cetera_proto::etcdserverpb::compare::{CompareResult, CompareTarget, TargetUnion};
use cetera_proto::etcdserverpb::request_op::Request;
use cetera_proto::etcdserverpb::response_op::Response;
use cetera_proto::etcdserverpb::{Compare, LeaseTimeToLiveRequest, PutRequest, RangeRequest, RequestOp, TxnRequest};
use std::collections::HashMap;
use std::time::Duration;

/// etcd's default `--max-txn-ops`.
const BATCH_KEYS_MAX: usize = 128;
/// The size of a batch of several keys, which leaves a margin below etcd's default `--max-request-bytes`.
const BATCH_BYTES_MAX: usize = 1 << 20;
/// The most leases whose state is cached, which takes about 1 MB.
const LEASES_MAX: usize = 50_000;
/// The most consecutive attempts at one batch. It exceeds the seven halvings that lead to a single key.
const ATTEMPTS_MAX: u32 = 20;
/// The delay after a transient error, so that the attempts outlast an election.
const RETRY_DELAY: Duration = Duration::from_millis(250);

pub(super) struct Loader {
    client: Bounded,
    options: Options,
    /// The most keys in a batch. It halves when a batch exceeds a limit or conflicts, and then grows back slowly.
    batch_keys: usize,
    /// Whether each lease exists.
    leases: HashMap<i64, bool>,
    pub(super) summary: Summary,
}

struct Item {
    pair: Pair,
    line: u64,
    /// The outcome of an earlier write whose response was lost, if it was applied.
    unconfirmed: Option<Outcome>,
}

impl Loader {
    pub(super) fn new(client: Bounded, options: Options, total: u64) -> Loader {
        let summary = Summary::new(total, options.dry_run);
        Loader { client, options, batch_keys: BATCH_KEYS_MAX, leases: HashMap::new(), summary }
    }

    pub(super) async fn load(&mut self, input: &mut Input) -> Result<(), String> {
        let (mut queue, mut attempts, mut ticker) = (Vec::new(), 0, Ticker::new());
        loop {
            let count = self.fill(&mut queue, input)?;
            if count == 0 {
                return Ok(());
            }
            let batch = &mut queue[..count];
            attempts += 1;
            let may_retry = attempts < ATTEMPTS_MAX;
            match self.attempt(batch).await {
                Ok(true) => {
                    queue.drain(..count);
                    attempts = 0;
                    self.batch_keys = BATCH_KEYS_MAX.min(self.batch_keys + 1);
                }
                Ok(false) if may_retry => self.batch_keys = count.div_ceil(2),
                Ok(false) => return Err(format!("{}: another client keeps creating and deleting it", locate(batch))),
                Err(error) if count > 1 && is_too_large(&error) => self.batch_keys = count / 2,
                Err(error) if may_retry && error.0.reason() == Cause::LeaseNotFound => self.leases.clear(),
                Err(error) if may_retry && is_retryable(&error) => tokio::time::sleep(RETRY_DELAY).await,
                Err(error) => return Err(format!("{}: {}", locate(batch), explain(&error))),
            }
            ticker.tick(|| self.summary.progress());
        }
    }

    /// Reads enough pairs into `queue` for a batch, and returns the number of items in that batch.
    fn fill(&self, queue: &mut Vec<Item>, input: &mut Input) -> Result<usize, String> {
        let (mut bytes, limit) = (0, BATCH_BYTES_MAX.min(self.options.request_bytes_max));
        for count in 0..self.batch_keys {
            if count == queue.len() {
                let Some(pair) = input.next_pair()? else { return Ok(count) };
                queue.push(Item { pair, line: input.line(), unconfirmed: None });
            }
            bytes += request_bytes(&queue[count].pair, self.options.overwrite);
            if bytes > limit && count > 0 {
                return Ok(count);
            }
        }
        Ok(self.batch_keys)
    }

    /// Imports a batch. Returns `false`, having written nothing, if another client created one of its keys.
    async fn attempt(&mut self, batch: &mut [Item]) -> Result<bool, rpc::Error> {
        let outcomes = self.decide(batch).await?;
        let mut writes: Vec<_> = batch.iter_mut().zip(&outcomes).filter(|(_, outcome)| outcome.is_write()).collect();
        if !self.options.dry_run && !writes.is_empty() {
            let earlier = self.summary.unconfirmed;
            self.summary.unconfirmed = earlier.max(writes.len());
            let written = self.write(writes.iter().map(|(item, _)| &item.pair).collect()).await;
            if written.as_ref().is_err_and(may_have_applied) {
                writes.iter_mut().for_each(|(item, outcome)| item.unconfirmed = Some(**outcome));
            } else {
                self.summary.unconfirmed = earlier;
            }
            if !written? {
                return Ok(false);
            }
        }
        for (item, outcome) in batch.iter().zip(outcomes) {
            let confirmed = item.unconfirmed.filter(|_| outcome == Outcome::Unchanged);
            self.summary.add(confirmed.unwrap_or(outcome), &item.pair.key);
        }
        self.summary.unconfirmed = 0;
        Ok(true)
    }

    async fn decide(&mut self, batch: &[Item]) -> Result<Vec<Outcome>, rpc::Error> {
        // A range over the batch could include unrelated keys, or keys that the user may not read.
        let read =
            |item: &Item| Request::RequestRange(RangeRequest { key: item.pair.key.clone(), ..Default::default() });
        let request = TxnRequest { success: batch.iter().map(read).map(op).collect(), ..Default::default() };
        let responses = self.client.call(&request, batch.len()).await?.responses;
        let mut outcomes = Vec::with_capacity(batch.len());
        for (at, Item { pair, .. }) in batch.iter().enumerate() {
            let current = match responses.get(at).and_then(|op| op.response.as_ref()) {
                Some(Response::ResponseRange(range)) => range.kvs.first(),
                _ => None,
            };
            outcomes.push(match current {
                Some(current) if current.value == pair.value => Outcome::Unchanged,
                Some(_) if !self.options.overwrite => Outcome::Exists,
                _ if pair.lease != 0 && !self.has_lease(pair.lease).await? => Outcome::LeaseGone,
                Some(_) => Outcome::Overwritten,
                None => Outcome::Created,
            });
        }
        Ok(outcomes)
    }

    async fn has_lease(&mut self, id: i64) -> Result<bool, rpc::Error> {
        if let Some(exists) = self.leases.get(&id) {
            return Ok(*exists);
        }
        let exists = self.client.call(&LeaseTimeToLiveRequest { id, keys: false }, 0).await?.ttl >= 0;
        if self.leases.len() == LEASES_MAX {
            self.leases.clear();
        }
        self.leases.insert(id, exists);
        Ok(exists)
    }

    /// Writes the pairs atomically, and returns whether the comparisons succeeded.
    async fn write(&self, pairs: Vec<&Pair>) -> Result<bool, rpc::Error> {
        let put = |Pair { key, value, lease }: &Pair| PutRequest {
            key: key.clone(),
            value: value.clone(),
            lease: *lease,
            ..Default::default()
        };
        let is_absent = |pair: &&Pair| Compare {
            key: pair.key.clone(),
            target: CompareTarget::Create as i32,
            result: CompareResult::Equal as i32,
            target_union: Some(TargetUnion::CreateRevision(0)),
            ..Default::default()
        };
        let compare = match (self.options.overwrite, &pairs[..]) {
            // The largest values fit in a put, but not in a transaction.
            (true, [pair]) => return self.client.call(&put(pair), 0).await.map(|_| true),
            (true, _) => Vec::new(),
            (false, _) => pairs.iter().map(is_absent).collect(),
        };
        let success = pairs.iter().map(|pair| op(Request::RequestPut(put(pair)))).collect();
        Ok(self.client.call(&TxnRequest { compare, success, failure: Vec::new() }, 0).await?.succeeded)
    }
}

fn op(request: Request) -> RequestOp {
    RequestOp { request: Some(request) }
}

/// Returns whether the cluster is briefly unavailable or overloaded. A request that used up its timeout is final.
fn is_retryable(error: &rpc::Error) -> bool {
    let status = &error.0;
    status.code != cetera_etcd::Code::DeadlineExceeded && (status.is_transient() || status.reason().is_throttled())
}

/// Returns whether a failed write may have been applied, as opposed to being rejected.
fn may_have_applied(error: &rpc::Error) -> bool {
    let status = &error.0;
    let is_rejected = status.is_etcd() && !status.is_transient() && !status.reason().is_timeout();
    status.reason() == Cause::ResponseTooLarge || !(is_rejected || status.never_processed || is_too_large(error))
}

fn locate(batch: &[Item]) -> String {
    let (first, last) = (&batch[0], &batch[batch.len() - 1]);
    match batch.len() {
        1 => format!("line {} (key {})", first.line, quoted(&first.pair.key)),
        _ => format!("lines {} to {} (starting at key {})", first.line, last.line, quoted(&first.pair.key)),
    }
}

fn explain(error: &rpc::Error) -> String {
    if error.0.reason() == Cause::PermissionDenied {
        format!("{error}; the user needs read and write permission for every key, and for other keys on their leases")
    } else if is_too_large(error) {
        format!("{error}; raise --max-request-bytes on the server, and the message size limits of the client or proxy")
    } else {
        describe(error)
    }
}
