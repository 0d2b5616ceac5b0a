//! Generates random KV and Lease requests over a few keys, so that they conflict.
//!
//! The requests depend only on the numbers from [`Random`] and the outcomes passed to [`Generator::note`]. Every value is
//! unique within a run, and a transaction that writes no value also puts a marker ([`crate::keys::MARK`]), so that
//! watch events identify most calls. Some deletes and `ignore_value` puts deliberately have no marker.
//!
//! A compare-and-swap takes two requests: [`Generator::next`] returns the write after the read completes.

mod known;
mod ops;
pub mod rights;
mod txn;

use bytes::Bytes;
use cetera_proto::etcdserverpb as pb;

pub use known::Known;
pub use ops::NAMES;

use crate::history::{Outcome, Request};
use crate::keys;

/// A source of random numbers.
pub trait Random {
    /// Returns a number in `0..below`. `below` must not be 0.
    fn pick(&mut self, below: u64) -> u64;
    /// Returns a number that is unique within the run.
    fn unique(&mut self) -> u64;
}

/// Returns `len` bytes of one of three texts. They shrink somewhat on their own, and much more against earlier copies.
pub fn shared_text(len: usize) -> impl Iterator<Item = u8> {
    let field = move |at: u32| format!("field={:x};", (at + len as u32 % 3 * 1_000).wrapping_mul(2_654_435_761));
    (0..).flat_map(move |at| field(at).into_bytes()).take(len)
}

/// The weight of each kind of request. At least one must be nonzero.
#[derive(Clone, Debug)]
pub struct Mix {
    /// Put, with any flags.
    pub put: u32,
    /// Range of one key.
    pub get: u32,
    /// Range of several keys, with any options, at the current or a past revision.
    pub range: u32,
    /// Percentage of `get` and `range` requests that are serializable.
    pub serializable_percent: u32,
    /// DeleteRange without a marker.
    pub delete: u32,
    /// A transaction that deletes and puts a marker.
    pub delete_marked: u32,
    /// A transaction on several keys, possibly nested.
    pub txn: u32,
    /// A transaction that does not write: empty, compare-only, with ranges, or nested.
    pub txn_read: u32,
    /// A read followed by a compare-and-swap.
    pub swap: u32,
    /// Compaction below the last observed revision.
    pub compact: u32,
    /// Maximum distance of a compaction from that revision.
    pub compact_behind: u64,
    /// Lease grant, revoke, time-to-live and keep-alive.
    pub lease: u32,
    /// Maximum lease TTL in seconds.
    pub lease_ttl_max: u64,
    /// Percentage of puts that attach a lease.
    pub attach_percent: u32,
    pub value_bytes_max: u64,
    /// Whether most values are long, and filled with [`shared_text`].
    pub compressible: bool,
}

impl Default for Mix {
    fn default() -> Self {
        Self {
            put: 22,
            get: 14,
            range: 14,
            serializable_percent: 20,
            delete: 4,
            delete_marked: 5,
            txn: 14,
            txn_read: 5,
            swap: 10,
            compact: 2,
            compact_behind: 60,
            lease: 6,
            lease_ttl_max: 12,
            attach_percent: 12,
            value_bytes_max: 40,
            compressible: false,
        }
    }
}

impl Mix {
    /// Returns random weights for swarm testing: some kinds are absent and others dominate.
    pub fn swarm(rng: &mut dyn Random) -> Self {
        let usual = Self::default();
        let compact_behind = [5, 60, 200, 500][rng.pick(4) as usize];
        let lease_ttl_max = [3, 12, 60][rng.pick(3) as usize];
        let value_bytes_max = [40, 40, 400, 3_000][rng.pick(4) as usize];
        let mut share = |usual: u32| match rng.pick(6) {
            0 => 0,
            1 => usual * 4,
            2 => usual.div_ceil(3),
            _ => usual,
        };
        Self {
            put: share(usual.put).max(4),
            get: share(usual.get),
            range: share(usual.range),
            serializable_percent: share(usual.serializable_percent),
            delete: share(usual.delete),
            delete_marked: share(usual.delete_marked),
            txn: share(usual.txn),
            txn_read: share(usual.txn_read),
            swap: share(usual.swap),
            compact: share(usual.compact).min(4),
            compact_behind,
            lease: share(usual.lease),
            lease_ttl_max,
            attach_percent: share(usual.attach_percent),
            value_bytes_max,
            compressible: false,
        }
    }

    fn kinds(&self) -> [(u32, Kind); 9] {
        [
            (self.put, Kind::Put),
            (self.get, Kind::Get),
            (self.range, Kind::Range),
            (self.delete, Kind::Delete),
            (self.delete_marked, Kind::DeleteMarked),
            (self.txn, Kind::Txn),
            (self.txn_read, Kind::TxnRead),
            (self.compact, Kind::Compact),
            (self.lease, Kind::Lease),
        ]
    }
}

#[derive(Copy, Clone, Debug)]
enum Kind {
    Put,
    Get,
    Range,
    Delete,
    DeleteMarked,
    Txn,
    TxnRead,
    Compact,
    Lease,
}

/// Generates the requests of one client.
#[derive(Clone, Debug)]
pub struct Generator {
    mix: Mix,
    pub known: Known,
    /// This client's marker key.
    mark: Bytes,
    swap: Option<Swap>,
}

/// A compare-and-swap in progress.
#[derive(Clone, Debug)]
enum Swap {
    /// The read is in flight. The write gets `tries` attempts.
    Reading { key: Bytes, tries: u32 },
    /// `changed` is the key's mod revision, or 0 if it does not exist.
    Read { key: Bytes, changed: i64, tries: u32 },
    /// The write is in flight.
    Writing { key: Bytes, tries: u32 },
}

impl Generator {
    /// `client` must be unique, such as [`crate::history::Call::client`].
    pub fn new(mix: Mix, client: u32) -> Self {
        let mark = [keys::MARK, format!("{client}").as_bytes()].concat();
        Self { mix, known: Known::default(), mark: mark.into(), swap: None }
    }

    /// Returns the next request. The previous one must have completed or been abandoned.
    pub fn next(&mut self, rng: &mut dyn Random) -> Request {
        if let Some(Swap::Read { key, changed, tries }) = self.swap.take() {
            self.swap = Some(Swap::Writing { key: key.clone(), tries });
            return Request::Txn(self.swap_txn(rng, key, changed));
        }
        let kinds = self.mix.kinds();
        let total: u32 = kinds.iter().map(|(share, _)| share).sum::<u32>() + self.mix.swap;
        let mut at = rng.pick(u64::from(total.max(1))) as u32;
        for (share, kind) in kinds {
            if at < share {
                return self.make(kind, rng);
            }
            at -= share;
        }
        let key = ops::key(rng);
        self.swap = Some(Swap::Reading { key: key.clone(), tries: 1 + rng.pick(4) as u32 });
        Request::Range(pb::RangeRequest { key, ..Default::default() })
    }

    /// Records an outcome. Clients that share a generator may report in any order.
    pub fn note(&mut self, request: &Request, outcome: &Outcome) {
        self.known.note(request, outcome);
        let Outcome::Done(response) = outcome else {
            self.swap = None;
            return;
        };
        self.swap = match self.swap.take() {
            Some(Swap::Reading { key, tries }) => {
                known::changed_at(response, &key).map(|changed| Swap::Read { key, changed, tries })
            }
            // Retry a failed swap with the revision that its failure branch read.
            Some(Swap::Writing { key, tries }) if tries > 1 => {
                known::swap_lost_to(response, &key).map(|changed| Swap::Read { key, changed, tries: tries - 1 })
            }
            _ => None,
        };
    }

    fn make(&mut self, kind: Kind, rng: &mut dyn Random) -> Request {
        match kind {
            Kind::Put => Request::Put(self.put(rng)),
            Kind::Get => Request::Range(self.get(rng)),
            Kind::Range => Request::Range(self.range(rng)),
            Kind::Delete => Request::DeleteRange(ops::delete(rng)),
            Kind::DeleteMarked => Request::Txn(self.delete_marked(rng)),
            Kind::Txn => Request::Txn(self.txn(rng)),
            Kind::TxnRead => Request::Txn(self.txn_read(rng)),
            Kind::Compact => Request::Compact(self.compact(rng)),
            Kind::Lease => self.lease(rng),
        }
    }
}

#[cfg(test)]
mod tests;
