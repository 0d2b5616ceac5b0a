//! Records which kinds of limit have rejected work, for the member's status.

use std::sync::atomic::{AtomicU32, Ordering::Relaxed};

#[derive(Copy, Clone, Debug, Eq, Ord, PartialEq, PartialOrd)]
#[non_exhaustive]
pub enum LimitKind {
    Bytes,
    Keys,
    Writes,
    Reads,
    Watches,
    Memory,
    Connections,
    Queue,
    Unread,
}

impl LimitKind {
    /// Describes the rejections and their remedy. Any client can read this, so it names no prefix or client.
    pub fn describe(self) -> String {
        let configured = |flag: &str, work: &str| {
            format!("A --{flag} limit is rejecting {work}. `cetera limit list` shows which one, and its usage.")
        };
        let built_in = |text: &str| format!("{text} `cetera top` shows the busiest clients.");
        match self {
            LimitKind::Bytes => configured("bytes", "writes to a prefix"),
            LimitKind::Keys => configured("keys", "writes to a prefix"),
            LimitKind::Writes => configured("writes-per-second", "a client's requests"),
            LimitKind::Reads => configured("reads-per-second", "a client's requests"),
            LimitKind::Watches => configured("watches", "a client's new watches"),
            LimitKind::Memory => {
                built_in("Its memory limit is rejecting requests. Reduce the load, or raise any --memory-limit.")
            }
            LimitKind::Connections => {
                built_in("Its open-file limit is rejecting connections. Close some, or raise `ulimit -n`.")
            }
            LimitKind::Queue => {
                built_in("A queue limit is rejecting work with \"too many requests\". Reduce the load.")
            }
            LimitKind::Unread => {
                built_in("The limit on unread responses is rejecting requests. Fix the client that does not read.")
            }
        }
    }
}

/// A set of [`LimitKind`]s that threads share. It has no clock; its reader adds the time.
#[derive(Debug, Default)]
pub struct Rejections(AtomicU32);

impl Rejections {
    pub fn note(&self, kind: LimitKind) {
        self.0.fetch_or(1 << kind as u8, Relaxed);
    }

    /// Returns the kinds that were noted since the last call.
    pub fn take(&self) -> impl Iterator<Item = LimitKind> + use<> {
        use LimitKind as K;
        let bits = self.0.swap(0, Relaxed);
        let all = [K::Bytes, K::Keys, K::Writes, K::Reads, K::Watches, K::Memory, K::Connections, K::Queue, K::Unread];
        all.into_iter().filter(move |kind| bits & (1 << *kind as u8) != 0)
    }
}
