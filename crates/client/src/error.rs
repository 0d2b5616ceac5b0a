//! Defines the error type for RPCs.

use cetera_etcd::raw::Status;
use std::fmt;
pub use tonic::Code;

/// An RPC error, consisting of a gRPC status code and a message.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct Error {
    code: Code,
    message: String,
    /// Whether the client produced the error before sending anything.
    local: bool,
}

impl Error {
    /// Creates an error with the given code and message.
    pub fn new(code: Code, message: impl Into<String>) -> Error {
        Error { code, message: message.into(), local: false }
    }

    pub(crate) fn deadline() -> Error {
        Error::new(Code::DeadlineExceeded, "context deadline exceeded")
    }

    /// Creates an error for a request that the client rejects. It is displayed without a gRPC prefix.
    pub(crate) fn refused(text: impl ToString) -> Error {
        Error { code: Code::InvalidArgument, message: text.to_string(), local: true }
    }

    /// Converts a typed error from the underlying client to its code and message.
    pub(crate) fn from_etcd(error: cetera_etcd::Error) -> Error {
        Status::from(error).into()
    }

    /// Returns the gRPC status code.
    pub fn code(&self) -> Code {
        self.code
    }

    /// Returns the message, such as `etcdserver: key not found`.
    pub fn message(&self) -> &str {
        &self.message
    }

    /// Formats the error as gRPC libraries do: `rpc error: code = NotFound desc = …`.
    pub fn status_text(&self) -> String {
        let name = cetera_etcd::Code::from_number(self.code as u32).name();
        format!("rpc error: code = {name} desc = {}", self.message)
    }

    /// Returns true for etcd's own errors, whose text is part of its contract.
    fn is_etcd(&self) -> bool {
        cetera_proto::cause::is_from_server(&self.message)
    }
}

/// Matches clientv3's `toErr`: etcd's own errors, timeouts and cancellations have no gRPC prefix.
impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.code {
            _ if self.local => f.write_str(&self.message),
            Code::DeadlineExceeded if !self.is_etcd() => f.write_str("context deadline exceeded"),
            Code::Cancelled if !self.is_etcd() => f.write_str("context canceled"),
            _ if self.is_etcd() || self.code == Code::Ok => f.write_str(&self.message),
            _ => f.write_str(&self.status_text()),
        }
    }
}

impl std::error::Error for Error {}

impl From<tonic::Status> for Error {
    fn from(status: tonic::Status) -> Error {
        Error::new(status.code(), status.message())
    }
}

impl From<Status> for Error {
    fn from(status: Status) -> Error {
        let code = Code::from_i32(status.code as i32);
        Error { code, message: status.message, local: status.local }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_are_formatted_as_in_go() {
        let shown = |code, text: &str| Error::new(code, text).to_string();
        assert_eq!(
            shown(Code::NotFound, "etcdserver: requested lease not found"),
            "etcdserver: requested lease not found"
        );
        assert_eq!(
            shown(Code::Unavailable, "connection refused"),
            "rpc error: code = Unavailable desc = connection refused"
        );
        assert_eq!(shown(Code::DeadlineExceeded, "whatever"), "context deadline exceeded");
        assert_eq!(shown(Code::Cancelled, "x"), "context canceled");
    }
}
