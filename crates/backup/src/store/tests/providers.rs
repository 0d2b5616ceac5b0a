//! Tests the ways in which S3 providers and bucket settings differ, against a double.

use std::io::Write;
use std::sync::atomic::{AtomicUsize, Ordering};

use StoreErrorKind::{Denied, Exists, Unavailable};
use cetera_testbed::s3::{ACCESS_DENIED, Behavior, Conditions, GCS_RETENTION, NOT_IMPLEMENTED, R2_LOCK, S3Double};

use super::*;

fn start(behavior: Behavior) -> (S3Double, Client) {
    let server = S3Double::start(behavior).unwrap();
    let store = open(&server.url());
    (server, store)
}

fn open(url: &str) -> Client {
    client(url, Access::Write, &S3Double::CREDENTIALS, TIMEOUT).unwrap()
}

/// Uploads one small part, which takes the same requests as many large ones.
fn upload_part(store: &Client, path: &str) -> Result<(), StoreError> {
    let mut parts = store.backend.start_upload(path).unwrap();
    parts.send("part".into()).and_then(|()| parts.complete()).map_err(|failure| failure.of("write", path))
}

#[test]
fn uploads_carry_the_checksum_that_object_lock_requires() {
    let (_server, store) = start(Behavior { object_lock: true, ..Behavior::default() });
    store.create("a/1", "data".into()).unwrap();
    store.put("a/2", Bytes::new()).unwrap();
    let mut upload = store.upload("a/3").unwrap();
    upload.write_all(b"small").unwrap();
    upload.finish().unwrap();
    upload_part(&store, "a/4").unwrap();
    assert_eq!(paths(&store, "a", None), ["a/1", "a/2", "a/3", "a/4"]);
}

#[test]
fn a_write_once_bucket_takes_new_objects_and_refuses_changes() {
    let refusals = [GCS_RETENTION, R2_LOCK, ACCESS_DENIED, (400, "InvalidRequest"), (405, "Unheard"), (409, "")];
    let conditions = [Conditions::Supported, Conditions::Rejected(NOT_IMPLEMENTED), Conditions::Required];
    for (refusal, conditions) in refusals.into_iter().flat_map(|refusal| conditions.map(|it| (refusal, it))) {
        let (_server, store) = start(Behavior { write_once: Some(refusal), conditions, ..Behavior::default() });
        for path in ["first", "second"] {
            store.put(path, "part".into()).unwrap();
            let error = store.put(path, "new".into()).unwrap_err();
            assert!(matches!(error.kind, Exists | Denied), "{refusal:?} {conditions:?}: {error:?}");
            assert_fails(store.create(path, "new".into()), Exists, "cannot create");
            assert_fails(store.delete(path), Denied, &format!("HTTP {}", refusal.0));
        }
        upload_part(&store, "parts").unwrap();
        assert_eq!(["first", "parts"].map(|path| read(&store, path).unwrap()), [b"part"; 2]);
    }
}

#[test]
fn writes_are_conditional_while_a_policy_requires_it() {
    let (server, store) = start(Behavior { conditions: Conditions::Required, ..Behavior::default() });
    upload_part(&store, "a").unwrap();
    server.take_requests();
    store.put("b", "old".into()).unwrap();
    assert_eq!(server.take_requests(), ["PUT /backups/prod/b"]);
    assert_fails(store.put("b", "new".into()), Denied, "cannot write b");
    server.set(Behavior::default());
    store.put("b", "new".into()).unwrap();
    assert_eq!(read(&store, "b").unwrap(), b"new");
}

#[test]
fn a_store_that_rejects_conditions_gets_unconditional_writes() {
    for refusal in [NOT_IMPLEMENTED, (400, "NotImplemented"), (400, "InvalidArgument")] {
        let (_server, store) = start(Behavior { conditions: Conditions::Rejected(refusal), ..Behavior::default() });
        for data in ["first", "second"] {
            store.create("a", data.into()).unwrap();
            assert_eq!(read(&store, "a").unwrap(), data.as_bytes());
        }
    }
}

#[test]
fn an_unexplained_refusal_does_not_make_a_create_replace_an_object() {
    let conditions = Conditions::Rejected((400, "InvalidArgument"));
    let (_server, store) = start(Behavior { conditions, ..Behavior::default() });
    store.put("a", "first".into()).unwrap();
    assert_fails(store.create("a", "second".into()), Exists, "InvalidArgument");
}

#[test]
fn a_broken_bucket_is_not_taken_for_a_write_once_bucket() {
    let (server, store) = start(Behavior::default());
    store.put("old", Bytes::new()).unwrap();
    for (refusal, path) in [((400, "KMS.DisabledException"), "old"), ((400, "InvalidRequest"), "ol")] {
        server.set(Behavior { broken: Some(refusal), ..Behavior::default() });
        assert_fails(store.put(path, Bytes::new()), Unavailable, refusal.1);
        assert_fails(store.create(path, Bytes::new()), Unavailable, refusal.1);
    }
}

#[test]
fn the_addressing_style_follows_the_store() {
    for virtual_hosts_only in [true, false] {
        let server = S3Double::start(Behavior { virtual_hosts_only, ..Behavior::default() }).unwrap();
        let at = |host: &str, query: &str| open(&(server.url().replace("127.0.0.1", host) + query));
        let style = if virtual_hosts_only { "&addressing=virtual" } else { "&addressing=path" };
        at("s3.localhost", "").put("a/1", Bytes::new()).unwrap();
        at("backups.s3.localhost", "").put("a/2", Bytes::new()).unwrap();
        server.take_requests();
        at("s3.localhost", style).put("a/3", Bytes::new()).unwrap();
        at("backups.s3.localhost", style).put("a/4", Bytes::new()).unwrap();
        assert_eq!(server.take_requests().len(), 2);
        assert_eq!(server.keys(), ["prod/a/1", "prod/a/2", "prod/a/3", "prod/a/4"]);
        assert_eq!(paths(&at("s3.localhost", ""), "a", Some("a/3")), ["a/4"]);
        if virtual_hosts_only {
            assert_fails(at("127.0.0.1", "").list("a", None), Unavailable, "addressing=virtual");
        }
    }
}

#[test]
fn each_page_of_a_listing_has_its_own_timeout() {
    let server = S3Double::start(Behavior { marker_pages: 25, ..Behavior::default() }).unwrap();
    let store = client(&server.url(), Access::Write, &S3Double::CREDENTIALS, 20 * S3Double::MARKER_DELAY).unwrap();
    open(&server.url()).put("a/1", Bytes::new()).unwrap();
    let pages = std::cell::Cell::new(0);
    let listed = store.list_paged("a", None, &|| pages.set(pages.get() + 1)).unwrap();
    assert_eq!((listed.len(), &*listed[0].path), (1, "a/1"));
    assert!(pages.get() >= 25, "{pages:?}");
}

#[test]
fn a_paged_listing_repeats_only_the_page_that_failed() {
    let calls = AtomicUsize::new(0);
    let server = mock::Mock::start(move |_| match calls.fetch_add(1, Ordering::Relaxed) {
        0 => {
            mock::response(200, "<ListBucketResult><NextContinuationToken>2</NextContinuationToken></ListBucketResult>")
        }
        1..5 => mock::response(503, ""),
        _ => mock::response(200, "<ListBucketResult></ListBucketResult>"),
    });
    open(&format!("s3://bucket/a?endpoint={}", server.url)).list_paged("a", None, &|| {}).unwrap();
    let continues: Vec<_> = server.requests().iter().map(|head| head.contains("continuation-token=2")).collect();
    assert_eq!(continues, [false, true, true, true, true, true]);
}

#[test]
fn encryption_headers_are_signed_and_sent_only_to_start_an_object() {
    let key = "arn:aws:kms:eu-west-1:111122223333:key/1234";
    for (sse, key) in [("AES256", None), ("aws:kms", None), ("aws:kms", Some(key))] {
        let server = mock::Mock::start(|_| mock::response(200, "<R><UploadId>1</UploadId><ETag>1</ETag></R>"));
        let key_id = key.map(|key| format!("&sse-kms-key-id={key}")).unwrap_or_default();
        let store = open(&format!("s3://bucket?endpoint={}&sse={sse}{key_id}", server.url));
        store.put("a", "data".into()).unwrap();
        store.create("b", "data".into()).unwrap();
        upload_part(&store, "c").unwrap();
        read(&store, "a").unwrap();
        store.delete("a").unwrap();
        assert_eq!(server.requests().len(), 7);
        for (number, head) in server.requests().iter().enumerate() {
            let (header, starts_object) = (|name| mock::header(head, name), number < 3);
            assert_eq!(header("x-amz-server-side-encryption"), starts_object.then_some(sse), "{head}");
            assert_eq!(header("x-amz-server-side-encryption-aws-kms-key-id"), key.filter(|_| starts_object), "{head}");
            assert_eq!(header("authorization").unwrap().contains("server-side-encryption"), starts_object, "{head}");
        }
    }
}
