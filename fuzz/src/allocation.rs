//! Limits allocations to [`BYTES_MAX`], which the engine cannot do without a sanitizer. It counts requested rather than
//! touched bytes, so trusting a length field too early fails immediately.

use std::alloc::{GlobalAlloc, Layout, System};
use std::sync::atomic::{AtomicUsize, Ordering};

/// The most bytes that a process may have allocated, including the corpus and the engine.
pub const BYTES_MAX: usize = 1 << 30;

/// The system allocator with a byte limit.
pub struct Bounded;

static IN_USE: AtomicUsize = AtomicUsize::new(0);

fn reserve(bytes: usize) {
    if IN_USE.fetch_add(bytes, Ordering::Relaxed) + bytes > BYTES_MAX {
        // The panic message needs memory too.
        IN_USE.store(0, Ordering::Relaxed);
        panic!("more than {BYTES_MAX} bytes were allocated");
    }
}

fn release(bytes: usize) {
    // Saturates, because a panic resets the count.
    IN_USE.update(Ordering::Relaxed, Ordering::Relaxed, |used| used.saturating_sub(bytes));
}

// SAFETY: every call is forwarded unchanged to the system allocator.
unsafe impl GlobalAlloc for Bounded {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        reserve(layout.size());
        // SAFETY: the caller upholds the contract of `GlobalAlloc`.
        unsafe { System.alloc(layout) }
    }

    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        reserve(layout.size());
        // SAFETY: the caller upholds the contract of `GlobalAlloc`.
        unsafe { System.alloc_zeroed(layout) }
    }

    unsafe fn dealloc(&self, ptr: *mut u8, layout: Layout) {
        release(layout.size());
        // SAFETY: the caller upholds the contract of `GlobalAlloc`.
        unsafe { System.dealloc(ptr, layout) }
    }

    unsafe fn realloc(&self, ptr: *mut u8, layout: Layout, size: usize) -> *mut u8 {
        reserve(size);
        release(layout.size());
        // SAFETY: the caller upholds the contract of `GlobalAlloc`.
        unsafe { System.realloc(ptr, layout, size) }
    }
}
