//! Tests what is specific to a directory.

use std::fs::{self, File};
use std::io::Write;
use std::os::unix::fs::PermissionsExt;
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
fn deletes_and_abandoned_uploads_leave_nothing() {
    let dir = tempfile::tempdir().unwrap();
    let store = open(dir.path(), Access::Write);
    let is_empty = |path| fs::read_dir(dir.path().join(path)).unwrap().count() == 0;
    store.put("a/b/c/file", Bytes::new()).unwrap();
    store.delete("a/b/c/file").unwrap();
    assert!(is_empty("a"));

    let start = || {
        let mut upload = store.upload("a/b/file").unwrap();
        upload.write_all(&vec![0; 3 << 20]).unwrap();
        upload
    };
    drop(start());
    assert!(is_empty("a"));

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
    let store = Client { timeout: Duration::from_millis(200), ..open(dir.path(), Access::Read) };
    assert_fails(store.read("hung"), Unavailable, "cannot read hung: timed out");
}

#[test]
fn a_full_disk_is_named() {
    let failure = Failure::from(object_store::Error::Generic {
        store: "LocalFileSystem",
        source: Box::new(std::io::Error::from(std::io::ErrorKind::StorageFull)),
    });
    assert_eq!(failure.of("write", "a\nb").message, r"cannot write a\nb: the disk is full");
}
