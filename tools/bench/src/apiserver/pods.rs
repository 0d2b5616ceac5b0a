//! Creates and updates pods that resemble those of a typical Deployment.

use bytes::Bytes;
use serde_json::{Value, json};

use super::server::Api;

pub(super) const PATH: &str = "/api/v1/namespaces/shop/pods";
pub(super) const KEY_PREFIX: &str = "/registry/pods/shop/";
pub(super) const PER_NODE: usize = 100;
/// Up to this many pods have names of equal length.
pub(super) const MAX: usize = 1_000_000;

const IMAGE: &str = "registry.invalid/shop/checkout:2.14.1";

pub(super) fn name(pod: usize) -> String {
    format!("checkout-7d9f8c6b54-{pod:06}")
}

pub(super) fn node(pod: usize) -> String {
    format!("node-{:04}", pod / PER_NODE)
}

/// Creates the namespace, and the service account that admission requires for its pods.
pub(super) async fn create_namespace(api: &Api) -> Result<(), String> {
    api.create("/api/v1/namespaces", &json!({"metadata": {"name": "shop"}})).await?;
    api.create("/api/v1/namespaces/shop/serviceaccounts", &json!({"metadata": {"name": "default"}})).await?;
    api.poll(&format!("{PATH}?resourceVersion=0")).await.map(drop)
}

/// Creates a pod. An annotation holds `stamp`, so that a watcher can identify the write.
pub(super) async fn create(api: &Api, pod: usize, stamp: u64) -> Result<Bytes, String> {
    let env = ["CART", "CATALOG", "CURRENCY", "EMAIL", "PAYMENT", "SHIPPING"]
        .map(|name| json!({"name": format!("{name}_URL"), "value": format!("http://{name}.shop.svc:8080")}));
    let container = json!({
        "name": "checkout",
        "image": IMAGE,
        "env": env,
        "ports": [{"name": "http", "containerPort": 8080}],
        "resources": {"requests": {"cpu": "250m", "memory": "256Mi"}, "limits": {"memory": "512Mi"}},
        "livenessProbe": {"httpGet": {"path": "/livez", "port": "http"}},
        "readinessProbe": {"httpGet": {"path": "/readyz", "port": "http"}},
    });
    let metadata = json!({
        "name": name(pod),
        "labels": {"app.kubernetes.io/name": "checkout", "pod-template-hash": "7d9f8c6b54"},
        "annotations": {"stamp": stamp.to_string()},
        "ownerReferences": [{
            "apiVersion": "apps/v1",
            "kind": "ReplicaSet",
            "name": "checkout-7d9f8c6b54",
            "uid": "5b1f6c1e-8a52-4d0b-9c37-2e4a7d90f6b3",
            "controller": true,
        }],
    });
    api.create(PATH, &json!({"metadata": metadata, "spec": {"nodeName": node(pod), "containers": [container]}})).await
}

/// Replaces a pod's stamp.
pub(super) async fn update(api: &Api, pod: usize, stamp: u64) -> Result<Bytes, String> {
    let patch = json!({"metadata": {"annotations": {"stamp": stamp.to_string()}}});
    api.patch(&format!("{PATH}/{}", name(pod)), &patch).await
}

pub(super) fn stamp(pod: &Value) -> Option<u64> {
    pod["metadata"]["annotations"]["stamp"].as_str()?.parse().ok()
}

/// Sets the status that a kubelet reports for a running pod.
pub(super) async fn mark_running(api: &Api, pod: usize) -> Result<Bytes, String> {
    let (time, digest) = ("2026-01-01T00:00:00Z", "3f9a1c7e".repeat(8));
    let conditions = ["PodReadyToStartContainers", "Initialized", "Ready", "ContainersReady", "PodScheduled"]
        .map(|name| json!({"type": name, "status": "True", "lastTransitionTime": time}));
    let status = json!({
        "phase": "Running",
        "startTime": time,
        "hostIP": "192.0.2.1",
        "podIP": "198.51.100.1",
        "conditions": conditions,
        "containerStatuses": [{
            "name": "checkout",
            "ready": true,
            "image": IMAGE,
            "imageID": format!("{IMAGE}@sha256:{digest}"),
            "containerID": format!("containerd://{digest}"),
            "state": {"running": {"startedAt": time}},
        }],
    });
    api.patch(&format!("{PATH}/{}/status", name(pod)), &json!({"status": status})).await
}
