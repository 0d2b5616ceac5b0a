//! Runs clusters of Cetera or etcd processes.
//!
//! Methods block and panic on failure, in both synchronous and asynchronous tests. Tools, and tests whose runtime must
//! keep running, use the `try_` variants instead. Servers always start on the calling thread, which must outlive them.

mod client;
mod member;
mod membership;
mod readiness;
mod tls;

use std::ops::{Deref, DerefMut};
use std::path::PathBuf;

pub use client::Client;
pub use member::Member;
pub use membership::{ELECTION, NOT_IN_SYNC, UNHEALTHY};
pub use readiness::{settle, try_leader, try_settle};
use tempfile::TempDir;

use crate::process::{Launch, Place};
use crate::wait::TIMEOUT;

/// A cluster in a temporary directory. It dereferences to its members, which keep their indexes even after removal.
#[derive(Debug)]
pub struct Cluster {
    pub members: Vec<Member>,
    /// The flags that every new member gets.
    pub flags: Vec<String>,
    pub dir: TempDir,
}

impl Cluster {
    /// Starts `size` members, and waits until they have settled.
    #[track_caller]
    pub fn start(program: impl Into<PathBuf>, size: usize, flags: &[&str]) -> Cluster {
        let cluster = Cluster::new(program, size, flags);
        cluster.start_all().settle();
        cluster
    }

    /// Prepares the members `m1`, `m2` and so on. Change their [`Member::launch`] before starting them.
    pub fn new(program: impl Into<PathBuf>, size: usize, flags: &[&str]) -> Cluster {
        Cluster::named(program, (1..=size).map(|number| format!("m{number}")), flags)
    }

    /// Prepares one member for each name.
    pub fn named(program: impl Into<PathBuf>, names: impl IntoIterator<Item: ToString>, flags: &[&str]) -> Cluster {
        let (program, flags) = (program.into(), flags.iter().map(ToString::to_string).collect());
        let mut cluster = Cluster { members: Vec::new(), flags, dir: tempfile::tempdir().expect("create a directory") };
        names.into_iter().for_each(|name| cluster.prepare(program.clone(), &name.to_string()));
        cluster.update_initial_cluster();
        cluster
    }

    /// Lists all members, with their current names and peer URLs, in each one's `--initial-cluster`.
    pub fn update_initial_cluster(&mut self) {
        let list = initial_cluster(&self.members);
        self.iter_mut().for_each(|member| member.launch.place.cluster.clone_from(&list));
    }

    /// Sets [`Member::user`] for all members.
    pub fn set_user(&mut self, name: &str, password: &str) {
        self.iter_mut().for_each(|member| member.user = Some((name.to_owned(), password.to_owned())));
    }

    /// Kills any running members, and starts all members without waiting for them.
    pub fn start_all(&self) -> &Cluster {
        self.kill_all();
        self.iter().for_each(|member| _ = member.start());
        self
    }

    pub fn kill_all(&self) {
        self.iter().for_each(Member::kill);
    }

    /// Waits for one leader and equal applied indexes, and returns the leader's index. See [`try_settle`].
    #[track_caller]
    pub fn settle(&self) -> usize {
        settle(self)
    }

    /// Waits only until the running voters agree on a leader, and returns its index.
    #[track_caller]
    pub fn leader(&self) -> usize {
        readiness::require(try_leader(self.iter().collect()))
    }

    pub fn endpoints(&self) -> Vec<String> {
        self.iter().map(|member| member.launch.address()).collect()
    }

    /// Returns an anonymous `cetera_etcd` client of all members.
    pub fn full_client(&self) -> cetera_etcd::Client {
        let builder = cetera_etcd::Client::builder(self.endpoints()).wait_for_connection().timeout(TIMEOUT);
        builder.build().expect("the endpoints are valid")
    }

    /// Members hash passwords at the lowest cost, unless their flags set another.
    fn prepare(&mut self, program: PathBuf, name: &str) {
        let launch = Place::named(name).and_then(|place| Launch::at(&program, &self.dir.path().join(name), place));
        let launch = Launch { log_level: "info", ..launch.expect("allocate ports and a directory") };
        self.members.push(Member::new(launch.with_flags(["--bcrypt-cost=4"]).with_flags(&self.flags)));
    }
}

impl Deref for Cluster {
    type Target = [Member];

    fn deref(&self) -> &[Member] {
        &self.members
    }
}

impl DerefMut for Cluster {
    fn deref_mut(&mut self) -> &mut [Member] {
        &mut self.members
    }
}

/// Returns the value of `--initial-cluster` that lists `members`.
pub fn initial_cluster<'a>(members: impl IntoIterator<Item = &'a Member>) -> String {
    members.into_iter().map(|member| format!("{}={}", member.name(), member.peer_url())).collect::<Vec<_>>().join(",")
}
