//! Measures the cost of a snapshot: the memory used to save and restore it, and the latency of concurrent writes.
//!
//! A run with 5 GiB needs a release build and 20 GB in `TMPDIR`:
//!
//! `SNAPSHOT_MIB=5120 CETERA=target/release/cetera cargo test -p cetera streamed_in -- --ignored --nocapture`

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use cetera_etcd::{Client, Put, Txn};
use cetera_testbed::Cluster;
use cetera_testbed::process::run_measured;

const MIB: u64 = 1 << 20;
const VALUE_BYTES: u64 = 16 << 10;
/// Puts in one transaction: as many as a request may hold.
const TXN_PUTS: u64 = 64;
/// Transactions under way while the store is filled.
const WRITERS: u64 = 4;

fn program() -> PathBuf {
    std::env::var_os("CETERA").map_or_else(|| env!("CARGO_BIN_EXE_cetera").into(), PathBuf::from)
}

/// What was seen.
#[derive(Debug)]
#[expect(dead_code, reason = "some of it is for people only")]
struct Cost {
    file_mib: u64,
    /// Above what the member held before. MiB.
    member_mib: u64,
    /// Of the process that restores. MiB.
    restore_mib: u64,
    /// Puts, one after another, from the first piece of the snapshot to the last.
    puts: usize,
    longest_put: Duration,
    saved_in: Duration,
    restored_in: Duration,
}

async fn fill(client: &Client, values: u64) {
    let mut writers = tokio::task::JoinSet::new();
    for writer in 0..WRITERS {
        let client = client.clone();
        writers.spawn(async move {
            for first in (writer * TXN_PUTS..values).step_by((WRITERS * TXN_PUTS) as usize) {
                let puts = (first..values.min(first + TXN_PUTS)).map(|number| {
                    let value = number.to_le_bytes().repeat(VALUE_BYTES as usize / 8);
                    Put::new(format!("key-{number:08}"), value)
                });
                client.execute(Txn::new().then_all(puts)).await.expect("written");
            }
        });
    }
    writers.join_all().await;
}

async fn cost(mib: u64) -> Cost {
    let folder = tempfile::tempdir().expect("a folder");
    let (file, restored) = (folder.path().join("snapshot"), folder.path().join("restored"));
    let cluster = Cluster::start(program(), 1, &[&format!("--quota-backend-bytes={}", 16_u64 << 30)]);
    let (client, server) = (cluster.full_client(), cluster[0].detach().expect("it runs"));
    fill(&client, mib * MIB / VALUE_BYTES).await;
    let member = client.member_at(cluster[0].address()).expect("an address");
    let expected = member.hash_kv(0).await.expect("a hash");

    let before = server.anonymous_bytes();
    let begun = Instant::now();
    let snapshot = member.snapshot().await.expect("a snapshot");
    let (stop, mut stopped) = tokio::sync::oneshot::channel::<()>();
    let writing = tokio::spawn(async move {
        let mut times = Vec::new();
        while stopped.try_recv().is_err() {
            let begun = Instant::now();
            client.put("meanwhile", times.len().to_string()).await.expect("it serves on");
            times.push(begun.elapsed());
        }
        times
    });
    let (mut most, mut looked_at) = (before, 0);
    let look = |snapshot: &cetera_etcd::Snapshot| {
        if snapshot.received() >= looked_at {
            most = most.max(server.anonymous_bytes());
            looked_at = snapshot.received() + MIB;
        }
    };
    snapshot.save_with(&file, look).await.expect("saved");
    let saved_in = begun.elapsed();
    stop.send(()).expect("it writes on");
    let times = writing.await.expect("all were written");
    drop(server);
    cluster[0].wipe();

    let begun = Instant::now();
    let mut restore = Command::new(program());
    restore.args(["util", "snapshot", "restore", "--data-dir"]).arg(&restored).arg(&file).stderr(Stdio::null());
    let (status, restore_bytes) = run_measured(&mut restore).expect("it runs");
    assert!(status.success(), "{status}");
    let restored_in = begun.elapsed();
    assert_eq!(hash_of(&restored, expected.hash_revision).await, expected.hash);
    Cost {
        file_mib: file.metadata().expect("a file").len() / MIB,
        member_mib: (most - before) / MIB,
        restore_mib: restore_bytes / MIB,
        puts: times.len(),
        longest_put: times.into_iter().max().unwrap_or_default(),
        saved_in,
        restored_in,
    }
}

/// HashKV of a member on this directory.
async fn hash_of(data: &Path, revision: i64) -> u32 {
    let mut cluster = Cluster::new(program(), 1, &[]);
    cluster[0].launch.data_dir = data.to_owned();
    cluster.start_all().settle();
    cluster
        .full_client()
        .member_at(cluster[0].address())
        .expect("an address")
        .hash_kv(revision)
        .await
        .expect("a hash")
        .hash
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: run ./scripts/test --long"]
async fn a_snapshot_is_streamed_in_bounded_memory() {
    let mib = std::env::var("SNAPSHOT_MIB").map_or(192, |mib| mib.parse().expect("a size in MiB"));
    let cost = cost(mib).await;
    println!("{cost:#?}");
    assert!(cost.file_mib >= mib, "{cost:?}");
    let (member_limit, restore_limit) = if mib <= 192 { (64, 96) } else { (256, 256) };
    assert!(cost.member_mib < member_limit && cost.restore_mib < restore_limit, "{cost:?}");
    assert!(cost.puts > 2, "{cost:?}");
    assert!(mib <= 192 || cost.longest_put < Duration::from_secs(1), "{cost:?}");
}
