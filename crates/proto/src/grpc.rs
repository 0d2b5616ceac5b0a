//! Defines gRPC's message framing, status codes and timeouts.

use std::fmt;

/// Length of the prefix: a compression flag and a big-endian length.
pub const PREFIX_BYTES: usize = 5;

/// Returns the prefix of an uncompressed message of `len` bytes.
///
/// # Panics
/// Panics if `len` does not fit in 32 bits.
pub fn prefix(len: usize) -> [u8; PREFIX_BYTES] {
    let len = u32::try_from(len).expect("a response is below 4 GiB").to_be_bytes();
    [0, len[0], len[1], len[2], len[3]]
}

/// Returns how long a server lets a write outlive its timeout, so that the client's timer fires first. It allows for a
/// late timer, and for clocks that run at different rates.
pub fn write_grace_ms(timeout_ms: u64) -> u64 {
    250 + timeout_ms / 16
}

/// The status that ends an RPC whose message is too large or cannot be decompressed.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct FrameError {
    pub code: Code,
    pub message: String,
}

macro_rules! codes {
    ($($(#[$doc:meta])* $name:ident = $number:literal,)*) => {
        /// A gRPC status code.
        #[derive(Copy, Clone, Debug, Eq, Hash, PartialEq)]
        pub enum Code {
            $($(#[$doc])* $name = $number,)*
        }

        impl Code {
            /// Every code, indexed by its number.
            #[doc(hidden)]
            pub const ALL: [Code; 17] = [$(Code::$name),*];

            /// Returns the name that grpc-go uses, which differs from `Display` only for `OK`.
            #[doc(hidden)]
            pub fn name(self) -> &'static str {
                if self == Code::Ok { "OK" } else { [$(stringify!($name)),*][self as usize] }
            }
        }
    };
}

codes! {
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn status_codes_match_grpc() {
        for (number, code) in Code::ALL.into_iter().enumerate() {
            assert_eq!(code as usize, number);
            assert_eq!(Code::from_number(number as u32), code);
        }
        assert_eq!(Code::from_number(99), Code::Unknown);
    }
}
