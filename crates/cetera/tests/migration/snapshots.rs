//! Sends Raft snapshots between real etcd members and Cetera members.

use cetera_proto::etcdserverpb as pb;

use crate::migration::fixture::Implementation::{Cetera, Etcd};
use crate::migration::fixture::{Client, Cluster, Member, eventually};

const FLAGS: &[&str] = &[
    "--snapshot-count=10",
    "--snapshot-catchup-entries=2",
    "--strict-reconfig-check=false",
    "--heartbeat-interval=50",
    "--election-timeout=500",
    "--bcrypt-cost=4",
    "--max-learners=2",
];
const LEASE: i64 = 77;

/// Stores something in every table, and enough history to need several pieces.
fn fill(cluster: &mut Cluster) {
    let stranger = cluster.add(true);
    cluster.remove(stranger);
    let client = cluster.members[0].client();
    client.call::<()>("Lease/LeaseGrant", &pb::LeaseGrantRequest { id: LEASE, ttl: 600 }).unwrap();
    let attached = pb::PutRequest { key: "leased".into(), lease: LEASE, ..Default::default() };
    client.call::<()>("KV/Put", &attached).unwrap();
    client.put("deleted", "").unwrap();
    client
        .call::<()>("KV/DeleteRange", &pb::DeleteRangeRequest { key: "deleted".into(), ..Default::default() })
        .unwrap();
    for arguments in [&["user", "add", "root:secret"][..], &["user", "grant-role", "root", "root"], &["auth", "enable"]]
    {
        cluster.members[0].etcdctl(arguments).unwrap();
    }
    cluster.set_user("root", "secret");
    write(&cluster.members[0].client());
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
    cluster.members[ours].launch.env.extend(env.map(|(name, value)| (name.to_owned(), value.to_owned())));
    cluster.members[ours].start(Cetera);
    cluster.members[0].await_log("sent database snapshot");
    cluster.members[ours].await_ready();
    assert_eq!(count(&cluster.members[ours], "converted database snapshot"), 1);
    cluster.members[ours].kill();

    // From etcd to a Cetera member that has data. Unless it restarts, a leader retains its log for 30 seconds after a
    // snapshot.
    write(&cluster.members[0].client());
    cluster.members[0].restart(Etcd);
    cluster.members[ours].start(Cetera);
    cluster.members[ours].await_log("converted database snapshot");
    cluster.promote(ours);
    await_same(&cluster.members[0], &cluster.members[ours]);

    // From Cetera to an empty etcd member.
    cluster.move_leader(ours);
    let doomed = cluster.add(true);
    cluster.flags.push("--feature-gates=InitialCorruptCheck=true".to_owned());
    let theirs = cluster.add(true);
    cluster.members[theirs].launch.env.push(("ETCD_VERIFY".to_owned(), "all".to_owned()));
    cluster.members[theirs].start(Etcd);
    cluster.members[theirs].await_log("applied snapshot");
    // These changes panic etcd 3.6 if its v2 store lacks the members.
    cluster.promote(theirs);
    cluster.remove(doomed);
    await_same(&cluster.members[ours], &cluster.members[theirs]);

    // From Cetera to an etcd member that has data, which is then killed and replays its log.
    cluster.members[theirs].kill();
    cluster.members[ours].restart(Cetera);
    cluster.move_leader(ours);
    write(&cluster.members[ours].client());
    cluster.members[theirs].start(Etcd);
    cluster.members[theirs].await_log("applied snapshot");
    await_same(&cluster.members[ours], &cluster.members[theirs]);
    cluster.members[theirs].kill();
    cluster.members[theirs].start(Etcd);
    cluster.members[theirs].await_log("initial corruption checking passed");
    await_same(&cluster.members[ours], &cluster.members[theirs]);
    let listed = |at: usize| cluster.members[at].etcdctl(&["member", "list"]).unwrap();
    assert_eq!(listed(theirs), listed(0));

    // Its directory converts like any other.
    cluster.members[theirs].launch.flags.retain(|flag| !flag.starts_with("--feature-gates"));
    cluster.members[theirs].restart(Cetera);
    await_same(&cluster.members[0], &cluster.members[theirs]);
}
