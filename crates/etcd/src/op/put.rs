//! Defines the put operation.

use crate::{IntoBytes, LeaseId};
use ::bytes::Bytes;
use cetera_proto::etcdserverpb::PutRequest;

/// An operation that writes a key.
///
/// [`Client::put`](crate::Client::put) returns one that can be awaited. [`Put::new`] creates one for a
/// [`Txn`](crate::Txn) or [`Client::execute`](crate::Client::execute). Both have the same options.
///
/// ```
/// # cetera_testing::example! { |client|
/// let put = client.put("greeting", "hello").prev_kv().await?;
/// if let Some(before) = put.previous {
///     println!("previous value: {}", before.value_str());
/// }
/// # }
/// ```
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Put<C = ()> {
    pub(crate) request: PutRequest,
    pub(crate) client: C,
}

impl Put {
    /// Creates an operation that sets `key` to `value`.
    pub fn new(key: impl IntoBytes, value: impl IntoBytes) -> Put {
        Put::of((), key, value)
    }
}

impl<C> Put<C> {
    pub(crate) fn of(client: C, key: impl IntoBytes, value: impl IntoBytes) -> Put<C> {
        Put { request: PutRequest { key: key.into_bytes(), value: value.into_bytes(), ..Default::default() }, client }
    }
    /// Attaches the key to a lease, so that it is deleted when the lease ends. Pass a `&Lease`, a `&Session` or a lease
    /// ID.
    pub fn lease(mut self, lease: impl Into<LeaseId>) -> Self {
        self.request.lease = lease.into().get();
        self
    }
    /// Includes the previous key-value pair in the response.
    pub fn prev_kv(mut self) -> Self {
        self.request.prev_kv = true;
        self
    }
    /// Keeps the current value and ignores the given one. The key must exist.
    pub fn ignore_value(mut self) -> Self {
        self.request.ignore_value = true;
        self.request.value = Bytes::new();
        self
    }
    /// Keeps the current lease. The key must exist.
    pub fn ignore_lease(mut self) -> Self {
        self.request.ignore_lease = true;
        self
    }
}
