//! Coalesces a caller's watches on the same key range into one upstream watch.
//!
//! Each watch is first created on its own, so that the member checks permissions and fixes the start revision. It then
//! joins an older watch if it can, and drops its own.
//!
//! **Invariant:** a watch joins another only if all events from its next revision on are buffered there or yet to come.

mod reader;
mod share;

use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError, Weak};

use bytes::Bytes;
use cetera_etcd::Client;
use cetera_etcd::raw::RawWatcher;
use cetera_etcd::raw::proto::etcdserverpb::WatchCreateRequest;
use tokio::sync::mpsc;

pub(super) use reader::serve;
use share::{Place, Share, WatchId};

/// A key range, including the namespace prefix.
#[derive(Clone, Eq, Hash, PartialEq)]
struct Range {
    key: Bytes,
    end: Bytes,
}

pub(super) struct Shares {
    client: Client,
    /// Joinable watches, oldest first.
    known: Mutex<HashMap<Range, Vec<Weak<Share>>>>,
}

impl Shares {
    pub(super) fn new(client: Client) -> Shares {
        Shares { client, known: Mutex::default() }
    }

    /// Starts an unshared watch at `revision`.
    fn begin(&self, range: &Range, revision: i64, ready: &mpsc::UnboundedSender<WatchId>, id: WatchId) -> Place {
        let request = WatchCreateRequest {
            key: range.key.clone(),
            range_end: range.end.clone(),
            start_revision: revision,
            // Readers that join later may need both.
            prev_kv: true,
            progress_notify: true,
            ..Default::default()
        };
        Share::begin(RawWatcher::new(&self.client, request), ready, id)
    }

    /// Moves a reader to an older watch that covers `revision`, or else makes its own watch joinable.
    fn settle(
        &self,
        range: &Range,
        place: Place,
        revision: i64,
        ready: &mpsc::UnboundedSender<WatchId>,
        id: WatchId,
    ) -> Place {
        let mut known = self.known.lock().unwrap_or_else(PoisonError::into_inner);
        let shares = known.entry(range.clone()).or_default();
        shares.retain(|share| share.upgrade().is_some_and(|share| !share.is_over()));
        for share in shares.iter().filter_map(Weak::upgrade) {
            if Arc::ptr_eq(&share, &place.share) {
                return place;
            }
            if let Some(better) = share.join(revision, ready, id) {
                // Drop the old place outside the lock.
                drop(known);
                return better;
            }
        }
        shares.push(Arc::downgrade(&place.share));
        place
    }

    /// Removes the finished watches of `range`.
    fn tidy(&self, range: &Range) {
        let mut known = self.known.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(shares) = known.get_mut(range) {
            shares.retain(|share| share.upgrade().is_some_and(|share| !share.is_over()));
            if shares.is_empty() {
                known.remove(range);
            }
        }
    }
}
