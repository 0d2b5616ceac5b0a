//! Handles pages of memory-mapped files that the disk cannot read.
//!
//! Accessing such a page raises SIGBUS, which would kill the process, and kill it again after a restart as soon as it
//! read the same page. The handler replaces the page with zeros instead. Stored data is checksummed and zeros are never
//! a valid record, so the reader reports corruption, as it would for a flipped bit, and the member is repaired as
//! usual.

use std::ffi::c_int;
use std::ptr;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Once, OnceLock};

use memmap2::Mmap;

/// Maximum number of guarded maps. A SIGBUS in any further map kills the process.
const MAPS_MAX: usize = 1 << 14;

/// The guarded maps. Each entry is a page-aligned address with the base-2 logarithm of the length in its low bits, or 0
/// for a free slot.
static MAPS: [AtomicUsize; MAPS_MAX] = [const { AtomicUsize::new(0) }; MAPS_MAX];

/// The index at which a free slot was last found.
static HINT: AtomicUsize = AtomicUsize::new(0);

static PAGE_BYTES: AtomicUsize = AtomicUsize::new(0);

/// The previous SIGBUS action. Rust installs its own handler to report stack overflows.
static BEFORE: OnceLock<libc::sigaction> = OnceLock::new();

/// A map whose length is a power of two and whose unreadable pages appear as zeros.
pub(super) struct GuardedMap {
    map: Mmap,
    place: Option<&'static AtomicUsize>,
}

impl GuardedMap {
    pub(super) fn new(map: Mmap) -> Self {
        static INSTALL: Once = Once::new();
        INSTALL.call_once(install);
        let entry = map.as_ptr() as usize | map.len().trailing_zeros() as usize;
        let from = HINT.load(Ordering::Relaxed);
        let free = |at: &usize| MAPS[*at].compare_exchange(0, entry, Ordering::AcqRel, Ordering::Relaxed).is_ok();
        let at = (0..MAPS_MAX).map(|step| (from + step) % MAPS_MAX).find(free);
        HINT.store(at.unwrap_or(from), Ordering::Relaxed);
        Self { map, place: at.map(|at| &MAPS[at]) }
    }
}

impl std::ops::Deref for GuardedMap {
    type Target = Mmap;

    fn deref(&self) -> &Mmap {
        &self.map
    }
}

impl Drop for GuardedMap {
    /// Unregisters the map before it is unmapped, because its addresses may be reused immediately.
    fn drop(&mut self) {
        if let Some(place) = self.place {
            place.store(0, Ordering::Release);
        }
    }
}

fn install() {
    // SAFETY: `sysconf` only queries the system. The handler is valid for the life of the process, and no other Cetera
    // code handles this signal.
    unsafe {
        PAGE_BYTES.store(libc::sysconf(libc::_SC_PAGESIZE) as usize, Ordering::Release);
        let mut before: libc::sigaction = std::mem::zeroed();
        if libc::sigaction(libc::SIGBUS, ptr::null(), &mut before) == 0 && BEFORE.set(before).is_ok() {
            let mut action: libc::sigaction = std::mem::zeroed();
            action.sa_sigaction = on_bus_error as *const () as usize;
            action.sa_flags = libc::SA_SIGINFO | libc::SA_ONSTACK;
            libc::sigaction(libc::SIGBUS, &action, ptr::null_mut());
        }
    }
}

/// Handles SIGBUS. The faulting instruction is retried when this returns. Must not lock or allocate.
extern "C" fn on_bus_error(signal: c_int, info: *mut libc::siginfo_t, _: *mut libc::c_void) {
    // SAFETY: the kernel passes a valid `info`. The replaced page belongs to a registered, read-only map, which is
    // alive because the faulting thread is reading it.
    unsafe {
        let at = (*info).si_addr() as usize;
        let is_ours = |map: &AtomicUsize| {
            let entry = map.load(Ordering::Acquire);
            let (start, log2) = (entry & !0xfff, entry & 0xfff);
            entry != 0 && at >= start && at - start < 1 << log2
        };
        if (*info).si_code > 0 && MAPS.iter().any(is_ours) {
            let len = PAGE_BYTES.load(Ordering::Acquire);
            let page = (at & !(len - 1)) as *mut libc::c_void;
            let flags = libc::MAP_PRIVATE | libc::MAP_ANONYMOUS | libc::MAP_FIXED;
            if libc::mmap(page, len, libc::PROT_READ, flags, -1, 0) != libc::MAP_FAILED {
                return;
            }
        }
        // Restore the previous action, which handles the signal when the instruction faults again.
        if let Some(before) = BEFORE.get() {
            libc::sigaction(signal, before, ptr::null_mut());
        }
    }
}
