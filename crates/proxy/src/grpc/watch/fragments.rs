//! Holds the responses of upstream watches, and accounts for their memory.

use std::ops::Deref;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use cetera_proto::etcdserverpb::WatchResponse;
use prost::Message as _;

use crate::grpc::admission::scaled;

/// The size of all responses above which unshared watches stop reading ahead, and stalled clients are evicted.
const TOTAL_BYTES: usize = 64 << 20;
/// The approximate memory of a response with one event, in addition to its encoded size.
const RESPONSE_BYTES: usize = 512;

/// The size of all responses in the process.
static HELD_BYTES: AtomicUsize = AtomicUsize::new(0);

/// [`TOTAL_BYTES`], or less under a memory limit.
static LOW_BYTES: AtomicUsize = AtomicUsize::new(TOTAL_BYTES);

pub(super) fn limit_memory(memory_bytes: usize) {
    LOW_BYTES.store(scaled(TOTAL_BYTES, memory_bytes), Ordering::Relaxed);
}

pub(super) fn is_memory_low() -> bool {
    HELD_BYTES.load(Ordering::Relaxed) > LOW_BYTES.load(Ordering::Relaxed)
}

/// Returns whether replays should wait before they start.
pub(super) fn is_memory_exhausted() -> bool {
    HELD_BYTES.load(Ordering::Relaxed) > 2 * LOW_BYTES.load(Ordering::Relaxed)
}

/// A complete response: its fragments, in order.
#[derive(Clone)]
pub(super) struct Fragments(Arc<Held>);

struct Held {
    fragments: Vec<WatchResponse>,
    bytes: usize,
}

impl Fragments {
    pub(super) fn new(mut fragments: Vec<WatchResponse>) -> Fragments {
        fragments.shrink_to_fit();
        fragments.iter_mut().for_each(|fragment| fragment.events.shrink_to_fit());
        let bytes = fragments.iter().map(|fragment| RESPONSE_BYTES + fragment.encoded_len()).sum();
        HELD_BYTES.fetch_add(bytes, Ordering::Relaxed);
        Fragments(Arc::new(Held { fragments, bytes }))
    }

    pub(super) fn bytes(&self) -> usize {
        self.0.bytes
    }
}

impl Deref for Fragments {
    type Target = [WatchResponse];
    fn deref(&self) -> &[WatchResponse] {
        &self.0.fragments
    }
}

impl Drop for Held {
    fn drop(&mut self) {
        HELD_BYTES.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}
