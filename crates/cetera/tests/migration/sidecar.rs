//! Tests that Cetera puts no data in a directory whose manager needs etcd's files.

use std::path::Path;

use cetera_testbed::{Cluster, Member};

use crate::programs::Implementation::Cetera;
use crate::programs::{cetera, run};

const ALLOW: &str = "--allow-managed-data-dir";

/// Each manager's name, and its files relative to the data directory.
const MANAGERS: [(&str, &[&str]); 2] = [("etcd-backup-restore", &["../safe_guard"]), ("RKE2", &["config", "name"])];

fn assert_refused_unless_allowed(member: &mut Member, manager: &str) {
    let has_database = |member: &Member| member.launch.data_dir.join("member/snap/db").exists();
    let had_database = has_database(member);
    member.start_as(Cetera);
    assert_eq!(member.await_exit().0.code(), Some(1));
    assert!(member.await_log(manager).contains(ALLOW));
    assert_eq!(has_database(member), had_database);

    member.launch.flags.push(ALLOW.to_owned());
    member.start_as(Cetera).await_log("ready to serve client requests");
    member.kill();

    // Refusing an existing member would protect nothing.
    member.launch.flags.pop();
    member.start_as(Cetera).await_log("another program needs etcd's files");
    member.await_log("ready to serve client requests");
}

#[test]
fn a_managed_directory_is_not_converted() {
    MANAGERS.into_iter().for_each(assert_not_converted);
}

fn assert_not_converted((manager, markers): (&str, &[&str])) {
    let mut cluster = Cluster::new(Cetera, 1, &[]);
    let member = &mut cluster.members[0];
    let (dir, root) = (member.launch.data_dir.to_str().unwrap(), member.launch.data_dir.parent().unwrap());
    let archive = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/migration/directories/etcd-3.6.tar.gz");
    run(Path::new("tar"), &["-xf", archive, "-C", root.to_str().unwrap()]).unwrap();
    for marker in markers {
        cetera(&["migrate", "check", dir]).unwrap();
        std::fs::write(member.launch.data_dir.join(marker), "demo").unwrap();
    }

    let link = cluster.dir.path().join("link");
    std::os::unix::fs::symlink(dir, &link).unwrap();
    for path in [dir, &format!("{dir}/"), &format!("{dir}/member/.."), link.to_str().unwrap()] {
        let report = cetera(&["migrate", "check", "-w", "json", path]).expect_err(path);
        assert!(report.contains("managed-directory") && report.contains(manager), "{report}");
    }
    cetera(&["migrate", "check", ALLOW, dir]).unwrap();
    cetera(&["migrate", "check", dir, "--", ALLOW]).unwrap();
    assert_refused_unless_allowed(member, manager);
}

#[test]
fn no_member_is_created_in_a_managed_directory() {
    let mut cluster = Cluster::new(Cetera, 1, &[]);
    let member = &mut cluster.members[0];
    std::fs::write(member.launch.data_dir.with_file_name("safe_guard"), "shoot--demo").unwrap();
    assert_refused_unless_allowed(member, "etcd-backup-restore");
}
