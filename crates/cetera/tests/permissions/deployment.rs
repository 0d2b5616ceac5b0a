//! Runs a member with auth enabled, and proxies in front of it.

use std::process::Command;
use std::time::{Duration, Instant};

use bytes::Bytes;
use cetera_proto::authpb::{Permission, permission};
use cetera_proto::etcdserverpb as pb;
use cetera_proto::services::MethodId;
use cetera_testbed::Member;
pub(crate) use cetera_testbed::process::free_address;
use cetera_testbed::process::{Launch, Place, Server};
use prost::Message;
use tokio::net::TcpStream;

use crate::permissions::CETERA;
use crate::permissions::wire::{Client, Security};

pub(crate) const TIMEOUT: Duration = Duration::from_secs(30);
pub(crate) const POLL: Duration = Duration::from_millis(5);

/// Occurs in every value, and in some key names, that the restricted user cannot read. No request contains it.
pub(crate) const SECRET: &str = "SECRET";
/// The restricted user can read these keys.
const VISIBLE: [&[u8]; 6] = [b"k", b"m/", b"m/e/1", b"m/x/1", b"m/x/2/3", b"m/\xff\xff"];
/// The restricted user cannot read these keys, which lie on all sides of its permissions.
pub(crate) const HIDDEN: [&[u8]; 14] = [
    b"\0",
    b"a/SECRET/1",
    b"b",
    b"k\0",
    b"k/SECRET",
    b"m",
    b"m.SECRET/1",
    b"m0",
    b"m0SECRET/1",
    b"w/1",
    b"w/SECRET",
    b"x/e/1",
    b"z/SECRET/1",
    b"\xff\xffSECRET",
];
/// A lease whose key the restricted user can read and write.
pub(crate) const OWN_LEASE: i64 = 100_001;
/// A lease whose key is hidden.
pub(crate) const FOREIGN_LEASE: i64 = 100_002;

/// The tokens of the three users.
#[derive(Default)]
pub(crate) struct Tokens {
    pub(crate) root: String,
    /// Can read and write `m/*`, read `k`, and write but not read `w/*`.
    pub(crate) restricted: String,
    /// Has no role.
    pub(crate) powerless: String,
}

/// Processes that run until this is dropped.
pub(crate) struct Deployment {
    pub(crate) place: Place,
    pub(crate) tokens: Tokens,
    admin: Client,
    /// The member, followed by the proxies.
    pub(crate) processes: Vec<Server>,
    /// Owns the directory of the data and the logs.
    member: Member,
}

impl Deployment {
    /// Starts a member that serves gRPC in plaintext at `place.client`, and creates its users and keys.
    pub(crate) async fn start(place: Place, flags: &[String]) -> Deployment {
        Deployment::start_with(place, flags, |_| {}).await
    }

    pub(crate) async fn start_with(place: Place, flags: &[String], adjust: impl FnOnce(&mut Launch)) -> Deployment {
        let mut member = Member::alone(CETERA, &place.name, &["--unsafe-no-fsync"]);
        (member.launch.place, member.launch.log_level) = (place.clone(), "warn");
        member.launch.flags.extend_from_slice(flags);
        adjust(&mut member.launch);
        member.start().try_ready(TIMEOUT).await.expect("the member serves");
        let (processes, admin) = (Vec::from_iter(member.detach()), Client::new(&place.client, Security::Plaintext));
        let mut this = Deployment { place, tokens: Tokens::default(), admin, processes, member };
        this.add_users().await;
        this.enable_auth().await;
        this.write_keys().await;
        this
    }

    /// Starts `gateway` or `grpc-proxy` in front of `endpoint` and returns its address.
    pub(crate) async fn proxy(&mut self, command: &str, endpoint: &str, flags: &[String]) -> String {
        let address = free_address();
        let log = self.member.launch.log.with_file_name(format!("proxy-{}.log", self.processes.len()));
        let mut proxy = Command::new(CETERA);
        proxy.args([command, "start", "--endpoints", endpoint, "--listen-addr", &address]).args(flags);
        self.processes.push(Server::spawn(&mut proxy, &log).expect("the proxy starts"));
        self.await_listener(&address).await;
        address
    }

    pub(crate) async fn await_listener(&mut self, address: &str) {
        let deadline = Instant::now() + TIMEOUT;
        while TcpStream::connect(address).await.is_err() {
            self.assert_alive("starting");
            assert!(Instant::now() < deadline, "nothing listens on {address}");
            tokio::time::sleep(POLL).await;
        }
    }

    /// Fails if a process has exited or logged a panic. Test builds unwind, so a process may survive its panic.
    pub(crate) fn assert_alive(&mut self, doing: &str) {
        for process in &mut self.processes {
            let (exit, log) = (process.ended(), process.log());
            let panic: Vec<&str> = log.lines().skip_while(|line| !line.contains("panicked at")).take(2).collect();
            assert!(panic.is_empty(), "{doing}: {panic:#?}");
            assert!(exit.is_none(), "{doing}: a process exited: {:?}", log.lines().last());
        }
    }

    /// Makes a call as root. Returns the response or the error message.
    pub(crate) async fn try_call(&mut self, method: MethodId, request: &impl Message) -> Result<Bytes, String> {
        let mut call = self.admin.grpc(method.method(), &[request.encode_to_vec()]).await.ok_or("no connection")?;
        let response = tokio::time::timeout(TIMEOUT, call.receive.recv()).await.map_err(|_| "no response")?;
        response.ok_or("no status")?.map_err(|status| status.message)
    }

    /// Makes a call as root that must succeed.
    pub(crate) async fn call(&mut self, method: MethodId, request: &impl Message) -> Bytes {
        let response = self.try_call(method, request).await;
        response.unwrap_or_else(|error| {
            self.assert_alive(&error);
            panic!("{method:?}: {error}")
        })
    }

    async fn add_users(&mut self) {
        for name in ["root", "restricted", "powerless"] {
            let user = pb::AuthUserAddRequest { name: name.into(), password: name.into(), ..Default::default() };
            self.call(MethodId::UserAdd, &user).await;
        }
        self.call(MethodId::RoleAdd, &pb::AuthRoleAddRequest { name: "restricted".into() }).await;
        use permission::Type::{Read, Readwrite, Write};
        for (kind, key, range_end) in [(Readwrite, "m/", "m0"), (Read, "k", ""), (Write, "w/", "w0")] {
            let perm = Some(Permission { perm_type: kind as i32, key: key.into(), range_end: range_end.into() });
            let grant = pb::AuthRoleGrantPermissionRequest { name: "restricted".into(), perm };
            self.call(MethodId::RoleGrantPermission, &grant).await;
        }
        for name in ["root", "restricted"] {
            self.call(MethodId::UserGrantRole, &pb::AuthUserGrantRoleRequest { user: name.into(), role: name.into() })
                .await;
        }
    }

    /// Enables auth and logs all users in.
    pub(crate) async fn enable_auth(&mut self) {
        self.admin.token = None;
        self.call(MethodId::AuthEnable, &pb::AuthEnableRequest {}).await;
        let (root, restricted) = (self.log_in("root").await, self.log_in("restricted").await);
        self.tokens = Tokens { root, restricted, powerless: self.log_in("powerless").await };
        self.admin.token = Some(self.tokens.root.clone());
    }

    async fn log_in(&mut self, name: &str) -> String {
        let request = pb::AuthenticateRequest { name: name.into(), password: name.into() };
        pb::AuthenticateResponse::decode(self.call(MethodId::Authenticate, &request).await).expect("a token").token
    }

    pub(crate) async fn put(&mut self, key: &[u8], value: &str, lease: i64) {
        let (key, value) = (Bytes::copy_from_slice(key), value.to_owned().into());
        self.call(MethodId::Put, &pb::PutRequest { key, value, lease, ..Default::default() }).await;
    }

    /// Writes all keys and leases again.
    pub(crate) async fn write_keys(&mut self) {
        for key in HIDDEN {
            self.put(key, SECRET, 0).await;
        }
        for key in VISIBLE {
            self.put(key, "visible", 0).await;
        }
        self.write_lease(FOREIGN_LEASE, b"z/SECRET/leased").await;
        self.write_lease(OWN_LEASE, b"m/leased").await;
    }

    pub(crate) async fn write_lease(&mut self, id: i64, key: &[u8]) {
        if let Err(error) = self.try_call(MethodId::LeaseGrant, &pb::LeaseGrantRequest { id, ttl: 3_600 }).await {
            assert!(error.contains("already exists"), "{error}");
        }
        self.put(key, "", id).await;
    }
}
