//! Runs the server with fault injection for tests (`cetera_server::faults`). This binary is not shipped.
//!
//! If `CETERA_TEST_HEAP` names a Unix socket, each connection to it receives the peak growth of the heap, in bytes,
//! since the previous one.

use std::alloc::{GlobalAlloc, Layout};
use std::io::Write as _;
use std::os::unix::net::UnixListener;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use mimalloc::MiMalloc;

struct Counting;

#[global_allocator]
static ALLOCATOR: Counting = Counting;
static HELD: AtomicUsize = AtomicUsize::new(0);
static PEAK: AtomicUsize = AtomicUsize::new(0);

// SAFETY: every call is forwarded unchanged.
#[allow(unsafe_code)]
unsafe impl GlobalAlloc for Counting {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        PEAK.fetch_max(HELD.fetch_add(layout.size(), Relaxed) + layout.size(), Relaxed);
        // SAFETY: the caller's guarantees carry over.
        unsafe { MiMalloc.alloc(layout) }
    }

    unsafe fn dealloc(&self, at: *mut u8, layout: Layout) {
        HELD.fetch_sub(layout.size(), Relaxed);
        // SAFETY: the caller's guarantees carry over.
        unsafe { MiMalloc.dealloc(at, layout) }
    }
}

fn report_heap(listener: &UnixListener) {
    let mut before = 0;
    for mut stream in listener.incoming().flatten() {
        let held = HELD.load(Relaxed);
        let _ = write!(stream, "{}", PEAK.swap(held, Relaxed).saturating_sub(std::mem::replace(&mut before, held)));
    }
}

fn main() {
    if let Some(path) = std::env::var_os("CETERA_TEST_HEAP") {
        let listener = UnixListener::bind(path).expect("CETERA_TEST_HEAP is a free path");
        std::thread::spawn(move || report_heap(&listener));
    }
    std::process::exit(cetera_server::main(std::env::args_os().skip(1).collect()));
}
