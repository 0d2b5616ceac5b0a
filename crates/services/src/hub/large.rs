//! Schedules the transfers of large revisions. Each stream sends one at a time, and the streams take turns.
//!
//! Invariant: from the first byte of a transfer to its last, the stream carries nothing else. Clients join consecutive
//! fragments without checking their watch IDs, so this also holds between fragments.

use bytes::Bytes;
use cetera_mvcc::{LargeRevision, LogError};

use super::loads::Reader;
use super::table::StreamKey;
use super::transfer::{Limits, Output, Step, Transfer};
use super::watcher::{FRAGMENT, State, filter};
use super::{Failure, Hub, Part, Sink};
use crate::limits::COMPACTED_REVISION_MS;

/// Maximum number of responses without events that wait for a transfer. Each answers a request, so only a client that
/// keeps sending without reading reaches this.
const HELD_MAX: usize = 64 << 10;

impl Hub {
    /// Starts a transfer for each watcher of the group that the revision may match.
    pub(super) fn serve_large(&mut self, group: u8, changes: &LargeRevision) {
        for slot in self.groups[usize::from(group)].targets.all() {
            let watcher = self.watchers.at(slot);
            if watcher.from <= changes.summary().revision && changes.may_match(&filter(&watcher.keys, watcher.flags)) {
                self.start_transfer(slot, changes.clone());
            }
        }
    }

    pub(super) fn start_transfer(&mut self, slot: u32, changes: LargeRevision) {
        self.transition(slot, State::Transferring);
        let (watcher, revision) = (self.watchers.at_mut(slot), changes.summary().revision);
        (watcher.from, watcher.misses) = (revision + 1, 0);
        let stream = watcher.stream;
        self.streams.at_mut(stream).transfers.push_back(Transfer::new(slot, watcher, &self.origin, changes));
        self.transferring.insert(stream);
        self.schedule_transfer(stream);
    }

    /// Queues a stream for its next turn, if it has a transfer, can accept output and is not waiting for a load.
    pub(super) fn schedule_transfer(&mut self, stream: u32) {
        let owner = self.streams.at_mut(stream);
        if !owner.is_scheduled
            && !owner.full
            && !owner.transfers.is_empty()
            && !self.loads.is_suspended(Reader::Stream(stream))
        {
            owner.is_scheduled = true;
            self.scheduled.push_back(stream);
        }
    }

    /// Advances the scheduled transfers by about one part's worth of reading in total.
    pub(super) fn advance_transfers(&mut self, sink: &mut impl Sink) {
        let mut budget = self.options.part_bytes;
        // A stream that has used up its share of this turn waits for the next one.
        let mut waiting = Vec::new();
        while budget > 0
            && let Some(stream) = self.scheduled.pop_front()
        {
            let turn_bytes = self.sizes().turn_bytes;
            let owner = self.streams.at_mut(stream);
            if !owner.full && !owner.is_within_turn(self.turn, turn_bytes) {
                waiting.push(stream);
                continue;
            }
            owner.is_scheduled = false;
            match self.advance_transfer(stream, &mut budget, sink) {
                Ok(()) => self.schedule_transfer(stream),
                Err(Failure::Log(LogError::Cold(cold))) => self.loads.suspend(Reader::Stream(stream), Some(cold)),
                Err(failure) => self.fail(stream, &failure, sink),
            }
        }
        self.scheduled.extend(waiting);
    }

    fn advance_transfer(&mut self, stream: u32, budget: &mut usize, sink: &mut impl Sink) -> Result<(), Failure> {
        let part_bytes = self.sizes().part_bytes;
        let owner = self.streams.at_mut(stream);
        let Some(transfer) = owner.transfers.front_mut().filter(|_| !owner.full) else { return Ok(()) };
        let limits = Limits {
            misses_max: self.loads.misses_max(),
            part_bytes: if owner.is_internal { usize::MAX } else { part_bytes },
            cuts_events: self.is_backlogged && !owner.is_internal,
            fragment_bytes: (owner.is_internal || transfer.flags() & FRAGMENT != 0)
                .then_some(self.options.fragment_bytes),
            message_bytes: self.options.message_bytes,
        };
        let view = self.retained.view_of(&self.view, transfer.revision());
        let Output { data, offset, len, events, is_fragment } = match transfer.step(view, limits, budget)? {
            Step::Working => return Ok(()),
            Step::Empty => {
                self.end_transfer(stream, sink);
                return Ok(());
            }
            Step::Output(output) => output,
        };
        let is_last = offset + data.len() == len;
        if let Some(watcher) = transfer.watcher.filter(|_| is_last && !is_fragment) {
            self.watchers.at_mut(watcher).sent(transfer.revision());
        }
        owner.sent(self.turn, data.len());
        owner.full = !is_last;
        if data.len() == len {
            let data = sink.retain(data);
            sink.response(StreamKey(stream), &[], &data);
        } else {
            sink.part(StreamKey(stream), Part { data, offset, message_len: len });
        }
        if is_last {
            self.events += events;
        }
        if is_last && !is_fragment {
            self.responses += 1;
            self.end_transfer(stream, sink);
        }
        Ok(())
    }

    /// Removes a stream's first transfer, and resumes its watcher and everything that waited for it.
    fn end_transfer(&mut self, stream: u32, sink: &mut impl Sink) {
        let owner = self.streams.at_mut(stream);
        let watcher = owner.transfers.pop_front().and_then(|transfer| transfer.watcher);
        if owner.transfers.is_empty() {
            owner.transfers.shrink_to_fit();
            self.transferring.remove(&stream);
        }
        for head in std::mem::take(&mut owner.held) {
            sink.response(StreamKey(stream), head.bytes(), &Bytes::new());
        }
        if let Some(watcher) = watcher {
            self.place(watcher);
        }
        self.resume_later(stream);
    }

    /// Drops the transfer of a canceled watcher, unless it has started and must be completed.
    pub(super) fn abandon_transfer(&mut self, stream: u32, watcher: u32) {
        let transfers = &mut self.streams.at_mut(stream).transfers;
        transfers.retain_mut(|transfer| {
            let is_dropped = transfer.watcher.take_if(|own| *own == watcher).is_some() && !transfer.has_started;
            // The watcher's cursor had already moved past the revision.
            self.watchers.at_mut(watcher).from -= i64::from(is_dropped);
            !is_dropped
        });
        if transfers.is_empty() {
            self.transferring.remove(&stream);
        }
    }

    /// Moves all transfers to the newest view, so that they pin no old one, and ends the streams that cannot move.
    pub(super) fn check_transfers(&mut self, sink: &mut impl Sink) {
        let mut failed = Vec::new();
        for stream in &self.transferring {
            let owner = self.streams.at_mut(*stream);
            let stale_ms = owner.transfers.iter_mut().map(|transfer| transfer.follow(&self.view, self.now_ms)).max();
            if stale_ms > Some(COMPACTED_REVISION_MS) || owner.held.len() > HELD_MAX {
                failed.push(*stream);
            }
        }
        for stream in failed {
            self.fail(stream, &Failure::Stale, sink);
        }
    }
}
