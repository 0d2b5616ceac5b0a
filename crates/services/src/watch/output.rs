//! Collects the hub's responses per stream during a turn, and accounts for their memory until they are sent.

use std::sync::Arc;

use bytes::Bytes;

use crate::budget::{Budget, Category};
use crate::hub::{Failure, Part, Sink, StreamKey};
use crate::limits;
use crate::transport::{CallId, Framed, Outbound, prefix};

/// The reason why the hub closed a stream.
pub(super) enum Ending {
    Unreadable(String),
    TooLong(usize),
    Stale,
}

#[derive(Default)]
pub(super) struct Output {
    /// Indexed by stream key.
    streams: Vec<Option<Stream>>,
    /// Streams that may have unsealed messages, in the order of their first response.
    touched: Vec<StreamKey>,
    /// Output that precedes the unsealed messages of its stream.
    sealed: Vec<Outbound>,
    ended: Vec<(CallId, Ending)>,
    /// The bytes that were copied into responses in this turn.
    copied: usize,
    memory: Memory,
}

struct Stream {
    call: CallId,
    framed: Framed,
}

#[derive(Default)]
struct Memory {
    member: Arc<Budget>,
    /// Counts only this thread's buffers.
    thread: Arc<Budget>,
}

impl Memory {
    /// Charges `bytes` until `data` is dropped.
    fn attach(&self, bytes: usize, data: Bytes) -> Bytes {
        let data = self.thread.charge(Category::Watchers, bytes).attach(data);
        self.member.charge(Category::Watchers, bytes).attach(data)
    }
}

impl Output {
    pub(super) fn open(&mut self, key: StreamKey, call: CallId, budget: &Arc<Budget>) {
        self.memory.member = Arc::clone(budget);
        let at = key.0 as usize;
        if self.streams.len() <= at {
            self.streams.resize_with(at + 1, || None);
        }
        self.streams[at] = Some(Stream { call, framed: Framed::default() });
    }

    pub(super) fn is_open(&self, key: StreamKey, call: CallId) -> bool {
        self.streams[key.0 as usize].as_ref().is_some_and(|stream| stream.call == call)
    }

    /// Drops a stream's output. Returns whether the hub still has the stream.
    pub(super) fn close(&mut self, key: StreamKey, call: CallId) -> bool {
        self.sealed.retain(|outbound| outbound.call() != call);
        self.ended.retain(|(ended, _)| *ended != call);
        self.streams[key.0 as usize].take_if(|stream| stream.call == call).is_some()
    }

    pub(super) fn is_backlogged(&self) -> bool {
        let unsent = self.memory.thread.used(Category::Watchers);
        unsent > limits::STREAM_OUTPUT_BYTES_MAX
            || (unsent > limits::LOW_WATCH_OUTPUT_BYTES_MAX && self.memory.member.is_low_on(Category::Watchers))
    }

    /// Turns a stream's collected messages into one batch.
    pub(super) fn seal(&mut self, key: StreamKey) {
        if let Some(Stream { call, framed }) = &mut self.streams[key.0 as usize]
            && !framed.is_empty()
        {
            let mut messages = std::mem::take(framed);
            messages.account(|bytes, piece| self.memory.attach(bytes, piece));
            self.sealed.push(Outbound::Messages { call: *call, messages });
        }
    }

    pub(super) fn hand_over(&mut self, out: &mut Vec<Outbound>) {
        out.append(&mut self.sealed);
    }

    /// Moves all output to `out`.
    pub(super) fn flush(&mut self, out: &mut Vec<Outbound>) {
        let mut touched = std::mem::take(&mut self.touched);
        touched.drain(..).for_each(|key| self.seal(key));
        self.touched = touched;
        self.copied = 0;
        self.hand_over(out);
    }

    pub(super) fn take_ended(&mut self) -> Vec<(CallId, Ending)> {
        std::mem::take(&mut self.ended)
    }

    fn stream(&mut self, key: StreamKey) -> &mut Stream {
        self.streams[key.0 as usize].as_mut().expect("the hub only responds on open streams")
    }
}

impl Sink for Output {
    fn response(&mut self, stream: StreamKey, head: &[u8], events: &Bytes) {
        self.copied += head.len() + if Framed::shares(events) { 0 } else { events.len() };
        let framed = &mut self.stream(stream).framed;
        let is_first = framed.is_empty();
        framed.push(head, events);
        if is_first {
            self.touched.push(stream);
        }
    }

    fn part(&mut self, stream: StreamKey, part: Part) {
        self.seal(stream);
        let (call, is_last) = (self.stream(stream).call, part.is_last());
        let data = match part.offset {
            0 => [&prefix(part.message_len)[..], &part.data].concat().into(),
            _ => part.data,
        };
        self.sealed.push(Outbound::Part { call, data: self.memory.attach(data.len(), data), is_last });
    }

    fn broken(&mut self, stream: StreamKey, failure: &Failure) {
        self.seal(stream);
        let ending = match failure {
            Failure::Log(error) => Ending::Unreadable(error.to_string()),
            Failure::TooLong(len) => Ending::TooLong(*len),
            Failure::Stale => Ending::Stale,
        };
        self.ended.extend(self.streams[stream.0 as usize].take().map(|stream| (stream.call, ending)));
    }

    fn retain(&mut self, events: Bytes) -> Bytes {
        // Shorter buffers are copied, and counted when their stream's messages are sealed.
        if Framed::shares(&events) { self.memory.attach(events.len(), events) } else { events }
    }

    fn is_flooded(&self) -> bool {
        self.copied > limits::TURN_WATCH_OUTPUT_BYTES_MAX
    }
}
