//! Defines the report in which a process describes itself to the other members. It is sent as a protobuf message.
//!
//! Tag 28 of [`Report`] is reserved, because 0.3.0 still sends and reads it.

use std::cmp::Ordering;
use std::collections::BTreeMap;

use cetera_bugs::{Bug, is_injected};
use cetera_rng::member_id::is_replica_id;
use cetera_state::member::Member;

use super::compression::CompressionReport;
use super::pending::claimed_urls;
use super::warnings::Warning;
use crate::conditions::{Condition, Conditions, Finding};
use crate::history::History;

#[derive(Copy, Clone, Debug, Eq, PartialEq, prost::Enumeration)]
pub enum Phase {
    /// The process may hold data. Unknown values also decode as this one.
    Member = 0,
    /// It has no data directory yet.
    Empty = 1,
    /// It is an initial member that has not taken part in an election.
    Unstarted = 2,
}

#[derive(Clone, Eq, PartialEq, prost::Message)]
pub struct Report {
    #[prost(enumeration = "Phase", tag = "1")]
    pub phase: i32,
    #[prost(string, tag = "2")]
    pub name: String,
    /// Empty if the member's own addition is not in its log yet.
    #[prost(string, repeated, tag = "3")]
    pub peer_urls: Vec<String>,
    /// An empty process reports the ID that it wants to join under.
    #[prost(fixed64, tag = "4")]
    pub member_id: u64,
    /// An empty process reports the ID of the cluster that its flags describe.
    #[prost(fixed64, tag = "5")]
    pub cluster_id: u64,
    /// See [`History`]. An empty process reports the origin that it is prepared to bootstrap from, or 0.
    #[prost(fixed64, tag = "6")]
    pub origin: u64,
    #[prost(fixed64, tag = "7")]
    pub history_id: u64,
    #[prost(fixed64, tag = "8")]
    pub branch: u64,
    /// Sentences that say why the process waits or is impaired. Any client can read them, so they contain no addresses.
    #[prost(string, tag = "9")]
    pub problem: String,

    #[prost(message, repeated, tag = "10")]
    pub members: Vec<Listed>,
    #[prost(fixed64, repeated, tag = "11")]
    pub removed: Vec<u64>,
    /// The leader, or 0 if this member is stale.
    #[prost(fixed64, tag = "12")]
    pub leader: u64,
    /// Whether this member leads, is in contact with a quorum, and would keep its member list after a power loss.
    #[prost(bool, tag = "13")]
    pub has_quorum: bool,
    /// The last entry that is durable on this member's disk.
    #[prost(uint64, tag = "14")]
    pub last_term: u64,
    #[prost(uint64, tag = "15")]
    pub last_index: u64,
    /// The types of the active alarms.
    #[prost(int32, repeated, tag = "16")]
    pub alarms: Vec<i32>,
    #[prost(bool, tag = "17")]
    pub is_migrating: bool,
    #[prost(bool, tag = "21")]
    pub is_fenced: bool,
    #[prost(int64, tag = "22")]
    pub revision: i64,
    /// The last entry that is known to be in the backup, or 0.
    #[prost(uint64, tag = "23")]
    pub archived_index: u64,
    /// Whether it does not serve, because newer data is known to exist.
    #[prost(bool, tag = "24")]
    pub is_stopped: bool,
    /// Whether it cannot continue under its member ID.
    #[prost(bool, tag = "25")]
    pub needs_replacement: bool,
    /// Whether a restart would not find its data.
    #[prost(bool, tag = "26")]
    pub is_lost: bool,
    /// Whether an operator has asked it to force a new cluster. The shell sets this.
    #[prost(bool, tag = "27")]
    pub is_forcing: bool,
    /// Whether it has `--backup-url`. The shell sets this.
    #[prost(bool, optional, tag = "29")]
    pub has_backup: Option<bool>,
    /// The same for `--backup-auto-restore`.
    #[prost(bool, optional, tag = "30")]
    pub has_auto_restore: Option<bool>,
    /// Whether Kubernetes is terminating its pod. The shell sets this.
    #[prost(bool, tag = "60")]
    pub is_terminating: bool,

    /// The cluster that an empty process asks to join, or 0.
    #[prost(fixed64, tag = "18")]
    pub joins: u64,
    /// A hash of its `--initial-cluster-token`.
    #[prost(fixed64, tag = "19")]
    pub token: u64,
    /// Whether it may replace a member that has the same name at another address.
    #[prost(bool, tag = "20")]
    pub may_displace: bool,
    /// Whether it requires certificates from peers.
    #[prost(bool, optional, tag = "31")]
    pub verifies_peers: Option<bool>,
    /// Whether all of its advertised client URLs use TLS.
    #[prost(bool, optional, tag = "32")]
    pub encrypts_clients: Option<bool>,
    #[prost(bool, optional, tag = "33")]
    pub verifies_clients: Option<bool>,
    #[prost(enumeration = "Exposure", tag = "34")]
    pub peer_exposure: i32,
    #[prost(enumeration = "Exposure", tag = "35")]
    pub client_exposure: i32,
    /// Always true for a member. A read replica that runs 0.3.0 does not join otherwise.
    #[prost(bool, tag = "36")]
    pub knows_replicas: bool,
    /// The outages that it can see coming. The shell sets this.
    #[prost(message, repeated, tag = "37")]
    pub warnings: Vec<Warning>,
    /// Whether it is a voter with `--compact-when-full`. The shell sets this.
    #[prost(bool, tag = "38")]
    pub compacts_when_full: bool,
    #[prost(message, optional, tag = "39")]
    pub compression: Option<CompressionReport>,
    /// Its conditions.
    #[prost(message, repeated, tag = "40")]
    pub findings: Vec<Finding>,
    /// Absent for an empty process. A member without it runs 0.2.0 or earlier.
    #[prost(uint64, optional, tag = "41")]
    pub db_bytes: Option<u64>,
    #[prost(uint64, optional, tag = "42")]
    pub quota_bytes: Option<u64>,
    /// The free space of its fullest volume. The shell sets this.
    #[prost(uint64, optional, tag = "43")]
    pub free_bytes: Option<u64>,
    /// The last revision that it knows to be in the backup. The shell sets this.
    #[prost(int64, optional, tag = "44")]
    pub archived_revision: Option<i64>,
    /// Whether it has `--auto-compaction-retention`.
    #[prost(bool, optional, tag = "45")]
    pub has_compaction: Option<bool>,
    /// The last entry that it has applied. Changes to leases, users and roles do not raise the revision.
    #[prost(uint64, optional, tag = "46")]
    pub applied_index: Option<u64>,
    #[prost(uint64, optional, tag = "47")]
    pub applied_term: Option<u64>,
    /// The latest committed entry that it knows of and lacks, once it has had no leader for a while. Otherwise 0.
    #[prost(uint64, tag = "48")]
    pub missing_index: u64,
    #[prost(uint64, tag = "49")]
    pub missing_term: u64,
    /// The end of the continuous backup, if the process has read it while it had no leader.
    #[prost(message, optional, tag = "70")]
    pub backup: Option<BackupEnd>,
    /// The backup that its history began with, if this process restored it automatically. The shell sets this.
    #[prost(message, optional, boxed, tag = "71")]
    pub restored_from: Option<Box<BackupEnd>>,
}

/// The latest state in a continuous backup. The default describes an empty archive.
#[derive(Clone, Eq, PartialEq, prost::Message)]
pub struct BackupEnd {
    #[prost(fixed64, tag = "1")]
    pub cluster_id: u64,
    /// The text of a [`History`].
    #[prost(string, tag = "2")]
    pub history: String,
    /// The last entry has at least this term.
    #[prost(uint64, tag = "3")]
    pub term: u64,
    #[prost(uint64, tag = "4")]
    pub index: u64,
    #[prost(int64, tag = "5")]
    pub revision: i64,
}

impl BackupEnd {
    /// Describes a backup of the history of `member`.
    pub fn of(member: &Report, term: u64, index: u64, revision: i64) -> BackupEnd {
        BackupEnd { cluster_id: member.cluster_id, history: member.history().to_string(), term, index, revision }
    }

    /// Returns whether the backup has all of a member's data.
    pub(super) fn is_complete_for(&self, member: &Report) -> bool {
        self.compare(member).is_some_and(Ordering::is_ge)
    }

    /// Compares the backup with a member's data. Returns `None` if their histories differ.
    pub(super) fn compare(&self, member: &Report) -> Option<Ordering> {
        let history = History::parse(&self.history).filter(|_| self.cluster_id == member.cluster_id)?;
        history.conflict_with(member.history()).is_none().then(|| {
            if member.revision > self.revision {
                Ordering::Less
            } else if member.last_term < self.term {
                // Any further entries in its log were never committed.
                Ordering::Greater
            } else {
                self.index.cmp(&member.last_index)
            }
        })
    }
}

/// The widest scope in which a member listens without TLS.
#[derive(Copy, Clone, Debug, Eq, Ord, PartialEq, PartialOrd, prost::Enumeration)]
pub enum Exposure {
    TlsOnly = 0,
    Host = 1,
    Network = 2,
}

/// An entry of a member list. Only a leader sets `is_active` and `is_current`.
#[derive(Clone, Eq, PartialEq, prost::Message)]
pub struct Listed {
    #[prost(fixed64, tag = "1")]
    pub id: u64,
    #[prost(string, tag = "2")]
    pub name: String,
    #[prost(string, repeated, tag = "3")]
    pub peer_urls: Vec<String>,
    #[prost(bool, tag = "4")]
    pub is_learner: bool,
    /// Whether the leader is in contact with it.
    #[prost(bool, tag = "5")]
    pub is_active: bool,
    /// Whether it keeps up with the log and is not fenced.
    #[prost(bool, tag = "6")]
    pub is_current: bool,
    /// Whether the reporting member lacks a connection to or from it. The shell sets this.
    #[prost(bool, tag = "7")]
    pub is_disconnected: bool,
    /// The reporting member's round trip to it, if it answers pings.
    #[prost(uint32, optional, tag = "8")]
    pub round_trip_ms: Option<u32>,
    /// Whether the link between the two carries pings but no log entries.
    #[prost(bool, tag = "9")]
    pub is_stalled: bool,
    /// Whether it is catching up, but its lag is growing or the leader had to discard log entries that it needed.
    #[prost(bool, tag = "10")]
    pub is_outpaced: bool,
    /// The codes of the conditions that the reporting member knows it to have.
    #[prost(string, repeated, tag = "11")]
    pub codes: Vec<String>,
}

/// The reason that a peer URL returned no report.
#[derive(Copy, Clone, Debug, Eq, PartialEq)]
pub enum Silence {
    Unreachable,
    Etcd,
    /// A member listens there, and its release is older than [`cetera_state::version::OLDEST_PEER`].
    TooOld,
    /// The process there has other peer URLs, because a list or a DNS record is wrong.
    Misdirected,
}

/// The result of asking each peer URL for its report.
#[derive(Clone, Debug, Default)]
pub struct Survey(BTreeMap<String, Result<Report, Silence>>);

impl Survey {
    pub fn insert(&mut self, url: String, response: Result<Report, Silence>) {
        let is_misdirected = response.as_ref().is_ok_and(|it| !it.peer_urls.is_empty() && !it.peer_urls.contains(&url));
        self.0.insert(url, if is_misdirected { Err(Silence::Misdirected) } else { response });
    }

    /// Adds the responses of a later survey.
    pub fn append(&mut self, later: Survey) {
        self.0.extend(later.0);
    }

    /// Returns the report from any of a member's URLs.
    pub fn of(&self, urls: &[String]) -> Result<&Report, Silence> {
        let responses = urls.iter().filter_map(|url| self.0.get(url));
        let best = responses.min_by_key(|response| (response.is_err(), matches!(response, Err(Silence::Unreachable))));
        best.ok_or(Silence::Unreachable)?.as_ref().map_err(|silence| *silence)
    }

    /// Returns whether a member runs at `urls` that cannot describe its data to this one.
    pub(super) fn is_opaque(&self, urls: &[String]) -> bool {
        matches!(self.of(urls), Err(Silence::Etcd | Silence::TooOld))
    }

    /// Returns the URLs at which a release runs that is too old.
    pub(super) fn too_old(&self) -> impl Iterator<Item = &String> {
        self.0.iter().filter(|(_, response)| **response == Err(Silence::TooOld)).map(|(url, _)| url)
    }

    pub fn reports(&self) -> impl Iterator<Item = (&String, &Report)> + Clone {
        self.0.iter().filter_map(|(url, response)| Some((url, response.as_ref().ok()?)))
    }
}

impl Report {
    /// Adds a condition of this process.
    pub fn add(&mut self, finding: Finding) {
        if self.problem.is_empty() && finding.degrades {
            self.problem.clone_from(&finding.text);
        }
        self.findings.push(finding);
    }

    pub fn conditions(&self) -> Conditions {
        Conditions::default().with(self.findings.iter().filter_map(Finding::condition))
    }

    /// Returns what the status repeats of this report.
    pub(super) fn problems(&self) -> Vec<Finding> {
        let findings = self.findings.iter().filter(|finding| !finding.text.is_empty()).cloned();
        findings.map(|it| Finding { text: format!("{} needs attention. {}", self.label(), it.text), ..it }).collect()
    }

    pub fn history(&self) -> History {
        History { origin: self.origin, id: self.history_id, branch: self.branch }
    }

    pub fn member(&self, id: u64) -> Option<&Listed> {
        self.members.iter().find(|member| member.id == id)
    }

    /// Returns whether a member has one of `urls`.
    pub fn lists(&self, urls: &[String]) -> bool {
        self.members.iter().any(|member| overlap(&member.peer_urls, urls))
    }

    /// Returns whether both processes are members of one cluster and history.
    pub(crate) fn shares_history(&self, other: &Report) -> bool {
        ![self.phase(), other.phase()].contains(&Phase::Empty)
            && self.cluster_id == other.cluster_id
            && self.history().conflict_with(other.history()).is_none()
    }

    /// Returns whether this process is a read replica, or asks to join as one.
    pub(super) fn is_replica(&self) -> bool {
        is_replica_id(self.member_id) && self.member(self.member_id).is_none_or(|own| own.is_learner)
    }

    /// Describes the revision. A member without a leader may have acknowledged writes that it has not applied.
    pub(super) fn position(&self) -> String {
        format!("revision {}{}", self.revision, if self.leader == 0 { " or later" } else { "" })
    }

    /// Returns whether a new cluster can be forced on this member.
    pub(super) fn can_be_forced(&self) -> bool {
        !self.is_fenced && !self.is_lost && self.member(self.member_id).is_some()
    }

    /// Returns whether this member has applied an entry that `other` has not.
    pub(super) fn has_applied_more_than(&self, other: &Report) -> bool {
        self.applied_index > other.applied_index
    }

    /// Returns whether this member has applied an entry that is not in the log of `other`.
    pub(super) fn has_applied_beyond_log_of(&self, other: &Report) -> bool {
        let (term, index) = (self.applied_term(), self.applied_index());
        let is_beyond = (term, index) > (other.last_term, other.last_index) || index > other.last_index;
        is_beyond && self.has_applied_more_than(other)
    }

    /// Orders the members of one history by how well they would continue it. Every member computes the same order.
    pub(super) fn rank(&self) -> (u64, u64, bool, bool, &str, u64) {
        let is_sound = self.problem.is_empty() || is_injected(Bug::AdviceCountsUnsynced);
        (self.last_term, self.last_index, is_sound, !self.is_replica(), &self.name, self.member_id)
    }

    pub(super) fn label(&self) -> String {
        label(&self.name, self.member_id)
    }
}

impl Listed {
    pub fn conditions(&self) -> Conditions {
        Conditions::default().with(self.codes.iter().filter_map(|code| Condition::of_code(code)))
    }

    pub fn of(member: &Member) -> Listed {
        Listed {
            id: member.id,
            name: member.name.clone(),
            peer_urls: claimed_urls(member),
            is_learner: member.is_learner,
            ..Listed::default()
        }
    }

    pub(super) fn is_replica(&self) -> bool {
        self.is_learner && is_replica_id(self.id)
    }

    pub(super) fn label(&self) -> String {
        label(&self.name, self.id)
    }
}

/// Names a member in a sentence.
pub(super) fn label(name: &str, id: u64) -> String {
    if name.is_empty() { format!("{id:x}") } else { name.to_owned() }
}

pub(super) fn overlap(urls: &[String], others: &[String]) -> bool {
    urls.iter().any(|url| others.contains(url))
}
