//! Tracks the writes to every key, and generates requests whose responses are verified against them.

use std::cell::RefCell;
use std::iter::StepBy;
use std::ops::Range;
use std::rc::Rc;
use std::sync::LazyLock;

use crate::load::requests::{KeyNames, Requests};
use crate::load::wire;
use crate::rng::Rng;

pub(crate) const VALUE_BYTES: usize = 1024;
/// The keys in one page of a scan.
const PAGE: u64 = 500;
/// Limits the search for a random key that has no write in flight.
const TRIES: usize = 1_000;

const NAMES: KeyNames = KeyNames::SIXTEEN;

/// Random bytes from which values are cut, because generating large ones would slow down the load.
static NOISE: LazyLock<Vec<u8>> = LazyLock::new(|| {
    let mut rng = Rng::new(1);
    (0..1 << 20).flat_map(|_| rng.next_u64().to_le_bytes()).collect()
});

/// The last acknowledged and the last sent write of each key. A key has at most one write in flight.
#[derive(Debug)]
pub(crate) struct Model {
    acknowledged: Vec<u32>,
    sent: Vec<u32>,
    value_bytes: usize,
}

pub(crate) type SharedModel = Rc<RefCell<Model>>;

impl Model {
    pub(crate) fn shared(keys: u64) -> SharedModel {
        Model::with_values(keys, VALUE_BYTES)
    }

    pub(crate) fn with_values(keys: u64, value_bytes: usize) -> SharedModel {
        Rc::new(RefCell::new(Model { acknowledged: vec![0; keys as usize], sent: vec![0; keys as usize], value_bytes }))
    }

    fn is_idle(&self, key: u64) -> bool {
        self.acknowledged[key as usize] == self.sent[key as usize]
    }

    fn send(&mut self, key: u64) -> u32 {
        self.sent[key as usize] += 1;
        self.sent[key as usize]
    }

    /// Verifies a value that was read with no writes in flight. That write then counts as acknowledged.
    fn settle(&mut self, key: u64, value: &[u8]) -> Result<(), String> {
        let write = check_value(key, value, self.value_bytes)?;
        let n = key as usize;
        if write != self.acknowledged[n] && write != self.sent[n] {
            let (acknowledged, sent) = (self.acknowledged[n], self.sent[n]);
            return Err(format!("key {key} has write {write}; {acknowledged} was acknowledged, {sent} was sent"));
        }
        (self.acknowledged[n], self.sent[n]) = (write, write);
        Ok(())
    }
}

/// Returns the value of a key's nth write.
fn value(key: u64, write: u32, len: usize) -> Vec<u8> {
    let start = Rng::new(key << 24 ^ u64::from(write)).below((NOISE.len() - len) as u64) as usize;
    [&key.to_le_bytes(), &u64::from(write).to_le_bytes(), &NOISE[start + 16..start + len]].concat()
}

/// Verifies a value and returns its write number.
fn check_value(key: u64, bytes: &[u8], len: usize) -> Result<u32, String> {
    let write = bytes.get(8..16).and_then(|bytes| bytes.first_chunk()).map_or(0, |bytes| u64::from_le_bytes(*bytes));
    let write = u32::try_from(write).unwrap_or(u32::MAX);
    if value(key, write, len) == bytes {
        Ok(write)
    } else {
        Err(format!("key {key} has a value that was never written"))
    }
}

/// Writes keys and records the writes in the model.
#[derive(Debug)]
pub(crate) struct Writes {
    model: SharedModel,
    keys: Keys,
    in_flight: Vec<(u64, u32)>,
}

/// Selects the keys to write.
#[derive(Debug)]
pub(crate) enum Keys {
    /// Each of these keys once, in order.
    Each(StepBy<Range<u64>>),
    /// Random keys below this number, forever.
    Random(u64, Rng),
}

impl Writes {
    pub(crate) fn new(model: &SharedModel, keys: Keys, in_flight: usize) -> Writes {
        Writes { model: Rc::clone(model), keys, in_flight: vec![(0, 0); in_flight] }
    }
}

impl Requests for Writes {
    fn next(&mut self, slot: usize, body: &mut Vec<u8>) -> Option<&'static str> {
        let mut model = self.model.borrow_mut();
        let key = match &mut self.keys {
            Keys::Each(keys) => keys.next()?,
            Keys::Random(keys, rng) => {
                let mut tries = std::iter::repeat_with(|| rng.below(*keys)).take(TRIES);
                tries.find(|key| model.is_idle(*key)).expect("far more keys than requests in flight")
            }
        };
        let write = model.send(key);
        self.in_flight[slot] = (key, write);
        wire::put(body, &NAMES.name(key), &value(key, write, model.value_bytes));
        Some(wire::PUT)
    }

    fn on_response(&mut self, slot: usize, _bytes: usize, _message: &[u8]) -> Result<(), String> {
        let (key, write) = self.in_flight[slot];
        self.model.borrow_mut().acknowledged[key as usize] = write;
        Ok(())
    }

    fn largest(&self) -> usize {
        self.model.borrow().value_bytes + 64
    }
}

/// Reads and verifies random keys, which must all exist.
#[derive(Debug)]
pub(crate) struct RandomReads {
    keys: u64,
    rng: Rng,
    in_flight: Vec<u64>,
}

impl RandomReads {
    pub(crate) fn new(keys: u64, in_flight: usize) -> RandomReads {
        RandomReads { keys, rng: Rng::new(keys), in_flight: vec![0; in_flight] }
    }
}

impl Requests for RandomReads {
    fn next(&mut self, slot: usize, body: &mut Vec<u8>) -> Option<&'static str> {
        let key = self.rng.below(self.keys);
        self.in_flight[slot] = key;
        wire::range(body, &NAMES.name(key), b"", 0);
        Some(wire::RANGE)
    }

    fn on_response(&mut self, slot: usize, _bytes: usize, message: &[u8]) -> Result<(), String> {
        let kv = wire::message(message, 2).ok_or_else(|| format!("key {} is missing", self.in_flight[slot]))?;
        check_value(self.in_flight[slot], wire::message(kv, 5).unwrap_or_default(), VALUE_BYTES).map(drop)
    }

    fn needs_responses(&self) -> bool {
        true
    }

    fn largest(&self) -> usize {
        64
    }
}

/// Reads all keys page by page, and verifies them against the model. No writes may run meanwhile.
#[derive(Debug)]
pub(crate) struct Scan {
    model: SharedModel,
    pages: StepBy<Range<u64>>,
    keys: u64,
    in_flight: Vec<u64>,
}

impl Scan {
    pub(crate) fn new(model: &SharedModel, keys: u64, in_flight: usize) -> Scan {
        let pages = (0..keys).step_by(PAGE as usize);
        Scan { model: Rc::clone(model), pages, keys, in_flight: vec![0; in_flight] }
    }
}

impl Requests for Scan {
    fn next(&mut self, slot: usize, body: &mut Vec<u8>) -> Option<&'static str> {
        let first = self.pages.next()?;
        self.in_flight[slot] = first;
        wire::range(body, &NAMES.name(first), &NAMES.name((first + PAGE).min(self.keys)), 0);
        Some(wire::RANGE)
    }

    fn on_response(&mut self, slot: usize, _bytes: usize, message: &[u8]) -> Result<(), String> {
        let first = self.in_flight[slot];
        let past = (first + PAGE).min(self.keys);
        let mut expected = first..past;
        let mut model = self.model.borrow_mut();
        for kv in wire::Fields(message).filter(|field| field.number == 2) {
            let key = expected.next().ok_or_else(|| format!("more keys than {first}..{past}"))?;
            if wire::message(kv.bytes, 1) != Some(&NAMES.name(key)) {
                return Err(format!("key {key} is missing or out of order"));
            }
            model.settle(key, wire::message(kv.bytes, 5).unwrap_or_default())?;
        }
        match expected.next() {
            None => Ok(()),
            Some(key) => Err(format!("key {key} is missing")),
        }
    }

    fn needs_responses(&self) -> bool {
        true
    }

    fn largest(&self) -> usize {
        64
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_belongs_to_one_key_and_write() {
        let bytes = value(7, 3, VALUE_BYTES);
        assert_eq!(bytes.len(), VALUE_BYTES);
        assert_eq!(check_value(7, &bytes, VALUE_BYTES), Ok(3));
        assert!(check_value(8, &bytes, VALUE_BYTES).is_err());
        let mut damaged = bytes;
        damaged[1000] ^= 1;
        assert!(check_value(7, &damaged, VALUE_BYTES).is_err());
        assert!(check_value(7, b"", VALUE_BYTES).is_err());
    }

    #[test]
    fn a_scan_detects_lost_and_missing_writes() {
        let model = Model::shared(2);
        for key in [0, 0, 1] {
            let write = model.borrow_mut().send(key);
            model.borrow_mut().acknowledged[key as usize] = write;
        }
        let response = |values: &[(u64, u32)]| {
            let mut message = Vec::new();
            for &(key, write) in values {
                let mut kv = Vec::new();
                wire::bytes(&mut kv, 1, &NAMES.name(key));
                wire::bytes(&mut kv, 5, &value(key, write, VALUE_BYTES));
                wire::bytes(&mut message, 2, &kv);
            }
            message
        };
        let mut scan = Scan::new(&model, 2, 1);
        let mut verify = |values: &[(u64, u32)]| {
            let message = response(values);
            scan.on_response(0, message.len(), &message)
        };
        assert_eq!(verify(&[(0, 2), (1, 1)]), Ok(()));
        assert!(verify(&[(0, 1), (1, 1)]).unwrap_err().contains("2 was acknowledged"));
        assert!(verify(&[(0, 2)]).unwrap_err().contains("key 1 is missing"));
        assert!(verify(&[(1, 1)]).unwrap_err().contains("out of order"));
        let sent = model.borrow_mut().send(1);
        assert_eq!(verify(&[(0, 2), (1, sent)]), Ok(()), "a write of unknown outcome may be present");
        assert!(verify(&[(0, 2), (1, 1)]).is_err(), "a write that was read must not disappear");
    }
}
