//! Sends the most expensive requests to every RPC and page, and checks their memory and their lines in the audit log.

mod flood;
mod requests;

use std::collections::BTreeSet;
use std::io::Read as _;
use std::os::unix::net::UnixStream;
use std::path::PathBuf;

use cetera_json_api::Call;
use cetera_proto::etcdserverpb::WatchResponse;
use cetera_proto::services::{Kind, METHODS, Method, MethodId, ServiceId};
use cetera_testbed::process::Place;
use cetera_testbed::wait::eventually;
use http_body_util::BodyExt as _;
use prost::Message as _;
use serde_json::Value;
use tokio::time::timeout;

use self::requests::{Request, expensive};
use crate::permissions::deployment::{Deployment, TIMEOUT};
use crate::permissions::routes::{Group, PAGES};
use crate::permissions::wire::{Client, Security, read_body};

const REQUEST_BYTES: usize = 256 << 10;
/// A request may allocate this many times its size, this much for each element of an accepted list, and a fixed amount
/// for buffers and the member's background work.
const COPIES_MAX: usize = 20;
const ELEMENT_BYTES_MAX: usize = 2 << 10;
const FIXED_BYTES_MAX: usize = 3 << 20;
/// A snapshot may also allocate what the member charges to its memory budget for it.
const SNAPSHOT_BYTES: usize = 4 << 20;

/// The RPCs that always have a line in the audit log, and those that have one only if they are denied.
const LOGGED: &str = "Put DeleteRange Txn Compact LeaseGrant LeaseRevoke MemberAdd MemberRemove MemberUpdate
    MemberPromote Alarm Defragment Snapshot MoveLeader Downgrade AuthEnable AuthDisable Authenticate UserAdd
    UserDelete UserChangePassword UserGrantRole UserRevokeRole RoleAdd RoleDelete RoleGrantPermission
    RoleRevokePermission Lock Unlock Campaign Proclaim Resign MigrationFinalize LimitSet LimitRemove";
const LOGGED_IF_DENIED: &str = "Range RangeStream Watch LeaseKeepAlive LeaseTimeToLive LeaseLeases MemberList Status
    Hash HashKv AuthStatus UserGet UserList RoleGet RoleList Leader Observe HealthCheck HealthList HealthWatch
    Children Search History Numbers Folders Changes MigrationStatus Top LimitList";
const DENIALS: [&str; 3] = ["user name is empty", "user name not found", "permission denied"];

fn is_logged(method: &Method) -> bool {
    let lists = |names: &str| names.split_whitespace().any(|name| name == format!("{:?}", method.id));
    assert_ne!(lists(LOGGED), lists(LOGGED_IF_DENIED), "add {:?} to one of the two tables", method.id);
    lists(LOGGED)
}

/// Returns the error of a call, or an empty string. An open-ended call is abandoned after its first response.
async fn call_grpc(client: &mut Client, method: &Method, body: &[u8]) -> Option<String> {
    let mut call = client.grpc(method, &[body.to_vec()]).await?;
    while let Some(item) = call.receive.recv().await {
        match item {
            Err(status) => return Some(status.message),
            Ok(response) if method.id == MethodId::Watch => {
                return Some(WatchResponse::decode(response).expect("a watch response").cancel_reason);
            }
            Ok(_) if is_endless(method) => break,
            Ok(_) => {}
        }
    }
    Some(String::new())
}

async fn call_json(client: &mut Client, call: Call, body: Vec<u8>) -> Option<String> {
    let (mut body, mut text) = (client.json(call, body).await?.into_body(), Vec::new());
    while !(is_endless(call.method()) && text.contains(&b'\n'))
        && let Some(frame) = body.frame().await
    {
        text.extend(frame.ok()?.into_data().unwrap_or_default());
    }
    client.disconnect();
    let first: Value = serde_json::Deserializer::from_slice(&text).into_iter().next()?.unwrap_or_default();
    let errors = [&first["message"], &first["error"]["message"], &first["result"]["cancel_reason"]];
    Some(errors.into_iter().find_map(Value::as_str).unwrap_or_default().to_owned())
}

fn is_endless(method: &Method) -> bool {
    method.kind == Kind::Bidi || matches!(method.id, MethodId::Observe | MethodId::HealthWatch)
}

/// The line that a request must have.
#[derive(Debug)]
struct Expected {
    what: String,
    path: String,
    user: Option<&'static str>,
    error: String,
}

struct Run {
    deployment: Deployment,
    dir: tempfile::TempDir,
    expected: Vec<Expected>,
    /// The RPCs that have succeeded at least once.
    executed: BTreeSet<MethodId>,
    wrong: Vec<String>,
}

impl Run {
    async fn start() -> Run {
        let dir = tempfile::tempdir().expect("a scratch directory");
        let path = |name: &str| dir.path().join(name).display().to_string();
        let flags = [format!("--audit-log={}", path("audit.log")), "--host-whitelist=127.0.0.1".to_owned()];
        let deployment = Deployment::start_with(Place::alone().expect("free ports"), &flags, |launch| {
            launch.program = PathBuf::from(env!("CARGO_BIN_EXE_cetera-faults"));
            launch.env.push(("CETERA_TEST_HEAP".to_owned(), path("heap")));
        });
        Run { deployment: deployment.await, dir, expected: Vec::new(), executed: BTreeSet::new(), wrong: Vec::new() }
    }

    /// Returns the peak growth of the member's heap since the last call.
    fn heap_growth(&self) -> usize {
        let (mut socket, mut text) =
            (UnixStream::connect(self.dir.path().join("heap")).expect("a socket"), String::new());
        socket.read_to_string(&mut text).expect("a number");
        text.parse().expect("a number")
    }

    fn check_heap(&mut self, what: &str, len: usize, work_bytes: usize) {
        let (growth, allowed) = (self.heap_growth(), COPIES_MAX * len + work_bytes + FIXED_BYTES_MAX);
        if growth > allowed {
            self.wrong.push(format!("{what}: {len} bytes allocated {growth}, but may allocate {allowed}"));
        }
    }

    fn client(&self, user: Option<&str>) -> Client {
        let mut client = Client::new(&self.deployment.place.client, Security::Plaintext);
        client.token = user.map(|_| self.deployment.tokens.root.clone());
        client
    }

    async fn send(
        &mut self,
        method: &'static Method,
        json: Option<Call>,
        user: Option<&'static str>,
        request: &Request,
    ) {
        let path = json.map_or(method.path, Call::path);
        let (what, mut client) = (format!("{path} with {} as {user:?}", request.what), self.client(user));
        // JSON cannot express unknown fields or malformed messages.
        let Some(body) = json.map_or(Some(request.body.clone()), |call| call.shown(&request.body)) else { return };
        let len = body.len();
        self.heap_growth();
        let error = match json {
            None => timeout(TIMEOUT, call_grpc(&mut client, method, &body)).await,
            Some(call) => timeout(TIMEOUT, call_json(&mut client, call, body)).await,
        };
        self.deployment.assert_alive(&what);
        let error = error.ok().flatten().unwrap_or_else(|| panic!("{what} got no response"));
        let work_bytes =
            if method.id == MethodId::Snapshot { SNAPSHOT_BYTES } else { ELEMENT_BYTES_MAX * request.elements };
        self.check_heap(&what, len, if user.is_some() { work_bytes } else { 0 });
        assert!(request.elements == 0 || user.is_none() || error.is_empty(), "{what}: {error}");
        self.executed.extend(error.is_empty().then_some(method.id));
        let is_disabled = method.id == MethodId::AuthDisable && error.is_empty();
        let denial = DENIALS.into_iter().find(|denial| error.contains(denial));
        // The legal trees of transactions write nothing.
        let is_read = request.elements > 0 && error.is_empty();
        if is_logged(method) && !is_read || denial.is_some() {
            let error = denial.map_or_else(|| error.chars().take(100).collect(), str::to_owned);
            self.expected.push(Expected { what, path: method.path.to_owned(), user, error });
        }
        if is_disabled {
            self.deployment.enable_auth().await;
            for id in [MethodId::AuthEnable, MethodId::Authenticate, MethodId::Authenticate, MethodId::Authenticate] {
                let (what, path) = ("a new login".to_owned(), id.method().path.to_owned());
                self.expected.push(Expected { what, path, user: None, error: String::new() });
            }
        }
    }

    async fn visit_page(&mut self, path: &str, is_peer: bool) {
        let address = if is_peer { &self.deployment.place.peer } else { &self.deployment.place.client }.clone();
        let (long, query) = ("x".repeat(REQUEST_BYTES), "&exclude=x".repeat(6_000));
        for (is_http2, verb) in [(false, "GET"), (false, "POST"), (true, "GET"), (true, "POST")] {
            let mut client = Client::new(&address, Security::Plaintext);
            client.is_http2 = is_http2 && !is_peer;
            let uri = format!("{path}{}{query}", if path.contains('?') { "" } else { "?" });
            let request = http::Request::builder().method(verb).uri(uri).header("authorization", &long);
            self.heap_growth();
            // A listener may close the connection instead of reading the body.
            if let Some(response) = client.send(request, long.clone().into()).await {
                read_body(response).await;
            }
            self.check_heap(&format!("{verb} {path}"), 2 * long.len(), 0);
        }
        if !is_peer {
            let (mut client, request) = (self.client(None), http::Request::get(path).header("host", "other.invalid"));
            assert_eq!(client.send(request, Vec::new()).await.expect("a response").status(), 421);
            let (what, path) = ("another host".to_owned(), path.split('?').next().unwrap_or(path).to_owned());
            self.expected.push(Expected { what, path, user: None, error: "--host-whitelist".to_owned() });
        }
    }

    /// Writes a key, and returns the log's lines up to that write.
    async fn lines_before(&mut self, key: &str) -> Vec<Value> {
        self.deployment.put(key.as_bytes(), "", 0).await;
        let text = eventually(key, || {
            let text = std::fs::read_to_string(self.dir.path().join("audit.log")).expect("the log exists");
            if text.ends_with('\n') && text.contains(key) { Ok(text) } else { Err(text.len()) }
        });
        let lines = text.lines().take_while(|line| !line.contains(key));
        // Leases expire at any time.
        lines
            .filter(|line| !line.contains("lease-expiry"))
            .map(|line| serde_json::from_str(line).expect("JSON"))
            .collect()
    }
}

#[tokio::test]
#[ignore = "slow: run ./scripts/test --long"]
async fn every_rpc_and_page_stays_within_its_memory_and_is_audited() {
    let mut run = Run::start().await;
    let skipped = run.lines_before("the first key").await.len() + 1;
    for method in METHODS {
        let json = cetera_json_api::calls().filter(|call| call.method().id == method.id);
        let ways: Vec<_> = [None].into_iter().chain(json.map(Some)).collect();
        for request in expensive(method, REQUEST_BYTES) {
            for (&json, user) in ways.iter().flat_map(|way| [(way, None), (way, Some("root"))]) {
                run.send(method, json, user, &request).await;
            }
        }
    }
    for (path, suffix, groups) in PAGES.iter().filter(|(.., groups)| *groups != [Group::ProxyPages]) {
        run.visit_page(&format!("{path}{suffix}"), *groups == [Group::Peer]).await;
    }
    assert!(run.wrong.is_empty(), "{:#?}", run.wrong);
    let lines = run.lines_before("the last key").await;
    for (line, Expected { what, path, user, error }) in lines[skipped..].iter().zip(&run.expected) {
        let (logged, shown) =
            (line["error"].as_str().unwrap_or_default(), format!("{what}: {:.600}", line.to_string()));
        assert_eq!((line["method"].as_str(), line["user"].as_str()), (Some(&**path), *user), "{shown}");
        assert!(logged.contains(error) && error.is_empty() == (line["result"] == "OK"), "{shown} lacks {error}");
        assert!(!DENIALS.contains(&&**error) || line.to_string().len() < 40_000, "{shown} is too long");
    }
    assert_eq!(lines.len() - skipped, run.expected.len());
    let touches_keys = |it: &&Method| matches!(it.service_id, ServiceId::Kv | ServiceId::Watch | ServiceId::Browse);
    let missed: Vec<_> = METHODS.iter().filter(touches_keys).filter(|it| !run.executed.contains(&it.id)).collect();
    assert!(missed.is_empty(), "these never succeeded: {missed:?}");
}
