//! Accounts for the memory that clients' requests hold, across all threads of a member.
//!
//! The limit applies to the whole process, but only work for clients is charged. The server measures the process
//! regularly; whatever the charges do not explain (the index, the logs, allocator slack) reduces the room for them.
//!
//! Invariant: every category has room for some work, however much memory the rest of the process uses. A member whose
//! index exceeds the limit therefore stays usable for recovery.

mod watchers;

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering::Relaxed};

use bytes::Bytes;
pub use cetera_formats::Size;

pub(crate) use self::watchers::WatcherState;
use crate::limits;
use crate::status::{Code, other};
use crate::transport::Status;
use crate::usage::{LimitKind, Rejections};

#[derive(Copy, Clone, Debug, Eq, PartialEq)]
pub enum Category {
    Requests,
    Responses,
    Watchers,
    /// Parts of the index that only a pinned view keeps alive.
    Views,
    /// Open streams and their unsent messages.
    Streams,
}

impl Category {
    pub const ALL: [Category; 5] =
        [Category::Requests, Category::Responses, Category::Watchers, Category::Views, Category::Streams];

    pub fn name(self) -> &'static str {
        match self {
            Category::Requests => "requests",
            Category::Responses => "responses",
            Category::Watchers => "watchers",
            Category::Views => "views",
            Category::Streams => "streams",
        }
    }

    fn bytes_max(self) -> usize {
        match self {
            Category::Responses => limits::RESPONSES_BYTES_MAX,
            Category::Requests | Category::Streams => limits::REQUESTS_BYTES_MAX,
            Category::Watchers | Category::Views => usize::MAX,
        }
    }
}

#[derive(Debug, Default)]
pub struct Budget {
    used: [AtomicUsize; Category::ALL.len()],
    /// 0 means no limit.
    limit: AtomicUsize,
    /// The part of the last measurement that was not charged.
    uncharged: AtomicUsize,
    /// The part of [`Category::Watchers`] that is not unsent events.
    watcher_state: AtomicUsize,
    rejections: AtomicU64,
    /// The limits on the member's own resources that have rejected work.
    pub rejected: Rejections,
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

    /// Reserves memory if there is room for it. An unused category has room for any amount, so no work waits forever.
    pub(crate) fn try_charge(self: &Arc<Self>, category: Category, bytes: usize) -> Option<Charge> {
        let used = self.used(category);
        (used == 0 || used.saturating_add(bytes) <= self.allowance(category)).then(|| self.charge(category, bytes))
    }

    /// Charges a response that was built in the background until it is dropped. Fails if there is no room for it.
    pub(crate) fn hold(self: &Arc<Self>, category: Category, response: Bytes) -> Result<Bytes, Status> {
        if response.len() <= limits::PART_BYTES_MIN {
            return Ok(response);
        }
        Ok(self.try_charge(category, response.len()).ok_or_else(|| self.exhausted())?.attach(response))
    }

    pub fn used(&self, category: Category) -> usize {
        self.used[category as usize].load(Relaxed)
    }

    /// Returns how much a category may use in total, given what the rest of the process uses now.
    pub fn allowance(&self, category: Category) -> usize {
        let others = Category::ALL.into_iter().filter(|other| *other != category).map(|other| self.used(other));
        let share = self.limit().filter(|_| category == Category::Requests).map(|it| it / limits::REQUESTS_DIVISOR);
        let free = others.fold(self.capacity(), usize::saturating_sub).min(share.unwrap_or(usize::MAX));
        free.clamp(limits::ALLOWANCE_BYTES_MIN, category.bytes_max())
    }

    /// Returns the most that one decoded request may take. A write is decoded again when it is applied, so that is half
    /// of what all requests could have.
    pub fn request_bytes_max(&self) -> usize {
        let share = self.limit().map_or(usize::MAX, |limit| limit / limits::REQUESTS_DIVISOR);
        (self.capacity().min(share) / 2).max(limits::ALLOWANCE_BYTES_MIN)
    }

    /// Returns whether a category has used more than half of its allowance.
    pub fn is_low_on(&self, category: Category) -> bool {
        self.used(category) > self.allowance(category) / 2
    }

    /// Returns whether responses should use as little memory as they can.
    pub fn is_low(&self) -> bool {
        self.is_low_on(Category::Responses)
    }

    /// Returns whether uncharged memory alone leaves clients no more than the minimum.
    pub fn is_full(&self) -> bool {
        self.capacity() <= limits::ALLOWANCE_BYTES_MIN
    }

    /// Counts a rejection, and returns the retryable error for work that is rejected for lack of memory.
    pub fn exhausted(&self) -> Status {
        self.rejections.fetch_add(1, Relaxed);
        self.rejected.note(LimitKind::Memory);
        let limit = match self.limit() {
            Some(limit) => format!("--memory-limit is {}", Size(limit)),
            None => "built-in limit; --memory-limit is not set".to_owned(),
        };
        other(Code::Unavailable, format!("etcdserver: not enough memory for this request ({limit}); retry later"))
    }

    /// Works like [`Budget::exhausted`] for a decoded request. The error is final if no retry could succeed.
    pub(crate) fn refusal(&self, bytes: usize) -> Status {
        let Some(limit) = self.limit().filter(|limit| bytes > limit / limits::REQUESTS_DIVISOR / 2) else {
            return self.exhausted();
        };
        // An oversized request is its client's error, and not a condition of the member.
        self.rejections.fetch_add(1, Relaxed);
        let remedy = "split it, or raise the limit";
        let text =
            format!("etcdserver: this request needs too much memory (--memory-limit is {}); {remedy}", Size(limit));
        other(Code::ResourceExhausted, text)
    }

    pub fn rejections(&self) -> u64 {
        self.rejections.load(Relaxed)
    }

    pub fn limit(&self) -> Option<usize> {
        Some(self.limit.load(Relaxed)).filter(|limit| *limit > 0)
    }

    pub fn set_limit(&self, limit: Option<usize>) {
        self.limit.store(limit.unwrap_or(0), Relaxed);
    }

    /// Records the current size of the process.
    pub fn measured(&self, bytes: usize) {
        let charged = Category::ALL.into_iter().map(|category| self.used(category));
        self.uncharged.store(charged.fold(bytes, usize::saturating_sub), Relaxed);
    }

    /// Returns the memory available to all categories together.
    fn capacity(&self) -> usize {
        let usable = self.limit().map_or(usize::MAX, |limit| limit - limit / limits::HEADROOM_DIVISOR);
        usable.saturating_sub(self.uncharged.load(Relaxed))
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

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: usize = 1 << 20;

    fn budget(limit: usize) -> Arc<Budget> {
        let budget = Arc::<Budget>::default();
        budget.set_limit(Some(limit));
        budget
    }

    #[test]
    fn the_budget_is_the_memory_that_the_rest_of_the_process_leaves() {
        let budget = budget(500 * MIB);
        let requests = budget.charge(Category::Requests, 30 * MIB);
        budget.measured(350 * MIB);
        let responses = budget.try_charge(Category::Responses, 50 * MIB).expect("400 MiB are usable");
        assert!(budget.is_low() && !budget.is_full());
        assert!(budget.try_charge(Category::Responses, 1).is_none());
        drop(requests);
        assert_eq!(budget.allowance(Category::Responses), 80 * MIB);
        let slice = responses.attach(Bytes::from_static(b"data")).slice(1..);
        assert_eq!(budget.used(Category::Responses), 50 * MIB);
        drop(slice);
        budget.measured(0);
        assert_eq!(
            (budget.used(Category::Responses), budget.allowance(Category::Responses)),
            (0, limits::RESPONSES_BYTES_MAX)
        );
    }

    #[test]
    fn some_work_fits_when_the_index_exceeds_the_limit() {
        let budget = budget(512 * MIB);
        budget.measured(600 * MIB);
        assert!(budget.is_full());
        let parts: Vec<_> = std::iter::from_fn(|| budget.try_charge(Category::Responses, MIB)).take(99).collect();
        assert_eq!(parts.len() * MIB, limits::ALLOWANCE_BYTES_MIN);
        assert!(budget.try_charge(Category::Requests, 10 * MIB).is_some());
        let status = budget.exhausted();
        assert!(status.code == 14 && status.message.contains("--memory-limit is 512MiB"), "{status:?}");
        assert_eq!(budget.rejections(), 1);
        assert!(budget.rejected.take().eq([LimitKind::Memory]));
        budget.refusal(129 * MIB);
        assert_eq!(budget.rejected.take().next(), None);
        assert_eq!([128 * MIB, 129 * MIB].map(|bytes| budget.refusal(bytes).code), [14, 8]);
    }
}
