//! Tracks the write-ahead log writes that are not durable yet, their latency, and the responses that wait for
//! them.

use std::collections::VecDeque;

use bytes::BytesMut;
use cetera_proto::raftpb;
use cetera_proto::wire::{bytes_key, int_key, put_int_field, put_varint};
use cetera_raft::{Entry, Ready};
use cetera_storage::wal::{WalBatch, WalEntry};
use prost::Message as _;

use crate::event::{Reply, WalWrite};

/// Maximum size of an encoded entry without its data and annotation: five keys, each followed by a varint.
const FIELDS_BYTES_MAX: usize = 5 * 11;

#[derive(Debug)]
pub(crate) struct LogWrites {
    hard_state: raftpb::HardState,
    /// The number of the last write, and the commit index in it.
    last_number: u64,
    last_commit: u64,
    /// The writes in order. `bytes` is their total size.
    in_flight: VecDeque<InFlight>,
    bytes: usize,
    /// When the sync in progress started or, if there is none, when the last one ended.
    since_ms: u64,
    last_sync_ms: u64,
    /// Responses to applied membership changes, as (write that makes the change durable, request ID, response).
    changes: VecDeque<(u64, u64, Reply)>,
}

#[derive(Debug)]
struct InFlight {
    number: u64,
    bytes: usize,
    /// The index of its last entry, or 0.
    last_index: u64,
    queued_ms: u64,
}

/// Approximate memory per unsynced entry or write, in addition to its data.
const OVERHEAD_BYTES: usize = 128;

impl LogWrites {
    pub(crate) fn new(hard_state: raftpb::HardState) -> Self {
        Self {
            last_number: 0,
            last_commit: hard_state.commit,
            hard_state,
            in_flight: VecDeque::new(),
            bytes: 0,
            since_ms: 0,
            last_sync_ms: 0,
            changes: VecDeque::new(),
        }
    }

    /// Returns the log write that `ready` requires, if any.
    pub(crate) fn write(&mut self, ready: &mut Ready, now_ms: u64) -> Option<WalWrite> {
        if let Some(hard_state) = ready.hard_state.take() {
            self.hard_state = hard_state;
        }
        (ready.number != 0).then(|| self.enqueue(ready, now_ms))
    }

    /// Returns a write of the commit index, unless the last write has it. Raft does not wait for this write, so it
    /// repeats the last number.
    pub(crate) fn write_commit(&mut self, now_ms: u64) -> Option<WalWrite> {
        let ready = Ready { number: self.last_number, must_sync: true, ..Ready::default() };
        (self.last_commit < self.hard_state.commit).then(|| self.enqueue(&ready, now_ms))
    }

    fn enqueue(&mut self, ready: &Ready, now_ms: u64) -> WalWrite {
        (self.last_number, self.last_commit) = (ready.number, self.hard_state.commit);
        if self.in_flight.is_empty() {
            self.since_ms = now_ms;
        }
        let bytes = ready.entries.iter().fold(OVERHEAD_BYTES, |bytes, entry| bytes + OVERHEAD_BYTES + entry.data.len());
        let last_index = ready.entries.last().map_or(0, |entry| entry.index);
        self.in_flight.push_back(InFlight { number: ready.number, bytes, last_index, queued_ms: now_ms });
        self.bytes += bytes;
        let batch = WalBatch {
            entries: encode_entries(&ready.entries),
            state: Some(self.hard_state.encode_to_vec().into()),
            restart: ready.snapshot.as_ref().map(|metadata| metadata.index),
        };
        WalWrite { number: ready.number, batch, must_sync: ready.must_sync }
    }

    /// Records that write `number` and all earlier ones are durable.
    pub(crate) fn persisted(&mut self, number: u64, now_ms: u64) {
        (self.last_sync_ms, self.since_ms) = (self.stalled_ms(now_ms), now_ms);
        while let Some(write) = self.in_flight.pop_front_if(|write| write.number <= number) {
            self.bytes -= write.bytes;
        }
    }

    /// Returns how long the sync in progress has taken, or 0 if there is none.
    pub(crate) fn stalled_ms(&self, now_ms: u64) -> u64 {
        if self.in_flight.is_empty() { 0 } else { now_ms.saturating_sub(self.since_ms) }
    }

    /// Returns the duration of the last sync, or of the one in progress if that is longer.
    pub(crate) fn latency_ms(&self, now_ms: u64) -> u64 {
        self.last_sync_ms.max(self.stalled_ms(now_ms))
    }

    /// Returns how long the log has had nothing to write.
    pub(crate) fn idle_ms(&self, now_ms: u64) -> u64 {
        if self.in_flight.is_empty() { now_ms.saturating_sub(self.since_ms) } else { 0 }
    }

    /// Discounts time in which the node did not run, and so could not learn that a sync had ended.
    pub(crate) fn exclude(&mut self, paused_ms: u64) {
        if !self.in_flight.is_empty() {
            self.since_ms += paused_ms;
        }
    }

    /// Returns the age of the oldest unsynced write with entries after `index`, or 0 if there is none.
    pub(crate) fn age_after(&self, index: u64, now_ms: u64) -> u64 {
        self.in_flight.iter().find(|write| write.last_index > index).map_or(0, |write| now_ms - write.queued_ms)
    }

    /// Returns the bytes of entries that are not durable yet.
    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Holds the response to membership change `id` until the change would survive a power loss on this member. An
    /// operator may wipe a removed member as soon as the response arrives, and a group that forgot the removal might
    /// need its vote.
    pub(crate) fn reply_when_durable(&mut self, id: u64, reply: Reply) {
        let write = self.in_flight.back().map_or(0, |write| write.number);
        self.changes.push_back((write, id, reply));
    }

    /// Returns whether a power loss could undo an applied membership change on this member.
    pub(crate) fn has_unsynced_change(&self) -> bool {
        !self.changes.is_empty()
    }

    /// Takes the next held response whose write is durable, with its request ID.
    pub(crate) fn next_durable(&mut self) -> Option<(u64, Reply)> {
        let written = self.in_flight.front().map_or(u64::MAX, |write| write.number);
        self.changes.pop_front_if(|(write, ..)| *write < written).map(|(_, id, reply)| (id, reply))
    }
}

/// Encodes the entries as [`Entry::encode`] does, but into one shared buffer and without cloning their data.
fn encode_entries(entries: &[Entry]) -> Vec<WalEntry> {
    let mut buffer = BytesMut::with_capacity(entries.iter().map(|entry| FIELDS_BYTES_MAX + entry.data.len()).sum());
    let encode = |entry: &Entry| {
        let mut fields = [0; FIELDS_BYTES_MAX];
        let mut rest = &mut fields[..];
        put_int_field(&mut rest, int_key(1), entry.kind as u64);
        put_int_field(&mut rest, int_key(2), entry.term);
        put_int_field(&mut rest, int_key(3), entry.index);
        // The length of a bytes field is encoded like an integer, and an empty field is omitted like a zero.
        put_int_field(&mut rest, bytes_key(4), entry.data.len() as u64);
        let len = FIELDS_BYTES_MAX - rest.len();
        buffer.extend_from_slice(&fields[..len]);
        buffer.extend_from_slice(&entry.data);
        if !entry.annotation.is_empty() {
            buffer.extend_from_slice(&[bytes_key(Entry::ANNOTATION_FIELD)]);
            put_varint(&mut buffer, entry.annotation.len() as u64);
            buffer.extend_from_slice(&entry.annotation);
        }
        WalEntry { index: entry.index, term: entry.term, data: buffer.split().freeze() }
    };
    entries.iter().map(encode).collect()
}

#[cfg(test)]
mod tests {
    use cetera_raft::EntryKind;

    use super::*;

    #[test]
    fn entries_match_the_generated_encoding() {
        let mut entries = Vec::new();
        for kind in [EntryKind::Normal, EntryKind::ConfChange, EntryKind::ConfChangeV2] {
            for (index, term) in [(1, 0), (127, 128), (u64::MAX, u64::MAX)] {
                entries.extend([0, 1, 128, 20_000].map(|len| Entry::new(index, term, kind, vec![7; len].into())));
            }
        }
        entries.push(Entry { annotation: "flags".into(), ..entries[1].clone() });
        for (encoded, entry) in encode_entries(&entries).into_iter().zip(entries) {
            assert_eq!(encoded.data, entry.encode());
            assert_eq!(Entry::decode(encoded.data.clone()).unwrap().annotation, entry.annotation);
            // Every release reads it as a `raftpb.Entry`.
            assert_eq!(raftpb::Entry::decode(encoded.data).unwrap(), entry.into_wire());
        }
    }
}
