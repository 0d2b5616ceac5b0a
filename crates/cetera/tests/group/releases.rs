//! Tests what an operator sees of a member that runs a release that is too old.

use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpListener;
use std::sync::{Arc, Mutex};

use cetera_testbed::Member;
use cetera_testbed::wait::eventually;

use crate::ctl::Ctl as _;
use crate::group::{listing, named, page, sole};

/// Stands in for 0.1.0a at the address of `member`. Returns the ID of its cluster, which a test may change.
fn serve_first_release(member: &Member, cluster_id: &str) -> Arc<Mutex<String>> {
    let listener = TcpListener::bind(&member.launch.place.peer).expect("the reserved port");
    let shared = Arc::new(Mutex::new(cluster_id.to_owned()));
    let cluster_id = Arc::clone(&shared);
    std::thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            let lines = BufReader::new(&stream).lines().map_while(Result::ok);
            let head: Vec<String> = lines.take_while(|line| !line.is_empty()).collect();
            let status = match head.first().and_then(|line| line.split(' ').nth(1)) {
                Some("/cetera/peer") => "101 Switching Protocols",
                Some("/version") => "200 OK\r\nx-cetera-feature-level: 1",
                _ => "404 Not Found",
            };
            let cluster_id = cluster_id.lock().expect("no panic");
            let _ =
                stream.write_all(format!("HTTP/1.1 {status}\r\nx-etcd-cluster-id: {cluster_id}\r\n\r\n").as_bytes());
        }
    });
    shared
}

fn await_status(member: &Member, texts: &[&str]) {
    eventually("a status that names the upgrade", || {
        let status = page(member.address(), "GET /cetera/status");
        if texts.iter().all(|text| status.contains(text)) { Ok(()) } else { Err(status) }
    });
}

#[test]
fn a_member_that_skipped_a_release_names_the_upgrade_path() {
    let cluster = named(&["one", "two"], &[]);
    cluster.start_all().settle();
    let started = cluster[0].await_log("starting local member");
    let id = started.split("\"cluster-id\":\"").nth(1).and_then(|rest| rest.split('"').next()).expect("a cluster ID");
    cluster.kill_all();
    serve_first_release(&cluster[1], id);
    let line = cluster[0].start().await_log("refused a peer whose release is too old");
    assert!(line.contains("upgrade the whole cluster to 0.3.0 first"), "{line}");
    await_status(&cluster[0], &["must be upgraded to 0.3.0 first", "member_too_old"]);
}

#[test]
fn a_learner_that_is_too_old_blocks_only_the_first_change_to_users_and_only_while_it_runs() {
    let [one, two] = &["one", "two"].map(sole);
    let member = one.start_with(&[&listing([one])]).await_ready();
    let added = one.ok(&["member", "add", "two", "--learner", "--peer-urls", &two.peer_url()]);
    let id = added.lines().next().and_then(|line| line.rsplit(' ').next()).expect("a cluster ID");
    let cluster_id = serve_first_release(two, id);
    member.await_log("refused a peer whose release is too old");
    await_status(member, &["available but degraded", "member_too_old"]);
    one.ok(&["put", "key", "value"]);
    let error = one.ctl(&["role", "add", "r"]).expect_err("the learner would keep serving without auth");
    assert!(error.contains("not capable"), "{error}");
    member.await_log("a member runs an older release");

    // A member of another cluster at that address is not the learner.
    "1".clone_into(&mut cluster_id.lock().expect("no panic"));
    one.ctl(&["role", "add", "r"]).expect("the learner is down");
    member.await_log(r#""error":"cluster ID mismatch""#);
}
