//! Assembles each line of a streamed response in memory, so that it is sent as one HTTP/1.1 chunk (J-5). Clients such
//! as etcd3gw and APISIX parse one object per chunk.
//!
//! A chunk starts with its length, which is known only once the whole message has been converted. Large lines therefore
//! take turns in the memory budget: a line waits until there is room for it, and a client that stops reading one loses
//! its connection while memory is low.
//!
//! Invariant: a client receives a line whole, or else an error line or a connection reset.

use std::future::poll_fn;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cetera_json_api::Status;
use cetera_log as log;
use cetera_services::budget::{Budget, Category};
use cetera_services::limits;
use tokio::sync::oneshot;
use tokio::task::{JoinHandle, spawn_local};
use tokio::time::{Instant, sleep, timeout};

use super::output::{CHUNK_BYTES, Output, Unsent};
use crate::front::abort::Abort;
use crate::front::http1::Written;

/// How long a line waits for memory. Many rounds of stalled clients can be closed in this time.
const WAIT_MAX: Duration = Duration::from_secs(300);
/// The interval at which a waiting line checks the budget, which other threads share.
const RETRY_INTERVAL: Duration = Duration::from_millis(50);
/// While memory is low, a line may take 1/`LOW_SHARE_DIVISOR` of the room, so that short lines overtake long ones.
const LOW_SHARE_DIVISOR: usize = 16;
/// A line can always grow to this length. It exceeds the JSON of any message that is too short to wait.
const LINE_BYTES_MIN: usize = 8 * CHUNK_BYTES;
/// While memory is low, a client must read `PROGRESS_BYTES` in each `STALL_TIMEOUT`, as on HTTP/2.
const PROGRESS_BYTES: usize = 256 << 10;
const STALL_TIMEOUT: Duration = Duration::from_millis(limits::LOW_CONNECTION_STALL_MS);
const REVIEW_INTERVAL: Duration = Duration::from_millis(500);

pub(super) struct Assembler {
    budget: Arc<Budget>,
    written: Written,
    /// Ends when the transport has dropped the previous line.
    sending: Option<JoinHandle<()>>,
}

impl Assembler {
    pub(super) fn new(budget: Arc<Budget>, written: Written) -> Assembler {
        Assembler { budget, written, sending: None }
    }

    /// Returns the next line, or `None` after the last.
    pub(super) async fn next_line(&mut self, output: &mut Output) -> Result<Option<Bytes>, Status> {
        if let Some(sending) = self.sending.take() {
            let _ = sending.await;
        }
        let len = poll_fn(|cx| output.poll_message_len(cx)).await;
        let mut line = None;
        if len > CHUNK_BYTES {
            line = Some(self.reserve(len, output.estimate_json_len(), WAIT_MAX).await?);
        }
        while let Some(part) = poll_fn(|cx| output.poll_part(cx)).await? {
            if part.is_last && line.is_none() {
                return Ok(Some(part.json));
            }
            let mut joined = line.take().unwrap_or_else(|| self.allocate(0));
            self.append(&mut joined, &part.json)?;
            if part.is_last {
                let (budget, written) = (Arc::clone(&self.budget), self.written.clone());
                self.sending = Some(spawn_local(abort_if_stalled(joined.on_drop(), budget, written, output.abort())));
                return Ok(Some(Bytes::from_owner(joined)));
            }
            line = Some(joined);
        }
        Ok(None)
    }

    /// Waits for the memory for a message of `len` bytes, whose JSON is longer and has about `estimate` bytes.
    async fn reserve(&self, len: usize, estimate: usize, wait_max: Duration) -> Result<Unsent, Status> {
        let deadline = Instant::now() + wait_max;
        loop {
            let (total, room) = (self.total(), self.room());
            // Admitting long lines only up to half of the allowance leaves them room to outgrow their estimates.
            let is_low =
                self.budget.is_low_on(Category::Streams) && self.budget.used(Category::Streams) > limits::RESERVE_BYTES;
            // The estimate may be too high, so a line that would get most of the memory does not wait for more.
            let needed = if is_low { estimate.saturating_mul(LOW_SHARE_DIVISOR) } else { estimate.min(total / 4 * 3) };
            if len.max(needed) <= room {
                return Ok(self.allocate(estimate.min(room)));
            }
            if len > total || Instant::now() >= deadline {
                return Err(self.reject(len));
            }
            sleep(RETRY_INTERVAL).await;
        }
    }

    fn allocate(&self, bytes: usize) -> Unsent {
        Unsent::new(Vec::with_capacity(bytes), self.budget.charge(Category::Streams, bytes))
    }

    /// Fails instead of waiting if the line cannot grow, because lines that hold memory could wait for each other.
    fn append(&self, line: &mut Unsent, json: &[u8]) -> Result<(), Status> {
        let needed = line.json.len() + json.len();
        if needed > line.json.capacity() {
            // The old buffer exists until it has been copied.
            let capacity = (needed + needed / 2).min(self.room().max(LINE_BYTES_MIN));
            if capacity < needed {
                return Err(self.reject(needed));
            }
            line.charge.resize(capacity);
            line.json.reserve_exact(capacity - line.json.len());
        }
        line.json.extend_from_slice(json);
        Ok(())
    }

    /// Returns the memory that all streams may use. It fits an event of the default maximum size at any memory limit.
    fn total(&self) -> usize {
        self.budget.allowance(Category::Streams) + limits::RESERVE_BYTES
    }

    fn room(&self) -> usize {
        self.total().saturating_sub(self.budget.used(Category::Streams))
    }

    /// Returns the error for a line of at least `bytes`. Also logs it, because some clients ignore error lines.
    fn reject(&self, bytes: usize) -> Status {
        let status = self.budget.exhausted();
        let message = format!("{}, or set \"fragment\" to split this response of over {bytes} bytes", status.message);
        log::warning!("ended a JSON stream whose response does not fit in memory", "error" = message.as_str());
        Status::new(status.code, message)
    }
}

/// Waits until a line has been `sent`, and aborts its response if the client stalls while memory is low.
async fn abort_if_stalled(mut sent: oneshot::Receiver<()>, budget: Arc<Budget>, written: Written, abort: Abort) {
    let mut progress = Progress::default();
    while timeout(REVIEW_INTERVAL, &mut sent).await.is_err() {
        if progress.is_stalled(written.take()) && budget.is_low_on(Category::Streams) {
            abort.trigger();
        }
    }
}

/// The bytes written and the time passed since a client last made progress.
#[derive(Default)]
struct Progress {
    bytes: usize,
    elapsed: Duration,
}

impl Progress {
    /// Records the bytes that were written in one `REVIEW_INTERVAL`, and returns whether the client has stalled.
    fn is_stalled(&mut self, bytes: usize) -> bool {
        *self = Progress { bytes: self.bytes + bytes, elapsed: self.elapsed + REVIEW_INTERVAL };
        if self.bytes >= PROGRESS_BYTES {
            *self = Progress::default();
        }
        self.elapsed >= STALL_TIMEOUT
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use futures_util::FutureExt as _;

    use super::*;

    const MIB: usize = 1 << 20;

    fn assembler() -> Assembler {
        Assembler::new(Arc::default(), Written::default())
    }

    #[tokio::test(flavor = "current_thread")]
    async fn a_long_line_waits_for_memory_until_its_deadline() {
        let assembler = assembler();
        let others = assembler.budget.charge(Category::Streams, 300 * MIB);
        assert!(assembler.reserve(MIB, 2 * MIB, Duration::ZERO).await.is_ok());
        assert!(assembler.reserve(20 * MIB, 30 * MIB, Duration::from_millis(1)).await.is_err());
        let mut waiting = pin!(assembler.reserve(20 * MIB, 30 * MIB, WAIT_MAX));
        assert!(waiting.as_mut().now_or_never().is_none());
        drop(others);
        let _line = waiting.await.unwrap();
        assert_eq!(assembler.budget.used(Category::Streams), 30 * MIB);
    }

    #[tokio::test(flavor = "current_thread")]
    async fn a_line_cannot_outgrow_the_budget() {
        let assembler = assembler();
        assembler.budget.set_limit(Some(1));
        let total = assembler.total();
        assert!(assembler.reserve(total + 1, 2 * total, WAIT_MAX).now_or_never().is_some_and(|line| line.is_err()));
        for estimate in [MIB, 2 * total] {
            let mut line = assembler.reserve(MIB, estimate, WAIT_MAX).await.unwrap();
            while assembler.append(&mut line, &[b' '; CHUNK_BYTES]).is_ok() {
                assert!((line.json.capacity()..=total).contains(&assembler.budget.used(Category::Streams)));
            }
            assert!(line.json.len() >= total / 2, "{}", line.json.len());
        }
    }

    #[test]
    fn a_slow_client_is_not_stalled() {
        let reviews = STALL_TIMEOUT.div_duration_f64(REVIEW_INTERVAL) as usize;
        let mut progress = Progress::default();
        assert!((0..3 * reviews).all(|_| !progress.is_stalled(PROGRESS_BYTES.div_ceil(reviews))));
        assert_eq!((0..3 * reviews).position(|_| progress.is_stalled(100)), Some(reviews - 1));
        assert!(!progress.is_stalled(PROGRESS_BYTES));
    }
}
