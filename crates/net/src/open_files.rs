//! Manages the open-file limit. Each revision log segment and each connection holds a descriptor.

use std::fs::File;
use std::os::fd::{AsRawFd as _, RawFd};

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// Descriptors reserved for internal use (etcd's `reservedInternalFDNum`). The limit must be higher (H-17).
pub(crate) const RESERVED: u64 = 150;

/// The most descriptors withheld from clients: enough for 256 GiB of segments.
const KEPT_MAX: u64 = 4_096;

/// Raises the soft limit to the hard limit and returns the resulting limit. `u64::MAX` means unlimited.
pub fn raise() -> Result<u64, String> {
    let before = getrlimit(Resource::Nofile);
    // macOS reports an unlimited hard limit, but may reject a soft limit above its `OPEN_MAX`.
    let candidates = [before.maximum, before.current.map(|current| current.max(10_240))];
    let accepted = |&current: &Option<u64>| setrlimit(Resource::Nofile, Rlimit { current, ..before }).is_ok();
    let current = candidates.into_iter().find(accepted).unwrap_or(before.current);
    match current.unwrap_or(u64::MAX) {
        limit if limit <= RESERVED => Err(format!(
            "the open-file limit is {limit}, but {RESERVED} descriptors are reserved; raise it with ulimit -n"
        )),
        limit => Ok(limit),
    }
}

/// Returns the bound on descriptor numbers for client connections; higher ones are kept for the logs and peers. If a
/// large store's segments already use most descriptors, clients get half of the rest.
pub fn for_clients() -> u64 {
    let limit = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
    // The OS returns the lowest free descriptor.
    let taken = File::open("/dev/null").map_or(0, |file| file.as_raw_fd() as u64);
    let rest = limit.saturating_sub(taken);
    (limit - (limit / 4).clamp(RESERVED.min(limit), KEPT_MAX)).max(taken + rest / 2)
}

/// Returns the bound for the peer port, where even unauthenticated connections stay open for a while. It is above the
/// client bound, so that peers can connect when clients have used up their share.
pub fn for_peers() -> u64 {
    let limit = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
    let clients = for_clients();
    clients + limit.saturating_sub(clients) / 2
}

/// Returns whether a listener that has `open` connections may keep a new one. `bound` comes from [`for_clients`] or
/// [`for_peers`].
///
/// The OS assigns the lowest free descriptor, so its number shows how many are in use. They may belong to the store or
/// to a program that embeds the member, so a listener can always use half of those that the rest of the process leaves.
pub fn admits(descriptor: RawFd, bound: u64, open: usize) -> bool {
    let free = || getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX).saturating_sub(descriptor as u64);
    (descriptor as u64) < bound || (open as u64) < free()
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
