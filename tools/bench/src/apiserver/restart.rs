//! Measures how long the API server takes to restart with many pods.
//!
//! Creating each pod through the API would take minutes. Instead, the API server creates one, and the benchmark copies
//! its stored encoding with different names, UIDs and nodes.

use super::pods;
use super::server::{Api, check_list, parse};
use crate::load::{batches, wire};
use crate::rpc;
use crate::suite::members::Member;
use crate::suite::results::Figures;
use crate::usage::Usage;

/// Kills `api`, stores `count` pods, and measures the API server that `start` launches.
pub(super) async fn run(
    api: Api,
    start: impl AsyncFnOnce() -> Result<Api, String>,
    store: &Member,
    count: usize,
    figures: &mut Figures,
) -> Result<(), String> {
    pods::create(&api, 0, 0).await?;
    let pod = parse(&pods::mark_running(&api, 0).await?)?;
    let uid = pod["metadata"]["uid"].as_str().ok_or("the pod has no UID")?;
    drop(api);
    figures.set("pods", count as f64);
    figures.set("pod_bytes", copy_first_pod(&store.address(), uid, count).await? as f64);

    let before = store.usage()?;
    let api = start().await?;
    figures.set("ready_s", api.process.started.elapsed().as_secs_f64());
    // A kubelet sends this list. The API server rejects it until the watch cache holds all pods.
    let list =
        api.poll(&format!("/api/v1/pods?resourceVersion=0&fieldSelector=spec.nodeName={}", pods::node(0))).await?;
    figures.set("first_list_s", api.process.started.elapsed().as_secs_f64());
    figures.set("apiserver_cpu_s", Usage::of(&api.process)?.cpu.as_secs_f64());
    figures.set("store_cpu_s", (store.usage()?.cpu - before.cpu).as_secs_f64());

    check_list(&list, pods::PER_NODE)?;
    let page = parse(&api.get("/api/v1/pods?limit=1").await?)?;
    let found = page["metadata"]["remainingItemCount"].as_u64().unwrap_or(0) as usize + 1;
    if found == count { Ok(()) } else { Err(format!("the API server found {found} of {count} pods")) }
}

/// Stores `count` copies of the first pod, and returns the size of one.
async fn copy_first_pod(address: &str, uid: &str, count: usize) -> Result<usize, String> {
    let key = |pod| format!("{}{}", pods::KEY_PREFIX, pods::name(pod)).into_bytes();
    let mut request = Vec::new();
    wire::range(&mut request, &key(0), b"", 0);
    let response = rpc::call(address, wire::RANGE, &request).await?;
    let value = wire::message(&response, 2).and_then(|kv| wire::message(kv, 5)); // kvs[0].value
    let original = value.ok_or("the pod is not in the store")?.to_vec();
    let find = |text: &str| {
        let offset = original.windows(text.len()).position(|bytes| bytes == text.as_bytes());
        offset.ok_or_else(|| format!("the stored pod does not contain {text}"))
    };
    let (offsets, size) = ([find(&pods::name(0))?, find(&pods::node(0))?, find(uid)?], original.len());
    let put = move |pod, body: &mut Vec<u8>| {
        let mut copy = original.clone();
        // No field changes its length, so the encoding stays valid.
        for (offset, text) in offsets.into_iter().zip([pods::name(pod), pods::node(pod), format!("{pod:08x}")]) {
            copy[offset..][..text.len()].copy_from_slice(text.as_bytes());
        }
        wire::then_put(body, &key(pod), &copy);
    };
    batches::load(address, count, key(0).len() + size, put).await?;
    Ok(size)
}
