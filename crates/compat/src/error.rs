//! Defines the error types.

use cetera_etcd::raw;
use std::fmt;
use std::sync::Arc;

/// The result type of this crate's methods.
pub(crate) type Result<T, E = Error> = std::result::Result<T, E>;

/// An error from the client. Most failures, including unreachable servers, are [`Error::GRpcStatus`].
#[derive(Debug)]
pub enum Error {
    /// The client rejected the arguments before sending anything.
    InvalidArgs(String),
    /// An endpoint is not a valid URI.
    InvalidUri(http::uri::InvalidUri),
    /// Never returned. Exists for source compatibility with `etcd-client`.
    IoError(std::io::Error),
    /// The TLS configuration is invalid.
    TransportError(TransportError),
    /// An RPC failed with the server's status, or with `Unavailable` if no server responded. A status that has a source
    /// was produced by the client.
    GRpcStatus(tonic::Status),
    /// The watch stream is closed and cannot be modified.
    WatchError(String),
    /// The bytes are not valid UTF-8.
    Utf8Error(std::str::Utf8Error),
    /// The lease does not exist, or its keepalive stream was dropped.
    LeaseKeepAliveError(String),
    /// Never returned. Exists for source compatibility with `etcd-client`.
    ElectError(String),
    /// Never returned. Exists for source compatibility with `etcd-client`.
    InvalidMetadataValue(tonic::metadata::errors::InvalidMetadataValue),
    /// Never returned. Exists for source compatibility with `etcd-client`.
    EndpointError(String),
    /// Never returned. Exists for source compatibility with `etcd-client`.
    EndpointsNotManaged,
    /// Never returned. Exists for source compatibility with `etcd-client`.
    Internal(String),
}

/// An error in the TLS configuration.
#[derive(Clone, Debug)]
pub struct TransportError(pub(crate) String);

impl fmt::Display for TransportError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}
impl std::error::Error for TransportError {}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Error::InvalidArgs(e) => write!(f, "invalid arguments: {e}"),
            Error::InvalidUri(e) => write!(f, "invalid uri: {e}"),
            Error::IoError(e) => write!(f, "io error: {e}"),
            Error::TransportError(e) => write!(f, "transport error: {e}"),
            Error::GRpcStatus(e) => write!(f, "grpc request error: {e}"),
            Error::WatchError(e) => write!(f, "watch error: {e}"),
            Error::Utf8Error(e) => write!(f, "utf8 error: {e}"),
            Error::LeaseKeepAliveError(e) => write!(f, "lease keep alive error: {e}"),
            Error::ElectError(e) => write!(f, "election error: {e}"),
            Error::InvalidMetadataValue(e) => write!(f, "invalid metadata value: {e}"),
            Error::EndpointError(e) => write!(f, "endpoint error: {e}"),
            Error::EndpointsNotManaged => f.write_str("endpoints not managed by this client"),
            Error::Internal(e) => write!(f, "internal error: {e}"),
        }
    }
}

impl std::error::Error for Error {
    fn source(&self) -> Option<&(dyn std::error::Error + 'static)> {
        match self {
            Error::InvalidUri(e) => Some(e),
            Error::IoError(e) => Some(e),
            Error::TransportError(e) => Some(e),
            Error::GRpcStatus(e) => Some(e),
            Error::Utf8Error(e) => Some(e),
            Error::InvalidMetadataValue(e) => Some(e),
            _ => None,
        }
    }
}

macro_rules! from {
    ($($variant:ident($error:ty),)*) => {$(
        impl From<$error> for Error {
            fn from(error: $error) -> Error {
                Error::$variant(error)
            }
        }
    )*};
}
from! {
    InvalidUri(http::uri::InvalidUri),
    IoError(std::io::Error),
    GRpcStatus(tonic::Status),
    Utf8Error(std::str::Utf8Error),
    InvalidMetadataValue(tonic::metadata::errors::InvalidMetadataValue),
}

impl From<cetera_etcd::Error> for Error {
    fn from(error: cetera_etcd::Error) -> Error {
        match error {
            cetera_etcd::Error::Invalid(reason) => Error::InvalidArgs(reason),
            error => raw::Status::from(error).into(),
        }
    }
}

impl From<raw::Status> for Error {
    fn from(status: raw::Status) -> Error {
        let mut told = tonic::Status::new(tonic::Code::from(status.code as i32), status.message.clone());
        if status.unreachable || status.broken || status.local {
            told.set_source(Arc::new(status));
        }
        Error::GRpcStatus(told)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::error::Error as _;

    #[test]
    fn a_status_keeps_its_code_and_message_and_has_a_source_only_for_transport_errors() {
        let of = |status: raw::Status| match Error::from(status) {
            Error::GRpcStatus(status) => status,
            other => panic!("{other}"),
        };
        let text = "etcdserver: requested lease not found";
        let told = of(raw::Status::new(cetera_etcd::Code::NotFound, text));
        assert_eq!((told.code(), told.message(), told.source().is_some()), (tonic::Code::NotFound, text, false));
        let gone = raw::Status { broken: true, ..raw::Status::new(cetera_etcd::Code::Unavailable, "reset") };
        assert!(of(gone).source().is_some());
    }
}
