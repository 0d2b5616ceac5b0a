//! Runs clients that change keys, leases, users and roles at random, and that move on when a member fails.

use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use bytes::Bytes;
use cetera_proto::authpb::Permission;
use cetera_proto::etcdserverpb::{self as pb, compare::TargetUnion, request_op::Request};
use cetera_proto::mvccpb::KeyValue;
use cetera_rng::Rng;
use cetera_testbed::calls::Status;
use cetera_testbed::wait::until;
use cetera_testbed::{Client, Cluster};

use crate::backup::history::History;

pub(crate) const PASSWORD: &str = "secret";
/// A user whose permissions keep changing, so that a replay has to deny the same writes as the cluster did.
const GUEST: &str = "guest";
/// Limits each client's rate, so that a faster build does not produce a much longer history.
const PAUSE: Duration = Duration::from_millis(8);
/// A request that was forwarded to a killed leader gets no response.
const CALL_TIMEOUT: Duration = Duration::from_secs(2);
/// Leases with these IDs have the minimum TTL. Higher IDs outlast the test, unless they are revoked.
const SHORT_LEASES: u64 = 4;
const LEASES: u64 = 8;

/// Returns the factor by which a long run is scaled up.
pub(crate) fn scale() -> usize {
    std::env::var("CETERA_BACKUP_SCALE").map_or(1, |text| text.parse().expect("CETERA_BACKUP_SCALE is a number"))
}

/// Returns whether a key is attached to one of the short leases.
pub(crate) fn may_expire(pair: &KeyValue) -> bool {
    (1..=SHORT_LEASES as i64).contains(&pair.lease)
}

/// A put that the cluster acknowledged.
pub(crate) struct Write {
    pub(crate) revision: i64,
    pub(crate) at: Instant,
    key: Bytes,
    value: Bytes,
}

/// A running load. Dropping it stops the clients.
pub(crate) struct Load {
    shared: Arc<Shared>,
    writers: Vec<JoinHandle<()>>,
    recorder: Option<JoinHandle<()>>,
}

#[derive(Default)]
struct Shared {
    addresses: Vec<String>,
    history: History,
    writes: Mutex<Vec<Write>>,
    stop_writing: AtomicBool,
    stop_recording: AtomicBool,
}

impl Load {
    /// Enables authentication and starts the clients.
    pub(crate) fn start(cluster: &mut Cluster, seed: u64) -> Load {
        enable_auth(cluster);
        let addresses = cluster.iter().map(|member| member.launch.place.client.clone()).collect();
        let shared = Arc::new(Shared { addresses, ..Shared::default() });
        let writers = ["root", "root", GUEST].into_iter().zip(seed..).map(|(user, seed)| {
            let mut writer = Writer { shared: Arc::clone(&shared), rng: Rng::new(seed), user };
            std::thread::spawn(move || writer.run())
        });
        let (writers, recorded) = (writers.collect(), Arc::clone(&shared));
        Load { shared, writers, recorder: Some(std::thread::spawn(move || record(&recorded, Rng::new(seed)))) }
    }

    pub(crate) fn history(&self) -> &History {
        &self.shared.history
    }

    /// Waits until the cluster has acknowledged `count` more puts.
    #[track_caller]
    pub(crate) fn await_writes(&self, count: usize) {
        let written = || self.shared.writes.lock().unwrap().len();
        let goal = written() + count;
        until("writes to succeed", || written() >= goal);
    }

    /// Stops the writers, and returns the acknowledged puts. The history is still recorded.
    pub(crate) fn stop(&mut self) -> Vec<Write> {
        self.shared.stop_writing.store(true, Relaxed);
        self.writers.drain(..).for_each(|writer| writer.join().unwrap());
        let writes = std::mem::take(&mut *self.shared.writes.lock().unwrap());
        let recorded = self.history().revision();
        for Write { revision, key, value, .. } in writes.iter().filter(|write| write.revision <= recorded) {
            assert!(self.history().contains(*revision, key, value), "the watch missed revision {revision}");
        }
        writes
    }
}

impl Drop for Load {
    fn drop(&mut self) {
        self.shared.stop_writing.store(true, Relaxed);
        self.shared.stop_recording.store(true, Relaxed);
        let failed = self.writers.drain(..).chain(self.recorder.take()).filter_map(|it| it.join().err()).count();
        assert!(failed == 0 || std::thread::panicking(), "a client panicked");
    }
}

fn enable_auth(cluster: &mut Cluster) {
    cluster.set_user("root", PASSWORD);
    let client = cluster[cluster.settle()].client();
    for name in ["root", GUEST].map(String::from) {
        let add = pb::AuthUserAddRequest { name: name.clone(), password: PASSWORD.into(), ..Default::default() };
        client.call::<()>("Auth/UserAdd", &add).unwrap();
        client.call::<()>("Auth/RoleAdd", &pb::AuthRoleAddRequest { name: name.clone() }).unwrap();
        client
            .call::<()>("Auth/UserGrantRole", &pb::AuthUserGrantRoleRequest { user: name.clone(), role: name })
            .unwrap();
    }
    client.call::<()>("Auth/AuthEnable", &()).unwrap();
}

impl Shared {
    /// Connects to a random member.
    fn connect(&self, rng: &mut Rng, user: &str) -> Result<(&str, Client), Status> {
        std::thread::sleep(PAUSE);
        let address = &self.addresses[rng.below(self.addresses.len() as u64) as usize];
        let mut client = Client::connect(address)?;
        client.timeout = CALL_TIMEOUT;
        Ok((address, client.login(user, PASSWORD)?))
    }
}

fn record(shared: &Shared, mut rng: Rng) {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let stopped = || async {
        while !shared.stop_recording.load(Relaxed) {
            tokio::time::sleep(PAUSE).await;
        }
    };
    while !shared.stop_recording.load(Relaxed) {
        let Ok((address, client)) = shared.connect(&mut rng, "root") else { continue };
        runtime.block_on(async {
            tokio::select! {
                () = shared.history.record(address, client.token) => {}
                () = stopped() => {}
            }
        });
    }
}

struct Writer {
    shared: Arc<Shared>,
    rng: Rng,
    user: &'static str,
}

impl Writer {
    fn run(&mut self) {
        let mut connection = None;
        while !self.shared.stop_writing.load(Relaxed) {
            let Some(client) = &connection else {
                connection = self.shared.connect(&mut self.rng, self.user).ok().map(|(_, client)| client);
                continue;
            };
            // Many random requests are invalid, which is no reason to reconnect.
            let refusals = ["NotFound", "FailedPrecondition", "PermissionDenied", "OutOfRange", "InvalidArgument"];
            if self.request(client).is_err_and(|status| !refusals.contains(&status.code)) {
                connection = None;
            }
            std::thread::sleep(PAUSE);
        }
    }

    fn request(&mut self, client: &Client) -> Result<(), Status> {
        let lease = self.rng.within(1, LEASES + 1) as i64;
        match self.rng.below(if self.user == GUEST { 80 } else { 100 }) {
            0..55 => {
                let put = self.put();
                let revision = client.call::<pb::PutResponse>("KV/Put", &put)?.header.unwrap().revision;
                let write = Write { revision, at: Instant::now(), key: put.key, value: put.value };
                self.shared.writes.lock().unwrap().push(write);
                Ok(())
            }
            55..62 => client.call("KV/DeleteRange", &self.delete()),
            62..80 => client.call("KV/Txn", &self.txn()),
            80..87 => {
                let ttl = if lease <= SHORT_LEASES as i64 { 1 } else { 3600 + lease };
                client.call("Lease/LeaseGrant", &pb::LeaseGrantRequest { id: lease, ttl })
            }
            87 if lease > SHORT_LEASES as i64 => {
                client.call("Lease/LeaseRevoke", &pb::LeaseRevokeRequest { id: lease })
            }
            87..89 => {
                let revision = (self.shared.history.revision() - self.rng.below(50) as i64).max(1);
                client.call("KV/Compact", &pb::CompactionRequest { revision, physical: false })
            }
            _ => self.change_auth(client),
        }
    }

    fn change_auth(&mut self, client: &Client) -> Result<(), Status> {
        let (name, role) = (format!("user{}", self.rng.below(4)), format!("role{}", self.rng.below(3)));
        let (password, (key, range_end)) = (self.rng.next_u64().to_string(), self.prefix());
        match self.rng.below(14) {
            0..2 => client.call("Auth/UserAdd", &pb::AuthUserAddRequest { name, password, ..Default::default() }),
            2 => client.call("Auth/UserDelete", &pb::AuthUserDeleteRequest { name }),
            3 => {
                let request = pb::AuthUserChangePasswordRequest { name, password, ..Default::default() };
                client.call("Auth/UserChangePassword", &request)
            }
            4..6 => client.call("Auth/RoleAdd", &pb::AuthRoleAddRequest { name: role }),
            6 => client.call("Auth/RoleDelete", &pb::AuthRoleDeleteRequest { role }),
            7 => client.call("Auth/UserGrantRole", &pb::AuthUserGrantRoleRequest { user: name, role }),
            8..10 => {
                let request = pb::AuthRoleRevokePermissionRequest { role: GUEST.into(), key, range_end };
                client.call("Auth/RoleRevokePermission", &request)
            }
            _ => {
                let perm = Some(Permission { perm_type: 2, key, range_end });
                client
                    .call("Auth/RoleGrantPermission", &pb::AuthRoleGrantPermissionRequest { name: GUEST.into(), perm })
            }
        }
    }

    fn txn(&mut self) -> pb::TxnRequest {
        let is_absent =
            pb::Compare { key: self.key(), target_union: Some(TargetUnion::Version(0)), ..Default::default() };
        let mut branch = || {
            let requests = [Request::RequestDeleteRange(self.delete()), Request::RequestPut(self.put())];
            let requests = requests.into_iter().chain([Request::RequestPut(self.put())]);
            requests.map(|request| pb::RequestOp { request: Some(request) }).collect()
        };
        pb::TxnRequest { compare: vec![is_absent], success: branch(), failure: branch() }
    }

    fn put(&mut self) -> pb::PutRequest {
        let value = self.rng.next_u64().to_le_bytes().repeat(self.rng.below(40) as usize).into();
        let lease = if self.rng.chance(25) { self.rng.within(1, LEASES + 1) as i64 } else { 0 };
        pb::PutRequest { key: self.key(), value, lease, ..Default::default() }
    }

    fn delete(&mut self) -> pb::DeleteRangeRequest {
        let (key, range_end) = if self.rng.chance(5) { self.prefix() } else { (self.key(), Bytes::new()) };
        pb::DeleteRangeRequest { key, range_end, prev_kv: false }
    }

    fn key(&mut self) -> Bytes {
        [&self.prefix().0[..], &[self.rng.below(32) as u8 * 8]].concat().into()
    }

    fn prefix(&mut self) -> (Bytes, Bytes) {
        let number = self.rng.below(6);
        (format!("dir{number}/").into(), format!("dir{number}0").into())
    }
}
