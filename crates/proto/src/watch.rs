//! Defines the rules of the Watch RPC that members and proxies share.

#[doc(hidden)]
pub mod resumptions;

use crate::cause::Cause;
use crate::etcdserverpb::WatchResponse;

/// The watch ID in responses that apply to the whole stream and in rejected create requests.
pub const NO_WATCHER: i64 = -1;
/// W-1.
pub const DUPLICATE_ID: &str = "mvcc: duplicate watch ID provided on the WatchStream";
/// W-1.
pub const RESERVED_ID: &str = "mvcc: watch ID -1 is reserved for responses to all watchers";
/// How long a resuming client is asked to replace a signed token that has become outdated, in milliseconds (W-7). It
/// spans one login, and bounds the reconnections of a client that has no way to get a new token.
pub const RELOGIN_MS: u64 = 5_000;

/// Returns the header revision for a watcher that needs the changes from `next` on, or only future ones if `next` is
/// not positive. The result is never 0, which a client would send back as "from now on"; revision 1 has no changes.
pub fn resumable_revision(store_revision: i64, next: i64) -> i64 {
    if next > 0 { store_revision.min((next - 1).max(1)) } else { store_revision }
}

/// Returns whether a client is etcd's Go client, given its `user-agent` and whether it sent `client-api-version`. That
/// client resumes its watches on a new stream, but hides the reason for which a running watch was canceled (W-7).
pub fn is_clientv3(user_agent: &[u8], has_api_version: bool) -> bool {
    has_api_version && user_agent.split(|byte| *byte == b' ').any(|product| product.starts_with(b"grpc-go/"))
}

/// Returns whether a watcher was canceled because it may have received wrong data (W-22). Older members give this reason
/// without a compaction revision.
pub fn is_invalidation(response: &WatchResponse) -> bool {
    Cause::of(&response.cancel_reason) == Cause::Corrupt
}

/// Returns the message of a cancel reason, which may be a formatted gRPC error (W-7).
pub fn reason_message(reason: &str) -> &str {
    crate::cause::unwrapped(reason)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_invalidation_is_recognized_with_or_without_a_compaction_revision() {
        let ended = |compact_revision, reason: &str| WatchResponse {
            canceled: true,
            compact_revision,
            cancel_reason: reason.to_owned(),
            ..Default::default()
        };
        let corrupt = "rpc error: code = DataLoss desc = etcdserver: corrupt cluster";
        assert!(is_invalidation(&ended(7, corrupt)) && is_invalidation(&ended(0, corrupt)));
        assert!(!is_invalidation(&ended(7, "")) && !is_invalidation(&ended(0, "etcdserver: permission denied")));
    }
}
