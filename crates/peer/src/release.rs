//! Decides from a peer's headers whether its release is older than [`OLDEST_PEER`].

use cetera_node::conditions::Condition;
use cetera_state::version::OLDEST_PEER;

/// Carries a member's highest supported feature level, in `/version` responses and in both halves of a handshake.
pub const FEATURE_LEVEL_HEADER: &str = "x-cetera-feature-level";

#[derive(Copy, Clone, Debug, Eq, Ord, PartialEq, PartialOrd)]
pub(crate) enum Release {
    /// There is no evidence, so the peer is accepted.
    Unknown,
    TooOld,
    Supported,
}

impl Release {
    /// Judges a request for a native connection, or the response that grants it.
    ///
    /// 0.1.0a and 0.1.0b send no history. Up to 0.3.0, the handshake has no feature level, so the peer must be asked.
    pub(crate) fn of_handshake(has_history: bool, feature_level: Option<&str>) -> Release {
        if has_history { Release::of_level(feature_level) } else { Release::TooOld }
    }

    /// Judges the header with a peer's highest feature level. etcd sends none.
    pub(crate) fn of_level(header: Option<&str>) -> Release {
        match header.and_then(|level| level.parse::<u64>().ok()) {
            Some(level) if level < OLDEST_PEER.feature_level => Release::TooOld,
            Some(_) => Release::Supported,
            None => Release::Unknown,
        }
    }
}

/// Explains that the member `name` is refused, and how to upgrade it.
pub(crate) fn refusal(name: &str) -> String {
    Condition::MemberTooOld.row().text().replace("NAME", name)
}
