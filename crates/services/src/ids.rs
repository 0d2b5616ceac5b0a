//! Generates request IDs and lease IDs.

use std::sync::atomic::{AtomicU64, Ordering};

/// Set in every ID, which is therefore never 0 and always has the same length. The bit above it stays clear: it marks
/// the node's own requests, and would make a lease ID negative (L-1).
const MARKER: u64 = 1 << 62;

/// Generates IDs (ID-5) for all frontend threads, from a 62-bit counter that starts at a random value.
///
/// A member matches entries with waiting clients by their IDs, so no two processes of a cluster may use the same one.
/// etcd derives its IDs from 16 bits of the member ID and the clock, which two members can share.
#[derive(Debug)]
pub struct RequestIds {
    next: AtomicU64,
}

impl RequestIds {
    /// Starts at `random`, which comes from [`cetera_node::Node::first_request_id`].
    pub fn new(random: u64) -> Self {
        RequestIds { next: AtomicU64::new(random) }
    }

    pub fn next_id(&self) -> u64 {
        MARKER | (self.next.fetch_add(1, Ordering::Relaxed) & (MARKER - 1))
    }

    pub(crate) fn next_lease_id(&self) -> i64 {
        self.next_id() as i64
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// ID-5, L-1.
    #[test]
    fn ids_stay_positive_when_the_counter_wraps() {
        let ids = RequestIds::new(u64::MAX);
        assert_eq!(ids.next_lease_id(), i64::MAX);
        assert_eq!([ids.next_id(), ids.next_id()], [MARKER, MARKER + 1]);
    }
}
