//! Sends the most expensive requests over many connections at once to a member with a memory limit.
//!
//! If `CETERA_TEST_CGROUP` names the directory of a cgroup with a limit of 128 MiB, the member also runs in that
//! cgroup.

use std::sync::Arc;
use std::time::Duration;

use cetera_proto::services::{METHODS, MethodId, ServiceId};
use cetera_rng::Rng;
use cetera_testbed::process::Place;
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::requests::{Request, expensive};
use super::{call_grpc, call_json};
use crate::permissions::deployment::{Deployment, POLL};
use crate::permissions::wire::{Client, Security, bytes_field, int_field};

const CONNECTIONS: u64 = 50;
const ROUNDS: usize = 6;
const LIMIT_BYTES: u64 = 128 << 20;
/// A request may wait for a lock, or be refused in a way that closes its connection.
const PATIENCE: Duration = Duration::from_secs(10);

/// A request in its two encodings.
type Encoded = (MethodId, Vec<u8>, Option<Vec<u8>>);

/// Returns requests near the size limit. Those that succeed use the same few keys.
fn requests() -> Vec<Encoded> {
    let has_lists = |id| matches!(id, MethodId::Txn | MethodId::MemberAdd | MethodId::Watch);
    let methods = METHODS.iter().filter(|it| {
        has_lists(it.id) || matches!(it.id, MethodId::Put | MethodId::Lock) || it.service_id == ServiceId::Browse
    });
    let mut all = Vec::new();
    for method in methods {
        let call = cetera_json_api::calls().find(|call| call.method().id == method.id).expect("it has a route");
        // A list of a quarter of a million elements is as expensive as any, and faster to check in a debug build.
        let is_list = |request: &Request| !request.what.starts_with("a long");
        let lists = expensive(method, 500 << 10).into_iter().filter(|it| has_lists(method.id) && is_list(it));
        let long = expensive(method, 1_400 << 10).into_iter().filter(|it| !is_list(it));
        let large = lists.chain(long).filter(|it| it.body.len() > 200 << 10);
        // These are accepted if they arrive alone.
        let legal = expensive(method, 100 << 10).into_iter().filter(|it| it.elements > 0);
        all.extend(large.chain(legal).map(|it| (method.id, it.body.clone(), call.shown(&it.body))));
    }
    all
}

async fn flood(address: String, token: Option<String>, seed: u64, requests: Arc<Vec<Encoded>>) {
    let mut rng = Rng::new(seed);
    for round in 0..ROUNDS {
        let (id, body, json) = &requests[rng.below(requests.len() as u64) as usize];
        let call = cetera_json_api::calls().find(|call| call.method().id == *id).expect("it has a route");
        let mut client = Client::new(&address, Security::Plaintext);
        client.token.clone_from(&token);
        let send = async {
            // All connections use the same protocol at about the same time.
            match (round, json) {
                (1, Some(json)) => drop(call_json(&mut client, call, json.clone()).await),
                (2, Some(json)) => drop(client.websocket(call, json).await),
                (3, _) => {
                    client.token = Some("X".repeat(4 << 20));
                    call_grpc(&mut client, id.method(), &[]).await;
                }
                (4, _) => {
                    let renewals = vec![int_field(1, 1); 5_000];
                    client.grpc(MethodId::LeaseKeepAlive.method(), &renewals).await;
                }
                _ => drop(call_grpc(&mut client, id.method(), body).await),
            }
        };
        let _ = timeout(PATIENCE, send).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow: run ./scripts/test --long"]
async fn a_member_with_128_mib_serves_an_ordinary_client_beside_50_greedy_ones() {
    let dir = tempfile::tempdir().expect("a scratch directory");
    let flags = ["--memory-limit=128MiB".to_owned(), format!("--audit-log={}", dir.path().join("audit.log").display())];
    let mut deployment = Deployment::start(Place::alone().expect("free ports"), &flags).await;
    if let Ok(cgroup) = std::env::var("CETERA_TEST_CGROUP") {
        let pid = deployment.processes[0].pid().to_string();
        std::fs::write(format!("{cgroup}/cgroup.procs"), pid).expect("the cgroup takes the member");
    }
    let (address, token, requests) =
        (deployment.place.client.clone(), deployment.tokens.root.clone(), Arc::new(requests()));
    let mut greedy = JoinSet::new();
    for seed in 0..CONNECTIONS {
        greedy.spawn(flood(address.clone(), (seed % 5 > 0).then(|| token.clone()), seed, Arc::clone(&requests)));
    }
    let mut client = Client::new(&address, Security::Plaintext);
    client.token = Some(token);
    let ordinary = tokio::spawn(async move {
        while !greedy.is_empty() {
            for id in [MethodId::Put, MethodId::Range] {
                let error = call_grpc(&mut client, id.method(), &bytes_field(1, b"ordinary")).await;
                assert_eq!(error.as_deref(), Some(""), "{id:?}");
            }
            if let Ok(Some(ended)) = timeout(POLL, greedy.join_next()).await {
                ended.expect("a greedy client does not panic");
            }
        }
    });
    let mut peak = 0;
    while !ordinary.is_finished() {
        deployment.assert_alive("the flood");
        peak = peak.max(deployment.processes[0].anonymous_bytes());
        tokio::time::sleep(POLL).await;
    }
    ordinary.await.expect("the ordinary client is served");
    println!("the member used at most {} MiB", peak >> 20);
    assert!(peak < LIMIT_BYTES, "the member used {} MiB", peak >> 20);
}
