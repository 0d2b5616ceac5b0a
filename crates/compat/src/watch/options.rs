//! Defines the watch options.

use crate::range::{Range, ranged};
use bytes::Bytes;
use cetera_etcd::raw::proto::etcdserverpb::WatchCreateRequest;

/// Options for watching keys.
#[derive(Clone, Debug, Default)]
pub struct WatchOptions {
    request: WatchCreateRequest,
    range: Range,
}
ranged!(WatchOptions, with_range);

/// A type of event to filter out.
#[derive(Clone, Copy, Debug, Eq, Hash, Ord, PartialEq, PartialOrd, prost::Enumeration)]
#[repr(i32)]
pub enum WatchFilterType {
    /// Filters out put events.
    NoPut = 0,
    /// Filters out delete events.
    NoDelete = 1,
}

impl WatchOptions {
    /// Creates options that watch one key for future changes.
    pub const fn new() -> WatchOptions {
        let request = WatchCreateRequest {
            key: Bytes::new(),
            range_end: Bytes::new(),
            start_revision: 0,
            progress_notify: false,
            filters: Vec::new(),
            prev_kv: false,
            watch_id: 0,
            fragment: false,
        };
        WatchOptions { request, range: Range::One }
    }
    /// Has no effect: the key passed to `watch` is used instead.
    pub fn with_key(self, _key: impl Into<Vec<u8>>) -> WatchOptions {
        self
    }
    /// Starts at the given revision, which may be in the past. 0 means future changes only.
    pub const fn with_start_revision(mut self, revision: i64) -> WatchOptions {
        self.request.start_revision = revision;
        self
    }
    /// Requests periodic progress notifications while there are no events.
    pub const fn with_progress_notify(mut self) -> WatchOptions {
        self.request.progress_notify = true;
        self
    }
    /// Filters out the given event types.
    pub fn with_filters(mut self, filters: impl Into<Vec<WatchFilterType>>) -> WatchOptions {
        self.request.filters = filters.into().into_iter().map(i32::from).collect();
        self
    }
    /// Includes the previous key-value pair in each event.
    pub const fn with_prev_key(mut self) -> WatchOptions {
        self.request.prev_kv = true;
        self
    }
    /// Sets the ID that identifies this watch's responses on a shared stream. If it is 0, the stream chooses an ID.
    pub const fn with_watch_id(mut self, id: i64) -> WatchOptions {
        self.request.watch_id = id;
        self
    }
    /// Has no effect: large responses are always fragmented and reassembled.
    pub const fn with_fragment(self) -> WatchOptions {
        self
    }

    /// Returns the create request and the watch ID for its responses.
    pub(super) fn request(self, key: impl Into<Vec<u8>>) -> (WatchCreateRequest, i64) {
        let (key, range_end) = self.range.of(key);
        let id = self.request.watch_id;
        (WatchCreateRequest { key: key.into(), range_end: range_end.into(), watch_id: 0, ..self.request }, id)
    }
}
