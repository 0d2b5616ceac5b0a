//! Records what open streams receive across a compaction, a leader change, or a change to authentication.

use cetera_proto::{authpb, etcdserverpb as pb};

use super::deployment::{Deployment, FOLLOWER, LEADER, PASSWORD};
use super::message::{Request, watcher};
use super::shape::{Route, Shape};
use super::stream::{REQUIRE_LEADER, Stream};
use super::writes::grant;

/// The metadata by which Cetera recognizes Go's client.
const CLIENTV3: [(&str, &str); 2] = [("user-agent", "grpc-go/1.83.2"), ("client-api-version", "3.7")];

/// A token, no token if authentication is disabled, or the reason for a refusal.
type Login = Result<Option<String>, String>;

pub(super) fn run(deployment: &Deployment, shape: &mut Shape) {
    let cluster = &deployment.cluster;
    let mut across = |name, except, disrupt: &dyn Fn(String)| scenario(deployment, shape, name, except, disrupt);
    let compact = |key: String| {
        deployment.put(&key);
        deployment.call("KV/Compact", &pb::CompactionRequest { revision: deployment.put(&key), physical: true });
    };
    across("compaction", &[], &compact);
    across("leader transfer", &[], &|_| [FOLLOWER, LEADER].into_iter().for_each(|index| cluster.move_leader(index)));
    across("leader crash", &[Route::Leader], &|_| {
        cluster[LEADER].start();
        cluster.settle();
        cluster.move_leader(LEADER);
    });

    add_user(deployment, "root");
    across("auth enabled", &[], &|_| deployment.call("Auth/AuthEnable", &()));
    across("other user added", &[], &|_| add_user(deployment, "other"));
    across("password changed", &[], &|name| {
        let request = pb::AuthUserChangePasswordRequest { name, password: PASSWORD.into(), ..Default::default() };
        deployment.call("Auth/UserChangePassword", &request);
    });
    across("role revoked", &[], &|name| {
        deployment.call("Auth/UserRevokeRole", &pb::AuthUserRevokeRoleRequest { role: name.clone(), name });
    });
    across("user deleted", &[], &|name| deployment.call("Auth/UserDelete", &pb::AuthUserDeleteRequest { name }));
    across("auth disabled", &[], &|_| deployment.call("Auth/AuthDisable", &()));
    across("auth enabled after a compaction", &[], &|name| {
        compact(name);
        cluster.settle();
        deployment.call("Auth/AuthEnable", &());
    });
    deployment.call("Auth/AuthDisable", &());
}

/// Opens every kind of stream right after a write to its key, disrupts the cluster, and writes the key again.
///
/// `name` also names the user, its role and its keys, and is passed to `disrupt`.
fn scenario(deployment: &Deployment, shape: &mut Shape, name: &str, except: &[Route], disrupt: &dyn Fn(String)) {
    add_user(deployment, name);
    let (client, token) = (deployment.client(), login(deployment, name).expect("log in"));
    let lease = grant(&client, 600);
    let put = pb::PutRequest { key: format!("{name}/key").into(), lease, ..Default::default() };
    let write = || {
        let response: pb::PutResponse = deployment.client().call("KV/Put", &put).expect("write a key");
        deployment.cluster.settle();
        response.header.unwrap_or_default()
    };
    let (plain, grpc_only) = (metadata(&[], token.as_deref()), [except, &[Route::Json]].concat());
    write();
    deployment.await_no_watches();
    let mut observers = deployment.open(except, &plain, &Request::Observe(name.to_owned()));
    // Only the second response shows that the observer's internal watcher exists.
    let base = write().revision;
    observers.iter_mut().for_each(|stream| stream.read_through(base).responses.clear());
    let watches = deployment.open(except, &plain, &Request::watch(name, 0, 0));
    let go_watches = deployment.open(&grpc_only, &metadata(&CLIENTV3, token.as_deref()), &Request::watch(name, 0, 0));
    let renewals = deployment.open(&grpc_only, &plain, &Request::Renew(lease));

    disrupt(name.to_owned());
    let second_login = login(deployment, name);
    deployment.cluster.settle();
    let last = write();

    for mut stream in go_watches {
        read_as_clientv3(&mut stream, &second_login, name, last.revision);
        shape.record(name, "clientv3 watch", stream.route, stream.transcript(base));
    }
    for (property, streams) in [("watch", watches), ("observe", observers)] {
        for mut stream in streams {
            stream.read_through(last.revision);
            let is_old = stream.responses.last().is_some_and(|it| it.header.raft_term < last.raft_term);
            let remark = if is_old && stream.end.is_none() { " with an old term" } else { "" };
            shape.record(name, property, stream.route, stream.transcript(base) + remark);
        }
    }
    for mut stream in renewals {
        stream.send(&Request::Renew(lease)).read_until(|_| true);
        shape.record(name, "renewal", stream.route, stream.transcript(base));
    }
}

/// Resumes an interrupted watch once, as Go's client does, and keeps only the responses that its application sees.
fn read_as_clientv3(stream: &mut Stream, login: &Login, name: &str, through: i64) {
    if stream.read_through(through).end.as_ref().is_some_and(|end| end.starts_with("Unavailable")) {
        // After only the creation, that client resumes at the header's revision instead of after it.
        let last = stream.responses.last().expect("the watcher was created");
        let start = last.events.last().unwrap_or(&last.header.revision) + i64::from(!last.created);
        match login {
            Ok(token) => stream.reopen(&metadata(&CLIENTV3, token.as_deref()), &Request::watch(name, 0, start)),
            Err(error) => stream.end = Some(error.clone()),
        }
    }
    stream.read_through(through).responses.retain(|it| !it.created || it.canceled);
}

fn metadata<'a>(client: &[(&'a str, &'a str)], token: Option<&'a str>) -> Vec<(&'a str, &'a str)> {
    client.iter().copied().chain([REQUIRE_LEADER]).chain(token.map(|token| ("token", token))).collect()
}

fn login(deployment: &Deployment, name: &str) -> Login {
    deployment.client().login(name, PASSWORD).map(|client| client.token).map_err(|status| status.message)
}

/// Adds a user and a role with access to the keys under `name/`.
fn add_user(deployment: &Deployment, name: &str) {
    let pb::WatchCreateRequest { key, range_end, .. } = watcher(name);
    let perm = Some(authpb::Permission { perm_type: authpb::permission::Type::Readwrite as i32, key, range_end });
    let user = pb::AuthUserAddRequest { name: name.into(), password: PASSWORD.into(), ..Default::default() };
    deployment.call("Auth/UserAdd", &user);
    deployment.call("Auth/RoleAdd", &pb::AuthRoleAddRequest { name: name.into() });
    deployment.call("Auth/RoleGrantPermission", &pb::AuthRoleGrantPermissionRequest { name: name.into(), perm });
    deployment.call("Auth/UserGrantRole", &pb::AuthUserGrantRoleRequest { user: name.into(), role: name.into() });
}
