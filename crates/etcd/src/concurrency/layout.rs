//! Distinguishes a recipe's keys from those of recipes with nested names.
//!
//! The recipe `/mail` stores its keys under `/mail/`, which also contains the keys of `/mail/dead`.

use ::bytes::Bytes;

use crate::{Client, Error, Get, GetResponse, IntoBytes};

/// The factor by which a read's limit grows while it finds only other recipes' keys.
pub(super) const LIMIT_GROWTH: i64 = 32;

/// Returns the key prefix of the recipe `name`.
pub(super) fn directory(name: impl IntoBytes) -> Bytes {
    [&name.into_bytes()[..], b"/"].concat().into()
}

/// The form of a recipe's keys after its prefix.
#[derive(Copy, Clone, Debug)]
pub(super) enum Layout {
    /// `ID`.
    Flat,
    /// `ID`, `read/TIMESTAMP` or `write/TIMESTAMP`, so a mutex also waits for a reader-writer lock of the same name.
    Lock,
    /// `TIMESTAMP`.
    Writers,
    /// `PRIORITY/SEQUENCE`.
    Prioritized,
}

impl Layout {
    /// Returns `true` if `key` belongs to the recipe at `prefix`.
    pub(super) fn owns(self, prefix: &[u8], key: &[u8]) -> bool {
        let Some(rest) = key.strip_prefix(prefix) else { return false };
        let is_number = |part: &[u8], len| part.len() == len && part.iter().all(u8::is_ascii_digit);
        let mut parts = rest.split(|&byte| byte == b'/');
        match (self, parts.next(), parts.next(), parts.next()) {
            (Layout::Flat | Layout::Lock, _, None, _) => true,
            (Layout::Lock, Some(b"read" | b"write"), Some(id), None) => !is_lease_id(id),
            (Layout::Writers, Some(id), None, _) => !is_lease_id(id),
            (Layout::Prioritized, Some(priority), Some(id), None) => is_number(priority, 5) && is_number(id, 16),
            _ => false,
        }
    }

    /// Returns the first result of `get` that belongs to the recipe at `prefix`.
    pub(super) async fn first(self, client: &Client, prefix: &[u8], get: Get) -> Result<GetResponse, Error> {
        let mut limit = 1;
        loop {
            let mut found = client.execute(get.clone().limit(limit)).await?;
            found.kvs = found.kvs.into_iter().filter(|kv| self.owns(prefix, &kv.key)).take(1).collect();
            if !found.kvs.is_empty() || !found.more {
                return Ok(found);
            }
            limit = limit.saturating_mul(LIMIT_GROWTH);
        }
    }
}

/// Returns `true` if `key` waits in the lock or election at `prefix`, and not in one with a nested name.
#[doc(hidden)]
pub fn is_waiter(prefix: &[u8], key: &[u8]) -> bool {
    Layout::Lock.owns(prefix, key)
}

/// Returns `true` for the ID in a mutex's key. The timestamps in a reader-writer lock's keys are longer.
fn is_lease_id(id: &[u8]) -> bool {
    id.len() <= 16 && id.iter().all(u8::is_ascii_hexdigit)
}

/// Reads the leader of the election at `prefix`.
pub(super) async fn leader(client: &Client, prefix: &Bytes) -> Result<GetResponse, Error> {
    Layout::Lock.first(client, prefix, Get::new(prefix).first_created()).await
}
