//! Sends one large revision to one watcher, reading the changes from the log as the client accepts them.
//!
//! A message starts with its length, so the changes are read twice: once to measure the message, and once to encode it
//! in parts. Both passes advance by a bounded amount per turn. The bytes are the same as if the response had been
//! encoded at once, and split by [`super::encode::fragments`] if the watcher enabled fragments.

use std::ops::ControlFlow;
use std::sync::Arc;

use bytes::{Buf, Bytes, BytesMut};
use cetera_mvcc::{ChangeCursor, Cold, LargeRevision, LogError, MvccError, View};

use super::Failure;
use super::encode::{Head, Origin, event_len, put_event};
use super::loads::Lookahead;
use super::targets::Keys;
use super::watcher::{PREV_KV, Watcher, filter};

/// Bytes of changes that are read ahead to find the previous pairs to load.
const LOOKAHEAD_BYTES: usize = 256 << 10;

#[derive(Debug)]
pub(super) struct Transfer {
    /// The watcher's slot, or `None` if the watcher was canceled after the response had started.
    pub(super) watcher: Option<u32>,
    keys: Arc<Keys>,
    flags: u8,
    head: Head,
    /// The head of every fragment but the last.
    fragment_head: Head,
    changes: LargeRevision,
    previous: Previous,
    /// When a compaction first prevented the transfer from following the newest view.
    stale_since_ms: Option<u64>,
    /// Whether the transfer must stay on its view, because a repair may replace the state.
    pub(super) is_pinned: bool,
    /// Whether any output has been produced.
    pub(super) has_started: bool,
    cursor: ChangeCursor,
    /// Consecutive steps that found a record missing from memory and did not advance.
    misses: u8,
    stage: Stage,
}

/// The source of `prev_kv`. It is chosen when measuring starts, because both passes must see the same pairs.
enum Previous {
    Undecided,
    Omitted,
    From(View),
}

impl std::fmt::Debug for Previous {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Previous").field("revision", &self.view().map(View::revision)).finish()
    }
}

impl Previous {
    fn view(&self) -> Option<&View> {
        if let Previous::From(view) = self { Some(view) } else { None }
    }
}

#[derive(Debug)]
enum Stage {
    Measuring { first: Option<ChangeCursor>, total: Extent, fragment: Option<Extent> },
    Encoding(Message),
}

const MEASURING: Stage = Stage::Measuring { first: None, total: Extent { events: 0, bytes: 0 }, fragment: None };

#[derive(Copy, Clone, Debug)]
struct Extent {
    events: u64,
    bytes: usize,
}

#[derive(Debug)]
struct Message {
    len: usize,
    is_fragment: bool,
    events: u64,
    /// Bytes handed out so far.
    sent: usize,
    /// Bytes encoded but not handed out yet.
    out: BytesMut,
    /// Bytes of the event at the cursor that are already encoded.
    skip: usize,
}

#[derive(Copy, Clone)]
pub(super) struct Limits {
    /// The number of consecutive misses after which a step waits for the disk.
    pub(super) misses_max: u8,
    /// The size at which a part is complete.
    pub(super) part_bytes: usize,
    /// Whether a part may end inside an event. The next part must then read that event again.
    pub(super) cuts_events: bool,
    /// `Some` if the response is split into fragments.
    pub(super) fragment_bytes: Option<usize>,
    pub(super) message_bytes: usize,
}

pub(super) enum Step {
    /// There is no output yet.
    Working,
    /// No change matched the watcher.
    Empty,
    Output(Output),
}

/// The bytes at `offset` of a message of `len` bytes with `events` events.
pub(super) struct Output {
    pub(super) data: Bytes,
    pub(super) offset: usize,
    pub(super) len: usize,
    pub(super) events: u64,
    pub(super) is_fragment: bool,
}

impl Transfer {
    pub(super) fn new(slot: u32, watcher: &Watcher, origin: &Origin, changes: LargeRevision) -> Transfer {
        let revision = changes.summary().revision;
        Transfer {
            watcher: Some(slot),
            keys: Arc::clone(&watcher.keys),
            flags: watcher.flags,
            head: Head::new(origin, revision).id(watcher.id),
            fragment_head: Head::fragment(origin, watcher.id, revision),
            changes,
            previous: Previous::Undecided,
            stale_since_ms: None,
            is_pinned: false,
            has_started: false,
            cursor: ChangeCursor::default(),
            misses: 0,
            stage: MEASURING,
        }
    }

    pub(super) fn flags(&self) -> u8 {
        self.flags
    }

    pub(super) fn revision(&self) -> i64 {
        self.changes.summary().revision
    }

    /// Switches to the newest view if it still has the revision. Returns for how long that has been impossible.
    pub(super) fn follow(&mut self, view: &View, now_ms: u64) -> u64 {
        let loses_previous = self.previous.view().is_some() && !view.has_whole(self.revision());
        if self.is_pinned || loses_previous || !self.changes.follow(view) {
            return now_ms - *self.stale_since_ms.get_or_insert(now_ms);
        }
        if let Previous::From(previous) = &mut self.previous {
            *previous = view.clone();
        }
        0
    }

    /// Reads about `budget` bytes, and subtracts them from it. After [`LogError::Cold`], the step can be repeated.
    pub(super) fn step(&mut self, view: &View, limits: Limits, budget: &mut usize) -> Result<Step, Failure> {
        if matches!(self.previous, Previous::Undecided) {
            self.changes.follow(view);
            let is_included = self.flags & PREV_KV != 0 && view.has_whole(self.revision());
            self.previous = if is_included { Previous::From(view.clone()) } else { Previous::Omitted };
        }
        let (cursor, may_block) = (self.cursor, self.misses >= limits.misses_max);
        let changes = if may_block { self.changes.clone() } else { self.changes.clone().nonblocking() };
        let step = match self.stage {
            Stage::Measuring { .. } => self.measure(&changes, limits, budget),
            Stage::Encoding(_) => self.encode(&changes, may_block, limits, budget),
        };
        self.misses = if step.is_err() && self.cursor == cursor { self.misses + 1 } else { 0 };
        step
    }

    /// Returns the previous pairs from the cursor onward that are not in memory.
    fn cold_previous(&self, changes: &LargeRevision) -> Option<Cold> {
        let view = self.previous.view()?;
        let (mut ahead, mut cursor, mut budget) = (Lookahead::default(), self.cursor, LOOKAHEAD_BYTES);
        // An error only ends the lookahead. The transfer handles it when it gets there.
        let _ = changes.read(&filter(&self.keys, self.flags), &mut cursor, &mut budget, &mut |event, _| {
            if ahead.add(view, event) { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
        });
        ahead.cold(view)
    }

    fn measure(&mut self, changes: &LargeRevision, limits: Limits, budget: &mut usize) -> Result<Step, Failure> {
        let Stage::Measuring { first, total, fragment } = &mut self.stage else {
            unreachable!("checked by the caller")
        };
        let (plain, marked) = (self.head.bytes().len(), self.head.fragment_len());
        let limit = limits.fragment_bytes.unwrap_or(usize::MAX);
        let (previous, has_started) = (self.previous.view(), self.has_started);
        let mut is_fragment = false;
        let at_end = changes.read(&filter(&self.keys, self.flags), &mut self.cursor, budget, &mut |event, at| {
            first.get_or_insert(at);
            let bytes = total.bytes + event_len(event, previous);
            if fragment.is_none() && total.events > 0 && marked + bytes >= limit {
                *fragment = Some(*total);
            }
            *total = Extent { events: total.events + 1, bytes };
            // A response that fits without the `fragment` field is not split.
            is_fragment = fragment.is_some() && (has_started || plain + bytes >= limit);
            if is_fragment { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        })?;
        if !at_end && !is_fragment {
            return Ok(Step::Working);
        }
        let Some(first) = *first else { return if has_started { Err(Failure::Stale) } else { Ok(Step::Empty) } };
        let Extent { events, bytes } = fragment.filter(|_| is_fragment).unwrap_or(*total);
        let head = if is_fragment { &self.fragment_head } else { &self.head };
        let (len, out) = (head.bytes().len() + bytes, BytesMut::from(head.bytes()));
        if len > limits.message_bytes {
            return Err(Failure::TooLong(len));
        }
        self.cursor = first;
        self.stage = Stage::Encoding(Message { len, is_fragment, events, sent: 0, out, skip: 0 });
        Ok(Step::Working)
    }

    fn encode(
        &mut self,
        changes: &LargeRevision,
        may_block: bool,
        limits: Limits,
        budget: &mut usize,
    ) -> Result<Step, Failure> {
        let Stage::Encoding(message) = &mut self.stage else { unreachable!("checked by the caller") };
        let Message { out, skip, .. } = message;
        let left = message.len - message.sent;
        let wanted = left.min(limits.part_bytes);
        out.reserve(wanted.saturating_sub(out.len()));
        let (previous, before) = (self.previous.view(), out.len());
        let mut result = Ok(());
        let at_end = changes.read(&filter(&self.keys, self.flags), &mut self.cursor, budget, &mut |event, _| {
            if out.len() >= wanted {
                return ControlFlow::Break(());
            }
            let room = if limits.cuts_events { limits.part_bytes - out.len() } else { usize::MAX };
            if *skip == 0 && (!limits.cuts_events || event_len(event, previous) <= room) {
                result = put_event(out, event, previous, may_block);
                return if result.is_ok() { ControlFlow::Continue(()) } else { ControlFlow::Break(()) };
            }
            let mut whole = BytesMut::new();
            result = put_event(&mut whole, event, previous, may_block);
            if result.is_err() {
                return ControlFlow::Break(());
            }
            whole.advance(whole.len().min(*skip));
            out.extend_from_slice(&whole[..whole.len().min(room)]);
            *skip = if whole.len() > room { *skip + room } else { 0 };
            if *skip == 0 { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
        })?;
        // The log scan does not see the previous pairs.
        *budget = budget.saturating_sub(if previous.is_some() { out.len() - before } else { 0 });
        match result {
            Ok(()) => {}
            Err(LogError::Cold(cold)) => {
                return Err(Failure::Log(LogError::Cold(self.cold_previous(changes).unwrap_or(cold))));
            }
            Err(error) => return Err(Failure::Log(error)),
        }
        if out.len() > left || (at_end && out.len() < left) {
            // The state was replaced by one with another history.
            return Err(Failure::Stale);
        }
        if out.len() < wanted {
            return Ok(Step::Working);
        }
        let Message { len, is_fragment, events, sent: offset, .. } = *message;
        let data = std::mem::take(&mut message.out).freeze();
        message.sent += data.len();
        if message.sent == len {
            self.stage = MEASURING;
        }
        self.has_started = true;
        Ok(Step::Output(Output { data, offset, len, events, is_fragment }))
    }
}

impl From<MvccError> for Failure {
    fn from(error: MvccError) -> Failure {
        match error {
            MvccError::Log(error) => Failure::Log(error),
            MvccError::Compacted | MvccError::FutureRevision => Failure::Stale,
        }
    }
}
