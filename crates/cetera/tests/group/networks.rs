//! Tests real members behind relays that reset, cut and silence their peer connections.

use std::process::Command;

use cetera_bench::sites::network::Network;
use cetera_testbed::wait::eventually;

use crate::group::member::{CETERA, Member, Place, ctl, until};
use crate::group::three;

/// Three members, of which the first leads.
struct Sites {
    members: Vec<Member>,
    places: [Place; 3],
    network: Network,
    _dir: tempfile::TempDir,
}

impl Sites {
    fn start() -> Sites {
        let dir = tempfile::tempdir().expect("a directory");
        let places = three(&dir);
        let targets = places.iter().map(|place| place.peer.trim_start_matches("http://").to_owned());
        let network = Network::start(targets.collect()).expect("free ports");
        let pairs = places.iter().zip(&network.addresses).map(|(place, it)| format!("{}=http://{it}", place.name));
        let list = format!("--initial-cluster={}", pairs.collect::<Vec<_>>().join(","));
        let start = |at: usize| {
            let advertised = format!("--initial-advertise-peer-urls=http://{}", network.addresses[at]);
            places[at].start(&[&list, &advertised, &format!("--leader-priority=-{at}")])
        };
        let sites = Sites { members: (0..3).map(start).collect(), places, network, _dir: dir };
        sites.await_status(0, "and one is the leader");
        sites.await_status(0, "  three and two: ");
        sites
    }

    #[track_caller]
    fn await_status(&self, at: usize, text: &str) {
        eventually(text, || {
            let output = Command::new(CETERA).args(["status", "--endpoints", &self.places[at].client]).output();
            let printed = String::from_utf8_lossy(&output.expect("the binary runs").stdout).into_owned();
            if printed.contains(text) { Ok(()) } else { Err(printed) }
        });
    }

    fn put(&self, at: usize, value: &str) {
        until(&self.places[at].client, &["--command-timeout=2s", "put", "key", value], |_| true);
    }

    fn term(&self) -> Option<u64> {
        let response = until(&self.places[1].client, &["get", "key", "-w=json"], |_| true);
        serde_json::from_str::<serde_json::Value>(&response).expect("JSON")["header"]["raft_term"].as_u64()
    }
}

#[test]
#[ignore = "slow: run ./scripts/test --all"]
fn resets_cause_no_election_but_an_exit_behind_a_proxy_does() {
    let mut sites = Sites::start();
    let term = sites.term();
    for _ in 0..5 {
        sites.network.change(0, &[1, 2], |link| link.resets += 1);
        (0..3).for_each(|at| sites.put(at, "value"));
        sites.await_status(0, "is healthy");
    }
    assert_eq!(sites.term(), term);
    sites.members.remove(0);
    sites.await_status(1, "and two is the leader");
}

#[test]
#[ignore = "slow: run ./scripts/test --all"]
fn writes_resume_if_the_leaders_path_drops_large_packets() {
    let sites = Sites::start();
    sites.network.change(0, &[1, 2], |link| link.bytes_max = Some(1_400));
    ctl(&sites.places[0].client, &["put", "key", &"x".repeat(4 << 10)]).expect_err("the entry reaches no follower");
    sites.put(1, &"y".repeat(4 << 10));
    sites.members[0].await_log("heartbeats reach a quorum, but its log entries do not");
    sites.await_status(2, "The link between one and two carries heartbeats, but no log entries");
    sites.network.change(0, &[1, 2], |link| (link.bytes_max, link.resets) = (None, link.resets + 1));
    sites.await_status(0, "is healthy");
}

#[test]
#[ignore = "slow: run ./scripts/test --all"]
fn no_member_looks_healthy_if_every_path_drops_large_packets() {
    let sites = Sites::start();
    (0..2).for_each(|at| sites.network.change(at, &[at + 1, 2], |link| link.bytes_max = Some(1_400)));
    for at in 0..2 {
        sites.await_status(at, &format!("and {} is the leader", sites.places[at].name));
        ctl(&sites.places[at].client, &["--command-timeout=1s", "put", "key", &"x".repeat(4 << 10)]).expect_err("lost");
    }
    sites.await_status(2, "is not available: log entries do not get through");
}

#[test]
#[ignore = "slow: run ./scripts/test --all"]
fn the_member_that_reaches_both_others_leads_despite_its_priority() {
    let sites = Sites::start();
    sites.network.change(0, &[1], |link| link.bytes_max = Some(0));
    sites.members[0].await_log("another member reaches more voting members");
    (0..3).for_each(|at| sites.put(at, "value"));
    sites.await_status(2, "and three is the leader");
    sites.await_status(2, "one and two are not connected");
}
