//! Finds the header blocks in the bytes that a client sends, and replaces those that `h2` would reject although etcd
//! accepts them.
//!
//! Empty DATA frames are dropped, because `h2` closes a connection that sends many. Other frames, and blocks that need
//! no correction, stay in the reader's buffer. HTTP/1 passes through unchanged.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use super::HEADER_LIST_BYTES_MAX;
use super::headers::{Headers, Malformed};

const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
const HEADER_BYTES: usize = 9;
/// The largest frame payload that `h2` accepts.
const FRAME_BYTES_MAX: usize = 16 << 10;
/// The most frames in one header block, so that tiny or empty ones cannot continue it forever.
const BLOCK_FRAMES_MAX: usize = 16 << 10;
/// The input that a connection may read in one turn.
const TURN_BYTES: usize = 256 << 10;
/// Headers count less toward a turn than their memory, because that is freed within the turn.
const HEADER_DISCOUNT: usize = 8;
/// The copies of a header block that exist at once, and the memory of one decoded field.
const BLOCK_COPIES: usize = 5;
const FIELD_BYTES: usize = 192;
const DATA: u8 = 0;
const HEADERS: u8 = 1;
const CONTINUATION: u8 = 9;
const END_STREAM: u8 = 0x01;
const END_HEADERS: u8 = 0x04;
const PADDED: u8 = 0x08;
const PRIORITY: u8 = 0x20;
/// A frame to which `h2` responds by closing the connection with a protocol error.
const STRAY_CONTINUATION: [u8; HEADER_BYTES] = [0, 0, 0, CONTINUATION, END_HEADERS, 0, 0, 0, 1];

/// Corrects the request headers of one connection as they are read.
#[derive(Debug, Default)]
pub struct Normalizer {
    /// The bytes of the preface that have arrived.
    preface_bytes: usize,
    /// The number of bytes to pass on without looking at them.
    skip: u64,
    /// An incomplete frame header, or an incomplete frame of a header block.
    partial: Vec<u8>,
    /// A header block that continues in the next frame.
    open: Option<Block>,
    headers: Headers,
    /// Output that did not stay in the reader's buffer.
    output: Bytes,
    /// The memory for the largest header block in `output`.
    output_memory: usize,
    /// Input that waits until `output` has been read.
    backlog: Vec<u8>,
    /// What is left of the limit from [`Normalizer::begin_turn`].
    turn_bytes: Option<usize>,
}

#[derive(Debug)]
struct Block {
    stream: u32,
    ends_stream: bool,
    fields: Vec<u8>,
    frames: usize,
}

impl Normalizer {
    /// Reads from `io` into `buf`.
    pub fn poll_read(
        &mut self,
        io: &mut (impl AsyncRead + Unpin),
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        while self.output.is_empty() || self.is_turn_over() {
            if self.is_turn_over() {
                cx.waker().wake_by_ref();
                return Poll::Pending;
            }
            self.output_memory = 0;
            if !self.backlog.is_empty() {
                let backlog = std::mem::take(&mut self.backlog);
                self.push(&backlog, false);
                continue;
            }
            let start = buf.filled().len();
            ready!(Pin::new(&mut *io).poll_read(cx, buf))?;
            let input = &buf.filled()[start..];
            let is_eof = input.is_empty();
            self.spend(input.len());
            let kept = self.push(input, true);
            buf.set_filled(start + kept);
            if kept > 0 || is_eof {
                return Poll::Ready(Ok(()));
            }
        }
        let len = self.output.len().min(buf.remaining());
        buf.put_slice(&self.output.split_to(len));
        if self.output.is_empty() {
            // An empty slice would keep the buffer.
            self.output = Bytes::new();
        }
        Poll::Ready(Ok(()))
    }

    /// Limits the input until the next call. `h2` reads all that it can before it passes anything on, so a limit lets
    /// the caller account for each part. Once it is reached, reads wake the task and return `Pending`.
    pub fn begin_turn(&mut self) {
        self.turn_bytes = Some(TURN_BYTES);
    }

    /// Estimates the memory that the header block in progress needs, here and in `h2`.
    pub fn header_memory(&self) -> usize {
        let open = self.open.as_ref().map_or(0, |block| BLOCK_COPIES * block.fields.len());
        open + if self.output.is_empty() { 0 } else { self.output_memory }
    }

    fn is_turn_over(&self) -> bool {
        self.turn_bytes == Some(0)
    }

    fn spend(&mut self, bytes: usize) {
        self.turn_bytes = self.turn_bytes.map(|left| left.saturating_sub(bytes));
    }

    /// Consumes `input`, and returns how much of its start is output as it is, if it `may_keep` any. Further output
    /// goes to `self.output`.
    fn push(&mut self, input: &[u8], may_keep: bool) -> usize {
        let (mut kept, mut at, mut out) = (0, 0, Vec::new());
        // Corrected headers can be thousands of times as long as the input.
        while at < input.len() && out.len() < TURN_BYTES {
            let (len, is_unchanged) = self.step(&input[at..], &mut out);
            if is_unchanged && may_keep && kept == at {
                kept += len;
            } else if is_unchanged {
                out.extend_from_slice(&input[at..at + len]);
            }
            at += len;
        }
        self.backlog = input[at..].to_vec();
        if !out.is_empty() {
            self.output = out.into();
        }
        kept
    }

    /// Corrects a complete header block, and counts what `h2` will need for it.
    fn correct(&mut self, block: &[u8]) -> Result<Option<Vec<u8>>, Malformed> {
        let corrected = self.headers.correct(block)?;
        let (len, fields) = (corrected.as_ref().map_or(block.len(), Vec::len), self.headers.field_count);
        let memory = BLOCK_COPIES * len + FIELD_BYTES * fields;
        self.output_memory = self.output_memory.max(memory);
        self.spend(memory / HEADER_DISCOUNT);
        Ok(corrected)
    }

    /// Consumes the start of `input`. Returns its length, and whether the caller should output it unchanged.
    fn step(&mut self, input: &[u8], out: &mut Vec<u8>) -> (usize, bool) {
        if self.skip > 0 {
            let len = self.skip.min(input.len() as u64);
            self.skip -= len;
            return (len as usize, true);
        }
        if self.preface_bytes < PREFACE.len() {
            let len = input.len().min(PREFACE.len() - self.preface_bytes);
            if !PREFACE[self.preface_bytes..].starts_with(&input[..len]) {
                self.skip = u64::MAX;
            }
            self.preface_bytes += len;
            return (len, true);
        }
        if self.partial.is_empty()
            && let Some(frame) = input.get(..needed_bytes(input))
        {
            return (frame.len(), self.frame(frame, out));
        }
        let len = input.len().min(needed_bytes(&self.partial) - self.partial.len());
        self.partial.extend_from_slice(&input[..len]);
        if self.partial.len() == needed_bytes(&self.partial) {
            let frame = std::mem::take(&mut self.partial);
            if self.frame(&frame, out) {
                out.extend_from_slice(&frame);
            }
        }
        (len, false)
    }

    /// Handles the [`needed_bytes`] of a frame. Returns whether they are output unchanged.
    fn frame(&mut self, frame: &[u8], out: &mut Vec<u8>) -> bool {
        self.try_frame(frame, out).unwrap_or_else(|Malformed| {
            self.skip = u64::MAX;
            out.extend_from_slice(&STRAY_CONTINUATION);
            false
        })
    }

    fn try_frame(&mut self, frame: &[u8], out: &mut Vec<u8>) -> Result<bool, Malformed> {
        let (header, payload) = frame.split_first_chunk::<HEADER_BYTES>().expect("the frame has its header");
        let [_, _, _, kind, flags, stream @ ..] = *header;
        // The highest bit is reserved.
        let stream = u32::from_be_bytes(stream) & (u32::MAX >> 1);
        let is_last = flags & END_HEADERS != 0;
        let mut block = match self.open.take() {
            None if kind == DATA && payload_bytes(header) == 0 && flags & END_STREAM == 0 => return Ok(false),
            None if !is_block_frame(header) => {
                self.skip = payload_bytes(header) as u64;
                return Ok(true);
            }
            None if kind == HEADERS => {
                let fields = fields(flags, payload).ok_or(Malformed)?;
                let block = Block { stream, ends_stream: flags & END_STREAM != 0, fields: Vec::new(), frames: 1 };
                if is_last {
                    let Some(fields) = self.correct(fields)? else { return Ok(true) };
                    Block { fields, ..block }.put(out);
                } else {
                    self.open = Some(Block { fields: fields.to_vec(), ..block });
                }
                return Ok(false);
            }
            Some(block) if kind == CONTINUATION && is_block_frame(header) && stream == block.stream => block,
            _ => return Err(Malformed),
        };
        block.fields.extend_from_slice(payload);
        block.frames += 1;
        if block.fields.len() > HEADER_LIST_BYTES_MAX as usize || block.frames > BLOCK_FRAMES_MAX {
            return Err(Malformed);
        }
        if is_last {
            let fields = self.correct(&block.fields)?.unwrap_or(block.fields);
            Block { fields, ..block }.put(out);
        } else {
            self.open = Some(block);
        }
        Ok(false)
    }
}

impl Block {
    /// Appends the block in as few frames as possible.
    fn put(&self, out: &mut Vec<u8>) {
        let (mut kind, mut flags) = (HEADERS, if self.ends_stream { END_STREAM } else { 0 });
        let mut rest = &self.fields[..];
        while kind == HEADERS || !rest.is_empty() {
            let payload;
            (payload, rest) = rest.split_at(rest.len().min(FRAME_BYTES_MAX));
            out.extend_from_slice(&(payload.len() as u32).to_be_bytes()[1..]);
            out.extend_from_slice(&[kind, if rest.is_empty() { flags | END_HEADERS } else { flags }]);
            out.extend_from_slice(&self.stream.to_be_bytes());
            out.extend_from_slice(payload);
            (kind, flags) = (CONTINUATION, 0);
        }
    }
}

fn payload_bytes(&[a, b, c, ..]: &[u8; HEADER_BYTES]) -> usize {
    u32::from_be_bytes([0, a, b, c]) as usize
}

/// Returns whether a frame holds part of a header block. An oversized one is left for `h2` to reject.
fn is_block_frame(header: &[u8; HEADER_BYTES]) -> bool {
    matches!(header[3], HEADERS | CONTINUATION) && payload_bytes(header) <= FRAME_BYTES_MAX
}

/// Returns how much of the frame that starts with `start` must be seen at once: all of it, or only its header.
fn needed_bytes(start: &[u8]) -> usize {
    HEADER_BYTES + start.first_chunk().filter(|header| is_block_frame(header)).map_or(0, payload_bytes)
}

/// Returns the payload of a HEADERS frame without its padding and priority.
fn fields(flags: u8, mut payload: &[u8]) -> Option<&[u8]> {
    let padding = if flags & PADDED == 0 { 0 } else { usize::from(*payload.split_off_first()?) };
    payload.get(if flags & PRIORITY == 0 { 0 } else { 5 }..payload.len().checked_sub(padding)?)
}

/// A connection whose input passes through a [`Normalizer`].
#[derive(Debug)]
pub struct Normalized<T> {
    io: T,
    normalizer: Normalizer,
}

impl<T> Normalized<T> {
    pub fn new(io: T) -> Self {
        Normalized { io, normalizer: Normalizer::default() }
    }
}

impl<T: AsyncRead + Unpin> AsyncRead for Normalized<T> {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let Normalized { io, normalizer } = self.get_mut();
        normalizer.poll_read(io, cx, buf)
    }
}

impl<T: AsyncWrite + Unpin> AsyncWrite for Normalized<T> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.io).poll_write(cx, buf)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.io).poll_write_vectored(cx, bufs)
    }

    fn is_write_vectored(&self) -> bool {
        self.io.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_shutdown(cx)
    }
}

#[cfg(test)]
mod tests;
