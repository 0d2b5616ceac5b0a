//! Sends Raft snapshots between real etcd members and Cetera members.

use cetera_proto::etcdserverpb as pb;
use cetera_testbed::wait::eventually;
use cetera_testbed::{Client, Cluster, Member};

use crate::ctl::Ctl as _;
use crate::programs::Implementation::{Cetera, Etcd};

const FLAGS: &[&str] = &[
    "--snapshot-count=10",
    "--snapshot-catchup-entries=2",
    "--strict-reconfig-check=false",
    "--heartbeat-interval=50",
    "--election-timeout=500",
    "--max-learners=2",
];
const LEASE: i64 = 77;

/// Stores something in every table, and enough history to need several pieces.
fn fill(cluster: &mut Cluster) {
    let stranger = cluster.add(true);
    cluster.remove(stranger);
    let client = cluster[0].client();
    client.call::<()>("Lease/LeaseGrant", &pb::LeaseGrantRequest { id: LEASE, ttl: 600 }).unwrap();
    let attached = pb::PutRequest { key: "leased".into(), lease: LEASE, ..Default::default() };
    client.call::<()>("KV/Put", &attached).unwrap();
    client.put("deleted", "").unwrap();
    client
        .call::<()>("KV/DeleteRange", &pb::DeleteRangeRequest { key: "deleted".into(), ..Default::default() })
        .unwrap();
    for arguments in [&["user", "add", "root:secret"][..], &["user", "grant-role", "root", "root"], &["auth", "enable"]]
    {
        cluster[0].etcdctl(arguments).unwrap();
    }
    cluster.set_user("root", "secret");
    write(&cluster[0].client());
}

/// Writes more entries than either implementation retains, and compacts half of them.
fn write(client: &Client) {
    let revisions: Vec<i64> =
        (0..30).map(|n| client.put(&format!("key{}", n % 20), &"v".repeat(50_000)).unwrap()).collect();
    client.call::<()>("KV/Compact", &pb::CompactionRequest { revision: revisions[15], physical: true }).unwrap();
}

/// Waits until `member` has the leader's keys, history and leases.
#[track_caller]
fn await_same(leader: &Member, member: &Member) {
    let state = |member: &Member| {
        let client = member.connect()?;
        let hash: pb::HashKvResponse = client.call("Maintenance/HashKV", &())?;
        let leases: pb::LeaseLeasesResponse = client.call("Lease/LeaseLeases", &())?;
        let alarms: pb::AlarmResponse = client.call("Maintenance/Alarm", &())?;
        assert_eq!((leases.leases.len(), alarms.alarms), (1, Vec::new()));
        Ok((hash.header.unwrap_or_default().revision, hash.compact_revision, hash.hash))
    };
    eventually("equal states", || match (state(leader), state(member)) {
        (Ok(one), Ok(other)) if one == other => Ok(()),
        states => Err::<(), (Result<_, cetera_testbed::calls::Status>, _)>(states),
    });
}

fn count(member: &Member, text: &str) -> usize {
    member.log().matches(text).count()
}

#[test]
#[ignore = "needs REAL_ETCD"]
fn snapshots_flow_in_both_directions() {
    let mut cluster = Cluster::start(Etcd, 1, FLAGS);
    fill(&mut cluster);

    // From etcd to an empty Cetera member, which restarts on the result.
    let ours = cluster.add(true);
    let env = [("CETERA_TEST_CHECKPOINT_BYTES", "65536"), ("CETERA_TEST_CATCH_UP_ENTRIES", "2")];
    cluster[ours].launch.env.extend(env.map(|(name, value)| (name.to_owned(), value.to_owned())));
    cluster[ours].start_as(Cetera);
    cluster[0].await_log("sent database snapshot");
    cluster[ours].await_ready();
    assert_eq!(count(&cluster[ours], "converted database snapshot"), 1);
    cluster[ours].kill();

    // From etcd to a Cetera member that has data. Unless it restarts, a leader retains its log for 30 seconds after a
    // snapshot.
    write(&cluster[0].client());
    cluster[0].restart_as(Etcd);
    cluster[ours].start_as(Cetera).await_log("converted database snapshot");
    cluster.promote(ours);
    await_same(&cluster[0], &cluster[ours]);

    // From Cetera to an empty etcd member.
    cluster.move_leader(ours);
    let doomed = cluster.add(true);
    cluster.flags.push("--feature-gates=InitialCorruptCheck=true".to_owned());
    let theirs = cluster.add(true);
    cluster[theirs].launch.env.push(("ETCD_VERIFY".to_owned(), "all".to_owned()));
    cluster[theirs].start_as(Etcd).await_log("applied snapshot");
    // These changes panic etcd 3.6 if its v2 store lacks the members.
    cluster.promote(theirs);
    cluster.remove(doomed);
    await_same(&cluster[ours], &cluster[theirs]);

    // From Cetera to an etcd member that has data, which is then killed and replays its log.
    cluster[theirs].kill();
    cluster[ours].restart_as(Cetera);
    cluster.move_leader(ours);
    write(&cluster[ours].client());
    cluster[theirs].start_as(Etcd).await_log("applied snapshot");
    await_same(&cluster[ours], &cluster[theirs]);
    cluster[theirs].kill();
    cluster[theirs].start_as(Etcd).await_log("initial corruption checking passed");
    await_same(&cluster[ours], &cluster[theirs]);
    let listed = |at: usize| cluster[at].etcdctl(&["member", "list"]).unwrap();
    assert_eq!(listed(theirs), listed(0));

    // Its directory converts like any other.
    cluster[theirs].launch.flags.retain(|flag| !flag.starts_with("--feature-gates"));
    cluster[theirs].restart_as(Cetera);
    await_same(&cluster[0], &cluster[theirs]);
}
