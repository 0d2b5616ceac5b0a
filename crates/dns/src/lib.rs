//! Looks up SRV and PTR records as Go's resolver does, so that a DNS setup that works for etcd works for Cetera.
//!
//! This crate is internal to Cetera; see `docs/reference/stability.md`.
//!
//! The standard library has no SRV lookups, and the C library returns only one name for an address. Host names are
//! still resolved by the C library. Nothing is cached, and all lookups require a Tokio runtime.

#![forbid(unsafe_code)]

mod config;
mod exchange;
mod hosts;
#[cfg(test)]
mod tests;

use std::hash::{BuildHasher as _, RandomState};
use std::net::{IpAddr, SocketAddr};
use std::sync::atomic::{AtomicUsize, Ordering};

use simple_dns::TYPE;
use simple_dns::rdata::RData;

use crate::config::Config;
use crate::hosts::Source;

const NOT_FOUND: &str = "no such host";

/// Counts queries for `options rotate`. It is global because a resolver usually lives for a single lookup.
static ROTATION: AtomicUsize = AtomicUsize::new(0);

/// An SRV record.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct Srv {
    /// The target, without a trailing dot.
    pub host: String,
    pub port: u16,
    pub priority: u16,
    pub weight: u16,
}

/// A stub resolver that queries its name servers one after another.
#[derive(Debug)]
pub struct Resolver(Config);

/// Returns every name of `address`, without trailing dots, from `/etc/hosts` or from DNS.
///
/// `/etc/nsswitch.conf` orders the two sources, and the first that knows the address decides. A failed lookup returns
/// no names.
pub async fn names_of(address: IpAddr) -> Vec<String> {
    let address = address.to_canonical();
    let files = tokio::task::spawn_blocking(move || {
        (Resolver::system(), hosts::sources(&read("/etc/nsswitch.conf")), hosts::names(&read("/etc/hosts"), address))
    });
    match files.await {
        Ok((resolver, sources, listed)) => resolver.reverse(address, &sources, listed).await,
        Err(_) => Vec::new(),
    }
}

impl Resolver {
    /// Creates a resolver from `/etc/resolv.conf`. If the file is missing or names no server, uses this host's server.
    pub fn system() -> Resolver {
        Resolver(Config::parse(&read("/etc/resolv.conf"), read("/proc/sys/kernel/hostname").trim()))
    }

    /// Creates a resolver that uses only `server`, with no search domains.
    pub fn at(server: SocketAddr) -> Resolver {
        Resolver(Config { servers: vec![server], ..Config::parse("", "") })
    }

    /// Returns the SRV records of `name` by priority, and in weighted random order within a priority (RFC 2782).
    ///
    /// # Errors
    /// Fails if the name has no such records or no server responds. Messages match Go's.
    pub async fn srv(&self, name: &str) -> Result<Vec<Srv>, String> {
        let mut records = Vec::new();
        for data in self.lookup(name, TYPE::SRV).await? {
            let RData::SRV(srv) = data else { continue };
            let host = srv.target.to_string();
            // The target "." means that the domain does not offer the service.
            if host.is_empty() {
                continue;
            }
            if !is_domain_name(&host) {
                return Err(format!("lookup {name}: DNS response contained records which contain invalid names"));
            }
            records.push(Srv { host, port: srv.port, priority: srv.priority, weight: srv.weight });
        }
        order(&mut records, random);
        Ok(records)
    }

    /// Returns the names from the first source that has any. `listed` holds the names in the hosts file.
    async fn reverse(&self, address: IpAddr, sources: &[Source], listed: Vec<String>) -> Vec<String> {
        for source in sources {
            let mut names = match source {
                Source::Files => listed.clone(),
                Source::Dns => {
                    let records = self.lookup(&reverse_name(address), TYPE::PTR).await.unwrap_or_default();
                    let name = |data| if let RData::PTR(ptr) = data { Some(ptr.0.to_string()) } else { None };
                    records.into_iter().filter_map(name).collect()
                }
            };
            if !names.is_empty() {
                names.retain(|name| is_domain_name(name));
                return names;
            }
        }
        Vec::new()
    }

    /// Tries `name` with each search domain, and returns the first records found or the last error.
    async fn lookup(&self, name: &str, kind: TYPE) -> Result<Vec<RData<'static>>, String> {
        let mut error = format!("lookup {name}: {NOT_FOUND}");
        for candidate in self.0.candidates(name).iter().filter(|candidate| is_domain_name(candidate)) {
            match self.query(candidate, kind).await {
                Ok(records) => return Ok(records),
                Err(reason) => error = format!("lookup {name} on {reason}"),
            }
        }
        Err(error)
    }

    /// Queries the servers in order until one gives a definite answer. An error starts with the server's address.
    async fn query(&self, name: &str, kind: TYPE) -> Result<Vec<RData<'static>>, String> {
        let Config { servers, attempts, rotate, .. } = &self.0;
        let first = if *rotate { ROTATION.fetch_add(1, Ordering::Relaxed) % servers.len() } else { 0 };
        let mut error = String::new();
        for server in servers.iter().cycle().skip(first).take(attempts * servers.len()) {
            match exchange::exchange(&self.0, *server, random() as u16, name, kind).await {
                Ok(records) if records.is_empty() => return Err(format!("{server}: {NOT_FOUND}")),
                Ok(records) => return Ok(records),
                Err(reason) => error = format!("{server}: {reason}"),
            }
        }
        Err(error)
    }
}

/// Reads a system file. An unreadable file counts as empty, and invalid UTF-8 spoils only the word that contains it.
fn read(path: &str) -> String {
    String::from_utf8_lossy(&std::fs::read(path).unwrap_or_default()).into_owned()
}

/// Returns an unpredictable number. The standard library seeds its hashers from the operating system.
fn random() -> u64 {
    RandomState::new().hash_one(0u8)
}

/// Checks a name that has no trailing dot. Underscores are allowed anywhere.
fn is_domain_name(name: &str) -> bool {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'-' || byte == b'_';
    name.len() <= 253 && name.split('.').all(|label| (1..=63).contains(&label.len()) && label.bytes().all(is_allowed))
}

fn reverse_name(address: IpAddr) -> String {
    match address {
        IpAddr::V4(address) => {
            let [a, b, c, d] = address.octets();
            format!("{d}.{c}.{b}.{a}.in-addr.arpa.")
        }
        IpAddr::V6(address) => {
            let digits = format!("{:032x}", address.to_bits());
            digits.chars().rev().flat_map(|digit| [digit, '.']).chain("ip6.arpa.".chars()).collect()
        }
    }
}

/// Sorts by priority, and fills each position by drawing from the rest of its priority in proportion to weight.
fn order(records: &mut [Srv], mut random: impl FnMut() -> u64) {
    records.sort_by_key(|record| record.priority);
    for group in records.chunk_by_mut(|a, b| a.priority == b.priority) {
        for position in 0..group.len() {
            let rest = &mut group[position..];
            let total: u64 = rest.iter().map(|record| u64::from(record.weight)).sum();
            let Some(draw) = random().checked_rem(total) else { break };
            let mut sum = 0;
            let drawn = rest.iter().position(|record| {
                sum += u64::from(record.weight);
                sum > draw
            });
            rest.swap(0, drawn.expect("the draw is less than the total"));
        }
    }
}
