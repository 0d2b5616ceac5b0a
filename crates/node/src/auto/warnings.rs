//! Describes the outages that members can see coming: a quota or a disk that fills, and a certificate that expires.

use crate::conditions::{Condition, Finding};

#[derive(Copy, Clone, Debug, Eq, PartialEq, prost::Enumeration)]
pub enum Topic {
    /// A topic of a newer release.
    Unknown = 0,
    Quota = 1,
    Disk = 2,
    PeerCertificate = 3,
    ClientCertificate = 4,
    /// The disk is too small to restore the store, which is compressed.
    Restore = 5,
}

#[derive(Clone, Eq, PartialEq, prost::Message)]
pub struct Warning {
    #[prost(enumeration = "Topic", tag = "1")]
    pub topic: i32,
    /// The estimated time until the outage. It is negative for a certificate that has expired.
    #[prost(sint64, optional, tag = "2")]
    pub seconds_left: Option<i64>,
    /// The flag that names the certificate's file, or `--wal-dir` for the disk of that directory.
    #[prost(string, tag = "3")]
    pub flag: String,
    /// The part of the quota that is used, and the part of the store that is history.
    #[prost(uint32, tag = "4")]
    pub used_percent: u32,
    #[prost(uint32, tag = "5")]
    pub history_percent: u32,
    /// For a disk, whether the store accounts for much of the growth.
    #[prost(bool, tag = "6")]
    pub is_store: bool,
    /// Whether compaction is the remedy.
    #[prost(bool, tag = "7")]
    pub is_history: bool,
}

impl Warning {
    pub(super) fn has_expired(&self) -> bool {
        self.seconds_left.is_some_and(|seconds| seconds < 0)
    }

    /// Returns whether the keys take up the space.
    pub fn is_of_keys(&self) -> bool {
        self.topic() == Topic::Quota || self.is_store
    }

    /// Returns `None` for a topic of a newer release.
    pub fn condition(&self) -> Option<Condition> {
        Some(match self.topic() {
            Topic::Unknown => return None,
            Topic::Quota => Condition::QuotaFilling,
            Topic::Disk => Condition::DiskFilling,
            Topic::Restore => Condition::RestoreSpace,
            Topic::PeerCertificate | Topic::ClientCertificate if self.has_expired() => Condition::CertificateExpired,
            Topic::PeerCertificate | Topic::ClientCertificate => Condition::CertificateExpiring,
        })
    }

    pub(super) fn describe(&self, name: &str) -> Option<String> {
        let Warning { flag, used_percent, history_percent, .. } = self;
        let left = self.seconds_left.map(|seconds| approximately(seconds.unsigned_abs()));
        let flags = if self.topic() == Topic::Quota { ", or set --compact-when-full" } else { "" };
        let reduce = match self.is_history {
            true => format!(
                "{history_percent}% of the store is history, so run `etcdctl compact` with a recent revision, and keep \
                 less with --auto-compaction-retention{flags}"
            ),
            false => "Delete keys and compact, or cap their prefix with `cetera limit set`".to_owned(),
        };
        let renew = if flag.contains("-ca") { "Renew it, or remove it if it is unused" } else { "Replace the file" };
        Some(match (self.topic(), left) {
            (Topic::Quota, Some(left)) => format!(
                "{name} has used {used_percent}% of its quota, and at the recent rate writes will stop in {left}. \
                 {reduce}. Otherwise, raise --quota-backend-bytes."
            ),
            (Topic::Quota, None) => format!(
                "{name} has used {used_percent}% of its quota, and writes stop when it is full. {reduce}. Otherwise, \
                 raise --quota-backend-bytes."
            ),
            (Topic::Disk, left) if !flag.is_empty() => format!(
                "The disk for the {flag} of {name} {}. Remove other files from it, or enlarge it.",
                left.map_or("is nearly full".to_owned(), |left| format!("will be full in {left} at the recent rate"))
            ),
            (Topic::Disk, Some(left)) if self.is_store => {
                format!(
                    "At the recent rate, the disk of {name} will be full in {left}. {reduce}. Otherwise, enlarge the disk."
                )
            }
            (Topic::Disk, Some(left)) => format!(
                "At the recent rate, the disk of {name} will be full in {left}. Most of the growth is not in its keys, so \
                 look for other files that grow on that disk, or enlarge it."
            ),
            (Topic::Restore, _) => Finding::about(Condition::RestoreSpace, name, 0).text,
            (Topic::Disk, None) => format!(
                "The disk of {name} is nearly full: little space is left above the member's reserve. Free some \
                 space, or enlarge it."
            ),
            (Topic::PeerCertificate | Topic::ClientCertificate, Some(left)) if self.has_expired() => format!(
                "A certificate in the {flag} of {name} expired {left} ago, so new connections that need it fail. \
                 {renew}; no restart is needed. The member's metrics name its subject."
            ),
            (Topic::ClientCertificate, Some(left)) if flag == "--auto-tls" => format!(
                "The certificate from the {flag} of {name} expires in {left}, and the member then replaces it. If \
                 clients verify it, add fixtures/client/next.pem from the data directory to their CA files."
            ),
            (Topic::PeerCertificate | Topic::ClientCertificate, Some(left)) => format!(
                "A certificate in the {flag} of {name} expires in {left}. {renew}; no restart is needed. The member's \
                 metrics name its subject."
            ),
            _ => return None,
        })
    }
}

fn approximately(seconds: u64) -> String {
    let units = [("days", 86_400), ("hours", 3_600), ("minutes", 60)];
    let (unit, length) = units.into_iter().find(|(_, length)| seconds >= 2 * length).unwrap_or(("seconds", 1));
    format!("about {} {unit}", (seconds / length).max(2))
}
