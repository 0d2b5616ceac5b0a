//! Tests that the archive stops superseded data, and that "restorable" means a restore without options.

use std::process::Command;

use cetera_testbed::Member;
use cetera_testbed::shell::run;
use cetera_testbed::wait::until;

use super::{Site, await_page};
use crate::ctl::Ctl as _;
use crate::group::listing;
use crate::programs::CETERA;
use crate::programs::Implementation::Cetera;

impl Site {
    pub(super) fn with_backup(size: usize) -> Site {
        let mut site = Site::new(size);
        site.flags = vec![format!("--backup-url={}", site.url()), "--backup-interval=100ms".to_owned()];
        site.bootstrap()
    }

    pub(super) fn url(&self) -> String {
        format!("file://{}/backup", self.hosts.dir.path().display())
    }

    /// Writes `value`, waits until the member calls it restorable, and then restores it without options.
    #[track_caller]
    pub(super) fn put_and_restore(&self, at: usize, value: &str) {
        self.hosts[at].await_ready().ok(&["put", "latest", value]);
        await_page(&self.hosts[at], "/metrics", "cetera_backup_lag_entries 0\n");
        await_page(&self.hosts[at], "/metrics", "cetera_backup_restorable 1");
        // The metrics are sampled, so they may still describe the previous write.
        until("the write to be restored", || self.restored_value().contains(value));
    }

    /// Restores a snapshot of the first host on the second, and starts it with the same backup flags.
    fn start_drill(&self) {
        let (member, file) = (&self.hosts[1], self.hosts.dir.path().join("copy.db"));
        let list = listing([member]);
        self.hosts[0].ok(&["snapshot", "save", &file.to_string_lossy()]);
        let identity = ["--name", member.name(), "--initial-advertise-peer-urls", &member.peer_url(), &list];
        run(Cetera.restore(&file).args(identity).arg("--data-dir").arg(member.data_dir())).expect("restored");
        self.start(1, &[&list]);
        self.hosts[1].await_ready().ok(&["put", "latest", "staging"]);
    }

    #[track_caller]
    fn restored_value(&self) -> String {
        let dir = tempfile::tempdir_in(self.hosts.dir.path()).expect("a directory");
        let file = dir.path().join("out.db");
        run(Command::new(CETERA).args(["backup", "restore", &self.url(), "--output"]).arg(&file)).expect("a restore");
        run(Command::new(CETERA).args(["ctl", "export", "latest", "--snapshot"]).arg(&file)).expect("an export")
    }
}

#[test]
#[ignore = "slow: run ./scripts/test --long"]
fn a_volume_that_returns_after_an_automatic_restore_is_served_only_by_force() {
    let site = Site::with_backup(1);
    site.put_and_restore(0, "old");
    let old = site.snapshot_volume(0);
    site.hosts[0].wipe();
    site.start(0, &["--backup-auto-restore"]);
    site.put_and_restore(0, "new");
    site.mount(0, &old);
    site.start(0, &[]);
    site.await_refusal(0, "the cluster was restored or recovered");
    // The directory remembers it without the archive.
    site.start(0, &["--backup-url=file:///nonexistent/backup"]);
    site.await_refusal(0, "the cluster was restored or recovered");
    assert!(site.restored_value().contains("new"));

    site.start(0, &[]);
    site.ask_to_force(0);
    site.assert_value(0, "latest", "old");
    site.hosts[0].await_log("has taken over the backup archive");
    site.put_and_restore(0, "forced");
}

#[test]
#[ignore = "slow: run ./scripts/test --long"]
fn a_copy_that_is_older_than_the_archive_is_not_served() {
    let site = Site::with_backup(1);
    let old = site.snapshot_volume(0);
    site.start(0, &[]);
    site.put_and_restore(0, "new");
    let current = site.snapshot_volume(0);
    site.mount(0, &old);
    site.start(0, &[]);
    site.await_refusal(0, "is an old copy");
    site.mount(0, &current);
    site.start(0, &[]);
    site.put_and_restore(0, "newer");
}

#[test]
#[ignore = "slow: run ./scripts/test --long"]
fn dropped_members_leave_the_archive_to_the_forced_one() {
    let site = Site::with_backup(3);
    site.put_and_restore(0, "old");
    site.hosts[1..].iter().for_each(Member::kill);
    site.start(0, &["--force-new-cluster"]);
    site.put_and_restore(0, "forced");
    // Only the archive can tell the others.
    site.hosts[0].kill();
    [1, 2].into_iter().for_each(|at| site.start(at, &[]));
    [1, 2].into_iter().for_each(|at| site.await_refusal(at, "the cluster was restored or recovered"));
    site.start(0, &[]);
    site.put_and_restore(0, "latest");
}

#[test]
#[ignore = "slow: run ./scripts/test --long"]
fn a_second_installation_never_takes_the_archive_from_an_idle_owner() {
    let site = Site::with_backup(1);
    site.put_and_restore(0, "production");
    let staging = listing([&site.hosts[1]]);
    site.start(1, &[&staging, "--backup-auto-restore"]);
    site.hosts[1].await_log("a running cluster still writes to it");

    site.hosts[1].wipe();
    site.start_drill();
    assert_eq!(site.await_status(1, "Another cluster owns its backup archive"), Some(1));
    let both = format!("--endpoints={},{}", site.hosts[0].address(), site.hosts[1].address());
    let output = Command::new(CETERA).args(["status", &both]).output().expect("the binary runs");
    assert!(String::from_utf8_lossy(&output.stdout).contains("belong to different clusters"), "{output:?}");
    site.put_and_restore(0, "production again");

    site.hosts[0].kill();
    site.start(1, &[&staging]);
    site.await_status(1, "Another cluster owns its backup archive");
    await_page(&site.hosts[1], "/metrics", "cetera_backup_restorable 0");
    assert!(site.restored_value().contains("production again"));
    site.start(0, &[]);
    site.put_and_restore(0, "production returns");
}

#[test]
fn a_public_key_alone_does_not_promise_an_automatic_restore() {
    let site = Site::new(1);
    let (public, (_, key)) = (site.hosts.dir.path().join("public.key"), cetera_backup::generate_key());
    std::fs::write(&public, key).expect("the directory is writable");
    let (url, key_file) = (format!("--backup-url={}", site.url()), format!("--backup-key-file={}", public.display()));
    site.start(0, &[&url, &key_file, "--backup-interval=100ms", "--backup-auto-restore"]);
    assert_eq!(site.await_status(0, "has no private key"), Some(1));
    site.hosts[0].await_log("took and verified a base backup");
    await_page(&site.hosts[0], "/metrics", "cetera_backup_lag_entries 0\n");
    await_page(&site.hosts[0], "/metrics", "cetera_backup_restorable 0");
}

#[test]
#[ignore = "slow: run ./scripts/test --long"]
fn one_member_with_the_archive_keeps_the_others_from_serving_old_copies() {
    let mut site = Site::with_backup(3);
    let old = [0, 1, 2].map(|at| site.snapshot_volume(at));
    site.start_all();
    site.put_and_restore(0, "new");
    site.hosts.kill_all();
    old.iter().enumerate().for_each(|(at, volume)| site.mount(at, volume));
    site.start(0, &[]);
    site.hosts[0].await_log("starting continuous backup");
    site.flags.clear();
    [1, 2].into_iter().for_each(|at| site.start(at, &[]));
    (0..3).for_each(|at| site.await_refusal(at, "is an old copy"));
}

#[test]
#[ignore = "slow: run ./scripts/test --long"]
fn a_restore_waits_for_a_slow_owner_instead_of_returning_a_drill() {
    let site = Site::with_backup(1);
    site.put_and_restore(0, "production");
    site.start(0, &["--backup-interval=60s"]);
    site.hosts[0].await_ready().ok(&["put", "key", "restarted"]);
    let head = site.hosts.dir.path().join("backup/00000001/head.json");
    until("the slow head", || std::fs::read_to_string(&head).is_ok_and(|head| head.contains("60000")));
    site.start_drill();
    site.hosts[1].await_log("took and verified a base backup");
    assert!(site.restored_value().contains("production"));
}

#[test]
#[ignore = "slow: run ./scripts/test --long"]
fn an_automatic_restore_is_promised_only_if_every_member_has_the_flag() {
    let site = Site::with_backup(2);
    site.start(0, &["--backup-auto-restore"]);
    site.await_status(0, "m1 lacks --backup-auto-restore");
    await_page(&site.hosts[1], "/metrics", "cetera_backup_restorable 1");
    await_page(&site.hosts[0], "/metrics", "cetera_backup_lag_entries 0\n");
    await_page(&site.hosts[0], "/metrics", "cetera_backup_restorable 0");
    site.start(1, &["--backup-auto-restore"]);
    await_page(&site.hosts[0], "/metrics", "cetera_backup_restorable 1");
}

#[test]
#[ignore = "slow: run ./scripts/test --long"]
fn one_member_with_the_archive_tells_the_others_of_a_recovery() {
    let mut site = Site::with_backup(3);
    site.put_and_restore(0, "old");
    let old = [0, 1, 2].map(|at| site.snapshot_volume(at));
    site.start(0, &["--force-new-cluster"]);
    site.put_and_restore(0, "forced");
    site.mount(0, &old[0]);
    site.start(0, &[]);
    site.await_refusal(0, "the cluster was restored or recovered");
    site.flags.clear();
    [1, 2].into_iter().for_each(|at| site.start(at, &[]));
    [1, 2].into_iter().for_each(|at| site.await_refusal(at, "a later restore or recovery"));
}
