//! Encodes the buckets whose keys are fixed field names. Unknown fields are ignored, because newer etcd releases add
//! more.

use cetera_proto::raftpb::ConfState;
use cetera_state::version::{DowngradeInfo, Version};
use cetera_storage::revision::Revision;
use serde_json::{Value, json};

use super::record::{parse_record_key, record_key};

/// A bucket's field names and values, sorted by name.
pub(super) type Words = Vec<(&'static str, Vec<u8>)>;

/// The `meta` bucket, which identifies the state that the file contains.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Meta {
    /// Index of the last applied entry, or 0 if there is none or it is unknown.
    pub consistent_index: u64,
    /// The term of that entry.
    pub term: u64,
    /// The Raft configuration. Present since etcd 3.5.
    pub conf_state: Option<ConfState>,
    /// The revision of the last requested compaction. etcd finishes it at startup.
    pub scheduled_compact: Option<i64>,
    /// The revision of the last finished compaction.
    pub finished_compact: Option<i64>,
    /// The storage version, which determines the etcd releases that can read the file. Present since etcd 3.6.
    pub storage_version: Option<Version>,
}

impl Meta {
    pub(super) const BUCKET: &'static str = "meta";

    /// Returns the revision of the last compaction, finished or not. The store had reached it, even if no record of it
    /// remains.
    pub fn compacted(&self) -> Option<i64> {
        self.scheduled_compact.max(self.finished_compact)
    }

    pub(super) fn words(&self) -> Words {
        let number = |number: u64| (number != 0).then(|| number.to_be_bytes().to_vec());
        let revision = |main: i64| record_key(Revision::new(main, 0), false);
        let all = [
            ("confState", self.conf_state.as_ref().map(write_conf_state)),
            ("consistent_index", number(self.consistent_index)),
            ("finishedCompactRev", self.finished_compact.map(revision)),
            ("scheduledCompactRev", self.scheduled_compact.map(revision)),
            ("storageVersion", self.storage_version.map(|version| version.to_string().into_bytes())),
            ("term", number(self.term)),
        ];
        all.into_iter().filter_map(|(word, value)| Some((word, value?))).collect()
    }

    pub(super) fn read(&mut self, word: &[u8], value: &[u8]) -> Result<(), String> {
        let revision = || parse_record_key(value).map(|(revision, _)| Some(revision.main));
        match word {
            b"confState" => self.conf_state = Some(read_conf_state(value)?),
            b"consistent_index" => self.consistent_index = number(value)?,
            b"finishedCompactRev" => self.finished_compact = revision()?,
            b"scheduledCompactRev" => self.scheduled_compact = revision()?,
            // As in etcd, an invalid version is treated as absent.
            b"storageVersion" => self.storage_version = version(value).ok(),
            b"term" => self.term = number(value)?,
            _ => {}
        }
        Ok(())
    }
}

/// The `cluster` bucket, which holds the cluster-wide version state.
#[derive(Clone, Debug, Default, Eq, PartialEq)]
pub struct Cluster {
    pub version: Option<Version>,
    /// The downgrade state, if a downgrade was ever requested.
    pub downgrade: Option<DowngradeInfo>,
}

impl Cluster {
    pub(super) const BUCKET: &'static str = "cluster";

    pub(super) fn words(&self) -> Words {
        let version = self.version.map(|version| ("clusterVersion", version.to_string().into_bytes()));
        let downgrade = self.downgrade.as_ref().map(|DowngradeInfo { enabled, target_version }| {
            let target = Value::from(target_version.as_str());
            ("downgrade", format!("{{\"target-version\":{target},\"enabled\":{enabled}}}").into_bytes())
        });
        version.into_iter().chain(downgrade).collect()
    }

    pub(super) fn read(&mut self, word: &[u8], value: &[u8]) -> Result<(), String> {
        match word {
            b"clusterVersion" => self.version = Some(version(value)?),
            b"downgrade" => {
                let json = json(value)?;
                self.downgrade = Some(DowngradeInfo {
                    enabled: json["enabled"].as_bool().unwrap_or_default(),
                    target_version: json["target-version"].as_str().unwrap_or_default().to_owned(),
                });
            }
            _ => {}
        }
        Ok(())
    }
}

#[derive(Clone, Copy, Debug, Default, Eq, PartialEq)]
pub struct Auth {
    pub enabled: bool,
    /// The auth revision, which counts changes to users and roles. 0 if there were none.
    pub revision: u64,
}

impl Auth {
    pub(super) const BUCKET: &'static str = "auth";

    pub(super) fn words(&self) -> Words {
        let revision = (self.revision != 0).then(|| ("authRevision", self.revision.to_be_bytes().to_vec()));
        [("authEnabled", vec![u8::from(self.enabled)])].into_iter().chain(revision).collect()
    }

    pub(super) fn read(&mut self, word: &[u8], value: &[u8]) -> Result<(), String> {
        match word {
            b"authEnabled" => self.enabled = value == [1],
            b"authRevision" => self.revision = number(value)?,
            _ => {}
        }
        Ok(())
    }
}

fn number(value: &[u8]) -> Result<u64, String> {
    value
        .try_into()
        .map(u64::from_be_bytes)
        .map_err(|_| format!("expected an 8-byte integer, found {} bytes", value.len()))
}

fn version(value: &[u8]) -> Result<Version, String> {
    let version = std::str::from_utf8(value).ok().and_then(Version::parse);
    version.ok_or_else(|| format!("invalid version: {}", value.escape_ascii()))
}

fn json(value: &[u8]) -> Result<Value, String> {
    serde_json::from_slice(value).map_err(|error| error.to_string())
}

/// Encodes the configuration as JSON, with the fields in Go's order and empty lists omitted.
fn write_conf_state(state: &ConfState) -> Vec<u8> {
    let lists = [
        ("voters", &state.voters),
        ("learners", &state.learners),
        ("voters_outgoing", &state.voters_outgoing),
        ("learners_next", &state.learners_next),
    ];
    let lists = lists.iter().filter(|(_, ids)| !ids.is_empty());
    let lists: String = lists.map(|(name, ids)| format!("\"{name}\":{},", json!(ids))).collect();
    format!("{{{lists}\"auto_leave\":{}}}", state.auto_leave).into_bytes()
}

fn read_conf_state(value: &[u8]) -> Result<ConfState, String> {
    let json = json(value)?;
    let ids = |name: &str| match &json[name] {
        Value::Null => Ok(Vec::new()),
        Value::Array(ids) => {
            let ids = ids.iter().map(Value::as_u64).collect::<Option<_>>();
            ids.ok_or_else(|| format!("{name} contains an invalid member ID"))
        }
        _ => Err(format!("{name} is not a list")),
    };
    Ok(ConfState {
        voters: ids("voters")?,
        learners: ids("learners")?,
        voters_outgoing: ids("voters_outgoing")?,
        learners_next: ids("learners_next")?,
        auto_leave: json["auto_leave"].as_bool().unwrap_or_default(),
    })
}
