//! Defines the two ways in which applying a request can fail. An [`ApplyError`] is a reply that is the same on all
//! members, and a [`Fatal`] error stops the node. Apply returns no other errors.

use cetera_mvcc::MvccError;
use cetera_storage::revlog::LogError;

use crate::auth::AuthError;
use crate::version::Version;

/// The most limits that a cluster can have.
pub const LIMITS_MAX: usize = 1_000;

/// A rejection that depends only on the log and the replicated state, so every member reaches it. The names follow
/// G-17, which defines their codes and messages. A rejected request consumes a log index but no revision (D-9).
#[derive(Copy, Clone, Debug, Eq, Hash, PartialEq, thiserror::Error)]
pub enum ApplyError {
    /// KV-1: the key is empty.
    #[error("no key given")]
    EmptyKey,
    /// KV-15, TX-2: a required key does not exist, or a transaction contains an empty operation.
    #[error("key not found")]
    KeyNotFound,
    /// KV-15: `ignore_value` together with a value.
    #[error("a value cannot be combined with ignore_value")]
    ValueProvided,
    /// KV-15: `ignore_lease` together with a lease.
    #[error("a lease cannot be combined with ignore_lease")]
    LeaseProvided,
    /// TX-1: a transaction has too many operations.
    #[error("too many operations in a transaction")]
    TooManyOps,
    /// TX-3: a transaction modifies a key twice.
    #[error("a transaction changes a key twice")]
    DuplicateKey,
    /// KV-6: the sort order or target is unknown.
    #[error("unknown sort order or target")]
    InvalidSortOption,
    /// KV-2, KV-18: the revision has been compacted.
    #[error("the revision has been compacted")]
    Compacted,
    /// KV-2, KV-18: the revision does not exist yet.
    #[error("the revision is in the future")]
    FutureRevision,
    /// a NOSPACE alarm is active.
    #[error("a NOSPACE alarm is active")]
    NoSpace,
    /// a CORRUPT alarm is active.
    #[error("a CORRUPT alarm is active")]
    Corrupt,
    /// KV-16, L-4: the lease does not exist.
    #[error("lease not found")]
    LeaseNotFound,
    /// L-1: the lease ID is in use.
    #[error("lease already exists")]
    LeaseExist,
    /// L-3: the TTL exceeds the maximum.
    #[error("lease TTL is too large")]
    LeaseTtlTooLarge,
    #[error("member already exists")]
    MemberExist,
    /// C-1: another member has one of the peer URLs.
    #[error("peer URL in use")]
    PeerUrlExist,
    /// C-4: the member is unknown or was removed. A removed ID can never be reused.
    #[error("member not found")]
    MemberNotFound,
    /// C-6: the member to promote is not a learner.
    #[error("member is not a learner")]
    MemberNotLearner,
    /// C-3: the cluster already has the maximum number of learners.
    #[error("too many learners")]
    TooManyLearners,
    /// C-4: the change would leave no voter.
    #[error("cannot remove the last voting member")]
    MemberNotEnoughStarted,
    #[error("{0}")]
    Auth(AuthError),
    /// The write would exceed the keys, or else the bytes, of the limit with this [ID](crate::usage_limits::id_of).
    #[error("a prefix would exceed its limit")]
    OverLimit { limit: u64, is_keys: bool },
    #[error("there is no such limit")]
    LimitNotFound,
    #[error("the cluster already has {LIMITS_MAX} limits, which is the maximum")]
    TooManyLimits,
}

/// An error that stops the member, because continuing would make it diverge from the others.
#[derive(Debug, thiserror::Error)]
pub enum Fatal {
    /// A committed entry is malformed.
    #[error("entry {index} is malformed: {what}")]
    Malformed {
        /// Log index of the entry.
        index: u64,
        what: String,
    },
    /// A committed entry contains a request that this build does not support, because a newer release wrote it.
    #[error("entry {index} contains unsupported request type {field}; upgrade this member")]
    UnknownRequest {
        /// Log index of the entry.
        index: u64,
        /// Its field number in `InternalRaftRequest`.
        field: u32,
    },
    /// Version 0.1.0 logged a learner addition from etcd without the learner limit, which decides its outcome.
    #[error(
        "cannot determine the membership: entry {index} adds learner {learner:x} beside another learner, and \
         the release that logged it did not record whether --max-learners allowed that; no data was changed; \
         start this member once with --max-learners-before-upgrade set to the --max-learners that the cluster \
         had at the time (if `member list` on another member shows {learner:x}, the addition was allowed)"
    )]
    UnknownLearnerLimit {
        /// Log index of the entry.
        index: u64,
        learner: u64,
    },
    /// The cluster's feature level is higher than this build supports.
    #[error("cluster feature level {level} exceeds the supported {known}; upgrade this member")]
    FeatureLevel {
        /// The level in the log, or in the checkpoint.
        level: u64,
        /// The highest level that this build supports.
        known: u64,
    },
    /// The cluster version is newer than this server's (V-2).
    #[error(
        "invalid downgrade; server version is lower than determined cluster version \
         (server {server}, cluster {cluster})"
    )]
    ClusterVersion { cluster: Version, server: Version },
    #[error("{0}")]
    Log(#[from] LogError),
}

impl Fatal {
    /// Returns whether the local store is corrupt, in which case another member may still have the data.
    pub fn is_corruption(&self) -> bool {
        matches!(self, Self::Log(error) if error.is_corruption())
    }
}

/// Either kind of error, for use inside apply. [`split`] separates them before apply returns.
#[derive(Debug)]
pub(crate) enum Failure {
    Rejected(ApplyError),
    Fatal(Fatal),
}

impl From<ApplyError> for Failure {
    fn from(error: ApplyError) -> Self {
        Self::Rejected(error)
    }
}

impl From<AuthError> for Failure {
    fn from(error: AuthError) -> Self {
        Self::Rejected(ApplyError::Auth(error))
    }
}

impl From<Fatal> for Failure {
    fn from(error: Fatal) -> Self {
        Self::Fatal(error)
    }
}

impl From<LogError> for Failure {
    fn from(error: LogError) -> Self {
        Self::Fatal(Fatal::Log(error))
    }
}

impl From<MvccError> for Failure {
    fn from(error: MvccError) -> Self {
        match error {
            MvccError::Compacted => Self::Rejected(ApplyError::Compacted),
            MvccError::FutureRevision => Self::Rejected(ApplyError::FutureRevision),
            MvccError::Log(error) => Self::Fatal(Fatal::Log(error)),
        }
    }
}

/// Separates rejections, which become replies, from errors that stop the node.
pub(crate) fn split<T>(result: Result<T, Failure>) -> Result<Result<T, ApplyError>, Fatal> {
    match result {
        Ok(value) => Ok(Ok(value)),
        Err(Failure::Rejected(error)) => Ok(Err(error)),
        Err(Failure::Fatal(fatal)) => Err(fatal),
    }
}
