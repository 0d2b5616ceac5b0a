//! Defines the delete operation.

use crate::IntoBytes;
use crate::bytes::{all_from, all_with_prefix};
use cetera_proto::etcdserverpb::DeleteRangeRequest;

/// An operation that deletes a key or a range of keys.
///
/// [`Client::delete`](crate::Client::delete) returns one that can be awaited. [`Delete::new`] creates one for a
/// [`Txn`](crate::Txn) or [`Client::execute`](crate::Client::execute). Both have the same options.
///
/// ```
/// # cetera_testing::example! { |client|
/// for job in client.delete("/cron/jobs/").prefix().prev_kv().await?.previous {
///     println!("{} was {}", job.key_str(), job.value_str());
/// }
/// # }
/// ```
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Delete<C = ()> {
    pub(crate) request: DeleteRangeRequest,
    pub(crate) client: C,
}

impl Delete {
    /// Creates an operation that deletes `key`.
    pub fn new(key: impl IntoBytes) -> Delete {
        Delete::of((), key)
    }
}

impl<C> Delete<C> {
    pub(crate) fn of(client: C, key: impl IntoBytes) -> Delete<C> {
        Delete { request: DeleteRangeRequest { key: key.into_bytes(), ..Default::default() }, client }
    }
    /// Deletes the keys in the range `[key, end)`.
    pub fn range(mut self, end: impl IntoBytes) -> Self {
        self.request.range_end = end.into_bytes();
        self
    }
    /// Deletes all keys that start with the given key.
    pub fn prefix(mut self) -> Self {
        all_with_prefix(&mut self.request.key, &mut self.request.range_end);
        self
    }
    /// Deletes all keys greater than or equal to the given key.
    pub fn from_key(mut self) -> Self {
        all_from(&mut self.request.key, &mut self.request.range_end);
        self
    }
    /// Includes the deleted key-value pairs in the response.
    pub fn prev_kv(mut self) -> Self {
        self.request.prev_kv = true;
        self
    }
}
