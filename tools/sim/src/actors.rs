//! Simulated clients, whose behavior is determined by the seed.
//!
//! [`swarm`] creates the clients of a run. Each has a unique number, which it uses in the keys that only it writes. A
//! client sees the cluster only through its connections. After `WindDown`, it releases what it holds and becomes idle;
//! KV clients first complete a final write and a final read of all keys.

mod administrator;
mod auth;
mod channel;
mod compactor;
mod contender;
mod cron;
mod election;
mod kv;
mod lease;
mod observer;
mod resumable;
mod watch;

pub use administrator::Administrator;
pub use auth::AuthClient;
pub use compactor::Compactor;
pub(crate) use compactor::PAUSE_US_MAX;
pub use contender::{Contender, Style};
pub use cron::Scheduler;
pub use election::ElectionObserver;
pub use kv::KvClient;
pub use lease::LeaseClient;
pub use observer::Observer;
pub use watch::WatchClient;

use cetera_check::generate::rights::Account;
use cetera_check::generate::{Mix, Random};
use cetera_proto::etcdserverpb as pb;
use cetera_rng::Rng;
use pb::compare::{CompareResult, CompareTarget, TargetUnion};

use crate::client::Client;
use channel::{MS, SECOND};

/// The first lease ID that actors use. The request generator uses lower ones.
const LEASE_BASE: i64 = 0x2000_0000;

/// Selects the kinds of clients that a run may have.
#[derive(Copy, Clone, Debug)]
pub struct Options {
    /// The cluster size.
    pub members: u32,
    /// The total request rate of the KV clients in a healthy cluster. If 0, the seed chooses it.
    pub calls_per_second: u64,
    /// Watch clients other than the observer.
    pub watches: bool,
    /// Lease clients, and lease requests from KV clients.
    pub leases: bool,
    /// Mutexes, elections and schedulers.
    pub locks: bool,
    pub compaction: bool,
    /// See [`Mix::compressible`].
    pub compressible: bool,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            members: 1,
            calls_per_second: 0,
            watches: true,
            leases: true,
            locks: true,
            compaction: true,
            compressible: false,
        }
    }
}

/// Returns the observer, then at least one KV client, then the clients that the seed selects.
pub fn swarm(seed: u64, options: &Options) -> Vec<Box<dyn Client>> {
    Swarm { rng: SwarmRng(Rng::new(seed)), options: *options, clients: Vec::new() }.make()
}

/// Returns the additional clients of a run with auth: an administrator and its users, numbered from `first`.
pub fn users(seed: u64, first: u32) -> Vec<Box<dyn Client>> {
    let mut swarm = Swarm { rng: SwarmRng(Rng::new(seed)), options: Options::default(), clients: Vec::new() };
    let accounts: Vec<Account> = (0..=swarm.rng.pick(3)).map(|number| Account::new(&format!("user{number}"))).collect();
    let timeout = swarm.timeout();
    swarm.add(|number, _| Box::new(Administrator::new(first + number, &accounts, timeout)));
    for account in &accounts {
        for _ in 0..=swarm.rng.pick(2) {
            let (think, timeout) = ([50, 150, 400][swarm.rng.pick(3) as usize] * MS, swarm.timeout());
            swarm.add(|number, _| Box::new(AuthClient::new(first + number, account.clone(), think, timeout)));
        }
    }
    swarm.clients
}

/// The random source that selects the clients.
struct SwarmRng(Rng);

impl Random for SwarmRng {
    fn pick(&mut self, below: u64) -> u64 {
        self.0.next_u64() % below
    }

    fn unique(&mut self) -> u64 {
        self.0.next_u64()
    }
}

struct Swarm {
    rng: SwarmRng,
    options: Options,
    clients: Vec<Box<dyn Client>>,
}

impl Swarm {
    fn make(mut self) -> Vec<Box<dyn Client>> {
        let stay = [3 * SECOND, 10 * SECOND, 3_600 * SECOND][self.rng.pick(3) as usize];
        let fragment = self.rng.pick(2) == 0;
        self.add(|number, _| Box::new(Observer::new(number, stay, fragment)));
        self.kv_clients();
        if self.options.watches {
            self.watches();
        }
        if self.options.leases {
            self.leases();
        }
        if self.options.locks {
            self.locks();
        }
        self.clients
    }

    fn add(&mut self, make: impl FnOnce(u32, &mut SwarmRng) -> Box<dyn Client>) {
        let number = self.clients.len() as u32;
        let client = make(number, &mut self.rng);
        self.clients.push(client);
    }

    fn timeout(&mut self) -> u64 {
        [200, 400, 700, 1_000, 2_000, 4_000][self.rng.pick(6) as usize] * MS
    }

    fn kv_clients(&mut self) {
        let count = 2 + self.rng.pick(5);
        let per_second = match self.options.calls_per_second {
            0 => [16, 24, 40][self.rng.pick(3) as usize],
            given => given,
        };
        let think = count * SECOND / per_second;
        let mut mix = Mix { compressible: self.options.compressible, ..Mix::swarm(&mut self.rng) };
        if !self.options.compaction {
            mix.compact = 0;
        }
        if !self.options.leases {
            mix.lease = 0;
        }
        for index in 0..count {
            let timeout = self.timeout();
            // Some clients stay with one member through its faults. The first two never do, so that requests continue.
            let member = (index >= 2 && self.rng.pick(2) == 0)
                .then(|| self.rng.pick(u64::from(self.options.members.max(1))) as u32);
            let mix = mix.clone();
            self.add(|number, _| Box::new(KvClient::new(number, mix, think, timeout, member)));
        }
    }

    fn watches(&mut self) {
        for _ in 0..self.rng.pick(4) {
            let (streams, watchers) = (1 + self.rng.pick(3) as usize, 1 + self.rng.pick(16) as usize);
            let think = [100, 400, 1_500][self.rng.pick(3) as usize] * MS;
            self.add(|number, _| Box::new(WatchClient::new(number, streams, watchers, think)));
        }
    }

    fn leases(&mut self) {
        for _ in 0..self.rng.pick(4) {
            let ttl_max = [2, 4, 10][self.rng.pick(3) as usize];
            let timeout = self.timeout();
            self.add(|number, _| Box::new(LeaseClient::new(number, ttl_max, timeout)));
        }
    }

    fn locks(&mut self) {
        if self.rng.pick(2) == 0 {
            self.contenders(Style::Mutex);
        }
        if self.rng.pick(4) == 0 {
            self.contenders(Style::Election);
            if self.rng.pick(2) == 0 {
                let timeout = self.timeout();
                self.add(|number, _| Box::new(ElectionObserver::new(number, "a", timeout)));
            }
        }
        if self.rng.pick(3) == 0 {
            let jobs = 1 + self.rng.pick(3);
            for _ in 0..2 + self.rng.pick(2) {
                let (ttl, timeout) = (2 + self.rng.pick(5) as i64, self.timeout());
                self.add(|number, _| Box::new(Scheduler::new(number, jobs, ttl, timeout)));
            }
        }
    }

    fn contenders(&mut self, style: Style) {
        let names = 1 + self.rng.pick(2);
        for _ in 0..2 + self.rng.pick(3) {
            let what = ["a", "b"][self.rng.pick(names) as usize];
            let (ttl, timeout) = (2 + self.rng.pick(7) as i64, self.timeout());
            self.add(|number, _| Box::new(Contender::new(number, style, what, ttl, timeout)));
        }
    }
}

/// Compares a key's create revision. Revision 0 means that the key does not exist.
fn created_at(key: &[u8], revision: i64) -> pb::Compare {
    pb::Compare {
        result: CompareResult::Equal as i32,
        target: CompareTarget::Create as i32,
        key: key.to_vec().into(),
        target_union: Some(TargetUnion::CreateRevision(revision)),
        ..Default::default()
    }
}

fn op(request: pb::request_op::Request) -> pb::RequestOp {
    pb::RequestOp { request: Some(request) }
}

#[cfg(test)]
mod tests;
