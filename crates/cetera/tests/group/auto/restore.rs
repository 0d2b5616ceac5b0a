//! Tests the start of a cluster that has lost every volume but has a backup.

use std::process::Command;

use cetera_testbed::shell::run;
use cetera_testbed::wait::until;

use super::replicas::REPLICA;
use super::{Site, await_page};
use crate::ctl::Ctl as _;
use crate::group::listing;
use crate::programs::CETERA;
use crate::programs::Implementation::Cetera;

fn revision(site: &Site) -> i64 {
    header(site, "revision")
}

fn header(site: &Site, field: &str) -> i64 {
    let response: serde_json::Value =
        serde_json::from_str(&site.hosts[0].ok(&["get", "key", "-w=json"])).expect("JSON");
    response["header"][field].as_i64().expect("a number")
}

#[test]
#[ignore = "slow: run ./scripts/test --long"]
fn the_backup_is_restored_only_when_every_member_opts_in() {
    let mut site = Site::new(3);
    let url = format!("file://{}/backup", site.hosts.dir.path().display());
    site.flags = vec![format!("--backup-url={url}"), "--backup-interval=50ms".to_owned()];
    let site = site.bootstrap();
    for round in 0..2 {
        let (before, term) = (revision(&site), header(&site, "raft_term"));
        let list = || run(Command::new(CETERA).args(["backup", "list", &url])).unwrap_or_default();
        until("the write to be archived", || list().contains(&format!(" to {before},")));
        (0..3).for_each(|at| site.hosts[at].wipe());
        site.start(1, &["--backup-auto-restore", &listing([&site.hosts[1]])]);
        site.hosts[1].await_log("may still have a quorum");
        let wal_dir = format!("--wal-dir={}/wal-{round}", site.hosts.dir.path().display());
        site.start(0, &["--backup-auto-restore", &wal_dir]);
        site.start(1, &["--backup-auto-restore"]);
        site.start(2, &[]);
        site.await_status(0, "restart the members with --backup-auto-restore");
        await_page(&site.hosts[0], "/readyz", "is waiting for m2");

        site.start(2, &["--backup-auto-restore"]);
        site.await_full_strength();
        assert!(revision(&site) >= before + 1_000_000_000);
        assert!(header(&site, "raft_term") > term);
        let error = site.hosts[1].ctl(&["get", "key", &format!("--rev={before}")]).expect_err("compacted");
        assert!(error.contains("has been compacted"), "{error}");
        site.hosts[0].ok(&["put", "key", "kept"]);
    }
}

#[test]
#[ignore = "slow: run ./scripts/test --long"]
fn a_cluster_that_is_lost_before_its_first_base_is_restored_only_from_its_own_origin() {
    let site = Site::with_backup(1);
    let (member, dir) = (&site.hosts[0], site.hosts.dir.path());
    let earlier = dir.join("earlier.db");
    member.ok(&["snapshot", "save", &earlier.to_string_lossy()]);
    site.put_and_restore(0, "archived");
    // Leaves the archive as if the cluster had written only the record of its timeline.
    let lose = |timeline: u32| {
        await_page(member.await_ready(), "/metrics", &format!("cetera_backup_timeline {timeline}"));
        await_page(member, "/metrics", "cetera_backup_restorable 1");
        member.wipe();
        std::fs::remove_dir_all(dir.join(format!("backup/{timeline:08}"))).expect("the timeline has objects");
    };
    member.wipe();
    let mut before = 0;
    for timeline in 2..=3 {
        site.start(0, &["--backup-auto-restore"]);
        site.assert_value(0, "latest", "archived");
        assert!(revision(&site) >= before + 1_000_000_000);
        before = revision(&site);
        lose(timeline);
    }

    // An operator went back to an earlier state, so the end of the first timeline is not wanted.
    let identity = ["--name=m0", "--initial-advertise-peer-urls", &member.peer_url(), &listing([member])];
    run(Cetera.restore(&earlier).args(identity).arg("--data-dir").arg(member.data_dir())).expect("restored");
    site.start(0, &[]);
    lose(4);
    site.start(0, &["--backup-auto-restore"]);
    member.await_log("timeline 4 is newer, but it has no base, and may not have begun at the end of timeline 1");
    await_page(member, "/readyz", "cannot restore the backup");

    member.wipe();
    let seed = format!("--restore-url=file://{}/backup", dir.display());
    site.start(0, &[&seed, &format!("--backup-url=file://{}/other", dir.display())]);
    member.await_log("timeline 4 is newer, but it has no base yet");
    member.await_log("restore manually with `cetera backup restore`");
}

#[test]
fn an_unreadable_backup_prevents_a_bootstrap() {
    let site = Site::new(1);
    let path = site.hosts.dir.path().join("backup");
    std::fs::create_dir_all(path.join("timelines")).expect("the directory is writable");
    std::fs::write(path.join("timelines/00000001.json"), "damaged").expect("the directory is writable");
    site.start(0, &[&format!("--backup-url=file://{}", path.display()), "--backup-auto-restore"]);
    await_page(&site.hosts[0], "/readyz", "cannot restore the backup");
    site.hosts[0].await_log("00000001.json");
}

#[test]
fn the_backup_of_a_cluster_that_is_still_writing_is_not_restored() {
    let mut site = Site::new(1);
    site.flags = vec![
        format!("--backup-url=file://{}/backup", site.hosts.dir.path().display()),
        "--backup-interval=50ms".to_owned(),
    ];
    let site = site.bootstrap();
    await_page(&site.hosts[0], "/metrics", "cetera_backup_restorable 1");
    site.start(1, &[&listing([&site.hosts[1]]), "--backup-auto-restore", "--backup-interval=2s"]);
    until("the restore to be refused", || {
        site.hosts[0].ok(&["put", "key", "kept"]);
        site.hosts[1].log().contains("a running cluster still writes to it")
    });
}

#[test]
#[ignore = "slow: run ./scripts/test --long"]
fn the_term_rises_with_every_recovery() {
    let mut site = Site::with_backup(1);
    let (file, mut term) = (site.hosts.dir.path().join("first.db"), header(&site, "raft_term"));
    site.hosts[0].ok(&["snapshot", "save", &file.to_string_lossy()]);
    // After the first restore, only the archive knows the term.
    for forces in [false, true, false] {
        if !forces {
            let member = &site.hosts[0];
            member.wipe();
            let identity = ["--name=m0", "--initial-advertise-peer-urls", &member.peer_url(), &listing([member])];
            run(Cetera.restore(&file).args(identity).arg("--data-dir").arg(member.data_dir())).expect("restored");
        }
        site.start(0, if forces { &["--force-new-cluster"] } else { &[] });
        await_page(site.hosts[0].await_ready(), "/metrics", "cetera_backup_archiving 1");
        let before = std::mem::replace(&mut term, header(&site, "raft_term"));
        assert!(term > before + 500, "{before}, then {term}");
    }
    site.flags.clear();
    site.start(0, &["--force-new-cluster"]);
    site.hosts[0].await_ready();
    assert!(header(&site, "raft_term") > term + 500);
}

#[test]
#[ignore = "slow: run ./scripts/test --long"]
fn an_automatic_restore_waits_until_a_replica_proves_to_be_older() {
    let mut site = Site::with_backup(1).with_replica();
    site.hosts[REPLICA].kill();
    site.put_and_restore(0, "archived");
    site.hosts[0].wipe();
    site.start(0, &["--backup-auto-restore"]);
    site.await_status(0, "It is waiting for m3, which is unreachable");
    site.start(0, &[]);
    let flags = std::mem::take(&mut site.flags);
    site.start_replica(REPLICA, &["--read-replica"]);
    site.flags = flags;
    site.await_status(REPLICA, "restore the continuous backup");
    site.start(0, &["--backup-auto-restore"]);
    site.assert_value(0, "latest", "archived");
    site.await_status(REPLICA, "restored from a backup that has all data of m3");
}

#[test]
#[ignore = "slow: run ./scripts/test --long"]
fn an_automatic_restore_never_replaces_a_newer_replica() {
    let mut site = Site::with_backup(1).with_replica();
    site.put_and_restore(0, "archived");
    let flags = std::mem::take(&mut site.flags);
    site.start(0, &[]);
    site.start_replica(REPLICA, &["--read-replica"]);
    site.hosts[0].await_ready().ok(&["put", "latest", "replicated"]);
    site.assert_value(REPLICA, "latest", "replicated");
    site.hosts[REPLICA].stop();
    site.hosts[0].wipe();
    site.start(0, &[&flags[0], &flags[1], "--backup-auto-restore"]);
    site.await_status(0, "It is waiting for m3, which is unreachable");
    site.start_replica(REPLICA, &["--read-replica"]);
    site.await_status(0, "continue from m3");
    site.ask_to_force(REPLICA);
    site.assert_value(0, "latest", "replicated");
}

#[test]
#[ignore = "slow: run ./scripts/test --long"]
fn several_members_never_serve_the_term_of_an_old_snapshot() {
    let site = Site::with_backup(2);
    let (file, mut term) = (site.hosts.dir.path().join("first.db"), header(&site, "raft_term"));
    site.hosts[0].ok(&["snapshot", "save", &file.to_string_lossy()]);
    for timeline in 1..3 {
        let head = site.hosts.dir.path().join(format!("backup/{timeline:08}/head.json"));
        until("the term to be archived", || head.exists());
        for member in &site.hosts[..2] {
            member.wipe();
            let (url, list) = (member.peer_url(), listing(&site.hosts[..2]));
            let identity = ["--name", member.name(), "--initial-advertise-peer-urls", &url, &list];
            run(Cetera.restore(&file).args(identity).arg("--data-dir").arg(member.data_dir())).expect("restored");
        }
        (0..2).for_each(|at| site.start(at, &[]));
        site.hosts[0].await_ready();
        let before = std::mem::replace(&mut term, header(&site, "raft_term"));
        assert!(term > before + 500, "{before}, then {term}");
    }
}

#[test]
#[ignore = "slow: run ./scripts/test --long"]
fn an_archive_that_replaced_a_missing_one_is_not_restored_automatically() {
    let site = Site::with_backup(1);
    site.put_and_restore(0, "archived");
    site.hosts[0].wipe();
    let note = site.hosts.dir.path().join("backup/timelines/missing.txt");
    std::fs::write(&note, "missing").expect("write the note");
    let listed = Command::new(CETERA).args(["backup", "list", &site.url()]).output().expect("the binary runs");
    assert!(String::from_utf8_lossy(&listed.stderr).contains("in place of a missing one"), "{listed:?}");
    site.start(0, &["--backup-auto-restore"]);
    site.hosts[0].await_log("in place of a missing one");
    site.await_status(0, "cannot access the backup");
    std::fs::remove_file(note).expect("delete the note");
    site.start(0, &["--backup-auto-restore"]);
    site.assert_value(0, "latest", "archived");
}
