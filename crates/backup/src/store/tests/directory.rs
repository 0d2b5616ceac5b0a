//! Tests what is specific to a directory.

use std::fs::{self, File};
use std::io::Write;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::Path;
use std::time::{Instant, SystemTime};

use StoreErrorKind::{Denied, Unavailable};

use super::*;

fn open(root: &Path, access: Access) -> Client {
    client(&format!("file://{}", root.display()), access, &[], TIMEOUT).unwrap()
}

#[test]
fn a_reader_names_a_missing_directory_and_changes_nothing() {
    let dir = tempfile::tempdir().unwrap();
    let root = dir.path().join("missing");
    let (store, cause) = (open(&root, Access::Read), format!("the directory {} does not exist", root.display()));
    assert_fails(store.list("a", None), Unavailable, &cause);
    assert_fails(store.read("a/b"), Unavailable, &cause);
    assert_fails(store.put("a/b", Bytes::new()), Denied, "reading only");
    assert_fails(store.upload("a/b"), Denied, "reading only");
    assert_fails(store.delete("a/b"), Denied, "reading only");
    assert!(!root.exists());
}

#[test]
fn a_writer_creates_a_private_directory_once_it_can() {
    let dir = tempfile::tempdir().unwrap();
    let (parent, root) = (dir.path().join("mount"), dir.path().join("mount/archive"));
    fs::write(&parent, "").unwrap();
    let store = open(&root, Access::Write);
    assert_fails(store.put("a/b/small", Bytes::new()), Unavailable, "mount/archive: Not a directory");
    fs::remove_file(&parent).unwrap();
    store.put("a/b/small", Bytes::new()).unwrap();
    let mut upload = store.upload("c/large").unwrap();
    upload.write_all(&vec![0; 2 << 20]).unwrap();
    upload.finish().unwrap();
    let mode = |path| fs::metadata(root.join(path)).unwrap().permissions().mode() & 0o777;
    assert_eq!(["", "a", "a/b", "c", "a/b/small", "c/large"].map(mode), [0o700, 0o700, 0o700, 0o700, 0o600, 0o600]);
}

#[test]
fn only_a_directory_that_is_opened_to_its_group_is_shared() {
    let (private, shared) = ([0o700, 0o700, 0o600], [0o770, 0o770, 0o660]);
    for (root, expected) in [(0o2770, shared), (0o770, shared), (0o2775, shared), (0o2750, private), (0o777, private)] {
        let dir = tempfile::tempdir().unwrap();
        fs::set_permissions(&dir, fs::Permissions::from_mode(root)).unwrap();
        open(dir.path(), Access::Write).create("a/b/file", Bytes::new()).unwrap();
        let mode = |path| fs::metadata(dir.path().join(path)).unwrap().permissions().mode() & 0o777;
        assert_eq!(["a", "a/b", "a/b/file"].map(mode), expected, "{root:o}");
    }
}

#[test]
fn a_file_that_is_out_of_reach_is_not_taken_for_missing() {
    // A link to itself makes `stat` fail, even for root.
    for (target, cause) in [("link", "symbolic links"), ("unmounted", "is broken")] {
        let dir = tempfile::tempdir().unwrap();
        let store = open(dir.path(), Access::Write);
        store.put("a/file", Bytes::new()).unwrap();
        symlink(target, dir.path().join("a/link")).unwrap();
        for dir in ["a", "a/link", "a/link/b"] {
            assert_fails(store.list(dir, None), Unavailable, cause);
        }
        assert_fails(store.read("a/link"), Unavailable, cause);
        assert_fails(store.read("a/link/file"), Unavailable, cause);
        assert_fails(store.delete("a/link/file"), Unavailable, cause);
        assert_fails(store.read("a"), Unavailable, "it is a directory");
        assert_fails(store.read("a/../a/file"), Unavailable, "invalid object name");
    }
}

#[test]
fn concurrent_deletes_fail_neither_listings_nor_writes() {
    let dir = tempfile::tempdir().unwrap();
    fs::set_permissions(&dir, fs::Permissions::from_mode(0o2770)).unwrap();
    let store = &open(dir.path(), Access::Write);
    store.put("a/kept", Bytes::new()).unwrap();
    std::thread::scope(|scope| {
        let churn = move |path| {
            for _ in 0..20 {
                store.put(path, Bytes::new()).and_then(|()| store.delete(path)).unwrap();
            }
        };
        let writers = ["a/b/1", "a/b/2"].map(|path| scope.spawn(move || churn(path)));
        while !writers.iter().all(|writer| writer.is_finished()) {
            assert_eq!(paths(store, "a", None).last().unwrap(), "a/kept");
        }
    });
}

#[test]
fn deletes_and_abandoned_uploads_leave_nothing() {
    let dir = tempfile::tempdir().unwrap();
    let store = open(dir.path(), Access::Write);
    let is_empty = |path| fs::read_dir(dir.path().join(path)).unwrap().count() == 0;
    store.put("a/b/c/file", Bytes::new()).unwrap();
    store.delete("a/b/c/file").unwrap();
    assert!(is_empty(""));

    let start = || {
        let mut upload = store.upload("a/b/file").unwrap();
        upload.write_all(&vec![0; 3 << 20]).unwrap();
        upload
    };
    drop(start());
    assert!(is_empty(""));

    let blocked = start();
    fs::create_dir(dir.path().join("a/b/file")).unwrap();
    assert_fails(blocked.finish(), Unavailable, "cannot write a/b/file: Is a directory");
    assert_eq!(fs::read_dir(dir.path().join("a/b")).unwrap().count(), 1);
}

#[test]
fn only_the_archives_stale_staging_files_are_swept() {
    let dir = tempfile::tempdir().unwrap();
    let add = |path: &str, hours: u64| {
        let path = dir.path().join(path);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        File::create(&path).unwrap().set_modified(SystemTime::now() - Duration::from_secs(hours * 3600)).unwrap();
        path
    };
    let stale = add("00000001/bases/crashed/snapshot#1", 24);
    let kept =
        [("00000001/fresh#1", 1), ("00000001/old", 24), ("00000001/old#copy", 24), ("notes/a#1", 24), ("a#1", 24)];
    let kept = kept.map(|(path, hours)| add(path, hours));
    let (store, started) = (open(dir.path(), Access::Write), Instant::now());
    assert_eq!(paths(&store, "00000001", None), ["00000001/old", "00000001/old#copy"]);
    store.put("00000002/head.json", Bytes::new()).unwrap();
    while stale.parent().unwrap().exists() {
        assert!(started.elapsed() < TIMEOUT, "the stale file remains");
        std::thread::yield_now();
    }
    assert!(kept.iter().all(|path| path.exists()));
}

#[test]
fn a_hung_file_system_times_out() {
    let dir = tempfile::tempdir().unwrap();
    // Opening a FIFO blocks until it has a writer.
    assert!(std::process::Command::new("mkfifo").arg(dir.path().join("hung")).status().unwrap().success());
    let store =
        client(&format!("file://{}", dir.path().display()), Access::Read, &[], Duration::from_millis(200)).unwrap();
    assert_fails(store.read("hung"), Unavailable, "cannot read hung: timed out");
}

#[test]
fn a_checked_write_never_lands_on_a_volume_that_arrives_after_the_check() {
    let dir = tempfile::tempdir().unwrap();
    let [root, volume, hidden] = ["root", "volume", "hidden"].map(|name| dir.path().join(name));
    open(&volume, Access::Write).put_checked("a/head", "real".into(), &|| Ok(())).unwrap();
    let mount = || {
        fs::rename(&root, &hidden).and_then(|()| fs::rename(&volume, &root)).unwrap();
        Ok(())
    };
    open(&root, Access::Write).put_checked("a/head", "other".into(), &mount).unwrap_err();
    assert_eq!(fs::read(root.join("a/head")).unwrap(), b"real");
}
