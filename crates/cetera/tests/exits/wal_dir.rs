//! Real processes on copied, moved, emptied and foreign WAL directories, and salvage of what they leave.

use std::fs;

use super::site::{Site, keys_of, tree};
use crate::ctl::Ctl as _;

/// Makes the directories look as they did before the ownership files existed.
const MAKE_LEGACY: &str = "rm data/member/wal-id wal/owner wal/lock";

/// Returns the documented commands that archive the data directory `from` and unpack it in `to`.
fn cold_copy(from: &str, to: &str) -> String {
    format!("tar -C {from} --exclude='member/wal/*/*' -chf backup.tar member; mkdir {to}; tar -C {to} -xf backup.tar")
}

#[cfg(target_os = "linux")]
#[test]
fn a_copy_does_not_take_the_log_of_a_running_older_release() {
    let site = Site::new();
    site.sh(&format!("{MAKE_LEGACY}; cp -a data copy"));
    // Cetera 0.1.0b holds no lock on its log, only the open segment.
    let _segment = fs::File::open(site.path(site.sh("ls wal/*.wal | head -n 1").trim())).expect("a segment");
    site.assert_refused("copy", None, "another process is using this write-ahead log");
}

#[test]
fn a_copy_never_uses_the_log_of_the_original() {
    let site = Site::new();
    site.sh("cp -a data copy; cp -aL data dereferenced; cp -a data complete; cp -a wal complete-wal");
    for wal in [None, Some("wal")] {
        site.assert_refused("copy", wal, "it is a copy of");
    }
    site.assert_refused("dereferenced", Some("wal"), "move its files");
    site.assert_refused("new", Some("wal"), "belongs to another data directory");

    let original = site.start("data", Some("wal"));
    site.sh("cp -a data hot");
    site.assert_fails("copy", None, "outdated copy");
    site.assert_fails("hot", None, "it is a copy of");
    site.assert_fails("data", None, "another process is using this data directory");
    original.line("put live 1");
    // The original is hidden, as it would be from another container. If it notices that, it rejects writes.
    site.sh("mv data hidden");
    site.assert_fails("hot", None, "another process is using this write-ahead log");
    site.sh("mv hidden data");
    for (data, wal) in [("dereferenced", None), ("complete", Some("complete-wal"))] {
        site.start(data, wal).line("put drill 1");
        assert_eq!(keys_of(&site.start(data, None)), "a drill");
    }
    drop(original);

    site.assert_refused("data", Some("complete-wal"), "move its files");
    site.sh("mv data current; mv copy data");
    site.assert_refused("data", Some("wal"), "outdated copy");
    assert_eq!(keys_of(&site.start("current", None)), "a live");
}

#[test]
fn a_missing_or_foreign_log_stops_the_start() {
    for is_legacy in [false, true] {
        let site = Site::new();
        drop(site.start("other", Some("other-wal")));
        if is_legacy {
            site.sh(MAKE_LEGACY);
        }
        site.assert_refused("new", Some("wal"), "belongs to another data directory");
        site.sh("mv wal away");
        for wal in [None, Some("wal")] {
            site.assert_refused("data", wal, "is missing from");
        }
        site.assert_refused("data", Some("other-wal"), "belongs to another data directory");
        site.sh("mkdir wal");
        for wal in [None, Some("wal"), Some("elsewhere")] {
            site.assert_refused("data", wal, "there is no write-ahead log");
        }
        site.sh("touch wal/0000000000000000-0000000000000000.wal");
        site.assert_refused("new", Some("wal"), "is it etcd's?");
        site.sh("rm -r wal data/member/wal");
        site.assert_refused("data", None, "there is no write-ahead log");
        assert_eq!(keys_of(&site.start("data", Some("away"))), "a");
    }
}

#[test]
fn directories_can_be_moved_and_backed_up() {
    let site = Site::new();
    for (script, data, wal) in [
        (&*format!("{MAKE_LEGACY}; cp -a data old; cp -a wal old-wal"), "old", Some("old-wal")),
        ("true", "data", None),
        ("mv data moved", "moved", None),
        ("ln -s moved alias", "alias", Some("wal")),
        ("mv wal moved-wal", "moved", Some("moved-wal")),
        ("mkdir wal; mv moved-wal/*.wal wal", "moved", Some("wal")),
        (&*cold_copy("moved", "restored"), "restored", None),
        ("mv restored/member/wal restored-wal", "restored", Some("restored-wal")),
    ] {
        site.sh(script);
        assert_eq!(keys_of(&site.start(data, wal)), "a", "{script}");
    }
}

#[test]
fn nested_log_is_linked_absolutely_and_can_be_backed_up_and_restored() {
    let site = Site::new();
    for (data, wal) in [("nested", "nested/wal"), ("same", "same")] {
        site.start(data, Some(wal)).line("put b 1");
        // The next start may have another working directory.
        assert_eq!(fs::read_link(site.path(data).join("member/wal")).expect("a link"), site.path(wal));
        site.sh(&format!("rm -rf copy; {}; mv copy/member/wal copy/wal", cold_copy(data, "copy")));
        assert_eq!(keys_of(&site.start("copy", Some("copy/wal"))), "b");
    }
    let restore = "$CETERA util snapshot restore saved.db --data-dir nested --wal-dir nested/wal";
    site.sh("$CETERA util snapshot salvage nested saved.db; mv nested/member nested/member.old");
    assert!(site.sh(&format!("! {restore}")).contains("not empty or could not be read: found wal"));
    site.sh(&format!("mv nested/wal nested/wal.old; {restore}"));
    assert!(fs::read_link(site.path("nested/member/wal")).expect("a link").is_absolute());
    assert_eq!(keys_of(&site.start("nested", Some("nested/wal"))), "b");
}

#[test]
#[ignore = "slow: run ./scripts/test --long"]
fn first_start_moves_a_restored_log_to_wal_dir() {
    let site = Site::new();
    site.sh("$CETERA util snapshot restore data --data-dir restored");
    let copy = "mkdir w; cp d/member/wal/* w";
    for state in [
        "true",
        "mkdir -p w/lost+found",
        // The states that a crash during the move leaves.
        "mkdir w; cp d/member/wal/owner w; echo partial >w/0000000000000001.tmp",
        copy,
        &format!("{copy}; rm d/member/wal/*.wal"),
        &format!("{copy}; rm -r d/member/wal"),
    ] {
        site.sh(&format!("rm -rf d w; cp -a restored d; {state}"));
        assert_eq!(keys_of(&site.start("d", Some("w"))), "a", "{state}");
        assert_eq!(fs::read_link(site.path("d/member/wal")).expect("a link"), site.path("w"), "{state}");
    }
    // Neither another member's log nor a copy that has been used is overwritten.
    for wal in ["wal", "w"] {
        site.assert_refused("restored", Some(wal), "move its files");
    }
    site.sh("cp restored/member/wal/owner restored/member/wal-id .");
    drop(site.start("restored", None));
    site.assert_refused("restored", Some("empty"), "move its files");
    // Cetera 0.1.0b runs without updating the ownership files.
    site.sh("mv owner restored/member/wal; mv wal-id restored/member");
    site.assert_refused("restored", Some("empty"), "move its files");
}

#[test]
fn a_stopped_member_is_salvaged_and_restored() {
    let site = Site::new();
    let member = site.start("data", None);
    member.line("user add reader:secret");
    let lease = member.line("lease grant 600").split(' ').nth(1).expect("an ID").to_owned();
    member.line(&format!("put b leased --lease={lease}"));
    crate::exits::site::await_record(&site.path("data"), "leased");
    assert!(site.sh("! $CETERA util snapshot salvage data saved.db").contains("stop it first"));
    drop(member);

    let before = [tree(&site.path("data")), tree(&site.path("wal"))];
    assert_eq!(site.sh("$CETERA util snapshot salvage data saved.db"), "Snapshot of revision 3 saved at saved.db\n");
    assert!([tree(&site.path("data")), tree(&site.path("wal"))] == before);
    assert!(site.sh("! $CETERA util snapshot salvage data saved.db").contains("exists"));
    assert!(site.sh("mkdir empty; ! $CETERA util snapshot salvage empty none.db").contains("found no checkpoint"));
    assert!(!site.path("none.db").exists());

    site.sh("$CETERA util snapshot restore saved.db --data-dir restored --wal-dir restored-wal; cp -a restored copy");
    site.assert_refused("copy", None, "it is a copy of");
    site.assert_refused("restored", Some("wal"), "move its files");
    let restored = site.start("restored", Some("restored-wal"));
    assert_eq!((&*keys_of(&restored), &*restored.line("user list")), ("a b", "reader"));
    assert!(restored.line(&format!("lease timetolive --keys {lease}")).contains("keys([b])"));

    let said = site.sh("rm wal/*; $CETERA util snapshot salvage data keys.db");
    assert!(said.contains("there is no write-ahead log") && said.contains("may be incomplete"), "{said}");
    site.sh("$CETERA util snapshot restore keys.db --data-dir keys");
    assert_eq!(keys_of(&site.start("keys", None)), "a b");
}
