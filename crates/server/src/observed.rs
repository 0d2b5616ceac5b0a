//! Holds what background threads have observed about a member, for its conditions.

use std::collections::BTreeMap;
use std::time::Duration;

use cetera_services::usage::LimitKind;
use cetera_tls::Expiry;

/// The latest results of one member's background checks.
#[derive(Clone, Default)]
pub(crate) struct Observed {
    /// The flags and paths that would make a restart fail.
    pub(crate) unusable: Vec<String>,
    pub(crate) expiring: Vec<Expiry>,
    /// The time of each kind's last rejection, on the node's clock.
    pub(crate) rejecting: BTreeMap<LimitKind, Duration>,
}
