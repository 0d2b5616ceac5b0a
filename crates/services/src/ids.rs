//! Generates request IDs and lease IDs.

use std::sync::atomic::{AtomicU64, Ordering};

use cetera_node::node::FRONTEND_REQUEST_BIT;

/// Mask for the bits of a request ID below the member prefix.
const SUFFIX: u64 = (1 << 48) - 1;

/// Generates request IDs (ID-5) for all frontend threads. An ID consists of the member's two bytes, the frontend bit,
/// and an increasing counter that is seeded from the time.
#[derive(Debug)]
pub struct RequestIds {
    member: u64,
    next: AtomicU64,
}

impl RequestIds {
    pub fn new(first: u64) -> Self {
        RequestIds { member: first & !SUFFIX, next: AtomicU64::new(first & SUFFIX) }
    }

    pub fn next_id(&self) -> u64 {
        let number = self.next.fetch_add(1, Ordering::Relaxed) & (SUFFIX >> 1);
        self.member | FRONTEND_REQUEST_BIT | number
    }

    /// Returns the next lease ID, which is positive (L-1).
    pub fn next_lease_id(&self) -> i64 {
        (self.next_id() & i64::MAX as u64) as i64
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// ID-5, L-1.
    #[test]
    fn ids_count_up_within_their_member() {
        let ids = RequestIds::new(0x9abc_2345_6789_ab01);
        assert_eq!(ids.next_id(), 0x9abc_a345_6789_ab01);
        assert_eq!(ids.next_id(), 0x9abc_a345_6789_ab02);
        assert_eq!(ids.next_lease_id(), 0x1abc_a345_6789_ab03);
        // The counter wraps without affecting the member bits.
        let ids = RequestIds::new(1 << 48 | SUFFIX);
        assert_eq!(ids.next_id(), 1 << 48 | SUFFIX);
        assert_eq!(ids.next_id(), 1 << 48 | FRONTEND_REQUEST_BIT);
    }
}
