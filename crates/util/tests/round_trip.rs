//! From etcd to Cetera and back, with snapshots (D-12 to D-14, M-6): what clients see stays the same.

mod files;
mod meaning;
mod store;

use std::path::Path;
use std::process::Command;

use cetera_testbed::Cluster;
use cetera_testbed::etcd::{etcd_cluster, etcdutl};
use cetera_testbed::process::Place;
use cetera_testbed::shell::succeed;
use cetera_testing::{Options, Server};
use store::{Restored, assert_same, client, fill, fill_many, guard, members, restore_as, save};

const ROOT: Option<(&str, &str)> = Some(("root", "secret"));

fn ours() -> Command {
    Command::new(env!("CARGO_BIN_EXE_etcdutl"))
}

/// Asserts that both implementations of `etcdutl` print the same JSON for `file`.
fn assert_same_output(file: &Path) {
    for command in [&["snapshot", "status"][..], &["hashkv"]] {
        // etcd's `hashkv` writes to the file.
        let copy = file.with_extension("copy");
        std::fs::copy(file, &copy).expect("a copy");
        let output = |mut program: Command| succeed(program.args(command).arg(&copy).args(["-w", "json"]));
        assert_eq!(output(ours()), output(etcdutl()), "{command:?}");
    }
}

#[tokio::test]
#[ignore = "needs etcd: run ./scripts/test --long"]
async fn a_cetera_snapshot_restores_into_etcd() {
    let folder = tempfile::tempdir().expect("a folder");
    for (seed, user) in [(1, None), (2, ROOT)] {
        let server = keeping_alarms().start().expect("a server");
        let here = server.endpoint();
        fill(&client(here, None), seed).await;
        if user.is_some() {
            guard(here, seed).await;
        }
        let file = folder.path().join(seed.to_string());
        save(here, user, &file).await;
        assert_same_output(&file);
        let back = Restored::start(&file);
        assert_same((here, user), (&back.endpoint, user)).await;
    }
}

/// Returns the options of a server that, like etcd, never clears a NOSPACE alarm by itself.
fn keeping_alarms() -> Options {
    Options::new().flag("nospace-alarm-clears", "false")
}

/// Restores a snapshot of an etcd to a member, and that one's to an etcd: all three tell the same.
async fn go_round(etcd: &Cluster, user: Option<(&'static str, &'static str)>, folder: &Path) {
    let from = etcd[0].address();
    let [theirs, data, again] = ["theirs", "member", "again"].map(|name| folder.join(name));
    save(from, user, &theirs).await;
    assert_same_output(&theirs);
    let place = Place::alone().expect("free ports");
    restore_as(&place, ours(), &theirs, &data);
    let server =
        keeping_alarms().directory(&data).flag("name", &place.name).start().expect("it starts on what was restored");
    let here = server.endpoint();
    assert_same((from, user), (here, user)).await;
    save(here, user, &again).await;
    assert_same_output(&again);
    let back = Restored::start_as(place, &again);
    assert_same((from, user), (&back.endpoint, user)).await;
    assert_eq!(members(here, user).await, members(&back.endpoint, user).await);
}

#[tokio::test]
#[ignore = "needs etcd: run ./scripts/test --long"]
async fn an_etcd_snapshot_restores_into_cetera_and_back() {
    for seed in 1..=3 {
        let etcd = etcd_cluster(1, &[]);
        let folder = tempfile::tempdir().expect("a folder");
        fill(&etcd.full_client(), seed).await;
        if seed > 1 {
            guard(etcd[0].address(), seed).await;
        }
        go_round(&etcd, ROOT.filter(|_| seed > 1), folder.path()).await;
    }
}

/// The same with many keys. For a large run, set `ROUND_TRIP_KEYS=1000000` and use a release build.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs etcd: run ./scripts/test --long"]
async fn many_keys_survive_a_round_trip() {
    let keys = std::env::var("ROUND_TRIP_KEYS").map_or(5_000, |keys| keys.parse().expect("a number of keys"));
    let etcd = etcd_cluster(1, &[]);
    let folder = tempfile::tempdir().expect("a folder");
    fill_many(&etcd.full_client(), keys).await;
    guard(etcd[0].address(), 1).await;
    go_round(&etcd, ROOT, folder.path()).await;
}

/// `--bump-revision`: clients never see a revision twice. Both tools do the same, and each reads what the other made.
#[tokio::test]
#[ignore = "needs etcd: run ./scripts/test --long"]
async fn a_revision_bump_matches_etcd() {
    let etcd = etcd_cluster(1, &[]);
    let folder = tempfile::tempdir().expect("a folder");
    let theirs = folder.path().join("theirs");
    etcd.full_client().put("a", "1").await.expect("a key");
    etcd.full_client().put("b", "2").await.expect("a key");
    etcd.full_client().delete("a").await.expect("a deletion");
    save(etcd[0].address(), None, &theirs).await;
    let raise = ["snapshot", "restore", "--bump-revision=1000", "--mark-compacted", "--data-dir"];
    let [one, other] = ["ours", "etcds"].map(|name| folder.path().join(name));
    succeed(ours().args(raise).arg(&one).arg(&theirs));
    succeed(etcdutl().args(raise).arg(&other).arg(&theirs));
    let raised = other.join("member/snap/db");
    let output = |mut program: Command, file: &Path| succeed(program.arg("hashkv").arg(file));
    let expected = output(ours(), &raised);

    // What etcd's tool made is a file that ours restores, as it is.
    let third = folder.path().join("third");
    succeed(ours().args(["snapshot", "restore", "--skip-hash-check", "--data-dir"]).arg(&third).arg(&raised));
    for data in [&one, &third] {
        let server = Server::on(data).expect("it starts on what was restored");
        let here = client(server.endpoint(), None);
        let found = here.get("").prefix().await.expect("all keys");
        assert_eq!((found.revision(), found.kvs.len()), (1_004, 1));
        let file = data.with_extension("snapshot");
        save(server.endpoint(), None, &file).await;
        assert_eq!(output(ours(), &file), expected);
        assert_eq!(output(etcdutl(), &file), expected);
        assert_eq!(here.put("c", "3").await.expect("a key").revision(), 1_005);
    }
    assert_eq!(output(etcdutl(), &raised), expected);
}
