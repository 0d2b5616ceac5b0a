//! Measures what each client and key prefix uses, for `cetera top`, and enforces the limits on clients.
//!
//! Each frontend thread has a [`Meter`], which follows its RPCs and adds them to the member's [`Usage`] in batches.
//!
//! Invariant: a count is never too high. One that may be too low is marked as an estimate.

mod client;
mod counters;
mod meter;
mod prefixes;
mod rates;
mod recent;
mod rejections;
mod report;
mod shares;
mod split;
#[cfg(test)]
mod tests;
mod watches;

use std::sync::{Mutex, MutexGuard, PoisonError};

use cetera_formats::{Size, printable, quote};
use cetera_node::published::Published;
use cetera_proto::cause::{LIMIT_EXCEEDED, PER_SECOND};
use cetera_proto::ceterapb::{Limit, LimitUsage, TopResponse};
use cetera_state::usage_limits::id_of;

pub(crate) use self::meter::Meter;
use self::rates::Rates;
pub(crate) use self::rates::{Access, Cost};
use self::recent::Recent;
pub use self::rejections::{LimitKind, Rejections};
pub use self::report::merge;
pub(crate) use self::report::normalized;
use self::shares::Shares;
pub(crate) use self::shares::{Knowledge, Verdict};
pub use self::shares::{PeerWatches, WatchReport};
use self::watches::Watches;
use crate::status::{Code, other};
use crate::transport::Status;

/// The usage of one member, which its frontend threads share.
#[derive(Default)]
pub struct Usage {
    recent: Mutex<Recent>,
    watches: Mutex<Watches>,
    rates: Mutex<Rates>,
    /// Locked before `watches` and `rates`.
    shares: Mutex<Shares>,
    /// The limits of `cetera limit` that have rejected requests.
    pub rejected: Rejections,
}

/// The quantity that a limit bounds.
#[derive(Copy, Clone, Debug, Eq, PartialEq)]
pub(crate) enum Resource {
    Bytes,
    Keys,
    Writes,
    Reads,
    Watches,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Usage {
    /// Describes this member's last `seconds`, for [`merge`]. `now_ms` is on the services' clock.
    pub fn report(&self, published: &Published, seconds: i64, now_ms: u64) -> TopResponse {
        let period = lock(&self.recent).period(seconds.max(0) as u64 * 1_000, now_ms);
        let watches = lock(&self.watches).summary();
        TopResponse { limits: self.limits(published, now_ms), ..report::of_member(&period, &watches) }
    }

    /// Returns each limit with its usage on this member.
    pub fn limits(&self, published: &Published, now_ms: u64) -> Vec<LimitUsage> {
        let usage = |limit: &Limit| {
            let rates = lock(&self.rates).usage(limit, now_ms);
            let usage = LimitUsage { limit: Some(limit.clone()), id: format!("{:016x}", id_of(limit)), ..rates };
            if limit.prefix.is_empty() {
                return LimitUsage { watches: lock(&self.watches).of_name(&limit.client), ..usage };
            }
            let totals = published.view.totals_of_prefix(&limit.prefix);
            LimitUsage { bytes: totals.bytes as i64, keys: totals.keys as i64, ..usage }
        };
        published.usage_limits.iter().map(usage).collect()
    }

    /// Counts a rejection, and returns its error.
    pub(crate) fn reject(&self, published: &Published, limit: &Limit, resource: Resource) -> Status {
        lock(&self.rates).count_rejection(&published.usage_limits, limit);
        self.rejected.note(match resource {
            Resource::Bytes => LimitKind::Bytes,
            Resource::Keys => LimitKind::Keys,
            Resource::Writes => LimitKind::Writes,
            Resource::Reads => LimitKind::Reads,
            Resource::Watches => LimitKind::Watches,
        });
        let subject = match limit.prefix.is_empty() {
            true => format!("client {}", quote(limit.client.as_bytes())),
            false => format!("prefix {}", printable(&limit.prefix)),
        };
        let amount = match resource {
            Resource::Bytes => format!("{} ({} bytes)", Size(limit.bytes as usize), limit.bytes),
            Resource::Keys => format!("{} keys", limit.keys),
            Resource::Writes => format!("{} writes{PER_SECOND}", limit.writes_per_second),
            Resource::Reads => format!("{} reads{PER_SECOND}", limit.reads_per_second),
            Resource::Watches => format!("{} watches", limit.watches),
        };
        other(Code::ResourceExhausted, format!("{LIMIT_EXCEEDED}: {subject} is limited to {amount}"))
    }

    /// Returns the error of a write that apply rejected for the limit with this ID.
    pub(crate) fn reject_applied(&self, published: &Published, id: u64, is_keys: bool) -> Status {
        match published.usage_limits.iter().find(|limit| id_of(limit) == id) {
            Some(limit) => self.reject(published, limit, if is_keys { Resource::Keys } else { Resource::Bytes }),
            None => other(Code::ResourceExhausted, format!("{LIMIT_EXCEEDED}: the limit has since been removed")),
        }
    }
}
