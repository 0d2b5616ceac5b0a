//! Provokes the conditions of lost, corrupt and foreign data.

use std::fs::{self, File};
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};

use cetera_node::conditions::Condition as C;
use cetera_proto::etcdserverpb::{AlarmRequest, AlarmType, RangeRequest};
use cetera_testbed::etcd::etcd_cluster;
use cetera_testbed::shell::succeed;
use cetera_testbed::wait::eventually;
use cetera_testbed::{Cluster, Member};

use super::{Trial, restore, save, start};
use crate::ctl::Ctl as _;
use crate::programs::CETERA;
use crate::programs::Implementation::Cetera;

const VICTIM: &str = "the value to damage";

pub(super) fn write_victim(cluster: &Cluster) {
    cluster.despite_elections(|client| client.put("victim", VICTIM));
    // Recent values are read from memory.
    (0..10).for_each(|_| _ = cluster.despite_elections(|client| client.put("filler", &"x".repeat(20_000))));
    cluster.settle();
}

/// Changes the stored value of [`VICTIM`] in place, and makes the member read it.
pub(super) fn damage(member: &Member) {
    let list = |dir: &Path, prefix: &str| -> Vec<PathBuf> {
        let entries = fs::read_dir(dir).expect("a directory").flatten();
        entries.filter(|it| it.file_name().to_string_lossy().starts_with(prefix)).map(|it| it.path()).collect()
    };
    let find = |path: PathBuf| {
        Some((fs::read(&path).ok()?.windows(VICTIM.len()).position(|it| it == VICTIM.as_bytes())?, path))
    };
    let logs = list(&member.data_dir().join("member"), "log");
    let (offset, path) = logs.iter().flat_map(|log| list(log, "segment-")).find_map(find).expect("the value is stored");
    let file = File::options().write(true).open(path).expect("open the segment");
    file.write_all_at(b"?", offset as u64).expect("write the segment");
    let read = RangeRequest { key: "victim".into(), serializable: true, ..RangeRequest::default() };
    member.client().call::<()>("KV/Range", &read).expect_err("the value is corrupt");
}

pub(super) fn a_sole_member_loses_data(trial: &mut Trial) {
    let cluster = start(1, &[]);
    let (member, client) = (&cluster[0], cluster[0].client());
    write_victim(&cluster);
    for (alarm, condition) in [(AlarmType::Corrupt as i32, C::CorruptAlarm), (99, C::UnknownAlarm)] {
        let activate = AlarmRequest { action: 1, member_id: cluster.id(0), alarm };
        client.call::<()>("Maintenance/Alarm", &activate).expect("raise the alarm");
        trial.shows(member, &[condition]);
        member.ok(&["alarm", "disarm"]);
        trial.clears(member, &[condition]);
    }

    // The member may create a file during the deletion.
    eventually("the deletion", || fs::remove_dir_all(member.data_dir()));
    trial.shows(member, &[C::DirectoryLost]);
    let row = C::DirectoryLost.row();
    assert!(row.health.is_some() && row.is_not_serving && row.error.is_some());
    client.put("key", "lost").expect_err("the write would not survive a restart");
    let snapshot = save(member);
    restore(member, &snapshot);
    trial.clears(member, &[C::DirectoryLost]);

    damage(member);
    trial.shows(member, &[C::Corrupt]);
    restore(member, &snapshot);
    trial.clears(member, &[C::Corrupt]);
    assert_eq!(member.value("victim"), VICTIM);
}

pub(super) fn one_member_has_other_data(trial: &mut Trial) {
    let cluster = start(3, &[]);
    let (member, snapshot) = (&cluster[0], save(&cluster[0]));
    restore(member, &snapshot);
    trial.shows(member, &[C::Isolated, C::HistoryConflict]);
    trial.shows(&cluster[1], &[C::HistoryConflict]);
    cluster[1..].iter().for_each(|other| restore(other, &snapshot));
    trial.clears(member, &[C::Isolated, C::HistoryConflict]);
}

pub(super) fn one_member_is_restored_with_default_flags(trial: &mut Trial) {
    let cluster = start(3, &[]);
    let (member, snapshot) = (&cluster[0], save(&cluster[0]));
    member.wipe();
    succeed(Cetera.restore(&snapshot).arg("--data-dir").arg(member.data_dir()));
    trial.shows(member.start(), &[C::ClusterConflict]);
    cluster[1].kill();
    trial.clears(member, &[C::ClusterConflict]);
}

pub(super) fn every_member_is_restored_with_default_flags(trial: &mut Trial) {
    let cluster = start(2, &[]);
    let snapshot = save(&cluster[0]);
    cluster.kill_all();
    for member in cluster.iter() {
        member.wipe();
        succeed(Cetera.restore(&snapshot).arg("--data-dir").arg(member.data_dir()));
        member.start();
    }
    cluster.iter().for_each(|member| _ = trial.shows(member, &[C::ClusterConflict]));
    cluster.iter().for_each(|member| restore(member, &snapshot));
    trial.clears(&cluster[0], &[C::ClusterConflict]);
}

pub(super) fn a_member_is_fenced_during_a_migration(trial: &mut Trial) {
    let mut cluster = etcd_cluster(3, &[]);
    cluster[0].restart_as(CETERA);
    let member = &cluster[0];
    trial.shows(member, &[C::Migrating]);
    member.stop();
    // A fence survives a restart as this file.
    let marker = member.data_dir().join("member/wrong-state.00000000");
    fs::write(&marker, "").expect("create the marker");
    trial.shows(member.start(), &[C::FencedMigrating]);
    member.stop();
    fs::remove_file(marker).expect("remove the marker");
    trial.clears(member.start(), &[C::FencedMigrating]);

    cluster[1..].iter_mut().for_each(|member| member.restart_as(CETERA));
    trial.clears(&cluster[0], &[]);
    cluster.despite_elections(|client| client.call::<()>("/ceterapb.Migration/Finalize", &()));
    trial.clears(&cluster[0], &[C::Migrating]);
}
