//! Runs members on small file systems, and fills them (Q-2).

#[cfg(feature = "backup")]
mod cycles;
mod deletes;
mod members;
mod sizing;

use std::process::Command;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;

use bytes::Bytes;
use cetera_proto::etcdserverpb::{self as pb, request_op::Request};
use cetera_rng::Rng;
use cetera_testbed::calls::Status;
use cetera_testbed::cluster::{ELECTION, UNHEALTHY};
use cetera_testbed::volume::Volume;
use cetera_testbed::wait::{eventually, retry};
use cetera_testbed::{Client, Cluster, Member, shell};

use crate::programs::CETERA;

const FULL: &str = "etcdserver: mvcc: database space exceeded";
const AUTO: &str = "--initial-cluster-state=auto";
/// Stands for one MiB in a cluster from [`prepare`], whose files are 64 times smaller than usual.
const UNIT: u64 = 16 << 10;

/// Prepares one member for each size, on a tmpfs of that many [`UNIT`]s.
fn prepare(sizes: &[u64], flags: &[&str]) -> (Vec<Volume>, Cluster) {
    let volumes: Vec<_> = sizes.iter().map(|size| Volume::new("tmpfs", size * UNIT)).collect();
    let mut cluster = Cluster::new(CETERA, sizes.len(), flags);
    for (member, volume) in cluster.iter_mut().zip(&volumes) {
        member.launch.data_dir = volume.join("data");
        for (name, size) in [("LOG_SEGMENT", 64), ("WAL_SEGMENT", 16), ("CHECKPOINT", 32)] {
            member.launch.set_env(&format!("CETERA_TEST_{name}_BYTES"), size * UNIT);
        }
    }
    (volumes, cluster)
}

/// Starts such a cluster, and writes the key `keep`.
fn start(sizes: &[u64], flags: &[&str]) -> (Vec<Volume>, Cluster) {
    let (volumes, cluster) = prepare(sizes, flags);
    cluster.start_all().settle();
    await_writes(&cluster[0]);
    (volumes, cluster)
}

/// Returns incompressible bytes.
fn noise(seed: u64, len: u64) -> Bytes {
    let mut rng = Rng::new(seed);
    (0..len / 8).map(|_| rng.next_u64().to_le_bytes()).collect::<Vec<_>>().into_flattened().into()
}

fn put(client: &Client, key: &str, value: &Bytes) -> Result<(), Status> {
    client.call("KV/Put", &pb::PutRequest { key: key.to_owned().into(), value: value.clone(), ..Default::default() })
}

/// Writes a batch of long keys without values, whose tombstones take as much space as they do.
fn put_keys(client: &Client, prefix: &str, batch: u64, count: u64, lease: i64) -> Result<(), Status> {
    let folder = format!("{prefix}{}", "path/".repeat(200));
    let put =
        |number| pb::PutRequest { key: format!("{folder}{batch:06}{number:03}").into(), lease, ..Default::default() };
    client.call("KV/Txn", &txn((0..count).map(put).map(Request::RequestPut)))
}

fn txn(requests: impl IntoIterator<Item = Request>) -> pb::TxnRequest {
    let success = requests.into_iter().map(|request| pb::RequestOp { request: Some(request) }).collect();
    pb::TxnRequest { success, ..Default::default() }
}

/// Repeats a write until it has been refused for two seconds, because a checkpoint may still make room. Returns the
/// number of acknowledged writes.
#[track_caller]
fn fill(mut write: impl FnMut(u64) -> Result<(), Status>) -> u64 {
    let (mut written, mut refusals) = (0, 0);
    while refusals < 20 {
        let attempt = || match write(written) {
            Err(status) if status.message == FULL => Ok(false),
            outcome => outcome.map(|()| true),
        };
        if retry(ELECTION, attempt) {
            (written, refusals) = (written + 1, 0);
        } else {
            refusals += 1;
            std::thread::sleep(Duration::from_millis(100));
        }
        assert!(written < 20_000, "the volume never fills up");
    }
    written
}

/// Repeats a write until the cluster has room for it.
#[track_caller]
fn when_it_fits<T>(write: impl FnMut() -> Result<T, Status>) -> T {
    retry(&[&[FULL], ELECTION, UNHEALTHY].concat(), write)
}

#[track_caller]
fn await_writes(member: &Member) {
    let client = member.await_ready().client();
    when_it_fits(|| client.put("keep", "value"));
}

#[track_caller]
fn count(client: &Client, prefix: &str) -> u64 {
    let pb::DeleteRangeRequest { key, range_end, .. } = deletion(prefix);
    let request = pb::RangeRequest { key, range_end, count_only: true, ..Default::default() };
    retry(ELECTION, || client.call::<pb::RangeResponse>("KV/Range", &request)).count as u64
}

fn deletion(prefix: &str) -> pb::DeleteRangeRequest {
    let range_end = cetera_etcd::prefix_end(prefix.as_bytes());
    pb::DeleteRangeRequest { key: prefix.to_owned().into(), range_end, prev_kv: false }
}

#[track_caller]
fn compact(client: &Client) {
    let revision = client.status().expect("a status").header.expect("a header").revision;
    retry(ELECTION, || match client.call("KV/Compact", &pb::CompactionRequest { revision, physical: false }) {
        Err(status) if status.message.ends_with("has been compacted") => Ok(()),
        outcome => outcome,
    });
}

/// Pastes the command of an error into a shell, with more flags.
fn follow(error: &str, endpoint: &str, flags: &str) -> Result<String, String> {
    let arguments = error.split('`').nth(1).and_then(|command| command.strip_prefix("cetera ")).expect(error);
    let script = format!("\"$0\" {arguments} --endpoints={endpoint} --dial-timeout=10s --command-timeout=10s {flags}");
    shell::run(Command::new("sh").args(["-c", &script, CETERA]))
}

/// Waits for a finding in a member's status, and returns its text.
#[track_caller]
pub(crate) fn await_finding(member: &Member, code: &str) -> String {
    eventually(code, || {
        let page = member.http_get("/cetera/status").map_err(|error| error.to_string())?;
        let status: serde_json::Value = serde_json::from_str(&page).map_err(|_| page.clone())?;
        let found = status["findings"].as_array().into_iter().flatten().find(|finding| finding["code"] == code);
        found.map(|finding| finding["text"].to_string()).ok_or(page)
    })
}

/// Waits until a member serves reads, and returns whether they are linearizable. They are not if the others have
/// committed a put that it has no room for, which it must then report.
#[track_caller]
fn await_reads(member: &Member) -> bool {
    eventually("a read", || {
        let metrics = member.http_get("/metrics").map_err(|error| error.to_string())?;
        let serializable = metrics.lines().any(|line| line.contains(r#"code="disk_behind""#) && line.ends_with(" 1"));
        let read = pb::RangeRequest { key: "keep".into(), serializable, ..Default::default() };
        let mut client = member.client();
        client.timeout = Duration::from_secs(1);
        let found: pb::RangeResponse = client.call("KV/Range", &read).map_err(|status| status.message)?;
        assert_eq!(found.count, 1);
        Ok::<_, String>(!serializable)
    })
}

/// Has another program take every free byte while a client writes and the members restart.
fn survive_another_program(volumes: &[Volume], cluster: &Cluster, value: &Bytes) {
    let (mut client, mut acknowledged) = (cluster[0].client(), Vec::new());
    client.timeout = Duration::from_secs(1);
    let assert_reads = || {
        eventually("linearizable reads on a quorum", || {
            let current = cluster.iter().filter(|member| await_reads(member)).count();
            if current > cluster.len() / 2 { Ok(()) } else { Err(current) }
        });
    };
    volumes.iter().for_each(Volume::fill);
    std::thread::scope(|scope| {
        let (_running, stopped) = mpsc::channel::<()>();
        scope.spawn(move || {
            while stopped.recv_timeout(Duration::from_millis(50)) == Err(RecvTimeoutError::Timeout) {
                volumes.iter().for_each(Volume::fill);
            }
        });
        acknowledged
            .extend((10..30).map(|number| format!("late/{number}")).filter(|key| put(&client, key, value).is_ok()));
        assert_reads();
        cluster.start_all();
        assert_reads();
    });
    volumes.iter().for_each(Volume::release);
    for member in cluster.iter() {
        await_writes(member);
        acknowledged.iter().for_each(|key| assert_eq!(count(&member.client(), key), 1, "{key}"));
    }
}
