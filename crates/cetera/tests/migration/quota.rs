//! Tests that `cetera migrate status` names the quota that etcd needs for the data.

use cetera_proto::etcdserverpb as pb;
use cetera_testbed::{Cluster, Member};
use serde_json::Value;

use crate::programs::Implementation::{Cetera, Etcd};
use crate::programs::cetera;

const FLAGS: [&str; 2] = ["--quota-backend-bytes=4194304", "--strict-reconfig-check=false"];

/// Writes about 60% of the quota.
fn fill(member: &Member, value_bytes: usize) {
    let client = member.client();
    for batch in 0..25_000 / value_bytes {
        let put = |n| {
            let (key, value) = (format!("{batch}/{n}").into(), vec![b'v'; value_bytes].into());
            let request = pb::request_op::Request::RequestPut(pb::PutRequest { key, value, ..Default::default() });
            pb::RequestOp { request: Some(request) }
        };
        let txn = pb::TxnRequest { success: (0..100).map(put).collect(), ..Default::default() };
        client.call::<()>("KV/Txn", &txn).unwrap();
    }
}

/// Returns the finding's severity, and the flag in its remedy.
fn finding(member: &Member) -> Option<(String, String)> {
    let endpoints = format!("--endpoints={}", member.launch.address());
    let report = cetera(&["migrate", "status", "--wait", "-w", "json", &endpoints]).unwrap();
    let report: Value = serde_json::from_str(&report).unwrap();
    let finding = report["findings"].as_array().unwrap().iter().find(|finding| finding["code"] == "etcd-quota")?;
    assert!(!finding["message"].as_str().unwrap().contains("up to"), "the size was measured: {finding}");
    let flag = finding["remedy"].as_str().unwrap().split(' ').find(|word| word.starts_with("--quota")).unwrap();
    Some((finding["severity"].as_str().unwrap().to_owned(), flag.to_owned()))
}

#[test]
fn the_quota_covers_the_size_of_a_snapshot() {
    let cluster = Cluster::start(Cetera, 1, &FLAGS);
    let member = &cluster[0];
    assert_eq!(finding(member), None);
    fill(member, 2_100);
    let (severity, flag) = finding(member).unwrap();
    let (needed, snapshot) = (flag.split_once('=').unwrap().1.parse().unwrap(), member.client().snapshot().unwrap());
    assert!((snapshot.len()..2 * snapshot.len()).contains(&needed), "{flag} for {} bytes", snapshot.len());
    assert_eq!(severity, "note");
}

/// The first size leaves half of each page empty, and etcd packs the second less tightly than a snapshot does.
#[test]
#[ignore = "needs REAL_ETCD"]
fn an_etcd_learner_with_that_quota_has_room() {
    for value_bytes in [2_100, 1_250] {
        let mut cluster = Cluster::start(Etcd, 1, &FLAGS);
        cluster[0].restart_as(Cetera);
        fill(&cluster[0], value_bytes);
        let (severity, flag) = finding(&cluster[0]).unwrap();
        assert_eq!(severity, "warning");
        cluster.flags.push(flag);
        let learner = cluster.add(true);
        cluster[learner].start_as(Etcd).await_ready();
        cluster.promote(learner);
        cluster[learner].client().put("key", "value").unwrap();
        let status = cluster[learner].client().status().unwrap();
        assert!(status.errors.is_empty() && status.db_size < status.db_size_quota, "{status:?}");
    }
}
