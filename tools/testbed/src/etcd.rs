//! Runs real etcd from the directory in `REAL_ETCD`. Tests that use this module are `#[ignore]`d, and fail without it.

use std::path::{Path, PathBuf};
use std::process::Command;

use crate::Cluster;
use crate::process::{Launch, Place};

/// Returns the path of `etcd`, `etcdctl` or `etcdutl`.
pub fn etcd_program(name: &str) -> PathBuf {
    Path::new(&std::env::var_os("REAL_ETCD").expect("this test needs etcd: set REAL_ETCD=$(./scripts/etcd)")).join(name)
}

/// Returns a command that runs the stock `etcdutl`.
pub fn etcdutl() -> Command {
    Command::new(etcd_program("etcdutl"))
}

/// Prepares an etcd member that does not sync its files, with its data and log in `dir`.
pub fn etcd_launch(dir: &Path, place: Place) -> Launch {
    Launch::at(&etcd_program("etcd"), dir, place).expect("create a directory").with_flags(["--unsafe-no-fsync"])
}

/// Starts a cluster of etcd members that do not sync their files, and waits until it has settled.
#[track_caller]
pub fn etcd_cluster(size: usize, flags: &[&str]) -> Cluster {
    // Short timers speed up a sole member's start. In a larger cluster, they cause elections on a busy machine.
    let timers: &[&str] = if size == 1 { &["--heartbeat-interval=20", "--election-timeout=200"] } else { &[] };
    Cluster::start(etcd_program("etcd"), size, &[&["--unsafe-no-fsync"], timers, flags].concat())
}
