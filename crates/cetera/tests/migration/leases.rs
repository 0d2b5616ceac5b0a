//! Renews and queries leases through a follower of the other implementation, across leader changes.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use cetera_proto::etcdserverpb as pb;
use cetera_testbed::wait::until;
use cetera_testbed::{Client, Cluster};

use crate::programs::Implementation::{Cetera, Etcd};

const FLAGS: &[&str] = &["--strict-reconfig-check=false", "--heartbeat-interval=50", "--election-timeout=500"];
/// Leases 1 to `LIVE` are kept alive, each by its own client.
const LIVE: i64 = 16;
const LIVE_TTL: i64 = 3;

fn grant(client: &Client, id: i64, ttl: i64) {
    client.call::<()>("Lease/LeaseGrant", &pb::LeaseGrantRequest { id, ttl }).unwrap();
    client
        .call::<()>("KV/Put", &pb::PutRequest { key: id.to_string().into(), lease: id, ..Default::default() })
        .unwrap();
}

/// Returns the renewed TTL, or `None` if the request failed.
fn renew(client: &Client, id: i64) -> Option<i64> {
    let renewed = client.call::<pb::LeaseKeepAliveResponse>("Lease/LeaseKeepAlive", &pb::LeaseKeepAliveRequest { id });
    renewed.ok().map(|response| response.ttl)
}

fn time_to_live(client: &Client, id: i64) -> pb::LeaseTimeToLiveResponse {
    client.call("Lease/LeaseTimeToLive", &pb::LeaseTimeToLiveRequest { id, keys: true }).unwrap()
}

/// Stops the renewing threads, even if the test panics.
struct Stop<'a>(&'a AtomicBool);

impl Drop for Stop<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

#[test]
#[ignore = "needs REAL_ETCD"]
fn live_leases_survive_and_idle_ones_expire_under_either_leader() {
    let mut cluster = Cluster::start(Etcd, 1, FLAGS);
    let ours = cluster.add(true);
    cluster[ours].start_as(Cetera);
    cluster.promote(ours);
    let clients = [0, ours].map(|at| cluster[at].client());
    let (stopped, renewals) = (AtomicBool::new(false), AtomicUsize::new(0));
    std::thread::scope(|scope| {
        let _stop = Stop(&stopped);
        for id in 1..=LIVE {
            let (client, stopped, renewals) = (&clients[id as usize % 2], &stopped, &renewals);
            grant(client, id, LIVE_TTL);
            scope.spawn(move || {
                while !stopped.load(Ordering::Relaxed) {
                    if let Some(ttl) = renew(client, id) {
                        assert_eq!(ttl, LIVE_TTL, "lease {id} was lost");
                        renewals.fetch_add(1, Ordering::Relaxed);
                    }
                }
            });
        }
        for (leader, follower, idle) in [(0, &clients[1], 100), (ours, &clients[0], 101)] {
            // Longer than the live leases, so those would expire first if their renewals had no effect.
            grant(follower, idle, LIVE_TTL + 1);
            assert_eq!(cluster.leader(), leader);
            let found = time_to_live(follower, idle);
            assert_eq!((found.granted_ttl, found.keys), (LIVE_TTL + 1, vec![idle.to_string().into()]));
            until("the idle lease to expire", || follower.get(&idle.to_string()) == Ok(None));
            assert_eq!((renew(follower, idle), time_to_live(follower, idle).ttl), (Some(0), -1));
            cluster.move_leader(ours - leader);
            until("the next leader", || cluster.leader() != leader);
        }
        let before = renewals.load(Ordering::Relaxed);
        until("more renewals", || renewals.load(Ordering::Relaxed) > before + 100);
        for client in &clients {
            let listed: pb::LeaseLeasesResponse = client.call("Lease/LeaseLeases", &()).unwrap();
            let mut ids: Vec<i64> = listed.leases.iter().map(|lease| lease.id).collect();
            ids.sort_unstable();
            assert_eq!(ids, Vec::from_iter(1..=LIVE));
        }
    });
}
