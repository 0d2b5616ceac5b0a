//! Stores the cached values of the leasing layer and tracks which keys must not be cached.

use crate::{GetResponse, Header, KeyValue, Lease, LeaseId};
use ::bytes::Bytes;
use cetera_proto::etcdserverpb::RangeRequest;
use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// The maximum number of cached keys. Further keys are read from the cluster.
const MAX_CACHED: usize = 65_536;
/// How long a contended key stays uncached (Go's `revokeBackoff`).
const REVOKE_BACKOFF: Duration = Duration::from_secs(2);
/// The minimum size at which the backoff map is pruned.
const MIN_PRUNE_SIZE: usize = 1024;

/// A key range, or a single key if `end` is empty.
#[derive(Clone, Debug, Eq, PartialEq)]
pub(super) struct Span {
    pub(super) key: Bytes,
    pub(super) end: Bytes,
}

impl Span {
    fn covers(&self, key: &Bytes) -> bool {
        match &self.end[..] {
            b"" => self.key == key,
            b"\0" => *key >= self.key,
            end => *key >= self.key && key[..] < *end,
        }
    }
}

#[derive(Default)]
pub(super) struct Cache {
    /// The lease of the leasing keys. `None` disables caching.
    lease: Option<Arc<Lease>>,
    cached: HashMap<Bytes, Entry>,
    /// The keys being acquired. `false` means that the pending result is already stale.
    acquiring: HashMap<Bytes, bool>,
    /// This client's writes in flight, by sequence number.
    writing: HashMap<u64, Vec<Span>>,
    writes: u64,
    back_off: HashMap<Bytes, Instant>,
    /// The size at which the backoff map is pruned next.
    prune_at: usize,
    /// The newest response header.
    header: Header,
}

struct Entry {
    /// `None` if the key does not exist.
    kv: Option<KeyValue>,
    /// The creation revision of the leasing key.
    since: i64,
}

/// The result of a cache lookup.
pub(super) enum Found {
    Hit(GetResponse),
    /// Read from the cluster and try to cache the result.
    Acquire(Arc<Lease>),
    /// Read from the cluster without caching.
    Bypass,
}

impl Cache {
    pub(super) fn begin(&mut self, lease: Arc<Lease>) {
        self.lease = Some(lease);
    }

    /// Returns the lease of this client's leasing keys.
    pub(super) fn lease(&self) -> Option<LeaseId> {
        self.lease.as_ref().map(|lease| lease.id())
    }

    /// Clears and disables the cache.
    pub(super) fn end(&mut self) -> Option<Arc<Lease>> {
        self.cached = HashMap::new();
        // The cluster may have been restored to an older revision.
        self.header = Header::default();
        self.lease.take()
    }

    /// Records a response header. Cached values are unmodified, so they are valid at the newest known revision.
    pub(super) fn observe(&mut self, header: Header) {
        if header.revision > self.header.revision {
            self.header = header;
        }
    }

    /// Looks up a key. After `Acquire`, the caller must call [`Cache::acquired`].
    pub(super) fn find(&mut self, get: &RangeRequest) -> Found {
        let is_plain = get.range_end.is_empty()
            && [get.revision, get.min_mod_revision, get.max_mod_revision] == [0; 3]
            && [get.min_create_revision, get.max_create_revision] == [0; 2];
        let Some(lease) = self.lease.as_ref().filter(|lease| is_plain && lease.is_alive()) else {
            return Found::Bypass;
        };
        if let Some(cached) = self.cached.get(&get.key) {
            return Found::Hit(build_response(get, cached.kv.clone(), self.header));
        }
        let is_free = !get.serializable
            && !get.key.is_empty()
            && self.cached.len() < MAX_CACHED
            && !self.acquiring.contains_key(&get.key)
            && self.back_off.get(&get.key).is_none_or(|at| at.elapsed() > REVOKE_BACKOFF)
            && !self.writing.values().flatten().any(|span| span.covers(&get.key));
        if !is_free {
            return Found::Bypass;
        }
        self.acquiring.insert(get.key.clone(), true);
        Found::Acquire(Arc::clone(lease))
    }

    /// Caches the value that was read with the leasing key, unless it is stale.
    pub(super) fn store(&mut self, key: &Bytes, lease: &Arc<Lease>, kv: Option<KeyValue>, header: Header) {
        self.observe(header);
        let is_current = self.lease.as_ref().is_some_and(|current| Arc::ptr_eq(current, lease));
        if is_current && self.acquiring.get(key) == Some(&true) {
            // The caller's key may be a slice of a large response.
            self.cached.insert(Bytes::copy_from_slice(key), Entry { kv, since: header.revision });
        }
    }

    /// Ends an attempt to acquire a key.
    pub(super) fn acquired(&mut self, key: &Bytes) {
        self.acquiring.remove(key);
    }

    /// Evicts a key that another client wants to write.
    pub(super) fn forget(&mut self, key: &Bytes) {
        self.cached.remove(key);
        if let Some(is_current) = self.acquiring.get_mut(key) {
            *is_current = false;
        }
        self.back_off(key);
    }

    /// Stops caching a key for the backoff period.
    pub(super) fn back_off(&mut self, key: &Bytes) {
        if self.back_off.len() >= self.prune_at {
            self.back_off.retain(|_, at| at.elapsed() <= REVOKE_BACKOFF);
            self.prune_at = (2 * self.back_off.len()).max(MIN_PRUNE_SIZE);
        }
        self.back_off.insert(Bytes::copy_from_slice(key), Instant::now());
    }

    /// Ends the backoff for a key.
    pub(super) fn allow(&mut self, key: &Bytes) {
        self.back_off.remove(key);
    }

    /// Evicts the keys in `spans` and blocks caching them until [`Cache::written`]. Returns the write's sequence number
    /// and, for each span, the creation revision of its leasing key, or 0 if it was not a single cached key.
    pub(super) fn write(&mut self, spans: &[Span]) -> (u64, Vec<i64>) {
        let since = spans.iter().map(|span| match self.cached.get(&span.key) {
            Some(cached) if span.end.is_empty() => cached.since,
            _ => 0,
        });
        let since = since.collect();
        for span in spans {
            if span.end.is_empty() {
                self.cached.remove(&span.key);
            } else {
                self.cached.retain(|key, _| !span.covers(key));
            }
        }
        for (key, is_current) in &mut self.acquiring {
            *is_current &= !spans.iter().any(|span| span.covers(key));
        }
        self.writes += 1;
        self.writing.insert(self.writes, spans.to_vec());
        (self.writes, since)
    }

    pub(super) fn written(&mut self, number: u64) {
        self.writing.remove(&number);
    }
}

/// Builds the response to a single-key read.
pub(super) fn build_response(get: &RangeRequest, kv: Option<KeyValue>, header: Header) -> GetResponse {
    let count = i64::from(kv.is_some());
    let mut kvs: Vec<KeyValue> = kv.into_iter().filter(|_| !get.count_only).collect();
    if get.keys_only {
        kvs.iter_mut().for_each(|kv| kv.value = Bytes::new());
    }
    GetResponse { header, kvs, count, more: false }
}
