//! Defines server and cluster versions, downgrade jobs, and the feature levels that this build supports.

use std::fmt;

#[derive(Copy, Clone, Debug, Eq, Ord, PartialEq, PartialOrd)]
pub struct Version {
    pub major: u64,
    pub minor: u64,
    /// The patch version, which is 0 in cluster versions.
    pub patch: u64,
}

impl Version {
    /// The version that this server reports and compares with the cluster's.
    pub const SERVER: Version = Version { major: 3, minor: 7, patch: 5 };
    /// The cluster version until all members have reported theirs (`MinClusterVersion`).
    pub const CLUSTER_MIN: Version = Version { major: 3, minor: 0, patch: 0 };

    /// Parses a version such as `3.7.0`. Like etcd's `semver.NewVersion`, it accepts a leading `v`, missing numbers,
    /// and a pre-release or build suffix, which it drops.
    pub fn parse(text: &str) -> Option<Version> {
        let text = text.strip_prefix('v').unwrap_or(text);
        let core = text.split(['-', '+']).next().unwrap_or_default();
        let mut numbers = [0u64; 3];
        for (i, part) in core.split('.').enumerate() {
            if part.is_empty() || !part.bytes().all(|b| b.is_ascii_digit()) {
                return None;
            }
            *numbers.get_mut(i)? = part.parse().ok()?;
        }
        let [major, minor, patch] = numbers;
        Some(Version { major, minor, patch })
    }
}

impl fmt::Display for Version {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}.{}", self.major, self.minor, self.patch)
    }
}

/// A replicated downgrade job (etcd `version.DowngradeInfo`).
#[derive(Clone, Debug, Default, Eq, PartialEq)]
pub struct DowngradeInfo {
    pub enabled: bool,
    /// The target version, or empty if there is no downgrade.
    pub target_version: String,
}

/// A release of Cetera.
#[derive(Copy, Clone, Debug)]
pub struct Release {
    pub name: &'static str,
    /// The highest level that it can apply.
    pub feature_level: u64,
}

/// The highest feature level that this build can apply.
///
/// - Level 0 is etcd's log format without auth requests.
/// - Level 1 means that every member is Cetera and understands `feature_level_set`.
/// - Level 2 means that every member applies auth requests.
/// - Level 3 means that a permission with an empty key grants nothing, also in a cluster that etcd did not start.
/// - Level 4 means that every member stores and enforces limits on prefixes and clients.
/// - Level 5 means that every member reads compressed segments, which snapshots may then contain.
/// - Level 6 means that every member gives existing keys an allowance under a limit that asks for it.
///
/// A member stops at an entry that it does not understand, so a new kind of entry, or a new meaning for one, needs the
/// next level.
pub const KNOWN_FEATURE_LEVEL: u64 = 6;
/// The oldest release that a member accepts as a peer. A cluster on an older one must be upgraded to it first.
pub const OLDEST_PEER: Release = Release { name: "0.3.0", feature_level: 6 };
/// The lowest feature level at which users and roles may be changed.
pub const AUTH_FEATURE_LEVEL: u64 = 2;
/// The feature level that a restored cluster needs if it has a permission with an empty key.
pub const EMPTY_KEY_FEATURE_LEVEL: u64 = 3;
/// The lowest feature level at which limits may exist.
pub const LIMITS_FEATURE_LEVEL: u64 = 4;
/// The lowest feature level at which a member may compress.
pub const COMPRESSION_FEATURE_LEVEL: u64 = 5;
/// The lowest feature level at which a limit may have an allowance.
pub const ALLOWANCE_FEATURE_LEVEL: u64 = 6;

#[cfg(test)]
mod tests {
    use super::*;

    fn v(major: u64, minor: u64, patch: u64) -> Option<Version> {
        Some(Version { major, minor, patch })
    }

    #[test]
    fn versions_parse_as_leniently_as_etcd_reads_them() {
        for (text, want) in [
            ("3.7.0", v(3, 7, 0)),
            ("v3.6", v(3, 6, 0)),
            ("3.8.0-alpha.0", v(3, 8, 0)),
            ("3.7.1+cetera", v(3, 7, 1)),
            ("3", v(3, 0, 0)),
            ("", None),
            ("3..1", None),
            ("3.7.0.1", None),
            ("3.x", None),
            ("3.99999999999999999999", None),
        ] {
            assert_eq!(Version::parse(text), want, "{text}");
        }
        assert_eq!(Version::SERVER.to_string(), "3.7.5");
    }
}
