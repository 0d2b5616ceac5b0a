//! Tests the comparison with etcd members, fencing and finalizing, against real etcd.

use cetera_proto::ceterapb::migration_member::{Agreement, Implementation as Program};
use cetera_proto::ceterapb::{
    Limit, LimitSetRequest, LimitSetResponse, MigrationFinalizeResponse, MigrationStatusResponse,
};
use cetera_proto::etcdserverpb as pb;
use cetera_testbed::calls::Status;
use cetera_testbed::cluster::ELECTION;
use cetera_testbed::wait::{eventually, retry, until};
use cetera_testbed::{Client, Cluster, Member};

use crate::ctl::Ctl as _;
use crate::programs::Implementation::{Cetera, Etcd};

const FLAGS: [&str; 3] = ["--heartbeat-interval=50", "--election-timeout=500", "--strict-reconfig-check=false"];
const ETCD_CHECKS: [&str; 3] = [
    "--feature-gates=InitialCorruptCheck=true,CompactHashCheck=true",
    "--corrupt-check-time=200ms",
    "--compact-hash-check-time=200ms",
];

/// Requests the status without logging in.
fn status(member: &Member) -> Result<MigrationStatusResponse, Status> {
    Client::connect(&member.launch.place.client)?.call("/ceterapb.Migration/Status", &())
}

fn finalize(member: &Member) -> Result<bool, Status> {
    Ok(member.client().call::<MigrationFinalizeResponse>("/ceterapb.Migration/Finalize", &())?.was_migrating)
}

/// Waits until `member` reports that it is fenced because of the etcd member `etcd`.
fn await_fenced(member: &Member, etcd: u64) {
    eventually("a fence with its reason", || {
        let status = status(member).map_err(|error| error.message)?;
        let own = status.members.iter().find(|it| it.name == member.name()).expect("it lists itself");
        let is_explained = own.problem.starts_with(&format!("etcd member {etcd:x} has a different hash"));
        (own.fenced && is_explained).then_some(()).ok_or(format!("{status:?}"))
    });
    member.await_log("differs from that of an etcd member");
}

/// Changes a value in the database of a stopped etcd member. bbolt has no checksums for data.
fn corrupt(member: &Member, from: &[u8; 8], to: &[u8; 8]) {
    let path = member.launch.data_dir.join("member/snap/db");
    let mut bytes = std::fs::read(&path).unwrap();
    let offsets: Vec<_> = (0..bytes.len()).filter(|offset| bytes[*offset..].starts_with(from)).collect();
    assert!(!offsets.is_empty());
    offsets.into_iter().for_each(|offset| bytes[offset..offset + to.len()].copy_from_slice(to));
    std::fs::write(path, bytes).unwrap();
}

/// Follows the remedy for a fenced member that has the correct data.
fn lift_fence(member: &mut Member) {
    member.stop();
    for entry in std::fs::read_dir(member.launch.data_dir.join("member")).unwrap().map(Result::unwrap) {
        if entry.file_name().to_string_lossy().starts_with("wrong-state.") {
            std::fs::remove_file(entry.path()).unwrap();
        }
    }
    member.start_as(Cetera);
}

#[test]
#[ignore = "needs etcd: run ./scripts/test --long"]
fn a_cetera_majority_yields_to_a_corrupt_etcd_member_until_the_operator_decides() {
    let mut cluster = Cluster::new(Cetera, 3, &FLAGS);
    cluster[0].launch.flags.extend(ETCD_CHECKS.map(String::from));
    cluster.iter_mut().for_each(|member| _ = member.start_as(Etcd));
    cluster.settle();
    cluster.despite_elections(|client| client.put("victim", "original"));
    let etcd = cluster.id(0);
    for command in ["user add root:secret", "role add root", "user grant-role root root", "auth enable"] {
        cluster[0].etcdctl(&command.split(' ').collect::<Vec<_>>()).unwrap();
    }
    cluster.set_user("root", "secret");
    let audit_log = cluster.dir.path().join("audit.log");
    cluster[1].launch.flags.push(format!("--audit-log={}", audit_log.display()));
    cluster[1..].iter_mut().for_each(|member| member.restart_as(Cetera));
    cluster[1].await_log("run `cetera migrate finalize`");

    // Both implementations check each other during writes and compactions, and find nothing.
    cluster[0].restart_as(Etcd);
    cluster[0].await_log("initial corruption checking passed");
    cluster.move_leader(0);
    let first = cluster.despite_elections(|client| client.put("key", "value"));
    eventually("all members to agree", || {
        let revision = cluster.despite_elections(|client| client.put("key", "value"));
        let request = pb::CompactionRequest { revision, physical: false };
        let _ = cluster[0].client().call::<()>("KV/Compact", &request);
        let status = status(&cluster[1]).expect("a status");
        let agree = status.members.iter().all(|it| it.agreement() == Agreement::Agrees && it.agreed_revision > first);
        agree.then_some(()).ok_or(status)
    });
    cluster[0].await_log("successfully checked hash on whole cluster");
    cluster[0].await_log("finished peer corruption check");
    assert_eq!(cluster[0].etcdctl(&["alarm", "list"]), Ok(String::new()));
    let report = status(&cluster[2]).unwrap();
    let runs_etcd = report.members.iter().filter(|it| it.implementation() == Program::Etcd);
    assert_eq!(runs_etcd.map(|it| (it.id, it.is_leader)).collect::<Vec<_>>(), [(etcd, true)]);
    let metrics = cluster[1].http_get("/metrics").unwrap();
    assert!(metrics.contains("cetera_migration_members{implementation=\"etcd\"} 1\n"), "{metrics}");
    let refusal = finalize(&cluster[1]).unwrap_err();
    assert!(refusal.message.contains(&format!("m1 ({etcd:x}): still running etcd")), "{refusal:?}");
    let is_audited = |line: &str| line.contains("Migration/Finalize") && line.contains("\"user\":\"root\"");
    until("the audit line", || std::fs::read_to_string(&audit_log).unwrap().lines().any(is_audited));
    let anonymous = Client::connect(&cluster[1].launch.place.client).unwrap();
    let denial = anonymous.call::<()>("/ceterapb.Migration/Finalize", &()).unwrap_err();
    assert_eq!(denial.message, "etcdserver: user name is empty");

    // The etcd member returns with another value. It keeps serving, and the Cetera members stop.
    cluster[0].stop();
    corrupt(&cluster[0], b"original", b"modified");
    cluster[0].launch.flags = FLAGS.map(String::from).to_vec();
    cluster[0].start_as(Etcd);
    cluster[1..].iter().for_each(|member| await_fenced(member, etcd));
    assert_eq!(anonymous.get("victim").unwrap_err().message, "etcdserver: unhealthy cluster");
    cluster[1].stop();
    cluster[1].start_as(Cetera);
    await_fenced(&cluster[1], etcd);
    cluster[0].await_ready();
    retry(ELECTION, || cluster[0].connect()?.put("while fenced", "kept"));
    // etcd's own checks skip fenced members, so they do not stop the cluster.
    cluster[0].launch.flags.extend(ETCD_CHECKS.map(String::from));
    // A clean stop would wait for a fenced member to take over leadership.
    cluster[0].kill();
    cluster[0].restart_as(Etcd);
    cluster[0].await_log("finished peer corruption check");
    assert_eq!(cluster[0].etcdctl(&["alarm", "list"]), Ok(String::new()));

    // The operator decides for the Cetera members.
    cluster[0].kill();
    cluster[1..].iter_mut().for_each(lift_fence);
    cluster.settle();
    let follower = 3 - cluster.leader();
    assert!(finalize(&cluster[follower]).unwrap_err().message.contains("m1"));
    cluster.remove(0);
    let limit = LimitSetRequest { limit: Some(Limit { prefix: "/a/".into(), keys: 1, ..Limit::default() }) };
    let set_limit = || cluster[follower].client().call::<LimitSetResponse>("/ceterapb.Traffic/LimitSet", &limit);
    cluster.settle();
    let refusal = set_limit().unwrap_err();
    assert!(refusal.message.contains("during a migration"), "{refusal:?}");
    assert_eq!(finalize(&cluster[follower]), Ok(true));
    set_limit().unwrap();
    assert_eq!(finalize(&cluster[follower]), Ok(false));
    let member = &cluster[follower];
    assert_eq!(member.client().get("victim"), Ok(Some("original".into())));
    assert_eq!(member.client().get("while fenced"), Ok(Some("kept".into())));
    until("cluster version 3.7", || member.http_get("/version").is_ok_and(|it| it.contains("\"etcdcluster\":\"3.7")));
}
