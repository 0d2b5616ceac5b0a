//! Coalesces identical watches into one upstream watch.
//!
//! Each watch is first created on its own, so that a member checks its permissions, fixes its start revision and
//! reports a compaction. Once it has caught up, it joins an older watch if it can, and drops its own.
//!
//! # Invariants
//!
//! - Watches are shared only among callers with the same token, or with none.
//! - A watch joins another only if all events from its next revision on are buffered there or yet to come.
//! - The cluster may be restored while a watch is interrupted. Such a watch cannot be joined until it has resumed, and
//!   then offers only what it has received since.

mod compaction;
mod delivery;
mod ending;
mod fragments;
mod progress;
mod reader;
mod share;
mod stream;
mod upstream;
mod windows;

use std::collections::HashMap;
use std::sync::{Arc, Mutex, Weak};

use bytes::Bytes;

use super::caller::Metadata;
use super::pool::lock;
pub(super) use ending::Interruptions;
use share::{Place, Share, Waker};
pub(super) use stream::serve;

/// The ID in stream-wide responses and failed creations (`clientv3.InvalidWatchID`).
const NO_ID: i64 = -1;

/// Sizes the buffers of the process's watches for a memory limit. Call it before the first watch.
pub(super) fn limit_memory(memory_bytes: usize) {
    fragments::limit_memory(memory_bytes);
    windows::limit_memory(memory_bytes);
}

/// Everything that determines a watch's responses, except its start revision.
#[derive(Eq, Hash, PartialEq)]
struct Spec {
    metadata: Metadata,
    /// Includes the namespace prefix.
    key: Bytes,
    range_end: Bytes,
    filters: Vec<i32>,
    prev_kv: bool,
    progress_notify: bool,
    fragment: bool,
}

/// The upstream watches that can be joined, oldest first.
#[derive(Default)]
pub(super) struct Shares(Mutex<HashMap<Arc<Spec>, Vec<Weak<Share>>>>);

impl Shares {
    /// Returns a place in an older watch that covers `revision`, or else makes the watch of `place` joinable.
    fn settle(&self, spec: &Arc<Spec>, place: &Place, revision: i64, waker: &Waker) -> Option<Place> {
        let source = place.share.lock().source.clone();
        let mut known = lock(&self.0);
        let shares = known.entry(Arc::clone(spec)).or_default();
        shares.retain(is_running);
        for share in shares.iter().filter_map(Weak::upgrade) {
            if Arc::ptr_eq(&share, &place.share) {
                return None;
            }
            if let Some(better) = share.join(revision, source.as_deref(), waker) {
                return Some(better);
            }
        }
        shares.push(Arc::downgrade(&place.share));
        None
    }

    /// Removes the finished watches of `spec`.
    fn tidy(&self, spec: &Spec) {
        let mut known = lock(&self.0);
        if let Some(shares) = known.get_mut(spec) {
            shares.retain(is_running);
            if shares.is_empty() {
                known.remove(spec);
            }
        }
    }
}

fn is_running(share: &Weak<Share>) -> bool {
    share.upgrade().is_some_and(|share| !share.is_over())
}
