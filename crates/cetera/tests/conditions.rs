//! Provokes every condition, compares each signal with the table, applies the remedy and sees the condition clear.

#[cfg(feature = "backup")]
mod backup;
mod data;
mod disks;
mod links;
mod members;
mod reports;
mod resources;
mod signals;

use std::collections::BTreeSet;
use std::time::Duration;

use cetera_node::conditions::Condition;
use cetera_testbed::wait::eventually;
use cetera_testbed::{Cluster, Member};

use self::signals::Sample;
use crate::ctl::Ctl as _;
use crate::programs::Implementation::Cetera;

/// Defines a test for each scenario, which fails unless the scenario provokes and clears the listed conditions.
macro_rules! scenarios {
    ($($(#[$attribute:meta])* $module:ident::$name:ident: $($condition:ident),+;)*) => {
        const PROVOKED: &[Condition] = &[$($(Condition::$condition,)+)*];
        $(
            $(#[$attribute])*
            #[test]
            #[ignore = "slow: run ./scripts/test --long"]
            fn $name() {
                let mut trial = Trial::default();
                $module::$name(&mut trial);
                assert_eq!(trial.active, BTreeSet::new(), "these conditions were not cleared");
                assert_eq!(trial.cleared, BTreeSet::from([$(Condition::$condition),+]));
            }
        )*
    };
}

scenarios! {
    #[cfg(feature = "backup")]
    backup::an_archive_is_misused: AutoRestoreBlocked, BackupFailing, Outdated, BackupForeign, EndpointsDisagree;
    #[cfg(feature = "backup")]
    backup::a_copy_shares_the_archive: BackupAmbiguous;
    #[cfg(feature = "backup")]
    backup::a_leader_lacks_flags: FlagsDiffer, BackupStopped, CompactionStopped;
    #[cfg(feature = "backup")]
    backup::the_volume_is_mounted_late: BackupMissing;
    #[cfg(feature = "backup")]
    backup::a_wiped_member_starts_before_the_volume: BackupUnrestored;
    data::a_sole_member_loses_data: DirectoryLost, Corrupt, CorruptAlarm, UnknownAlarm;
    data::one_member_has_other_data: Isolated, HistoryConflict;
    data::one_member_is_restored_with_default_flags: ClusterConflict;
    data::every_member_is_restored_with_default_flags: ClusterConflict;
    data::a_member_is_fenced_during_a_migration: Migrating, FencedMigrating;
    disks::the_only_disk_fails: DiskSlow, DiskHung, NoQuorum, LogFull, LogFailed;
    disks::one_of_three_disks_fails: DiskFullAlone, DiskStalled;
    disks::a_member_has_no_room_to_follow: DiskBehind, SnapshotSpace;
    links::a_link_fails: MemberUnchecked, LinkDown, CutOff, Unsettled, LinkStalled, Stale, MemberBehind, Fenced;
    members::five_members_fit_one_screen_and_lose_their_quorum: MemberDown, NoLeader, NoQuorum;
    members::a_leader_exits: Electing;
    members::a_cluster_grows: Replica, ReplicaDown, MemberJoining, Learner;
    resources::space_runs_out: Compression, RestoreSpace, DiskFull, QuotaFilling, Growth, QuotaFull, NoSpaceAlarm;
    resources::files_and_limits_need_attention: LimitRejecting, CertificateExpired, CertificateExpiring, FileUnusable;
    resources::the_trace_collector_starts_late: TracingFailing;
}

#[test]
fn every_condition_has_a_scenario() {
    for condition in Condition::ALL {
        let is_reported = reports::CASES.iter().any(|(it, _)| it == condition);
        assert!(PROVOKED.contains(condition) != is_reported, "list {condition:?} in `scenarios!`, or else in `CASES`");
    }
}

const AUTO: &str = "--initial-cluster-state=auto";

/// Records the conditions that a scenario has seen.
#[derive(Default)]
struct Trial {
    active: BTreeSet<Condition>,
    cleared: BTreeSet<Condition>,
}

impl Trial {
    /// Waits until a member shows `conditions`, and all of its signals agree with the table.
    #[track_caller]
    fn shows(&mut self, member: &Member, conditions: &[Condition]) -> Sample {
        self.active.extend(conditions);
        await_agreement(member, &format!("{conditions:?}"), |sample| conditions.iter().all(|it| sample.has(*it)))
    }

    /// Waits until a member shows none of `conditions`, the cluster is healthy, and all signals agree with the table.
    #[track_caller]
    fn clears(&mut self, member: &Member, conditions: &[Condition]) -> Sample {
        self.cleared.extend(conditions.iter().filter(|it| self.active.remove(it)));
        await_agreement(member, &format!("health without {conditions:?}"), |sample| {
            sample.status["healthy"] == true && !conditions.iter().any(|it| sample.mentions(*it))
        })
    }
}

/// The signals cannot be read at one instant, so a comparison is repeated while the member's state changes.
#[track_caller]
fn await_agreement(member: &Member, goal: &str, is_reached: impl Fn(&Sample) -> bool) -> Sample {
    eventually(&format!("{goal} on {}", member.name()), || {
        let outcome = Sample::take(member).and_then(|sample| {
            let compared = if is_reached(&sample) { sample.compare(member) } else { Err("not reached".to_owned()) };
            compared.map_err(|error| format!("{error}; {sample}")).map(|()| sample)
        });
        // A member caches its status for this long.
        outcome.inspect_err(|_| std::thread::sleep(Duration::from_millis(500)))
    })
}

/// Prepares members that obey [`set_faults`], and have small files.
fn prepare(size: usize, flags: &[&str]) -> Cluster {
    let mut cluster = Cluster::new(env!("CARGO_BIN_EXE_cetera-faults"), size, flags);
    for member in cluster.iter_mut() {
        let file = member.data_dir().with_extension("faults");
        member.launch.set_env("CETERA_TEST_FAULTS", file.display());
        member.launch.set_env("CETERA_TEST_WAL_SEGMENT_BYTES", 65_536);
        member.launch.set_env("CETERA_TEST_LOG_SEGMENT_BYTES", 65_536);
    }
    cluster
}

fn start(size: usize, flags: &[&str]) -> Cluster {
    let cluster = prepare(size, flags);
    cluster.start_all().settle();
    cluster
}

fn set_faults(member: &Member, text: &str) {
    std::fs::write(member.data_dir().with_extension("faults"), text).expect("write the faults");
}

/// Saves a snapshot beside the member's data directory, and returns its path.
fn save(member: &Member) -> String {
    let path = member.data_dir().with_extension("db").display().to_string();
    member.ok(&["snapshot", "save", &path]);
    path
}

/// Restarts a member on the data of a snapshot.
fn restore(member: &Member, snapshot: &str) {
    member.kill();
    if member.data_dir().exists() {
        member.wipe();
    }
    member.restore(&mut Cetera.restore(snapshot));
    member.start();
}
