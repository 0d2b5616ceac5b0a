//! Generates concurrent writes.
//!
//! etcd merges revisions once a stream has 128 unsent responses. A burst stays below that even with two watchers per
//! stream, so a watcher counts as keeping up however slowly the test reads.

use cetera_proto::etcdserverpb as pb;
use cetera_testbed::Client;

use super::deployment::Deployment;

const WRITERS: usize = 8;

/// Runs `write` on several connections at once, and repeats any `meanwhile` until they have finished.
pub(super) fn concurrently(
    deployment: &Deployment,
    write: impl Fn(&Client, usize) + Sync,
    meanwhile: Option<&mut dyn FnMut()>,
) {
    let (clients, write) = (Vec::from_iter((0..WRITERS).map(|_| deployment.client())), &write);
    std::thread::scope(|scope| {
        let writers: Vec<_> = clients.iter().enumerate().map(|(n, it)| scope.spawn(move || write(it, n))).collect();
        let Some(meanwhile) = meanwhile else { return };
        meanwhile();
        while !writers.iter().all(|writer| writer.is_finished()) {
            meanwhile();
        }
    });
}

/// Returns a writer that makes five revisions under `directory/`, with puts, a transaction, a delete and a revocation.
pub(super) fn mixed(directory: &str, value_bytes: usize) -> impl Fn(&Client, usize) + Sync {
    move |client, writer| {
        let (lease, value) = (grant(client, 600), "v".repeat(value_bytes));
        let key = |name| format!("{directory}/{writer}/{name}");
        for _ in 0..2 {
            client.put(&key("plain"), &value).expect("write a key");
        }
        let puts = ["a", "b"].map(|name| pb::PutRequest { key: key(name).into(), lease, ..Default::default() });
        let success = puts.map(|put| pb::RequestOp { request: Some(pb::request_op::Request::RequestPut(put)) }).into();
        client.call::<()>("KV/Txn", &pb::TxnRequest { success, ..Default::default() }).expect("write two keys");
        let delete = pb::DeleteRangeRequest { key: key("plain").into(), ..Default::default() };
        client.call::<()>("KV/DeleteRange", &delete).expect("delete a key");
        client.call::<()>("Lease/LeaseRevoke", &pb::LeaseRevokeRequest { id: lease }).expect("revoke a lease");
    }
}

pub(super) fn grant(client: &Client, ttl: i64) -> i64 {
    let request = pb::LeaseGrantRequest { ttl, id: 0 };
    client.call::<pb::LeaseGrantResponse>("Lease/LeaseGrant", &request).expect("grant a lease").id
}
