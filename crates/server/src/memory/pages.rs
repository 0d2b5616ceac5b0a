//! Controls transparent huge pages on Linux. Errors are ignored, because a failure only costs memory.

use std::sync::atomic::{AtomicBool, Ordering};

static HAD_HUGE_PAGES: AtomicBool = AtomicBool::new(false);

/// Disables transparent huge pages, which make every thread's heap and every connection's buffers resident in full,
/// and save little CPU time even with millions of keys. Call this before the allocator starts.
#[cfg(target_os = "linux")]
pub extern "C" fn disable_huge_pages() {
    HAD_HUGE_PAGES.store(rustix::thread::transparent_huge_pages_are_disabled() == Ok(false), Ordering::Relaxed);
    let _ = rustix::thread::disable_transparent_huge_pages(true);
}

/// Restores the setting that the process started with, because child processes inherit it.
pub fn restore_huge_pages() {
    if HAD_HUGE_PAGES.load(Ordering::Relaxed) {
        #[cfg(target_os = "linux")]
        let _ = rustix::thread::disable_transparent_huge_pages(false);
    }
}
