//! Allocates with mimalloc, because the server constantly frees small buffers on a different thread than the one that
//! allocated them.

use std::alloc::{GlobalAlloc, Layout};

use mimalloc::MiMalloc;

/// The alignment of every block that mimalloc returns.
const NATURAL_ALIGNMENT: usize = size_of::<usize>();

// SAFETY: the declarations match `mimalloc.h`, and any thread may call the functions at any time.
unsafe extern "C" {
    /// Returns free memory to the operating system.
    pub(crate) safe fn mi_collect(force: bool);
    safe fn mi_malloc(size: usize) -> *mut u8;
}

/// Like [`MiMalloc`], which takes the slower path for aligned blocks even if any block would do.
pub(crate) struct Allocator;

// SAFETY: all blocks come from mimalloc, which frees and resizes them in the same way however they were allocated.
unsafe impl GlobalAlloc for Allocator {
    #[inline]
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        if layout.align() <= NATURAL_ALIGNMENT {
            return mi_malloc(layout.size());
        }
        // SAFETY: the caller's guarantees are passed on.
        unsafe { MiMalloc.alloc(layout) }
    }

    #[inline]
    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        // SAFETY: as above.
        unsafe { MiMalloc.alloc_zeroed(layout) }
    }

    #[inline]
    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        // SAFETY: as above.
        unsafe { MiMalloc.dealloc(block, layout) }
    }

    #[inline]
    unsafe fn realloc(&self, block: *mut u8, layout: Layout, size: usize) -> *mut u8 {
        // SAFETY: as above.
        unsafe { MiMalloc.realloc(block, layout, size) }
    }
}
