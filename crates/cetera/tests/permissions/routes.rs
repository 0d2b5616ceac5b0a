//! Checks every route on every listener as every identity against a declared policy.
//!
//! The routes and the listener flags come from the product's own tables, so adding one without a policy here fails.

mod listeners;

use std::collections::BTreeSet;
use std::process::Command;

use cetera_json_api::Call;
use cetera_proto::services::{Kind, METHODS, Method, MethodId};
use cetera_testbed::process::Place;
use http::StatusCode;
use http_body_util::BodyExt as _;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use crate::permissions::CETERA;
use crate::permissions::deployment::{Deployment, FOREIGN_LEASE, OWN_LEASE, SECRET, TIMEOUT, Tokens, free_address};
use crate::permissions::wire::{Client, Security, bytes_field, certificate, contains, int_field, read_body};

/// A set of routes that listeners serve together.
#[derive(Copy, Clone, Debug, Eq, PartialEq)]
pub(crate) enum Group {
    Grpc,
    /// gRPC through the gRPC proxy.
    ProxiedGrpc,
    /// The JSON gateway, the console and the informational pages.
    ClientHttp,
    Monitoring,
    Peer,
    ProxyPages,
}

/// The policy for pages: the path in the product's table, a suffix that completes it, and the groups that serve it.
/// Pages need no login and must not reveal keys. Only client certificates protect the peer port, as in etcd.
pub(crate) const PAGES: &[(&str, &str, &[Group])] = &[
    ("/metrics", "", &[Group::Monitoring, Group::ProxyPages]),
    ("/health", "", &[Group::Monitoring, Group::ProxyPages]),
    ("/livez", "?verbose", &[Group::Monitoring]),
    ("/livez/", "serializable_read", &[Group::Monitoring]),
    ("/readyz", "?verbose", &[Group::Monitoring]),
    ("/readyz/", "linearizable_read", &[Group::Monitoring]),
    ("/version", "", &[Group::ClientHttp, Group::Peer]),
    ("/debug/vars", "", &[Group::ClientHttp]),
    ("/cetera/state", "", &[Group::ClientHttp]),
    ("/cetera/status", "", &[Group::Monitoring]),
    ("/ui", "", &[Group::ClientHttp]),
    ("/ui/", "settings.json", &[Group::ClientHttp]),
    ("/proxy/metrics", "", &[Group::ProxyPages]),
    ("/proxy/health", "", &[Group::ProxyPages]),
    ("/members", "", &[Group::Peer]),
    ("/members/hashkv", "", &[Group::Peer]),
    ("/members/promote/", "1", &[Group::Peer]),
    ("/downgrade/enabled", "", &[Group::Peer]),
    ("/leases", "", &[Group::Peer]),
    ("/leases/internal", "", &[Group::Peer]),
    ("/cetera/migration", "", &[Group::Peer]),
    ("/cetera/migration/finalize/", "1", &[Group::Peer]),
    ("/cetera/traffic/", "60", &[Group::Peer]),
    ("/cetera/watches/", "false", &[Group::Peer]),
    ("/cetera/join", "", &[Group::Peer]),
    ("/cetera/report", "", &[Group::Peer]),
    ("/cetera/peer", "", &[Group::Peer]),
    ("/raft", "", &[Group::Peer]),
    ("/raft/probing", "", &[Group::Peer]),
    ("/raft/snapshot", "", &[Group::Peer]),
    ("/raft/stream/", "message/1", &[Group::Peer]),
];

/// What a call requires.
#[derive(Copy, Clone, Debug, Eq, PartialEq)]
enum Access {
    Public,
    /// Needs no token, but refuses an invalid one.
    NoBadToken,
    Login,
    /// Permission for the keys that the request names.
    Keys,
    Root,
}

/// The policy for calls, over any protocol. The match has no wildcard, so a new call needs an entry.
fn access(method: MethodId, groups: &[Group]) -> Access {
    use MethodId as M;
    match method {
        // As in etcd, the proxy answers with its own address and needs no login.
        M::MemberList if groups.contains(&Group::ProxiedGrpc) => Access::NoBadToken,
        M::Authenticate | M::HealthCheck | M::HealthList | M::HealthWatch => Access::Public,
        M::AuthStatus => Access::NoBadToken,
        M::LeaseGrant | M::MemberList | M::Status | M::Alarm | M::Numbers => Access::Login,
        // It is public while the cluster is migrating.
        M::MigrationStatus => Access::Login,
        M::MigrationFinalize | M::Top | M::LimitList | M::LimitSet | M::LimitRemove => Access::Root,
        M::Range | M::RangeStream | M::Put | M::DeleteRange | M::Txn | M::Watch => Access::Keys,
        M::LeaseRevoke | M::LeaseKeepAlive | M::LeaseTimeToLive => Access::Keys,
        M::Lock | M::Unlock | M::Campaign | M::Proclaim | M::Leader | M::Observe | M::Resign => Access::Keys,
        M::Children | M::Folders | M::Changes | M::Search | M::History => Access::Keys,
        // Requires read permission for the keys of all leases, which only root has here.
        M::LeaseLeases => Access::Root,
        M::Compact | M::Defragment | M::Hash | M::HashKv | M::Snapshot | M::MoveLeader | M::Downgrade => Access::Root,
        M::MemberAdd | M::MemberRemove | M::MemberUpdate | M::MemberPromote => Access::Root,
        M::AuthEnable | M::AuthDisable | M::UserAdd | M::UserGet | M::UserList | M::UserDelete => Access::Root,
        M::UserChangePassword | M::UserGrantRole | M::UserRevokeRole | M::RoleAdd | M::RoleGet => Access::Root,
        M::RoleList | M::RoleDelete | M::RoleGrantPermission | M::RoleRevokePermission => Access::Root,
    }
}

#[derive(Copy, Clone, Debug, Eq, PartialEq)]
enum Identity {
    Anonymous,
    BadToken,
    NoPermissions,
    /// The restricted user, naming keys that it may use.
    Restricted,
    /// The restricted user, naming other keys.
    Trespassing,
    Root,
}

impl Identity {
    const ALL: [Identity; 6] =
        [Self::Anonymous, Self::BadToken, Self::NoPermissions, Self::Restricted, Self::Trespassing, Self::Root];

    fn token(self, tokens: &Tokens) -> Option<String> {
        Some(match self {
            Identity::Anonymous => return None,
            Identity::BadToken => "forged.1".to_owned(),
            Identity::NoPermissions => tokens.powerless.clone(),
            Identity::Restricted | Identity::Trespassing => tokens.restricted.clone(),
            Identity::Root => tokens.root.clone(),
        })
    }

    fn has(self, access: Access) -> bool {
        match access {
            Access::Public => true,
            Access::NoBadToken => self != Identity::BadToken,
            Access::Login => !matches!(self, Identity::Anonymous | Identity::BadToken),
            Access::Keys => matches!(self, Identity::Restricted | Identity::Root),
            Access::Root => self == Identity::Root,
        }
    }
}

#[derive(Copy, Clone, Debug)]
enum Route {
    Grpc(&'static Method),
    Json(Call),
    WebSocket(Call),
    Page(&'static str, &'static str, &'static [Group]),
}

#[derive(Copy, Clone, Debug, Eq, PartialEq)]
enum Outcome {
    /// The listener does not have the route, or refused the connection.
    Absent,
    Denied,
    /// The request passed authorization. It may have failed for another reason.
    Served,
}

impl Route {
    fn all() -> Vec<Route> {
        let pages = PAGES.iter().map(|(path, suffix, groups)| Route::Page(path, suffix, groups));
        let gateway = cetera_json_api::calls().flat_map(|call| [Route::Json(call), Route::WebSocket(call)]);
        METHODS.iter().map(Route::Grpc).chain(gateway).chain(pages).collect()
    }

    fn method(self) -> Option<MethodId> {
        match self {
            Route::Grpc(method) => Some(method.id),
            Route::Json(call) | Route::WebSocket(call) => Some(call.method().id),
            Route::Page(..) => None,
        }
    }

    fn expected(self, served: &[Group], identity: Identity) -> Outcome {
        let groups: &[Group] = match self {
            Route::Grpc(_) => &[Group::Grpc, Group::ProxiedGrpc],
            Route::Json(_) | Route::WebSocket(_) => &[Group::ClientHttp],
            Route::Page(.., groups) => groups,
        };
        match self.method() {
            _ if !groups.iter().any(|group| served.contains(group)) => Outcome::Absent,
            Some(method) if !identity.has(access(method, served)) => Outcome::Denied,
            _ => Outcome::Served,
        }
    }

    /// Returns the first response or the error. `None` means that the listener has no such route.
    async fn send(self, client: &mut Client, request: Vec<u8>) -> Option<Vec<u8>> {
        let json = |call: Call| call.shown(&request).expect("a valid request");
        match self {
            Route::Grpc(method) => match client.grpc(method, &[request]).await?.receive.recv().await? {
                Ok(response) => Some([b"response ", &response[..]].concat()),
                Err(status) if status.code == "OK" => Some(Vec::new()),
                Err(status) => {
                    let is_etcds =
                        ["etcdserver: ", "election: ", "auth: "].iter().any(|by| status.message.contains(by));
                    is_etcds.then(|| status.message.into_bytes())
                }
            },
            Route::Json(call) => {
                let mut response = client.json(call, json(call)).await?;
                let is_missing = response.status() == StatusCode::NOT_FOUND;
                if call.method().kind == Kind::Unary || is_missing {
                    return Some(read_body(response).await.to_vec()).filter(|body| body != b"404 page not found\n");
                }
                client.disconnect();
                let first = response.frame().await.and_then(|frame| frame.ok()?.into_data().ok());
                Some(first.unwrap_or_default().to_vec())
            }
            Route::WebSocket(call) => client.websocket(call, &json(call)).await,
            Route::Page(path, suffix, _) => {
                let response = client.get(&format!("{path}{suffix}")).await?;
                let is_missing = response.status() == StatusCode::NOT_FOUND;
                (!is_missing).then_some(read_body(response).await.to_vec())
            }
        }
    }

    fn outcome(self, response: Option<&[u8]>) -> Outcome {
        let denials = ["user name is empty", "invalid auth token", "permission denied"];
        match (response, self.method()) {
            (None, _) => Outcome::Absent,
            (Some(response), Some(_)) if denials.iter().any(|text| contains(response, text)) => Outcome::Denied,
            _ => Outcome::Served,
        }
    }
}

/// Builds a request that reaches the permission check. Administrative requests are chosen to change nothing.
fn request(method: MethodId, identity: Identity, serial: usize) -> Vec<u8> {
    use MethodId as M;
    let (folder, lease) = if identity == Identity::Trespassing { ("x", FOREIGN_LEASE) } else { ("m", OWN_LEASE) };
    let key = |number, name: &str| bytes_field(number, format!("{folder}/{name}").as_bytes());
    match method {
        M::Range | M::RangeStream | M::Put | M::DeleteRange | M::Unlock | M::History => key(1, "scratch"),
        M::Children | M::Folders | M::Changes | M::Search | M::Leader | M::Observe => key(1, "e"),
        M::Lock | M::Campaign => key(1, &format!("lock-{serial}")),
        M::Watch => bytes_field(1, &key(1, "scratch")),
        M::Txn => bytes_field(1, &key(3, "scratch")),
        M::Proclaim | M::Resign => bytes_field(1, &[key(2, "scratch"), int_field(3, 1)].concat()),
        M::LeaseRevoke | M::LeaseKeepAlive => int_field(1, lease),
        M::LeaseTimeToLive => [int_field(1, lease), int_field(2, 1)].concat(),
        M::UserAdd | M::UserGet | M::RoleGet => bytes_field(1, b"root"),
        M::Compact => int_field(1, i64::MAX),
        _ => Vec::new(),
    }
}

struct Listener {
    /// The command, unless it is the server, and the flag.
    flag: &'static str,
    address: String,
    /// Speaks TLS and requires a client certificate.
    is_secure: bool,
    groups: &'static [Group],
}

const LISTENER_FLAGS: [&str; 7] = [
    "--listen-client-urls",
    "--listen-client-http-urls",
    "--listen-metrics-urls",
    "--listen-peer-urls",
    "gateway --listen-addr",
    "grpc-proxy --listen-addr",
    "grpc-proxy --metrics-addr",
];

fn tls_flags(prefix: &str) -> Vec<String> {
    let files = [("cert-file", "usual"), ("key-file", "usual"), ("trusted-ca-file", "ca")];
    files.map(|(flag, name)| format!("--{prefix}{flag}={}", certificate(name))).to_vec()
}

/// Starts a member with a plaintext and a TLS listener for each flag.
async fn member(flags: &[(&'static str, &'static [Group])]) -> (Deployment, Vec<Listener>) {
    let place = Place::alone().expect("free ports");
    let (mut arguments, mut listeners) = ([tls_flags(""), tls_flags("peer-")].concat(), Vec::new());
    // `/debug/vars` shows the command line.
    arguments.extend([format!("--discovery-password={SECRET}"), "--discovery-user".into(), format!("user:{SECRET}")]);
    for &(flag, groups) in flags {
        let plain = match flag {
            "--listen-client-urls" => place.client.clone(),
            "--listen-peer-urls" => place.peer.clone(),
            _ => free_address(),
        };
        let secure = free_address();
        arguments.push(format!("{flag}=http://{plain},https://{secure}"));
        listeners.push(Listener { flag, address: plain, is_secure: false, groups });
        listeners.push(Listener { flag, address: secure, is_secure: true, groups });
    }
    (Deployment::start(place, &arguments).await, listeners)
}

async fn check(mut deployment: Deployment, listeners: &[Listener]) {
    let (routes, mut cells, mut wrong) = (Route::all(), 0, Vec::new());
    for listener in listeners {
        let Listener { flag, address, is_secure, groups } = listener;
        assert!(LISTENER_FLAGS.contains(flag));
        deployment.await_listener(address).await;
        let security = if *is_secure { Security::Tls(Some("usual")) } else { Security::Plaintext };
        let mut client = Client::new(address, security);
        let all = routes.iter().flat_map(|route| Identity::ALL.map(|identity| (*route, identity, false)));
        // With TLS, repeat the pages and JSON calls over HTTP/2, which the peer port does not speak.
        let has_http2 = *is_secure && *groups != [Group::Peer];
        let repeated = routes.iter().filter(|route| has_http2 && matches!(route, Route::Json(_) | Route::Page(..)));
        let repeated = repeated.flat_map(|route| [Identity::Anonymous, Identity::Root].map(|who| (*route, who, true)));
        for (route, identity, is_http2) in all.chain(repeated) {
            cells += 1;
            let cell = format!("{flag} over {security:?} (HTTP/2: {is_http2}): {route:?} as {identity:?}");
            client.is_http2 = is_http2;
            client.token = identity.token(&deployment.tokens);
            let request = route.method().map(|method| request(method, identity, cells)).unwrap_or_default();
            let response = tokio::time::timeout(TIMEOUT, route.send(&mut client, request)).await.expect(&cell);
            let (outcome, expected) = (route.outcome(response.as_deref()), route.expected(groups, identity));
            let response = response.unwrap_or_default();
            if outcome != expected || identity != Identity::Root && contains(&response, SECRET) {
                let start = response[..response.len().min(200)].escape_ascii();
                wrong.push(format!("{cell}: expected {expected:?} and no secret, got {outcome:?}: {start}"));
            }
            match (route.method(), outcome) {
                (Some(MethodId::AuthDisable), Outcome::Served) => deployment.enable_auth().await,
                (Some(MethodId::LeaseRevoke), Outcome::Served) => deployment.write_lease(OWN_LEASE, b"m/leased").await,
                _ => {}
            }
        }
        send_unusual_targets(&client, address).await;
        if *is_secure {
            wrong.extend(admitted_without_certificate(listener, &deployment.tokens).await);
        }
        deployment.assert_alive(flag);
    }
    println!("{cells} cells on {} listeners", listeners.len());
    assert!(wrong.is_empty(), "{} violations:\n{}", wrong.len(), wrong.join("\n"));
}

/// Lists the routes that answer a client without a trusted certificate, even though it has root's token.
async fn admitted_without_certificate(listener: &Listener, tokens: &Tokens) -> Vec<String> {
    // The handshake precedes routing, so one route per protocol stands for the calls.
    let is_sample = |route: &Route| route.method().is_none_or(|method| method == MethodId::Status);
    let is_served = |route: &Route| route.expected(listener.groups, Identity::Root) == Outcome::Served;
    let mut admitted = Vec::new();
    for security in [Security::Plaintext, Security::Tls(None), Security::Tls(Some("own"))] {
        let mut client = Client::new(&listener.address, security);
        client.token = Some(tokens.root.clone());
        for route in Route::all().into_iter().filter(is_sample).filter(is_served) {
            if route.send(&mut client, Vec::new()).await.is_some() {
                admitted.push(format!("{} over {security:?}: {route:?} is served", listener.flag));
            }
        }
    }
    admitted
}

/// Sends valid request lines whose path is empty or otherwise not an ordinary one.
async fn send_unusual_targets(client: &Client, own: &str) {
    let lines =
        [&format!("CONNECT {own}"), &format!("GET {own}"), "GET *", "OPTIONS *", "GET /é", "GET /v3/%", "GET //"];
    for line in lines {
        let mut stream = client.connect(true).await.expect("a connection");
        stream.write_all(format!("{line} HTTP/1.1\r\nHost: {own}\r\n\r\n").as_bytes()).await.expect("sent");
        stream.flush().await.expect("sent");
        // A response and a closed connection are both acceptable. The caller checks for panics.
        let _ = tokio::time::timeout(TIMEOUT, stream.read_u8()).await.expect(line);
    }
}

const EVERYTHING: &[Group] = &[Group::Grpc, Group::ClientHttp, Group::Monitoring];

#[test]
fn every_page_and_listener_has_a_policy() {
    let routed: BTreeSet<_> = cetera_server::http_paths().chain(cetera_proxy::grpc::http_paths()).collect();
    assert_eq!(routed, PAGES.iter().map(|(path, ..)| *path).collect(), "declare each path in PAGES");
    let mut flags = BTreeSet::new();
    for command in [&[][..], &["gateway", "start"], &["grpc-proxy", "start"]] {
        let flag = if command.is_empty() { "--help-all" } else { "--help" };
        let help = Command::new(CETERA).args(command).arg(flag).output().expect("the program runs").stdout;
        let help = String::from_utf8_lossy(&help);
        let listens = |flag: &&str| flag.starts_with("--listen-") && flag.ends_with("-urls") || flag.ends_with("-addr");
        let named = help.lines().filter_map(|line| line.split_whitespace().next()).filter(listens);
        flags.extend(named.map(|flag| command.first().map_or(flag.to_owned(), |command| format!("{command} {flag}"))));
    }
    assert_eq!(flags, LISTENER_FLAGS.map(str::to_owned).into(), "check each listener in this module");
}

#[tokio::test]
#[ignore = "slow: run ./scripts/test --long"]
async fn a_member_serves_each_route_only_where_and_to_whom_it_is_declared() {
    let (deployment, listeners) = member(&[
        ("--listen-client-urls", EVERYTHING),
        ("--listen-metrics-urls", &[Group::Monitoring]),
        ("--listen-peer-urls", &[Group::Peer]),
    ])
    .await;
    check(deployment, &listeners).await;
}

#[tokio::test]
#[ignore = "slow: run ./scripts/test --long"]
async fn separate_grpc_and_http_listeners_serve_only_their_own_routes() {
    let (deployment, listeners) = member(&[
        ("--listen-client-urls", &[Group::Grpc]),
        ("--listen-client-http-urls", &[Group::ClientHttp, Group::Monitoring]),
    ])
    .await;
    check(deployment, &listeners).await;
}

#[tokio::test]
#[ignore = "slow: run ./scripts/test --long"]
async fn proxies_serve_each_route_only_where_and_to_whom_it_is_declared() {
    let (mut deployment, endpoints) = member(&[("--listen-client-urls", EVERYTHING)]).await;
    let mut listeners = Vec::new();
    for endpoint in &endpoints {
        let address = deployment.proxy("gateway", &endpoint.address, &[]).await;
        listeners.push(Listener { flag: "gateway --listen-addr", address, ..*endpoint });
    }
    for (is_secure, scheme) in [(false, "http"), (true, "http"), (true, "https")] {
        let metrics = free_address();
        let mut flags = if is_secure { tls_flags("") } else { Vec::new() };
        flags.push(format!("--metrics-addr={scheme}://{metrics}"));
        let address = deployment.proxy("grpc-proxy", &endpoints[0].address, &flags).await;
        let groups = &[Group::ProxiedGrpc, Group::ProxyPages];
        listeners.push(Listener { flag: "grpc-proxy --listen-addr", address, is_secure, groups });
        let (is_secure, groups) = (scheme == "https", &[Group::ProxyPages]);
        listeners.push(Listener { flag: "grpc-proxy --metrics-addr", address: metrics, is_secure, groups });
    }
    check(deployment, &listeners).await;
}
