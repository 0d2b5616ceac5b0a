//! Defines the wait states of requests whose cost under a rate limit is not known yet.

use bytes::Bytes;

use crate::calls::Call;

#[derive(Debug)]
pub(crate) enum Wait {
    /// A view with every acknowledged write.
    View(Box<(Call, Bytes)>),
    /// Whether this lease exists, and then whether the caller may revoke it.
    Lease(i64, Box<(Call, Bytes)>),
}
