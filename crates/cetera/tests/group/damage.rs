//! Flips a bit in the last write of real processes. The node's tests cover every other file and record.

use std::os::unix::fs::FileExt as _;
use std::process::Command;

use cetera_storage::vfs::{RealVfs, read_file};
use cetera_storage::wal::Wal;
use cetera_testbed::Member;
use cetera_testbed::wait::until;

use crate::ctl::Ctl as _;
use crate::group::{sole, three};
use crate::programs::CETERA;
use crate::programs::Implementation::Cetera;

const VALUE: &str = "acknowledged";

fn flip_value(member: &Member) {
    let path = member.data_dir().join("member/wal/0000000000000001.wal");
    let bytes = read_file(&RealVfs, &path).expect("readable").expect("a segment");
    let at = bytes.windows(VALUE.len()).position(|it| it == VALUE.as_bytes()).expect("the value");
    let file = std::fs::File::options().write(true).open(path).expect("a segment");
    file.write_all_at(&[bytes[at] ^ 1], at as u64).expect("written");
}

fn await_seal(member: &Member) {
    until("a seal", || Wal::unsealed(&RealVfs, &member.data_dir().join("member/wal")).is_ok_and(|it| it.is_empty()));
}

fn assert_serves(member: &Member) {
    assert_eq!(member.await_ready().ok(&["get", "k", "--print-value-only"]).trim(), VALUE);
}

#[test]
#[ignore = "slow: run ./scripts/test --long"]
fn a_damaged_last_write_is_reported_and_salvaged_after_a_stop_or_an_idle_crash() {
    for is_clean in [true, false] {
        let (one, two) = (&sole("one"), &sole("two"));
        one.start().await_ready().ok(&["put", "k", VALUE]);
        if is_clean {
            one.stop();
        } else {
            await_seal(one);
            one.kill();
        }
        flip_value(one);
        let (_, log) = one.start().await_exit();
        assert!(log.contains(".wal is corrupt at offset"), "{log}");

        let file = one.data_dir().join("salvaged.db");
        let output = Command::new(CETERA).args(["util", "snapshot", "salvage"]).arg(one.data_dir()).arg(&file).output();
        assert!(String::from_utf8_lossy(&output.expect("the binary runs").stderr).contains("flipped bit"));
        two.restore(&mut Cetera.restore(&file));
        assert_serves(two.start());
    }
}

#[test]
#[ignore = "slow: run ./scripts/test --long"]
fn a_damaged_last_write_is_repaired_in_a_cluster() {
    let cluster = three(&[]);
    cluster.start_all().settle();
    let one = &cluster[0];
    one.ok(&["put", "k", VALUE]);
    one.stop();
    flip_value(one);
    one.start().await_log(".wal is corrupt at offset");
    assert_serves(one);
    assert!(one.data_dir().join("member/wrong-state").exists());
}
