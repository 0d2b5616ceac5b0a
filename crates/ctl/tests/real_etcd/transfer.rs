//! Tests `export` and `import` against Cetera and real etcd.

use super::{certificates, ok, run, secure_etcd};
use cetera_etcd::Client;
use cetera_testbed::etcd::etcd_cluster;
use cetera_testing::{Options, Server};
use serde_json::{Value, json};
use std::io::{Read, Write};
use std::os::unix::fs::PermissionsExt;
use std::process::{Child, Command, Stdio};

fn spawn(at: &str, args: &[&str]) -> Child {
    let mut command = Command::new(env!("CARGO_BIN_EXE_etcdctl"));
    command.arg(format!("--endpoints={at}")).args(args);
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().expect("etcdctl starts")
}

/// Pipes `input` to `import`, and returns the exit code, stdout and stderr.
fn import(at: &str, args: &[&str], input: &str) -> (i32, String, String) {
    let mut child = spawn(at, &[&["import", "-"], args].concat());
    child.stdin.take().expect("a pipe").write_all(input.as_bytes()).expect("etcdctl reads its input");
    let output = child.wait_with_output().expect("etcdctl exits");
    let text = |bytes| String::from_utf8(bytes).expect("UTF-8");
    (output.status.code().expect("an exit code"), text(output.stdout), text(output.stderr))
}

/// Imports `input`, and returns the number of keys created, overwritten, unchanged and skipped.
fn counts(at: &str, args: &[&str], input: &str) -> [u64; 4] {
    let (code, out, err) = import(at, &[args, &["-w", "json"]].concat(), input);
    assert_eq!(code, 0, "{err}");
    let summary: Value = serde_json::from_str(&out).expect("JSON");
    ["created", "overwritten", "unchanged", "skipped"].map(|name| summary[name].as_u64().expect("a count"))
}

fn fails(at: &str, args: &[&str], expected: &str) {
    let (code, _, err) = run(at, args);
    assert!(code != 0 && err.contains(expected), "{args:?}: {err}");
}

/// Returns lines for `count` keys under `prefix` that all have the same value.
fn lines(prefix: &str, count: usize, value: &str) -> String {
    let value = json!(value).to_string();
    (0..count).map(|n| format!("{{\"key\":\"{prefix}{n:05}\",\"value\":{value}}}\n")).collect()
}

async fn pairs(client: &Client, prefix: &str) -> Vec<(Vec<u8>, Vec<u8>)> {
    let found = client.get(prefix).prefix().await.expect("a response");
    found.kvs.iter().map(|pair| (pair.key.to_vec(), pair.value.to_vec())).collect()
}

async fn revision(client: &Client) -> i64 {
    client.get("any").await.expect("a response").header.revision
}

/// Recovers a deleted prefix from history and from a snapshot.
async fn recovers_a_prefix(at: &str) {
    let (client, folder) = (Client::new(at).expect("a client"), tempfile::tempdir().expect("a directory"));
    let path = |name| folder.path().join(name).to_str().expect("UTF-8").to_owned();
    let (file, snapshot) = (path("a.jsonl"), path("a.db"));
    assert_eq!(counts(at, &[], &lines("a/", 300, "1")), [300, 0, 0, 0]);
    let odd: [(&[u8], &[u8]); 6] = [
        (b"a/\xff\0", b"\xfe\0\n"),
        (b"a/\0", "\u{2028}\0\r\n\"\\".as_bytes()),
        (b"a/empty", b""),
        (b"a/00001", &[b'x'; 9000]),
        (b"a", b"before"),
        (b"a0", b"after"),
    ];
    for (key, value) in odd {
        client.put(key.to_vec(), value.to_vec()).await.expect("a put");
    }
    ok(at, &["del", "a/00002"]);
    let (before, rev) = (pairs(&client, "a/").await, format!("--rev={}", revision(&client).await));
    let exported = ok(at, &["export", "a/", "--prefix"]);
    assert_eq!((exported.lines().count(), ok(at, &["export", ""]).lines().count()), (302, 304));
    assert_eq!(ok(at, &["export", "a/", "--max-recv-bytes=9500"]), exported, "oversized pages shrink");

    ok(at, &["del", "a/", "--prefix"]);
    ok(at, &["snapshot", "save", &snapshot]);
    let offline = |args: &[&str]| ok(at, &[&["export", "--snapshot", &snapshot], args].concat());
    assert_eq!(offline(&["a/", &rev]), exported);
    assert_eq!(offline(&[""]), ok(at, &["export", ""]));
    let (code, out, err) = run(at, &["export", "a/", &rev, "--output", &file, "-w", "json"]);
    assert_eq!((code, out.as_str()), (0, ""), "{err}");
    assert_eq!(serde_json::from_str::<Value>(&err).expect("JSON")["keys"], 302);
    assert_eq!(std::fs::metadata(&file).expect("the file").permissions().mode() & 0o777, 0o600);
    assert_eq!(ok(at, &["import", &file]), "Processed 302 keys: 302 created, 0 overwritten, 0 unchanged, 0 skipped\n");
    assert_eq!(pairs(&client, "a/").await, before);

    fails(at, &["export", "a/", "--rev=99999"], "future revision; omit --rev");
    fails(at, &["export", "a/", "--rev=99999", "--snapshot", &snapshot], "has revisions 1 to");
    fails(at, &["export", "a/", "--snapshot", &snapshot, "--output", &snapshot], "would replace the snapshot");
    fails(at, &["export", "a/", "--snapshot", &file], "not an etcd database");
    fails(at, &["import", &snapshot], "this is a snapshot");
    ok(at, &["compaction", "--physical", &revision(&client).await.to_string()]);
    ok(at, &["snapshot", "save", &snapshot]);
    assert_eq!(offline(&[""]), ok(at, &["export", ""]));
    fails(at, &["export", "a/", &rev, "--snapshot", &snapshot], "has been compacted");
    fails(at, &["export", "a/", &rev, "--output", &file], "cetera backup restore URL --to-revision");
    assert_eq!(std::fs::read_to_string(&file).expect("the file"), exported, "a failed export keeps the old file");
    assert_eq!(std::fs::read_dir(folder.path()).expect("a directory").count(), 2, "no temporary file remains");

    let mut bytes = std::fs::read(&snapshot).expect("the snapshot");
    *bytes.last_mut().expect("a checksum") ^= 1;
    std::fs::write(&snapshot, bytes).expect("a write");
    fails(at, &["export", "a/", "--snapshot", &snapshot], "is corrupt: expected sha256");
}

async fn keeps_existing_keys(at: &str) {
    let (client, input) = (Client::new(at).expect("a client"), lines("b/", 3, "new"));
    ok(at, &["put", "b/00000", "old"]);
    ok(at, &["put", "b/00001", "new"]);
    let start = revision(&client).await;
    let (code, _, err) = import(at, &[], &(lines("b/", 200, "new") + "{\"key\":\"b/z\"}"));
    assert!(code == 3 && err.contains("standard input, line 201: the value is missing"), "{err}");
    let (code, _, err) = import(at, &[], "");
    assert!(code == 0 && err.contains("Warning: standard input has no keys"), "{err}");
    assert_eq!(counts(at, &["--dry-run", "--overwrite"], &input), [1, 1, 1, 0]);
    let (_, out, _) = import(at, &["--dry-run"], &input);
    assert!(
        out.contains("1 would be created") && out.ends_with("--overwrite to replace it:\n  \"b/00000\"\n"),
        "{out}"
    );
    assert_eq!(revision(&client).await, start);
    assert_eq!(counts(at, &[], &input), [1, 0, 1, 1]);
    assert_eq!(ok(at, &["get", "b/00000"]), "b/00000\nold\n");
    assert_eq!(counts(at, &["--overwrite"], &input), [0, 1, 2, 0]);
    assert_eq!(counts(at, &["--overwrite"], &input), [0, 0, 3, 0]);
    assert_eq!(revision(&client).await, start + 2);
}

fn keeps_leases(at: &str) {
    let grant = |key| {
        let id = ok(at, &["lease", "grant", "600"]).split(' ').nth(1).expect("an ID").to_owned();
        ok(at, &["put", key, "1", "--lease", &id]);
        id
    };
    let (live, dead) = (grant("c/live"), grant("c/dead"));
    let exported = ok(at, &["export", "c/"]);
    ok(at, &["lease", "revoke", &dead]);
    ok(at, &["del", "c/live"]);
    let (_, out, _) = import(at, &[], &exported);
    assert!(out.contains("1 created") && out.contains("--leases drop") && out.contains("\"c/dead\""), "{out}");
    assert_eq!(counts(at, &["--leases=drop"], &exported), [1, 0, 1, 0]);
    assert!(ok(at, &["export", "c/live"]).ends_with(&format!("\"lease\":\"{live}\"}}\n")));
    assert!(ok(at, &["export", "c/dead"]).ends_with("\"version\":1}\n"));
}

/// Restores keys from the output of `get -w json`, and writes nothing from a dump that is ambiguous or incomplete.
async fn imports_get_output(at: &str) {
    let client = Client::new(at).expect("a client");
    // Of two consecutive IDs, at most one looks rounded.
    let grant = || ok(at, &["lease", "grant", "600"]).split(' ').nth(1).expect("an ID").to_owned();
    let (lease, other) = (grant(), grant());
    client.put(b"f/binary".to_vec(), b"\xff\0".to_vec()).await.expect("a put");
    ok(at, &["put", "f/empty", "", "--lease", &other]);
    ok(at, &["put", "f/leased", "8080", "--lease", &lease]);
    let dump = |args: &[&str]| ok(at, &[&["get", "f/", "--prefix", "-w", "json"], args].concat());
    let (before, whole) = (pairs(&client, "f/").await, dump(&[]));
    let (keys_only, first_page) = (dump(&["--keys-only"]), dump(&["--limit=2"]));
    let pages = first_page.clone() + &ok(at, &["get", "f/f", "f0", "-w", "json"]);
    let parsed: Value = serde_json::from_str(&whole).expect("JSON");
    let each =
        |form: fn(&Value) -> String| parsed["kvs"].as_array().expect("pairs").iter().map(form).collect::<String>();
    let sorted = each(|pair| format!("{pair}\n"));
    let bare = each(|pair| json!({"key": pair["key"], "value": pair["value"]}).to_string());
    for input in [&whole, &dump(&["--hex"]), &format!("{parsed:#}"), &sorted, &pages] {
        ok(at, &["del", "f/", "--prefix"]);
        let (code, _, err) = import(at, &[], input);
        assert_eq!((code, pairs(&client, "f/").await), (0, before.clone()), "{err}");
        assert!(ok(at, &["export", "f/leased"]).contains(&lease));
    }
    for (input, option, count) in
        [(keys_only, "--allow-empty-values", 3), (first_page, "--allow-partial", 2), (bare, "--encoding base64", 3)]
    {
        ok(at, &["del", "f/", "--prefix"]);
        let start = revision(&client).await;
        let (code, _, err) = import(at, &[], &input);
        assert!(code == 3 && err.contains(option) && revision(&client).await == start, "{err}");
        let args: Vec<_> = option.split(' ').chain(["--leases=drop"]).collect();
        assert_eq!(counts(at, &args, &input), [count, 0, 0, 0]);
    }
    assert_eq!(pairs(&client, "f/").await, before);
}

/// Runs two imports of the same keys at once. Each key must be written exactly once.
fn never_overwrites_a_concurrent_write(at: &str) {
    let [first, second] = std::thread::scope(|scope| {
        let imports = ["1", "2"].map(|value| scope.spawn(move || counts(at, &[], &lines("d/", 1000, value))));
        imports.map(|import| import.join().expect("the import succeeds"))
    });
    assert_eq!((first[0] + second[0], first[3] + second[3]), (1000, 1000));
    assert_eq!(ok(at, &["export", "d/"]).matches("\"version\":1}").count(), 1000);
}

/// Blocks an export on its pipe, and changes keys that it has not read yet.
fn exports_one_revision(at: &str) {
    counts(at, &[], &lines("e/", 40, &"x".repeat(10_000)));
    let expected = ok(at, &["export", "e/"]);
    let start = || {
        let mut child = spawn(at, &["export", "e/"]);
        child.stdout.as_mut().expect("a pipe").read_exact(&mut [0]).expect("output");
        child
    };
    let (reader, mut closed) = (start(), start());
    ok(at, &["del", "e/", "--prefix"]);
    assert!(reader.wait_with_output().expect("etcdctl exits").stdout == expected.as_bytes()[1..]);
    drop(closed.stdout.take());
    let output = closed.wait_with_output().expect("etcdctl exits");
    assert_eq!((output.status.code(), output.stderr), (Some(141), Vec::new()));
}

async fn transfers(at: &str) {
    recovers_a_prefix(at).await;
    keeps_existing_keys(at).await;
    keeps_leases(at);
    imports_get_output(at).await;
    never_overwrites_a_concurrent_write(at);
    exports_one_revision(at);
}

/// Requires a server with [`LOW_LIMITS`].
fn respects_limits_and_permissions(at: &str) {
    assert_eq!(counts(at, &[], &lines("a/", 50, "1")), [50, 0, 0, 0]);
    assert_eq!(counts(at, &["--overwrite"], &lines("a/", 10, &"x".repeat(3000))), [0, 10, 0, 0]);
    let (code, _, err) = import(at, &[], &(lines("b/", 2, "1") + &lines("c/", 1, &"x".repeat(9000))));
    assert!(code == 1 && err.contains("line 3 (key \"c/00000\"): etcdserver: request is too large"), "{err}");
    assert!(err.contains("Processed 2 of 3 keys: 2 created") && !err.contains("may have been"), "{err}");

    let (code, _, err) = import(at, &["--user=ann"], &lines("a/", 2, "1"));
    assert!(code == 128 && err.contains("the password prompt read the first line"), "{err}");
    for command in [
        "user add root:secret",
        "user add ann:hers",
        "role add app",
        "role grant-permission app readwrite a/ --prefix",
        "user grant-role ann app",
        "auth enable",
    ] {
        ok(at, &command.split(' ').collect::<Vec<_>>());
    }
    assert_eq!(counts(at, &["--user=ann:hers"], &lines("a/", 60, "1")), [10, 0, 40, 10]);
    assert_eq!(ok(at, &["--user=ann:hers", "export", "a/"]).lines().count(), 60);
    fails(at, &["--user=ann:hers", "export", ""], "permission denied");
    let (code, _, err) = import(at, &["--user=ann:hers"], &lines("z/", 1, "1"));
    assert!(code == 1 && err.contains("permission denied") && err.contains("Nothing was written"), "{err}");

    // Changing a password invalidates the user's tokens, as expiry does.
    counts(at, &["--user=ann:hers"], &lines("a/big/", 40, &"x".repeat(7900)));
    let mut export = spawn(at, &["--user=ann:hers", "export", "a/big/", "--max-recv-bytes=20000"]);
    export.stdout.as_mut().expect("a pipe").read_exact(&mut [0]).expect("output");
    let mut change = spawn(at, &["--user=root:secret", "user", "passwd", "ann", "--interactive=false"]);
    change.stdin.take().expect("a pipe").write_all(b"hers\n").expect("etcdctl reads the password");
    assert!(change.wait().expect("etcdctl exits").success());
    let err = String::from_utf8(export.wait_with_output().expect("etcdctl exits").stderr).expect("UTF-8");
    assert!(err.contains("Exported 40 keys") && !err.contains("warn"), "{err}");
}

const LOW_LIMITS: [(&str, &str); 3] = [("max-txn-ops", "10"), ("max-request-bytes", "8192"), ("bcrypt-cost", "4")];

#[tokio::test]
async fn cetera_exports_and_imports() {
    transfers(Server::start().expect("a server").endpoint()).await;
}

#[test]
fn cetera_with_low_limits_and_auth() {
    let options = LOW_LIMITS.iter().fold(Options::new(), |options, (name, value)| options.flag(*name, *value));
    respects_limits_and_permissions(options.start().expect("a server").endpoint());
}

#[tokio::test]
#[ignore = "needs etcd: run ./scripts/test --long"]
async fn etcd_exports_and_imports() {
    transfers(etcd_cluster(1, &[])[0].address()).await;
}

#[tokio::test]
#[ignore = "needs etcd: run ./scripts/test --long"]
async fn etcd_with_low_limits_and_auth() {
    let flags = LOW_LIMITS.map(|(name, value)| format!("--{name}={value}"));
    respects_limits_and_permissions(etcd_cluster(1, &flags.each_ref().map(String::as_str))[0].address());
}

#[test]
#[ignore = "needs etcd: run ./scripts/test --long"]
fn etcd_with_client_certificates() {
    let folder = tempfile::tempdir().expect("a directory");
    let files = certificates(folder.path());
    let (_etcd, at) = secure_etcd(folder.path(), &files);
    let [ca, cert, key] = &files;
    let flags = ["--command-timeout=30s", "--cacert", ca, "--cert", cert, "--key", key];
    assert_eq!(counts(&at, &flags, &lines("a/", 20, "1")), [20, 0, 0, 0]);
    assert_eq!(ok(&at, &[&flags[..], &["export", "a/"]].concat()).lines().count(), 20);
}
