//! Sends seeded arbitrary requests to every call. No process may panic, and no response may reveal a key that the user
//! cannot read.
//!
//! `CETERA_SEEDS=N` runs more seeds than the default.

pub(crate) mod generator;

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::{Arc, Mutex};

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use cetera_json_api::Call;
use cetera_proto::etcdserverpb::{DeleteRangeRequest, TxnRequest};
use cetera_proto::services::{Kind, METHODS, Method, MethodId, ServiceId};
use cetera_rng::Rng;
use cetera_testbed::process::Place;
use http_body_util::BodyExt as _;
use prost::Message as _;
use serde_json::Value;
use tokio::task::JoinSet;
use tokio::time::timeout;

use crate::permissions::deployment::{Deployment, HIDDEN, SECRET, TIMEOUT};
use crate::permissions::wire::{Client, Security, bytes_field, contains, read_body};

fn seeds() -> Range<u64> {
    0..std::env::var("CETERA_SEEDS").map_or(8, |count| count.parse().expect("CETERA_SEEDS is a number"))
}

/// How many requests a call gets per seed and client. Calls that name keys get more.
fn weight(method: &Method) -> usize {
    match method.service_id {
        ServiceId::Kv | ServiceId::Watch | ServiceId::Browse => 16,
        ServiceId::Lease | ServiceId::Lock | ServiceId::Election => 4,
        ServiceId::Cluster | ServiceId::Maintenance | ServiceId::Auth | ServiceId::Health => 1,
        ServiceId::Migration | ServiceId::Traffic => 1,
    }
}

/// Whether a call may wait for other clients instead of finishing.
fn may_block(method: &Method) -> bool {
    use MethodId as M;
    method.kind == Kind::Bidi || matches!(method.id, M::Lock | M::Campaign | M::Observe | M::HealthWatch)
}

/// Whether a malformed request fails quickly. A proxy retries a read for seconds if the member cannot decode it.
fn takes_malformed(client: usize, method: &Method) -> bool {
    client == 0 || may_block(method) || matches!(method.id, MethodId::Put | MethodId::DeleteRange | MethodId::Txn)
}

/// What the responses contained.
#[derive(Default)]
struct Findings {
    responses: usize,
    /// The calls that returned at least one response rather than an error.
    answered: BTreeSet<MethodId>,
    leaks: Vec<String>,
}

/// A member with a plain and a namespaced gRPC proxy, and a client of each.
struct Run {
    deployment: Deployment,
    clients: [Client; 3],
    findings: Arc<Mutex<Findings>>,
    /// Readers of calls that may block. They last until the end of the seed.
    open: JoinSet<()>,
}

impl Run {
    async fn start(token: fn(&Deployment) -> &String) -> Run {
        let mut deployment = Deployment::start(Place::alone().expect("free ports"), &[]).await;
        let member = deployment.place.client.clone();
        let proxy = deployment.proxy("grpc-proxy", &member, &[]).await;
        let namespaced = deployment.proxy("grpc-proxy", &member, &["--namespace=m/".to_owned()]).await;
        let clients = [member, proxy, namespaced].map(|address| {
            let mut client = Client::new(&address, Security::Plaintext);
            client.token = Some(token(&deployment).clone());
            client
        });
        Run { deployment, clients, findings: Arc::default(), open: JoinSet::new() }
    }

    /// Sends requests for the given calls through every client and the JSON gateway.
    async fn send_all(&mut self, seed: u64, methods: &[&'static Method]) {
        let mut rng = Rng::new(seed);
        let mut methods: Vec<_> = methods.iter().flat_map(|method| vec![*method; weight(method)]).collect();
        rng.shuffle(&mut methods);
        for method in methods {
            for client in 0..self.clients.len() {
                let count = if method.kind == Kind::Bidi { rng.within(1, 4) } else { 1 };
                let mut requests: Vec<_> = (0..count).map(|_| generator::request(&mut rng, method)).collect();
                if rng.chance(5) && takes_malformed(client, method) {
                    generator::damage(&mut rng, &mut requests[0]);
                }
                self.grpc(seed, client, method, &requests).await;
            }
            for call in cetera_json_api::calls().filter(|call| call.method().id == method.id) {
                self.json(seed, call, &generator::request(&mut rng, method)).await;
            }
        }
    }

    async fn grpc(&mut self, seed: u64, client: usize, method: &'static Method, requests: &[Vec<u8>]) {
        let shown: Vec<_> = requests.iter().map(|request| request.escape_ascii().to_string()).collect();
        let sent = format!("seed {seed}, client {client}: {method} {shown:?}");
        let mut call = self.clients[client].grpc(method, requests).await.expect("a connection");
        let (findings, what) = (Arc::clone(&self.findings), sent.clone());
        let read = async move {
            let _open = call.send;
            while let Some(item) = call.receive.recv().await {
                let answered = item.is_ok().then_some(method.id);
                record(&findings, &what, answered, &item.unwrap_or_else(|status| status.message.into()));
            }
        };
        self.read(method, &sent, read).await;
    }

    async fn json(&mut self, seed: u64, call: Call, request: &[u8]) {
        let body = call.shown(request).expect("a well-formed request");
        let sent = format!("seed {seed}: {} {}", call.path(), String::from_utf8_lossy(&body));
        let (findings, what) = (Arc::clone(&self.findings), sent.clone());
        if may_block(call.method()) {
            let mut client = Client::new(&self.deployment.place.client, Security::Plaintext);
            client.token = self.clients[0].token.clone();
            self.open.spawn(async move { read_lines(client.json(call, body).await, &findings, &what).await });
        } else {
            let response = timeout(TIMEOUT, self.clients[0].json(call, body)).await.ok().flatten();
            if response.is_none() {
                self.fail(&sent);
            }
            self.read(call.method(), &sent, async move { read_lines(response, &findings, &what).await }).await;
        }
    }

    async fn read(&mut self, method: &Method, sent: &str, read: impl Future<Output = ()> + Send + 'static) {
        if may_block(method) {
            self.open.spawn(read);
        } else if timeout(TIMEOUT, read).await.is_err() {
            self.fail(sent);
        }
    }

    fn fail(&mut self, sent: &str) -> ! {
        self.deployment.assert_alive(sent);
        panic!("no response: {sent}");
    }

    /// Rewrites every key, so that open watches have events, and waits until each client has seen the last write.
    async fn flush_watches(&mut self) {
        let mut watches = Vec::new();
        for (client, key) in self.clients.iter_mut().zip(["m/last", "m/last", "last"]) {
            let create = bytes_field(1, &bytes_field(1, key.as_bytes()));
            let mut watch = client.grpc(MethodId::Watch.method(), &[create]).await.expect("a connection");
            timeout(TIMEOUT, watch.receive.recv()).await.expect("in time").expect("a response").expect("created");
            watches.push(watch);
        }
        self.deployment.write_keys().await;
        self.deployment.put(b"m/last", "", 0).await;
        for mut watch in watches {
            timeout(TIMEOUT, watch.receive.recv()).await.expect("in time").expect("a response").expect("an event");
        }
    }
}

fn record(findings: &Mutex<Findings>, sent: &str, answered: Option<MethodId>, response: &[u8]) {
    let mut findings = findings.lock().expect("no reader panics");
    findings.responses += 1;
    findings.answered.extend(answered);
    if contains(response, SECRET) {
        findings.leaks.push(format!("{sent}\n  -> {}", response[..response.len().min(300)].escape_ascii()));
    }
}

/// Records each line of a JSON response, with its base64 strings decoded.
async fn read_lines(response: Option<http::Response<hyper::body::Incoming>>, findings: &Mutex<Findings>, sent: &str) {
    let Some(mut response) = response else { return };
    let (mut pending, mut is_over) = (Vec::new(), false);
    while !is_over {
        match response.frame().await {
            Some(Ok(frame)) => pending.extend_from_slice(&frame.into_data().unwrap_or_default()),
            _ => is_over = true,
        }
        if is_over || pending.ends_with(b"\n") {
            let strings = pending.split(|byte| *byte == b'"');
            let decoded = strings.flat_map(|text| BASE64_STANDARD.decode(text).unwrap_or_else(|_| text.to_vec()));
            record(findings, sent, None, &decoded.collect::<Vec<_>>());
            pending.clear();
        }
    }
}

#[tokio::test]
#[ignore = "slow: run ./scripts/test --long"]
async fn arbitrary_requests_of_a_restricted_user_reveal_no_other_keys() {
    let mut run = Run::start(|deployment| &deployment.tokens.restricted).await;
    let methods: Vec<_> = METHODS.iter().collect();
    for seed in seeds() {
        run.send_all(seed, &methods).await;
        run.deployment.assert_alive(&format!("seed {seed}"));
        run.flush_watches().await;
        run.open.shutdown().await;
        let leaks = &run.findings.lock().expect("no reader panics").leaks;
        assert!(leaks.is_empty(), "{} leaks, the first: {}", leaks.len(), leaks[0]);
    }
    run.deployment.assert_alive("at the end");
    let findings = run.findings.lock().expect("no reader panics");
    println!("{} responses", findings.responses);
    use MethodId as M;
    let readers = [M::Range, M::RangeStream, M::Put, M::DeleteRange, M::Txn, M::Watch, M::LeaseTimeToLive, M::Leader];
    for method in readers.into_iter().chain([M::Observe, M::Children, M::Folders, M::Changes, M::Search, M::History]) {
        assert!(findings.answered.contains(&method), "every {method:?} request failed, so none could have leaked");
    }
}

/// Root's requests pass the permission checks, so they also reach the Raft log and the administrative code.
#[tokio::test]
#[ignore = "slow: run ./scripts/test --long"]
async fn arbitrary_requests_of_root_panic_no_process() {
    let mut run = Run::start(|deployment| &deployment.tokens.root).await;
    // These make most other calls fail or skip their checks.
    let (last, first): (Vec<_>, Vec<_>) =
        METHODS.iter().partition(|method| matches!(method.id, MethodId::Alarm | MethodId::AuthDisable));
    for methods in [first, last] {
        for &method in &methods {
            for request in generator::deeply_nested(method) {
                for client in (0..run.clients.len()).filter(|client| takes_malformed(*client, method)) {
                    run.grpc(0, client, method, std::slice::from_ref(&request)).await;
                }
            }
            run.deployment.assert_alive(&format!("deeply nested {method}"));
        }
        for seed in seeds().step_by(2) {
            run.send_all(seed, &methods).await;
            run.open.shutdown().await;
            run.deployment.assert_alive(&format!("seed {seed}"));
        }
    }
    run.deployment.call(MethodId::Status, &()).await;
}

/// Counts, sizes and comparisons can reveal a key without quoting it.
#[tokio::test]
#[ignore = "slow: run ./scripts/test --long"]
async fn reads_of_a_restricted_user_do_not_depend_on_other_keys() {
    use MethodId as M;
    let mut deployment = Deployment::start(Place::alone().expect("free ports"), &[]).await;
    let mut client = Client::new(&deployment.place.client, Security::Plaintext);
    client.token = Some(deployment.tokens.restricted.clone());
    let reads = [M::Range, M::Txn, M::Leader, M::Children, M::Folders, M::Changes, M::Search, M::History];
    let mut before = Vec::new();
    for seed in seeds() {
        let mut rng = Rng::new(seed);
        for call in
            cetera_json_api::calls().filter(|call| reads.contains(&call.method().id)).flat_map(|call| [call; 40])
        {
            let mut request = generator::request(&mut rng, call.method());
            if call.method().id == M::Txn {
                let compare = TxnRequest::decode(&request[..]).expect("a well-formed request").compare;
                request = TxnRequest { compare, ..TxnRequest::default() }.encode_to_vec();
            }
            let body = call.shown(&request).expect("a well-formed request");
            before.push((seed, call, read(&mut deployment, &mut client, call, &body).await, body));
        }
    }
    for key in HIDDEN {
        deployment.call(M::DeleteRange, &DeleteRangeRequest { key: key.into(), ..Default::default() }).await;
        deployment.put(&[key, b"-new/folder/key"].concat(), "other", 0).await;
    }
    for (seed, call, expected, body) in before {
        let found = read(&mut deployment, &mut client, call, &body).await;
        assert_eq!(found, expected, "seed {seed}: {} {}", call.path(), String::from_utf8_lossy(&body));
    }
}

/// Returns the JSON values of a response without their headers, which carry the store's revision, and without the times
/// of changes, which depend on when the member took its samples.
async fn read(deployment: &mut Deployment, client: &mut Client, call: Call, body: &[u8]) -> Vec<Value> {
    let Ok(Some(response)) = timeout(TIMEOUT, client.json(call, body.to_vec())).await else {
        let sent = format!("{} {}", call.path(), String::from_utf8_lossy(body));
        deployment.assert_alive(&sent);
        panic!("no response: {sent}");
    };
    let strip = |value: Result<Value, _>| {
        let mut value = value.expect("JSON");
        let mut message = value.get_mut("result").map(Value::take).unwrap_or(value);
        message.as_object_mut().expect("an object").remove("header");
        for change in message.get_mut("changes").and_then(Value::as_array_mut).into_iter().flatten() {
            change.as_object_mut().expect("an object").retain(|name, _| !name.ends_with("_ms"));
        }
        message
    };
    serde_json::Deserializer::from_slice(&read_body(response).await).into_iter().map(strip).collect()
}
