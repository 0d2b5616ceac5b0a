//! Tests responses that the services produce in parts and the gateway sends in chunks.

use cetera_testbed::process::Place;
use serde_json::{Value, json};

use super::http::Connection;
use super::{base64, serving};

const KEYS: usize = 12;

#[test]
fn large_responses_are_complete() {
    let dir = tempfile::tempdir().expect("a directory");
    let place = Place::alone().expect("free ports");
    let address = place.client.clone();
    let _server = serving(dir.path(), &[place]);
    // All requests share one connection, so each response must end exactly.
    let mut connection = Connection::open(&address).expect("it listens");
    let mut post = |path: &str, body: &Value| {
        let (status, response) = connection.ask(&format!("POST {path}"), &[], &body.to_string()).expect("a response");
        assert_eq!(status, 200, "{path}: {response}");
        response
    };
    let mut kvs = Vec::new();
    for n in 0..KEYS {
        let (key, value) = (base64(&format!("k/{n:02}")), base64(&format!("{n:02}.").repeat(n * n * 800 + 1)));
        let revision = post("/v3/kv/put", &json!({"key": key, "value": value}))["header"]["revision"].take();
        kvs.push(
            json!({"key": key, "create_revision": revision, "mod_revision": revision, "version": "1", "value": value}),
        );
    }
    let kvs = Value::from(kvs);
    let mut all = json!({"key": base64("k/"), "range_end": base64("k0")});

    let range = post("/v3/kv/range", &all);
    assert!(range["kvs"] == kvs && range["count"] == KEYS.to_string().as_str());

    let put = json!({"request_put": {"key": kvs[KEYS - 1]["key"], "prev_kv": true}});
    let txn = post("/v3/kv/txn", &json!({"success": [{"request_txn": {"success": [{"request_range": all}]}}, put]}));
    assert!(txn["responses"][0]["response_txn"]["responses"][0]["response_range"]["kvs"] == kvs);
    assert!(txn["responses"][1]["response_put"]["prev_kv"] == kvs[KEYS - 1]);

    all["prev_kv"] = true.into();
    let deleted = post("/v3/kv/deleterange", &all);
    assert!(deleted["deleted"] == KEYS.to_string().as_str() && deleted["prev_kvs"][KEYS - 2] == kvs[KEYS - 2]);

    let create = json!({"create_request": {"key": base64("k/"), "range_end": base64("k0"), "start_revision": 1}});
    let mut watch = connection.stream("POST /v3/watch", &[], &create.to_string()).expect("a stream");
    let mut events = Vec::new();
    while events.len() < KEYS {
        let response = watch.wait().expect("each chunk is a complete response");
        events.extend(response["result"]["events"].as_array().into_iter().flatten().map(|event| event["kv"].clone()));
    }
    assert!(kvs == Value::from(&events[..KEYS]));
}
