//! Tests `etcdutl` on the directory of a stopped member and on pipes, and `snapshot save` into special files.

use super::site::{Site, tree};
use crate::ctl::Ctl as _;

fn assert_fails(site: &Site, command: &str, reason: &str) {
    let error = site.sh(&format!("! $CETERA {command}"));
    assert!(error.contains(reason), "{command}: {error}");
}

#[test]
#[ignore = "slow: run ./scripts/test --long"]
fn a_killed_member_is_read_like_its_snapshot() {
    let site = Site::new();
    let member = site.start("data", None);
    let lease = member.line("lease grant 600").split(' ').nth(1).expect("an ID").to_owned();
    for line in ["put a 2", "compact 3", &format!("put b 1 --lease={lease}"), "user add root:pw", "auth enable"] {
        member.line(line);
    }
    member.line(&format!("--user=root:pw snapshot save {}", site.path("online.db").display()));
    site.sh("cp -a data linked");
    for source in ["data", "data/member/snap/db", "linked"] {
        assert_fails(&site, &format!("util snapshot restore {source} --data-dir new"), "stop it first");
    }
    assert_fails(&site, "util hashkv data --timeout=100ms", "stop it first");
    drop(member);

    // Only the WAL has the writes.
    site.sh("rm data/member/log/*; cp -aL data/member renamed; chmod -R a-w renamed");
    let before = [tree(&site.path("data")), tree(&site.path("wal"))];
    let describe = |source: &str| {
        site.sh(&format!("$CETERA util hashkv {source}; $CETERA util snapshot status {source} | cut -d, -f2,3"))
    };
    let expected = describe("online.db");
    for source in ["data", "data/member/", "data/member/snap/db", "renamed", "renamed/snap/db"] {
        assert_eq!(describe(source), expected, "{source}");
    }
    site.sh("$CETERA util snapshot salvage data/member/snap/db saved.db; chmod -R u+w renamed");
    assert_eq!(describe("saved.db"), expected);
    site.sh("$CETERA util snapshot restore data --data-dir one");
    site.sh("$CETERA util snapshot restore data/member/snap/db --skip-hash-check --data-dir two");
    assert!([tree(&site.path("data")), tree(&site.path("wal"))] == before);
    assert_eq!([describe("one"), describe("two")], [&*expected; 2]);
    let mut restored = site.member("two", None);
    restored.user = Some(("root".to_owned(), "pw".to_owned()));
    restored.start().await_ready();
    assert!(restored.line(&format!("lease timetolive --keys {lease}")).contains("keys([b])"));
    assert!(restored.line("auth status").contains("true"));
}

#[test]
fn incomplete_or_ambiguous_data_is_rejected() {
    let site = Site::new();
    site.sh("$CETERA util snapshot salvage data saved.db; $CETERA util snapshot restore saved.db --data-dir restored");
    for (source, damage, reason) in [
        ("data", "rm c/member/wal/*", "there is no write-ahead log"),
        ("restored", "rm c/member/checkpoint/*", "ends at revision 1, but the member had reached 2"),
        ("data", "touch c/member/wrong-state.00000000", "fenced"),
        ("data", "echo cetera 99 >c/member/format", "format 99"),
        ("data", "cp saved.db c/member/snap/db", "Cetera did not write this file"),
        (
            "data",
            "find c/member -mindepth 1 -maxdepth 1 ! -name snap -exec rm -r {} +",
            "pass the whole data directory",
        ),
    ] {
        site.sh(&format!("rm -rf c; cp -aL {source} c; {damage}"));
        assert_fails(&site, "util snapshot restore c/member/snap/db --skip-hash-check --data-dir new", reason);
        assert!(!site.path("new").exists());
    }
    site.sh("grep -q 'snapshot salvage' data/member/snap/README; ! cp data/member/snap/db copy.db");
    site.sh("mkdir -p etcd/member/snap; cp saved.db etcd/member/snap/db");
    assert_fails(&site, "util snapshot status etcd", "pass etcd/member/snap/db");
    assert_fails(&site, "util snapshot salvage etcd out.db", "start the server on it to convert it");
    site.sh("$CETERA util defrag --data-dir etcd; cmp saved.db etcd/member/snap/db");
    site.sh("mkdir etcd/member/log etcd/member/checkpoint; touch etcd/member/converting");
    assert_fails(&site, "util snapshot status etcd", "has not finished");
    site.sh("$CETERA util snapshot status etcd/member/snap/db");
}

#[test]
#[ignore = "slow: run ./scripts/test --long"]
fn members_of_released_versions_are_read() {
    let site = Site::new();
    let released = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/released");
    for (name, dir, recorded) in
        [("one", "one", include_str!("../released/one.txt")), ("three", "m1", include_str!("../released/three.txt"))]
    {
        let output = site.sh(&format!("tar -xzf '{released}/{name}.tar.gz'; $CETERA util hashkv {dir} 2>/dev/null"));
        let hash = output.split(',').next().expect("a hash");
        assert!(recorded.contains(&format!("\"hash\":{hash},")), "{name}: {output}");
    }
    // The member that was started has one more revision.
    site.sh(&format!("tar -xzf '{released}/restored.tar.gz'"));
    let hash = |source: &str| site.sh(&format!("$CETERA util hashkv --rev=15 {source}"));
    assert_eq!(hash("started"), hash("unstarted/member/snap/db"));
}

#[test]
fn snapshots_pass_through_pipes_and_links() {
    let site = Site::new();
    let member = site.start("data", None);
    let save = format!("ctl --endpoints {} snapshot save", member.address());
    for (number, script) in [
        "mkfifo fifo; cat fifo >$out & $save fifo; wait; test -p fifo",
        "$save /dev/stdout | cat >$out",
        // The file keeps its identity, as the second name shows.
        "touch redirected; ln redirected $out; $save /dev/stdout >redirected",
        "$save /dev/fd/3 3>&1 >/dev/null | cat >$out",
        "mkdir links; ln -s ../$out links/first; ln -s first links/second; $save links/second; test -L links/second",
    ]
    .into_iter()
    .enumerate()
    {
        site.sh(&format!("save=\"$CETERA {save}\"; out=out{number}; {script}"));
        // A restore verifies the checksum, so any added text would fail it.
        site.sh(&format!("cat out{number} | $CETERA util snapshot restore /dev/stdin --data-dir new; rm -r new"));
    }
    assert_eq!(site.sh("cat out0 | $CETERA util hashkv /dev/stdin"), site.sh("$CETERA util hashkv out0"));
    assert!(site.sh(&format!("$CETERA {save} /dev/stdout 2>&1 | cat")).contains("redirect stderr elsewhere"));
    // Without a reader, the timeout still applies. After a failure, a waiting reader gets end-of-file.
    assert_fails(&site, &format!("{save} fifo --command-timeout=300ms"), "context deadline exceeded");
    drop(member);
    site.sh(&format!(
        "(cat fifo; touch done) & until [ -e done ]; do ! $CETERA {save} fifo --dial-timeout=100ms; done; test -p fifo"
    ));
}
