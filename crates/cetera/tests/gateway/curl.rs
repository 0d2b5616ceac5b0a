//! The `curl` lines of etcd's documentation, from the page "Why gRPC gateway" (3.5 to 3.7), with the answers it shows.

use cetera_testbed::Cluster;
use serde_json::{Value, json};

use super::http::Connection;
use crate::programs::CETERA;

/// What `curl -d` sends besides: the server must not care that this is no form.
const HEADERS: [(&str, &str); 3] =
    [("User-Agent", "curl/7.88.1"), ("Accept", "*/*"), ("Content-Type", "application/x-www-form-urlencoded")];

/// An answer without what depends on the cluster and the time; it must be there, as text.
fn shown(mut answer: Value) -> Value {
    let header = answer["header"].as_object_mut().expect("a header");
    for name in ["cluster_id", "member_id", "raft_term"] {
        let number = header.remove(name);
        assert!(number.is_some_and(|number| number.as_str().is_some_and(|text| text.parse::<u64>().is_ok())), "{name}");
    }
    answer
}

/// `curl -L http://localhost:2379PATH -X POST -d BODY`, with one more header if it is given.
fn curl(address: &str, path: &str, header: Option<(&str, &str)>, body: &str) -> (u16, Value) {
    let headers: Vec<_> = HEADERS.into_iter().chain(header).collect();
    Connection::open(address).and_then(|mut to| to.ask(&format!("POST {path}"), &headers, body)).expect("an answer")
}

/// The same; what a success answers.
fn post(address: &str, path: &str, body: &str) -> Value {
    let (status, answer) = curl(address, path, None, body);
    assert_eq!(status, 200, "{path} {body}: {answer}");
    shown(answer)
}

#[test]
fn curl_examples_from_etcds_documentation_work() {
    let cluster = Cluster::start(CETERA, 1, &[]);
    let at = cluster[0].address().to_owned();

    // Put and get keys.
    let answer = post(&at, "/v3/kv/put", r#"{"key": "Zm9v", "value": "YmFy"}"#);
    assert_eq!(answer, json!({"header": {"revision": "2"}}));
    let found = json!({"header": {"revision": "2"}, "count": "1",
        "kvs": [{"key": "Zm9v", "create_revision": "2", "mod_revision": "2", "version": "1", "value": "YmFy"}]});
    assert_eq!(post(&at, "/v3/kv/range", r#"{"key": "Zm9v"}"#), found);
    assert_eq!(post(&at, "/v3/kv/range", r#"{"key": "Zm9v", "range_end": "Zm9w"}"#), found);

    // Watch keys.
    let watch = Connection::open(&at).expect("it listens");
    let mut watch =
        watch.stream("POST /v3/watch", &HEADERS, r#"{"create_request": {"key":"Zm9v"} }"#).expect("a stream");
    let mut next = || shown(watch.wait().expect("a message")["result"].take());
    assert_eq!(next(), json!({"header": {"revision": "2"}, "created": true}));
    post(&at, "/v3/kv/put", r#"{"key": "Zm9v", "value": "YmFy"}"#);
    let kv = json!({"key": "Zm9v", "create_revision": "2", "mod_revision": "3", "version": "2", "value": "YmFy"});
    assert_eq!(next(), json!({"header": {"revision": "3"}, "events": [{"kv": kv}]}));

    // Transactions: fields in camel case, answers in snake case.
    let create = concat!(
        r#"{"compare":[{"target":"CREATE","key":"Zm9v","createRevision":"2"}],"#,
        r#""success":[{"requestPut":{"key":"Zm9v","value":"YmFy"}}]}"#
    );
    let put = json!({"response_put": {"header": {"revision": "4"}}});
    let done = json!({"header": {"revision": "4"}, "succeeded": true, "responses": [put]});
    assert_eq!(post(&at, "/v3/kv/txn", create), done);
    // The page has put `baz` meanwhile.
    post(&at, "/v3/kv/put", r#"{"key": "Zm9v", "value": "YmF6"}"#);
    let version = concat!(
        r#"{"compare":[{"version":"4","result":"EQUAL","target":"VERSION","key":"Zm9v"}],"#,
        r#""success":[{"requestRange":{"key":"Zm9v"}}]}"#
    );
    let kv = json!({"key": "Zm9v", "create_revision": "2", "mod_revision": "5", "version": "4", "value": "YmF6"});
    let range = json!({"response_range": {"header": {"revision": "5"}, "kvs": [kv], "count": "1"}});
    let done = json!({"header": {"revision": "5"}, "succeeded": true, "responses": [range]});
    assert_eq!(post(&at, "/v3/kv/txn", version), done);

    // Authentication.
    let header = json!({"header": {"revision": "5"}});
    assert_eq!(post(&at, "/v3/auth/user/add", r#"{"name": "root", "password": "pass"}"#), header);
    assert_eq!(post(&at, "/v3/auth/role/add", r#"{"name": "root"}"#), header);
    assert_eq!(post(&at, "/v3/auth/user/grant", r#"{"user": "root", "role": "root"}"#), header);
    assert_eq!(post(&at, "/v3/auth/enable", "{}"), header);
    let mut answer = post(&at, "/v3/auth/authenticate", r#"{"name": "root", "password": "pass"}"#);
    let token = answer["token"].take();
    let token = token.as_str().expect("a token");
    let put = r#"{"key": "Zm9v", "value": "YmFy"}"#;
    let (status, answer) = curl(&at, "/v3/kv/put", Some(("Authorization", token)), put);
    assert_eq!((status, shown(answer)), (200, json!({"header": {"revision": "6"}})));

    // Error responses: the status of HTTP, and a message.
    let (status, answer) = curl(&at, "/v3/kv/put", None, put);
    assert_eq!((status, answer), (400, json!({"code": 3, "message": "etcdserver: user name is empty"})));
}
