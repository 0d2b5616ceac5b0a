//! Tests the first change to users and roles, which raises the feature level, while members are missing or outdated.

use std::io::{BufRead as _, BufReader, Write as _};
use std::net::{TcpListener, TcpStream};
use std::sync::{Arc, Mutex};

use cetera_testbed::Member;

use crate::ctl::Ctl as _;
use crate::group::{id_of, listing, sole, three};

const FAST: [&str; 3] = ["--heartbeat-interval=50", "--election-timeout=500", "--bcrypt-cost=4"];

#[test]
fn a_quorum_can_enable_auth() {
    let cluster = three(&FAST);
    cluster[..2].iter().for_each(|member| _ = member.start());
    cluster.settle();
    // The third member's host accepts connections, but never responds.
    let frozen = TcpListener::bind(&cluster[2].launch.place.peer).expect("the reserved port");
    for command in [&["user", "add", "root:pw"][..], &["user", "grant-role", "root", "root"], &["auth", "enable"]] {
        cluster[0].ctl(command).expect("a quorum is enough");
    }
    drop(frozen);
    cluster[2].start().await_log("ready to serve client requests");
    let error = cluster[2].ctl(&["get", "key", "--consistency=s"]).expect_err("auth is enabled");
    assert!(error.contains("user name is empty"), "{error}");
    cluster[2].ctl(&["--user=root:pw", "get", "key"]).expect("a login at the late member");
}

/// A stand-in for a member whose release has no auth.
struct Outdated {
    cluster_id: String,
    /// The peer connections that it has accepted.
    streams: Vec<TcpStream>,
}

fn serve_outdated(member: &Member, cluster_id: &str) -> Arc<Mutex<Outdated>> {
    let listener = TcpListener::bind(&member.launch.place.peer).expect("the reserved port");
    let shared = Arc::new(Mutex::new(Outdated { cluster_id: cluster_id.to_owned(), streams: Vec::new() }));
    let outdated = Arc::clone(&shared);
    std::thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            let lines = BufReader::new(&stream).lines().map_while(Result::ok);
            let head: Vec<String> = lines.take_while(|line| !line.is_empty()).collect();
            let mut outdated = outdated.lock().expect("no panic");
            let is_upgrade = head.first().is_some_and(|line| line.starts_with("GET /cetera/peer"));
            // Claim the member's history, as an older release does implicitly in a cluster that it bootstrapped.
            let history = head.iter().find(|line| line.starts_with("x-cetera-history"));
            let history = history.map_or(String::new(), |line| format!("\r\n{line}"));
            let status = if is_upgrade { "101 Switching Protocols" } else { "200 OK" };
            let headers = format!("x-etcd-cluster-id: {}\r\nx-cetera-feature-level: 1{history}", outdated.cluster_id);
            if stream.write_all(format!("HTTP/1.1 {status}\r\n{headers}\r\n\r\n").as_bytes()).is_ok() && is_upgrade {
                outdated.streams.push(stream);
            }
        }
    });
    shared
}

#[test]
fn an_outdated_learner_blocks_the_first_change_only_while_it_runs() {
    let [one, two] = &["one", "two"].map(sole);
    let member = one.start_with(&[&listing([one]), "--raft-read-timeout=60s"]).await_ready();
    let added = one.ok(&["member", "add", "two", "--learner", "--peer-urls", &two.peer_url()]);
    let cluster_id = added.lines().next().and_then(|line| line.rsplit(' ').next()).expect("a cluster ID").to_owned();
    let outdated = serve_outdated(two, &cluster_id);
    let (from, to) = (id_of(one, two), id_of(one, one));
    let connect = || {
        let mut stream = TcpStream::connect(&one.launch.place.peer).expect("the peer port");
        let head = format!(
            "GET /cetera/peer HTTP/1.1\r\nHost: one\r\nConnection: Upgrade\r\nUpgrade: cetera-peer/1\r\n\
             x-cetera-stream: append\r\nX-Server-Version: 3.7.0\r\nX-Server-From: {from}\r\nX-Raft-To: {to}\r\n\
             X-Etcd-Cluster-ID: {cluster_id}\r\n\r\n"
        );
        stream.write_all(head.as_bytes()).expect("a request");
        stream
    };
    let _before = connect();
    member.await_log("peer became active");
    let error = one.ctl(&["role", "add", "r"]).expect_err("the learner would exit");
    assert!(error.contains("not capable"), "{error}");
    member.await_log("a member runs an older release");

    // A member of another cluster at that address is not the learner.
    *outdated.lock().expect("no panic") = Outdated { cluster_id: "1".to_owned(), streams: Vec::new() };
    one.ctl(&["role", "add", "r"]).expect("the learner is down");
    member.await_log(r#""error":"cluster ID mismatch""#);

    outdated.lock().expect("no panic").cluster_id.clone_from(&cluster_id);
    let _after = connect();
    member.await_log("ignoring its clients' requests until it is upgraded");
}
