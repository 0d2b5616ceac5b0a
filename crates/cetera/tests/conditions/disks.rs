//! Provokes the conditions of slow, hung, full and failed disks.

use std::time::{Duration, Instant};

use cetera_node::conditions::Condition as C;
use cetera_testbed::Member;
use cetera_testbed::wait::until;

use super::{Trial, prepare, set_faults, start};
use crate::ctl::Ctl as _;
use crate::volumes::await_finding;

const HANG: &str = "sync_delay_us 3600000000";
const RECOVER: &str = "sync_delay_us 0\nsync_error 0\nwrite_error 0\nno_free_space 0";

/// An idle member would take longer to notice a fault.
fn write_until_affected(member: &Member) {
    let mut client = member.client();
    client.timeout = Duration::from_secs(1);
    until("a write to fail", || client.put("key", "value").is_err());
}

pub(super) fn the_only_disk_fails(trial: &mut Trial) {
    let cluster = start(1, &[]);
    let member = &cluster[0];
    set_faults(member, "sync_delay_us 200000");
    let (client, started) = (member.client(), Instant::now());
    while started.elapsed() < Duration::from_secs(1) {
        client.put("key", "value").expect("a slow disk accepts writes");
    }
    trial.shows(member, &[C::DiskSlow]);
    set_faults(member, HANG);
    write_until_affected(member);
    trial.shows(member, &[C::DiskHung, C::NoQuorum]);
    set_faults(member, RECOVER);
    trial.clears(member, &[C::DiskSlow, C::DiskHung, C::NoQuorum]);

    // A failed write to the revision log would stop the member, so this one gets log entries but no keys.
    let cluster = start(1, &[]);
    let member = &cluster[0];
    let append_until_affected = || until("an entry to fail", || member.ctl(&["alarm", "list"]).is_err());
    set_faults(member, "no_free_space 1\nsync_error 28");
    append_until_affected();
    trial.shows(member, &[C::LogFull, C::NoQuorum]);
    set_faults(member, RECOVER);
    trial.clears(member, &[C::LogFull, C::NoQuorum]);

    set_faults(member, "sync_error 5");
    append_until_affected();
    trial.shows(member, &[C::LogFailed, C::NoQuorum]);
    set_faults(member, RECOVER);
    trial.clears(member.start(), &[C::LogFailed, C::NoQuorum]);
}

pub(super) fn one_of_three_disks_fails(trial: &mut Trial) {
    let cluster = start(3, &[]);
    let member = &cluster[(cluster.leader() + 1) % 3];
    trial.clears(member, &[C::Unsettled]);
    set_faults(member, "no_free_space 1");
    trial.shows(member, &[C::DiskFullAlone]);
    set_faults(member, RECOVER);
    trial.clears(member, &[C::DiskFullAlone]);

    set_faults(member, HANG);
    let status = trial.shows(member, &[C::DiskStalled]).status;
    assert_eq!(status["failures_tolerated"], 0, "{status}");
    set_faults(member, RECOVER);
    trial.clears(member, &[C::DiskStalled]);
}

pub(super) fn a_member_has_no_room_to_follow(trial: &mut Trial) {
    let mut cluster = prepare(3, &[]);
    for member in cluster.iter_mut() {
        member.launch.set_env("CETERA_TEST_CATCH_UP_ENTRIES", 1);
        member.launch.set_env("CETERA_TEST_CHECKPOINT_BYTES", 200_000);
    }
    let at = cluster.start_all().settle();
    let (leader, member) = (&cluster[at], &cluster[(at + 1) % 3]);
    let write = |count| (0..count).for_each(|_| _ = cluster.despite_elections(|it| it.put("key", &"x".repeat(10_000))));
    set_faults(member, "no_free_space 1");
    await_finding(leader, "disk_full_alone");
    write(2);
    trial.shows(member, &[C::DiskBehind]);

    member.kill();
    await_finding(leader, "member_down");
    write(100);
    trial.shows(member.start(), &[C::SnapshotSpace]);
    set_faults(member, RECOVER);
    trial.clears(member, &[C::DiskBehind, C::SnapshotSpace]);
}
