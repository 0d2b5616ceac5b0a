//! A snapshot means the same to Cetera and to etcd: the revision never moves backwards, and leases renew in full.

use std::fs::File;
use std::path::{Path, PathBuf};
use std::time::Duration;

use cetera_bolt::file::Database;
use cetera_bolt::schema::{AlarmMember, Auth, Lease, Meta, Record, Tables};
use cetera_bolt::snapshot::Planner;
use cetera_etcd::LeaseId;
use cetera_etcd::raw::proto::etcdserverpb::AlarmType;
use cetera_storage::revision::Revision;
use cetera_testbed::shell::succeed;
use cetera_testing::Server;

use crate::round_trip::store::{Restored, assert_same, client, save};
use crate::round_trip::{assert_same_output, ours};

/// Writes a snapshot in which the key `a` is put at every revision from 2 to `last`.
fn write(path: PathBuf, mut tables: Tables, last: u8) -> PathBuf {
    tables.meta.conf_state = Some(Default::default());
    let payload = |at: u8| [&b"\n\x01a\x10\x02\x18"[..], &[at, 0x20, at - 1], b"\x2a\x011"].concat();
    let revision = |at: u8| Revision::new(at.into(), 0);
    let mut planner = Planner::new(tables).expect("a plan");
    (2..=last).for_each(|at| planner.record(revision(at), false, payload(at).len()).expect("a record"));
    let mut writer = planner.finish().and_then(|plan| plan.writer(Vec::new())).expect("a writer");
    for at in 2..=last {
        writer.record(&Record { revision: revision(at), tombstone: false, payload: &payload(at) }).expect("as planned");
    }
    std::fs::write(&path, writer.finish().expect("as planned")).expect("a file");
    path
}

fn restore(file: &Path, flags: &[&str]) -> Server {
    let data = file.with_extension(format!("ours{}", flags.len()));
    succeed(ours().args(["snapshot", "restore", "--data-dir"]).arg(&data).args(flags).arg(file));
    Server::on(data).expect("it starts")
}

async fn revision(endpoint: &str) -> i64 {
    client(endpoint, None).get("").prefix().await.expect("all keys").revision()
}

#[tokio::test]
#[ignore = "slow: run ./scripts/test --long"]
async fn a_compaction_above_the_last_record_sets_the_revision() {
    check_late_compactions(false).await;
}

async fn check_late_compactions(with_etcd: bool) {
    let folder = tempfile::tempdir().expect("a folder");
    // The last record, and the scheduled and finished compactions. The store was at revision 6.
    let cases = [
        (4, Some(6), Some(4)),
        (4, Some(6), None),
        (4, Some(6), Some(6)),
        (0, Some(6), Some(6)),
        (6, Some(5), Some(2)),
    ];
    for (case, (last, scheduled_compact, finished_compact)) in cases.into_iter().enumerate() {
        let meta = Meta { scheduled_compact, finished_compact, ..Meta::default() };
        let file = write(folder.path().join(case.to_string()), Tables { meta, ..Tables::default() }, last);
        assert!(
            succeed(ours().args(["hashkv", "-w", "json"]).arg(&file)).contains("\"hashRevision\":6"),
            "case {case}"
        );
        let bumped = restore(&file, &["--bump-revision=1", "--mark-compacted"]);
        assert_eq!(revision(bumped.endpoint()).await, 7, "case {case}");

        let (server, exported) = (restore(&file, &[]), folder.path().join(format!("{case}-exported")));
        assert_eq!(revision(server.endpoint()).await, 6, "case {case}");
        client(server.endpoint(), None).get("a").revision(4).await.expect_err("compacted");
        save(server.endpoint(), None, &exported).await;
        assert_eq!(revision(restore(&exported, &[]).endpoint()).await, 6, "case {case}");
        if with_etcd {
            assert_same_output(&file);
            assert_same((server.endpoint(), None), (&Restored::start(&exported).endpoint, None)).await;
        }
    }
}

#[tokio::test]
async fn an_empty_store_keeps_the_revision_of_its_compacted_deletion() {
    check_empty_store(false).await;
}

async fn check_empty_store(with_etcd: bool) {
    let (folder, server) = (tempfile::tempdir().expect("a folder"), Server::start().expect("a server"));
    let (here, file) = (client(server.endpoint(), None), folder.path().join("empty"));
    here.put("a", "1").await.expect("a key");
    here.delete("a").await.expect("a deletion");
    here.compact(3).await.expect("a compaction");
    save(server.endpoint(), None, &file).await;
    assert!(succeed(ours().args(["snapshot", "status", "-w", "json"]).arg(&file)).contains("\"revision\":3"));
    let restored = restore(&file, &[]);
    assert_eq!(revision(restored.endpoint()).await, 3);
    assert_eq!(revision(restore(&file, &["--bump-revision=1", "--mark-compacted"]).endpoint()).await, 4);
    if with_etcd {
        assert_same((restored.endpoint(), None), (&Restored::start(&file).endpoint, None)).await;
    }
}

#[tokio::test]
async fn a_lease_with_a_remaining_ttl_renews_in_full() {
    check_lease_renewal(false).await;
}

async fn check_lease_renewal(with_etcd: bool) {
    let folder = tempfile::tempdir().expect("a folder");
    let leases = vec![Lease { id: 7, ttl: 600, remaining_ttl: 100 }];
    let server = restore(&write(folder.path().join("in"), Tables { leases, ..Tables::default() }, 2), &[]);
    let left =
        async |endpoint: &str| client(endpoint, None).time_to_live(LeaseId::new(7)).await.expect("a lease").remaining;
    let assert_renews = async |endpoint: &str| {
        client(endpoint, None).renew_lease(LeaseId::new(7)).await.expect("renewed");
        assert!(left(endpoint).await > Duration::from_secs(500));
    };
    assert!(left(server.endpoint()).await < Duration::from_secs(110));
    let exported = folder.path().join("out");
    save(server.endpoint(), None, &exported).await;
    assert_eq!(tables(&exported).leases, [Lease { id: 7, ttl: 600, remaining_ttl: 0 }]);
    assert_renews(server.endpoint()).await;
    if with_etcd {
        assert_renews(&Restored::start(&exported).endpoint).await;
    }
}

#[tokio::test]
#[ignore = "needs REAL_ETCD"]
async fn etcd_restores_the_same_revisions_and_leases() {
    check_late_compactions(true).await;
    check_empty_store(true).await;
    check_lease_renewal(true).await;
}

/// As in etcd, an alarm survives a restore under the ID of the old member.
#[tokio::test]
async fn alarms_and_the_auth_revision_survive() {
    let folder = tempfile::tempdir().expect("a folder");
    let alarms = vec![AlarmMember { member_id: 0xdead, alarm: AlarmType::Corrupt.into() }];
    let given = Tables { alarms, auth: Auth { enabled: false, revision: 42 }, ..Tables::default() };
    let server = restore(&write(folder.path().join("in"), given.clone(), 2), &[]);
    let (here, exported) = (client(server.endpoint(), None), folder.path().join("out"));
    save(server.endpoint(), None, &exported).await;
    let found = tables(&exported);
    assert_eq!((found.alarms, found.auth), (given.alarms, given.auth));
    here.put("a", "2").await.expect_err("the alarm is active");
    for alarm in here.alarms().await.expect("the alarms") {
        here.disarm(alarm).await.expect("disarmed");
    }
    here.put("a", "2").await.expect("writes are accepted again");
}

fn tables(file: &Path) -> Tables {
    Tables::read(&Database::open(File::open(file).expect("a file")).expect("a snapshot")).expect("tables")
}
