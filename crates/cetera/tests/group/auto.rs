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

use cetera_testbed::wait::eventually;

use crate::group::cluster;
use crate::group::member::{CETERA, Member, Place, until};

const FLAGS: [&str; 4] =
    ["--initial-cluster-state=auto", "--heartbeat-interval=50", "--election-timeout=500", "--bcrypt-cost=4"];

/// Five hosts, of which the first `size` are in `--initial-cluster`.
struct Site {
    members: [Option<Member>; 5],
    places: [Place; 5],
    size: usize,
    /// Flags for every start. `{}` stands for the member's data directory.
    flags: Vec<String>,
    /// Flags for every client command.
    login: Vec<&'static str>,
    dir: tempfile::TempDir,
}

impl Site {
    fn new(size: usize) -> Site {
        let dir = tempfile::tempdir().expect("a directory");
        let places = ["m0", "m1", "m2", "m3", "m4"].map(|name| Place::new(name, dir.path()));
        Site { members: Default::default(), places, size, flags: Vec::new(), login: Vec::new(), dir }
    }

    /// Starts a cluster, and writes the key that [`Site::await_full_strength`] expects.
    fn bootstrap(mut self) -> Site {
        self.start_all();
        self.await_status(0, "is healthy");
        self.ctl(0, &["put", "key", "kept"]);
        self.await_full_strength();
        self
    }

    fn start_all(&mut self) {
        (0..self.size).for_each(|at| self.start(at, &[]));
    }

    /// Starts or restarts a member.
    fn start(&mut self, at: usize, more: &[&str]) {
        self.members[at] = None;
        let (place, list) = (&self.places[at], cluster(&self.places.each_ref()[..self.size]));
        let own: Vec<_> = self.flags.iter().map(|flag| flag.replace("{}", &place.data.to_string_lossy())).collect();
        let own: Vec<_> = own.iter().chain([&list]).map(String::as_str).collect();
        self.members[at] = Some(place.start(&[&FLAGS[..], &own, more].concat()));
    }

    /// Kills a member and deletes its data.
    fn wipe(&mut self, at: usize) {
        self.members[at] = None;
        std::fs::remove_dir_all(&self.places[at].data).expect("the data directory exists");
    }

    fn endpoints(&self) -> String {
        self.places[..self.size].iter().map(|place| &*place.client).collect::<Vec<_>>().join(",")
    }

    fn member(&self, at: usize) -> &Member {
        self.members[at].as_ref().expect("the member runs")
    }

    /// Repeats a command until it succeeds.
    #[track_caller]
    fn ctl(&self, at: usize, arguments: &[&str]) -> String {
        until(&self.places[at].client, &[&self.login, arguments].concat(), |_| true)
    }

    /// Returns the ID of the member at a host, according to the member at `asked`.
    fn id(&self, asked: usize, at: usize) -> String {
        let list = self.ctl(asked, &["member", "list"]);
        let line = list.lines().find(|line| line.contains(&self.places[at].peer)).expect("it is a member");
        line.split(',').next().expect("an ID").to_owned()
    }

    /// Waits until `cetera status` prints `text`, and returns its exit code.
    #[track_caller]
    fn await_status(&self, at: usize, text: &str) -> Option<i32> {
        eventually(text, || {
            let arguments = ["status", "--wait=400ms", "--endpoints", &self.places[at].client];
            let output = Command::new(CETERA).args(arguments).output().expect("the binary runs");
            if String::from_utf8_lossy(&output.stdout).contains(text) { Ok(output.status.code()) } else { Err(output) }
        })
    }

    /// Waits until exactly the listed hosts are ready voters that have the data.
    #[track_caller]
    fn await_full_strength(&self) {
        for place in &self.places[..self.size] {
            await_page(place, "/readyz", "200 OK");
        }
        assert_eq!(self.await_status(0, "is healthy"), Some(0));
        assert_eq!(self.ctl(0, &["member", "list"]).lines().count(), self.size);
        for at in 0..self.size {
            assert_eq!(self.ctl(at, &["get", "key", "--print-value-only"]).trim(), "kept");
        }
    }

    /// Returns the data directories that a host has set aside.
    fn set_aside(&self, at: usize) -> Vec<PathBuf> {
        let entries = std::fs::read_dir(&self.places[at].data).expect("the data directory exists").flatten();
        entries.filter(|it| it.file_name().to_string_lossy().starts_with("removed-")).map(|it| it.path()).collect()
    }
}

/// Waits until the HTTP response for `path` contains `text`.
#[track_caller]
fn await_page(place: &Place, path: &str, text: &str) {
    eventually(&format!("{text:?} at {path} of {}", place.name), || {
        let (mut stream, mut response) =
            (TcpStream::connect(place.client.trim_start_matches("http://"))?, String::new());
        stream.write_all(format!("GET {path} HTTP/1.0\r\n\r\n").as_bytes())?;
        stream.read_to_string(&mut response)?;
        if response.contains(text) { Ok(()) } else { Err(std::io::Error::other(response)) }
    });
}
