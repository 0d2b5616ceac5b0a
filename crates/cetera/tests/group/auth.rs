//! Tests the first change to users and roles, which raises the feature level, while members are missing.

use std::net::TcpListener;

use crate::ctl::Ctl as _;
use crate::group::three;

const FAST: [&str; 2] = ["--heartbeat-interval=50", "--election-timeout=500"];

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
