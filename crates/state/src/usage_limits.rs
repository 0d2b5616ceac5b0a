//! Stores the limits that an operator has set on prefixes and clients.
//!
//! Apply enforces the limits on prefixes (`kv/growth.rs`), and each member's services enforce those on clients.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::ops::Bound;

use bytes::Bytes;
use cetera_proto::ceterapb::Limit;
use prost::Message as _;

pub use crate::allowances::ALLOWANCE_BYTES_MAX;
use crate::error::ApplyError;
pub use crate::error::LIMITS_MAX;
use crate::hash::{Kind, fingerprint};
use crate::version::{ALLOWANCE_FEATURE_LEVEL, LIMITS_FEATURE_LEVEL};

/// The longest prefix or client name, in bytes.
pub const NAME_BYTES_MAX: usize = 1_024;
/// In a change, clears a value.
pub const CLEAR: i64 = -1;

#[derive(Clone, Debug, Default, PartialEq)]
pub struct UsageLimits {
    prefixes: BTreeMap<Bytes, Limit>,
    clients: BTreeMap<String, Limit>,
    sum: u64,
}

/// Returns the number that identifies the prefix or client of a limit.
pub fn id_of(limit: &Limit) -> u64 {
    fingerprint(Kind::Limit, &[limit.prefix.len() as u64], &[&limit.prefix, limit.client.as_bytes()].concat())
}

/// Checks a change before it is proposed, or a limit in a snapshot.
///
/// # Errors
/// Says what is wrong.
pub fn validate(change: &Limit) -> Result<(), &'static str> {
    let Limit { prefix, client, bytes, keys, writes_per_second, reads_per_second, watches, has_allowance: _ } = change;
    let (of_prefix, of_client) = ([*bytes, *keys], [*writes_per_second, *reads_per_second, *watches]);
    Err(match (prefix.is_empty(), client.is_empty()) {
        (true, true) | (false, false) => "a limit needs either a prefix or a client",
        _ if prefix.len() + client.len() > NAME_BYTES_MAX => "the prefix or client of a limit exceeds 1024 bytes",
        (false, _) if of_client != [0; 3] => "a prefix can be limited only in bytes and keys",
        (true, _) if of_prefix != [0; 2] => "a client can be limited only in writes, reads and watches",
        _ if of_prefix == [0; 2] && of_client == [0; 3] => "a limit needs at least one value",
        _ if of_prefix.iter().chain(&of_client).any(|value| *value < CLEAR) => "a limit must be positive",
        _ => return Ok(()),
    })
}

/// Checks the client of a new limit. Stored limits may fail this check, so apply must not use it.
///
/// # Errors
/// Rejects text that was meant as an address, but would be taken for a user name and never match.
pub fn validate_client(client: &str) -> Result<(), &'static str> {
    // `top` shows a client as "NAME at ADDRESS".
    let rest = client.rsplit_once(" at ").or(client.split_once("://")).map_or(client, |(_, rest)| rest);
    let first = rest.trim().split(['/', ',', ' ', '%']).next().unwrap_or_default().replace('*', "0");
    let is_ip = |text: &str| text.parse::<IpAddr>().is_ok();
    if !is_ip(client) && (first.parse::<SocketAddr>().is_ok() || first.trim_matches(['[', ']']).split('-').all(is_ip)) {
        return Err("a client is one name, or one IP address without a port, brackets or a mask");
    }
    Ok(())
}

impl UsageLimits {
    /// Builds the table from stored limits.
    pub fn from_list(limits: &[Limit]) -> Result<Self, &'static str> {
        let mut table = UsageLimits::default();
        for limit in limits {
            validate(limit)?;
            table.change(limit).map_err(|_| "a limit is empty, or there are too many")?;
        }
        Ok(table)
    }

    pub fn is_empty(&self) -> bool {
        self.prefixes.is_empty() && self.clients.is_empty()
    }

    /// Returns the limits on prefixes and then those on clients, each sorted by name.
    pub fn iter(&self) -> impl Iterator<Item = &Limit> {
        self.prefixes.values().chain(self.clients.values())
    }

    pub fn of_client(&self, name: &str) -> Option<&Limit> {
        self.clients.get(name)
    }

    pub fn has_clients(&self) -> bool {
        !self.clients.is_empty()
    }

    pub(crate) fn has_prefixes(&self) -> bool {
        !self.prefixes.is_empty()
    }

    pub(crate) fn has_allowance(&self) -> bool {
        self.prefixes.values().any(|limit| limit.has_allowance)
    }

    /// Gives the allowance to the size limits that were set without it, because prefixes may overlap.
    pub(crate) fn extend_allowance(&mut self) {
        let older: Vec<_> = self.prefixes.values().filter(|it| it.bytes > 0 && !it.has_allowance).cloned().collect();
        for limit in older {
            self.change(&Limit { has_allowance: true, ..limit }).expect("an existing limit can be changed");
        }
    }

    pub(crate) fn required_feature_level(&self) -> u64 {
        match self.is_empty() {
            true => 0,
            false if self.has_allowance() => ALLOWANCE_FEATURE_LEVEL,
            false => LIMITS_FEATURE_LEVEL,
        }
    }

    /// Returns the limits whose prefix `key` has, longest first.
    pub(crate) fn of_key<'a>(&'a self, mut key: &'a [u8]) -> impl Iterator<Item = &'a Limit> {
        std::iter::from_fn(move || {
            loop {
                let up_to = (Bound::Unbounded, Bound::Included(key));
                let (prefix, limit) = self.prefixes.range::<[u8], _>(up_to).next_back()?;
                let shared = prefix.iter().zip(key).take_while(|(one, other)| one == other).count();
                if shared == prefix.len() {
                    key = &key[..shared - 1];
                    return Some(limit);
                }
                key = &key[..shared];
            }
        })
    }

    /// Returns the part of the state hash that covers the limits. It is 0 if there are none.
    pub(crate) fn sum(&self) -> u64 {
        self.sum
    }

    /// Applies a valid change and returns the result. A limit without values is removed.
    pub(crate) fn change(&mut self, change: &Limit) -> Result<Limit, ApplyError> {
        let is_client = change.prefix.is_empty();
        let old = if is_client { self.clients.get(&change.client) } else { self.prefixes.get(&change.prefix) };
        let merged = |value: fn(&Limit) -> i64| match value(change) {
            0 => old.map_or(0, value),
            value => value.max(0),
        };
        // The copy does not keep the log entry in memory.
        let prefix = Bytes::copy_from_slice(&change.prefix);
        let empty = Limit { prefix, client: change.client.clone(), ..Limit::default() };
        let new = Limit {
            bytes: merged(|it| it.bytes),
            keys: merged(|it| it.keys),
            writes_per_second: merged(|it| it.writes_per_second),
            reads_per_second: merged(|it| it.reads_per_second),
            watches: merged(|it| it.watches),
            has_allowance: merged(|it| it.bytes) > 0
                && (change.has_allowance || old.is_some_and(|it| it.has_allowance)),
            ..empty.clone()
        };
        match old {
            None if new == empty => return Err(ApplyError::LimitNotFound),
            None if self.prefixes.len() + self.clients.len() >= LIMITS_MAX => return Err(ApplyError::TooManyLimits),
            _ => {}
        }
        let hash =
            |limit: &Limit| if *limit == empty { 0 } else { fingerprint(Kind::Limit, &[], &limit.encode_to_vec()) };
        self.sum = self.sum.wrapping_sub(old.map_or(0, hash)).wrapping_add(hash(&new));
        match (is_client, new == empty) {
            (true, true) => self.clients.remove(&new.client),
            (true, false) => self.clients.insert(new.client.clone(), new.clone()),
            (false, true) => self.prefixes.remove(&new.prefix),
            (false, false) => self.prefixes.insert(new.prefix.clone(), new.clone()),
        };
        Ok(new)
    }
}
