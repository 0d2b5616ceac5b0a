//! Runs three voters and, for Cetera, a read replica and a gRPC proxy.
//!
//! A busy machine must not cause elections, so the members that serve streams have a very long election timeout. The
//! spare voter has the default one. It cannot depose a leader, but quickly replaces a missing one, and then hands over.

use std::path::Path;
use std::process::Command;

use cetera_testbed::cluster::initial_cluster;
use cetera_testbed::process::{Server, free_address};
use cetera_testbed::wait::{TIMEOUT, eventually};
use cetera_testbed::{Client, Cluster, Member};
use prost::Message;

use super::message::Request;
use super::shape::Route;
use super::stream::Stream;
use crate::process::SMALL_FILES;

pub(super) const LEADER: usize = 0;
pub(super) const FOLLOWER: usize = 1;
pub(super) const SPARE: usize = 2;
const REPLICA: usize = 3;

pub(super) const PASSWORD: &str = "secret";
pub(super) const SHORT_TIMEOUT: &str = "--election-timeout=1000";
const FLAGS: [&str; 3] = ["--election-timeout=30000", "--unsafe-no-fsync", "--watch-progress-notify-interval=100ms"];

pub(super) struct Deployment {
    _proxy: Option<Server>,
    pub(super) cluster: Cluster,
    pub(super) routes: Vec<(Route, String)>,
}

impl Deployment {
    pub(super) fn start(program: &Path, is_cetera: bool) -> Deployment {
        let mut cluster = Cluster::new(program, 3 + usize::from(is_cetera), &FLAGS);
        cluster[SPARE].launch.flags.push(SHORT_TIMEOUT.to_owned());
        cluster.set_user("root", PASSWORD);
        let mut routes = vec![(Route::Leader, LEADER), (Route::Follower, FOLLOWER), (Route::Json, FOLLOWER)];
        if is_cetera {
            bootstrap_cetera(&mut cluster);
            routes.push((Route::Replica, REPLICA));
        }
        cluster.start_all().settle();
        cluster.move_leader(LEADER);
        let mut routes: Vec<_> = routes.into_iter().map(|(route, at)| (route, cluster[at].launch.address())).collect();
        let (proxy, address) = is_cetera.then(|| start_proxy(&cluster[FOLLOWER])).unzip();
        routes.extend(address.map(|address| (Route::Proxy, address)));
        Deployment { _proxy: proxy, cluster, routes }
    }

    /// Returns the follower and the replica, if there is one.
    pub(super) fn followers(&self) -> impl Iterator<Item = &Member> {
        [FOLLOWER, REPLICA].into_iter().filter_map(|index| self.cluster.get(index))
    }

    /// Connects to the leader as root.
    pub(super) fn client(&self) -> Client {
        let mut client = self.cluster[LEADER].client();
        client.timeout = TIMEOUT;
        client
    }

    pub(super) fn call(&self, method: &str, request: &impl Message) {
        self.client().call::<()>(method, request).expect(method);
    }

    /// Writes a key, waits until every member has it, and returns its revision.
    pub(super) fn put(&self, key: &str) -> i64 {
        let revision = self.client().put(key, "").expect("write a key");
        self.cluster.settle();
        revision
    }

    /// Opens a stream on each route, except the given ones.
    pub(super) fn open(&self, except: &[Route], metadata: &[(&str, &str)], request: &Request) -> Vec<Stream> {
        let routes = self.routes.iter().filter(|(route, _)| !except.contains(route));
        routes.map(|(route, address)| Stream::open(*route, address, metadata, request)).collect()
    }

    /// Waits until earlier streams are gone. In etcd, a new observer would otherwise inherit an old one's credentials.
    pub(super) fn await_no_watches(&self) {
        for member in &self.cluster[..SPARE] {
            eventually("the watch streams to close", || {
                let metrics = member.http_get("/metrics").expect("read the metrics");
                metrics.find("\netcd_debugging_mvcc_watch_stream_total 0\n").ok_or(member.name())
            });
        }
    }
}

fn bootstrap_cetera(cluster: &mut Cluster) {
    let voters = initial_cluster(&cluster[..REPLICA]);
    cluster[..REPLICA].iter_mut().for_each(|voter| voter.launch.place.cluster.clone_from(&voters));
    cluster[REPLICA].launch.flags.push("--read-replica".to_owned());
    // Otherwise, uneven latencies on a busy machine could move the leadership.
    cluster[LEADER].launch.flags.push("--leader-priority=1".to_owned());
    for member in cluster.iter_mut() {
        member.launch.flags.push("--initial-cluster-state=auto".to_owned());
        SMALL_FILES.into_iter().for_each(|(name, bytes)| member.launch.set_env(name, bytes));
        // With `auto`, a new member first looks for a running cluster for one election timeout.
        member.start_with(&[SHORT_TIMEOUT]);
    }
    cluster.settle();
}

fn start_proxy(member: &Member) -> (Server, String) {
    let (address, mut command) = (free_address(), Command::new(&member.launch.program));
    command.args(["grpc-proxy", "start", "--endpoints", member.address(), "--listen-addr", &address]);
    let proxy = Server::spawn(&mut command, &member.launch.log.with_file_name("proxy.log")).expect("start the proxy");
    eventually("the proxy to serve", || Client::connect(&address)?.get("ready"));
    (proxy, address)
}
