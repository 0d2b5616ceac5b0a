//! Defines gRPC statuses and classifies which ones can be retried.

use cetera_proto::cause::{Cause, is_from_server};
pub use cetera_proto::grpc::Code;
use std::fmt;

/// The gRPC status of a failed RPC, with details about where it failed.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct Status {
    /// The gRPC status code.
    pub code: Code,
    /// The error message, from the server or the client.
    pub message: String,
    /// Whether no endpoint was reachable.
    pub unreachable: bool,
    /// Whether the connection was lost.
    pub broken: bool,
    /// Whether the client rejected the request without sending it.
    pub local: bool,
    /// Whether it is certain that no server processed the request, so that even a write can be retried.
    pub never_processed: bool,
}

impl Status {
    /// Creates a status as returned by a server.
    pub fn new(code: Code, message: impl Into<String>) -> Status {
        let message = message.into();
        // Raft drops proposals while there is no leader or leadership is being transferred.
        let never_processed = Cause::of(&message) == Cause::ProposalDropped;
        Status { code, message, unreachable: false, broken: false, local: false, never_processed }
    }

    pub(crate) fn deadline() -> Status {
        Status::new(Code::DeadlineExceeded, "context deadline exceeded")
    }

    pub(crate) fn unreachable(cause: impl Into<String>) -> Status {
        Status { unreachable: true, never_processed: true, ..Status::new(Code::Unavailable, cause) }
    }

    pub(crate) fn broken(cause: impl Into<String>) -> Status {
        Status { broken: true, ..Status::new(Code::Unavailable, cause) }
    }

    pub(crate) fn invalid(reason: impl Into<String>) -> Status {
        Status { local: true, ..Status::new(Code::InvalidArgument, reason) }
    }

    /// Returns `true` if a retry may succeed, later or at another endpoint.
    ///
    /// This covers lost connections, servers that are shutting down and leader elections. Requests and streams use the
    /// same rule.
    pub fn is_transient(&self) -> bool {
        match self.code {
            _ if self.never_processed => true,
            Code::Unavailable => true,
            // Servers and proxies use these codes when they abandon a request.
            Code::Canceled | Code::Internal | Code::Aborted => !self.is_etcd(),
            // A member that has just lost leadership returns these errors without a code.
            Code::Unknown => self.reason() == Cause::NotPrimaryLessor || self.reason().is_timeout(),
            _ => self.broken,
        }
    }

    /// Classifies the error.
    #[doc(hidden)]
    pub fn reason(&self) -> Cause {
        Cause::of(&self.message)
    }

    /// Returns `true` if the token was rejected and a new one may be accepted.
    pub(crate) fn needs_new_token(&self) -> bool {
        self.reason().needs_login()
    }

    /// Returns `true` if the error comes from etcd, whose error messages are part of its API.
    pub fn is_etcd(&self) -> bool {
        is_from_server(&self.message)
    }
}

impl fmt::Display for Status {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.code, self.message)
    }
}

impl std::error::Error for Status {}
