//! Tests a member whose store is unavailable: its metrics, its log, and the entries that it retains.

use std::path::{Path, PathBuf};

use cetera_testbed::wait::until;
use cetera_testbed::{Cluster, Member};

use crate::backup::archive::{Archive, FAST, await_archived, await_metric, metric};
use crate::ctl::Ctl as _;
use crate::programs::Implementation::Cetera;

const UNAVAILABLE: &str = r#"failing{cause="unavailable"}"#;

/// An archive behind a symbolic link. Permissions could not make it unwritable for root.
struct Switch {
    archive: Archive,
    link: PathBuf,
}

impl Switch {
    fn new(is_available: bool) -> Switch {
        let mut archive = Archive::new();
        let link = archive.dir.path().join("link");
        archive.url = format!("file://{}", link.display());
        std::fs::write(archive.dir.path().join("file"), "").unwrap();
        let switch = Switch { archive, link };
        switch.set(is_available);
        switch
    }

    fn set(&self, is_available: bool) {
        let next = self.link.with_extension("next");
        std::os::unix::fs::symlink(if is_available { "archive" } else { "file" }, &next).unwrap();
        std::fs::rename(next, &self.link).unwrap();
    }

    /// Starts one member with small log segments and frequent checkpoints, and waits for its first base.
    fn cluster(&self) -> Cluster {
        let mut cluster = Cluster::new(Cetera, 1, &FAST);
        self.archive.attach(&mut cluster.members[0]);
        for name in ["CETERA_TEST_WAL_SEGMENT_BYTES", "CETERA_TEST_CHECKPOINT_BYTES"] {
            cluster[0].launch.env.push((name.to_owned(), (64 << 10).to_string()));
        }
        cluster.start_all().settle();
        await_archived(&cluster);
        cluster
    }
}

/// Writes about 16 segments and checkpoints.
fn fill_log(member: &Member) {
    let (client, value) = (member.client(), "x".repeat(32 << 10));
    for _ in 0..32 {
        client.put("filler", &value).unwrap();
    }
}

fn wal_files(data_dir: &Path) -> usize {
    std::fs::read_dir(data_dir.join("member/wal")).unwrap().count()
}

#[test]
fn a_member_serves_without_its_store_and_reports_the_recovery() {
    let switch = Switch::new(false);
    let mut cluster = switch.archive.cluster(1, &FAST);
    let member = &cluster[0];
    for arguments in [&["user", "add", "root:pw"][..], &["user", "grant-role", "root", "root"], &["auth", "enable"]] {
        member.ctl(arguments).unwrap();
    }
    cluster.set_user("root", "pw");
    let member = &cluster[0];
    member.client().put("key", "value").unwrap();
    await_metric(member, "errors_total", |errors| errors >= 3.0);
    await_metric(member, "lag_seconds", |lag| lag > 0.0);
    let value = |name: &str| metric(member, name).expect(name);
    assert!(value(UNAVAILABLE) == 1.0 && value("lag_entries") > 0.0);
    for name in ["archiving", "timeline", "restorable", "archived_revision", "last_verified_timestamp_seconds"] {
        assert_eq!(value(name), 0.0, "{name}");
    }

    switch.set(true);
    let revision = await_archived(&cluster) as f64;
    await_metric(member, "lag_entries", |entries| entries == 0.0);
    member.await_log("available again");
    assert_eq!(member.log().matches("is not a directory").count(), 1, "{}", member.log());
    assert_eq!(["archiving", "timeline", "archived_revision"].map(value), [1.0, 1.0, revision]);
    assert!((1.0..=revision).contains(&value("oldest_revision")) && value("uploaded_bytes_total") > 0.0);
    let now = std::time::UNIX_EPOCH.elapsed().unwrap().as_secs_f64();
    for name in ["archived", "oldest", "last_base", "last_verified"] {
        assert!((value(&format!("{name}_timestamp_seconds")) - now).abs() < 600.0, "{name}");
    }
    let causes = ["unavailable", "denied", "foreign", "other"].map(|cause| format!(r#"failing{{cause="{cause}"}}"#));
    for name in causes.iter().map(String::as_str).chain(["lag_seconds", "gaps", "last_gap_timestamp_seconds"]) {
        assert_eq!(value(name), 0.0, "{name}");
    }
}

#[test]
fn unarchived_entries_survive_checkpoints_and_a_restart() {
    let switch = Switch::new(true);
    let mut cluster = switch.cluster();
    switch.set(false);
    let member = &mut cluster.members[0];
    fill_log(member);
    member.restart_as(Cetera);
    assert!(!member.log().contains(r#""checkpoint-index":0"#));
    fill_log(member);
    assert!(wal_files(&member.launch.data_dir) > 16);

    switch.set(true);
    await_archived(&cluster);
    let member = &cluster[0];
    assert_eq!(metric(member, "last_gap_timestamp_seconds"), Some(0.0));
    until("the archived segments to be released", || wal_files(&member.launch.data_dir) < 10);
}

#[test]
fn entries_beyond_the_limit_are_released_without_further_writes() {
    let switch = Switch::new(true);
    let mut cluster = switch.cluster();
    switch.set(false);
    let member = &mut cluster.members[0];
    fill_log(member);
    assert!(wal_files(&member.launch.data_dir) >= 10);
    // With the default interval, no checkpoint becomes due by itself.
    member.launch.env = vec![("CETERA_TEST_BACKUP_LOG_BYTES".to_owned(), "0".to_owned())];
    member.restart_as(Cetera);
    until("the segments to be released", || wal_files(&member.launch.data_dir) < 10);

    switch.set(true);
    let member = &cluster[0];
    assert!(await_metric(member, "last_gap_timestamp_seconds", |time| time > 0.0) > 1e9);
    await_archived(&cluster);
    assert_eq!(metric(member, "gaps"), Some(1.0));
    member.await_log("has a gap after revision");
}
