//! Limits the bulk writes that a member has in flight, so that they queue here, where other writes can pass them, and
//! not in the log.
//!
//! The window follows the latency, as a delay-based congestion window does. It grows until bulk writes take somewhat
//! longer than the fastest write, which keeps the disks and links busy with a short queue. That queue may be several
//! times longer while no other client is writing.

/// The window's bounds. The minimum doubles while no other client is writing, and one write is always admitted.
const BYTES_MIN: u64 = 1 << 20;
const BYTES_MAX: u64 = 256 << 20;
/// The queueing delay to aim for, in addition to the shortest commit, for which a batch may wait anyway.
const DELAY_MS: u64 = 12;
/// The factor for that delay once no other client has written for `ALONE_AFTER_MS`.
const ALONE_FACTOR: u64 = 8;
const ALONE_AFTER_MS: u64 = 10_000;
/// Writes count as lost if nothing completes for this long, or for `LOST_AFTER` times the last latency if that is more.
const LOST_MS: u64 = 500;
const LOST_AFTER: u64 = 4;

#[derive(Debug, Default)]
pub(super) struct Window {
    bytes: u64,
    /// The running total of the bulk bytes proposed, and the part of it that has completed or been lost.
    sent: u64,
    settled: u64,
    progress_ms: u64,
    term: u64,
    /// The lowest latency of any write in this term, and the latest.
    shortest_ms: Option<u64>,
    latest_ms: u64,
    other_write_ms: Option<u64>,
}

/// The window's record of a write in flight.
#[derive(Copy, Clone, Debug)]
pub(super) struct Sent {
    pub(super) at_ms: u64,
    /// [`Window::sent`] after this write.
    total: u64,
    /// 0 unless it is a bulk write.
    bulk_bytes: u64,
}

impl Window {
    /// Starts measuring again if there is a new leader. Writes that went to the old one may be lost.
    pub(super) fn follow(&mut self, term: u64) {
        if std::mem::replace(&mut self.term, term) != term {
            (self.settled, self.shortest_ms) = (self.sent, None);
        }
    }

    pub(super) fn follows(&self, term: u64) -> bool {
        self.term == term
    }

    /// Returns the bulk bytes that may be proposed now, and whether none are in flight.
    pub(super) fn room(&mut self, now_ms: u64) -> (usize, bool) {
        if now_ms >= self.progress_ms + LOST_MS.max(LOST_AFTER * self.latest_ms) {
            self.settled = self.sent;
        }
        self.bytes = self.bytes.clamp(BYTES_MIN * self.factor(now_ms).min(2), BYTES_MAX);
        // The first write of a term goes alone, so that its latency includes no queue.
        let bytes = if self.shortest_ms.is_some() { self.bytes } else { 0 };
        (bytes.saturating_sub(self.sent - self.settled) as usize, self.sent == self.settled)
    }

    pub(super) fn send(&mut self, bulk_bytes: usize, now_ms: u64) -> Sent {
        if self.sent == self.settled {
            self.progress_ms = now_ms;
        }
        self.sent += bulk_bytes as u64;
        Sent { at_ms: now_ms, total: self.sent, bulk_bytes: bulk_bytes as u64 }
    }

    /// Records that a write was applied. The log is ordered, so no earlier write is still in flight.
    pub(super) fn applied(&mut self, sent: Sent, is_backlogged: bool, now_ms: u64) {
        let latency_ms = now_ms - sent.at_ms;
        let shortest_ms = self.shortest_ms.map_or(latency_ms, |shortest| shortest.min(latency_ms));
        (self.settled, self.progress_ms) = (self.settled.max(sent.total), now_ms);
        (self.shortest_ms, self.latest_ms) = (Some(shortest_ms), latency_ms);
        let delay_ms = (DELAY_MS + shortest_ms) * self.factor(now_ms);
        let target_ms = shortest_ms + delay_ms;
        let step = sent.bulk_bytes * target_ms.abs_diff(latency_ms).min(delay_ms) / delay_ms / 2;
        if latency_ms > target_ms {
            self.bytes = self.bytes.saturating_sub(step);
        } else if is_backlogged {
            self.bytes += step;
        }
    }

    /// Records that a write has ended without a latency to learn from.
    pub(super) fn settle(&mut self, sent: Sent) {
        self.settled = self.settled.max(sent.total);
    }

    /// Records a write by a client that has no bulk writes on this member.
    pub(super) fn note_other_write(&mut self, now_ms: u64) {
        self.bytes /= self.factor(now_ms);
        self.other_write_ms = Some(now_ms);
    }

    fn factor(&self, now_ms: u64) -> u64 {
        if self.other_write_ms.is_none_or(|at_ms| now_ms >= at_ms + ALONE_AFTER_MS) { ALONE_FACTOR } else { 1 }
    }
}
