//! Queues log lines for the writer thread, in order and within a size limit.
//!
//! Invariant: no lock is held while a line is written, so a blocked output delays only [`Queue::flush`].

use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use crate::Level;

#[derive(Debug, Eq, PartialEq)]
pub(crate) enum Entry {
    Line(String),
    /// The number of lines that were dropped at this position.
    Dropped(u64),
}

pub(crate) struct Queue {
    bytes_max: usize,
    state: Mutex<State>,
    filled: Condvar,
    drained: Condvar,
}

struct State {
    entries: Vec<Entry>,
    /// The size of the lines in `entries`.
    bytes: usize,
    /// Total lines that were pushed, that the writer has finished with, and that were dropped.
    pushed: u64,
    finished: u64,
    dropped: u64,
}

impl Queue {
    pub(crate) const fn new(bytes_max: usize) -> Queue {
        let state = State { entries: Vec::new(), bytes: 0, pushed: 0, finished: 0, dropped: 0 };
        Queue { bytes_max, state: Mutex::new(state), filled: Condvar::new(), drained: Condvar::new() }
    }

    /// Adds a line, or drops it if the queue is full. A fatal line explains the exit, so it is never dropped.
    pub(crate) fn push(&self, line: &str, level: Level) {
        let mut state = self.lock();
        state.pushed += 1;
        if state.bytes < self.bytes_max || level == Level::Fatal {
            state.bytes += line.len();
            state.entries.push(Entry::Line(line.to_owned()));
        } else {
            state.dropped += 1;
            match state.entries.last_mut() {
                Some(Entry::Dropped(lines)) => *lines += 1,
                _ => state.entries.push(Entry::Dropped(1)),
            }
        }
        drop(state);
        self.filled.notify_one();
    }

    /// Waits for entries, and passes all that are queued to `write`. Only one thread may call this.
    pub(crate) fn drain(&self, write: impl FnMut(Entry)) {
        let state = self.filled.wait_while(self.lock(), |state| state.entries.is_empty());
        let mut state = state.unwrap_or_else(PoisonError::into_inner);
        let (entries, pushed) = (std::mem::take(&mut state.entries), state.pushed);
        state.bytes = 0;
        drop(state);
        entries.into_iter().for_each(write);
        self.lock().finished = pushed;
        self.drained.notify_all();
    }

    /// Waits until the lines pushed so far are written. Returns false after `timeout`.
    pub(crate) fn flush(&self, timeout: Duration) -> bool {
        let state = self.lock();
        let pushed = state.pushed;
        let waited = self.drained.wait_timeout_while(state, timeout, |state| state.finished < pushed);
        waited.is_ok_and(|(_state, result)| !result.timed_out())
    }

    pub(crate) fn dropped(&self) -> u64 {
        self.lock().dropped
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn line(text: &str) -> Entry {
        Entry::Line(text.into())
    }

    #[test]
    fn lines_beyond_the_limit_are_dropped_and_counted_in_place() {
        let (queue, mut written) = (Queue::new(2), Vec::new());
        queue.push("longer than the limit", Level::Info);
        // These lines arrive while the writer is inside a write.
        queue.drain(|entry| {
            for text in ["a", "b", "c", "d"] {
                queue.push(text, Level::Error);
            }
            queue.push("fatal", Level::Fatal);
            written.push(entry);
        });
        queue.drain(|entry| written.push(entry));
        queue.push("e", Level::Info);
        queue.drain(|entry| written.push(entry));
        let first = line("longer than the limit");
        assert_eq!(written, [first, line("a"), line("b"), Entry::Dropped(2), line("fatal"), line("e")]);
        assert_eq!(queue.dropped(), 2);
    }

    #[test]
    fn a_flush_waits_for_the_write_in_progress_until_its_timeout() {
        let queue = Queue::new(2);
        assert!(queue.flush(Duration::ZERO));
        queue.push("a", Level::Info);
        queue.drain(|_| assert!(!queue.flush(Duration::from_millis(1))));
        queue.push("b", Level::Info);
        std::thread::scope(|scope| {
            scope.spawn(|| queue.drain(drop));
            assert!(queue.flush(Duration::from_secs(60)));
        });
    }
}
