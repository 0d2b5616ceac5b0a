//! Accounts for the memory that clients' requests hold, across all threads of a member.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use bytes::Bytes;

use crate::status::{Code, other};
use crate::transport::Status;

/// Maximum memory for responses, even without a memory limit. More would not make any client faster.
const RESPONSES_BYTES_MAX: usize = 128 << 20;

#[derive(Copy, Clone, Debug, Eq, PartialEq)]
pub enum Category {
    Requests,
    Responses,
    Watchers,
    /// Parts of the index that only a pinned view keeps alive.
    Views,
}

#[derive(Debug, Default)]
pub struct Budget {
    used: [AtomicUsize; 4],
}

/// Memory that counts toward a budget until this value is dropped.
#[derive(Debug)]
pub struct Charge {
    budget: Arc<Budget>,
    category: Category,
    bytes: usize,
}

impl Budget {
    /// Records memory that is already allocated.
    pub fn charge(self: &Arc<Self>, category: Category, bytes: usize) -> Charge {
        self.used[category as usize].fetch_add(bytes, Relaxed);
        Charge { budget: Arc::clone(self), category, bytes }
    }

    /// Reserves memory if there is room for it.
    pub fn try_charge(self: &Arc<Self>, category: Category, bytes: usize) -> Option<Charge> {
        (category != Category::Responses || self.used(category) + bytes <= RESPONSES_BYTES_MAX)
            .then(|| self.charge(category, bytes))
    }

    pub fn used(&self, category: Category) -> usize {
        self.used[category as usize].load(Relaxed)
    }

    /// Returns whether responses should use as little memory as they can.
    pub fn is_tight(&self) -> bool {
        self.used(Category::Responses) > RESPONSES_BYTES_MAX / 2
    }

    /// Returns the retryable error for work that is rejected for lack of memory.
    pub fn exhausted(&self) -> Status {
        other(Code::Unavailable, "etcdserver: too many responses are waiting for their clients; retry later")
    }
}

impl Charge {
    /// Changes the amount, whether or not there is room for it.
    pub fn resize(&mut self, bytes: usize) {
        let before = std::mem::replace(&mut self.bytes, bytes);
        self.budget.used[self.category as usize].fetch_add(bytes.wrapping_sub(before), Relaxed);
    }

    /// Keeps the charge until `data` and all its slices are dropped, wherever they are queued.
    pub fn attach(self, data: Bytes) -> Bytes {
        Bytes::from_owner(Charged { data, _charge: self })
    }
}

impl Drop for Charge {
    fn drop(&mut self) {
        self.resize(0);
    }
}

struct Charged {
    data: Bytes,
    _charge: Charge,
}

impl AsRef<[u8]> for Charged {
    fn as_ref(&self) -> &[u8] {
        &self.data
    }
}
