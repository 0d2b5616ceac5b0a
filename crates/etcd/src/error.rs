//! Defines the crate's error type.

use crate::{Code, Status};
use cetera_proto::cause::Cause;
use std::fmt;

macro_rules! errors {
    ($($name:ident $(($_etcd:ident))? $code:ident $text:literal,)*) => {
        /// The error type for client operations.
        ///
        /// Errors from etcd have one variant each, corresponding to Go's `rpctypes`. The remaining variants describe
        /// transport and client-side failures.
        ///
        /// ```
        /// # cetera_testing::example! { |client|
        /// # let lease = 7;
        /// use cetera_etcd::Error;
        ///
        /// match client.put("session", "on").lease(lease).await {
        ///     Ok(put) => println!("written at revision {}", put.revision()),
        ///     Err(Error::LeaseNotFound) => println!("the lease expired; start a new session"),
        ///     Err(error) => println!("{error}"),
        /// }
        /// # }
        /// ```
        #[derive(Clone, Debug, Eq, PartialEq)]
        #[non_exhaustive]
        pub enum Error {
            $(#[doc = concat!("`", $text, "`")] $name,)*
            /// `etcdserver: mvcc: required revision has been compacted`
            Compacted {
                /// The oldest available revision, or 0 if the server did not report it. Watches report it.
                revision: i64,
            },
            /// The request timed out. A write may still have been applied.
            DeadlineExceeded,
            /// No endpoint was reachable within the dial timeout. The request was not sent.
            Unreachable {
                /// The connection error of each endpoint.
                cause: String,
            },
            /// The connection was lost while the request was in flight. A write may still have been applied.
            Disconnected {
                /// The underlying error.
                cause: String,
            },
            /// The client rejected an invalid argument or setting without sending a request.
            Invalid(String),
            /// A file could not be written.
            File {
                /// The path and the I/O error.
                cause: String,
            },
            /// A snapshot does not match its checksum because it is truncated or corrupted.
            DamagedSnapshot,
            /// The lease that the operation depends on was lost.
            LeaseLost,
            /// The lock is held by another owner.
            Locked,
            /// This candidate is not the leader of the election.
            NotElected,
            /// The election has no leader.
            NoElected,
            /// The double barrier already has all its participants.
            BarrierFull,
            /// The cluster has lost revisions that a watch had reached, usually because it was restored from a backup.
            RolledBack,
            /// A value could not be converted to or from JSON.
            Json {
                /// The key of the value.
                key: String,
                /// The conversion error.
                cause: String,
            },
            /// Any other gRPC error.
            Status {
                /// The gRPC status code.
                code: Code,
                /// The error message.
                message: String,
            },
        }

        impl Error {
            /// Returns the variant for a cause, if it has one.
            fn from_cause(cause: Cause) -> Option<Error> {
                Some(match cause {
                    $(Cause::$name => Error::$name,)*
                    Cause::Compacted => Error::Compacted { revision: 0 },
                    Cause::RolledBack => Error::RolledBack,
                    _ => return None,
                })
            }

            /// Returns the gRPC code and the message of an etcd error.
            fn code_and_text(&self) -> Option<(Code, &'static str)> {
                Some(match self {
                    $(Error::$name => (Code::$code, $text),)*
                    _ => return None,
                })
            }
        }

        #[cfg(test)]
        const ETCD: &[&str] = &[$($text,)*];
    };
}

cetera_proto::etcd_errors!(errors {});

impl Error {
    /// Returns `true` if a retry may succeed, for example after a timeout, a lost connection or a leader change.
    ///
    /// A write that failed with a transient error may still have been applied.
    pub fn is_transient(&self) -> bool {
        *self == Error::DeadlineExceeded || Status::from(self.clone()).is_transient()
    }

    pub(crate) fn reason(&self) -> Cause {
        Status::from(self.clone()).reason()
    }

    /// Returns `true` if a watch cannot continue, but reading the keys again recovers from the error.
    pub(crate) fn needs_reload(&self) -> bool {
        matches!(self, Error::Compacted { .. } | Error::RolledBack)
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Error::Compacted { revision: 0 } => f.write_str(Cause::Compacted.message()),
            Error::Compacted { revision } => {
                write!(f, "etcdserver: mvcc: required revision has been compacted (the oldest is {revision})")
            }
            Error::DeadlineExceeded => f.write_str("the request timed out"),
            Error::Unreachable { cause } => write!(f, "no endpoint is reachable: {cause}"),
            Error::Disconnected { cause } => write!(f, "connection lost: {cause}"),
            Error::Invalid(reason) => f.write_str(reason),
            Error::File { cause } => f.write_str(cause),
            Error::DamagedSnapshot => f.write_str("the snapshot does not match its checksum"),
            Error::LeaseLost => f.write_str("the lease was lost"),
            Error::Locked => f.write_str("locked by another session"),
            Error::NotElected => f.write_str("this candidate is not the leader"),
            Error::NoElected => f.write_str("the election has no leader"),
            Error::BarrierFull => f.write_str("the barrier is full"),
            Error::RolledBack => f.write_str(Cause::RolledBack.message()),
            Error::Json { key, cause } => write!(f, "invalid JSON value for key {key:?}: {cause}"),
            Error::Status { code, message } => write!(f, "{code}: {message}"),
            etcd => f.write_str(etcd.code_and_text().map_or("unknown etcd error", |(_, text)| text)),
        }
    }
}

/// The source of a variant with a `cause` field displays that field.
impl std::error::Error for Error {
    fn source(&self) -> Option<&(dyn std::error::Error + 'static)> {
        match self {
            Error::Unreachable { cause }
            | Error::Disconnected { cause }
            | Error::File { cause }
            | Error::Json { cause, .. } => {
                // SAFETY: `Source` is a transparent wrapper of `String`, and the reference keeps its lifetime.
                #[allow(unsafe_code)]
                let source = unsafe { &*std::ptr::from_ref::<String>(cause).cast::<Source>() };
                Some(source)
            }
            _ => None,
        }
    }
}

/// Presents a `cause` field as an error. The fields are public strings, so they cannot hold the original errors.
#[derive(Debug)]
#[repr(transparent)]
struct Source(String);

impl fmt::Display for Source {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for Source {}

impl From<Status> for Error {
    fn from(status: Status) -> Error {
        if let Some(error) = Error::from_cause(status.reason()) {
            return error;
        }
        match status.code {
            Code::DeadlineExceeded => Error::DeadlineExceeded,
            _ if status.unreachable => Error::Unreachable { cause: status.message },
            _ if status.broken => Error::Disconnected { cause: status.message },
            _ if status.local => Error::Invalid(status.message),
            code => Error::Status { code, message: status.message },
        }
    }
}

/// Converts an error back to a gRPC code and message.
impl From<Error> for Status {
    fn from(error: Error) -> Status {
        let text = error.to_string();
        match error {
            Error::Compacted { .. } => Status::new(Code::OutOfRange, Cause::Compacted.message()),
            Error::RolledBack => Status::new(Code::OutOfRange, text),
            Error::DeadlineExceeded => Status::deadline(),
            Error::Unreachable { cause } => Status::unreachable(cause),
            Error::Disconnected { cause } => Status::broken(cause),
            Error::Invalid(reason) => Status::invalid(reason),
            Error::Status { code, message } => Status::new(code, message),
            Error::LeaseLost | Error::Locked | Error::NotElected | Error::NoElected | Error::BarrierFull => {
                Status::new(Code::FailedPrecondition, text)
            }
            etcd => Status::new(etcd.code_and_text().map_or(Code::Unknown, |(code, _)| code), text),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn etcd_error_messages_round_trip() {
        for text in ETCD {
            let error = Error::from(Status::new(Code::Unknown, *text));
            assert_eq!(error.to_string(), *text);
            assert!(!matches!(error, Error::Status { .. }), "{text}");
        }
    }

    #[test]
    fn other_errors_keep_their_code_and_message() {
        let error = Error::from(Status::new(Code::ResourceExhausted, "grpc: received message larger than max"));
        let text = "ResourceExhausted: grpc: received message larger than max";
        assert_eq!(error.to_string(), text);
        assert_eq!(Error::from(Status::new(Code::DeadlineExceeded, "x")), Error::DeadlineExceeded);
    }

    #[test]
    fn errors_expose_their_causes() {
        use std::error::Error as _;
        let lost = crate::LeaseLost::Refused(Status::broken("reset").into());
        let error = lost.source().unwrap();
        assert!(error.is::<Error>() && Error::Locked.source().is_none());
        assert_eq!(error.source().unwrap().to_string(), "reset");
    }

    #[test]
    fn transient_errors_are_recognized() {
        let transient = |code, text: &str| Error::from(Status::new(code, text)).is_transient();
        assert!(transient(Code::Unavailable, "etcdserver: leader changed"));
        assert!(transient(Code::Unavailable, "upstream connect error"));
        assert!(Error::from(Status::broken("reset")).is_transient());
        assert!(!transient(Code::PermissionDenied, "etcdserver: permission denied"));
        assert!(!transient(Code::ResourceExhausted, "grpc: received message larger than max"));
    }
}
