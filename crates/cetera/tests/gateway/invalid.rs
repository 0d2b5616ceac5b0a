//! Tests that invalid JSON requests are reported instead of being ignored.

use cetera_testbed::Cluster;
use serde_json::json;

use super::http::Connection;
use crate::programs::CETERA;

/// J-2, J-5 and TX-4.
#[test]
fn invalid_requests_are_reported() {
    let cluster = Cluster::start(CETERA, 1, &[]);
    let address = cluster[0].address().to_owned();
    let connect = || Connection::open(&address).expect("it listens");
    let post = |path: &str, body: &str| connect().ask(&format!("POST {path}"), &[], body).expect("a response");

    for (field, value) in [("result", json!("NOTEQUAL")), ("target", json!("value")), ("result", json!(7))] {
        let txn = json!({"compare": [{"key": "YQ==", field: value}], "success": [{"request_put": {"key": "YQ=="}}]});
        for body in [json!({"success": [{"request_txn": txn}]}), txn] {
            let (status, response) = post("/v3/kv/txn", &body.to_string());
            assert_eq!((status, &response["code"]), (400, &json!(3)), "{body}");
        }
    }
    assert_eq!(post("/v3/kv/range", r#"{"key":"YQ=="}"#).1["header"]["revision"], "1", "nothing was written");

    assert_eq!(post("/v3/lease/grant", r#"{"ID":5,"TTL":600}"#).0, 200);
    let streams = [
        ("/v3/lease/keepalive", r#"{"ID":5}"#, "TTL"),
        ("/v3/watch", r#"{"create_request":{"key":"YQ=="}}"#, "created"),
    ];
    for (path, valid, field) in streams {
        for invalid in [r#"{"ID":"x","create_request":3}"#, "nonsense", r#"{"ID":"#] {
            let body = format!("{valid}{valid}{invalid}{valid}");
            let mut stream = connect().stream(&format!("POST {path}"), &[], &body).expect("a stream");
            for _ in 0..2 {
                let line = stream.wait().expect("the earlier requests are answered");
                assert!(!line["result"][field].is_null(), "{body}: {line}");
            }
            assert_eq!(stream.wait().expect("an error line")["error"]["code"], 3, "{body}");
            assert!(stream.wait().is_err(), "{body}: the stream ends");
        }
    }
}
