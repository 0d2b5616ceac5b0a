//! Disconnects clients that ping too often, as grpc-go does (G-5).
//!
//! `h2` acknowledges pings silently, so a scanner counts them in the incoming bytes. A ping is a strike if it follows
//! the previous one within `--grpc-keepalive-min-time`, or within two hours on a connection without calls. Any response
//! clears the strikes; the third strike closes the connection.

use std::cell::Cell;
use std::time::Duration;

/// grpc-go's `maxPingStrikes`.
const STRIKES_MAX: u32 = 2;
/// Minimum ping interval on a connection without calls (`defaultPingTimeout`).
const IDLE_MIN_TIME: Duration = Duration::from_secs(2 * 60 * 60);
const HEADER_BYTES: usize = 9;
const PREFACE_BYTES: usize = 24;
const DATA: u8 = 0;
const HEADERS: u8 = 1;
const RST_STREAM: u8 = 3;
const PING: u8 = 6;
const ACK: u8 = 1;

/// A GOAWAY frame with ENHANCE_YOUR_CALM. gRPC clients recognize the text and ping less often.
pub(crate) const GOAWAY: &[u8] = b"\x00\x00\x16\x07\x00\x00\x00\x00\x00\x7f\xff\xff\xff\x00\x00\x00\x0btoo_many_pings";

/// Counts matching frames in one direction of a connection, and lists the streams that a client resets.
#[derive(Debug)]
pub(crate) struct Scanner {
    /// Bytes until the next frame header.
    skip: usize,
    header: [u8; HEADER_BYTES],
    /// Bytes of `header` received so far.
    filled: usize,
    found: u32,
    /// `None` for the server's frames.
    resets: Option<Vec<u32>>,
}

impl Scanner {
    /// Counts pings.
    pub(crate) fn for_client() -> Self {
        Scanner { skip: PREFACE_BYTES, header: [0; HEADER_BYTES], filled: 0, found: 0, resets: Some(Vec::new()) }
    }

    /// Counts DATA and HEADERS frames. A client that estimates bandwidth may send a ping for each.
    pub(crate) fn for_server() -> Self {
        Scanner { skip: 0, header: [0; HEADER_BYTES], filled: 0, found: 0, resets: None }
    }

    pub(crate) fn scan(&mut self, mut bytes: &[u8]) {
        if self.filled > 0 {
            bytes = self.fill(bytes);
            if self.filled < HEADER_BYTES {
                return;
            }
            (self.skip, self.filled) = (self.count(self.header), 0);
        }
        let mut skip = self.skip;
        while let Some((header, rest)) = bytes.get(skip..).and_then(<[u8]>::split_first_chunk) {
            (skip, bytes) = (self.count(*header), rest);
        }
        self.skip = skip.saturating_sub(bytes.len());
        if skip < bytes.len() {
            self.fill(&bytes[skip..]);
        }
    }

    /// Continues an incomplete frame header, and returns the bytes after it.
    fn fill<'a>(&mut self, bytes: &'a [u8]) -> &'a [u8] {
        let (taken, rest) = bytes.split_at(bytes.len().min(HEADER_BYTES - self.filled));
        self.header[self.filled..][..taken.len()].copy_from_slice(taken);
        self.filled += taken.len();
        rest
    }

    /// Notes a frame, and returns the length of its payload.
    #[inline(always)]
    fn count(&mut self, [a, b, c, kind, flags, stream @ ..]: [u8; HEADER_BYTES]) -> usize {
        match (&mut self.resets, kind) {
            (None, DATA | HEADERS) => self.found += 1,
            (Some(_), PING) if flags & ACK == 0 => self.found += 1,
            // The highest bit is reserved.
            (Some(resets), RST_STREAM) => resets.push(u32::from_be_bytes(stream) & (u32::MAX >> 1)),
            _ => {}
        }
        u32::from_be_bytes([0, a, b, c]) as usize
    }

    pub(crate) fn take_resets(&mut self) -> Vec<u32> {
        self.resets.as_mut().map(std::mem::take).unwrap_or_default()
    }

    pub(crate) fn take(&mut self) -> u32 {
        std::mem::take(&mut self.found)
    }
}

/// A connection's activity, as seen by its [`Guard`].
#[derive(Debug, Default)]
pub(crate) struct Load {
    pub(crate) calls: Cell<usize>,
    /// Whether anything was sent since the last check.
    pub(crate) sent: Cell<bool>,
}

#[derive(Debug)]
pub(crate) struct Guard {
    min_time: Duration,
    last_ms: Option<u64>,
    strikes: u32,
    /// Frames sent but not yet matched by a ping. A bandwidth-estimating client pings when it reads a frame, which may
    /// be long after the write.
    credit: u32,
}

impl Guard {
    pub(crate) fn new(min_time: Duration) -> Self {
        Guard { min_time, last_ms: None, strikes: 0, credit: 0 }
    }

    pub(crate) fn sent(&mut self, frames: u32) {
        self.credit = self.credit.saturating_add(frames);
    }

    /// Returns whether the connection may stay open after these pings.
    pub(crate) fn allows(&mut self, pings: u32, load: &Load, now_ms: u64) -> bool {
        if load.sent.take() {
            self.strikes = 0;
            self.last_ms = None;
        }
        let paid = pings.min(self.credit);
        self.credit -= paid;
        for _ in paid..pings {
            let min_time = if load.calls.get() == 0 { IDLE_MIN_TIME } else { self.min_time };
            if self.last_ms.is_some_and(|last| now_ms - last < min_time.as_millis() as u64) {
                self.strikes += 1;
            }
            self.last_ms = Some(now_ms);
        }
        self.strikes <= STRIKES_MAX
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn frame(kind: u8, flags: u8, len: usize) -> Vec<u8> {
        let mut frame = vec![0, (len >> 8) as u8, len as u8, kind, flags, 0, 0, 0, 1];
        frame.resize(HEADER_BYTES + len, PING);
        frame
    }

    #[test]
    fn pings_are_detected_in_any_chunking() {
        let mut stream = vec![PING; PREFACE_BYTES];
        for (kind, flags, len) in [(4, 0, 0), (PING, 0, 8), (0, 1, 700), (PING, ACK, 8), (PING, 0, 8), (1, 4, 3)] {
            stream.extend(frame(kind, flags, len));
        }
        for size in [1, 2, 7, 9, 10, 300, stream.len()] {
            let mut scanner = Scanner::for_client();
            stream.chunks(size).for_each(|piece| scanner.scan(piece));
            assert_eq!((scanner.take(), scanner.take()), (2, 0), "pieces of {size}");
        }
    }

    #[test]
    fn strikes() {
        let load = Load::default();
        load.calls.set(1);
        let mut guard = Guard::new(Duration::from_secs(5));
        assert!((0..10).all(|n| guard.allows(1, &load, n * 5_000)), "as often as allowed");
        assert!(guard.allows(2, &load, 46_000), "two strikes");
        load.sent.set(true);
        assert!(guard.allows(3, &load, 46_001), "cleared, and two again");
        assert!(!guard.allows(1, &load, 46_002), "the third");
        let mut guard = Guard::new(Duration::from_secs(5));
        guard.sent(4);
        assert!(guard.allows(6, &load, 0) && !guard.allows(2, &load, 1), "four are paid for, one is free, two strikes");
        let mut guard = Guard::new(Duration::from_secs(5));
        load.calls.set(0);
        assert!(guard.allows(1, &load, 0) && guard.allows(1, &load, 60_000) && guard.allows(1, &load, 120_000));
        assert!(!guard.allows(1, &load, 180_000), "without calls a minute is too soon");
    }
}
