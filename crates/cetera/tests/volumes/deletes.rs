//! Tests deletes, expiries and locks on volumes that keys have filled.

use std::process::Command;

use cetera_proto::etcdserverpb::{self as pb, request_op::Request};
use cetera_proto::v3lockpb::{LockRequest, LockResponse, UnlockRequest};
use cetera_testbed::cluster::ELECTION;
use cetera_testbed::process::{Server, free_address};
use cetera_testbed::volume::with_own_mounts;
use cetera_testbed::wait::{eventually, retry, until};
use cetera_testbed::{Client, Cluster};

use super::{
    FULL, UNIT, await_finding, await_writes, compact, count, deletion, fill, follow, put_keys, start, txn, when_it_fits,
};
use crate::ctl::{Ctl as _, ctl};
use crate::programs::CETERA;

const BATCH: u64 = 8;

/// Returns the number of keys.
fn fill_with_keys(client: &Client, prefix: &str, lease: i64) -> u64 {
    BATCH * fill(|batch| put_keys(client, prefix, batch, BATCH, lease))
}

/// Starts a proxy of either kind, and returns it with its address.
fn proxy(cluster: &Cluster, kind: &str, endpoint: &str, flags: &[&str]) -> (Server, String) {
    let (mut command, address) = (Command::new(CETERA), free_address());
    command.args([kind, "start", "--listen-addr", &address, "--endpoints", endpoint]).args(flags);
    let server = Server::spawn(command.current_dir(&cluster.dir), &cluster.dir.path().join(kind)).expect("a proxy");
    eventually("the proxy to serve", || Client::connect(&address)?.get("key"));
    (server, address)
}

#[test]
#[ignore = "slow: run ./scripts/test --long"]
fn a_delete_that_does_not_fit_is_refused_with_a_command_that_works() {
    with_own_mounts(|| {
        const PREFIX: &str = "-it's\0$(binary)/";
        let (_volumes, cluster) = start(&[400; 3], &[]);
        let member = &cluster[(cluster.leader() + 1) % 3];
        let client = member.client();
        let written = fill_with_keys(&client, PREFIX, 0);

        let general = client.call::<()>("KV/Txn", &txn([Request::RequestDeleteRange(deletion(PREFIX))])).unwrap_err();
        let exact = client.call::<()>("KV/DeleteRange", &deletion(PREFIX)).unwrap_err();
        for status in [&general, &exact] {
            assert!(status.code == "ResourceExhausted" && status.message.starts_with(FULL), "{status:?}");
        }
        assert!(general.message.contains("--in-parts --prefix PREFIX"), "{general:?}");
        assert_eq!(count(&client, PREFIX), written);

        follow(&exact.message, member.address(), "").unwrap();
        assert_eq!([count(&client, PREFIX), count(&client, "keep")], [0, 1]);
        cluster.iter().for_each(await_writes);
    });
}

#[test]
#[ignore = "slow: run ./scripts/test --long"]
fn the_command_works_through_proxies_with_authentication_and_rate_limits() {
    with_own_mounts(|| {
        let (_volumes, mut cluster) = start(&[400], &[]);
        let (_proxy, inner) = proxy(&cluster, "grpc-proxy", cluster[0].address(), &["--namespace=tenant/"]);
        let (_gateway, address) = proxy(&cluster, "gateway", &inner, &[]);
        for line in [
            "put events/keep value",
            "put tenant/events0 value",
            "put tenant/tenant/events/keep value",
            "user add root:secret",
            "user grant-role root root",
            "user add admin:secret",
            "user grant-role admin root",
            "user add app:secret",
            "role add app",
            "role grant-permission app --prefix readwrite tenant/events/",
            "user grant-role app app",
            "limit set --client admin --writes-per-second 1 --reads-per-second 1",
            "auth enable",
        ] {
            cluster[0].line(line);
        }
        cluster.set_user("root", "secret");
        let client = cluster[0].client();
        fill_with_keys(&client, "tenant/events/", 0);

        let refusal = ctl(&address, &["del", "--prefix", "events/", "--user=app:secret"]).unwrap_err();
        assert!(refusal.contains("`cetera del --in-parts --prefix events/`"), "{refusal}");
        let denial = follow(&refusal, &address, "--user=app:secret").unwrap_err();
        assert!(denial.contains("needs the root role to compact"), "{denial}");
        let left = count(&client, "tenant/events/");
        // Small responses take more reads than the limit allows.
        let printed = follow(&refusal, &address, "--user=admin:secret --max-recv-bytes=2200000").unwrap();
        assert_eq!((printed.trim(), count(&client, "tenant/events/")), (&*left.to_string(), 0));
        assert_eq!([count(&client, "tenant/"), count(&client, "events/")], [2, 1]);
        await_writes(&cluster[0]);
    });
}

#[test]
#[ignore = "slow: run ./scripts/test --long"]
fn a_huge_lease_expires_and_locks_are_released_on_a_full_disk() {
    with_own_mounts(|| {
        let (_volumes, cluster) = start(&[400; 3], &[]);
        let client = cluster[0].client();
        let grant =
            |id, ttl| when_it_fits(|| client.call::<()>("Lease/LeaseGrant", &pb::LeaseGrantRequest { id, ttl }));
        let [unlocked, deleted, _revoked] = [1, 2, 3].map(|lease| {
            grant(lease, 600);
            let request = LockRequest { name: format!("lock/{lease}").into(), lease };
            client.call::<LockResponse>("/v3lockpb.Lock/Lock", &request).unwrap().key
        });
        grant(4, 5);
        let mut renew = Command::new(CETERA);
        renew.args(["ctl", "lease", "keep-alive", "4", "--endpoints", cluster[0].address()]);
        let holder = Server::spawn(&mut renew, &cluster.dir.path().join("holder")).unwrap();
        assert!(fill_with_keys(&client, "leased/", 4) > 500);

        let (unlock, delete) =
            (UnlockRequest { key: unlocked }, pb::DeleteRangeRequest { key: deleted, ..Default::default() });
        retry(ELECTION, || client.call::<()>("/v3lockpb.Lock/Unlock", &unlock));
        retry(ELECTION, || client.call::<()>("KV/DeleteRange", &delete));
        client.call::<()>("Lease/LeaseRevoke", &pb::LeaseRevokeRequest { id: 3 }).unwrap();
        assert_eq!(count(&client, "lock/"), 0);

        drop(holder);
        for client in cluster.iter().map(|member| member.client()) {
            until("the lease to expire", || count(&client, "leased/") == 0);
        }
        compact(&client);
        cluster.iter().for_each(await_writes);
    });
}

#[test]
#[ignore = "slow: run ./scripts/test --long"]
fn the_advice_is_to_free_space_when_another_program_has_left_none_for_a_delete() {
    with_own_mounts(|| {
        let (volumes, cluster) = start(&[400], &[]);
        let (member, client) = (&cluster[0], cluster[0].client());
        (0..20).for_each(|batch| put_keys(&client, "many/", batch, BATCH, 0).unwrap());
        put_keys(&client, "few/", 0, BATCH, 0).unwrap();
        // A measurement that is taken while the volume fills is already below the reserve, but has room for a delete.
        until("the member to find no free space", || {
            volumes[0].fill();
            let status: serde_json::Value = serde_json::from_str(&member.http_get("/cetera/status").unwrap()).unwrap();
            status["members"][0]["free_bytes"].as_u64().is_some_and(|bytes| bytes < UNIT)
        });
        await_finding(member, "disk_full");

        client.call::<()>("KV/DeleteRange", &deletion("few/")).unwrap();
        until("the status to stop advising deletes", || !await_finding(member, "disk_full").contains("delete"));
        let refusal = client.call::<()>("KV/DeleteRange", &deletion("many/")).unwrap_err().message;
        assert!(refusal.ends_with("free some first"), "{refusal}");

        volumes[0].release();
        follow(&refusal, member.address(), "").unwrap();
        await_writes(member);
        assert_eq!([count(&client, "many/"), count(&client, "few/")], [0, 0]);
    });
}
