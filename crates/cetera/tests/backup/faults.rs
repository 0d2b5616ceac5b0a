//! Tests that the archive of a cluster under load survives leader kills, compactions and store outages.

use std::time::{SystemTime, UNIX_EPOCH};

use cetera_bench::backup::PUBLIC_TEST_IDENTITY;
use cetera_bolt::schema::Tables;
use cetera_proto::etcdserverpb as pb;
use cetera_rng::Rng;
use cetera_testbed::Cluster;
use cetera_testbed::seaweedfs::SeaweedFs;
use cetera_testbed::wait::until;

use crate::backup::archive::{Archive, FAST, await_archived, await_metric};
use crate::backup::history::{Snapshot, assert_same, read_keys};
use crate::backup::load::{Load, PASSWORD, scale};
use crate::backup::recovery::{restore_cluster, windows};
use crate::backup::store_faults::{Directory, Outages, Proxy};
use crate::programs::Implementation::Cetera;

/// Makes members release their log often, so that an outage depends on what they retain for the archive.
const SMALL_FILES: [(&str, &str); 2] =
    [("CETERA_TEST_WAL_SEGMENT_BYTES", "16384"), ("CETERA_TEST_CHECKPOINT_BYTES", "16384")];

#[test]
#[ignore = "slow: run ./scripts/test --long"]
fn restores_from_a_directory_match_the_history() {
    let archive = Archive::new();
    restores_match_the_history(&archive, &mut Directory::of(&archive));
}

#[test]
#[ignore = "needs SEAWEEDFS"]
fn encrypted_restores_from_s3_match_the_history() {
    let mut archive = Archive::new();
    let store = SeaweedFs::start(&archive.dir.path().join("seaweedfs")).unwrap();
    let mut proxy = Proxy::to(store.address().parse().unwrap());
    archive.url = store.url("cluster").replace(&store.address(), &proxy.address.to_string());
    archive.env = SeaweedFs::CREDENTIALS.map(|(name, value)| (name.to_owned(), value.to_owned())).into();
    std::fs::write(archive.key_file.insert(archive.dir.path().join("key")), PUBLIC_TEST_IDENTITY).unwrap();
    restores_match_the_history(&archive, &mut proxy);

    archive.key_file = None;
    let error = archive.run("restore", &["--output", archive.dir.path().join("new.db").to_str().unwrap()]).unwrap_err();
    assert!(error.contains("cannot decrypt"), "{error}");
}

fn restores_match_the_history(archive: &Archive, store: &mut dyn Outages) {
    let seed = SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_micros() as u64;
    println!("seed {seed}");
    let base_interval = format!("--backup-base-interval={}s", 4 * scale());
    let mut cluster = cluster(archive, 3, &[&base_interval], &[]);
    let first = await_archived(&cluster);
    // The load never revokes this lease.
    let grant = pb::LeaseGrantRequest { id: 0, ttl: 7200 };
    cluster[cluster.leader()].client().call::<()>("Lease/LeaseGrant", &grant).unwrap();
    let mut load = Load::start(&mut cluster, seed);
    for _ in 0..scale() {
        load.await_writes(60);
        kill_leader(&mut cluster, &load);
        // The last outage includes an election, so the successor needs the log that it retained as a follower.
        for kills_leader in [false, true] {
            await_archived(&cluster);
            store.during(&mut || {
                await_metric(&cluster[cluster.leader()], "lag_seconds", |seconds| seconds >= 1.0);
                load.await_writes(60);
                if kills_leader {
                    kill_leader(&mut cluster, &load);
                }
            });
        }
    }
    load.await_writes(60);
    let writes = load.stop();
    let live = || Snapshot::parse(&cluster[cluster.leader()].client().snapshot().unwrap()).tables;
    until("the short leases to expire", || live().leases.iter().all(|lease| lease.ttl >= 3600));
    let last = await_archived(&cluster);
    load.history().await_revision(last);

    let [(from, to)] = windows(archive, 1)[..] else { panic!("there is a gap: {}", archive.json("list", &[])) };
    assert!(from <= first && to == last, "{from} to {to} is restorable, but {first} to {last} was archived");
    archive.json("verify", &[]);
    let (mut rng, restores) = (Rng::new(seed), if scale() == 1 { 15 } else { 100 });
    for revision in (0..restores).map(|_| rng.within(first as u64, last as u64 + 1) as i64) {
        let (path, _) = archive.restore(&["--to-revision", &revision.to_string()]);
        let snapshot = Snapshot::read(&path);
        assert_same(&snapshot.keys, &load.history().at(revision), &format!("at revision {revision}"));
        assert_eq!(snapshot.revision, revision);
        let is_granted = |id| id == 0 || snapshot.tables.leases.iter().any(|lease| lease.id == id);
        assert!(snapshot.keys.values().all(|pair| is_granted(pair.lease)), "a lease is missing at {revision}");
        std::fs::remove_file(path).unwrap();
    }
    println!("{restores} restores match a history of {last} revisions, with {} acknowledged puts", writes.len());

    let mut restored = Cluster::new(Cetera, 1, &["--heartbeat-interval=50", "--election-timeout=500"]);
    restore_cluster(&mut restored, &archive.restore(&[]).1);
    restored.set_user("root", PASSWORD);
    restored.start_all().settle();
    let client = restored[0].client();
    assert_same(&read_keys(&client, 0), &load.history().at(last), "at the latest point");
    let (found, expected) = (Snapshot::parse(&client.snapshot().unwrap()).tables, live());
    let access = |tables: &Tables| format!("{:?}", (&tables.auth, &tables.users, &tables.roles));
    assert_eq!(access(&found), access(&expected));
    assert!(client.token.is_some() && client.clone().login("root", "wrong").is_err());
    assert_eq!(leases(&restored), leases(&cluster));
}

#[test]
#[ignore = "slow: run ./scripts/test --long"]
fn a_long_outage_leaves_a_gap_and_a_new_base() {
    const BOUND: u64 = 65_536;
    let archive = Archive::new();
    let cluster = cluster(&archive, 1, &[], &[("CETERA_TEST_BACKUP_LOG_BYTES", &BOUND.to_string())]);
    let (member, before) = (&cluster[0], await_archived(&cluster));
    let (client, mut lost) = (member.client(), 0);
    Directory::of(&archive).during(&mut || {
        await_metric(member, "errors_total", |errors| errors > 0.0);
        let revisions: Vec<i64> = (0..200).map(|_| client.put("key", &"v".repeat(20_000)).unwrap()).collect();
        lost = revisions[20];
        let wal = member.launch.data_dir.join("member/wal");
        until("the log to be released", || {
            client.put("key", &"v".repeat(2_000)).unwrap();
            cetera_bench::files::disk_bytes(&wal) < 16 * BOUND
        });
    });
    await_metric(member, "gaps", |gaps| gaps == 1.0);
    let last = await_archived(&cluster);
    await_metric(member, "last_gap_timestamp_seconds", |time| time > 0.0);

    let found = windows(&archive, 1);
    let [(_, end), (resumed, to)] = found[..] else { panic!("expected one gap: {found:?}") };
    assert!(end == before && resumed > lost && to == last, "{found:?}");
    let output = archive.dir.path().join("lost.db");
    let error = archive.run("restore", &["--to-revision", &lost.to_string(), "--output", output.to_str().unwrap()]);
    let error = error.unwrap_err();
    for nearest in [end, resumed] {
        assert!(error.contains(&format!("revision {nearest} ")), "{error}");
    }
    assert!(!output.exists());
    for revision in [end, resumed, last] {
        let snapshot = Snapshot::read(&archive.restore(&["--to-revision", &revision.to_string()]).0);
        assert_same(&snapshot.keys, &read_keys(&client, revision), &format!("at revision {revision}"));
    }
}

fn cluster(archive: &Archive, size: usize, flags: &[&str], env: &[(&str, &str)]) -> Cluster {
    let mut cluster = Cluster::new(Cetera, size, &[&FAST, flags].concat());
    for member in &mut cluster.members {
        archive.attach(member);
        member.launch.env.extend(SMALL_FILES.iter().chain(env).map(|&(name, value)| (name.into(), value.into())));
    }
    cluster.start_all().settle();
    cluster
}

/// Kills the leader, and restarts it once its successor accepts writes.
fn kill_leader(cluster: &mut Cluster, load: &Load) {
    let leader = cluster.leader();
    cluster[leader].kill();
    load.await_writes(20);
    cluster[leader].start_as(Cetera).await_ready();
}

/// Returns each lease's ID, granted TTL and keys.
fn leases(cluster: &Cluster) -> Vec<(i64, i64, Vec<bytes::Bytes>)> {
    let client = cluster[cluster.settle()].client();
    let mut leases = Vec::new();
    for lease in client.call::<pb::LeaseLeasesResponse>("Lease/LeaseLeases", &()).unwrap().leases {
        let request = pb::LeaseTimeToLiveRequest { id: lease.id, keys: true };
        let mut response: pb::LeaseTimeToLiveResponse = client.call("Lease/LeaseTimeToLive", &request).unwrap();
        response.keys.sort();
        leases.push((lease.id, response.granted_ttl, response.keys));
    }
    leases.sort();
    leases
}
