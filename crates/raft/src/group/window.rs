//! Limits the entries in transit to each follower to what its link has recently carried.
//!
//! Anything more would only wait in a queue, where it takes memory and is sent twice after a lost connection. The
//! window counts entries until they arrive, and not until they are durable, so a slow disk does not shrink it.

use std::collections::{BTreeMap, VecDeque};

use raft::{ProgressState, eraftpb};

use super::{Group, INFLIGHT_MESSAGES_MAX, MESSAGE_BYTES_MAX, Role};
use crate::log::{ENTRY_OVERHEAD_BYTES, Keep};

/// The smallest window is this fraction of the entries kept in memory, which by default is two full messages.
const KEEP_SHARE: usize = 8;
/// The smallest window is accounted for in this many parts, and a follower sends a receipt for each.
const PARTS: u64 = 8;

/// The leader's windows in its current term.
#[derive(Debug)]
pub(super) struct Windows {
    term: u64,
    bytes_min: u64,
    /// The ticks in the current period, which lasts an election timeout.
    ticks: usize,
    members: BTreeMap<u64, Window>,
}

#[derive(Debug, Default)]
struct Window {
    /// The last index and the size of each run of entries in transit. `bytes` is their total.
    runs: VecDeque<(u64, u64)>,
    bytes: u64,
    /// The bytes that have arrived in the previous period and in the current one.
    arrived: [u64; 2],
    is_closed: bool,
    /// The last entry of the last probe, and the last one in a receipt since probing began.
    probed: u64,
    confirmed: Option<u64>,
}

impl Window {
    fn room(&self, bytes_min: u64) -> u64 {
        self.arrived.into_iter().fold(bytes_min, u64::max).saturating_sub(self.bytes)
    }
}

impl Windows {
    pub(super) fn new(keep: Keep) -> Self {
        Self { term: 0, bytes_min: (keep.bytes / KEEP_SHARE).max(1) as u64, ticks: 0, members: BTreeMap::new() }
    }

    pub(super) fn part_bytes(&self) -> u64 {
        self.bytes_min / PARTS
    }
}

pub(super) fn entry_bytes(message: &eraftpb::Message) -> u64 {
    message.entries.iter().map(|entry| entry.data.len() as u64 + ENTRY_OVERHEAD_BYTES).sum()
}

impl Group {
    pub(super) fn tick_windows(&mut self) {
        self.windows.ticks = (self.windows.ticks + 1) % self.config.election_ticks;
        if self.windows.ticks == 0 {
            let tracker = self.raw.raft.prs();
            self.windows.members.retain(|member, _| tracker.get(*member).is_some());
            self.windows.members.values_mut().for_each(|window| window.arrived = [window.arrived[1], 0]);
        }
    }

    /// Counts the appends among `messages`, and takes back those that exceed their window.
    pub(super) fn apply_windows(&mut self, messages: &mut Vec<eraftpb::Message>) {
        if self.role() != Role::Leader {
            return;
        }
        self.enter_term();
        let (term, bytes_min, part_bytes) = (self.term(), self.windows.bytes_min, self.windows.part_bytes());
        let mut closed = Vec::new();
        messages.retain(|message| {
            if message.msg_type != eraftpb::MessageType::MsgAppend || message.term != term {
                return true;
            }
            if closed.contains(&message.to) {
                return false;
            }
            let progress = self.raw.raft.mut_prs().get_mut(message.to);
            let Some((progress, last)) = progress.zip(message.entries.last()) else { return true };
            let window = self.windows.members.entry(message.to).or_default();
            if progress.state != ProgressState::Replicate {
                window.probed = last.index;
                return true;
            }
            if window.room(bytes_min) == 0 {
                progress.next_idx = progress.next_idx.min(message.index + 1).max(progress.matched + 1);
                // The library sends nothing while it has no place for another message.
                progress.ins.reset();
                progress.ins.set_cap(0);
                window.is_closed = true;
                closed.push(message.to);
                return false;
            }
            let bytes = entry_bytes(message);
            window.bytes += bytes;
            let partial = window.runs.pop_back_if(|(_, bytes)| *bytes < part_bytes).map_or(0, |(_, bytes)| bytes);
            window.runs.push_back((last.index, partial + bytes));
            true
        });
    }

    /// Updates the window of `member` after a change to its progress, and sends what fits. `received` is the last entry
    /// that it has reported in a receipt, or 0.
    pub(super) fn advance_window(&mut self, member: u64, received: u64) {
        if self.role() != Role::Leader {
            return;
        }
        self.enter_term();
        let last_index = self.last_index();
        let Some(progress) = self.raw.raft.mut_prs().get_mut(member) else { return };
        let window = self.windows.members.entry(member).or_default();
        if progress.state != ProgressState::Probe || received > 0 {
            window.confirmed = (progress.state == ProgressState::Probe).then_some(received);
        }
        while let Some((_, bytes)) = window.runs.pop_front_if(|(index, _)| *index <= received.max(progress.matched)) {
            window.bytes -= bytes;
            window.arrived[1] += bytes;
        }
        let is_replicating = progress.state == ProgressState::Replicate;
        if !is_replicating || progress.next_idx == progress.matched + 1 {
            (window.runs, window.bytes) = Default::default();
        }
        let room = window.room(self.windows.bytes_min);
        if room == 0 || !std::mem::take(&mut window.is_closed) {
            return;
        }
        progress.ins.set_cap(INFLIGHT_MESSAGES_MAX);
        for _ in (0..room.div_ceil(MESSAGE_BYTES_MAX)).filter(|_| is_replicating) {
            if self.raw.raft.prs().get(member).is_some_and(|progress| progress.next_idx <= last_index) {
                self.raw.raft.send_append(member);
            }
        }
    }

    /// Returns the first entry that has not been sent to `member`, if its current probe follows a receipt. The member
    /// has then just received entries, so the probe is very likely in transit.
    pub(super) fn after_confirmed_probe(&self, member: u64) -> Option<u64> {
        let window = self.windows.members.get(&member).filter(|_| self.windows.term == self.term())?;
        let progress = self.raw.raft.prs().get(member).filter(|it| window.confirmed == Some(it.next_idx - 1))?;
        let appends = self.raw.raft.msgs.iter().filter(|it| it.msg_type == eraftpb::MessageType::MsgAppend);
        let queued =
            appends.filter(|it| (it.to, it.term) == (member, self.term())).rev().find_map(|it| it.entries.last());
        let probed = if progress.paused { queued.map_or(window.probed, |entry| entry.index) } else { 0 };
        Some(progress.next_idx.max(probed + 1))
    }

    /// Discards the windows of an earlier term.
    fn enter_term(&mut self) {
        let term = self.term();
        if std::mem::replace(&mut self.windows.term, term) != term {
            self.windows.members.clear();
            self.raw.raft.mut_prs().iter_mut().for_each(|(_, progress)| progress.ins.set_cap(INFLIGHT_MESSAGES_MAX));
        }
    }
}
