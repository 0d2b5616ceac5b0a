//! Starts the members and their proxies, and creates clients.

use std::cell::{Cell, OnceCell};
use std::net::SocketAddr;
use std::path::Path;
use std::rc::{Rc, Weak};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use cetera_etcd::{Client, Error, FailedAttempt};
use cetera_rng::Rng;
use cetera_testbed::process::Launch;
use tokio::sync::watch;

use super::Options;
use super::grpc_proxy::GrpcProxy;
use super::reachability::Reachability;
use crate::disk::Hooks;
use crate::member::{Member, SERVE_TIMEOUT};
use crate::nemesis::Harness;
use crate::proxy::Proxy;
use crate::sandbox::Sandbox;

pub(super) const INVALID_TOKEN: &str = "etcdserver: invalid auth token";

const MEMBERS: usize = 3;
const HOST: &str = "127.0.0.1";
/// The only user, which has the root role.
const USER: (&str, &str) = ("root", "secret");

pub(super) struct Fixture {
    pub(super) harness: Rc<Harness>,
    /// The proxy that clients connect through, if any.
    pub(super) grpc_proxy: Option<GrpcProxy>,
    /// The number of client requests that were rejected because of their token.
    pub(super) rejections: Arc<AtomicU64>,
    /// When clients could reach a majority.
    pub(super) reachability: Reachability,
    /// Whether clients must log in.
    pub(super) has_users: bool,
    /// How often a member was partitioned from its peers.
    pub(super) partitions: Cell<u64>,
    /// How often clients were cut off from all members.
    pub(super) cut_off: Cell<u64>,
    /// The number of clients created.
    clients: Cell<usize>,
    ended: watch::Sender<bool>,
}

impl Fixture {
    /// Bootstraps the cluster and waits until it serves.
    pub(super) async fn set_up(options: &Options, dir: &Path, rng: &mut Rng) -> Result<Fixture, String> {
        let (server, flags) = (&options.server, options.tokens.flags(dir)?);
        let sandbox = Sandbox::on_loopback(MEMBERS)?;
        let harness: Rc<OnceCell<Weak<Harness>>> = Rc::default();
        let (mut proxies, mut peer_proxies) = (Vec::new(), Vec::new());
        for place in sandbox.places() {
            let proxy_error = |error: std::io::Error| format!("cannot start a proxy: {error}");
            proxies.push(Proxy::start(HOST, &place.client, Vec::new(), rng.next_u64()).await.map_err(proxy_error)?);
            let harness = Rc::clone(&harness);
            let source_of = move |from| harness.get()?.upgrade().and_then(|harness| member_at(&harness, from));
            let proxy = Proxy::start_with(HOST, &place.peer, MEMBERS, source_of, rng.next_u64()).await;
            peer_proxies.push(proxy.map_err(proxy_error)?);
        }
        let mut places = sandbox.places().to_vec();
        let cluster: Vec<String> = places
            .iter()
            .zip(&peer_proxies)
            .map(|(p, proxy)| format!("{}=http://{}", p.name, proxy.address()))
            .collect();
        let mut members = Vec::new();
        for (place, proxy) in places.iter_mut().zip(&peer_proxies) {
            (place.advertised, place.cluster) = (proxy.address().to_owned(), cluster.join(","));
            let dir = dir.join(&place.name);
            let mut launch = Launch::at(server, &dir, place.clone()).map_err(|e| format!("{}: {e}", dir.display()))?;
            launch.flags.extend_from_slice(&flags);
            members.push(Member::new(launch, Hooks::new(&dir.join("faults")), None));
        }
        let all = Rc::new(Harness::new(members, proxies, peer_proxies, Rc::new(sandbox)));
        harness.get_or_init(|| Rc::downgrade(&all));
        all.members.iter().try_for_each(Member::start)?;
        for member in &all.members {
            member.await_serving(SERVE_TIMEOUT).await?;
        }
        let mut fixture = Fixture {
            harness: all,
            grpc_proxy: None,
            rejections: Arc::default(),
            reachability: Reachability::default(),
            has_users: false,
            partitions: Cell::default(),
            cut_off: Cell::default(),
            clients: Cell::default(),
            ended: watch::Sender::new(false),
        };
        fixture.has_users = fixture.add_user().await.map_err(|error| format!("cannot enable auth: {error}"))?;
        if options.has_proxy {
            let endpoints: Vec<&str> = fixture.harness.proxies.iter().map(Proxy::address).collect();
            let proxy = GrpcProxy::start(server, dir, &endpoints)?;
            proxy.await_health().await?;
            fixture.grpc_proxy = Some(proxy);
        }
        Ok(fixture)
    }

    /// Enables auth. Returns false if the server does not support it.
    async fn add_user(&self) -> Result<bool, Error> {
        let auth = self.direct(0).auth();
        match auth.add_user(USER.0, USER.1).await {
            Err(Error::Status { code: cetera_etcd::Code::Unimplemented, .. }) => return Ok(false),
            added => added?,
        }
        auth.grant_role(USER.0, "root").await?;
        auth.enable().await?;
        self.harness.monitor.log_in_as(USER.0, USER.1);
        Ok(true)
    }

    /// Returns a client that connects through the proxies. Successive clients start with different members.
    pub(super) fn client(&self) -> Client {
        if let Some(proxy) = &self.grpc_proxy {
            return self.client_of(&[&proxy.address], Arc::clone(&self.rejections));
        }
        let mut endpoints: Vec<&str> = self.harness.proxies.iter().map(Proxy::address).collect();
        endpoints.rotate_left(self.clients.get() % MEMBERS);
        self.clients.set(self.clients.get() + 1);
        self.client_of(&endpoints, Arc::clone(&self.rejections))
    }

    /// Like [`Fixture::client`], but adds proxies of its own. Dropping them closes the client's connections.
    pub(super) async fn severable_client(&self) -> std::io::Result<(Client, Vec<Proxy>)> {
        let mut proxies = Vec::new();
        for endpoint in self.client().endpoints() {
            proxies.push(Proxy::start(HOST, &endpoint, Vec::new(), 0).await?);
        }
        let endpoints: Vec<&str> = proxies.iter().map(Proxy::address).collect();
        Ok((self.client_of(&endpoints, Arc::clone(&self.rejections)), proxies))
    }

    /// Returns a client of one member that bypasses the proxies.
    pub(super) fn direct(&self, member: usize) -> Client {
        self.client_of(&[&self.harness.members[member % MEMBERS].launch.address()], Arc::default())
    }

    fn client_of(&self, endpoints: &[&str], rejections: Arc<AtomicU64>) -> Client {
        let count = move |failed: &FailedAttempt<'_>| {
            rejections.fetch_add(u64::from(failed.status.message == INVALID_TOKEN), Ordering::Relaxed);
        };
        let client = Client::builder(endpoints).dial_timeout(Duration::from_secs(2)).on_failed_attempt(Arc::new(count));
        let client = if self.has_users { client.user(USER.0, USER.1) } else { client };
        client.build().expect("the endpoints are valid")
    }

    /// Returns the credentials, if auth is enabled.
    pub(super) fn user(&self) -> Option<(&'static str, &'static str)> {
        self.has_users.then_some(USER)
    }

    /// Signals all clients that the faults are over.
    pub(super) fn end(&self) {
        self.ended.send_replace(true);
    }

    pub(super) fn has_ended(&self) -> bool {
        *self.ended.borrow()
    }

    /// Waits until the faults are over.
    pub(super) async fn ended(&self) {
        // Cannot fail, because `self` owns the sender.
        let _ = self.ended.subscribe().wait_for(|ended| *ended).await;
    }
}

/// Returns the member whose process owns the socket at this loopback address.
fn member_at(harness: &Harness, address: SocketAddr) -> Option<usize> {
    let sockets = std::fs::read_to_string("/proc/net/tcp").ok()?;
    let local = format!("0100007F:{:04X}", address.port());
    let inode = sockets.lines().find_map(|line| {
        let fields: Vec<&str> = line.split_whitespace().collect();
        (*fields.get(1)? == local).then(|| fields.get(9).map(|inode| format!("socket:[{inode}]")))?
    })?;
    let has = |member: &Member| {
        let files = std::fs::read_dir(format!("/proc/{}/fd", member.pid()?)).ok()?;
        let mut links = files.flatten().filter_map(|file| std::fs::read_link(file.path()).ok());
        links.any(|link| link.as_os_str() == inode.as_str()).then_some(())
    };
    harness.members.iter().position(|member| has(member).is_some())
}
