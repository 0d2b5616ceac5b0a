//! Tests starting and restoring in directories as platforms provide them.

use super::site::{Site, keys_of, tree};
use crate::ctl::Ctl as _;

/// Returns a site that also has the snapshot `saved.db`, with the key `a`.
fn site_with_snapshot() -> Site {
    let site = Site::new();
    site.sh("$CETERA util snapshot salvage data saved.db");
    site
}

/// Fills `$d` with unrelated files, some of whose names resemble Cetera's.
const CLUTTER: &str = "mkdir -p $d/lost+found $d/.snapshot $d/member.bak/snap; chmod 777 $d; \
                       for f in config upload.tmp spare-parts member.bak/snap/db; do echo kept >$d/$f; done";

fn assert_clutter_kept(site: &Site, dir: &str) {
    assert_eq!(site.sh(&format!("cd {dir}; cat config upload.tmp spare-parts member.bak/snap/db")), "kept\n".repeat(4));
}

#[test]
#[ignore = "slow: run ./scripts/test --long"]
fn start_and_restore_accept_prepared_directories() {
    let site = site_with_snapshot();
    let layouts = [
        ("true", None),
        ("mv $d $d-real; ln -s $d-real $d", None),
        ("mkdir -p $d/member/snap $d/member/lost+found $d/member/wal/lost+found", Some("member/wal")),
        ("mkdir $d/member $d-wal; ln -s ../../$d-wal $d/member/wal", None),
        ("mkdir -p $d/wal/lost+found", Some("wal")),
        ("true", Some(".")),
    ];
    for (number, (prepare, wal)) in layouts.into_iter().enumerate() {
        for (action, keys) in [("start", "b"), ("restore", "a b")] {
            let dir = format!("{action}{number}");
            let wal = wal.map(|wal| format!("{dir}/{wal}"));
            site.sh(&format!("d={dir}; {CLUTTER}; {prepare}"));
            if action == "restore" {
                let wal = wal.as_deref().unwrap_or_default();
                site.sh(&format!("$CETERA util snapshot restore saved.db --data-dir {dir} --wal-dir={wal}"));
                assert_eq!(site.sh(&format!("test -d {dir}/member/snap; find . -name '.cetera-restore*'")), "");
            }
            site.start(&dir, wal.as_deref()).line("put b 1");
            // A WAL inside the data directory moves with it, and --wal-dir names its new location.
            let wal = wal.map(|wal| wal.replacen(&dir, &format!("{dir}-moved"), 1));
            site.sh(&format!("test -d {dir}/member/snap; mv {dir} {dir}-moved"));
            assert_eq!(keys_of(&site.start(&format!("{dir}-moved"), wal.as_deref())), keys, "{action} after {prepare}");
            assert_clutter_kept(&site, &format!("{dir}-moved"));
            site.sh(&format!("rm -rf {dir}*"));
        }
    }
}

#[test]
fn member_can_be_moved_up_after_a_restore_and_deleted_to_reset() {
    let site = site_with_snapshot();
    site.sh(&format!("d=volume; {CLUTTER}; $CETERA util snapshot restore saved.db --data-dir volume/staging"));
    site.sh("mv volume/staging/* volume; rmdir volume/staging");
    assert_eq!(keys_of(&site.start("volume", None)), "a");
    site.sh("rm -r volume/member");
    assert_eq!(keys_of(&site.start("volume", None)), "");
    assert_clutter_kept(&site, "volume");
}

#[test]
fn data_is_never_mistaken_for_an_empty_directory() {
    let site = site_with_snapshot();
    site.sh("cp -aL data no-format; rm -r no-format/member/format no-format/member/wal");
    site.sh("mkdir -p etcd/member/snap etcd/lost+found taken; echo db >etcd/member/snap/db; echo me >taken/owner");
    site.sh("mkdir -p unfinished/.cetera-restore only-wal; cp -a wal only-wal");
    site.assert_refused("unfinished", None, "has not finished");
    site.assert_refused("new", Some("new/member"), "keeps other files there");
    site.assert_refused("new", Some("taken"), "unrelated file");
    for (dir, reason) in [
        ("no-format", "there is no write-ahead log"),
        ("etcd", "cannot convert the etcd data directory"),
        ("etcd/member", "directory that contains `member`"),
        ("data/member", "directory that contains `member`"),
        ("wal", "not a Cetera data directory"),
        ("only-wal", "not a Cetera data directory"),
    ] {
        site.assert_refused(dir, None, reason);
        let error = site.sh(&format!("! $CETERA util snapshot restore saved.db --data-dir {dir}"));
        assert!(error.contains("not empty"), "{dir}: {error}");
    }
}

#[test]
fn a_failed_restore_changes_nothing() {
    let site = site_with_snapshot();
    site.sh(&format!("d=volume; {CLUTTER}; mkdir -p mounted/member/wal; head -c 9000 saved.db >bad.db"));
    // The restore fails at its last step, when most of the member is already in place.
    site.sh("mkdir -p blocked/member/lock");
    let before = tree(&site.path(""));
    for arguments in [
        "bad.db --data-dir new/deep --wal-dir other/deep",
        "bad.db --data-dir volume --wal-dir volume",
        "bad.db --data-dir mounted",
        "saved.db --data-dir new --wal-dir wal",
        "saved.db --data-dir blocked --wal-dir volume",
    ] {
        site.sh(&format!("! $CETERA util snapshot restore --skip-hash-check {arguments}"));
        assert!(tree(&site.path("")) == before, "{arguments}");
    }
}

#[test]
fn a_failed_retry_of_an_interrupted_restore_still_keeps_the_server_out() {
    let site = site_with_snapshot();
    let restore = "$CETERA util snapshot restore saved.db --data-dir new";
    let error = site.sh(&format!("mkdir -p new/.cetera-restore; trap '' XFSZ; ulimit -f 100; ! {restore}"));
    assert!(error.contains("nothing was restored to \"new\""), "{error}");
    site.assert_refused("new", None, "has not finished");
    site.sh(&format!("{restore}; test ! -e new/.cetera-restore"));
}

#[test]
fn restore_does_not_write_inside_its_source() {
    let site = Site::new();
    site.sh("ln -s data/member alias");
    let before = tree(&site.path(""));
    for target in ["data/member/log/new", "alias/new", "new --wal-dir data/member/new"] {
        let error = site.sh(&format!("! $CETERA util snapshot restore data --data-dir {target}"));
        assert!(error.contains("inside the source member"), "{target}: {error}");
    }
    assert!(tree(&site.path("")) == before);
}

#[test]
#[ignore = "slow: run ./scripts/test --long"]
fn interrupted_restore_lists_the_files_to_delete() {
    let site = site_with_snapshot();
    let restore = "$CETERA util snapshot restore saved.db --data-dir d --wal-dir w";
    // Each script turns a finished restore into the state that a kill leaves.
    let unpublish = "mkdir d/.cetera-restore w/.cetera-restore-wal; mv d/member d/.cetera-restore";
    for interrupt in [
        &*format!("{unpublish}; mv w/owner w/.cetera-restore-wal"),
        unpublish,
        "mkdir d/member/.cetera-restore w/.cetera-restore-wal; mv d/member/wal-id d/member/.cetera-restore",
        "mkdir d/member/.cetera-restore",
    ] {
        site.sh(&format!("rm -rf d w; d=w; {CLUTTER}; {restore}; {interrupt}"));
        site.assert_refused("d", Some("w"), "has not finished");
        let other = site.sh(&format!("! {restore} --wal-dir wal"));
        assert!(!other.contains(" wal/"), "the log of another member is listed: {other}");
        let error = site.sh(&format!("! {restore}"));
        let (_, files) = error.split_once("try again: ").expect("a list of files");
        site.sh(&format!("rm {}; {restore}", files.trim()));
        assert_clutter_kept(&site, "w");
    }
    // A member that was renamed into place is complete, and may have accepted writes.
    site.sh("mkdir d/.cetera-restore");
    assert_eq!(keys_of(&site.start("d", Some("w"))), "a");
    assert!(!site.sh(&format!("! {restore}")).contains("delete"));
}

/// Restores as an unprivileged user onto mount points below a read-only parent, then reads the result read-only.
#[cfg(target_os = "linux")]
#[test]
#[ignore = "needs root: run ./scripts/test --long"]
fn restore_works_on_mount_points_without_privileges() {
    let site = site_with_snapshot();
    let script = r#"
        chmod 755 .. .; chmod 644 saved.db; touch cetera; mount --bind "$CETERA" cetera
        for mounts in "a" "b/member" "c c/member/wal c/member/snap" "d d-wal"; do
            for m in $mounts; do mkdir -p $m; mount -t ramfs -o mode=777 none $m; mkdir -m 0 $m/lost+found; done
        done
        mkdir c/member/log; mount -t ramfs -o mode=777 none c/member/log; chmod 777 c/member
        as_user="setpriv --reuid=65534 --regid=65534 --clear-groups ./cetera util"
        for d in a b c "d --wal-dir d-wal"; do $as_user snapshot restore saved.db --data-dir $d 2>log || cat log; done
        test -s c/member/snap/README
        mkdir readonly; mount --bind -o ro a readonly
        for d in saved.db readonly b c d; do $as_user hashkv $d; done
    "#;
    std::fs::write(site.path("script"), script).expect("a script");
    let output = site.sh("unshare -m sh -e script");
    let hashes: Vec<_> = output.lines().collect();
    assert!(hashes.len() == 5 && hashes.iter().all(|hash| *hash == hashes[0]), "{output}");
}
