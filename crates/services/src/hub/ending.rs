//! Prepares the watchers of a stream that the server is about to end, so that their client resumes or reloads (W-22).

use cetera_proto::watch::resumptions::Request;

use super::encode::Head;
use super::table::StreamKey;
use super::watcher::{NOTIFY, State};
use super::{Create, Hub, Sink, watched};

/// The most bytes of a revision that are read to find out whether it concerns a watcher.
const PROBE_BYTES: usize = 4 << 10;

impl Hub {
    /// Returns the first result of `find` for the key and range end of a stream's watchers.
    pub(crate) fn find<T>(&self, stream: StreamKey, find: impl Fn(&[u8], &[u8]) -> Option<T>) -> Option<T> {
        self.running(stream).find_map(|slot| {
            let (key, range_end) = self.watchers.at(slot).keys.range();
            find(key, range_end)
        })
    }

    /// Sends a progress notification to the watchers that `is_permitted` accepts, if they would otherwise resume at a
    /// compacted revision, or have asked for notifications. Other programs may not expect a response without events.
    pub(crate) fn anchor(
        &mut self,
        stream: StreamKey,
        is_clientv3: bool,
        is_permitted: impl Fn(&[u8], &[u8]) -> bool,
        sink: &mut impl Sink,
    ) {
        for slot in self.running(stream).collect::<Vec<_>>() {
            let (watcher, reached) = (self.watchers.at(slot), self.cursor(slot) - 1);
            let (key, range_end) = watcher.keys.range();
            let would_be_compacted =
                (watcher.resume_revision(is_clientv3)..=reached).contains(&(self.view.compacted() - 1));
            if watcher.state != State::Transferring
                && (1..=self.view.revision()).contains(&reached)
                && is_permitted(key, range_end)
                && (would_be_compacted || watcher.flags & NOTIFY != 0)
            {
                let head = Head::new(&self.origin, reached).id(watcher.id);
                self.control(stream.0, &head, sink);
                if !self.is_mid_transfer(stream) {
                    self.watchers.at_mut(slot).resumes_at = reached + 1;
                }
            }
        }
    }

    /// Returns the request with which each watcher of a stream would resume, and the first revision that it may get.
    pub(crate) fn resumptions(&self, stream: StreamKey, is_clientv3: bool) -> impl Iterator<Item = (Request<'_>, i64)> {
        self.running(stream).map(move |slot| {
            let watcher = self.watchers.at(slot);
            let (key, range_end) = watcher.keys.range();
            ((key, range_end, watcher.resume_revision(is_clientv3)), watcher.resume_revision(false))
        })
    }

    /// Cancels all watchers of a stream as if their next revision were compacted, which makes clients reload.
    pub(crate) fn invalidate(&mut self, stream: StreamKey, reason: &str, sink: &mut impl Sink) {
        for slot in self.running(stream).collect::<Vec<_>>() {
            self.send_canceled(slot, true, reason, sink);
        }
        if let Some(transfer) = self.streams.at_mut(stream.0).transfers.front_mut() {
            transfer.is_pinned = true;
        }
    }

    /// Returns whether a stream is in the middle of a large response, which any further response must wait for.
    pub(crate) fn is_mid_transfer(&self, stream: StreamKey) -> bool {
        self.streams.at(stream.0).is_mid_transfer()
    }

    /// Returns the watchers of a stream that have not been canceled.
    fn running(&self, stream: StreamKey) -> impl Iterator<Item = u32> {
        let slots = self.streams.at(stream.0).watchers.values().copied();
        slots.filter(|slot| self.watchers.at(*slot).state != State::Compacted)
    }

    /// Returns false if the start revision of a request is known not to have changed any of its keys.
    pub(crate) fn may_start_with_change(&self, create: &Create) -> bool {
        let revision = create.start_revision;
        let keys = watched(&create.key, &create.range_end).filter(|_| revision >= self.view.compacted());
        let Some(keys) = keys else { return false };
        let mut matches = |key: &[u8]| keys.contains(key);
        match self.view.clone().nonblocking().history_of_small_revisions(revision, 0, PROBE_BYTES, &mut matches) {
            Ok((events, next)) => next == revision || events.iter().any(|event| event.revision.main == revision),
            Err(_) => true,
        }
    }
}
