//! Generates the requests of the common loads.

use std::time::Instant;

use super::wire;
use crate::rng::Rng;

/// A source of requests. Each request in flight occupies a slot, numbered from 0.
pub trait Requests {
    /// Encodes a slot's next request and returns its path, or `None` if there are no more requests.
    fn next(&mut self, slot: usize, body: &mut Vec<u8>) -> Option<&'static str>;

    /// Reports the time from which the latency of a slot's new request is measured.
    fn on_start(&mut self, _slot: usize, _at: Instant) {}

    /// Handles a response of `bytes` bytes. `message` is empty unless [`Requests::needs_responses`] returns true.
    ///
    /// # Errors
    /// If the response is wrong.
    fn on_response(&mut self, _slot: usize, _bytes: usize, _message: &[u8]) -> Result<(), String> {
        Ok(())
    }

    /// Reports that the server rejected a slot's request. Returns true if it will be retried and is not an error.
    fn retries(&mut self, _slot: usize) -> bool {
        false
    }

    /// Returns whether responses must be buffered for [`Requests::on_response`].
    fn needs_responses(&self) -> bool {
        false
    }

    /// Returns the auth token to send.
    fn token(&self) -> Option<String> {
        None
    }

    /// Returns an upper bound on the size of a request.
    fn largest(&self) -> usize;
}

/// Generates numbered keys of a fixed length.
#[derive(Copy, Clone, Debug)]
pub struct KeyNames {
    pub prefix: &'static str,
    /// The length in bytes, including the prefix.
    pub len: usize,
}

impl KeyNames {
    /// Keys of 16 bytes.
    pub const SIXTEEN: KeyNames = KeyNames { prefix: "k/", len: 16 };

    /// Returns the key with this number.
    pub fn name(&self, number: u64) -> Vec<u8> {
        format!("{}{number:0width$}", self.prefix, width = self.len - self.prefix.len()).into_bytes()
    }

    /// Returns the end of the range that contains all the keys.
    pub fn end(&self) -> Vec<u8> {
        let mut end = self.prefix.as_bytes().to_vec();
        *end.last_mut().expect("a prefix is not empty") += 1;
        end
    }
}

/// The order in which keys are used.
#[derive(Clone, Debug)]
pub enum Order {
    /// Random keys below `keys`, forever.
    Random { keys: u64, rng: Rng },
    /// Each listed key once.
    Once(std::vec::IntoIter<u32>),
    /// Each key of a range once.
    Ascending(std::ops::Range<u64>),
}

impl Order {
    /// Uses random keys below `keys`, forever.
    pub fn random(keys: u64, seed: u64) -> Order {
        Order::Random { keys, rng: Rng::new(seed) }
    }

    /// Uses each key once, in random order.
    pub fn shuffled(keys: u32, seed: u64) -> Order {
        let mut list: Vec<u32> = (0..keys).collect();
        Rng::new(seed).shuffle(&mut list);
        Order::Once(list.into_iter())
    }

    fn next(&mut self) -> Option<u64> {
        match self {
            Order::Random { keys, rng } => Some(rng.within(0, *keys)),
            Order::Once(list) => list.next().map(u64::from),
            Order::Ascending(range) => range.next(),
        }
    }
}

/// Puts keys in a given order.
#[derive(Clone, Debug)]
pub struct Puts {
    names: KeyNames,
    order: Order,
    value: Vec<u8>,
    token: Option<String>,
}

impl Puts {
    /// Uses values of `len` bytes.
    pub fn new(order: Order, len: usize) -> Puts {
        Puts { names: KeyNames::SIXTEEN, order, value: vec![b'v'; len], token: None }
    }

    /// Uses these key names.
    pub fn named(self, names: KeyNames) -> Puts {
        Puts { names, ..self }
    }

    /// Sends this auth token with every put.
    pub fn as_user(self, token: String) -> Puts {
        Puts { token: Some(token), ..self }
    }
}

impl Requests for Puts {
    fn next(&mut self, _slot: usize, body: &mut Vec<u8>) -> Option<&'static str> {
        let key = self.order.next()?;
        wire::put(body, &self.names.name(key), &self.value);
        Some(wire::PUT)
    }

    fn token(&self) -> Option<String> {
        self.token.clone()
    }

    fn largest(&self) -> usize {
        self.value.len() + self.names.len + 48
    }
}

/// Reads single keys linearizably. They must exist.
#[derive(Clone, Debug)]
pub struct Gets {
    names: KeyNames,
    order: Order,
    value_len: usize,
}

impl Gets {
    /// Expects values of `value_len` bytes.
    pub fn new(order: Order, value_len: usize) -> Gets {
        Gets { names: KeyNames::SIXTEEN, order, value_len }
    }

    /// Uses these key names.
    pub fn named(self, names: KeyNames) -> Gets {
        Gets { names, ..self }
    }
}

impl Requests for Gets {
    fn next(&mut self, _slot: usize, body: &mut Vec<u8>) -> Option<&'static str> {
        let key = self.order.next()?;
        wire::range(body, &self.names.name(key), b"", 0);
        Some(wire::RANGE)
    }

    fn on_response(&mut self, _slot: usize, bytes: usize, _message: &[u8]) -> Result<(), String> {
        if bytes > self.value_len { Ok(()) } else { Err(format!("a get returned only {bytes} bytes")) }
    }

    fn largest(&self) -> usize {
        64
    }
}

/// Reads the first `limit` keys, and expects values of `value_len` bytes.
#[derive(Clone, Debug)]
pub struct Ranges {
    pub limit: i64,
    pub value_len: usize,
}

impl Requests for Ranges {
    fn next(&mut self, _slot: usize, body: &mut Vec<u8>) -> Option<&'static str> {
        let names = KeyNames::SIXTEEN;
        wire::range(body, names.prefix.as_bytes(), &names.end(), self.limit);
        Some(wire::RANGE)
    }

    fn on_response(&mut self, _slot: usize, bytes: usize, _message: &[u8]) -> Result<(), String> {
        let least = self.limit as usize * self.value_len;
        if bytes > least { Ok(()) } else { Err(format!("a range of {} keys returned only {bytes} bytes", self.limit)) }
    }

    fn largest(&self) -> usize {
        64
    }
}

/// Updates one key per slot with the compare-and-swap transaction that Kubernetes uses.
#[derive(Clone, Debug)]
pub struct Swaps {
    /// The `mod_revision` of each slot's key.
    revisions: Vec<i64>,
    keys: u64,
    value: Vec<u8>,
}

impl Swaps {
    /// Spreads the slots evenly over `keys` keys.
    pub fn new(slots: usize, keys: u64, value_len: usize) -> Swaps {
        Swaps { revisions: vec![0; slots], keys, value: vec![b'v'; value_len] }
    }

    fn key(&self, slot: usize) -> Vec<u8> {
        KeyNames::SIXTEEN.name(slot as u64 * self.keys / self.revisions.len() as u64)
    }
}

impl Requests for Swaps {
    fn next(&mut self, slot: usize, body: &mut Vec<u8>) -> Option<&'static str> {
        wire::compare_and_put(body, &self.key(slot), self.revisions[slot], &self.value);
        Some(wire::TXN)
    }

    fn on_response(&mut self, slot: usize, _bytes: usize, message: &[u8]) -> Result<(), String> {
        if wire::integer(message, 2) != 0 {
            self.revisions[slot] = wire::header_revision(message);
            return Ok(());
        }
        // A slot's first compare fails, and returns the key's revision.
        if self.revisions[slot] != 0 {
            return Err("an uncontended compare failed".to_owned());
        }
        self.revisions[slot] = wire::conflicting_revision(message);
        Ok(())
    }

    fn needs_responses(&self) -> bool {
        true
    }

    fn largest(&self) -> usize {
        self.value.len() + 128
    }
}

/// Grants leases 1, 2, 3 and so on.
#[derive(Clone, Debug)]
pub struct Grants {
    ids: std::ops::RangeInclusive<i64>,
    ttl: i64,
}

impl Grants {
    /// Grants `count` leases of `ttl` seconds.
    pub fn new(count: i64, ttl: i64) -> Grants {
        Grants { ids: 1..=count, ttl }
    }
}

impl Requests for Grants {
    fn next(&mut self, _slot: usize, body: &mut Vec<u8>) -> Option<&'static str> {
        let id = self.ids.next()?;
        wire::number(body, 1, self.ttl);
        wire::number(body, 2, id);
        Some(wire::LEASE_GRANT)
    }

    fn largest(&self) -> usize {
        32
    }
}
