//! Checks that a directory and a real S3 server both keep the contract of [`Store`].

use std::io::Write;
use std::sync::Barrier;
use std::thread::scope;
use std::time::{SystemTime, UNIX_EPOCH};

use StoreErrorKind::{Denied, Exists, NotFound, Unavailable};
use cetera_testbed::seaweedfs::SeaweedFs;

use super::*;

/// Has a space, an escaped percent sign, Unicode, reserved characters and a trailing slash.
const PREFIX: &str = "my backups/100%2525%20caf%C3%A9+ü&=%23/";
/// Allows for a loaded machine.
const PATIENT: Duration = Duration::from_secs(60);

#[test]
fn a_directory_keeps_the_contract() {
    let dir = tempfile::tempdir().unwrap();
    let store = client(&format!("file://{}/{PREFIX}", dir.path().display()), Access::Write, &[], PATIENT).unwrap();
    let root = dir.path().join("my backups/100%25 café+ü&=#");
    // Writing the pages directly saves two thousand fsyncs.
    check(&store, 1 << 20, &|path| {
        std::fs::create_dir_all(root.join("pages")).unwrap();
        std::fs::write(root.join(path), "").unwrap();
    });
    assert_eq!(std::fs::read(root.join("a/head")).unwrap(), b"second");
}

#[test]
#[ignore = "needs SeaweedFS"]
fn seaweedfs_keeps_the_contract() {
    let dir = tempfile::tempdir().unwrap();
    let server = SeaweedFs::start(dir.path()).unwrap();
    let open = |url: &str, key_id, secret| {
        client(url, Access::Write, &[("AWS_ACCESS_KEY_ID", key_id), ("AWS_SECRET_ACCESS_KEY", secret)], PATIENT)
            .unwrap()
    };
    let (url, with_newline) = (server.url(PREFIX), format!("{}\n", SeaweedFs::SECRET));
    let store = open(&url, SeaweedFs::KEY_ID, &with_newline);
    check(&store, 8 << 20, &|path| store.put(path, Bytes::new()).unwrap());

    let whole_bucket = open(&server.url(""), SeaweedFs::KEY_ID, SeaweedFs::SECRET);
    whole_bucket.put("top/head", "top".into()).unwrap();
    assert_eq!(paths(&whole_bucket, "top", None), ["top/head"]);
    assert_eq!(read(&whole_bucket, "my backups/100%25 café+ü&=#/a/head").unwrap(), b"second");

    assert_fails(open(&url, SeaweedFs::KEY_ID, "wrong").list("a", None), Denied, "the secret key is wrong");
    assert_fails(open(&url, "AKIAWRONG", SeaweedFs::SECRET).read("a/head"), Denied, "the access key ID is unknown");
    let reader = open(&url, SeaweedFs::READER_KEY_ID, SeaweedFs::SECRET);
    assert_eq!(read(&reader, "a/head").unwrap(), b"second");
    assert_fails(reader.put("a/head", Bytes::new()), Denied, "permission denied");
    let missing = open(&url.replacen(SeaweedFs::BUCKET, "missing", 1), SeaweedFs::KEY_ID, SeaweedFs::SECRET);
    assert_fails(missing.list("a", None), Unavailable, "the bucket does not exist");
    assert_fails(missing.read("a/head"), Unavailable, "the bucket does not exist");
}

fn check(store: &dyn Store, part_bytes: usize, add_empty: &(dyn Fn(&str) + Sync)) {
    objects(store);
    racing_creates(store);
    uploads(store, part_bytes);
    pages(store, add_empty);
}

fn objects(store: &dyn Store) {
    assert_eq!(store.list("a", None).unwrap(), []);
    assert_fails(store.read("a/head"), NotFound, "cannot read a/head");
    store.delete("a/head").unwrap();
    store.create("a/head", "first".into()).unwrap();
    assert_fails(store.create("a/head", "other".into()), Exists, "cannot create a/head");
    assert_eq!(read(store, "a/head").unwrap(), b"first");
    store.put("a/head", "second".into()).unwrap();
    assert_eq!(read(store, "a/head").unwrap(), b"second");

    for path in ["a/b/2", "a/b/1", "a/b-c", "ab/sibling"] {
        store.put(path, Bytes::new()).unwrap();
    }
    assert_eq!(read(store, "a/b/1").unwrap(), b"");
    assert_eq!(paths(store, "a", None), ["a/b-c", "a/b/1", "a/b/2", "a/head"]);
    assert_eq!(paths(store, "a", Some("a/b/1")), ["a/b/2", "a/head"]);
    assert_eq!(paths(store, "a/b", Some("a/b/0")), ["a/b/1", "a/b/2"]);
    assert!(paths(store, "a", Some("a/head")).is_empty());
    for path in ["a/b/1", "a/b/2", "a/b/2", "a/b-c"] {
        store.delete(path).unwrap();
    }
    let [head] = &store.list("a", None).unwrap()[..] else { panic!("one object is left") };
    let now_ms = SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_millis() as u64;
    assert!(head.bytes == 6 && head.modified_ms.abs_diff(now_ms) < 600_000, "{head:?}");
}

fn racing_creates(store: &dyn Store) {
    let race = |path: &str| {
        let barrier = &Barrier::new(3);
        let create = |racer: u8| {
            barrier.wait();
            store.create(path, vec![racer].into()).map(|()| racer).map_err(|error| assert_eq!(error.kind, Exists))
        };
        let winners: Vec<_> = scope(|scope| {
            let racers = [0, 1, 2].map(|racer| scope.spawn(move || create(racer)));
            racers.into_iter().filter_map(|racer| racer.join().unwrap().ok()).collect()
        });
        assert_eq!(winners, read(store, path).unwrap());
    };
    // The races run at once, because SeaweedFS makes each loser wait for about a second.
    scope(|scope| {
        for number in 0..8 {
            scope.spawn(move || race(&format!("race/{number}")));
        }
    });
}

fn uploads(store: &dyn Store, part_bytes: usize) {
    // The period is prime, so that no two parts are equal.
    let data = Vec::from_iter(0..251).repeat(part_bytes / 100);
    let mut dropped = store.upload("big/dropped").unwrap();
    dropped.write_all(&data[..=part_bytes]).unwrap();
    drop(dropped);
    for len in [0, part_bytes, 2 * part_bytes + 1] {
        let mut upload = store.upload("big/file").unwrap();
        data[..len].chunks(100_000).for_each(|piece| upload.write_all(piece).unwrap());
        assert_eq!(store.list("big", None).unwrap(), []);
        upload.finish().unwrap();
        assert!(read(store, "big/file").unwrap() == data[..len], "{len} bytes");
        store.delete("big/file").unwrap();
    }
}

fn pages(store: &dyn Store, add_empty: &(dyn Fn(&str) + Sync)) {
    let expected: Vec<_> = (0..1010).map(|number| format!("pages/{number:04}")).collect();
    scope(|scope| {
        for share in expected.chunks(300) {
            scope.spawn(|| share.iter().for_each(|path| add_empty(path)));
        }
    });
    assert_eq!(paths(store, "pages", None), expected);
    assert_eq!(paths(store, "pages", Some("pages/0004")), expected[5..]);
    assert_eq!(paths(store, "pages", Some("pages/0009")), expected[10..]);
}
