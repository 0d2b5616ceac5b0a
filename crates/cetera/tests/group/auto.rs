//! Tests `--initial-cluster-state=auto`, `status` and `member shrink` with real processes.

#[cfg(feature = "backup")]
mod archive;
mod changes;
mod mistakes;
mod replicas;
#[cfg(feature = "backup")]
mod restore;
#[cfg(feature = "backup")]
mod seeds;
mod volumes;

use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::path::PathBuf;
use std::process::Command;

use cetera_testbed::cluster::settle;
use cetera_testbed::wait::eventually;
use cetera_testbed::{Cluster, Member};

use crate::ctl::Ctl as _;
use crate::group::{id_of, listing, named};
use crate::programs::CETERA;

const FLAGS: [&str; 3] = ["--initial-cluster-state=auto", "--heartbeat-interval=50", "--election-timeout=500"];

/// Five hosts, of which the first `size` are in `--initial-cluster`.
struct Site {
    hosts: Cluster,
    size: usize,
    /// Flags for every start. `{}` stands for the member's data directory.
    flags: Vec<String>,
}

impl Site {
    fn new(size: usize) -> Site {
        Site { hosts: named(&["m0", "m1", "m2", "m3", "m4"], &FLAGS), size, flags: Vec::new() }
    }

    /// Starts a cluster, and writes the key that [`Site::await_full_strength`] expects.
    fn bootstrap(self) -> Site {
        self.start_all();
        settle(&self.hosts[..self.size]);
        self.await_status(0, "is healthy");
        self.hosts[0].ok(&["put", "key", "kept"]);
        self.await_full_strength();
        self
    }

    fn start_all(&self) {
        (0..self.size).for_each(|at| self.start(at, &[]));
    }

    /// Starts or restarts a member with the current list and flags.
    fn start(&self, at: usize, more: &[&str]) {
        let (member, list) = (&self.hosts[at], listing(&self.hosts[..self.size]));
        let own: Vec<_> =
            self.flags.iter().map(|flag| flag.replace("{}", &member.data_dir().to_string_lossy())).collect();
        let own: Vec<_> = own.iter().chain([&list]).map(String::as_str).collect();
        member.start_with(&[&own, more].concat());
    }

    fn endpoints(&self) -> String {
        self.hosts.endpoints()[..self.size].join(",")
    }

    /// Returns the ID of the member at a host, according to the member at `asked`.
    fn id(&self, asked: usize, at: usize) -> String {
        id_of(&self.hosts[asked], &self.hosts[at])
    }

    /// Waits until `cetera status` prints `text`, and returns its exit code.
    #[track_caller]
    fn await_status(&self, at: usize, text: &str) -> Option<i32> {
        eventually(text, || {
            let arguments = ["status", "--wait=400ms", "--endpoints", self.hosts[at].address()];
            let output = Command::new(CETERA).args(arguments).output().expect("the binary runs");
            if String::from_utf8_lossy(&output.stdout).contains(text) { Ok(output.status.code()) } else { Err(output) }
        })
    }

    /// Waits until exactly the listed hosts are ready voters that have the data.
    #[track_caller]
    fn await_full_strength(&self) {
        for member in &self.hosts[..self.size] {
            await_page(member, "/readyz", "200 OK");
        }
        assert_eq!(self.await_status(0, "is healthy"), Some(0));
        settle(&self.hosts[..self.size]);
        assert_eq!(self.hosts[0].ok(&["member", "list"]).lines().count(), self.size);
        for at in 0..self.size {
            assert_eq!(self.hosts[at].value("key"), "kept");
        }
    }

    /// Returns the data directories that a host has set aside.
    fn set_aside(&self, at: usize) -> Vec<PathBuf> {
        let entries = std::fs::read_dir(self.hosts[at].data_dir()).expect("the data directory exists").flatten();
        entries.filter(|it| it.file_name().to_string_lossy().starts_with("removed-")).map(|it| it.path()).collect()
    }
}

/// Waits until the HTTP response for `path` contains `text`.
#[track_caller]
fn await_page(member: &Member, path: &str, text: &str) {
    eventually(&format!("{text:?} at {path} of {}", member.name()), || {
        let (mut stream, mut response) = (TcpStream::connect(member.address())?, String::new());
        stream.write_all(format!("GET {path} HTTP/1.0\r\n\r\n").as_bytes())?;
        stream.read_to_string(&mut response)?;
        if response.contains(text) { Ok(()) } else { Err(std::io::Error::other(response)) }
    });
}
