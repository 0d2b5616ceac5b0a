//! Tracks when each other member last sent a message, and which program it runs.

use std::collections::BTreeMap;

use crate::migration::Implementation;

#[derive(Debug, Default)]
pub(crate) struct Contacts {
    heard_ms: BTreeMap<u64, u64>,
    pub(crate) implementations: BTreeMap<u64, Implementation>,
}

impl Contacts {
    pub(crate) fn heard(&mut self, member: u64, now_ms: u64) {
        self.heard_ms.insert(member, now_ms);
    }

    pub(crate) fn disconnected(&mut self, member: u64) {
        self.heard_ms.remove(&member);
    }

    /// Returns whether `member` sent a message less than `window_ms` ago.
    pub(crate) fn is_recent(&self, member: u64, window_ms: u64, now_ms: u64) -> bool {
        self.heard_ms.get(&member).is_some_and(|at| now_ms < at + window_ms)
    }

    pub(crate) fn recent(&self, window_ms: u64, now_ms: u64) -> impl Iterator<Item = u64> {
        self.heard_ms.keys().copied().filter(move |member| self.is_recent(*member, window_ms, now_ms))
    }
}
