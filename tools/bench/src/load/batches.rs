//! Fills a store quickly, with transactions of many puts.

use std::cell::RefCell;
use std::rc::Rc;
use std::time::{Duration, Instant};

use super::requests::{KeyNames, Requests};
use super::unary::Load;
use super::wire;

/// Limits a transaction to three quarters of the initial HTTP/2 window, because gRPC-Go may withhold the rest. Small
/// transactions also keep the load from inflating etcd's memory, which holds its last 5,000 Raft entries.
const MAX_BYTES: usize = 48_000;
/// The default of `--max-txn-ops`.
pub(crate) const MAX_PUTS: usize = 128;
/// An upper bound on the tags and lengths around one put.
const PUT_OVERHEAD: usize = 12;
/// Enough transactions to keep a cluster busy without delaying its heartbeats for long.
const IN_FLIGHT: usize = 64;
/// Rejected transactions are retried until none has succeeded for this long, which outlasts an election.
const RETRY_FOR: Duration = Duration::from_secs(30);

struct Batches<F> {
    put: F,
    puts: usize,
    per_batch: usize,
    /// The batches to send, last first.
    pending: Vec<usize>,
    /// The batch of each slot.
    in_flight: [usize; IN_FLIGHT],
    /// The revision of each put.
    revisions: Vec<i64>,
    last_success: Instant,
}

impl<F> Batches<F> {
    fn puts_of(&self, slot: usize) -> std::ops::Range<usize> {
        let first = self.in_flight[slot] * self.per_batch;
        first..self.puts.min(first + self.per_batch)
    }
}

impl<F: Fn(usize, &mut Vec<u8>)> Requests for Batches<F> {
    fn next(&mut self, slot: usize, body: &mut Vec<u8>) -> Option<&'static str> {
        self.in_flight[slot] = self.pending.pop()?;
        self.puts_of(slot).for_each(|n| (self.put)(n, body));
        Some(wire::TXN)
    }

    fn on_response(&mut self, slot: usize, _bytes: usize, message: &[u8]) -> Result<(), String> {
        let puts = self.puts_of(slot);
        self.revisions[puts].fill(wire::header_revision(message));
        self.last_success = Instant::now();
        Ok(())
    }

    fn retries(&mut self, slot: usize) -> bool {
        let retries = self.last_success.elapsed() < RETRY_FOR;
        if retries {
            self.pending.push(self.in_flight[slot]);
        } else {
            self.pending.clear();
        }
        retries
    }

    fn needs_responses(&self) -> bool {
        true
    }

    fn largest(&self) -> usize {
        MAX_BYTES
    }
}

/// Writes `puts` keys, each of at most `largest` bytes with its value, and returns the revision of each write. `put`
/// appends the put with the given number to a transaction.
///
/// # Errors
/// If a connection breaks, or the server keeps rejecting transactions.
pub async fn load(
    address: &str,
    puts: usize,
    largest: usize,
    put: impl Fn(usize, &mut Vec<u8>) + 'static,
) -> Result<Vec<i64>, String> {
    load_at_most(MAX_PUTS, address, puts, largest, put).await
}

/// Like [`load`], but with at most `max_puts` puts in each transaction.
pub(crate) async fn load_at_most(
    max_puts: usize,
    address: &str,
    puts: usize,
    largest: usize,
    put: impl Fn(usize, &mut Vec<u8>) + 'static,
) -> Result<Vec<i64>, String> {
    let per_batch = (MAX_BYTES / (largest + PUT_OVERHEAD)).min(max_puts);
    let batches = Rc::new(RefCell::new(Batches {
        put,
        puts,
        per_batch,
        pending: (0..puts.div_ceil(per_batch)).rev().collect(),
        in_flight: [0; IN_FLIGHT],
        revisions: vec![0; puts],
        last_success: Instant::now(),
    }));
    Load::start(address, 4, IN_FLIGHT, batches.clone()).complete().await?;
    Ok(std::mem::take(&mut batches.borrow_mut().revisions))
}

/// Writes the first `keys` keys in ascending order, `rounds` times over.
///
/// # Errors
/// See [`load`].
pub async fn fill(address: &str, names: KeyNames, keys: u64, rounds: u64, value_len: usize) -> Result<(), String> {
    let value = vec![b'v'; value_len];
    let put = move |n, body: &mut Vec<u8>| wire::then_put(body, &names.name(n as u64 % keys), &value);
    load(address, (keys * rounds) as usize, names.len + value_len, put).await.map(drop)
}
