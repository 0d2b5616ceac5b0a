//! Tests real members behind relays that reset, cut and silence their peer connections.

use std::process::Command;

use cetera_bench::sites::network::Network;
use cetera_testbed::Cluster;
use cetera_testbed::wait::{eventually, retry};

use crate::ctl::Ctl as _;
use crate::group::three;
use crate::programs::CETERA;

/// Three members, of which the first leads.
struct Sites {
    cluster: Cluster,
    network: Network,
}

impl Sites {
    fn start() -> Sites {
        let mut cluster = three(&[]);
        let targets = cluster.iter().map(|member| member.launch.place.peer.clone());
        let network = Network::start(targets.collect()).expect("free ports");
        for (at, member) in cluster.iter_mut().enumerate() {
            member.launch.place.advertised = network.addresses[at].to_string();
            member.launch.flags.push(format!("--leader-priority=-{at}"));
        }
        cluster.update_initial_cluster();
        cluster.start_all().settle();
        let sites = Sites { cluster, network };
        sites.await_status(0, "and one is the leader");
        sites.await_status(0, "  three and two: ");
        sites
    }

    #[track_caller]
    fn await_status(&self, at: usize, text: &str) {
        eventually(text, || {
            let output = Command::new(CETERA).args(["status", "--endpoints", self.cluster[at].address()]).output();
            let printed = String::from_utf8_lossy(&output.expect("the binary runs").stdout).into_owned();
            if printed.contains(text) { Ok(()) } else { Err(printed) }
        });
    }

    fn put(&self, at: usize, value: &str) {
        // A faulty link may lose the request.
        retry(&["deadline exceeded", "request timed out"], || {
            self.cluster[at].ctl(&["--command-timeout=2s", "put", "key", value])
        });
    }

    fn term(&self) -> Option<u64> {
        let response = self.cluster[1].ok(&["get", "key", "-w=json"]);
        serde_json::from_str::<serde_json::Value>(&response).expect("JSON")["header"]["raft_term"].as_u64()
    }
}

#[test]
#[ignore = "slow: run ./scripts/test --long"]
fn resets_cause_no_election_but_an_exit_behind_a_proxy_does() {
    let sites = Sites::start();
    let term = sites.term();
    for _ in 0..5 {
        sites.network.change(0, &[1, 2], |link| link.resets += 1);
        (0..3).for_each(|at| sites.put(at, "value"));
        sites.await_status(0, "is healthy");
    }
    assert_eq!(sites.term(), term);
    sites.cluster[0].kill();
    sites.await_status(1, "and two is the leader");
}

#[test]
#[ignore = "slow: run ./scripts/test --long"]
fn writes_resume_if_the_leaders_path_drops_large_packets() {
    let sites = Sites::start();
    sites.network.change(0, &[1, 2], |link| link.bytes_max = Some(1_400));
    sites.cluster[0].ctl(&["put", "key", &"x".repeat(4 << 10)]).expect_err("the entry reaches no follower");
    sites.put(1, &"y".repeat(4 << 10));
    sites.cluster[0].await_log("heartbeats reach a quorum, but its log entries do not");
    sites.await_status(2, "The link between one and two carries heartbeats, but no log entries");
    sites.network.change(0, &[1, 2], |link| (link.bytes_max, link.resets) = (None, link.resets + 1));
    sites.await_status(0, "is healthy");
}

#[test]
#[ignore = "slow: run ./scripts/test --long"]
fn the_member_that_reaches_both_others_leads_despite_its_priority() {
    let sites = Sites::start();
    sites.network.change(0, &[1], |link| link.bytes_max = Some(0));
    sites.cluster[0].await_log("another member reaches more voting members");
    (0..3).for_each(|at| sites.put(at, "value"));
    sites.await_status(2, "and three is the leader");
    sites.await_status(2, "one and two are not connected");
}
