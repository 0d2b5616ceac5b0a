//! Tests that a member starts threads only when it needs them, and uses no huge pages.

use std::fs;

use crate::ctl::Ctl as _;
use crate::group::sole;

#[test]
fn a_new_member_has_no_worker_threads_or_huge_pages() {
    let member = sole("one");
    member.start().await_ready();
    let process = format!("/proc/{}", member.pid());
    let workers = || {
        let threads = fs::read_dir(format!("{process}/task")).expect("the member runs");
        let names = threads.filter_map(|thread| fs::read_to_string(thread.ok()?.path().join("comm")).ok());
        names.filter(|name| ["answers", "hashes", "logins"].iter().any(|it| name.contains(it))).collect::<String>()
    };
    assert_eq!(workers(), "");
    for _ in 0..2 {
        member.ctl(&["endpoint", "hashkv"]).expect("a hash");
    }
    assert_eq!(workers(), "cetera-hashes\n");
    let memory = fs::read_to_string(format!("{process}/smaps_rollup")).expect("the member runs");
    assert_eq!(memory.lines().find_map(|line| line.strip_prefix("AnonHugePages:")).map(str::trim), Some("0 kB"));
}
