//! Defines the options for key-value requests.

use super::{SortOrder, SortTarget};
use crate::pb::etcdserverpb::{CompactionRequest, DeleteRangeRequest, PutRequest, RangeRequest};
use crate::range::{Range, ranged};

/// Options for writing a key.
#[derive(Clone, Debug, Default)]
pub struct PutOptions(PutRequest);

impl PutOptions {
    /// Creates the default options.
    pub const fn new() -> PutOptions {
        PutOptions(PutRequest {
            key: Vec::new(),
            value: Vec::new(),
            lease: 0,
            prev_kv: false,
            ignore_value: false,
            ignore_lease: false,
        })
    }
    /// Attaches the key to a lease.
    pub const fn with_lease(mut self, lease: i64) -> PutOptions {
        self.0.lease = lease;
        self
    }
    /// Includes the previous key-value pair in the response.
    pub const fn with_prev_key(mut self) -> PutOptions {
        self.0.prev_kv = true;
        self
    }
    /// Keeps the key's current value. The request fails if the key does not exist.
    pub const fn with_ignore_value(mut self) -> PutOptions {
        self.0.ignore_value = true;
        self
    }
    /// Keeps the key's current lease. The request fails if the key does not exist.
    pub const fn with_ignore_lease(mut self) -> PutOptions {
        self.0.ignore_lease = true;
        self
    }

    pub(crate) fn request(self, key: impl Into<Vec<u8>>, value: impl Into<Vec<u8>>) -> PutRequest {
        PutRequest { key: key.into(), value: value.into(), ..self.0 }
    }
}

impl From<PutOptions> for PutRequest {
    fn from(options: PutOptions) -> PutRequest {
        options.0
    }
}

/// Options for reading keys.
#[derive(Clone, Debug, Default)]
pub struct GetOptions {
    request: RangeRequest,
    range: Range,
}
ranged!(GetOptions, with_range);

impl GetOptions {
    /// Creates options that read one key at the current revision.
    pub const fn new() -> GetOptions {
        let request = RangeRequest {
            key: Vec::new(),
            range_end: Vec::new(),
            limit: 0,
            revision: 0,
            sort_order: 0,
            sort_target: 0,
            serializable: false,
            keys_only: false,
            count_only: false,
            min_mod_revision: 0,
            max_mod_revision: 0,
            min_create_revision: 0,
            max_create_revision: 0,
        };
        GetOptions { request, range: Range::One }
    }
    /// Limits the number of keys returned. 0 means no limit.
    pub const fn with_limit(mut self, limit: i64) -> GetOptions {
        self.request.limit = limit;
        self
    }
    /// Reads at the given revision. 0 means the current revision.
    pub const fn with_revision(mut self, revision: i64) -> GetOptions {
        self.request.revision = revision;
        self
    }
    /// Sets the sort order.
    pub fn with_sort(mut self, target: SortTarget, order: SortOrder) -> GetOptions {
        // Ascending key order is the default. Requesting it explicitly makes the server sort the whole range before
        // applying the limit.
        let order = if (target, order) == (SortTarget::Key, SortOrder::Ascend) { SortOrder::None } else { order };
        self.request.set_sort_target(target);
        self.request.set_sort_order(order);
        self
    }
    /// Reads the member's local state, which may be stale.
    pub const fn with_serializable(mut self) -> GetOptions {
        self.request.serializable = true;
        self
    }
    /// Omits values from the response.
    pub const fn with_keys_only(mut self) -> GetOptions {
        self.request.keys_only = true;
        self
    }
    /// Returns only the number of keys.
    pub const fn with_count_only(mut self) -> GetOptions {
        self.request.count_only = true;
        self
    }
    /// Selects only keys last modified at or after `revision`.
    pub const fn with_min_mod_revision(mut self, revision: i64) -> GetOptions {
        self.request.min_mod_revision = revision;
        self
    }
    /// Selects only keys last modified at or before `revision`.
    pub const fn with_max_mod_revision(mut self, revision: i64) -> GetOptions {
        self.request.max_mod_revision = revision;
        self
    }
    /// Selects only keys created at or after `revision`.
    pub const fn with_min_create_revision(mut self, revision: i64) -> GetOptions {
        self.request.min_create_revision = revision;
        self
    }
    /// Selects only keys created at or before `revision`.
    pub const fn with_max_create_revision(mut self, revision: i64) -> GetOptions {
        self.request.max_create_revision = revision;
        self
    }

    pub(crate) fn request(self, key: impl Into<Vec<u8>>) -> RangeRequest {
        let (key, range_end) = self.range.of(key);
        RangeRequest { key, range_end, ..self.request }
    }
}

impl From<GetOptions> for RangeRequest {
    fn from(options: GetOptions) -> RangeRequest {
        options.request("")
    }
}

/// Options for deleting keys.
#[derive(Clone, Debug, Default)]
pub struct DeleteOptions {
    prev_kv: bool,
    range: Range,
}
ranged!(DeleteOptions, with_range);

impl DeleteOptions {
    /// Creates options that delete one key.
    pub const fn new() -> DeleteOptions {
        DeleteOptions { prev_kv: false, range: Range::One }
    }
    /// Includes the deleted key-value pairs in the response.
    pub const fn with_prev_key(mut self) -> DeleteOptions {
        self.prev_kv = true;
        self
    }

    pub(crate) fn request(self, key: impl Into<Vec<u8>>) -> DeleteRangeRequest {
        let (key, range_end) = self.range.of(key);
        DeleteRangeRequest { key, range_end, prev_kv: self.prev_kv }
    }
}

impl From<DeleteOptions> for DeleteRangeRequest {
    fn from(options: DeleteOptions) -> DeleteRangeRequest {
        options.request("")
    }
}

/// Options for compaction.
#[derive(Clone, Debug, Default)]
pub struct CompactionOptions {
    physical: bool,
}

impl CompactionOptions {
    /// Creates options that do not wait for the history to be removed from disk.
    pub const fn new() -> CompactionOptions {
        CompactionOptions { physical: false }
    }
    /// Waits until the history is removed from disk.
    pub const fn with_physical(mut self) -> CompactionOptions {
        self.physical = true;
        self
    }

    pub(crate) fn request(self, revision: i64) -> CompactionRequest {
        CompactionRequest { revision, physical: self.physical }
    }
}
