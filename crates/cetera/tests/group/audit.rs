//! The audit log: who did what, from whichever side they came, and what becomes of it while its disk stands still.

use std::collections::BTreeMap;
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::TcpStream;
use std::path::Path;
use std::process::Command;

use cetera_testbed::process::SIGTERM;
use serde_json::{Value, json};

use super::cluster;
use super::member::{Member, Place, ctl};

fn lines(path: &Path) -> Vec<Value> {
    let text = std::fs::read_to_string(path).expect("the member has ended, and the log with it");
    text.lines().map(|line| serde_json::from_str(line).unwrap_or_else(|error| panic!("{error}: {line}"))).collect()
}

/// A call of the JSON gateway; its answer.
fn post(client: &str, path: &str, token: &str, body: &Value) -> Value {
    let address = client.strip_prefix("http://").expect("no TLS");
    let mut stream = TcpStream::connect(address).expect("served");
    let (body, token) =
        (body.to_string(), if token.is_empty() { String::new() } else { format!("Authorization: {token}\r\n") });
    let head = format!("POST {path} HTTP/1.0\r\nHost: {address}\r\n{token}Content-Length: {}\r\n\r\n", body.len());
    stream.write_all((head + &body).as_bytes()).expect("sent");
    let mut answer = String::new();
    stream.read_to_string(&mut answer).expect("answered");
    let (_, body) = answer.split_once("\r\n\r\n").expect("a head");
    serde_json::from_str(body).unwrap_or_else(|error| panic!("{error}: {body}"))
}

fn ends(member: Member) {
    member.signal(SIGTERM);
    drop(member.await_exit());
}

#[test]
fn the_audit_log_records_users_and_their_changes() {
    let dir = tempfile::tempdir().expect("a directory");
    let (place, log) = (Place::new("one", dir.path()), dir.path().join("audit.log"));
    let flag = format!("--audit-log={}", log.display());
    let member = place.start(&[&flag, &cluster(&[&place])]);
    member.await_serving();
    let call = |arguments: &[&str]| ctl(&place.client, arguments);
    call(&["put", "a", "never told"]).expect("done");
    call(&["get", "a"]).expect("done");
    call(&["del", "a", "b"]).expect("done");
    for arguments in [
        ["user", "add", "root:hidden"],
        ["user", "add", "ann:hidden"],
        ["role", "add", "root"],
        ["user", "grant-role", "root root"],
        ["auth", "enable", ""],
    ] {
        let arguments = arguments.join(" ");
        call(&arguments.split_whitespace().collect::<Vec<_>>()).expect(&arguments);
    }
    call(&["--user=ann:hidden", "get", "a"]).expect_err("no right to it");
    call(&["--user=ann:wrong", "get", "a"]).expect_err("another password");
    call(&["--user=ann:hidden", "watch", "w"]).expect_err("no right to it");
    let login = json!({"name": "root", "password": "hidden"});
    let token = post(&place.client, "/v3/auth/authenticate", "", &login);
    let token = token["token"].as_str().expect("a token");
    // A key that is no text, and a transaction of which one half is done.
    let op = |key: &str| json!([{"request_put": {"key": key, "value": "bmV2ZXIgdG9sZA=="}}]);
    let txn = json!({"compare": [], "success": op("/wA="), "failure": op("Yg==")});
    let done = post(&place.client, "/v3/kv/txn", token, &txn);
    ends(member);

    let text = std::fs::read_to_string(&log).expect("there");
    for secret in ["never told", "hidden", "wrong", "bmV2", token] {
        assert!(!text.contains(secret), "{secret}: {text}");
    }
    let told: Vec<String> = lines(&log)
        .into_iter()
        .map(|mut line| {
            let line = line.as_object_mut().expect("an object");
            line.remove("time").expect("each has one");
            let peer = line.remove("peer").expect("each has one");
            assert!(peer.as_str().is_some_and(|peer| peer.starts_with("127.0.0.1:")), "{peer}");
            Value::Object(std::mem::take(line)).to_string()
        })
        .collect();
    let revision = done["header"]["revision"].as_str().expect("a header").parse::<i64>().expect("a number");
    let kv = |method: &str| format!("/etcdserverpb.KV/{method}");
    for wanted in [
        json!({"method": kv("Put"), "keys": [{"put": "a"}], "revision": 2, "result": "OK"}),
        json!({"method": kv("DeleteRange"), "keys": [{"delete": "a", "range_end": "b"}], "revision": 3, "result": "OK"}),
        json!({"method": "/etcdserverpb.Auth/UserAdd", "name": "ann", "revision": 3, "result": "OK"}),
        json!({"method": "/etcdserverpb.Auth/Authenticate", "name": "ann", "revision": 3, "result": "OK"}),
        json!({
            "method": "/etcdserverpb.Auth/Authenticate", "name": "ann", "result": "InvalidArgument",
            "error": "etcdserver: authentication failed, invalid user ID or password",
        }),
        json!({
            "user": "ann", "method": kv("Range"), "keys": [{"read": "a"}], "result": "PermissionDenied",
            "error": "etcdserver: permission denied",
        }),
        json!({
            "user": "ann", "method": "/etcdserverpb.Watch/Watch", "keys": [{"read": "w"}], "result": "PermissionDenied",
            "error": "etcdserver: permission denied",
        }),
        json!({"user": "root", "method": kv("Txn"), "keys": [{"put_hex": "ff00"}], "revision": revision, "result": "OK"}),
    ] {
        assert!(told.contains(&wanted.to_string()), "{wanted} is not among\n{}", told.join("\n"));
    }
    assert!(
        !told.iter().any(|line| line.contains("Range") && line.contains("OK") && line.contains("read")),
        "{told:?}"
    );
}

/// A pipe that nobody reads is a disk that stands still.
#[test]
#[ignore = "slow: run ./scripts/test --all"]
fn a_slow_audit_log_blocks_no_request_and_reports_dropped_records() {
    const PUTS: usize = 400;
    let dir = tempfile::tempdir().expect("a directory");
    let (place, log) = (Place::new("one", dir.path()), dir.path().join("audit.log"));
    assert!(Command::new("mkfifo").arg(&log).status().expect("there is a mkfifo").success());
    let pipe = std::fs::OpenOptions::new().read(true).write(true).open(&log).expect("a pipe");
    let member = place.start(&[&format!("--audit-log={}", log.display()), &cluster(&[&place])]);
    member.await_serving();
    let put = |number: usize| {
        let key = format!("{number}/{}", "long".repeat(16 << 10));
        let answer = post(&place.client, "/v3/kv/put", "", &json!({"key": base64(&key), "value": ""}));
        assert!(answer["header"].is_object(), "{answer}");
    };
    (0..PUTS).for_each(put);
    // Now it is read, to the end.
    let mut counts = BTreeMap::<&str, u64>::new();
    let mut lines = BufReader::new(pipe).lines().map(|line| line.expect("text"));
    let mut next = || serde_json::from_str::<Value>(&lines.next().expect("more")).expect("JSON");
    while counts.values().sum::<u64>() < PUTS as u64 {
        let line = next();
        match line["missing"].as_u64() {
            Some(missing) => *counts.entry("missing").or_default() += missing,
            None => *counts.entry("told").or_default() += 1,
        }
    }
    assert!(counts["missing"] > 0 && counts["told"] > 0, "{counts:?}");
    ctl(&place.client, &["put", "after", "it"]).expect("done");
    assert_eq!(next()["keys"], json!([{"put": "after"}]));
    ends(member);
}

fn base64(text: &str) -> String {
    use base64::Engine as _;
    base64::engine::general_purpose::STANDARD.encode(text)
}
