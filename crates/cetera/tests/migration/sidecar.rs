//! Tests that Cetera puts no data in a directory that Gardener's etcd-backup-restore would delete.

use std::path::Path;

use cetera_testbed::{Cluster, Member};

use crate::programs::Implementation::Cetera;
use crate::programs::{cetera, run};

const ALLOW: &str = "--allow-managed-data-dir";

fn assert_refused_unless_allowed(member: &mut Member) {
    let has_database = |member: &Member| member.launch.data_dir.join("member/snap/db").exists();
    let had_database = has_database(member);
    member.start_as(Cetera);
    assert_eq!(member.await_exit().0.code(), Some(1));
    assert!(member.await_log("etcd-backup-restore").contains(ALLOW));
    assert_eq!(has_database(member), had_database);

    member.launch.flags.push(ALLOW.to_owned());
    member.start_as(Cetera).await_log("ready to serve client requests");
    member.kill();

    // Refusing an existing member would protect nothing.
    member.launch.flags.pop();
    member.start_as(Cetera).await_log("a sidecar may delete this data directory");
    member.await_log("ready to serve client requests");
}

#[test]
fn a_managed_directory_is_not_converted() {
    let mut cluster = Cluster::new(Cetera, 1, &[]);
    let member = &mut cluster.members[0];
    let (dir, root) = (member.launch.data_dir.to_str().unwrap(), member.launch.data_dir.parent().unwrap());
    let archive = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/migration/directories/etcd-3.6.tar.gz");
    run(Path::new("tar"), &["-xf", archive, "-C", root.to_str().unwrap()]).unwrap();
    cetera(&["migrate", "check", dir]).unwrap();

    std::fs::write(root.join("safe_guard"), "shoot--demo").unwrap();
    let link = cluster.dir.path().join("link");
    std::os::unix::fs::symlink(dir, &link).unwrap();
    for path in [dir, &format!("{dir}/"), &format!("{dir}/member/.."), link.to_str().unwrap()] {
        let report = cetera(&["migrate", "check", "-w", "json", path]).expect_err(path);
        assert!(report.contains("managed-directory"), "{report}");
    }
    cetera(&["migrate", "check", ALLOW, dir]).unwrap();
    cetera(&["migrate", "check", dir, "--", ALLOW]).unwrap();
    assert_refused_unless_allowed(member);
}

#[test]
fn no_member_is_created_in_a_managed_directory() {
    let mut cluster = Cluster::new(Cetera, 1, &[]);
    let member = &mut cluster.members[0];
    std::fs::write(member.launch.data_dir.with_file_name("safe_guard"), "shoot--demo").unwrap();
    assert_refused_unless_allowed(member);
}
