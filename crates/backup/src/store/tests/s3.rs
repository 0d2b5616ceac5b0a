//! Tests credentials and failures of S3 against mock servers.

use std::io::Write;

use StoreErrorKind::{Denied, Exists, NotFound, Unavailable};

use super::mock::{Mock, header, response};
use super::*;

const KEYS: [(&str, &str); 3] =
    [("AWS_ACCESS_KEY_ID", "HIDDENID\n"), ("AWS_SECRET_ACCESS_KEY", "HIDDEN\r\n"), ("AWS_SESSION_TOKEN", "HIDDEN\n")];
const TEMPORARY_KEYS: &str =
    r#"{"AccessKeyId":"TEMPORARY","SecretAccessKey":"s","Token":"t","Expiration":"2999-01-01T00:00:00Z"}"#;
const UPLOAD_ID: &str = "<Result><UploadId>7</UploadId></Result>";

fn open(endpoint: &str) -> Client {
    open_with(endpoint, TIMEOUT)
}

fn open_with(endpoint: &str, timeout: Duration) -> Client {
    client(&format!("s3://bucket/prefix?endpoint={endpoint}"), Access::Write, &KEYS, timeout).unwrap()
}

#[test]
fn errors_name_the_cause_and_never_echo_the_response() {
    for (status, code, kind, cause) in [
        (403, "InvalidAccessKeyId", Denied, "the access key ID is unknown"),
        (403, "SignatureDoesNotMatch", Denied, "the secret key is wrong"),
        (400, "ExpiredToken", Denied, "the session token"),
        (403, "AccessDenied", Denied, "permission denied"),
        (403, "HIDDENID", Denied, "(HTTP 403)"),
        (404, "NoSuchKey", NotFound, "it does not exist"),
        (404, "NoSuchBucket", Unavailable, "the bucket does not exist"),
        (404, "", Unavailable, "check that the endpoint is an S3 API"),
        (301, "PermanentRedirect", Unavailable, "another region"),
        (400, "Strange\x1b[0m", Unavailable, "(HTTP 400)"),
        (400, "InvalidArgument", Unavailable, "(HTTP 400 InvalidArgument)"),
        (400, "KMS.DisabledException", Unavailable, "key policy (HTTP 400 KMS.DisabledException)"),
        (403, "InvalidObjectState", Unavailable, "archival storage class"),
        (307, "TemporaryRedirect", Unavailable, "redirects elsewhere"),
        (403, "NoSuchKey", Denied, "permission denied"),
        (507, "XMinioStorageFull", Unavailable, "the store is full"),
    ] {
        let mock = Mock::start(move |head| response(status, &format!("<Error><Code>{code}</Code>{head}</Error>")));
        let message = assert_fails(open(&mock.url).read("a"), kind, cause);
        assert!(!message.contains("HIDDEN") && !message.contains(['<', '\n', '\x1b']), "{message}");
        assert_eq!(mock.requests().len(), if status >= 500 { 3 } else { 1 });
    }
    let echo = Mock::start(|_| response(200, "<Result><Contents><Size>HIDDEN</Size></Contents></Result>"));
    assert!(!assert_fails(open(&echo.url).list("a", None), Unavailable, "unexpected response").contains("HIDDEN"));
}

#[test]
fn a_conflict_does_not_mean_that_the_object_exists() {
    for (status, kind) in [(412, Exists), (409, Unavailable)] {
        let mock = Mock::start(move |_| response(status, ""));
        assert_fails(open(&mock.url).create("a", Bytes::new()), kind, "cannot create a");
        assert_eq!(header(&mock.requests()[0], "if-none-match"), Some("*"));
    }
}

#[test]
fn a_listing_that_may_hide_objects_fails() {
    let entry = |key: &str| {
        format!("<Contents><Key>{key}</Key><Size>1</Size><LastModified>2026-01-01T00:00:00Z</LastModified></Contents>")
    };
    let page = |content: &str| format!("<ListBucketResult>{content}</ListBucketResult>");
    let list = |body: String| open(&Mock::start(move |_| response(200, &body)).url).list("a", None);
    for (body, cause) in [
        (page("<IsTruncated>true</IsTruncated>"), "no continuation token"),
        (page("<IsTruncated>true</IsTruncated><NextContinuationToken/>"), "no continuation token"),
        (page(&entry("prefix/a/1").repeat(1000)), "no continuation token"),
        (page("<NextContinuationToken>again</NextContinuationToken>"), "do not end"),
        (page("<KeyCount>1</KeyCount>"), "omits some"),
        (page("<CommonPrefixes><Prefix>prefix/a/b/</Prefix></CommonPrefixes>"), "omits some"),
        (page(&entry("prefix%2Fa%2F1")), "outside the prefix"),
        (format!("<ListBucketResult>{}", entry("prefix/a/1")), "unexpected response"),
        ("<html><body>Sign in</body></html>".to_owned(), "unexpected response"),
        ("<Error><Code>InternalError</Code></Error>".to_owned(), "unexpected response"),
        (String::new(), "unexpected response"),
    ] {
        assert_fails(list(body), Unavailable, cause);
    }
    let [object] = &list(page(&(entry("prefix/a/") + &entry("prefix/a/b&amp;c")))).unwrap()[..] else { panic!() };
    assert_eq!(object.path, "a/b&c");
}

#[test]
fn an_error_after_a_status_of_success_fails_the_upload() {
    for (body, cause) in [("<Error><Code>InternalError</Code></Error>", "200 InternalError"), (" ", "unexpected")] {
        let mock = Mock::start(move |head| response(200, if head.contains("?uploads") { UPLOAD_ID } else { body }));
        let mut parts = open(&mock.url).backend.start_upload("a").unwrap();
        parts.send("part".into()).unwrap();
        assert_fails(parts.complete().map_err(|failure| failure.of("write", "a")), Unavailable, cause);
    }
}

#[test]
fn a_web_identity_token_goes_to_the_private_store() {
    let keys = "<AccessKeyId>TEMPORARY</AccessKeyId><SecretAccessKey>s</SecretAccessKey><SessionToken>t</SessionToken>\
                <Expiration>2999-01-01T00:00:00Z</Expiration>";
    let result = "AssumeRoleWithWebIdentityResult";
    let body = format!("<Response><{result}><Credentials>{keys}</Credentials></{result}></Response>");
    let mock = Mock::start(move |_| response(200, &body));
    let token = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&token, "secret").unwrap();
    let variables = [
        ("AWS_WEB_IDENTITY_TOKEN_FILE", token.path().to_str().unwrap()),
        ("AWS_ROLE_ARN", "role"),
        ("AWS_ENDPOINT_URL", &mock.url),
        ("AWS_EC2_METADATA_SERVICE_ENDPOINT", &mock.url),
    ];
    let store = client("s3://bucket", Access::Write, &variables, TIMEOUT).unwrap();
    store.delete("a").and_then(|()| store.delete("b")).unwrap();
    let [exchange, _, delete] = &mock.requests()[..] else { panic!("{:?}", mock.requests()) };
    assert!(exchange.contains("WebIdentityToken=secret") && delete.contains("Credential=TEMPORARY/"));
}

#[test]
fn connection_failures_are_named() {
    let mock = Mock::start(|_| response(400, ""));
    let closed = format!("http://{}", cetera_testbed::process::free_address());
    assert_fails(open(&closed).list("a", None), Unavailable, "connection refused");
    assert_fails(open(&mock.url.replace("http", "https")).list("a", None), Unavailable, "TLS failed");
}

#[test]
fn stalled_requests_time_out() {
    let mock = Mock::start(|_| String::new());
    let store = open_with(&mock.url, Duration::from_millis(50));
    assert_fails(store.list("a", None), Unavailable, "timed out");
    assert_fails(store.read("a"), Unavailable, "timed out");
    assert_fails(store.put("a", "data".into()), Unavailable, "timed out");
    assert_fails(store.delete("a"), Unavailable, "timed out");
    let error = store.upload("a").unwrap().write_all(&vec![0; 9 << 20]).unwrap_err();
    assert_fails::<()>(Err(error.downcast().unwrap()), Unavailable, "timed out");
}

#[test]
fn a_stalled_download_resumes_while_it_makes_progress() {
    let resume_with = |rest: &'static str| {
        let mock = Mock::start(move |head| match (header(head, "range"), header(head, "if-match")) {
            (Some("bytes=3-"), Some("\"1\"")) => rest.to_owned(),
            _ => response(200, "abcdef").replace("def", ""),
        });
        std::thread::spawn(move || read(&open_with(&mock.url, Duration::from_secs(3)), "a"))
    };
    let rest = "HTTP/1.1 206 X\r\nContent-Range: bytes 3-5/6\r\nContent-Length: 3\r\n\r\ndef";
    let downloads =
        [rest, rest.trim_end_matches("def"), "HTTP/1.1 412 X\r\nContent-Length: 0\r\n\r\n"].map(resume_with);
    let [resumed, stalled, replaced] = downloads.map(|download| download.join().unwrap());
    assert_eq!(resumed.unwrap(), b"abcdef");
    assert_fails(stalled, Unavailable, "cannot read a: timed out");
    assert_fails(replaced, Unavailable, "replaced during the download");
}

#[test]
fn an_upload_that_is_dropped_or_loses_a_part_is_aborted() {
    let mock = Mock::start(|head| response(if head.starts_with("PUT") { 403 } else { 200 }, UPLOAD_ID));
    let count = |start| mock.requests().iter().filter(|head| head.starts_with(start)).count();
    let (store, data) = (open(&mock.url), vec![0; 9 << 20]);
    let mut upload = store.upload("a").unwrap();
    upload.write_all(&data).unwrap();
    upload.write_all(&data).unwrap_err();
    assert_fails(upload.finish(), Denied, "cannot write a");
    assert_eq!(count("DELETE /bucket/prefix/a?uploadId=7 "), 1);
    store.upload("a").unwrap().write_all(&data).unwrap();
    assert_eq!(count("DELETE /bucket/prefix/a?uploadId=7 "), 2);
    assert_eq!(count("POST /bucket/prefix/a?uploadId"), 0);
}

#[test]
fn the_url_takes_precedence_over_the_variables() {
    let (used, unused) = (Mock::start(|_| response(204, "")), Mock::start(|_| response(400, "")));
    let (first, second) = (&*used.url, &*unused.url);
    for (query, variables) in [
        (format!("?endpoint={first}/&region=here"), [("AWS_ENDPOINT_URL_S3", second), ("AWS_REGION", "there")]),
        ("?region=here".to_owned(), [("AWS_ENDPOINT_URL_S3", first), ("AWS_ENDPOINT_URL", second)]),
        (String::new(), [("AWS_ENDPOINT_URL", first), ("AWS_REGION", "here")]),
        (String::new(), [("AWS_ENDPOINT", first), ("AWS_DEFAULT_REGION", "here")]),
    ] {
        let store = client(&format!("s3://bucket{query}"), Access::Write, &[&KEYS[..], &variables].concat(), TIMEOUT);
        store.unwrap().delete("a").unwrap();
        let head = used.requests().pop().unwrap();
        assert!(head.starts_with("DELETE /bucket/a ") && head.contains("=HIDDENID/") && head.contains("/here/s3/"));
        assert_eq!(header(&head, "x-amz-security-token"), Some("HIDDEN"));
    }
}

#[test]
fn incomplete_or_invalid_variables_fail_at_once() {
    let mock = Mock::start(|_| response(400, ""));
    let (id, secret) = (KEYS[0], KEYS[1]);
    for (variables, cause) in [
        (&[][..], "no S3 credentials: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY"),
        (&[("AWS_ACCESS_KEY_ID", ""), ("AWS_SECRET_ACCESS_KEY", "\n")], "no S3 credentials"),
        (&[("AWS_ROLE_ARN", "role"), ("AWS_SESSION_TOKEN", "HIDDEN")], "no S3 credentials"),
        (&[id], "AWS_SECRET_ACCESS_KEY is not"),
        (&[secret], "AWS_ACCESS_KEY_ID is not"),
        (&[("AWS_WEB_IDENTITY_TOKEN_FILE", "/token")], "AWS_ROLE_ARN is not"),
        (&[("AWS_CONTAINER_CREDENTIALS_FULL_URI", &mock.url)], "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE is not"),
        (&[("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI", "HIDDEN")], "starts with /"),
        (&[id, secret, ("AWS_SESSION_TOKEN", "HIDDEN\nHIDDEN")], "AWS_SESSION_TOKEN contains a line break"),
        (&[id, secret, ("AWS_REGION", "HIDDEN/")], "not a region name"),
        (&[id, secret, ("AWS_ENDPOINT_URL", "http://a:HIDDEN@127.0.0.1")], "must not contain credentials"),
        (&[id, secret, ("AWS_CA_BUNDLE", "/dev/null")], "not a PEM certificate file"),
    ] {
        let mocks = [("AWS_ENDPOINT", &*mock.url), ("AWS_EC2_METADATA_SERVICE_ENDPOINT", &mock.url)];
        let error = client("s3://bucket", Access::Read, &[variables, &mocks].concat(), TIMEOUT).err().unwrap();
        assert!(error.contains(cause) && !error.contains("HIDDEN"), "{error}");
    }
    assert!(mock.requests().is_empty());
}

#[test]
fn the_metadata_service_is_used_only_on_request() {
    let s3 = Mock::start(|_| response(204, ""));
    let metadata = Mock::start(|head| response(200, if head.contains("/role ") { TEMPORARY_KEYS } else { "role" }));
    let variables = [KEYS[0], KEYS[1], ("AWS_EC2_METADATA_SERVICE_ENDPOINT", &metadata.url)];
    let open = |query| client(&format!("s3://bucket?endpoint={}{query}", s3.url), Access::Write, &variables, TIMEOUT);
    open("").unwrap().delete("a").unwrap();
    let store = open("&credentials=instance").unwrap();
    assert!(metadata.requests().is_empty());
    store.delete("a").unwrap();
    assert!(s3.requests()[1].contains("Credential=TEMPORARY/"));
}

#[test]
fn container_and_web_identity_credentials_use_their_token_files() {
    let s3 = Mock::start(|_| response(204, ""));
    let agent = Mock::start(|head| match header(head, "authorization") {
        Some("right") => response(200, TEMPORARY_KEYS),
        _ => response(403, head),
    });
    let token = tempfile::NamedTempFile::new().unwrap();
    let path = token.path().to_str().unwrap();
    let open = |variables: &[_]| {
        let mocks = [("AWS_ENDPOINT", &*s3.url), ("AWS_EC2_METADATA_SERVICE_ENDPOINT", &agent.url)];
        client("s3://bucket", Access::Write, &[variables, &mocks].concat(), TIMEOUT).unwrap()
    };
    let store =
        open(&[("AWS_CONTAINER_CREDENTIALS_FULL_URI", &agent.url), ("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE", path)]);
    for (text, cause) in [("HIDDEN", "from the container agent: permission denied"), ("HIDDEN\nHIDDEN", "line break")] {
        std::fs::write(path, text).unwrap();
        assert!(!assert_fails(store.delete("a"), Denied, cause).contains("HIDDEN"));
    }
    std::fs::write(path, "right").unwrap();
    store.delete("a").unwrap();
    assert!(s3.requests()[0].contains("Credential=TEMPORARY/"));

    // The token is part of the URL of the request to STS.
    std::fs::write(path, "HIDDEN").unwrap();
    let sts = agent.url.replace("http", "https");
    let store =
        open(&[("AWS_WEB_IDENTITY_TOKEN_FILE", path), ("AWS_ROLE_ARN", "role"), ("AWS_ENDPOINT_URL_STS", &sts)]);
    assert!(!assert_fails(store.delete("a"), Unavailable, "credentials from STS: TLS failed").contains("HIDDEN"));
}
