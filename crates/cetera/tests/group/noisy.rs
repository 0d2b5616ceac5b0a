//! Tests `top` and `limit` with real processes.

use std::process::Command;

use cetera_etcd::Client;
use cetera_testbed::shell::run;
use cetera_testbed::wait::eventually;
use serde_json::Value;

use crate::group::member::{CETERA, Member, Place, ctl, page, until};
use crate::group::{cluster, three};

const ROOT: &str = "--user=root:root";

fn start(places: &[Place; 3]) -> [Member; 3] {
    let members = places.each_ref().map(|place| place.start(&[&cluster(&places.each_ref()), "--bcrypt-cost=4"]));
    members.iter().for_each(Member::await_serving);
    members
}

fn json(place: &Place, arguments: &[&str]) -> Value {
    serde_json::from_str(&until(&place.client, &[arguments, &["-w=json"]].concat(), |_| true)).expect("JSON")
}

#[tokio::test(flavor = "multi_thread")]
async fn a_writer_a_lister_and_a_watch_leak_are_found_and_contained() {
    let dir = tempfile::tempdir().expect("a directory");
    let places = three(&dir);
    let mut members = start(&places).map(Some);
    let root = |arguments: &[&str]| ctl(&places[0].client, &[&[ROOT], arguments].concat());
    for name in ["root", "writer", "lister", "leaker"] {
        until(&places[0].client, &["user", "add", &format!("{name}:{name}")], |_| true);
        ctl(&places[0].client, &["user", "grant-role", name, "root"]).expect("a role");
    }
    ctl(&places[0].client, &["auth", "enable"]).expect("auth is enabled");
    let client =
        |name: &str, at: usize| Client::builder(&places[at].client).user(name, name).build().expect("a client");
    let (writers, lister, leaker) =
        ([client("writer", 1), client("writer", 2)], client("lister", 2), client("leaker", 1));
    for number in 0..100 {
        writers[number % 2].put(format!("/jobs/new/{}", number % 10), "secret value").await.expect("a put");
    }
    let mut watches = Vec::new();
    for number in 0..20 {
        lister.get("/jobs/").prefix().await.expect("a list");
        watches.push(leaker.watch(format!("/config/{number}")).await.expect("a watch"));
    }

    let first = |order: &str, table: &str| {
        json(&places[0], &[ROOT, "top", "--window=5m", "--sort-by", order])[table][0].clone()
    };
    eventually("every put is counted", || {
        let writer = first("written", "clients");
        (writer["name"] == "writer" && writer["written_bytes"] == 2_300 && writer["estimate"] == false)
            .then_some(())
            .ok_or(writer)
    });
    // Any view omits a member that is slow to respond.
    eventually("the lister ranks first", || {
        let (reader, read) = (first("read", "clients"), first("read", "keys"));
        (reader["name"] == "lister" && read["key"] == "/jobs/").then_some(()).ok_or((reader, read))
    });
    eventually("every watch is counted", || {
        let leak = first("watches", "prefixes");
        (leak["prefix"] == "/config/" && leak["watches"] == 20).then_some(()).ok_or(leak)
    });
    assert!(!root(&["top"]).expect("a view").contains("secret"));
    assert!(page(&places[1].peer, "POST /cetera/traffic/60").starts_with("HTTP/1.1 403"));

    eventually("a limit", || root(&["limit", "set", "--client=writer", "--writes-per-second=1"]));
    eventually("a limit", || root(&["limit", "set", "--client=lister", "--reads-per-second=1"]));
    eventually("a limit", || root(&["limit", "set", "--client=leaker", "--watches=20"]));
    // A list is linearizable, so these members then know the limits.
    places.iter().for_each(|place| drop(json(place, &[ROOT, "limit", "list"])));
    let lease = writers[0].grant_lease(std::time::Duration::from_secs(60)).await.expect("the first write");
    let mut errors = [None, None];
    while errors.contains(&None) {
        errors[0] = writers[0].put("/jobs/x", "").await.err().map(|error| error.to_string());
        errors[1] = lister.get("/jobs/x").await.err().map(|error| error.to_string());
    }
    assert!(
        errors[0].as_ref().is_some_and(|it| it.contains("\"writer\" is limited to 1 writes per second")),
        "{errors:?}"
    );
    for number in 0..5 {
        writers[0].delete(format!("/jobs/new/{number}")).await.expect("a key can always be released");
    }
    writers[0].renew_lease(lease).await.expect("renewals are not limited");
    (0..3)
        .for_each(|_| drop(ctl(&places[2].client, &["--user=lister:lister", "endpoint", "health"]).expect("healthy")));
    let refused = ctl(&places[1].client, &["--user=leaker:leaker", "watch", "/config/"]).expect_err("a limit");
    assert!(refused.contains("ResourceExhausted") && refused.contains("20 watches"), "{refused}");
    let metrics = page(&places[1].client, "GET /metrics");
    assert!(metrics.contains("resource=\"watches\"} 20") && !metrics.contains("leaker"));
    drop(watches);
    eventually("the watches have ended", || {
        let leaker = json(&places[0], &[ROOT, "limit", "list"])["limits"][0].clone();
        (leaker["usage"]["watches"] == 0 && leaker["rejected"] == 1).then_some(()).ok_or(leaker)
    });

    // The view does not need a quorum, but a login does.
    root(&["auth", "disable"]).expect("auth is disabled");
    members[1..].fill_with(|| None);
    let alone = json(&places[0], &["top"]);
    assert_eq!((&alone["members"], alone["missing"].as_array().map(Vec::len)), (&1.into(), Some(2)));
}

#[test]
fn a_prefix_limit_survives_restarts_and_a_snapshot() {
    let dir = tempfile::tempdir().expect("a directory");
    let (places, file) = (three(&dir), dir.path().join("snapshot.db").display().to_string());
    let members = start(&places);
    let snapshot_has_bucket = || {
        until(&places[0].client, &["snapshot", "save", &file], |_| true);
        std::fs::read(&file).expect("a snapshot").windows(12).any(|bytes| bytes == b"ceteraLimits")
    };
    assert!(!snapshot_has_bucket());
    for (arguments, error) in [
        (&["remove", "--prefix=/a/"][..], "no such limit"),
        (&["set", "--prefix=/a/"], "at least one of"),
        (&["set", "--prefix=/a/", "--keys=-1"], "--keys"),
        (&["set", "--prefix=/a/", "--bytes=1 parsec"], "--bytes"),
        (&["set", "--prefix=/a/", "--watches=1"], "only to a --client"),
        (&["set", "--client=10.0.0.0/8", "--watches=1"], "one IP address"),
        (&["set", "--prefix=/a/", "--client=a", "--keys=1"], "either"),
    ] {
        let output = ctl(&places[0].client, &[&["limit"], arguments].concat()).expect_err("invalid");
        assert!(output.contains(error), "{output}");
    }
    until(&places[0].client, &["limit", "set", "--prefix=/a/", "--keys=1"], |_| true);
    until(&places[1].client, &["put", "/a/1", "v"], |_| true);
    // The snapshot must include the key, which another member has acknowledged.
    until(&places[0].client, &["get", "/a/1"], |found| found.contains("/a/1"));
    assert!(snapshot_has_bucket());
    drop(members);
    let is_enforced = |place: &Place| {
        until(&place.client, &["put", "/b/1", "v"], |_| true);
        let error = ctl(&place.client, &["put", "/a/2", "v"]).expect_err("the limit");
        assert!(error.contains("prefix /a/ is limited to 1 keys"), "{error}");
    };
    let members = start(&places);
    places.iter().for_each(is_enforced);
    drop(members);

    let restored = Place::new("restored", dir.path());
    let flags = [
        "--name=restored".to_owned(),
        cluster(&[&restored]),
        format!("--initial-advertise-peer-urls={}", restored.peer),
    ];
    let mut restore = Command::new(CETERA);
    run(restore.args(["util", "snapshot", "restore", &file, "--data-dir"]).arg(&restored.data).args(flags))
        .expect("restored");
    let _member = restored.start(&[]);
    is_enforced(&restored);
    ctl(&restored.client, &["limit", "remove", "--prefix=/a/"]).expect("removed");
    ctl(&restored.client, &["put", "/a/2", "v"]).expect("no limit");
}
