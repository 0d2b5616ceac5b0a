//! Runs real etcd from the directory in `REAL_ETCD`. Tests that use this module are `#[ignore]`d, and fail without it.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use cetera_etcd::Client;

use crate::process::{Launch, Place, Server, free_address};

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

/// An etcd cluster that runs until it is dropped. Its members are named `m1`, `m2` and so on.
pub struct Etcd {
    pub endpoints: Vec<String>,
    members: Vec<Server>,
    initial_cluster: String,
    flags: Vec<String>,
    dir: tempfile::TempDir,
}

impl Etcd {
    /// Starts a cluster and waits until it serves.
    pub async fn start(members: usize) -> Etcd {
        Etcd::start_with(members, &[]).await
    }

    /// Starts a cluster with extra flags for each member.
    pub async fn start_with(members: usize, flags: &[&str]) -> Etcd {
        let dir = tempfile::tempdir().expect("create a directory");
        // Short timers speed up a sole member's start. In a larger cluster, they cause elections on a busy machine.
        let timers: &[&str] = if members == 1 { &["--heartbeat-interval=20", "--election-timeout=200"] } else { &[] };
        let flags = timers.iter().chain(flags).map(|&flag| flag.to_owned()).collect();
        let mut etcd = Etcd { endpoints: Vec::new(), members: Vec::new(), initial_cluster: String::new(), flags, dir };
        for place in Place::group(members, 0).expect("allocate ports") {
            etcd.start_member(place, "new");
        }
        for endpoint in &etcd.endpoints {
            let member = etcd.client();
            member.set_endpoints(endpoint).expect("a valid endpoint");
            member.get("ready").await.expect("etcd serves");
        }
        etcd
    }

    /// Starts a member that was added with `peer_url`, and returns its endpoint.
    pub fn join(&mut self, peer_url: &str) -> String {
        let (name, client) = (format!("m{}", self.members.len() + 1), free_address());
        let cluster = format!("{},{name}={peer_url}", self.initial_cluster);
        let peer = peer_url.trim_start_matches("http://").to_owned();
        let place = Place { name, client: client.clone(), advertised: peer.clone(), peer, cluster, network: None };
        self.start_member(place, "existing");
        client
    }

    fn start_member(&mut self, place: Place, state: &str) {
        self.endpoints.push(place.client.clone());
        self.initial_cluster.clone_from(&place.cluster);
        let flags = ["--initial-cluster-state", state];
        let launch = etcd_launch(&self.dir.path().join(&place.name), place).with_flags(flags).with_flags(&self.flags);
        self.members.push(launch.start().expect("start etcd"));
    }

    /// Returns a client of all members.
    pub fn client(&self) -> Client {
        let builder = Client::builder(&self.endpoints).wait_for_connection().timeout(Duration::from_secs(30));
        builder.build().expect("valid endpoints")
    }
}
