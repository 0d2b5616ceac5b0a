//! Returns the allocator's free memory to the operating system.

use std::cell::Cell;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

/// How often a thread that is waiting for work calls [`trim_thread`].
pub(crate) const TRIM_INTERVAL: Duration = Duration::from_secs(10);

pub(crate) static PURGE: OnceLock<fn(bool)> = OnceLock::new();
/// How many times the size has become steady.
static SETTLEMENTS: AtomicU32 = AtomicU32::new(0);

/// Registers the function that makes the allocator return free memory to the operating system. Its argument says
/// whether memory is short. If not, the allocator may keep recently freed memory.
pub fn set_purge(purge: fn(bool)) {
    PURGE.get_or_init(|| purge);
}

/// Releases this thread's free memory, once each time that the process's size becomes steady. What other threads free
/// stays in the allocating thread's heap until that thread needs it again.
pub(crate) fn trim_thread() {
    thread_local!(static TRIMMED: Cell<u32> = const { Cell::new(0) });
    let settlements = SETTLEMENTS.load(Ordering::Relaxed);
    if TRIMMED.replace(settlements) != settlements
        && let Some(purge) = PURGE.get()
    {
        purge(false);
    }
}

/// Reports that the process's size has become steady.
pub(crate) fn settled() {
    SETTLEMENTS.fetch_add(1, Ordering::Relaxed);
}
