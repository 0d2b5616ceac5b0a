//! Tests the watch guarantees through the JSON API.

use cetera_testbed::Cluster;
use serde_json::{Value, json};

use super::base64;
use super::http::Connection;
use crate::programs::CETERA;

/// W-1, W-2, W-7, W-11.
#[test]
fn a_watch_has_resumable_headers_and_ends_with_its_permission() {
    let cluster = Cluster::start(CETERA, 1, &[]);
    let address = cluster[0].address().to_owned();
    let connect = || Connection::open(&address).expect("it listens");
    let post = |path: &str, body: Value| {
        let (status, response) =
            connect().ask(&format!("POST /v3/{path}"), &[], &body.to_string()).expect("a response");
        assert_eq!(status, 200, "{path}: {response}");
    };
    for _ in 0..3 {
        post("kv/put", json!({"key": base64("a"), "value": base64(&"x".repeat(100_000))}));
    }
    let create = |id: i64| json!({"create_request": {"key": base64("a"), "start_revision": 2, "watch_id": id}});
    let mut watch = connect().stream("POST /v3/watch", &[], &format!("{}{}", create(-1), create(7))).expect("a stream");
    let mut next = || watch.wait().expect("a response")["result"].take();
    assert_eq!(next()["canceled"], true);
    assert_eq!(next()["header"]["revision"], "1");
    for revision in ["2", "3", "4"] {
        let response = next();
        assert_eq!([&response["header"]["revision"], &response["events"][0]["kv"]["mod_revision"]], [revision; 2]);
    }

    post("auth/user/add", json!({"name": "root", "options": {"no_password": true}}));
    post("auth/user/grant", json!({"user": "root", "role": "root"}));
    post("auth/enable", json!({}));
    let ended = watch.wait().expect("an error");
    assert!(ended["error"]["code"] == 14 && ended["error"]["message"] == "etcdserver: user name is empty", "{ended}");
}
