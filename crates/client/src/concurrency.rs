//! Provides sessions, distributed mutexes and leader elections.
//!
//! These recipes use the same keys as Go's `client/v3/concurrency` package, so Rust and Go clients can share a lock or
//! an election.

mod election;
mod mutex;
mod session;

pub use election::Election;
pub use mutex::Mutex;
pub use session::Session;

use crate::Error;
use std::fmt;

/// An error from a mutex or an election.
#[derive(Clone, Debug, Eq, PartialEq)]
pub enum RecipeError {
    /// An RPC failed.
    Call(Error),
    /// The session's lease expired, releasing its locks and leaderships.
    SessionExpired,
    /// Another session holds the lock.
    Locked,
    /// This session does not hold the lock.
    LockReleased,
    /// This session is not the leader.
    NotLeader,
    /// The election has no leader.
    NoLeader,
    /// A watch that the recipe depends on ended for the given reason.
    WatchLost(String),
}

impl fmt::Display for RecipeError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            RecipeError::Call(e) => e.fmt(f),
            RecipeError::SessionExpired => f.write_str("mutex: session is expired"),
            RecipeError::Locked => f.write_str("mutex: Locked by another session"),
            RecipeError::LockReleased => f.write_str("mutex: lock has already been released"),
            RecipeError::NotLeader => f.write_str("election: not leader"),
            RecipeError::NoLeader => f.write_str("election: no leader"),
            RecipeError::WatchLost(reason) => f.write_str(reason),
        }
    }
}

impl std::error::Error for RecipeError {
    fn source(&self) -> Option<&(dyn std::error::Error + 'static)> {
        match self {
            RecipeError::Call(e) => Some(e),
            _ => None,
        }
    }
}

impl From<cetera_etcd::Error> for RecipeError {
    fn from(error: cetera_etcd::Error) -> RecipeError {
        match error {
            cetera_etcd::Error::LeaseLost => RecipeError::SessionExpired,
            cetera_etcd::Error::Locked => RecipeError::Locked,
            cetera_etcd::Error::NotElected => RecipeError::NotLeader,
            cetera_etcd::Error::NoElected => RecipeError::NoLeader,
            error => RecipeError::Call(Error::from_etcd(error)),
        }
    }
}

impl From<Error> for RecipeError {
    fn from(error: Error) -> RecipeError {
        RecipeError::Call(error)
    }
}
