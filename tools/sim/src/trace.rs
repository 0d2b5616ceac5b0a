//! Records the events of a run as a hash, and optionally as text.
//!
//! The hash covers the time, kind, endpoints and content of every delivery, so equal hashes mean identical runs.

/// The kinds of hashed events. Their numbers are part of the hash.
#[derive(Copy, Clone, Debug, Eq, PartialEq)]
#[repr(u8)]
pub(crate) enum Kind {
    /// A step of a node.
    Step = 1,
    /// A delivered peer message.
    Peer,
    /// A lost peer message.
    Lost,
    /// A sync of the write-ahead log.
    Sync,
    Job,
    /// A packet from a client.
    Up,
    /// A packet from a member.
    Down,
    ClientEvent,
    /// A fault begins or ends.
    Fault,
    /// A process starts or exits.
    Process,
    /// A node publishes its state.
    Publish,
    /// A member notices a lost peer connection.
    PeerGone,
    /// A frame of a snapshot transfer.
    Frame,
    /// A step of an archiver.
    Backup,
}

const MULTIPLY: u64 = 0x9e37_79b9_7f4a_7c15;

#[derive(Debug)]
pub(crate) struct Trace {
    hash: u64,
    events: u64,
    text: Option<Vec<String>>,
}

impl Trace {
    /// With `text`, also records a readable trace.
    pub(crate) fn new(text: bool) -> Self {
        Self { hash: 0xcbf2_9ce4_8422_2325, events: 0, text: text.then(Vec::new) }
    }

    /// Adds an event to the hash.
    pub(crate) fn note(&mut self, at_us: u64, kind: Kind, from: u64, to: u64, content: u64) {
        self.events += 1;
        for number in [at_us, kind as u64, from, to, content] {
            self.hash = fold(self.hash ^ number, MULTIPLY).wrapping_add(number);
        }
    }

    pub(crate) fn is_readable(&self) -> bool {
        self.text.is_some()
    }

    /// Adds a line to the readable trace, without affecting the hash.
    pub(crate) fn say(&mut self, at_us: u64, who: &str, what: impl FnOnce() -> String) {
        if let Some(text) = &mut self.text {
            let (seconds, micros) = (at_us / 1_000_000, at_us % 1_000_000);
            text.push(format!("{seconds:>4}.{micros:06} {who:<10} {}", what()));
        }
    }

    pub(crate) fn hash(&self) -> u64 {
        self.hash
    }

    pub(crate) fn events(&self) -> u64 {
        self.events
    }

    pub(crate) fn into_text(self) -> Vec<String> {
        self.text.unwrap_or_default()
    }
}

/// Returns a 64-bit hash.
pub(crate) fn digest(bytes: &[u8]) -> u64 {
    let mut hash = bytes.len() as u64 ^ MULTIPLY;
    let (chunks, rest) = bytes.as_chunks();
    for chunk in chunks {
        let number = u64::from_le_bytes(*chunk);
        hash = fold(hash ^ number, MULTIPLY).wrapping_add(number);
    }
    let mut tail = [0; 8];
    tail[..rest.len()].copy_from_slice(rest);
    fold(hash ^ u64::from_le_bytes(tail), MULTIPLY)
}

fn fold(a: u64, b: u64) -> u64 {
    let product = u128::from(a) * u128::from(b);
    product as u64 ^ (product >> 64) as u64
}
