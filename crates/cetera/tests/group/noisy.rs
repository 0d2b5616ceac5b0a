//! Tests `top` and `limit` with real processes.

use cetera_etcd::Client;
use cetera_etcd::raw::RawStream;
use cetera_proto::etcdserverpb::watch_request::RequestUnion;
use cetera_proto::etcdserverpb::{WatchCreateRequest, WatchRequest, WatchResponse};
use cetera_proto::services::MethodId;
use cetera_testbed::Member;
use cetera_testbed::wait::eventually;
use serde_json::Value;

use crate::ctl::Ctl as _;
use crate::group::{page, sole, three};
use crate::programs::Implementation::Cetera;

const ROOT: &str = "--user=root:root";

fn json(member: &Member, arguments: &[&str]) -> Value {
    serde_json::from_str(&member.ok(&[arguments, &["-w=json"]].concat())).expect("JSON")
}

/// Returns the texts of the status's findings with this code.
pub(super) fn findings(member: &Member, code: &str) -> Vec<String> {
    let status: Value = serde_json::from_str(&member.http_get("/cetera/status").expect("a response")).expect("JSON");
    let all = status["findings"].as_array().expect("a list").iter();
    all.filter(|it| it["code"] == code).map(|it| it["text"].as_str().expect("a text").to_owned()).collect()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: run ./scripts/test --long"]
async fn a_writer_a_lister_and_a_watch_leak_are_found_and_contained() {
    let cluster = three(&[]);
    cluster.start_all().settle();
    let root = |arguments: &[&str]| cluster[0].ctl(&[&[ROOT], arguments].concat());
    for name in ["root", "writer", "lister", "leaker"] {
        cluster[0].ok(&["user", "add", &format!("{name}:{name}")]);
        cluster[0].ctl(&["user", "grant-role", name, "root"]).expect("a role");
    }
    cluster[0].ctl(&["auth", "enable"]).expect("auth is enabled");
    // A member that has not applied this would serve its clients anonymously.
    cluster
        .iter()
        .for_each(|member| _ = member.await_output(&[ROOT, "auth", "status"], |status| status.contains("true")));
    let client =
        |name: &str, at: usize| Client::builder(cluster[at].address()).user(name, name).build().expect("a client");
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
        json(&cluster[0], &[ROOT, "top", "--window=5m", "--sort-by", order])[table][0].clone()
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
    assert!(page(&cluster[1].launch.place.peer, "POST /cetera/traffic/60").starts_with("HTTP/1.1 403"));

    assert_eq!(findings(&cluster[0], "limit_rejecting").pop(), None);
    root(&["limit", "set", "--client=writer", "--writes-per-second=1"]).expect("a limit");
    root(&["limit", "set", "--client=lister", "--reads-per-second=1"]).expect("a limit");
    root(&["limit", "set", "--client=leaker", "--watches=20"]).expect("a limit");
    // A list is linearizable, so these members then know the limits.
    cluster.iter().for_each(|member| drop(json(member, &[ROOT, "limit", "list"])));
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
    (0..3).for_each(|_| drop(cluster[2].ctl(&["--user=lister:lister", "endpoint", "health"]).expect("healthy")));
    let refused = cluster[1].ctl(&["--user=leaker:leaker", "watch", "/config/"]).expect_err("a limit");
    assert!(refused.contains("ResourceExhausted") && refused.contains("20 watches"), "{refused}");
    let metrics = page(cluster[1].address(), "GET /metrics");
    assert!(metrics.contains("resource=\"watches\"} 20") && !metrics.contains("leaker"));
    eventually("the status names each limit", || {
        let text = findings(&cluster[0], "limit_rejecting").concat();
        assert!(!["writer", "lister", "leaker", "127.0.0.1"].iter().any(|name| text.contains(name)), "{text}");
        let flags = ["--writes-per-second", "--reads-per-second", "--watches"];
        flags.iter().all(|flag| text.contains(flag)).then_some(()).ok_or(text)
    });
    drop(watches);
    eventually("the watches have ended", || {
        let leaker = json(&cluster[0], &[ROOT, "limit", "list"])["limits"][0].clone();
        (leaker["usage"]["watches"] == 0 && leaker["rejected"] == 1).then_some(()).ok_or(leaker)
    });

    // The view does not need a quorum, but a login does.
    root(&["auth", "disable"]).expect("auth is disabled");
    cluster[1..].iter().for_each(Member::kill);
    let alone = json(&cluster[0], &["top"]);
    assert_eq!((&alone["members"], alone["missing"].as_array().map(Vec::len)), (&1.into(), Some(2)));
}

#[test]
#[ignore = "slow: run ./scripts/test --long"]
fn a_prefix_limit_survives_restarts_and_a_snapshot() {
    let dir = tempfile::tempdir().expect("a directory");
    let (cluster, file) = (three(&[]), dir.path().join("snapshot.db").display().to_string());
    cluster.start_all().settle();
    let snapshot_has_bucket = || {
        cluster[0].ok(&["snapshot", "save", &file]);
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
        let output = cluster[0].ctl(&[&["limit"], arguments].concat()).expect_err("invalid");
        assert!(output.contains(error), "{output}");
    }
    cluster[0].ok(&["limit", "set", "--prefix=/a/", "--keys=1"]);
    cluster[1].ok(&["put", "/a/1", "v"]);
    // A member that is slow to respond postpones the allowance.
    eventually("an existing key can grow", || {
        cluster[0].ok(&["limit", "set", "--prefix=/a/", "--bytes=1"]);
        cluster[1].ctl(&["put", "/a/1", "longer"])
    });
    // The snapshot must include the key, which another member has acknowledged.
    cluster.settle();
    assert!(snapshot_has_bucket());
    let is_enforced = |member: &Member| {
        member.ok(&["put", "/b/1", "v"]);
        let error = member.ctl(&["put", "/a/2", "v"]).expect_err("the limit");
        assert!(error.contains("prefix /a/ is limited to 1 keys"), "{error}");
    };
    cluster.start_all().settle();
    cluster.iter().for_each(is_enforced);
    cluster.kill_all();

    let restored = sole("restored");
    restored.restore(&mut Cetera.restore(&file));
    restored.start().await_ready();
    is_enforced(&restored);
    restored.ok(&["put", "/a/1", "still longer"]);
    restored.ctl(&["limit", "remove", "--prefix=/a/"]).expect("removed");
    restored.ctl(&["put", "/a/2", "v"]).expect("no limit");
}

#[test]
#[ignore = "slow: run ./scripts/test --long"]
fn a_limit_is_reported_only_while_it_rejects_requests() {
    let member = sole("m");
    member.start_with(&["--max-request-bytes=1000"]).await_ready();
    member.ok(&["limit", "set", "--prefix=/secret/", "--keys=1"]);
    member.ok(&["put", "/secret/1", "v"]);
    member.ctl(&["put", "large", &"v".repeat(2_000)]).expect_err("an oversized request");
    assert_eq!(findings(&member, "limit_rejecting").pop(), None);
    (0..2).for_each(|_| drop(member.ctl(&["put", "/secret/2", "v"]).expect_err("the limit")));
    let await_count = |count| {
        eventually("the warnings", || {
            let texts = findings(&member, "limit_rejecting");
            if texts.len() == count { Ok(texts.concat()) } else { Err(texts) }
        })
    };
    let text = await_count(1);
    assert!(text.contains("--keys") && !text.contains("secret"), "{text}");
    await_count(0);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: run ./scripts/test --long"]
async fn watches_take_over_the_share_of_an_absent_member_within_the_total() {
    let cluster = three(&[]);
    cluster.start_all().settle();
    cluster[0].ok(&["limit", "set", "--client=127.0.0.1", "--watches=2"]);
    // Sends 8 requests at once, and returns their stream with the number of watches that were accepted.
    let resume = async |at: usize, start_revision: i64| {
        cluster[at].await_output(&["limit", "list"], |list| list.contains("watches="));
        let client = Client::new(cluster[at].address()).expect("a client");
        let mut stream: RawStream<_, WatchResponse> = client.stream_raw(MethodId::Watch).await.expect("a stream");
        let create = WatchCreateRequest { key: "k".into(), start_revision, ..Default::default() };
        let (request, mut accepted) = (WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) }, 0);
        for _ in 0..8 {
            stream.send(&request).await.expect("sent");
        }
        for _ in 0..8 {
            accepted += usize::from(!stream.message().await.expect("open").expect("a response").canceled);
        }
        (accepted, stream, client)
    };
    let own = [resume(0, 0).await, resume(1, 0).await, resume(2, 0).await];
    assert!(own.iter().all(|it| it.0 == 2));
    cluster[0].kill();
    assert_eq!(resume(1, 0).await.0, 0, "new watches get only the member's own share");
    let moved = tokio::join!(resume(1, 1), resume(2, 1));
    assert_eq!(moved.0.0 + moved.1.0, 2);
    cluster[0].start().await_ready();
    cluster.settle();
    assert_eq!(resume(0, 0).await.0, 0, "its share is still in use");
    cluster[1].kill();
    assert_eq!(resume(0, 1).await.0, 2 + moved.0.0);
}

#[test]
#[ignore = "slow: run ./scripts/test --long"]
fn transfers_slow_down_under_a_rate_limit() {
    let (member, dir) = (sole("m"), tempfile::tempdir().expect("a directory"));
    let file = dir.path().join("keys.jsonl").display().to_string();
    let lines: Vec<_> = (0..600).map(|n| format!(r#"{{"key":"/app/{}/{n}","value":"v"}}"#, n % 4)).collect();
    std::fs::write(&file, lines.join("\n")).expect("written");
    member.start().await_ready();
    member.ok(&["limit", "set", "--client=127.0.0.1", "--writes-per-second=3", "--reads-per-second=3"]);
    member.ok(&["import", &file]);
    assert_eq!(member.ok(&["export", "/app/"]).matches(r#""key""#).count(), 600);
    assert_eq!(member.ok(&["ls", "/app/"]).lines().count(), 4);
    member.ok(&["limit", "set", "--client=127.0.0.1", "--writes-per-second=1"]);
    member.ok(&["lock", "name", "true"]);
}
