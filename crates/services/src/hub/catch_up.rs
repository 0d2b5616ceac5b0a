//! Reads missed changes for groups of watchers, one slice at a time, until they are live.

use cetera_bugs::{Bug, is_injected};
use cetera_mvcc::{EventRec, LogError, MvccError, Summary};

use super::loads::Reader;
use super::serve::Pass;
use super::table::Group;
use super::watcher::{State, Watcher};
use super::{Hub, PAST, RECENT, Sink};

/// A watcher joins a group that is at most this many revisions behind its cursor.
const NEAR_REVISIONS: i64 = 1_000;
/// A past revision larger than this many parts is summarized, and then transferred to each watcher separately.
const LARGE_PARTS: usize = 4;

impl Hub {
    /// Returns whether any watcher can catch up further. While it does, call [`Hub::turn`], interleaved with other
    /// work.
    pub fn pending(&self) -> bool {
        !self.resumable.is_empty()
            || !self.scheduled.is_empty()
            || (RECENT..=*PAST.end()).any(|group| self.can_read(group))
    }

    /// Returns whether a catch-up group has watchers and is not waiting for a load.
    fn can_read(&self, group: u8) -> bool {
        self.groups[usize::from(group)].targets.len() > 0 && !self.loads.is_suspended(Reader::Group(group))
    }

    /// Runs one bounded round of catching up.
    pub fn turn(&mut self, sink: &mut impl Sink) {
        self.advance_transfers(sink);
        for stream in std::mem::take(&mut self.resumable) {
            let owner = self.streams.at_mut(stream);
            owner.resuming = false;
            if !owner.is_blocked() {
                // Placing a watcher removes it from the stream's parked list.
                for watcher in owner.parked.clone() {
                    self.place(watcher);
                }
            }
        }
        let next = (self.last_past + 1..=*PAST.end()).chain(PAST).find(|group| self.can_read(*group));
        if self.can_read(RECENT) {
            self.slice(RECENT, sink);
        }
        if let Some(group) = next {
            self.last_past = group;
            self.slice(group, sink);
        }
        self.serve_progress_requests(sink);
    }

    /// Reads the next slice for a group, and makes its watchers live if they reach the head.
    fn slice(&mut self, group: u8, sink: &mut impl Sink) {
        let at = self.groups[usize::from(group)].next;
        if group == RECENT && at < self.head && !self.ring.reaches(at) {
            // The ring has evicted the changes that this group needs next.
            return self.reassign(group, at);
        }
        let next = if at >= self.head {
            at
        } else if self.ring.reaches(at) {
            self.ring_slice(group, at, sink)
        } else {
            self.history_slice(group, at, sink)
        };
        let own = &mut self.groups[usize::from(group)];
        own.next = next;
        if next >= self.head {
            for watcher in own.targets.all() {
                if is_injected(Bug::WatchGapAtHandOver) {
                    self.watchers.at_mut(watcher).from = self.head + 1;
                }
                self.transition(watcher, State::Live);
            }
        }
    }

    fn ring_slice(&mut self, group: u8, at: i64, sink: &mut impl Sink) -> i64 {
        let batches = self.ring.from(at, self.options.slice_bytes);
        let mut events: Vec<&EventRec> = Vec::new();
        let mut next = batches.last().map_or(self.head, |last| last.revision + 1);
        let mut bytes = 0;
        'read: for batch in &batches {
            let start = batch.events.partition_point(|event| event.revision.main < at);
            for event in &batch.events[start..] {
                let main = event.revision.main;
                if bytes >= self.options.slice_bytes && events.last().is_some_and(|last| last.revision.main != main) {
                    next = main;
                    break 'read;
                }
                bytes += event.event.len();
                events.push(event);
            }
        }
        self.serve(Pass { group, events: &events, through: Some(next - 1) }, sink);
        next
    }

    fn history_slice(&mut self, group: u8, at: i64, sink: &mut impl Sink) -> i64 {
        let compacted = self.view.compacted();
        if at < compacted {
            self.cancel_compacted(group, sink);
            return compacted.min(self.head);
        }
        match self.read_history(group, at) {
            Ok((events, next)) => {
                self.groups[usize::from(group)].misses = 0;
                // The view may contain changes that the hub has not received yet. Those are sent when they arrive.
                let known = events.partition_point(|event| event.revision.main < self.head);
                let events: Vec<&EventRec> = events[..known].iter().collect();
                let next = next.min(self.head);
                self.serve(Pass { group, events: &events, through: Some(next - 1) }, sink);
                next
            }
            Err(LogError::Cold(cold)) => {
                self.groups[usize::from(group)].misses += 1;
                self.loads.suspend(Reader::Group(group), Some(cold));
                at
            }
            Err(error) => {
                let targets = &self.groups[usize::from(group)].targets;
                let mut streams: Vec<u32> = targets.all().iter().map(|slot| self.watchers.at(*slot).stream).collect();
                streams.sort_unstable();
                streams.dedup();
                self.break_streams(streams, error, sink);
                at
            }
        }
    }

    /// Returns a group's next changes from the log, and the revision at which it continues.
    fn read_history(&mut self, group: u8, at: i64) -> Result<(Vec<EventRec>, i64), LogError> {
        let Group { targets, summary, misses, .. } = &mut self.groups[usize::from(group)];
        let may_block = *misses >= self.loads.misses_max();
        let large_bytes = LARGE_PARTS * self.options.part_bytes;
        if summary.revision != at {
            let view = if may_block { self.view.clone() } else { self.view.clone().nonblocking() };
            let matches = &mut |key: &[u8]| targets.covers(key);
            match view.history_of_small_revisions(at, self.options.slice_bytes, large_bytes, matches) {
                Ok((_, next)) if next == at && at <= view.revision() => *summary = Summary::new(at),
                Ok(slice) => return Ok(slice),
                Err(MvccError::Log(error)) => return Err(error),
                Err(MvccError::Compacted | MvccError::FutureRevision) => {
                    unreachable!("revision {at} is neither compacted nor above the head")
                }
            }
        }
        let large = self.view.summarize_with(summary, large_bytes, may_block)?;
        Ok(large.map_or((Vec::new(), at), |large| (vec![large], at + 1)))
    }

    /// Cancels the group's watchers whose next changes are compacted (W-6). The others resume at the compacted
    /// revision.
    fn cancel_compacted(&mut self, group: u8, sink: &mut impl Sink) {
        for watcher in self.groups[usize::from(group)].targets.all() {
            if self.cursor(watcher) < self.view.compacted() {
                self.send_compacted(watcher, sink);
            }
        }
    }

    /// Reassigns all watchers of a group, each at `revision` or at its own cursor if that is later.
    pub(super) fn reassign(&mut self, group: u8, revision: i64) {
        // Remove all watchers before placing any, because only an empty group can be given a new cursor.
        let mut all = self.groups[usize::from(group)].targets.all();
        for watcher in &all {
            let behind = self.watchers.at(*watcher).state.is_behind();
            self.transition(*watcher, State::Unplaced { behind });
            let moved = self.watchers.at_mut(*watcher);
            moved.from = moved.from.max(revision);
        }
        all.sort_by_key(|watcher| self.watchers.at(*watcher).from);
        for watcher in all {
            self.place(watcher);
        }
    }

    /// Rewinds a group's cursor to `revision`. Its watchers keep their own positions, so they receive no duplicates.
    fn rewind(&mut self, group: u8, revision: i64) {
        let at = std::mem::replace(&mut self.groups[usize::from(group)].next, revision);
        for watcher in self.groups[usize::from(group)].targets.all() {
            let member = self.watchers.at_mut(watcher);
            member.from = member.from.max(at);
        }
    }

    /// Makes an ungrouped watcher live, or assigns it to a catch-up group if it has missed changes.
    pub(super) fn place(&mut self, watcher: u32) {
        let Watcher { from, state, .. } = *self.watchers.at(watcher);
        let to = match from >= self.head {
            true => State::Live,
            false => State::CatchingUp { group: self.group_for(from), behind: state.is_behind() },
        };
        self.transition(watcher, to);
    }

    /// Returns the group that reaches `from` soonest: one whose cursor is shortly before it, or a free one.
    fn group_for(&mut self, from: i64) -> u8 {
        let recent = &mut self.groups[usize::from(RECENT)];
        let is_free = recent.targets.len() == 0;
        // Never rewind this group's cursor, or one slow stream would delay all the others.
        if self.ring.reaches(from) && (is_free || recent.next <= from) {
            if is_free {
                recent.next = from;
            }
            return RECENT;
        }
        let groups = || PAST.map(|number| (number, &self.groups[usize::from(number)]));
        let used = || groups().filter(|(_, group)| group.targets.len() > 0);
        let below = used().filter(|(_, group)| group.next <= from).max_by_key(|(_, group)| group.next);
        let near = below.filter(|(_, group)| from - group.next <= NEAR_REVISIONS).map(|(number, _)| number);
        if let Some(near) = near {
            return near;
        }
        if let Some((free, _)) = groups().find(|(_, group)| group.targets.len() == 0) {
            self.groups[usize::from(free)].next = from;
            return free;
        }
        if let Some((below, _)) = below {
            return below;
        }
        // All groups are past `from`, so rewind the nearest one.
        let (nearest, _) =
            used().min_by_key(|(_, group)| group.next).expect("no group is free, so at least one is in use");
        self.rewind(nearest, from);
        nearest
    }

    /// Schedules a stream's parked watchers to resume in the next turn, if it has any and can accept output.
    pub(super) fn resume_later(&mut self, stream: u32) {
        let owner = self.streams.at_mut(stream);
        if !owner.resuming && !owner.is_blocked() && !owner.parked.is_empty() {
            owner.resuming = true;
            self.resumable.push(stream);
        }
    }
}
