//! Tests `--compression` with real processes.

use std::os::unix::fs::FileExt as _;
use std::process::Command;

use cetera_etcd::Client;
use cetera_testbed::process::SIGTERM;
use cetera_testbed::shell::run;
use cetera_testbed::wait::eventually;

use crate::group::member::{CETERA, Member, Place, page, until};
use crate::group::{cluster, three};

const ON: &str = "--compression=on";
const STARTED: &str = "started compression";
const KEYS: usize = 40;

fn pod(number: usize, version: usize) -> String {
    let fields = (0..400_u32).map(|at| format!("annotation={:x};", at.wrapping_mul(2_654_435_761)));
    format!("{number}:{}:{version}", fields.collect::<String>())
}

async fn write(place: &Place, version: usize) {
    until(&place.client, &["put", "ready", ""], |_| true);
    let client = Client::builder(&place.client).build().expect("a client");
    for number in 0..KEYS {
        client.put(format!("/pods/{number:02}"), pod(number, version)).await.expect("a put");
    }
}

fn assert_serves(place: &Place, version: usize) {
    let values = until(&place.client, &["get", "--prefix", "/pods/", "--print-value-only"], |_| true);
    assert!(values.lines().eq((0..KEYS).map(|number| pod(number, version))), "{}", place.name);
}

fn format_of(place: &Place) -> String {
    std::fs::read_to_string(place.data.join("member/format")).expect("a format file")
}

fn metric(place: &Place, name: &str) -> Option<f64> {
    page(&place.client, "GET /metrics").lines().find_map(|line| line.strip_prefix(name)?.trim().parse().ok())
}

fn await_status(place: &Place, text: &str) {
    eventually(text, || {
        let status = page(&place.client, "GET /cetera/status");
        status.contains(text).then_some(()).ok_or(status)
    });
}

fn stop(member: Member) {
    member.signal(SIGTERM);
    member.await_exit();
}

/// Damages the first pod, which is the frame of the others.
fn damage_frame(place: &Place) {
    let path = place.data.join("member/log/segment-00000000");
    std::fs::File::options().write(true).open(path).and_then(|file| file.write_all_at(b"rot", 999)).expect("a segment");
}

#[tokio::test(flavor = "multi_thread")]
async fn compression_waits_for_every_member_and_can_be_turned_off() {
    let dir = tempfile::tempdir().expect("a directory");
    let places = three(&dir);
    let ([one, two, three], all) = (&places, &cluster(&places.each_ref()));
    let [first, _second, third] = places.each_ref().map(|place| place.start(&[all]));
    third.await_serving();
    write(one, 0).await;
    drop((first, third));

    let first = one.start(&[all, ON, "--leader-priority=-1"]);
    first.await_log("compression waits for a member");
    first.await_serving();
    await_status(one, "Start, upgrade or remove three.");
    assert_eq!((metric(one, "cetera_compression_active"), &*format_of(one)), (Some(0.0), "cetera 1\n"));

    let _third = three.start(&[all]);
    first.await_log(STARTED);
    let wal_bytes = |place| metric(place, "etcd_disk_wal_write_bytes_total").expect("a counter");
    let before = [one, two].map(wal_bytes);
    write(one, 1).await;
    places.iter().for_each(|place| assert_serves(place, 1));
    let (compressed, plain) = (wal_bytes(one) - before[0], wal_bytes(two) - before[1]);
    assert!(compressed > 0.0 && 5.0 * compressed < plain, "{compressed} of {plain} bytes");
    for part in ["store", "wal", "peers"] {
        let name = format!("cetera_compression_ratio{{part=\"{part}\"}}");
        assert!(metric(one, &name) > Some(5.0) && metric(two, &name).is_none(), "{part}: {:?}", metric(one, &name));
    }
    await_status(two, "one has compression on. Its ratios");
    assert_eq!(metric(one, "etcd_mvcc_db_total_size_in_bytes"), metric(two, "etcd_mvcc_db_total_size_in_bytes"));
    eventually("format 2", || places.iter().all(|it| format_of(it) == "cetera 2\n").then_some(()).ok_or("format 1"));

    drop(first);
    let _first = one.start(&[all]);
    assert_serves(one, 1);
    write(one, 2).await;
    assert_serves(one, 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_corrupt_frame_is_repaired_from_a_compressed_snapshot() {
    let dir = tempfile::tempdir().expect("a directory");
    let places = three(&dir);
    let (all, often) = (&cluster(&places.each_ref()), [("CETERA_TEST_CHECKPOINT_BYTES", "65536")]);
    let members = places.each_ref().map(|place| place.start_with(&[all, ON], &often));
    members.iter().for_each(|member| _ = member.await_log(STARTED));
    let ([first, _second, _third], one) = (members, &places[0]);
    write(one, 0).await;
    await_checkpoint(one);
    stop(first);
    damage_frame(one);
    let _first = one.start(&[all]);
    assert_serves(one, 0);
    assert!(one.data.join("member/wrong-state").exists());
}

fn await_checkpoint(place: &Place) {
    eventually("a checkpoint", || {
        let mut files = std::fs::read_dir(place.data.join("member/checkpoint")).expect("a directory").flatten();
        files.find(|file| file.path().extension().is_none_or(|it| it != "tmp")).ok_or("there is none")
    });
}

#[tokio::test(flavor = "multi_thread")]
async fn a_snapshot_restores_to_format_1_and_a_salvage_lists_dependent_keys() {
    let dir = tempfile::tempdir().expect("a directory");
    let [one, two, _] = &three(&dir);
    let member = one.start_with(&[&cluster(&[one]), ON], &[("CETERA_TEST_CHECKPOINT_BYTES", "65536")]);
    member.await_log(STARTED);
    await_status(one, "one has compression on, and no ratio to report yet.");
    write(one, 0).await;
    let file = dir.path().join("saved.db");
    until(&one.client, &["snapshot", "save", &file.to_string_lossy()], |_| true);
    let flags = ["--name=two", &cluster(&[two]), "--initial-advertise-peer-urls", &two.peer, "--data-dir"];
    run(Command::new(CETERA).args(["util", "snapshot", "restore"]).args(flags).args([&two.data, &file]))
        .expect("restored");
    let _restored = two.start(&[&cluster(&[two])]);
    assert_serves(two, 0);
    assert_eq!(format_of(two), "cetera 1\n");

    await_checkpoint(one);
    stop(member);
    damage_frame(one);
    let (wal, aside) = (one.data.join("member/wal"), dir.path().join("wal"));
    std::fs::rename(&wal, &aside).expect("moved");
    let mut salvage = Command::new(CETERA);
    let output =
        salvage.args(["util", "snapshot", "salvage"]).arg(&one.data).arg(dir.path().join("salvaged.db")).output();
    let output = output.expect("the binary runs");
    let report = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    assert!((0..KEYS).all(|number| report.contains(&format!("/pods/{number:02}"))), "{report}");

    std::fs::rename(aside, wal).expect("moved back");
    let damaged = one.start(&[&cluster(&[one])]);
    damaged.await_log("no other member can repair it");
    damaged.await_exit();
}

#[cfg(feature = "fault-hooks")]
#[tokio::test(flavor = "multi_thread")]
async fn the_status_warns_of_a_disk_that_could_not_restore_the_store() {
    const WARNING: &str = "too small to restore the store";
    let dir = tempfile::tempdir().expect("a directory");
    let one = &Place { binary: env!("CARGO_BIN_EXE_cetera-faults").into(), ..Place::new("one", dir.path()) };
    let faults = dir.path().join("faults");
    let env = [
        ("CETERA_TEST_FAULTS", faults.to_str().expect("text")),
        ("CETERA_TEST_WAL_SEGMENT_BYTES", "65536"),
        ("CETERA_TEST_LOG_SEGMENT_BYTES", "65536"),
    ];
    let member = one.start_with(&[&cluster(&[one]), ON], &env);
    member.await_log(STARTED);
    write(one, 0).await;
    assert!(!page(&one.client, "GET /cetera/status").contains(WARNING));
    std::fs::write(&faults, "no_free_space 1\n").expect("a file");
    await_status(one, WARNING);
}
