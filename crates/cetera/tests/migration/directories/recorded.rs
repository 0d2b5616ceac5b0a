//! Converts directories that etcd 3.5 and 3.6 left after `kill -9`, and compares them with the state that etcd itself
//! recovered. The test needs no etcd.
//!
//! To regenerate the files of one release, run it with `RECORD=1` and that release's directory in `REAL_ETCD`.

use std::path::{Path, PathBuf};

use cetera_proto::etcdserverpb as pb;
use cetera_rng::Rng;
use cetera_testbed::Cluster;

use super::files::{self, text};
use super::requests::SHORT_LEASE;
use super::scenario::{FLAGS, Run};
use super::state::{self, State};
use super::workload::Workload;
use crate::programs::{Implementation, etcd_minor, run};

#[test]
fn directories_of_older_releases_convert() {
    if std::env::var_os("RECORD").is_some() {
        let minor = etcd_minor();
        assert!((1..100).any(|seed| record(minor, seed)), "no run covered the required situations");
    }
    for minor in [5, 6] {
        let expected = std::fs::read_to_string(path(minor, "txt")).expect("a recorded state");
        state::assert_same(&format!("3.{minor}"), &expected, &recover(minor, Implementation::Cetera).text);
    }
}

fn path(minor: u32, extension: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("tests/migration/directories/etcd-3.{minor}.{extension}"))
}

fn recover(minor: u32, implementation: Implementation) -> State {
    let mut cluster = Cluster::new(implementation, 1, &FLAGS);
    cluster.set_user("root", "root");
    let member = &cluster[0];
    run(Path::new("tar"), &["-xf", text(&path(minor, "tar.gz")), "-C", text(&files::root(member))]).expect("unpacked");
    member.start().await_ready();
    // The lease may have expired, or may never have existed.
    let _ = member.client().call::<()>("Lease/LeaseRevoke", &pb::LeaseRevokeRequest { id: SHORT_LEASE });
    State::read(member)
}

/// Writes the archive and the state of a run. Returns whether the run is worth keeping.
fn record(minor: u32, seed: u64) -> bool {
    let flags = [&FLAGS[..], &["--snapshot-count=250"]].concat();
    let mut etcd =
        Run::start(Cluster::new(Implementation::Etcd, 2, &flags), Rng::new(seed), Workload::new(minor, true), false);
    etcd.send(280);
    etcd.save_databases();
    etcd.send(40);
    etcd.cluster.move_leader(0);
    etcd.cluster.remove(1);
    etcd.voters.pop();
    etcd.kill_under_load(false);
    let (root, packed) = (files::root(&etcd.cluster[0]), etcd.cluster.dir.path().join("packed"));
    std::fs::create_dir(&packed).expect("a directory");
    files::copy(&root.join("data"), &packed);
    let archive = path(minor, "tar.gz");
    run(Path::new("tar"), &["--sparse", "-czf", text(&archive), "-C", text(&packed), "data"]).expect("packed");
    let state = recover(minor, Implementation::Etcd);
    std::fs::write(path(minor, "txt"), &state.text).expect("written");
    let situations = [etcd.workload.situations(), state.situations()].concat();
    let required = [
        "database: replaced with an earlier version",
        "log: unapplied membership change",
        "recovered: auth enabled",
        "recovered: compacted history",
        "recovered: leased keys",
        "recovered: several permissions",
    ];
    required.iter().all(|situation| situations.contains(situation)) && state.tables.alarms.is_empty()
}
