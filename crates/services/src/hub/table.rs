//! Defines the streams and groups of a hub, and the slab that stores them.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use cetera_mvcc::Summary;

use super::encode::Head;
use super::targets::Targets;
use super::transfer::Transfer;
use crate::client::Client;

/// Identifies a stream within one hub, until the stream is closed.
#[derive(Copy, Clone, Debug, Eq, Hash, Ord, PartialEq, PartialOrd)]
pub struct StreamKey(pub u32);

#[derive(Debug, Default)]
pub(super) struct Stream {
    pub(super) client: Option<Arc<Client>>,
    pub(super) watchers: BTreeMap<i64, u32>,
    /// The first candidate for the next automatically assigned ID.
    pub(super) next_id: i64,
    /// Whether the frontend is applying backpressure.
    pub(super) full: bool,
    /// Watchers that wait for the stream to accept more output.
    pub(super) parked: Vec<u32>,
    /// Whether the stream is in the hub's `resumable` list.
    pub(super) resuming: bool,
    /// Large revisions to send, at most one per watcher. Only the first can have started.
    pub(super) transfers: VecDeque<Transfer>,
    /// Whether the stream is in the hub's `scheduled` list.
    pub(super) is_scheduled: bool,
    /// Responses without events that wait for the end of the first transfer.
    pub(super) held: Vec<Head>,
    /// See [`super::Hub::open_internal`].
    pub(super) is_internal: bool,
    pub(super) slow: u32,
    pub(super) behind: u32,
    /// The turn that `sent_bytes` refers to.
    pub(super) turn: u64,
    pub(super) sent_bytes: usize,
    /// The revision that a pending progress request waits for.
    pub(super) progress_revision: Option<i64>,
    /// Further requests that arrived while no watcher was slow. etcd responds to each of those.
    pub(super) progress_repeats: u8,
    /// When the last progress request arrived, and how many have come in quick succession.
    pub(super) requested_ms: u64,
    pub(super) requests: u8,
    /// Number of watchers with progress notifications.
    pub(super) notified: u32,
    pub(super) notify_every_ms: u64,
    /// When the next notification is due. Mirrored in the hub's `notify` set.
    pub(super) notify_at_ms: Option<u64>,
}

impl Stream {
    /// Returns whether the stream can accept more output in this turn.
    pub(super) fn has_capacity(&self, turn: u64, bytes_max: usize) -> bool {
        !self.is_blocked() && self.is_within_turn(turn, bytes_max)
    }

    pub(super) fn is_within_turn(&self, turn: u64, bytes_max: usize) -> bool {
        self.turn != turn || self.sent_bytes < bytes_max
    }

    /// Returns whether the watchers must wait for the client or for a transfer.
    pub(super) fn is_blocked(&self) -> bool {
        self.full || self.is_mid_transfer()
    }

    pub(super) fn is_mid_transfer(&self) -> bool {
        self.transfers.front().is_some_and(|transfer| transfer.has_started)
    }

    /// Counts sent bytes against this turn's budget.
    pub(super) fn sent(&mut self, turn: u64, bytes: usize) {
        if self.turn != turn {
            (self.turn, self.sent_bytes) = (turn, 0);
        }
        self.sent_bytes += bytes;
    }
}

/// Watchers that share a cursor.
#[derive(Debug, Default)]
pub(super) struct Group {
    /// Shared only with an [`Interest`](super::Interest).
    pub(super) targets: Arc<Targets>,
    /// The next revision to read.
    pub(super) next: i64,
    /// The part of a large revision that has been examined so far.
    pub(super) summary: Summary,
    /// Consecutive attempts that found history missing from memory.
    pub(super) misses: u8,
}

/// Stores values by slot number and reuses free slots.
#[derive(Debug)]
pub(super) struct Slab<T> {
    slots: Vec<Option<T>>,
    free: Vec<u32>,
}

impl<T> Default for Slab<T> {
    fn default() -> Self {
        Slab { slots: Vec::new(), free: Vec::new() }
    }
}

impl<T> Slab<T> {
    pub(super) fn insert(&mut self, value: T) -> u32 {
        match self.free.pop() {
            Some(slot) => {
                self.slots[slot as usize] = Some(value);
                slot
            }
            None => {
                self.slots.push(Some(value));
                u32::try_from(self.slots.len() - 1).expect("the slab has fewer than 2^32 slots")
            }
        }
    }

    pub(super) fn remove(&mut self, slot: u32) -> T {
        self.free.push(slot);
        self.slots[slot as usize].take().expect("the slot to remove is occupied")
    }

    pub(super) fn at(&self, slot: u32) -> &T {
        self.slots[slot as usize].as_ref().expect("the slot is occupied")
    }

    pub(super) fn at_mut(&mut self, slot: u32) -> &mut T {
        self.slots[slot as usize].as_mut().expect("the slot is occupied")
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (u32, &T)> {
        (0..).zip(&self.slots).filter_map(|(slot, value)| Some((slot, value.as_ref()?)))
    }

    pub(super) fn len(&self) -> usize {
        self.slots.len() - self.free.len()
    }
}
