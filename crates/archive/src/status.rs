//! Defines the backup status that a member reports in its metrics and to the console.

/// Times are milliseconds since the Unix epoch. Followers learn the archive's position from the store.
#[derive(Clone, Debug, Default, Eq, PartialEq)]
pub struct Status {
    /// Whether this member is the one that uploads.
    pub archiving: bool,
    /// The timeline of this member's history, once it is known.
    pub timeline: Option<u32>,
    /// The timeline's head, as last written or read.
    pub head: Option<crate::records::Head>,
    /// The number of applied entries that are not known to be restorable, and the age of the oldest.
    pub lag_entries: u64,
    pub lag_ms: u64,
    /// The current failure. It clears when the failed operation succeeds.
    pub failure: Option<Failure>,
    /// Totals since this member started.
    pub errors: u64,
    pub uploaded_bytes: u64,
    /// Whether the lag is more than uploads at the usual interval can explain.
    pub is_overdue: bool,
    /// Whether the cluster's earlier archive is gone from this location, and no operator has accepted that.
    pub is_missing: bool,
    /// A head beyond this member's log, which it cannot prove to be its cluster's because it has no leader.
    pub unproven_head: Option<crate::records::Head>,
}

impl Status {
    /// Returns whether a restore without options returns this cluster's state as of the last few intervals.
    pub fn is_restorable(&self) -> bool {
        !self.is_overdue && self.head.as_ref().is_some_and(|head| head.restorable && !head.contested)
    }
}

#[derive(Clone, Debug, Eq, PartialEq)]
pub struct Failure {
    pub cause: FailureCause,
    pub message: String,
}

#[derive(Copy, Clone, Debug, Eq, PartialEq)]
pub enum FailureCause {
    /// The store is unreachable, slow or full.
    Unavailable,
    /// The store rejects the credentials.
    Denied,
    /// The archive belongs to another cluster.
    Foreign,
    /// The archive is encrypted, but this member has no key.
    Unencrypted,
    Other,
}
