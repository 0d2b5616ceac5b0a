//! Defines gRPC statuses and classifies which ones can be retried.

use std::fmt;

/// A gRPC status code.
#[derive(Copy, Clone, Debug, Eq, Hash, PartialEq)]
pub enum Code {
    /// The RPC succeeded.
    Ok = 0,
    /// The RPC was canceled, usually by the caller.
    Canceled = 1,
    /// The error has no more specific code.
    Unknown = 2,
    /// The request is invalid, regardless of the server's state.
    InvalidArgument = 3,
    /// The deadline expired.
    DeadlineExceeded = 4,
    /// The requested entity does not exist.
    NotFound = 5,
    /// The entity to create already exists.
    AlreadyExists = 6,
    /// The caller does not have permission.
    PermissionDenied = 7,
    /// A quota or size limit was exceeded.
    ResourceExhausted = 8,
    /// The server is not in the state that the operation requires.
    FailedPrecondition = 9,
    /// The operation was aborted, usually by a concurrency conflict.
    Aborted = 10,
    /// The request is outside the valid range.
    OutOfRange = 11,
    /// The server does not implement the RPC.
    Unimplemented = 12,
    /// The server or the transport had an internal error.
    Internal = 13,
    /// The server is unreachable or temporarily unavailable.
    Unavailable = 14,
    /// Data was lost or corrupted.
    DataLoss = 15,
    /// The request has no valid credentials.
    Unauthenticated = 16,
}

impl Code {
    const ALL: [Code; 17] = [
        Code::Ok,
        Code::Canceled,
        Code::Unknown,
        Code::InvalidArgument,
        Code::DeadlineExceeded,
        Code::NotFound,
        Code::AlreadyExists,
        Code::PermissionDenied,
        Code::ResourceExhausted,
        Code::FailedPrecondition,
        Code::Aborted,
        Code::OutOfRange,
        Code::Unimplemented,
        Code::Internal,
        Code::Unavailable,
        Code::DataLoss,
        Code::Unauthenticated,
    ];

    /// Returns the code with this number, or `Unknown` if there is none.
    pub fn from_number(number: u32) -> Code {
        usize::try_from(number).ok().and_then(|n| Code::ALL.get(n)).copied().unwrap_or(Code::Unknown)
    }
}

impl fmt::Display for Code {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self, f)
    }
}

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
        let never_processed = message == "raft proposal dropped";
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
            Code::Unknown => self.message.ends_with("not a primary lessor") || self.message.contains("timed out"),
            _ => self.broken,
        }
    }

    /// Returns `true` if the token was rejected and a new one may be accepted.
    pub(crate) fn needs_new_token(&self) -> bool {
        is_token_rejected(&self.message)
    }

    /// Returns `true` if the error comes from etcd, whose error messages are part of its API.
    pub fn is_etcd(&self) -> bool {
        self.message.starts_with("etcdserver:")
    }
}

/// Returns `true` if an error message or a watch's cancel reason means that the token was rejected.
pub(crate) fn is_token_rejected(text: &str) -> bool {
    matches!(
        text,
        "etcdserver: invalid auth token"
            | "etcdserver: revision of auth store is old"
            | "etcdserver: user name is empty"
    )
}

impl fmt::Display for Status {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.code, self.message)
    }
}

impl std::error::Error for Status {}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_grpcs() {
        for (number, code) in Code::ALL.into_iter().enumerate() {
            assert_eq!(code as usize, number);
            assert_eq!(Code::from_number(number as u32), code);
        }
        assert_eq!(Code::from_number(99), Code::Unknown);
    }
}
