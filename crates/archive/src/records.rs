//! Defines the archive's JSON records. They are never encrypted, and contain no keys, values or user names.
//!
//! Times are milliseconds since the Unix epoch. IDs and hashes are hexadecimal strings, which JSON tools cannot round.
//! Readers ignore unknown fields, so a release can add optional ones without changing the format.

use std::io::Read as _;

use bytes::Bytes;
use cetera_proto::ceterapb;
use cetera_state::Epochs;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::store::StoreErrorKind;
use crate::{Error, Store};

/// The archive format that this release reads and writes.
pub const FORMAT: u32 = 1;
/// No valid record is nearly this large.
pub(crate) const RECORD_BYTES_MAX: u64 = 1 << 20;
/// Members sample their marks independently, so marks can be out of order by this much without any wrong clock.
pub(crate) const JITTER_MS: u64 = 250;

#[derive(Copy, Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(into = "String", try_from = "String")]
pub struct Hex(pub u64);

impl From<Hex> for String {
    fn from(hex: Hex) -> Self {
        format!("{:x}", hex.0)
    }
}

impl TryFrom<String> for Hex {
    type Error = std::num::ParseIntError;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        u64::from_str_radix(&text, 16).map(Self)
    }
}

/// One unbroken history of a cluster.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct Timeline {
    pub format: u32,
    /// A random ID that every other record of the timeline repeats, so that foreign objects are recognized.
    pub id: Hex,
    pub cluster_id: Hex,
    /// The text of a [`cetera_node::history::History`].
    pub history: String,
    pub cause: Cause,
    pub created_ms: u64,
    /// Absent if 0.1.0c began the timeline.
    pub start: Option<Start>,
}

/// The cluster and the archive when a timeline began.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
pub struct Start {
    pub mark: Mark,
    pub epoch: Option<Epoch>,
    pub encrypted: bool,
    /// The most recent timelines before this one.
    pub earlier: Vec<Earlier>,
}

/// The end of an earlier timeline. If that timeline has changed since, two clusters have used the archive at once.
#[derive(Copy, Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct Earlier {
    pub timeline_id: Hex,
    /// The last archived index and revision, and the time in the head.
    pub end: Mark,
    /// Whether it belongs to the same cluster, and may have writes that the new timeline lacks.
    pub is_ahead: bool,
}

/// The reason that a timeline began.
#[derive(Copy, Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Cause {
    /// The cluster was bootstrapped without data, or came from etcd.
    Bootstrap,
    Restore,
    ForceNewCluster,
    /// The cluster's log cannot be proven to continue any timeline of the same history.
    Rollback,
}

/// States that a member had applied the log through `index`, producing `revision`, no later than `time_ms`.
#[derive(Copy, Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
pub struct Mark {
    pub index: u64,
    pub revision: i64,
    pub time_ms: u64,
}

/// States that time ran backwards: a member's clock showed `time_ms` at log index `index`, although it or the archive's
/// head had shown a later time before.
#[derive(Copy, Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct Rewind {
    pub index: u64,
    pub time_ms: u64,
}

/// The number of [`Rewind`]s that a member keeps apart. It merges the oldest ones.
pub(crate) const REWINDS_MAX: usize = 16;

/// The state hash at a log index. Two hashes are comparable only if `finished_compaction` is equal.
#[derive(Copy, Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct Hash {
    pub sum: Hex,
    pub finished_compaction: i64,
}

impl From<cetera_state::StateHash> for Hash {
    fn from(hash: cetera_state::StateHash) -> Self {
        Self { sum: Hex(hash.sum), finished_compaction: hash.finished }
    }
}

/// Identifies the log's term at an index. See [`cetera_state::Epochs`].
#[derive(Copy, Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct Epoch {
    pub term: u64,
    pub first_index: u64,
    pub mark: Hex,
    /// Identifies an epoch that has no request yet: a fingerprint of the epochs since the last request.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub lineage: Option<Hex>,
}

impl Epoch {
    /// Returns whether no other log can have this epoch.
    pub(crate) fn is_identified(self) -> bool {
        self.mark.0 != 0 || self.lineage.is_some()
    }

    /// Returns the epoch of the entry at `index`, if it is recent enough to be known.
    pub fn at(epochs: &Epochs, index: u64) -> Option<Self> {
        let epoch = Self::from(*epochs.through(index).last()?);
        Some(Self { lineage: Self::lineage_at(epochs, index).filter(|_| epoch.mark.0 == 0), ..epoch })
    }

    /// Returns the fingerprint of the epochs that precede the one at `index`, back to the last one with a request or
    /// to the start of the log.
    pub(crate) fn lineage_at(epochs: &Epochs, index: u64) -> Option<Hex> {
        let (_, earlier) = epochs.through(index).split_last()?;
        let is_complete = !epochs.through(1).is_empty();
        let start = earlier.iter().rposition(|epoch| epoch.mark != 0).or(is_complete.then_some(0))?;
        Some(Hex(fingerprint(earlier[start..].iter().flat_map(|it| [it.term, it.first_index, it.mark]))))
    }
}

/// Mixes numbers into one. Lineages store the result, so it must not change.
pub(crate) fn fingerprint(numbers: impl IntoIterator<Item = u64>) -> u64 {
    numbers.into_iter().fold(0, |hash: u64, number| (hash ^ number).wrapping_mul(0x9e37_79b9_7f4a_7c15).rotate_left(29))
}

impl From<ceterapb::Epoch> for Epoch {
    fn from(epoch: ceterapb::Epoch) -> Self {
        Self { term: epoch.term, first_index: epoch.first_index, mark: Hex(epoch.mark), lineage: None }
    }
}

impl From<Epoch> for ceterapb::Epoch {
    fn from(epoch: Epoch) -> Self {
        Self { term: epoch.term, first_index: epoch.first_index, mark: epoch.mark.0 }
    }
}

/// How far the timeline reaches. It is written after the objects that it describes, so the archive may reach further.
/// If the archive ends before it, objects were lost.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
pub struct Head {
    pub timeline_id: Hex,
    /// The last archived entry. In an idle cluster, its time advances.
    pub mark: Mark,
    pub epoch: Option<Epoch>,
    /// The state at `mark`. Version 0.1.0c omits this.
    pub hash: Option<Hash>,
    /// The path of the chunk that ends at `mark`, if there is one.
    pub chunk: Option<String>,
    /// The earliest restorable point.
    pub oldest: Option<Mark>,
    /// The newest complete base, and when it was last read back and found intact.
    pub base: Option<Mark>,
    pub verified_ms: Option<u64>,
    /// The number of gaps between `oldest` and `mark`, and when the latest one was detected.
    pub gaps: u32,
    pub last_gap_ms: Option<u64>,
    /// False while no base leads to `mark`.
    pub restorable: bool,
    /// Whether the leader encrypts. Version 0.1.0c omits this.
    pub encrypted: Option<bool>,
    /// How often a running leader rewrites the head. 0.1.3 and earlier omit this, and the fields below.
    pub interval_ms: Option<u64>,
    /// Whether a restore without `--timeline` would fail or return another timeline.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub contested: bool,
    /// Whether that is final, because another cluster owns the archive.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub guest: bool,
    /// Whether this cluster started empty, and found the archive with that cluster's data.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub unrestored: bool,
    /// Whether a copy of this cluster has written another timeline at the same time.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_twin: bool,
}

/// States that a timeline has taken over the archive from all earlier ones. See [`crate::succession`].
#[derive(Copy, Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub(crate) struct Owner {
    pub timeline_id: Hex,
}

/// Describes a complete base.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct Manifest {
    pub timeline_id: Hex,
    pub mark: Mark,
    /// See [`crate::chunk::Header::jumped_ms`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub jumped_ms: Option<u64>,
    /// The member's rewinds, which a gap before the base would hide. 0.2.0 and earlier omit this.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub rewinds: Vec<Rewind>,
    pub term: u64,
    pub epoch: Option<Epoch>,
    pub feature_level: u64,
    pub hash: Hash,
    /// See [`cetera_state::State::outline`].
    pub outline: Hex,
    /// The member's [`cetera_state::EtcdFlags`], which are assumed for entries that have no annotation.
    pub max_learners: u64,
    pub lease_ttl_min: i64,
    /// The public keys that the files are encrypted to. Empty if they are not encrypted.
    pub recipients: Vec<String>,
    pub snapshot: File,
    /// The chunks of [`cetera_state::StateTables`], each as a kind byte, a 32-bit little-endian length and the data.
    pub tables: File,
}

/// A file in the directory of a base.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct File {
    pub name: String,
    /// The size and checksum as stored.
    pub bytes: u64,
    pub crc32c: u32,
    /// The size before compression.
    pub raw_bytes: u64,
}

pub fn encode(record: &impl Serialize) -> Bytes {
    let mut text = serde_json::to_vec_pretty(record).expect("records have only string keys");
    text.push(b'\n');
    text.into()
}

/// Reads the record at `path`, or returns `None` if there is none.
pub fn read<T: DeserializeOwned>(store: &dyn Store, path: &str) -> Result<Option<T>, Error> {
    let reader = match store.read(path) {
        Err(error) if error.kind == StoreErrorKind::NotFound => return Ok(None),
        reader => reader?,
    };
    let mut text = Vec::new();
    reader.take(RECORD_BYTES_MAX).read_to_end(&mut text).map_err(|error| crate::codec::read_error(path, &error))?;
    serde_json::from_slice(&text).map(Some).map_err(|error| Error::corrupt(path, error))
}

/// Treats a damaged record as missing.
pub(crate) fn intact<T>(read: Result<Option<T>, Error>) -> Result<Option<T>, Error> {
    match read {
        Err(Error::Corrupt { .. }) => Ok(None),
        read => read,
    }
}
