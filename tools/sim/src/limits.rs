//! Changes the limits on prefixes during a run, and checks their usage against a recount.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use cetera_check::keys::{self, prefix_end};
use cetera_mvcc::View;
use cetera_node::Published;
use cetera_proto::ceterapb::Limit;
use cetera_proto::etcdserverpb::{FeatureLevelSetRequest, InternalRaftRequest};
use cetera_proto::wire::raft_request;
use cetera_state::auth::system_header;
use cetera_state::usage_limits::{ALLOWANCE_BYTES_MAX, CLEAR, UsageLimits};
use cetera_state::version::{ALLOWANCE_FEATURE_LEVEL, LIMITS_FEATURE_LEVEL};
use prost::Message as _;

use crate::rng::SimRng;

/// The first contains the others.
const PREFIXES: [&[u8]; 4] = [b"/", keys::KV, b"/kv/a", keys::LEASED];
/// A value that no run reaches.
const LOOSE: i64 = 1 << 40;
/// Longer revision and version numbers may take a key this far past a limit.
const INCIDENTAL_BYTES: u64 = 4;

/// Returns the next entry to propose. During the faults, limits are near the usage. Afterward, they must not block the
/// clients' last writes, but remain for the final restarts and restores.
fn next_change(published: &Published, id: u64, is_tight: bool, rng: &mut SimRng) -> Option<Bytes> {
    let mut request = InternalRaftRequest { header: Some(system_header(id)), ..Default::default() };
    if published.migrating {
        return None;
    }
    if published.feature_level < LIMITS_FEATURE_LEVEL {
        request.feature_level_set = Some(FeatureLevelSetRequest { level: LIMITS_FEATURE_LEVEL });
        return is_tight.then(|| request.encode_to_vec().into());
    }
    // Runs start with the older rule, and switch once several limits exist.
    let has_allowance = published.feature_level >= ALLOWANCE_FEATURE_LEVEL;
    if is_tight && !has_allowance && published.usage_limits.iter().count() >= PREFIXES.len() - 1 {
        request.feature_level_set = Some(FeatureLevelSetRequest { level: ALLOWANCE_FEATURE_LEVEL });
        return Some(request.encode_to_vec().into());
    }
    let change = if is_tight {
        let prefix = rng.pick(&PREFIXES);
        let (keys, bytes) = recount(&published.view, prefix);
        // The other clients' prefixes stay open.
        let mut value = |used: u64| match rng.below(4) {
            _ if prefix == PREFIXES[0] => LOOSE,
            0 => CLEAR,
            _ => rng.within(used / 2 + 1, used * 3 / 2 + 2) as i64,
        };
        Limit { prefix: prefix.into(), keys: value(keys), bytes: value(bytes), has_allowance, ..Limit::default() }
    } else {
        let tight = published.usage_limits.iter().find(|limit| (limit.keys, limit.bytes) != (LOOSE, LOOSE))?;
        Limit { keys: LOOSE, bytes: LOOSE, ..tight.clone() }
    };
    Some(with_limit(&request, &change))
}

/// Returns the next entry toward one limit that refuses nothing, but that every write, restart and restore handles.
fn next_loose(published: &Published, id: u64) -> Option<Bytes> {
    let mut request = InternalRaftRequest { header: Some(system_header(id)), ..Default::default() };
    if published.migrating || !published.usage_limits.is_empty() {
        return None;
    }
    if published.feature_level < LIMITS_FEATURE_LEVEL {
        request.feature_level_set = Some(FeatureLevelSetRequest { level: LIMITS_FEATURE_LEVEL });
        return Some(request.encode_to_vec().into());
    }
    let (key, _) = published.view.live(b"\0", b"\0").next()?;
    let prefix = Bytes::copy_from_slice(&key.to_vec()[..1]);
    Some(with_limit(&request, &Limit { prefix, keys: LOOSE, bytes: LOOSE, ..Limit::default() }))
}

fn with_limit(request: &InternalRaftRequest, change: &Limit) -> Bytes {
    let mut entry = request.encode_to_vec();
    prost::encoding::message::encode(raft_request::LIMIT_SET, change, &mut entry);
    entry.into()
}

/// Returns the keys and bytes under a prefix, by visiting each key.
fn recount(view: &View, prefix: &[u8]) -> (u64, u64) {
    let end = prefix_end(prefix);
    view.live(prefix, &end).fold((0, 0), |(keys, bytes), (_, live)| (keys + 1, bytes + u64::from(live.location.len)))
}

/// Returns the keys and bytes of each limited prefix, unless they differ from what limits are enforced against.
pub(crate) fn usage(view: &View, limits: &UsageLimits) -> Result<Vec<(u64, u64)>, String> {
    let usage = |limit: &Limit| {
        let (totals, counted) = (view.totals_of_prefix(&limit.prefix), recount(view, &limit.prefix));
        let is_equal = (totals.keys, totals.bytes) == counted;
        is_equal.then_some(counted).ok_or_else(|| format!("limits: {limit:?} uses {totals:?}, but has {counted:?}"))
    };
    limits.iter().map(usage).collect()
}

/// The limits, and the usage of each.
type Seen = (Arc<UsageLimits>, Vec<(u64, u64)>);

#[derive(Debug)]
pub(crate) struct Ledger {
    /// What each member last published.
    seen: BTreeMap<usize, Seen>,
    /// Whether limits may refuse writes. A script needs its writes to succeed.
    may_refuse: bool,
}

impl Ledger {
    pub(crate) fn new(may_refuse: bool) -> Self {
        Self { seen: BTreeMap::new(), may_refuse }
    }

    pub(crate) fn next_entry(&self, published: &Published, id: u64, is_tight: bool, rng: &mut SimRng) -> Option<Bytes> {
        if self.may_refuse { next_change(published, id, is_tight, rng) } else { next_loose(published, id) }
    }

    /// Also checks that no prefix has grown past a limit that has not changed.
    pub(crate) fn check(&mut self, member: usize, published: &Published) -> Result<(), String> {
        let limits = &published.usage_limits;
        let now = usage(&published.view, limits)?;
        let earlier = self.seen.insert(member, (Arc::clone(limits), now.clone()));
        let Some((_, before)) = earlier.filter(|(earlier, _)| Arc::ptr_eq(earlier, limits)) else { return Ok(()) };
        for (limit, (before, now)) in limits.iter().zip(before.into_iter().zip(now)) {
            let exceeds = |limit: i64, before: u64, now: u64| limit > 0 && now > before.max(limit as u64);
            let slack = INCIDENTAL_BYTES + if limit.has_allowance { ALLOWANCE_BYTES_MAX as u64 } else { 0 };
            if exceeds(limit.keys, before.0, now.0)
                || exceeds(limit.bytes, before.1, now.1.saturating_sub(slack * now.0))
            {
                return Err(format!("limits: member {member} went from {before:?} to {now:?} despite {limit:?}"));
            }
        }
        Ok(())
    }
}
