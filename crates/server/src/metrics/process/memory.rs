//! Renders the memory limit, the memory in use, and the work that was rejected for lack of memory.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

use cetera_services::budget::{Budget, Category};

use crate::metrics::{family, metric};
use crate::system::anonymous_bytes;

pub(crate) static MEMORY: Memory = Memory { budget: Mutex::new(None), evictions: AtomicU64::new(0) };

#[derive(Debug)]
pub(crate) struct Memory {
    /// The budget of the member that started last.
    budget: Mutex<Option<Arc<Budget>>>,
    evictions: AtomicU64,
}

impl Memory {
    pub(crate) fn observe(&self, budget: Arc<Budget>) {
        *self.budget.lock().unwrap_or_else(PoisonError::into_inner) = Some(budget);
    }

    pub(crate) fn evicted(&self) {
        self.evictions.fetch_add(1, Ordering::Relaxed);
    }

    pub(crate) fn budget(&self) -> Arc<Budget> {
        self.budget.lock().unwrap_or_else(PoisonError::into_inner).clone().unwrap_or_default()
    }

    pub(super) fn render(&self, out: &mut String) {
        let budget = self.budget();
        let help = "The memory limit in bytes, or 0 if there is none.";
        metric(out, "gauge", "cetera_memory_limit_bytes", help, budget.limit().unwrap_or(0));
        if let Some(bytes) = anonymous_bytes() {
            let help = "The anonymous memory of the process in bytes, to which the limit applies.";
            metric(out, "gauge", "cetera_memory_used_bytes", help, bytes);
        }
        let series = Category::ALL.map(|kind| (format!("category=\"{}\"", kind.name()), budget.used(kind) as u64));
        family(out, "gauge", "cetera_memory_charged_bytes", "The memory held for clients in bytes.", series);
        let help = "The total number of requests rejected for lack of memory.";
        metric(out, "counter", "cetera_memory_rejections_total", help, budget.rejections());
        let help = "The total number of stalled client connections closed to free memory.";
        metric(out, "counter", "cetera_memory_evictions_total", help, self.evictions.load(Ordering::Relaxed));
    }
}
