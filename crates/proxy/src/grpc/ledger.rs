//! Counts memory that the proxy cannot wait for, in total and for each client connection.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use bytes::Bytes;

/// A connection may always hold this much, so that other clients cannot block its health checks and renewals.
const FLOOR_BYTES: usize = 64 << 10;

/// One connection's part of a total.
#[derive(Default)]
pub(super) struct Account {
    capacity: usize,
    total: Arc<AtomicUsize>,
    own: AtomicUsize,
    releases: AtomicUsize,
}

/// Memory that counts until it is dropped.
pub(super) struct Entry {
    account: Arc<Account>,
    pub(super) bytes: usize,
}

impl Account {
    pub(super) fn new(capacity: usize) -> Arc<Account> {
        Arc::new(Account { capacity, ..Account::default() })
    }

    pub(super) fn for_connection(&self) -> Arc<Account> {
        Arc::new(Account { capacity: self.capacity, total: Arc::clone(&self.total), ..Account::default() })
    }

    /// Returns whether the total is used up, and `bytes` more would take this connection past its floor.
    pub(super) fn refuses(&self, bytes: usize) -> bool {
        self.own.load(Relaxed).saturating_add(bytes) > FLOOR_BYTES && self.total.load(Relaxed) > self.capacity
    }

    /// Returns a number that changes whenever the connection frees memory. It is `None` unless the connection holds
    /// memory while the total is used up.
    pub(super) fn progress_under_pressure(&self) -> Option<usize> {
        self.refuses(FLOOR_BYTES).then(|| self.releases.load(Relaxed))
    }

    pub(super) fn enter(self: &Arc<Account>, bytes: usize) -> Entry {
        let mut entry = Entry { account: Arc::clone(self), bytes: 0 };
        entry.grow(bytes);
        entry
    }

    /// Counts `data` and `overhead_bytes` for as long as any part of `data` is in use.
    pub(super) fn track(self: &Arc<Account>, data: Bytes, overhead_bytes: usize) -> Bytes {
        Bytes::from_owner(Tracked { _entry: self.enter(data.len() + overhead_bytes), data })
    }
}

impl Entry {
    pub(super) fn grow(&mut self, bytes: usize) {
        self.bytes += bytes;
        self.account.own.fetch_add(bytes, Relaxed);
        self.account.total.fetch_add(bytes, Relaxed);
    }
}

impl Drop for Entry {
    fn drop(&mut self) {
        self.account.own.fetch_sub(self.bytes, Relaxed);
        self.account.total.fetch_sub(self.bytes, Relaxed);
        self.account.releases.fetch_add(1, Relaxed);
    }
}

struct Tracked {
    data: Bytes,
    _entry: Entry,
}

impl AsRef<[u8]> for Tracked {
    fn as_ref(&self) -> &[u8] {
        &self.data
    }
}
