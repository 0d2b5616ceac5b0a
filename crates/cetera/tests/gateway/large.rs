//! Tests responses that the services produce in parts and the gateway sends in chunks.

use cetera_testbed::Cluster;
use serde_json::{Value, json};

use super::base64;
use super::http::{Connection, Messages};
use crate::programs::CETERA;

const KEYS: usize = 12;
const VALUE_BYTES: usize = 1_400_000;

/// Puts `keys` large values, starts a watch with each of the `options`, and deletes the keys at one revision.
fn watch_large_delete<const N: usize>(address: &str, keys: usize, options: [Value; N]) -> [Messages; N] {
    let connect = || Connection::open(address).expect("it listens");
    let post = |path: &str, body: &str| assert_eq!(connect().ask(path, &[], body).expect("a response").0, 200);
    let value = base64(&"v".repeat(VALUE_BYTES));
    for n in 0..keys {
        post("POST /v3/kv/put", &format!(r#"{{"key": "{}", "value": "{value}"}}"#, base64(&format!("k/{n}"))));
    }
    let watches = options.map(|mut create| {
        (create["key"], create["range_end"], create["prev_kv"]) =
            (base64("k/").into(), base64("k0").into(), true.into());
        let request = json!({"create_request": create}).to_string();
        let mut watch = connect().stream("POST /v3/watch", &[], &request).expect("a stream");
        assert_eq!(watch.wait().expect("a response")["result"]["created"], true);
        watch
    });
    post("POST /v3/kv/deleterange", &json!({"key": base64("k/"), "range_end": base64("k0")}).to_string());
    post("POST /v3/kv/put", &json!({"key": base64("k/after")}).to_string());
    watches
}

/// Returns the number of events in the next chunk, which must be exactly one message.
fn next_events(watch: &mut Messages) -> usize {
    watch.wait().expect("the chunk is one message")["result"]["events"].as_array().expect("events").len()
}

/// J-5.
#[test]
fn a_large_watch_response_is_one_chunk() {
    let cluster = Cluster::start(CETERA, 1, &[]);
    let address = cluster[0].address().to_owned();
    // The second client does not read until the first has finished.
    for mut watch in watch_large_delete(&address, 4, [json!({}), json!({})]) {
        assert_eq!([next_events(&mut watch), next_events(&mut watch)], [4, 1]);
    }
}

/// J-5.
#[test]
#[ignore = "slow: run ./scripts/test --long"]
fn a_watch_response_that_exceeds_the_memory_limit_is_an_error() {
    let cluster = Cluster::start(CETERA, 1, &["--memory-limit=64MiB"]);
    let address = cluster[0].address().to_owned();
    let keys = 32;
    let [mut whole, mut fragments] = watch_large_delete(&address, keys, [json!({}), json!({"fragment": true})]);
    let error = whole.wait().expect("the chunk is one message")["error"].take();
    let message = error["message"].as_str().expect("an error");
    assert!(error["code"] == 14 && message.contains("--memory-limit") && message.contains("fragment"), "{error}");
    assert!(whole.wait().is_err());
    assert!((1..keys).contains(&next_events(&mut fragments)));
}

#[test]
fn large_responses_are_complete() {
    let cluster = Cluster::start(CETERA, 1, &[]);
    let address = cluster[0].address().to_owned();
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
