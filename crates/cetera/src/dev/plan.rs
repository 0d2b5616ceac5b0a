//! Chooses the directories and ports of the members.
//!
//! A persistent directory records the ports in a file, because the members identify each other by address. Ports are
//! chosen below the ephemeral range, so that an outgoing connection cannot take the port of a stopped member.

use std::net::TcpListener;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::PathBuf;

use super::options::Options;

const DEFAULT_PORT: u16 = 2379;
/// The distance between the ports of consecutive members.
const PORT_STEP: u16 = 10;
/// The search for free ports covers `FREE_START..FREE_END`.
const FREE_START: u16 = 20_000;
const FREE_END: u16 = 32_000;
const DEFAULT_MEMBERS: usize = 3;
/// The file that records the ports.
const FILE: &str = "cetera-dev";
/// The first line of that file.
const FORMAT: &str = "cetera dev 1";

#[derive(Clone, Debug, Eq, PartialEq)]
pub(super) struct Place {
    pub(super) name: String,
    /// The client address, as `host:port`.
    pub(super) client: String,
    /// The peer address, as `host:port`.
    pub(super) peer: String,
}

/// The directory and addresses of the cluster. Dropping it removes a temporary directory.
#[derive(Debug)]
pub(super) struct Plan {
    pub(super) dir: PathBuf,
    pub(super) places: Vec<Place>,
    pub(super) temporary: bool,
}

impl Drop for Plan {
    fn drop(&mut self) {
        if self.temporary {
            // Best effort: the system eventually cleans its temporary directory.
            let _ = std::fs::remove_dir_all(&self.dir);
        }
    }
}

impl Plan {
    /// Creates the directory and chooses the ports, or reads the ports of an existing cluster.
    pub(super) fn make(options: &Options) -> Result<Plan, String> {
        let temporary = options.data_dir.is_none();
        let dir = match &options.data_dir {
            Some(dir) => dir.clone(),
            None => std::env::temp_dir().join(format!("cetera-dev-{}", std::process::id())),
        };
        let dir_error = |error: std::io::Error| format!("{}: {error}", dir.display());
        match temporary {
            // Fail if it exists: it may belong to another process.
            true => std::fs::DirBuilder::new().mode(0o700).create(&dir).map_err(dir_error)?,
            false => std::fs::create_dir_all(&dir).map_err(dir_error)?,
        }
        let dir = dir.canonicalize().map_err(dir_error)?;
        let mut plan = Plan { dir, places: Vec::new(), temporary };
        let file = plan.dir.join(FILE);
        match std::fs::read_to_string(&file) {
            Ok(text) => {
                plan.places = decode(&text).ok_or_else(|| format!("{} is corrupt", file.display()))?;
                plan.check_existing(options)?;
            }
            Err(_) => {
                plan.places = choose(options)?;
                std::fs::write(&file, encode(&plan.places)).map_err(|e| format!("{}: {e}", file.display()))?;
            }
        }
        Ok(plan)
    }

    pub(super) fn endpoints(&self) -> String {
        let clients: Vec<&str> = self.places.iter().map(|place| place.client.as_str()).collect();
        clients.join(",")
    }

    pub(super) fn initial_cluster(&self) -> String {
        let members: Vec<String> =
            self.places.iter().map(|place| format!("{}=http://{}", place.name, place.peer)).collect();
        members.join(",")
    }

    /// Checks that the flags match the existing cluster and that its ports are free.
    fn check_existing(&self, options: &Options) -> Result<(), String> {
        let (dir, count) = (self.dir.display(), self.places.len());
        if options.members.is_some_and(|members| members != count) {
            return Err(format!("the cluster in {dir} has {count} members; omit --members or use another --data-dir"));
        }
        let first = self.places[0].client.rsplit(':').next().and_then(|port| port.parse::<u16>().ok());
        if let Some(port) = options.port.filter(|port| *port != 0 && Some(*port) != first) {
            return Err(format!(
                "the cluster in {dir} does not start at port {port}; omit --port or use another --data-dir"
            ));
        }
        let addresses = self.places.iter().flat_map(|place| [&place.client, &place.peer]);
        match addresses.into_iter().find(|address| TcpListener::bind(address.as_str()).is_err()) {
            Some(address) => Err(format!("{address} is in use; is the cluster in {dir} already running?")),
            None => Ok(()),
        }
    }
}

fn choose(options: &Options) -> Result<Vec<Place>, String> {
    let members = options.members.unwrap_or(DEFAULT_MEMBERS);
    match options.port {
        Some(0) => free(members),
        Some(port) => from_base(port, members),
        None => from_base(DEFAULT_PORT, members).or_else(|_| free(members)),
    }
}

fn address(port: u16) -> String {
    format!("127.0.0.1:{port}")
}

/// Assigns ports starting at `base`. Fails unless all of them are free.
fn from_base(base: u16, members: usize) -> Result<Vec<Place>, String> {
    let mut places = Vec::new();
    for n in 0..members {
        let client = (n as u16).checked_mul(PORT_STEP).and_then(|above| base.checked_add(above));
        let (client, peer) = client
            .and_then(|port| Some((port, port.checked_add(1)?)))
            .ok_or("--port is too high for this many members")?;
        for port in [client, peer] {
            TcpListener::bind(address(port)).map_err(|error| format!("{}: {error}", address(port)))?;
        }
        places.push(Place { name: name(n), client: address(client), peer: address(peer) });
    }
    Ok(places)
}

/// Finds free ports. The search start depends on the PID, so that clusters started concurrently rarely collide.
fn free(members: usize) -> Result<Vec<Place>, String> {
    let span = u32::from(FREE_END - FREE_START);
    let start = std::process::id().wrapping_mul(97) % span;
    let mut candidates = (0..span).map(|n| FREE_START + ((start + n) % span) as u16);
    // Keep each port bound until all are found.
    let mut held = Vec::new();
    for _ in 0..2 * members {
        let found = candidates.find_map(|port| Some((port, TcpListener::bind(address(port)).ok()?)));
        held.push(found.ok_or("cannot find enough free ports")?);
    }
    let pairs = held.as_chunks::<2>().0.iter().enumerate();
    Ok(pairs
        .map(|(n, ports)| Place { name: name(n), client: address(ports[0].0), peer: address(ports[1].0) })
        .collect())
}

fn name(n: usize) -> String {
    format!("m{}", n + 1)
}

fn encode(places: &[Place]) -> String {
    let lines = places.iter().map(|place| format!("{} {} {}\n", place.name, place.client, place.peer));
    format!("{FORMAT}\n{}", lines.collect::<String>())
}

fn decode(text: &str) -> Option<Vec<Place>> {
    let mut lines = text.lines();
    if lines.next() != Some(FORMAT) {
        return None;
    }
    let mut places = Vec::new();
    for (n, line) in lines.enumerate() {
        let words: Vec<&str> = line.split(' ').collect();
        let [found, client, peer] = words[..] else { return None };
        if found != name(n) {
            return None;
        }
        places.push(Place { name: found.to_owned(), client: client.to_owned(), peer: peer.to_owned() });
    }
    (!places.is_empty()).then_some(places)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_port_file_round_trips() {
        let places = free(3).unwrap();
        assert_eq!(decode(&encode(&places)), Some(places.clone()));
        for corrupt in
            ["", "cetera dev 1\n", "cetera dev 2\nm1 a b\n", "cetera dev 1\nm2 a b\n", "cetera dev 1\nm1 a\n"]
        {
            assert_eq!(decode(corrupt), None, "{corrupt:?}");
        }
        let mut ports: Vec<&String> = places.iter().flat_map(|place| [&place.client, &place.peer]).collect();
        ports.sort();
        ports.dedup();
        assert_eq!(ports.len(), 6);
    }

    #[test]
    fn a_port_in_use_is_reported() {
        let taken = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = taken.local_addr().unwrap();
        assert!(from_base(address.port(), 1).unwrap_err().contains(&address.to_string()));
        assert!(from_base(65_530, 3).is_err());
    }
}
