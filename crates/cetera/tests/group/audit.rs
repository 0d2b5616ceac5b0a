//! The audit log: who did what, from whichever side they came, and what becomes of it while its disk stands still.

use std::collections::BTreeMap;
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::TcpStream;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::Command;

use cetera_testbed::Member;
use cetera_testbed::wait::eventually;
use serde_json::{Value, json};

use crate::ctl::Ctl as _;
use crate::group::{listing, sole, three};

fn lines(path: &Path) -> Vec<Value> {
    let text = std::fs::read_to_string(path).expect("the member has ended, and the log with it");
    text.lines().map(|line| serde_json::from_str(line).unwrap_or_else(|error| panic!("{error}: {line}"))).collect()
}

/// A call of the JSON gateway; its answer.
fn post(address: &str, path: &str, token: &str, body: &Value) -> Value {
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

#[test]
fn the_audit_log_records_users_and_their_changes() {
    let dir = tempfile::tempdir().expect("a directory");
    let (member, log) = (sole("one"), dir.path().join("audit.log"));
    let flag = format!("--audit-log={}", log.display());
    member.start_with(&[&flag]).await_ready();
    let call = |arguments: &[&str]| member.ctl(arguments);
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
    let token = post(member.address(), "/v3/auth/authenticate", "", &login);
    let token = token["token"].as_str().expect("a token");
    // A key that is no text, and a transaction of which one half is done.
    let op = |key: &str| json!([{"request_put": {"key": key, "value": "bmV2ZXIgdG9sZA=="}}]);
    let txn = json!({"compare": [], "success": op("/wA="), "failure": op("Yg==")});
    let done = post(member.address(), "/v3/kv/txn", token, &txn);
    member.stop();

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

/// Waits for a line that contains all `texts`.
#[track_caller]
fn await_line(log: &Path, texts: &[&str]) -> Value {
    eventually(&format!("a line with {texts:?}"), || {
        let text = std::fs::read_to_string(log).expect("the log exists");
        let line = text.lines().find(|line| texts.iter().all(|text| line.contains(text)));
        line.and_then(|line| serde_json::from_str(line).ok()).ok_or(text)
    })
}

fn enable_auth(member: &Member) {
    for command in ["user add root:hidden", "user grant-role root root", "auth enable"] {
        member.ok(&command.split(' ').collect::<Vec<_>>());
    }
}

#[test]
fn a_deletion_can_be_traced_through_its_lease() {
    let dir = tempfile::tempdir().expect("a directory");
    let (member, log) = (sole("one"), dir.path().join("audit.log"));
    member.start_with(&[&format!("--audit-log={}", log.display())]).await_ready();
    let granted = post(member.address(), "/v3/lease/grant", "", &json!({"TTL": 3600}));
    post(member.address(), "/v3/kv/put", "", &json!({"key": base64("leased"), "lease": granted["ID"]}));
    let lease = format!("{:x}", granted["ID"].as_str().and_then(|id| id.parse::<i64>().ok()).expect("an ID"));
    assert_eq!(await_line(&log, &["LeaseGrant"])["lease"], lease);
    assert_eq!(await_line(&log, &["KV/Put"])["keys"], json!([{"put": "leased", "lease": lease}]));

    post(member.address(), "/v3/lock/lock", "", &json!({"name": base64("job")}));
    let lock = await_line(&log, &["Lock/Lock"]);
    assert_eq!(lock["keys"][0]["put"], format!("job/{}", lock["lease"].as_str().expect("a lease")));

    let mut waiter = TcpStream::connect(member.address()).expect("served");
    let body = json!({"name": base64("job"), "lease": granted["ID"]}).to_string();
    write!(waiter, "POST /v3/lock/lock HTTP/1.0\r\nContent-Length: {}\r\n\r\n{body}", body.len()).expect("sent");
    assert_eq!(await_line(&log, &[&format!("job/{lease}")])["result"], Value::Null);

    post(member.address(), "/v3/lease/grant", "", &json!({"ID": 255, "TTL": 1}));
    assert_eq!(await_line(&log, &["lease-expiry"])["lease"], "ff");
}

#[test]
fn the_logs_are_private_and_show_no_password_in_a_name() {
    let dir = tempfile::tempdir().expect("a directory");
    let (member, log) = (sole("one"), dir.path().join("link.log"));
    let (flag, server_log) = (format!("--audit-log={}", log.display()), dir.path().join("server.log"));
    let outputs = format!("--log-outputs=stderr,{}", server_log.display());
    let rotation = r#"--log-rotation-config-json={"maxsize":1,"compress":true}"#;
    let flags = [&*flag, &outputs, rotation, "--enable-log-rotation"];
    // Rotation keeps a link, and a collector's group keeps its access.
    std::os::unix::fs::symlink(dir.path().join("audit.log"), &log).expect("a link");
    std::fs::write(&log, "").expect("a file");
    std::fs::set_permissions(&log, std::fs::Permissions::from_mode(0o644)).expect("a mode");
    member.start_with(&flags).await_ready();
    for _ in 0..3 {
        post(member.address(), "/v3/kv/put", "", &json!({"key": base64(&"k".repeat(600 << 10))}));
    }
    enable_auth(&member);
    post(member.address(), "/v3/auth/authenticate", "", &json!({"name": "root:hidden", "password": "other"}));
    assert_eq!(await_line(&log, &["Authenticate"])["name"], "<unknown user>");
    post(member.address(), "/v3/lock/lock", "", &json!({"name": base64(&"n".repeat(1 << 20)), "lease": 1}));
    assert_eq!(await_line(&log, &["Lock/Lock", "too large"])["abridged"], true);
    assert!(!member.await_log("invalid authentication was requested").contains("hidden"));
    let modes = eventually("a compressed backup", || {
        let files = std::fs::read_dir(dir.path()).expect("a directory").flatten();
        let mode = |file: std::fs::DirEntry| Some((file.file_name().into_string().ok()?, file.metadata().ok()?));
        let files: Vec<_> =
            files.filter_map(mode).filter(|it| it.0.starts_with("audit") && !it.0.ends_with("tmp")).collect();
        let modes: Vec<_> = files.iter().map(|(_, metadata)| metadata.permissions().mode() & 0o777).collect();
        if files.iter().any(|(name, _)| name.ends_with(".gz")) { Ok(modes) } else { Err(modes) }
    });
    assert!(modes.iter().all(|mode| *mode == 0o640), "{modes:?}");
    assert!(log.is_symlink());
}

#[test]
fn a_crash_leaves_a_marker_and_a_clean_stop_does_not() {
    let dir = tempfile::tempdir().expect("a directory");
    let (member, log) = (sole("one"), dir.path().join("audit.log"));
    let start = || member.start_with(&[&format!("--audit-log={}", log.display())]).await_ready();
    std::os::unix::fs::symlink(dir.path().join("target.log"), &log).expect("a link");
    start().kill();
    assert_eq!(std::fs::metadata(&log).expect("the log exists").permissions().mode() & 0o777, 0o600);
    (0..2).for_each(|_| start().stop());
    assert_eq!(lines(&log).iter().map(|line| &line["interrupted"]).collect::<Vec<_>>(), [true]);
}

#[test]
#[ignore = "slow: run ./scripts/test --long"]
fn an_automatic_join_and_a_write_through_a_lagging_follower_name_their_cause() {
    let dir = tempfile::tempdir().expect("a directory");
    let (mut cluster, log) = (three(&[]), dir.path().join("audit.log"));
    let flag = format!("--audit-log={}", log.display());
    for (at, member) in cluster.iter().enumerate() {
        let list = listing(&cluster[..=at]);
        member.start_with(&[&flag, &list, "--initial-cluster-state=auto"]).await_ready();
        for method in ["MemberAdd", "MemberPromote"].into_iter().filter(|_| at > 0) {
            assert_eq!(await_line(&log, &[method, &member.peer_url()])["cause"], "auto");
        }
    }
    cluster.set_user("root", "hidden");
    let first = &cluster[cluster.settle()];
    enable_auth(first);
    let follower = cluster.iter().find(|member| member.name() != first.name()).expect("a follower");
    for round in 0..10 {
        follower.pause();
        cluster.settle();
        let login = post(first.address(), "/v3/auth/authenticate", "", &json!({"name": "root", "password": "hidden"}));
        let login = login["token"].as_str().expect("a token");
        let key = format!("round {round}");
        std::thread::scope(|scope| {
            scope.spawn(|| post(follower.address(), "/v3/kv/put", login, &json!({"key": base64(&key)})));
            follower.resume();
        });
        assert_eq!(await_line(&log, &[&key])["user"], "root");
    }
}

/// A pipe that nobody reads is a disk that stands still.
#[test]
#[ignore = "slow: run ./scripts/test --long"]
fn a_slow_audit_log_blocks_no_request_and_reports_dropped_records() {
    const PUTS: usize = 400;
    let dir = tempfile::tempdir().expect("a directory");
    let (member, log) = (sole("one"), dir.path().join("audit.log"));
    assert!(Command::new("mkfifo").arg(&log).status().expect("there is a mkfifo").success());
    let pipe = std::fs::OpenOptions::new().read(true).write(true).open(&log).expect("a pipe");
    member.start_with(&[&format!("--audit-log={}", log.display())]).await_ready();
    let put = |number: usize| {
        let key = format!("{number}/{}", "long".repeat(16 << 10));
        let answer = post(member.address(), "/v3/kv/put", "", &json!({"key": base64(&key), "value": ""}));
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
    member.ok(&["put", "after", "it"]);
    assert_eq!(next()["keys"], json!([{"put": "after"}]));
    member.stop();
}

fn base64(text: &str) -> String {
    use base64::Engine as _;
    base64::engine::general_purpose::STANDARD.encode(text)
}
