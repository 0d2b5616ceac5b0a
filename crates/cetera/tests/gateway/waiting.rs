//! Tests that a lock request through the JSON API outlives its token.

use cetera_testbed::Cluster;
use serde_json::{Value, json};

use super::base64;
use super::http::Connection;
use crate::programs::CETERA;

///
#[test]
fn a_standby_takes_over_after_its_token_has_become_old() {
    let dir = tempfile::tempdir().expect("a directory");
    let secret = dir.path().join("secret");
    std::fs::write(&secret, "s".repeat(32)).expect("a writable directory");
    let tokens = format!("--auth-token=jwt,sign-method=HS256,priv-key={}", secret.display());
    let cluster = Cluster::start(CETERA, 1, &[&tokens]);
    let address = cluster[0].address().to_owned();
    let post = |path: &str, headers: &[(&str, &str)], body: Value| {
        let mut connection = Connection::open(&address).expect("it listens");
        let (status, response) =
            connection.ask(&format!("POST /v3/{path}"), headers, &body.to_string()).expect("a response");
        assert_eq!(status, 200, "{path}: {response}");
        response
    };
    let root = json!({"name": "root", "password": "secret"});
    post("auth/user/add", &[], root.clone());
    post("auth/user/grant", &[], json!({"user": "root", "role": "root"}));
    post("auth/enable", &[], json!({}));
    let as_root = |path: &str, body: Value| {
        let login = post("auth/authenticate", &[], root.clone());
        post(path, &[("Authorization", login["token"].as_str().expect("a token"))], body)
    };
    let held = as_root("lock/lock", json!({"name": base64("l")}));
    let create = json!({"create_request": {"key": base64("l/"), "range_end": base64("l0")}}).to_string();
    let login = post("auth/authenticate", &[], root.clone());
    let headers = [("Authorization", login["token"].as_str().expect("a token"))];
    let connection = Connection::open(&address).expect("it listens");
    let mut queue = connection.stream("POST /v3/watch", &headers, &create).expect("a stream");
    assert_eq!(queue.wait().expect("a response")["result"]["created"], true);
    std::thread::scope(|scope| {
        let standby = scope.spawn(|| as_root("lock/lock", json!({"name": base64("l")})));
        let queued = queue.wait().expect("a response")["result"]["events"][0]["kv"]["key"].take();
        as_root("auth/role/add", json!({"name": "unrelated"}));
        as_root("lock/unlock", json!({"key": held["key"]}));
        assert_eq!(standby.join().expect("the standby takes over")["key"], queued);
    });
}
