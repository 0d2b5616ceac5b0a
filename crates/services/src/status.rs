//! Defines the errors that the services return, with the codes and messages that etcd 3.7 sends (G-17).

use cetera_mvcc::{MvccError, RESPONSE_BYTES_MAX};
use cetera_node::event::Rejection;
use cetera_proto::cause::{Cause, RESPONSE_TOO_LARGE};
pub use cetera_proto::grpc::Code;
use cetera_proto::grpc::FrameError;
use cetera_state::auth::AuthError;
use cetera_state::{ApplyError, ReadError};

use crate::transport::Status;

macro_rules! errors {
    ($($client:ident $(($etcd:ident))? $code:ident $text:literal,)*) => {
        errors!(@define $([$($etcd)? $client] $code $text,)*);
    };
    (@define $([$name:ident $($_client:ident)?] $code:ident $text:literal,)*) => {
        /// An etcd error, named as in etcd (`rpctypes.ErrGRPC…`).
        #[derive(Copy, Clone, Debug, Eq, PartialEq)]
        pub enum Error {
            $(#[doc = $text] $name,)*
        }

        impl Error {
            pub fn row(self) -> (Code, &'static str) {
                match self {
                    $(Error::$name => (Code::$code, $text),)*
                }
            }

            /// Every error with its name, for tests and documentation.
            pub const ALL: &[(&str, Error)] = &[$((stringify!($name), Error::$name),)*];
        }
    };
}

cetera_proto::etcd_errors!(errors {
    Compacted OutOfRange "etcdserver: mvcc: required revision has been compacted",
    DeadlineExceeded DeadlineExceeded "etcdserver: context deadline exceeded",
    // Not in etcd's table, so etcd sends it unmapped (M-7, G-18). It is transient, like every timeout.
    TimeoutLeaderTransfer Unavailable "etcdserver: request timed out, leader transfer took too long",
    // Not in etcd's table, so etcd sends it unmapped.
    NoPasswordUser Unknown "auth: authentication failed, password was given for no password user",
    // Not in etcd's table, so etcd sends it unmapped (L-8, G-18). Clients should retry to reach the leader.
    NotPrimaryLessor Unavailable "not a primary lessor",
});

impl From<Error> for Status {
    fn from(error: Error) -> Status {
        let (code, text) = error.row();
        Status { code: code as u32, message: text.to_string() }
    }
}

impl From<FrameError> for Status {
    fn from(FrameError { code, message }: FrameError) -> Status {
        other(code, message)
    }
}

impl From<ApplyError> for Error {
    fn from(error: ApplyError) -> Error {
        match error {
            ApplyError::EmptyKey => Error::EmptyKey,
            ApplyError::KeyNotFound => Error::KeyNotFound,
            ApplyError::ValueProvided => Error::ValueProvided,
            ApplyError::LeaseProvided => Error::LeaseProvided,
            ApplyError::TooManyOps => Error::TooManyOps,
            ApplyError::DuplicateKey => Error::DuplicateKey,
            ApplyError::InvalidSortOption => Error::InvalidSortOption,
            ApplyError::Compacted => Error::Compacted,
            ApplyError::FutureRevision => Error::FutureRev,
            ApplyError::NoSpace => Error::NoSpace,
            ApplyError::Corrupt => Error::Corrupt,
            ApplyError::LeaseNotFound => Error::LeaseNotFound,
            ApplyError::LeaseExist => Error::LeaseExist,
            ApplyError::LeaseTtlTooLarge => Error::LeaseTtlTooLarge,
            ApplyError::MemberExist => Error::MemberExist,
            ApplyError::PeerUrlExist => Error::PeerUrlExist,
            ApplyError::MemberNotFound => Error::MemberNotFound,
            ApplyError::MemberNotLearner => Error::MemberNotLearner,
            ApplyError::TooManyLearners => Error::TooManyLearners,
            ApplyError::MemberNotEnoughStarted => Error::MemberNotEnoughStarted,
            ApplyError::Auth(error) => error.into(),
            // etcd has no such errors. The conversion to `Status` keeps their text.
            ApplyError::OverLimit { .. } | ApplyError::TooManyLimits => Error::NoSpace,
            ApplyError::LimitNotFound => Error::KeyNotFound,
        }
    }
}

impl From<AuthError> for Error {
    fn from(error: AuthError) -> Error {
        match error {
            AuthError::RootUserNotExist => Error::RootUserNotExist,
            AuthError::RootRoleNotExist => Error::RootRoleNotExist,
            AuthError::UserAlreadyExist => Error::UserAlreadyExist,
            AuthError::UserEmpty => Error::UserEmpty,
            AuthError::UserNotFound => Error::UserNotFound,
            AuthError::RoleAlreadyExist => Error::RoleAlreadyExist,
            AuthError::RoleNotFound => Error::RoleNotFound,
            AuthError::RoleEmpty => Error::RoleEmpty,
            AuthError::AuthFailed => Error::AuthFailed,
            AuthError::NoPasswordUser => Error::NoPasswordUser,
            AuthError::PermissionNotGiven => Error::PermissionNotGiven,
            AuthError::PermissionDenied => Error::PermissionDenied,
            AuthError::RoleNotGranted => Error::RoleNotGranted,
            AuthError::PermissionNotGranted => Error::PermissionNotGranted,
            AuthError::AuthNotEnabled => Error::AuthNotEnabled,
            AuthError::InvalidAuthMgmt => Error::InvalidAuthMgmt,
            AuthError::AuthOldRevision => Error::AuthOldRevision,
        }
    }
}

impl From<Rejection> for Error {
    fn from(rejection: Rejection) -> Error {
        match rejection {
            Rejection::NoLeader => Error::NoLeader,
            Rejection::Timeout => Error::Timeout,
            Rejection::LeaderFailed => Error::TimeoutDueToLeaderFail,
            Rejection::Stopped => Error::Stopped,
            Rejection::TooManyRequests => Error::RequestTooManyRequests,
            Rejection::NoSpace | Rejection::NoSpaceToDelete => Error::NoSpace,
            Rejection::NotPrimaryLessor => Error::NotPrimaryLessor,
            Rejection::DeadlineExceeded => Error::DeadlineExceeded,
            Rejection::NotLeader => Error::NotLeader,
            Rejection::LearnerNotReady => Error::LearnerNotReady,
            // etcd lets such a request wait until it times out.
            Rejection::ChangeInProgress => Error::Timeout,
            Rejection::BadLeaderTransferee => Error::BadLeaderTransferee,
            // Another member can serve the request, and clients fail over on this error.
            Rejection::Corrupt | Rejection::Behind => Error::Unhealthy,
            Rejection::WeakensQuorum => Error::Unhealthy,
        }
    }
}

impl From<ApplyError> for Status {
    fn from(error: ApplyError) -> Status {
        let code = match error {
            ApplyError::OverLimit { .. } | ApplyError::TooManyLimits => Code::ResourceExhausted,
            ApplyError::LimitNotFound => Code::NotFound,
            _ => return Error::from(error).into(),
        };
        other(code, format!("etcdserver: {error}"))
    }
}

impl From<Rejection> for Status {
    fn from(rejection: Rejection) -> Status {
        match rejection {
            // This is grpc-go's message for an expired context, not etcd's (G-11).
            Rejection::DeadlineExceeded => other(Code::DeadlineExceeded, "context deadline exceeded"),
            Rejection::NoSpaceToDelete => other(Code::ResourceExhausted, cetera_formats::delete_refusal(None)),
            rejection => Error::from(rejection).into(),
        }
    }
}

impl From<MvccError> for Status {
    fn from(error: MvccError) -> Status {
        match error {
            MvccError::Compacted => Error::Compacted.into(),
            MvccError::FutureRevision => Error::FutureRev.into(),
            // This member cannot read its disk, but another member may still have the data.
            MvccError::Log(error) => Status { code: Code::Unavailable as u32, message: error.to_string() },
        }
    }
}

impl From<ReadError> for Status {
    fn from(error: ReadError) -> Status {
        match error {
            ReadError::Rejected(error) => error.into(),
            ReadError::Log(error) => MvccError::Log(error).into(),
        }
    }
}

impl Status {
    /// Converts an etcd error to the form that the Lock and Election services return. etcd implements them with an
    /// in-process client, which keeps the message but loses the code (G-18). Transient errors keep their code here,
    /// because clients rely on it to retry.
    pub(crate) fn without_code(self) -> Status {
        let is_etcds = Error::ALL.iter().any(|(_, error)| error.row().1 == self.message);
        if is_etcds && self.code != Code::Unavailable as u32 { other(Code::Unknown, self.message) } else { self }
    }
}

pub fn ok() -> Status {
    Status { code: Code::Ok as u32, message: String::new() }
}

pub fn other(code: Code, message: impl Into<String>) -> Status {
    Status { code: code as u32, message: message.into() }
}

/// Returns the status of a write that was executed, but whose response cannot be delivered. No client resends a write
/// after this code.
pub fn response_lost(cause: &str) -> Status {
    let cause = cause.strip_prefix("etcdserver: ").unwrap_or(cause);
    other(Code::DataLoss, format!("etcdserver: the request was applied, but its response was lost: {cause}"))
}

/// Returns grpc-go's status for a method without a handler.
pub(crate) fn unimplemented(method: &cetera_proto::services::Method) -> Status {
    other(Code::Unimplemented, format!("unknown method {} for service {}", method.name, method.service))
}

/// Returns grpc-go's status for a malformed request of a unary RPC.
pub fn malformed(_: &prost::DecodeError) -> Status {
    malformed_request()
}

pub(crate) fn malformed_request() -> Status {
    other(Code::Internal, "grpc: error unmarshalling request: proto: cannot parse invalid wire-format data".to_owned())
}

/// Returns grpc-go's status for a malformed request of a streaming RPC.
pub(crate) fn malformed_of_stream(_: &prost::DecodeError) -> Status {
    let text = "grpc: failed to unmarshal the received message: proto: cannot parse invalid wire-format data";
    other(Code::Internal, text)
}

/// Returns whether a call failed for lack of a valid login or a permission. The cause decides, because some of these
/// errors have general codes, and locks and elections report all of them as `Unknown`.
pub fn is_denial(status: &Status) -> bool {
    let cause = Cause::of(&status.message);
    [Code::PermissionDenied, Code::Unauthenticated].iter().any(|code| *code as u32 == status.code)
        || cause.needs_login()
        || matches!(cause, Cause::PermissionDenied | Cause::UserNotFound)
}

/// Returns false if the services have ended a call with a status that shows that it has changed nothing.
pub fn may_have_run(status: &Status) -> bool {
    use Code as C;
    let rejections = [C::InvalidArgument, C::NotFound, C::FailedPrecondition, C::OutOfRange, C::ResourceExhausted];
    let is_rejection = |code: u32| rejections.iter().any(|rejection| *rejection as u32 == code);
    // Locks and elections report etcd's errors as `Unknown`.
    let original =
        || Error::ALL.iter().find(|(_, it)| it.row().1 == status.message).map(|(_, it)| Status::from(*it).code);
    let code = (status.code == C::Unknown as u32).then(original).flatten().unwrap_or(status.code);
    is_too_long(status) || !is_rejection(code) && !is_denial(status)
}

/// Returns grpc-go's status for a response of `len` bytes that exceeds the message size limit.
pub fn too_long(len: usize) -> Status {
    other(Code::ResourceExhausted, format!("{RESPONSE_TOO_LARGE} ({len} vs. {RESPONSE_BYTES_MAX})"))
}

/// Returns whether `status` came from [`too_long`], which means that the request itself succeeded.
pub fn is_too_long(status: &Status) -> bool {
    status.code == Code::ResourceExhausted as u32 && Cause::of(&status.message) == Cause::ResponseTooLarge
}

#[cfg(test)]
mod tests;
