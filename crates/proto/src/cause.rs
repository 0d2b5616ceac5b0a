//! Classifies the errors of RPCs.
//!
//! etcd identifies an error only by its message: many errors share a code, and the Lock and Election services drop it.
//! This is the only module that reads those messages. Other code matches on a [`Cause`].

/// Starts the message of every rejection by a usage limit.
pub const LIMIT_EXCEEDED: &str = "etcdserver: limit exceeded";
/// Ends the message of a rejection by a rate limit. Released clients depend on it.
pub const PER_SECOND: &str = " per second";
/// Starts the message of a server whose response exceeds the size limit.
pub const RESPONSE_TOO_LARGE: &str = "grpc: trying to send message larger than max";
/// Ends the message of a proxy that cannot confine an RPC to its namespace.
pub const NOT_IN_NAMESPACE: &str = " is not supported with --namespace";
/// Ends the message of a member that reports a history conflict.
pub const OTHER_HISTORY: &str = "a different cluster history";
const NO_SPACE_TO_DELETE: &str = "etcdserver: mvcc: database space exceeded: the disk has no room to record";

macro_rules! causes {
    ($($name:ident $(($_etcd:ident))? $_code:ident $text:literal,)*) => {
        /// The reason why an RPC failed or a watch was canceled.
        #[derive(Copy, Clone, Debug, Eq, PartialEq)]
        #[non_exhaustive]
        pub enum Cause {
            $(#[doc = $text] $name,)*
            /// A limit on requests per second rejected the request.
            RateLimited,
            /// A limit on keys, bytes or watches rejected the request.
            OverLimit,
            /// The disk has no room to record a delete. The message gives a command that deletes in parts.
            NoSpaceToDelete,
            /// The client or the receiver of a message rejected it for its size.
            MessageTooLarge,
            /// The server executed the request, but the response exceeds its size limit.
            ResponseTooLarge,
            /// A proxy does not offer the RPC inside a namespace.
            NotInNamespace,
            /// Members belong to different cluster histories.
            OtherHistory,
            /// A timeout that has no variant of its own.
            OtherTimeout,
            /// Any other error.
            Other,
        }

        impl Cause {
            /// Returns the message of this error, or an empty string if the message varies.
            pub const fn message(self) -> &'static str {
                match self {
                    $(Cause::$name => $text,)*
                    _ => "",
                }
            }

            fn of_fixed(message: &str) -> Option<Cause> {
                match message {
                    $($text => Some(Cause::$name),)*
                    _ => None,
                }
            }
        }
    };
}

crate::etcd_errors!(causes {
    Compacted OutOfRange "etcdserver: mvcc: required revision has been compacted",
    DeadlineExceeded DeadlineExceeded "etcdserver: context deadline exceeded",
    TimeoutLeaderTransfer Unavailable "etcdserver: request timed out, leader transfer took too long",
    NoPasswordUser Unknown "auth: authentication failed, password was given for no password user",
    NotPrimaryLessor Unavailable "not a primary lessor",
    ProposalDropped Unknown "raft proposal dropped",
    RolledBack OutOfRange "the cluster was restored to an older state; read the keys again and start a new watch",
});

impl Cause {
    /// Classifies the message of a gRPC status, or the cancel reason of a watch.
    pub fn of(message: &str) -> Cause {
        let message = unwrapped(message);
        Cause::of_fixed(message).unwrap_or_else(|| match message {
            // Some of etcd's RPCs return its internal errors without translating them.
            "auth: user name is empty" => Cause::UserEmpty,
            "auth: permission denied" => Cause::PermissionDenied,
            "auth: invalid auth token" => Cause::InvalidAuthToken,
            "auth: authentication failed, invalid user ID or password" => Cause::AuthFailed,
            "auth: authentication is not enabled" => Cause::AuthNotEnabled,
            "auth: revision in header is old" => Cause::AuthOldRevision,
            "mvcc: required revision has been compacted" => Cause::Compacted,
            "mvcc: required revision is a future revision" => Cause::FutureRevision,
            "lease not found" => Cause::LeaseNotFound,
            // These come first, because they quote a prefix or a client's name, which can contain any text.
            _ if message.starts_with(LIMIT_EXCEEDED) && message.ends_with(PER_SECOND) => Cause::RateLimited,
            _ if message.starts_with(LIMIT_EXCEEDED) => Cause::OverLimit,
            _ if message.starts_with(NO_SPACE_TO_DELETE) => Cause::NoSpaceToDelete,
            _ if message.starts_with(RESPONSE_TOO_LARGE) => Cause::ResponseTooLarge,
            _ if TOO_LARGE.iter().any(|start| message.starts_with(start)) => Cause::MessageTooLarge,
            _ if message.ends_with(NOT_IN_NAMESPACE) => Cause::NotInNamespace,
            _ if message.ends_with(OTHER_HISTORY) => Cause::OtherHistory,
            _ if message.ends_with(Cause::NotPrimaryLessor.message()) => Cause::NotPrimaryLessor,
            _ if message.contains("timed out") => Cause::OtherTimeout,
            _ => Cause::Other,
        })
    }

    /// Returns whether the token is missing, invalid or outdated, so that a new login may help.
    pub fn needs_login(self) -> bool {
        matches!(self, Cause::InvalidAuthToken | Cause::AuthOldRevision | Cause::UserEmpty)
    }

    /// Returns whether the server rejected the request for a reason that passes by itself, unlike a full quota.
    pub fn is_throttled(self) -> bool {
        matches!(self, Cause::TooManyRequests | Cause::RateLimited)
    }

    /// Returns whether the server stopped waiting for the request. A write may still be applied.
    pub fn is_timeout(self) -> bool {
        matches!(
            self,
            Cause::Timeout
                | Cause::TimeoutLeaderFailed
                | Cause::TimeoutConnectionLost
                | Cause::TimeoutWaitingForApply
                | Cause::TimeoutLeaderTransfer
                | Cause::OtherTimeout
        )
    }

    /// Returns whether the request or its response exceeds a size limit, so that a smaller request may succeed.
    pub fn is_too_large(self) -> bool {
        matches!(self, Cause::RequestTooLarge | Cause::TooManyOps | Cause::MessageTooLarge | Cause::ResponseTooLarge)
    }
}

/// Returns whether a message comes from the server itself, and not from gRPC or a load balancer.
pub fn is_from_server(message: &str) -> bool {
    message.starts_with("etcdserver:")
}

/// Returns the message inside an error that grpc-go has formatted. Other text is unchanged.
pub(crate) fn unwrapped(text: &str) -> &str {
    text.strip_prefix("rpc error: ").and_then(|rest| rest.split_once(" desc = ")).map_or(text, |(_, message)| message)
}

const TOO_LARGE: [&str; 3] = [
    "grpc: received message larger than max",
    "grpc: received message after decompression larger than max",
    "trying to send message larger than max",
];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn messages_are_classified() {
        for (message, cause) in [
            ("etcdserver: no leader", Cause::NoLeader),
            ("auth: permission denied", Cause::PermissionDenied),
            ("rpc error: code = Unauthenticated desc = etcdserver: invalid auth token", Cause::InvalidAuthToken),
            ("etcdserver: limit exceeded: client \"a\" is limited to 5 reads per second", Cause::RateLimited),
            ("grpc: received message larger than max (9 vs. 4)", Cause::MessageTooLarge),
            ("grpc: trying to send message larger than max (9 vs. 4)", Cause::ResponseTooLarge),
            ("", Cause::Other),
        ] {
            assert_eq!(Cause::of(message), cause, "{message}");
        }
    }

    #[test]
    fn a_quoted_name_does_not_change_the_cause() {
        for name in ["jobs per second", "timed out", "a desc = etcdserver: no leader", "larger than max"] {
            assert_eq!(Cause::of(&format!("{LIMIT_EXCEEDED}: prefix {name} is limited to 5 keys")), Cause::OverLimit);
        }
    }
}
