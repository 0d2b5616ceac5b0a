//! Decides a member's health. [`Conditions::of`] derives its conditions from the facts, and the [table](Condition::row)
//! says what each condition does to every signal. [`crate::auto::Status`] combines the members' into the cluster's.
//!
//! Invariant: no other code decides whether a member is healthy, ready or reliable. It asks [`Conditions`] instead.

#[cfg(test)]
mod manual;
mod table;

use cetera_proto::ceterapb::DiskStatus;
use cetera_proto::etcdserverpb::AlarmType;
use cetera_state::version::OLDEST_PEER;

pub use self::table::Condition;
use crate::freshness::Stale;
use crate::{Published, limits};

#[derive(Copy, Clone, Debug, Eq, Ord, PartialEq, PartialOrd, prost::Enumeration)]
#[non_exhaustive]
pub enum Severity {
    Notice = 0,
    Warning = 1,
    Critical = 2,
}

impl Severity {
    pub fn name(self) -> &'static str {
        match self {
            Severity::Notice => "notice",
            Severity::Warning => "warning",
            Severity::Critical => "critical",
        }
    }

    /// Returns the sentence that follows the verdict of a status with this many warnings.
    pub fn count_warnings(count: usize) -> String {
        match count {
            0 => String::new(),
            1 => " There is 1 warning.".to_owned(),
            _ => format!(" There are {count} warnings."),
        }
    }
}

/// Who finds a condition, and how `cetera status` shows it.
#[derive(Copy, Clone, Debug, Eq, PartialEq)]
#[non_exhaustive]
pub enum Scope {
    /// The member finds it, and the status repeats its words.
    Member,
    /// The member finds it, but the status can describe the situation better from all members' reports.
    Summarized,
    /// Only the reports of several members reveal it.
    Cluster,
}

/// What a condition means, and its effect on each signal.
#[derive(Copy, Clone, Debug)]
#[non_exhaustive]
pub struct Row {
    pub severity: Severity,
    pub scope: Scope,
    /// In these two, `NAME` and `MEMBER_ID` stand for the member concerned, and `PAIR` for two members.
    pub message: &'static str,
    pub remedy: &'static str,
    /// Why the signals differ, if that is not obvious.
    pub rationale: &'static str,
    /// The cluster is not healthy, and `cetera status` exits with 1.
    pub degrades: bool,
    /// `/livez` and the watchdog fail.
    pub needs_restart: bool,
    /// The check of `/readyz` that fails, and its reason.
    pub readyz: Option<(&'static str, &'static str)>,
    /// The reason with which `/health` fails. `endpoint health` fails too.
    pub health: Option<&'static str>,
    /// The query parameters that each make `/health` ignore the condition.
    pub waivers: &'static [&'static str],
    /// gRPC health reports `NOT_SERVING`.
    pub is_not_serving: bool,
    /// The entry in the errors of `Status`, which lists alarms separately.
    pub error: Option<&'static str>,
    /// The status line for systemd.
    pub supervisor: Option<&'static str>,
    /// Requests for keys are rejected.
    pub withholds_keys: bool,
    /// The members' data may differ even if their logs match, so the status does not call them up to date.
    pub doubts_data: bool,
    /// Requests that require a leader are rejected.
    pub is_stale: bool,
    /// No action may make the quorum depend on this member.
    pub is_unreliable: bool,
    /// The member acknowledges no write in time, so it does not count toward an available cluster.
    pub is_silent: bool,
    /// More free space on the member's volumes ends the condition.
    pub lacks_space: bool,
}

impl Row {
    /// Returns the message and the remedy, with the name of [`OLDEST_PEER`] filled in.
    pub fn text(&self) -> String {
        format!("{} {}", self.message, self.remedy).trim_end().replace("OLDEST_PEER", OLDEST_PEER.name)
    }
}

/// The check of `/readyz` that applies only to voters. It is listed only if it fails, so other output matches etcd's.
pub const FAULT_TOLERANCE: &str = "fault_tolerance";
/// A check of `/readyz` and `/livez` that cannot be excluded, and is listed only if it fails.
pub const WRITE_AHEAD_LOG: &str = "write_ahead_log";

/// A set of conditions. It iterates in the order of the table, so that a cause precedes its consequences.
#[derive(Copy, Clone, Debug, Default, Eq, PartialEq)]
pub struct Conditions(u128);

impl Conditions {
    /// Returns a member's conditions at `now_ms` on the node's clock. The shell adds those that need I/O to observe.
    pub fn of(member: &Published, now_ms: u64) -> Conditions {
        use Condition as C;
        let (facts, staleness) = (member.facts, member.staleness(now_ms));
        // Only the first condition of each group applies, because its remedy replaces those of the others.
        let groups: [&[(bool, Condition)]; _] = [
            &[
                (member.directory_loss.is_some(), C::DirectoryLost),
                (member.awaits_space, C::LogFull),
                (member.log_failed, C::LogFailed),
                (facts.snapshot_lacks_bytes > 0, C::SnapshotSpace),
                (facts.is_behind_for_space, C::DiskBehind),
                (facts.is_disk_full && member.disk_stalled, C::DiskFullAlone),
                (facts.is_disk_full, C::DiskFull),
                (member.disk_stalled, C::DiskStalled),
                (facts.is_disk_slow && !facts.is_disk_hung, C::DiskSlow),
            ],
            &[(facts.is_disk_hung && !member.log_failed, C::DiskHung)],
            &[(member.history.stop.is_some(), C::Outdated), (member.history.isolated, C::Isolated)],
            &[(facts.is_reverted, C::Reverted)],
            &[
                (member.fenced && member.migrating, C::FencedMigrating),
                (member.fenced, C::Fenced),
                (facts.is_corrupt, C::Corrupt),
                (member.disputed, C::Disputed),
            ],
            &[(facts.has_rival, C::ClusterConflict)],
            &[(!member.disagreeing.is_empty(), C::MembershipDisputed)],
            &[(member.removed, C::Removed)],
            &[(member.is_restricted(), C::Learner)],
            &[(staleness == Some(Stale::NoLeader), C::NoLeader), (member.leader == 0, C::Electing)],
            &[(staleness == Some(Stale::Behind), C::Stale)],
            &[(facts.is_quota_full && member.alarms.is_empty(), C::QuotaFull)],
            &[(facts.drops_backup, C::BackupStopped)],
            &[(facts.drops_compaction, C::CompactionStopped)],
        ];
        let found = groups.into_iter().filter_map(|group| group.iter().find(|(holds, _)| *holds)).map(|(_, it)| *it);
        Conditions::default().with(found).with(member.alarms.iter().map(|alarm| Condition::of_alarm(alarm.alarm)))
    }

    /// Returns the conditions that a member's messages show. `fastest_ms` is the sync latency of the fastest other
    /// voter.
    pub(crate) fn of_peer(disk: DiskStatus, is_fenced: bool, fastest_ms: Option<u32>, election_ms: u64) -> Conditions {
        let (latency_ms, room) = (u64::from(disk.latency_ms), disk.room.unwrap_or_default());
        let is_outrun = fastest_ms.is_some_and(|ms| u64::from(ms) * limits::HANDOVER_FACTOR <= latency_ms);
        let all = [
            (is_fenced, Condition::Fenced),
            (room.snapshot_lacks_bytes > 0, Condition::SnapshotSpace),
            (room.is_behind && room.snapshot_lacks_bytes == 0, Condition::DiskBehind),
            (disk.is_full && !room.is_behind, Condition::DiskFull),
            (is_outrun && latency_ms >= limits::STALL_ELECTIONS * election_ms, Condition::DiskStalled),
            (latency_ms >= limits::request_timeout_ms(election_ms), Condition::DiskHung),
            (disk.slow_ms > 0, Condition::DiskSlow),
        ];
        Conditions::default().with(all.into_iter().filter(|(holds, _)| *holds).map(|(_, it)| it))
    }

    /// See [`Row::is_unreliable`].
    pub fn is_unreliable(self) -> bool {
        self.any(|row| row.is_unreliable)
    }

    #[must_use]
    pub fn without(self, condition: Condition) -> Conditions {
        Conditions(self.0 & !(1 << condition as u8))
    }

    #[must_use]
    pub fn with(self, more: impl IntoIterator<Item = Condition>) -> Conditions {
        Conditions(more.into_iter().fold(self.0, |bits, condition| bits | 1 << condition as u8))
    }

    pub fn contains(self, condition: Condition) -> bool {
        self.0 >> condition as u8 & 1 == 1
    }

    pub fn iter(self) -> impl Iterator<Item = Condition> {
        let mut bits = self.0;
        std::iter::from_fn(move || {
            let first = Condition::ALL.get(bits.trailing_zeros() as usize)?;
            bits &= bits - 1;
            Some(*first)
        })
    }

    /// Returns whether any condition has an effect.
    pub fn any(self, effect: impl Fn(&Row) -> bool) -> bool {
        self.iter().any(|condition| effect(condition.row()))
    }

    /// Returns an effect of the first condition that has it.
    pub fn first<T>(self, effect: impl Fn(&Row) -> Option<T>) -> Option<T> {
        self.iter().find_map(|condition| effect(condition.row()))
    }

    /// Returns whether the member has a leader and keeps up with it.
    pub fn is_current(self) -> bool {
        !self.contains(Condition::Electing) && !self.any(|row| row.is_stale)
    }

    /// Returns why a check of `/readyz` fails, if it does.
    pub fn failure_of(self, check: &str) -> Option<&'static str> {
        self.first(|row| {
            let (own, reason) = row.readyz?;
            // A member that serves no keys fails both reads.
            (own == check || row.withholds_keys && check.ends_with("_read")).then_some(reason)
        })
    }
}

impl Published {
    /// Returns whether this member must not serve keys, because it is fenced or another history may have superseded it.
    pub fn withholds_state(&self) -> bool {
        self.timeless_conditions().any(|row| row.withholds_keys)
    }

    /// Returns whether to serve clients without waiting to publish this member's attributes again, which a full disk
    /// may prevent.
    pub fn serves_unpublished(&self) -> bool {
        let has_served = self.members.iter().any(|it| it.id == self.member_id && !it.client_urls.is_empty());
        self.facts.has_rejoined_full && has_served
    }

    /// Returns the conditions for an effect that does not depend on the time.
    pub fn timeless_conditions(&self) -> Conditions {
        Conditions::of(self, 0)
    }
}

impl Condition {
    /// Returns `None` for a code of a newer release.
    pub fn of_code(code: &str) -> Option<Condition> {
        Condition::ALL.iter().copied().find(|condition| condition.code() == code)
    }

    /// Returns the conditions that the errors of a `Status` response stand for.
    pub fn of_errors(errors: &[String]) -> Conditions {
        // Conditions that share an error are listed from the more severe to the less, and only the latter is certain.
        let find = |error: &String| Condition::ALL.iter().copied().rfind(|it| it.row().error == Some(error));
        Conditions::default().with(errors.iter().filter_map(find))
    }

    pub(crate) fn of_alarm(alarm: i32) -> Condition {
        match AlarmType::try_from(alarm) {
            Ok(AlarmType::Nospace) => Condition::NoSpaceAlarm,
            Ok(AlarmType::Corrupt) => Condition::CorruptAlarm,
            _ => Condition::UnknownAlarm,
        }
    }
}

/// One occurrence of a condition. It describes itself, so that an older release can show a condition of a newer one.
#[derive(Clone, Eq, PartialEq, prost::Message)]
#[non_exhaustive]
pub struct Finding {
    #[prost(string, tag = "1")]
    pub code: String,
    #[prost(enumeration = "Severity", tag = "2")]
    pub severity: i32,
    /// See [`Row::degrades`].
    #[prost(bool, tag = "3")]
    pub degrades: bool,
    /// What is wrong and what to do. Any client can read it. In a report, it is empty unless the scope is the member.
    #[prost(string, tag = "4")]
    pub text: String,
}

impl Finding {
    pub fn new(condition: Condition, text: String) -> Finding {
        let row = condition.row();
        Finding { code: condition.code().to_owned(), severity: row.severity.into(), degrades: row.degrades, text }
    }

    /// Uses the table's words, for a member's report.
    pub fn own(condition: Condition) -> Finding {
        let row = condition.row();
        Finding::new(condition, if row.scope == Scope::Member { row.text() } else { String::new() })
    }

    /// Uses the table's words, for the status.
    pub(crate) fn about(condition: Condition, name: &str, id: u64) -> Finding {
        Finding::new(condition, condition.row().text().replace("MEMBER_ID", &format!("{id:x}")).replace("NAME", name))
    }

    pub(crate) fn between(condition: Condition, names: &[String; 2]) -> Finding {
        Finding::new(condition, condition.row().text().replace("PAIR", &names.join(" and ")))
    }

    pub fn condition(&self) -> Option<Condition> {
        Condition::of_code(&self.code)
    }
}
