//! Decides which etcd releases may be members of the same cluster as a Cetera member.

use std::fmt;

use cetera_state::version::Version;

/// The oldest supported release of each minor version. Earlier patch releases apply some entries differently.
pub const OLDEST_PEERS: [Version; 2] =
    [Version { major: 3, minor: 6, patch: 14 }, Version { major: 3, minor: 7, patch: 1 }];

/// An etcd release that must not run in the same cluster as a Cetera member.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum UnsupportedPeer {
    TooOld(Version),
    /// A later minor version, whose log entries Cetera may not understand.
    TooNew(Version),
}

/// Checks that an etcd member with this server version may run in the same cluster as a Cetera member.
///
/// # Errors
/// The release is older than [`OLDEST_PEERS`] or belongs to a later minor version.
pub fn check_peer(version: Version) -> Result<(), UnsupportedPeer> {
    match OLDEST_PEERS.iter().find(|oldest| (oldest.major, oldest.minor) == (version.major, version.minor)) {
        Some(oldest) if version >= *oldest => Ok(()),
        None if version > OLDEST_PEERS[1] => Err(UnsupportedPeer::TooNew(version)),
        _ => Err(UnsupportedPeer::TooOld(version)),
    }
}

impl UnsupportedPeer {
    /// Returns what the operator can do, as a sentence without a final period.
    pub fn remedy(&self) -> String {
        let [six, seven] = OLDEST_PEERS;
        match self {
            Self::TooOld(_) => format!(
                "Upgrade every etcd member to {six}, {seven} or a later patch release, or stop all etcd members before \
                 starting Cetera"
            ),
            Self::TooNew(_) => "Downgrade the cluster to etcd 3.7 first".to_owned(),
        }
    }
}

impl fmt::Display for UnsupportedPeer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (version, age) = match self {
            Self::TooOld(version) => (version, "old"),
            Self::TooNew(version) => (version, "new"),
        };
        write!(f, "etcd {version} is too {age} to run in the same cluster as Cetera")
    }
}

impl std::error::Error for UnsupportedPeer {}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_recent_patch_releases_of_known_minor_versions_are_supported() {
        let version = |text| Version::parse(text).unwrap();
        for text in ["3.6.14", "3.6.20", "3.7.1", "3.7.9"] {
            assert_eq!(check_peer(version(text)), Ok(()));
        }
        for text in ["2.9.30", "3.5.33", "3.6.13", "3.7.0"] {
            assert_eq!(check_peer(version(text)), Err(UnsupportedPeer::TooOld(version(text))));
        }
        for text in ["3.8.0-alpha.0", "4.0.0"] {
            assert_eq!(check_peer(version(text)), Err(UnsupportedPeer::TooNew(version(text))));
        }
    }
}
