//! Combines a member's own responses with the reports of the Cetera members.

use cetera_etcd::Client;
use cetera_interop::support::UnsupportedPeer;
use cetera_node::conditions::Condition;
use cetera_proto::cause::Cause;
use cetera_proto::ceterapb::migration_member::{self as reported, Agreement};
use cetera_proto::ceterapb::{MigrationMember, MigrationStatusResponse};
use cetera_proto::etcdserverpb::{self as pb, StatusResponse};
use serde_json::{Value, json};

use super::probe::{Implementation, Probe, status};

#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) enum Exclusion {
    /// The member's log has another origin, for example after a restore.
    History,
    /// The member runs etcd, but the cluster is not migrating.
    NotMigrating,
    Version(UnsupportedPeer),
}

/// The order is the one in which members migrate.
#[derive(Clone, Copy, Debug, Eq, Ord, PartialEq, PartialOrd)]
pub(crate) enum Role {
    Learner,
    Follower,
    Leader,
}

#[derive(Clone, Debug, Default, Eq, PartialEq)]
pub(crate) enum Hash {
    #[default]
    NotCompared,
    /// The comparison was attempted. The text says why it failed.
    Failed(String),
    Denied,
    Agrees,
    Differs,
}

#[derive(Default)]
pub(crate) struct Member {
    pub(crate) id: u64,
    /// The ID in hexadecimal if the member has never started.
    pub(crate) name: String,
    pub(crate) has_started: bool,
    /// The endpoint that responded, or else the one that was tried.
    pub(crate) endpoint: Option<String>,
    /// Set if the member responded directly.
    pub(crate) client: Option<Client>,
    pub(crate) status: Option<StatusResponse>,
    /// Why the status or the implementation is unknown.
    pub(crate) error: String,
    /// Whether the member responded to this command or to a Cetera member.
    pub(crate) is_reachable: bool,
    pub(crate) implementation: Option<Implementation>,
    pub(crate) version: Option<String>,
    pub(crate) role: Option<Role>,
    /// The number of committed entries that the member has not applied.
    pub(crate) lag_entries: Option<u64>,
    /// The member's revision and its lag in revisions, according to a Cetera member.
    pub(crate) reported_progress: Option<(i64, i64)>,
    pub(crate) hash: Hash,
    pub(crate) is_fenced: bool,
    /// Why the member is fenced or differs, according to a Cetera member.
    pub(crate) problem: String,
    /// The errors in its metrics and in the reports of Cetera members. Unlike its status, these need no login on it.
    pub(crate) reported_errors: Vec<String>,
    /// Whether a Cetera member reports that this member's cluster history differs from its own.
    pub(crate) has_other_history: bool,
    /// Why the member cannot work with the rest of the cluster.
    pub(crate) exclusion: Option<Exclusion>,
}

impl Member {
    /// `probe` is a probe that this member answered, and `attempt` is the probe of one of its advertised URLs.
    pub(super) fn new(
        listed: &pb::Member,
        probe: Option<&Probe>,
        attempt: Option<&Probe>,
        reports: &[MigrationStatusResponse],
    ) -> Member {
        let probe = probe.or(attempt.filter(|attempt| attempt.member_id.is_none()));
        let status = probe.and_then(|probe| probe.status.clone().ok());
        let role = status.as_ref().map(|status| role(status.is_learner, status.leader == listed.id));
        let error = match (probe.map(|probe| &probe.status), attempt) {
            (Some(outcome), _) => outcome.as_ref().err().map_or("", |error| &error.message),
            (None, Some(_)) => "another member responds at its advertised client URL",
            (None, None) => "no Cetera member reaches it, and its client URL is unknown",
        };
        let mut member = Member {
            id: listed.id,
            name: if listed.name.is_empty() { format!("{:x}", listed.id) } else { listed.name.clone() },
            has_started: !listed.name.is_empty(),
            endpoint: probe.or(attempt).map(|probe| probe.endpoint.clone()),
            client: probe.and_then(|probe| probe.client.clone()),
            status,
            error: probe.and_then(|probe| probe.report_error.as_deref()).unwrap_or(error).to_owned(),
            is_reachable: probe.is_some_and(|probe| probe.client.is_some() || !probe.errors.is_empty()),
            reported_errors: probe.map(|probe| probe.errors.clone()).unwrap_or_default(),
            implementation: probe.and_then(|probe| probe.implementation),
            version: probe.and_then(|probe| probe.version.clone()),
            role: role.or(listed.is_learner.then_some(Role::Learner)),
            ..Member::default()
        };
        for report in reports {
            let Some(entry) = report.members.iter().find(|m| m.id == listed.id) else { continue };
            let (role, progress) = (member.role, member.reported_progress);
            member.merge(entry);
            // A member without its directory reports stale roles, and stale progress for itself and for etcd members.
            if let Some(author) = author_without_directory(report) {
                member.role = role;
                if entry.id == author || entry.implementation() != reported::Implementation::Cetera {
                    member.reported_progress = progress;
                }
            }
        }
        member
    }

    /// Adds what a Cetera member reports. Bad news from any report prevails.
    pub(super) fn merge(&mut self, report: &MigrationMember) {
        self.implementation = self.implementation.or(match report.implementation() {
            reported::Implementation::Unknown => None,
            reported::Implementation::Etcd => Some(Implementation::Etcd),
            reported::Implementation::Cetera => Some(Implementation::Cetera),
        });
        self.is_fenced |= report.fenced;
        self.reported_errors.extend_from_slice(&report.errors);
        let has_other_history = Cause::of(&report.problem) == Cause::OtherHistory;
        self.has_other_history |= has_other_history;
        if self.problem.is_empty() && !has_other_history {
            self.problem.clone_from(&report.problem);
        }
        match report.agreement() {
            Agreement::Differs if !has_other_history => self.hash = Hash::Differs,
            Agreement::Agrees if self.hash != Hash::Differs && report.reachable => self.hash = Hash::Agrees,
            _ => {}
        }
        if !report.reachable {
            return;
        }
        self.is_reachable = true;
        self.role = self.role.or(Some(role(report.is_learner, report.is_leader)));
        if !report.version.is_empty() && self.version.is_none() {
            self.version = Some(report.version.clone());
        }
        if report.revision > 0 {
            self.reported_progress = self.reported_progress.max(Some((report.revision, report.lag)));
        }
    }

    /// Reads the status again, and keeps the previous one on failure.
    pub(super) async fn refresh(&mut self) {
        if let Some(client) = &self.client
            && let Ok(status) = status(client).await
            && status.header.as_ref().is_some_and(|header| header.member_id == self.id)
        {
            self.status = Some(status);
        }
    }

    /// Returns the errors that the member reports by any route, possibly with repetitions.
    pub(super) fn errors(&self) -> impl Iterator<Item = &String> {
        self.status.iter().flat_map(|status| &status.errors).chain(&self.reported_errors)
    }

    pub(super) fn has_lost_directory(&self) -> bool {
        self.errors().any(|error| is_directory_loss(error))
    }

    /// Returns whether the member is reachable and in service.
    pub(crate) fn is_up(&self) -> bool {
        let errors: Vec<_> = self.errors().cloned().collect();
        self.is_reachable && !self.is_fenced && !Condition::of_errors(&errors).any(|row| row.is_not_serving)
    }

    pub(crate) fn is_etcd(&self) -> bool {
        self.implementation == Some(Implementation::Etcd)
    }

    pub(crate) fn revision(&self) -> Option<i64> {
        let own = self.status.as_ref().and_then(|status| status.header.as_ref()).map(|header| header.revision);
        own.or(self.reported_progress.map(|(revision, _)| revision))
    }

    /// Returns the name, ID, implementation, version and role for a table.
    pub(crate) fn cells(&self) -> [String; 5] {
        let id = if self.id == 0 { "-".to_owned() } else { format!("{:x}", self.id) };
        let role = if self.is_reachable { self.role_name() } else { Some("unreachable") };
        [Some(self.name.as_str()), Some(&id), self.implementation_name(), self.version.as_deref(), role]
            .map(|cell| cell.unwrap_or("-").to_owned())
    }

    pub(crate) fn lag_text(&self) -> String {
        match (self.lag_entries, self.reported_progress) {
            (Some(0), _) | (None, Some((_, 0))) => "0".to_owned(),
            (Some(1), _) => "1 entry".to_owned(),
            (Some(entries), _) => format!("{entries} entries"),
            (None, Some((_, 1))) => "1 revision".to_owned(),
            (None, Some((_, revisions))) => format!("{revisions} revisions"),
            (None, None) => "-".to_owned(),
        }
    }

    pub(crate) fn hash_text(&self) -> String {
        format!("{}{}", self.hash_name().replace('_', " "), if self.is_fenced { ", fenced" } else { "" })
    }

    pub(crate) fn json(&self) -> Value {
        json!({
            "id": (self.id != 0).then(|| format!("{:x}", self.id)),
            "name": self.name,
            "endpoint": self.endpoint,
            "reachable": self.is_reachable,
            "implementation": self.implementation_name().map(str::to_lowercase),
            "version": self.version,
            "role": self.role_name(),
            "revision": self.revision(),
            "lag_entries": self.lag_entries,
            "lag_revisions": self.reported_progress.map(|(_, lag)| lag),
            "hash": self.hash_name(),
            "fenced": self.is_fenced,
            "db_bytes": self.status.as_ref().map(|status| status.db_size),
        })
    }

    fn implementation_name(&self) -> Option<&'static str> {
        self.implementation.map(|_| if self.is_etcd() { "etcd" } else { "Cetera" })
    }

    fn role_name(&self) -> Option<&'static str> {
        self.role.map(|role| match role {
            Role::Learner => "learner",
            Role::Follower => "follower",
            Role::Leader => "leader",
        })
    }

    fn hash_name(&self) -> &'static str {
        match self.hash {
            Hash::Agrees => "agrees",
            Hash::Differs => "differs",
            Hash::NotCompared | Hash::Failed(_) | Hash::Denied => "not_compared",
        }
    }
}

fn is_directory_loss(error: &str) -> bool {
    Condition::DirectoryLost.row().error == Some(error)
}

/// Returns the ID of a report's author, if it has lost its data directory.
fn author_without_directory(report: &MigrationStatusResponse) -> Option<u64> {
    let id = report.header.as_ref()?.member_id;
    let author = report.members.iter().find(|m| m.id == id)?;
    author.errors.iter().any(|error| is_directory_loss(error)).then_some(id)
}

fn role(is_learner: bool, is_leader: bool) -> Role {
    match (is_learner, is_leader) {
        (true, _) => Role::Learner,
        (false, true) => Role::Leader,
        (false, false) => Role::Follower,
    }
}
