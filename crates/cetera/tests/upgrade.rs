//! Upgrades a live cluster from the previous release, and rolls it back. `PREVIOUS_CETERA` names that release's binary.

use std::path::PathBuf;
use std::sync::mpsc::{self, TryRecvError};

use cetera_testbed::cluster::ELECTION;
use cetera_testbed::wait::retry;
use cetera_testbed::{Cluster, Member};

use crate::ctl::{Ctl as _, ctl};
use crate::programs::CETERA;

#[test]
#[ignore = "needs the previous release: run ./scripts/test --long"]
fn a_live_cluster_upgrades_and_rolls_back() {
    let previous = PathBuf::from(std::env::var_os("PREVIOUS_CETERA").expect("PREVIOUS_CETERA names a binary"));
    let mut cluster = Cluster::start(&previous, 3, &[]);
    for line in ["user add root:secret", "user grant-role root root", "auth enable"] {
        cluster[0].line(line);
    }
    cluster.set_user("root", "secret");
    cluster.settle();
    let granted = cluster[0].line("lease grant 3600");
    let lease = granted.split(' ').nth(1).expect("a lease ID");
    cluster[0].line(&format!("put leased value --lease={lease}"));

    let endpoints = cluster.endpoints().join(",");
    let acknowledged = std::thread::scope(|scope| {
        let (restarting, restarted) = mpsc::channel::<()>();
        let writer = scope.spawn(move || {
            let numbers = (0..).take_while(|_| restarted.try_recv() == Err(TryRecvError::Empty));
            // A write to a member that is stopping may fail.
            let put = |key: &String| ctl(&endpoints, &["--user=root:secret", "put", key, "value"]).is_ok();
            numbers.map(|number| format!("load/{number}")).filter(put).collect::<Vec<_>>()
        });
        for program in [CETERA.into(), previous] {
            for at in 0..cluster.len() {
                cluster[at].restart_as(&program);
                serves_under_each_leader(&cluster, lease);
            }
        }
        drop(restarting);
        writer.join().expect("the writer does not panic")
    });

    assert!(!acknowledged.is_empty());
    cluster.settle();
    for member in cluster.iter() {
        let keys = member.line("get --prefix load/ --keys-only --consistency=s");
        let lost: Vec<_> = acknowledged.iter().filter(|key| !keys.split(' ').any(|kept| kept == *key)).collect();
        assert!(lost.is_empty(), "{} lacks {lost:?}", member.name());
        assert_eq!(member.value("leased"), "value");
        assert!(!member.data_dir().join("member/wrong-state").exists(), "{} was repaired", member.name());
    }
}

/// Checks that every member writes, reads, renews a lease and requires a login, whichever release leads.
fn serves_under_each_leader(cluster: &Cluster, lease: &str) {
    let run = |member: &Member, arguments: &[&str]| retry(ELECTION, || member.ctl(arguments));
    for leader in 0..cluster.len() {
        cluster.move_leader(leader);
        for (member, reader) in cluster.iter().zip(cluster.iter().cycle().skip(1)) {
            run(member, &["put", "writer", member.name()]);
            assert_eq!(run(reader, &["get", "writer", "--print-value-only"]).trim(), member.name());
            assert!(run(member, &["lease", "keep-alive", "--once", lease]).contains("TTL(3600)"));
            let refusal = ctl(member.address(), &["get", "writer"]).expect_err("a login is required");
            assert!(refusal.contains("user name is empty"), "{refusal}");
        }
    }
}
