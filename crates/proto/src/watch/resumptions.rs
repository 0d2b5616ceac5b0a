//! Recognizes the watches that a client resumes after a member or proxy has ended their stream.
//!
//! Until its first response, clientv3 resumes a watch without a start revision at the revision of its creation, not
//! after it. The only response that corrects this is an empty one, which many programs do not survive. The server
//! therefore remembers where each watch has to continue.

use std::collections::BTreeMap;
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};
use std::sync::{Arc, Weak};

/// How long a client may take to log in and resume, in milliseconds.
pub const RESUME_MS: u64 = 10_000;
/// Further watches resume where their clients ask to, as they do after a lost connection.
const WATCHES_MAX: usize = 1 << 17;

/// The key, range end and start revision of a create request.
pub type Request<'a> = (&'a [u8], &'a [u8], i64);

/// The interrupted watches of all connections of type `C`.
pub struct Resumptions<C> {
    /// Keyed by the connection's address and a hash of the request.
    watches: BTreeMap<(usize, u64), Interrupted<C>>,
    next_sweep_ms: u64,
}

struct Interrupted<C> {
    /// Keeps another connection from getting the same address.
    _connection: Weak<C>,
    next: i64,
    count: usize,
    until_ms: u64,
}

impl<C> Default for Resumptions<C> {
    fn default() -> Self {
        Resumptions { watches: BTreeMap::new(), next_sweep_ms: 0 }
    }
}

impl<C> Resumptions<C> {
    /// Records that the client will send `request` for a watch that needs the changes from `next` on.
    pub fn expect(&mut self, connection: &Arc<C>, request: Request<'_>, next: i64, now_ms: u64) {
        self.sweep(now_ms);
        let (key, until_ms) = (key(connection, request), now_ms + RESUME_MS);
        if let Some(same) = self.watches.get_mut(&key).filter(|same| now_ms < same.until_ms) {
            // Identical requests cannot be told apart, and neither watch may miss a change.
            (same.next, same.count, same.until_ms) = (same.next.min(next), same.count + 1, until_ms);
        } else if self.watches.len() < WATCHES_MAX {
            self.watches.insert(key, Interrupted { _connection: Arc::downgrade(connection), next, count: 1, until_ms });
        }
    }

    /// Returns the revision at which the watch continues, if `request` was expected.
    pub fn take(&mut self, connection: &Arc<C>, request: Request<'_>, now_ms: u64) -> Option<i64> {
        self.sweep(now_ms);
        if self.watches.is_empty() {
            return None;
        }
        let key = key(connection, request);
        let watch = self.watches.remove(&key).filter(|watch| now_ms < watch.until_ms)?;
        let next = watch.next;
        if watch.count > 1 {
            self.watches.insert(key, Interrupted { count: watch.count - 1, ..watch });
        }
        Some(next)
    }

    /// Frees the records that have expired.
    pub fn sweep(&mut self, now_ms: u64) {
        if now_ms >= self.next_sweep_ms {
            self.next_sweep_ms = now_ms + RESUME_MS;
            self.watches.retain(|_, watch| now_ms < watch.until_ms);
        }
    }
}

fn key<C>(connection: &Arc<C>, request: Request<'_>) -> (usize, u64) {
    (Arc::as_ptr(connection).addr(), BuildHasherDefault::<DefaultHasher>::new().hash_one(request))
}

#[cfg(test)]
mod tests {
    use super::*;

    const REQUEST: Request<'_> = (b"a", b"", 5);

    #[test]
    fn only_the_same_request_on_the_same_connection_resumes_a_watch_once_and_in_time() {
        let (mut resumptions, own) = (Resumptions::default(), Arc::new(()));
        resumptions.expect(&own, REQUEST, 6, 0);
        assert_eq!(resumptions.take(&Arc::new(()), REQUEST, 1), None);
        for other in [(&b"a"[..], &b""[..], 4), (b"a", b"b", 5), (b"", b"a", 5)] {
            assert_eq!(resumptions.take(&own, other, 1), None);
        }
        assert_eq!([1, 2].map(|now_ms| resumptions.take(&own, REQUEST, now_ms)), [Some(6), None]);
        resumptions.expect(&own, REQUEST, 6, 2);
        assert_eq!(resumptions.take(&own, REQUEST, 2 + RESUME_MS), None);
    }

    #[test]
    fn identical_requests_continue_at_the_earlier_revision() {
        let (mut resumptions, own) = (Resumptions::default(), Arc::new(()));
        resumptions.expect(&own, REQUEST, 5, 0);
        resumptions.expect(&own, REQUEST, 6, 0);
        assert_eq!([1, 2, 3].map(|now_ms| resumptions.take(&own, REQUEST, now_ms)), [Some(5), Some(5), None]);
    }
}
