//! Tests `--compression` with real processes.

use std::os::unix::fs::FileExt as _;
use std::process::Command;

use cetera_etcd::Client;
use cetera_testbed::Member;
use cetera_testbed::wait::eventually;

use crate::ctl::Ctl as _;
use crate::group::{page, sole, three};
use crate::programs::CETERA;
use crate::programs::Implementation::Cetera;

const ON: &str = "--compression=on";
const STARTED: &str = "started compression";
const KEYS: usize = 40;

fn pod(number: usize, version: usize) -> String {
    let fields = (0..400_u32).map(|at| format!("annotation={:x};", at.wrapping_mul(2_654_435_761)));
    format!("{number}:{}:{version}", fields.collect::<String>())
}

async fn write(member: &Member, version: usize) {
    member.await_ready().ok(&["put", "ready", ""]);
    let client = Client::builder(member.address()).build().expect("a client");
    for number in 0..KEYS {
        client.put(format!("/pods/{number:02}"), pod(number, version)).await.expect("a put");
    }
}

fn assert_serves(member: &Member, version: usize) {
    let values = member.await_ready().ok(&["get", "--prefix", "/pods/", "--print-value-only"]);
    assert!(values.lines().eq((0..KEYS).map(|number| pod(number, version))), "{}", member.name());
}

fn format_of(member: &Member) -> String {
    std::fs::read_to_string(member.data_dir().join("member/format")).expect("a format file")
}

fn metric(member: &Member, name: &str) -> Option<f64> {
    page(member.address(), "GET /metrics").lines().find_map(|line| line.strip_prefix(name)?.trim().parse().ok())
}

fn await_status(member: &Member, text: &str) {
    eventually(text, || {
        let status = page(member.address(), "GET /cetera/status");
        status.contains(text).then_some(()).ok_or(status)
    });
}

/// Damages the first pod, which is the frame of the others.
fn damage_frame(member: &Member) {
    let path = member.data_dir().join("member/log/segment-00000000");
    std::fs::File::options().write(true).open(path).and_then(|file| file.write_all_at(b"rot", 999)).expect("a segment");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: run ./scripts/test --long"]
async fn compression_waits_for_every_member_and_can_be_turned_off() {
    let cluster = three(&[]);
    let [one, two, three] = [0, 1, 2].map(|at| &cluster[at]);
    cluster.start_all().settle();
    write(one, 0).await;
    one.kill();
    three.kill();

    let first = one.start_with(&[ON, "--leader-priority=-1"]);
    first.await_log("compression waits for a member");
    first.await_ready();
    await_status(one, "Start, upgrade or remove three.");
    assert_eq!((metric(one, "cetera_compression_active"), &*format_of(one)), (Some(0.0), "cetera 1\n"));

    three.start();
    first.await_log(STARTED);
    let wal_bytes = |member| metric(member, "etcd_disk_wal_write_bytes_total").expect("a counter");
    let before = [one, two].map(wal_bytes);
    write(one, 1).await;
    cluster.iter().for_each(|member| assert_serves(member, 1));
    let (compressed, plain) = (wal_bytes(one) - before[0], wal_bytes(two) - before[1]);
    assert!(compressed > 0.0 && 5.0 * compressed < plain, "{compressed} of {plain} bytes");
    for part in ["store", "wal", "peers"] {
        let name = format!("cetera_compression_ratio{{part=\"{part}\"}}");
        assert!(metric(one, &name) > Some(5.0) && metric(two, &name).is_none(), "{part}: {:?}", metric(one, &name));
    }
    await_status(two, "one has compression on. Its ratios");
    assert_eq!(metric(one, "etcd_mvcc_db_total_size_in_bytes"), metric(two, "etcd_mvcc_db_total_size_in_bytes"));
    eventually("format 2", || cluster.iter().all(|it| format_of(it) == "cetera 2\n").then_some(()).ok_or("format 1"));

    first.kill();
    one.start();
    assert_serves(one, 1);
    write(one, 2).await;
    assert_serves(one, 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_corrupt_frame_is_repaired_from_a_compressed_snapshot() {
    let mut cluster = three(&[]);
    for member in cluster.iter_mut() {
        member.launch.set_env("CETERA_TEST_CHECKPOINT_BYTES", 65_536);
        member.start_with(&[ON]);
    }
    cluster.iter().for_each(|member| _ = member.await_log(STARTED));
    let one = &mut cluster[0];
    write(one, 0).await;
    await_checkpoint(one);
    one.stop();
    one.launch.env.clear();
    damage_frame(one);
    one.start();
    assert_serves(one, 0);
    assert!(one.data_dir().join("member/wrong-state").exists());
}

fn await_checkpoint(member: &Member) {
    eventually("a checkpoint", || {
        let mut files = std::fs::read_dir(member.data_dir().join("member/checkpoint")).expect("a directory").flatten();
        files.find(|file| file.path().extension().is_none_or(|it| it != "tmp")).ok_or("there is none")
    });
}

#[tokio::test(flavor = "multi_thread")]
async fn a_snapshot_restores_to_format_1_and_a_salvage_lists_dependent_keys() {
    let dir = tempfile::tempdir().expect("a directory");
    let (one, two) = (&mut sole("one"), &sole("two"));
    one.launch.set_env("CETERA_TEST_CHECKPOINT_BYTES", 65_536);
    one.start_with(&[ON]).await_log(STARTED);
    await_status(one, "one has compression on, and no ratio to report yet.");
    write(one, 0).await;
    let file = dir.path().join("saved.db");
    one.ok(&["snapshot", "save", &file.to_string_lossy()]);
    two.restore(&mut Cetera.restore(&file));
    two.start();
    assert_serves(two, 0);
    assert_eq!(format_of(two), "cetera 1\n");

    await_checkpoint(one);
    one.stop();
    one.launch.env.clear();
    damage_frame(one);
    let (wal, aside) = (one.data_dir().join("member/wal"), dir.path().join("wal"));
    std::fs::rename(&wal, &aside).expect("moved");
    let mut salvage = Command::new(CETERA);
    let output =
        salvage.args(["util", "snapshot", "salvage"]).arg(one.data_dir()).arg(dir.path().join("salvaged.db")).output();
    let output = output.expect("the binary runs");
    let report = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    assert!((0..KEYS).all(|number| report.contains(&format!("/pods/{number:02}"))), "{report}");

    std::fs::rename(aside, wal).expect("moved back");
    let damaged = one.start();
    damaged.await_log("no other member can repair it");
    damaged.await_exit();
}

#[cfg(feature = "fault-hooks")]
#[tokio::test(flavor = "multi_thread")]
async fn the_status_warns_of_a_disk_that_could_not_restore_the_store() {
    const WARNING: &str = "too small to restore the store";
    let one = &mut sole("one");
    super::enable_faults(one);
    one.launch.set_env("CETERA_TEST_WAL_SEGMENT_BYTES", 65_536);
    one.launch.set_env("CETERA_TEST_LOG_SEGMENT_BYTES", 65_536);
    one.start_with(&[ON]).await_log(STARTED);
    write(one, 0).await;
    assert!(!page(one.address(), "GET /cetera/status").contains(WARNING));
    super::set_faults(one, "no_free_space 1\n");
    await_status(one, WARNING);
}
