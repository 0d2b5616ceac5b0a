//! Defines the wait states of Lease RPCs.

use crate::caller::{Caller, ClientId};

#[derive(Debug)]
pub(crate) enum Wait {
    /// The remaining TTL of this lease.
    TimeToLive(i64, Caller),
    /// The check that the caller may list leases.
    ListPermission(ClientId),
    /// The list of all leases.
    Leases,
}
