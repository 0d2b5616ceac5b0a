//! The limit of open files. Every segment of the revision log holds a descriptor, every connection another.

use std::fs::File;
use std::os::fd::AsRawFd as _;

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// Descriptors kept for everything but connections (`reservedInternalFDNum`); with no more than these a member cannot
/// serve (H-17).
pub const RESERVED: u64 = 150;

/// Descriptors kept from clients at most: the segments of 256 GiB.
const KEPT_MAX: u64 = 4_096;

/// Raises this process's soft limit to its hard limit. Returns the limit then in force, in descriptors; `u64::MAX` is
/// no limit.
///
/// # Errors
/// One line, if the limit is too low to serve.
pub fn raise() -> Result<u64, String> {
    let before = getrlimit(Resource::Nofile);
    // macOS reports an unlimited hard limit, but may reject a soft limit above its `OPEN_MAX`.
    let candidates = [before.maximum, before.current.map(|current| current.max(10_240))];
    let accepted = |&current: &Option<u64>| setrlimit(Resource::Nofile, Rlimit { current, ..before }).is_ok();
    let current = candidates.into_iter().find(accepted).unwrap_or(before.current);
    match current.unwrap_or(u64::MAX) {
        limit if limit <= RESERVED => Err(format!(
            "the limit of open files is {limit}, and {RESERVED} are needed before the first client is served; raise it"
        )),
        limit => Ok(limit),
    }
}

/// Descriptors above this are not for clients: the log and other members need some whoever calls. Of a large store the
/// segments alone may take most of them; then clients have half of the rest.
pub fn for_clients() -> u64 {
    let limit = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
    // The system gives the lowest number that is free.
    let taken = File::open("/dev/null").map_or(0, |file| file.as_raw_fd() as u64);
    let rest = limit.saturating_sub(taken);
    (limit - (limit / 4).clamp(RESERVED.min(limit), KEPT_MAX)).max(taken + rest / 2)
}

/// The same for the peer port, whose callers need no certificate to keep a connection open for a while: above what clients
/// have, as members are to reach each other when those have taken all of theirs.
pub fn for_peers() -> u64 {
    let limit = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
    let clients = for_clients();
    clients + limit.saturating_sub(clients) / 2
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_soft_limit_becomes_the_hard_one() {
        let limit = super::raise().expect("tests may open more than a few files");
        let now = rustix::process::getrlimit(rustix::process::Resource::Nofile);
        assert_eq!(now.current, now.maximum);
        assert_eq!(limit, now.maximum.unwrap_or(u64::MAX));
    }
}
