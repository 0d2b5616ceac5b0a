//! Tests volumes that are reverted, arrive late, disappear or come back.

use std::fs;
#[cfg(target_os = "linux")]
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use cetera_testbed::cluster::settle;
use cetera_testbed::shell::succeed;
use cetera_testbed::wait::{eventually, retry, until};
use cetera_testbed::{Cluster, Member};

use super::changes::with_auth;
use super::{Site, await_page};
use crate::ctl::{Ctl as _, ctl};
use crate::group::listing;
use crate::programs::CETERA;
use crate::programs::Implementation::Cetera;

impl Site {
    /// Kills a member, and returns a copy of its data directory.
    pub(super) fn snapshot_volume(&self, at: usize) -> PathBuf {
        self.hosts[at].kill();
        let copy = tempfile::tempdir_in(self.hosts.dir.path()).expect("a directory").keep().join("volume");
        succeed(Command::new("cp").arg("-a").arg(self.hosts[at].data_dir()).arg(&copy));
        copy
    }

    /// Kills a member, and replaces its data directory.
    pub(super) fn mount(&self, at: usize, volume: &Path) {
        self.hosts[at].wipe();
        fs::rename(volume, self.hosts[at].data_dir()).expect("the volume exists");
    }

    pub(super) fn ask_to_force(&self, at: usize) {
        fs::write(self.hosts[at].data_dir().join("force-new-cluster"), "").expect("the directory is writable");
    }

    #[track_caller]
    pub(super) fn assert_value(&self, at: usize, key: &str, value: &str) {
        assert_eq!(self.hosts[at].await_ready().value(key), value);
    }

    /// Waits until a member refuses to serve its data, and checks that this process has not served it before.
    #[track_caller]
    pub(super) fn await_refusal(&self, at: usize, reason: &str) {
        self.hosts[at].await_log(reason);
        await_page(&self.hosts[at], "/health", "CLUSTER HISTORY CONFLICT");
        self.hosts[at].ctl(&["get", "key", "--consistency=s"]).expect_err("the data is outdated");
        assert!(!self.hosts[at].log().contains("ready to serve client requests"));
    }
}

/// Pointing a link elsewhere has the same effect on the path as a mount.
#[cfg(target_os = "linux")]
#[test]
fn a_member_restarts_on_a_volume_that_is_mounted_over_it() {
    let site = Site::new(1).bootstrap();
    let (volume, data) = (site.snapshot_volume(0), site.hosts[0].data_dir().to_owned());
    let root_disk = site.hosts.dir.path().join("root-disk");
    site.hosts[0].wipe();
    fs::create_dir(&root_disk).expect("a directory");
    symlink(&root_disk, &data).expect("a link");
    site.start(0, &[]);
    site.hosts[0].await_ready().ok(&["put", "key", "early"]);
    symlink(&volume, data.with_extension("new")).expect("a link");
    fs::rename(data.with_extension("new"), &data).expect("the link is replaced");
    site.hosts[0].await_log("restarting on that volume");
    site.await_full_strength();
}

#[test]
fn a_sole_member_whose_directory_is_deleted_rejects_writes_and_keeps_the_last_copy() {
    let site = Site::new(1).bootstrap();
    fs::remove_dir_all(site.hosts[0].data_dir()).expect("the data directory exists");
    assert_eq!(site.await_status(0, "snapshot save"), Some(1));
    await_page(&site.hosts[0], "/readyz", "DATA DIRECTORY LOST");
    await_page(&site.hosts[0], "/livez", "200 OK");
    site.hosts[0].ctl(&["put", "key", "lost"]).expect_err("the write would not survive a restart");
    let file = site.hosts.dir.path().join("last.db");
    site.hosts[0].ok(&["snapshot", "save", &file.to_string_lossy()]);
    assert!(fs::read(file).expect("a snapshot").windows(4).any(|bytes| bytes == b"kept"));
}

/// The first write needs a new file in the store, as does every write that fills a segment.
#[test]
fn a_member_keeps_running_if_a_write_needs_a_new_file_in_its_deleted_directory() {
    let site = Site::new(1);
    site.start_all();
    let member = site.hosts[0].await_ready();
    let client = member.client();
    // A file that the member creates meanwhile fails the removal.
    until("the directory is deleted", || fs::remove_dir_all(member.data_dir()).is_ok());
    // The member accepts writes until it notices the loss.
    let is_acknowledged = client.put("key", "kept").is_ok();
    await_page(member, "/readyz", "DATA DIRECTORY LOST");
    let file = site.hosts.dir.path().join("last.db");
    member.ok(&["snapshot", "save", &file.to_string_lossy()]);
    assert!(!is_acknowledged || fs::read(file).expect("a snapshot").windows(4).any(|bytes| bytes == b"kept"));
}

#[test]
#[ignore = "slow: run ./scripts/test --long"]
fn root_saves_the_last_copy_with_its_password_after_every_directory_is_deleted() {
    for is_signed in [false, true] {
        let mut site = with_auth(Site::new(3));
        if is_signed {
            let key = site.hosts.dir.path().join("key");
            fs::write(&key, "s".repeat(32)).expect("the directory is writable");
            site.flags.push(format!("--auth-token=jwt,sign-method=HS256,priv-key={}", key.display()));
        }
        let site = site.bootstrap();
        site.hosts[0].ok(&["user", "add", "reader:secret"]);
        settle(&site.hosts[..3]);
        // While the others have a quorum, a member that notices its loss replaces itself.
        let members = &site.hosts[..3];
        members.iter().for_each(Member::pause);
        members.iter().for_each(|member| fs::remove_dir_all(member.data_dir()).expect("the data directory exists"));
        members.iter().for_each(Member::resume);
        members.iter().for_each(|member| await_page(member, "/readyz", "DATA DIRECTORY LOST"));

        let file = site.hosts.dir.path().join("last.db").to_string_lossy().into_owned();
        let save = |user| ctl(members[0].address(), &["snapshot", "save", &file, "--user", user]);
        let read = |member: &Member| member.ctl(&["get", "key", "--consistency=s"]);
        for member in members {
            retry(&["no leader"], || read(member));
        }
        let refusal = save("root:wrong").expect_err("the password is wrong");
        assert!(refusal.contains("only the password from before"), "{refusal}");
        save("reader:secret").expect_err("the user lacks the root role");
        assert!(!Path::new(&file).exists());
        for member in members {
            member.ok(&["snapshot", "save", &file]);
            let mut restored = Cluster::new(CETERA, 1, &[]);
            restored.set_user("root", "secret");
            restored[0].restore(&mut Cetera.restore(&file));
            assert_eq!(restored.start_all()[0].await_ready().value("key"), "kept");
            fs::remove_file(&file).expect("the snapshot exists");
        }
    }
}

#[test]
#[ignore = "slow: run ./scripts/test --long"]
fn a_member_without_its_directory_logs_in_root_only_while_the_others_lack_a_quorum() {
    let mut cluster = Cluster::start(CETERA, 3, &[]);
    let leader = cluster.settle();
    for command in [&["user", "add", "root:old"][..], &["auth", "enable"]] {
        cluster[leader].ok(command);
    }
    cluster.set_user("root", "old");
    cluster.settle();
    let lost = &cluster[(leader + 1) % 3];
    eventually("the deletion", || fs::remove_dir_all(lost.data_dir()));
    await_page(lost, "/readyz", "DATA DIRECTORY LOST");
    let read = |endpoints: &str| ctl(endpoints, &["get", "key", "--consistency=s", "--user=root:old"]);
    for _ in 0..10 {
        let refusal = read(lost.address()).expect_err("the others have a quorum");
        assert!(refusal.contains("no leader"), "{refusal}");
        let endpoints = format!("{},{}", lost.address(), cluster[leader].address());
        ctl(&endpoints, &["put", "key", "kept", "--user=root:old"]).expect("the other endpoint logs the user in");
    }
    cluster[leader].kill();
    retry(&["no leader"], || read(lost.address()));
}

#[test]
#[ignore = "slow: run ./scripts/test --long"]
fn writes_fail_over_from_a_member_that_has_lost_its_directory() {
    let cluster = Cluster::start(CETERA, 3, &[]);
    let leader = cluster.settle();
    let lost = &cluster[(leader + 1) % 3];
    eventually("the deletion", || fs::remove_dir_all(lost.data_dir()));
    await_page(lost, "/readyz", "DATA DIRECTORY LOST");
    let refusal = lost.ctl(&["put", "key", "lost"]).expect_err("the member cannot store the write");
    assert!(refusal.contains("unhealthy cluster"), "{refusal}");
    let endpoints = format!("{},{}", lost.address(), cluster[leader].address());
    for _ in 0..10 {
        ctl(&endpoints, &["put", "key", "kept"]).expect("the other endpoint accepts the write");
    }
}

#[test]
#[ignore = "slow: run ./scripts/test --long"]
fn a_member_whose_directory_is_deleted_or_reverted_is_replaced() {
    let site = Site::new(3).bootstrap();
    let began = Instant::now();
    fs::remove_dir_all(site.hosts[0].data_dir()).expect("the data directory exists");
    site.hosts[0].await_log("replacing it");
    assert!(began.elapsed() >= Duration::from_secs(3), "the others need time to notice a loss of their own");
    site.await_full_strength();

    let old = site.snapshot_volume(1);
    site.start(1, &[]);
    site.await_full_strength();
    ctl(&site.endpoints(), &["move-leader", &site.id(0, 0)]).expect("a transfer");
    site.hosts.settle();
    site.hosts[1].ok(&["put", "later", "kept"]);
    site.mount(1, &old);
    site.start(1, &[]);
    site.hosts[1].await_log("replacing it");
    site.await_full_strength();
    site.assert_value(1, "later", "kept");
    assert_eq!(site.set_aside(1).len(), 1);
}

#[test]
#[ignore = "slow: run ./scripts/test --long"]
fn a_reverted_majority_does_not_outvote_the_current_member() {
    let site = Site::new(3).bootstrap();
    let old = [0, 1].map(|at| site.snapshot_volume(at));
    (0..2).for_each(|at| site.start(at, &[]));
    site.hosts[2].await_ready().ok(&["put", "later", "kept"]);
    site.hosts[2].ok(&["put", "last", "commits the previous write on disk"]);
    (0..2).for_each(|at| site.mount(at, &old[at]));
    // The current member would be the last to campaign.
    site.start(2, &["--election-timeout=3000", "--initial-election-tick-advance=false"]);
    site.hosts[2].await_log("serving peer traffic");
    (0..2).for_each(|at| site.start(at, &[]));
    site.assert_value(0, "later", "kept");
}

#[test]
#[ignore = "slow: run ./scripts/test --long"]
fn the_first_member_does_not_serve_a_copy_from_before_the_cluster_grew() {
    let mut site = Site::new(1).bootstrap();
    let (old, alone) = (site.snapshot_volume(0), listing([&site.hosts[0]]));
    site.size = 3;
    site.start_all();
    site.await_full_strength();
    site.hosts[0].ok(&["put", "later", "kept"]);
    site.mount(0, &old);
    site.start(0, &[&alone]);
    site.hosts[0].await_log("replacing it");
    site.assert_value(0, "later", "kept");
    let log = site.hosts[0].log();
    assert!(log.find("replacing it") < log.find("ready to serve client requests"), "{log}");
}

#[test]
#[ignore = "slow: run ./scripts/test --long"]
fn dropped_members_stay_down_until_one_of_them_is_forced() {
    let site = Site::new(3).bootstrap();
    site.hosts[1..].iter().for_each(Member::kill);
    site.ask_to_force(0);
    site.hosts[0].await_log("forcing restart member");
    site.hosts[0].await_ready().ok(&["put", "key", "mistake"]);
    for at in [1, 2] {
        site.start(at, &[]);
        site.hosts[at].await_log("another member continues with force-new-cluster");
    }
    site.hosts[0].kill();
    [1, 2].into_iter().for_each(|at| site.start(at, &[]));
    [1, 2].into_iter().for_each(|at| site.await_refusal(at, "has been superseded"));
    assert_eq!(site.await_status(1, "members have outdated data"), Some(1));

    // The operator changes their mind, and runs the command on both hosts.
    [1, 2].into_iter().for_each(|at| site.ask_to_force(at));
    let is_forced = |at: usize| site.hosts[at].log().contains("forcing restart member");
    until("a member to be forced", || is_forced(1) || is_forced(2));
    let (forced, other) = if is_forced(1) { (1, 2) } else { (2, 1) };
    site.hosts[other].await_log("ignoring the file force-new-cluster");
    site.assert_value(forced, "key", "kept");
}

/// The newer data differs only in a user, so all members have the same revision.
#[test]
#[ignore = "slow: run ./scripts/test --long"]
fn the_newest_copy_is_recommended_and_outlives_a_forced_recovery() {
    let site = with_auth(Site::new(3)).bootstrap();
    settle(&site.hosts[..3]);
    site.hosts[2].stop();
    let newer = &site.hosts[..2];
    settle(newer);
    newer[0].ok(&["user", "add", "latest:secret"]);
    settle(newer);
    for member in newer {
        eventually("the deletion", || fs::remove_dir_all(member.data_dir()));
    }
    newer.iter().for_each(|member| await_page(member, "/readyz", "DATA DIRECTORY LOST"));
    site.start(2, &[]);
    assert_eq!(site.await_status(2, "because it has the newest reachable data"), Some(1));

    site.ask_to_force(2);
    newer[0].await_log("this member keeps running");
    site.await_status(2, "its open files may be the last copy of this data");
    let file = site.hosts.dir.path().join("last.db").to_string_lossy().into_owned();
    retry(&["no leader"], || newer[0].ctl(&["snapshot", "save", &file]));
    let mut restored = Cluster::new(CETERA, 1, &[]);
    restored.set_user("root", "secret");
    restored[0].restore(&mut Cetera.restore(&file));
    assert!(restored.start_all()[0].await_ready().ok(&["user", "list"]).contains("latest"));
}

#[test]
#[ignore = "slow: run ./scripts/test --long"]
fn a_surviving_wal_is_set_aside_only_when_the_member_is_admitted() {
    let mut site = Site::new(3);
    site.flags = vec!["--wal-dir={}.wal".to_owned()];
    let site = site.bootstrap();
    let aside = site.hosts[0].data_dir().with_extension("wal").join("removed-orphan-wal");
    site.hosts[1].kill();
    site.hosts[0].wipe();
    site.start(0, &[]);
    await_page(&site.hosts[0], "/readyz", "has data but no quorum");
    assert!(!aside.exists(), "the data volume may only be late");
    site.start(1, &[]);
    site.await_full_strength();
    assert!(aside.join("owner").exists());
}

#[test]
fn no_empty_cluster_starts_inside_or_above_another_store() {
    let site = Site::new(1).bootstrap();
    site.hosts[0].kill();
    let (member, store) = (&site.hosts[0], site.hosts[0].data_dir().to_owned());
    for dir in [&store.join("data"), store.parent().expect("a parent")] {
        let flags = [&*listing([member]), &format!("--data-dir={}", dir.display())];
        let (status, log) = member.start_with(&[flags[0], flags[1], "--initial-cluster-state=new"]).await_exit();
        assert!(status.code() == Some(1) && log.contains("is another data directory"), "{log}");
        member.start_with(&flags);
        await_page(member, "/readyz", "contains another one or lies in one");
    }
    site.start(0, &[]);
    site.assert_value(0, "key", "kept");
}
