//! Enforces the limits on watches, and lets members take over the share of one that is absent.
//!
//! Each member's share is the limit. While a member is absent, the others accept resumed watches beyond their shares,
//! as long as the total stays within the limit times the members. Those watches stay where they are, so until they end,
//! every member must check the total before it accepts a watch.
//!
//! A member learns the total from a *survey*: it claims room for some watches, and then asks what the others have and
//! claim. Of two concurrent surveys, at least one therefore sees the other's claim. A survey that finds every member
//! within its share *settles* the limit. No more are then needed until a member reconnects or asks to exceed its share.

use std::collections::BTreeMap;
use std::sync::MutexGuard;

use cetera_node::event::Ticket;
use cetera_node::published::Published;
use cetera_proto::ceterapb::Limit;
use cetera_state::usage_limits::id_of;

use super::{Resource, Usage, lock};
use crate::client::Client;
use crate::transport::Status;

/// How long after a member's absence its watches may still be moving.
const TAKEOVER_MS: u64 = 10_000;
/// How long claimed room stays reserved. Another member may have to wait this long for it.
const CLAIM_MS: u64 = 500;
/// A survey claims this fraction of a share, so that a few of them cover any number of watches.
const CLAIMS_PER_SHARE: i64 = 4;

/// A member's response to a survey. Like the metrics, it identifies limits only by their IDs.
#[derive(Clone, PartialEq, prost::Message)]
pub struct WatchReport {
    #[prost(btree_map = "fixed64, uint32", tag = "1")]
    open: BTreeMap<u64, u32>,
    /// The open watches together with the room that is claimed.
    #[prost(btree_map = "fixed64, uint32", tag = "2")]
    claimed: BTreeMap<u64, u32>,
}

/// What a survey has learned about another member.
pub enum PeerWatches {
    Reported(WatchReport),
    /// It is connected, but did not respond.
    Silent,
    /// It is down, stopping or unable to serve watches.
    Absent,
}

/// What this member knows about the others when it decides on a watch.
#[derive(Copy, Clone, Eq, PartialEq)]
pub(crate) enum Knowledge {
    /// No survey has run since the request arrived.
    Old,
    Surveyed,
    /// There is no other member, or it cannot be asked. Only this member's share counts.
    Local,
}

pub(crate) enum Verdict<'a> {
    /// The guard keeps other threads from deciding until the watch has been counted.
    Accept(Option<MutexGuard<'a, Shares>>),
    Reject(Status),
    Survey,
}

#[derive(Default)]
pub(crate) struct Shares {
    /// By the ID and the value of the limit.
    limits: BTreeMap<(u64, i64), Share>,
    takeover_until_ms: u64,
    /// When another member last asked to exceed its share.
    disturbed_ms: u64,
    survey_began_ms: u64,
    is_leaving: bool,
    /// The streams that wait for the next survey, each at most once. `None` while no thread runs surveys.
    waiting: Option<Vec<Ticket>>,
}

#[derive(Default)]
struct Share {
    is_wanted: bool,
    /// The watches that the survey in progress claims, or 0.
    asked: i64,
    /// The watches that this member may have until `granted_until_ms`.
    granted: i64,
    granted_until_ms: u64,
    /// The total, less the other members' open watches.
    room: i64,
    /// When the survey that settled the limit began, or 0.
    settled_ms: u64,
}

impl Share {
    fn granted(&self, now_ms: u64) -> i64 {
        if now_ms < self.granted_until_ms { self.granted } else { 0 }
    }
}

fn watch_limits(published: &Published) -> impl Iterator<Item = ((u64, i64), &Limit)> {
    published.usage_limits.iter().filter(|limit| limit.watches > 0).map(|limit| ((id_of(limit), limit.watches), limit))
}

impl Usage {
    /// Decides whether a client may have another watch. `connected_ms` is when another member last connected.
    pub(crate) fn admit_watch(
        &self,
        published: &Published,
        (client, is_resumed): (&Client, bool),
        knowledge: Knowledge,
        (connected_ms, now_ms): (u64, u64),
    ) -> Verdict<'_> {
        let limits = client.names().filter_map(|name| published.usage_limits.of_client(name));
        let (mut guard, mut needs_survey) = (None, false);
        for limit in limits.filter(|limit| limit.watches > 0) {
            let shares = &mut **guard.get_or_insert_with(|| lock(&self.shares));
            let share = shares.limits.entry((id_of(limit), limit.watches)).or_default();
            let open = lock(&self.watches).of_name(&limit.client);
            let is_within = open < limit.watches;
            let is_settled = knowledge == Knowledge::Local || share.settled_ms > connected_ms.max(shares.disturbed_ms);
            let is_eligible = is_within || is_resumed && now_ms < shares.takeover_until_ms;
            if is_within && is_settled || is_eligible && open < share.granted(now_ms) {
                continue;
            }
            let may_find_room = match knowledge {
                Knowledge::Old => is_within || is_resumed,
                // Another member's claim is in the way, or other streams have used this member's.
                Knowledge::Surveyed => is_eligible && (open < share.room || share.granted_until_ms == 0),
                Knowledge::Local => false,
            };
            if !may_find_room {
                return Verdict::Reject(self.reject(published, limit, Resource::Watches));
            }
            (share.is_wanted, needs_survey) = (true, true);
        }
        if needs_survey { Verdict::Survey } else { Verdict::Accept(guard) }
    }

    /// Notes whether a member is absent now, and forgets the limits that have changed.
    pub(crate) fn tick_shares(&self, published: &Published, is_any_absent: bool, now_ms: u64) {
        let shares = &mut *lock(&self.shares);
        if is_any_absent {
            shares.takeover_until_ms = now_ms + TAKEOVER_MS;
        }
        shares.limits = watch_limits(published).filter_map(|(key, _)| shares.limits.remove_entry(&key)).collect();
    }

    /// Queues a stream for the next survey. Returns whether the caller must run surveys until none is waiting.
    pub fn await_survey(&self, ticket: Ticket) -> bool {
        let waiting = &mut lock(&self.shares).waiting;
        let is_first = waiting.is_none();
        waiting.get_or_insert_default().push(ticket);
        is_first
    }

    /// Takes the streams for the next survey. After `None`, the caller must run no more surveys.
    pub fn take_waiting(&self) -> Option<Vec<Ticket>> {
        let waiting = &mut lock(&self.shares).waiting;
        waiting.take_if(|tickets| tickets.is_empty());
        waiting.as_mut().map(std::mem::take)
    }

    /// Claims room under the limits that watches wait for. Returns whether a claim exceeds this member's share. Only
    /// one survey may run at a time.
    pub fn begin_survey(&self, published: &Published, now_ms: u64) -> bool {
        let (mut shares, mut exceeds) = (lock(&self.shares), false);
        shares.survey_began_ms = now_ms;
        for (key, limit) in watch_limits(published) {
            let Some(share) = shares.limits.get_mut(&key).filter(|share| share.is_wanted) else { continue };
            let open = lock(&self.watches).of_name(&limit.client);
            let most = if open < limit.watches { limit.watches } else { i64::MAX };
            (share.asked, share.is_wanted) = (most.min(open + 1 + limit.watches / CLAIMS_PER_SHARE), false);
            exceeds |= share.asked > limit.watches;
        }
        exceeds
    }

    /// Grants the claims as far as the other members leave room for them.
    pub fn end_survey(&self, peers: &[PeerWatches], now_ms: u64) {
        let shares = &mut *lock(&self.shares);
        let is_any_silent = peers.iter().any(|peer| matches!(peer, PeerWatches::Silent));
        if is_any_silent || peers.iter().any(|peer| matches!(peer, PeerWatches::Absent)) {
            shares.takeover_until_ms = now_ms + TAKEOVER_MS;
        }
        for (&(id, limit), share) in shares.limits.iter_mut().filter(|(_, share)| share.asked > 0) {
            let counts = |column: fn(&WatchReport) -> &BTreeMap<u64, u32>| {
                peers.iter().map(move |peer| match peer {
                    PeerWatches::Reported(report) => column(report).get(&id).copied().map_or(0, i64::from),
                    PeerWatches::Silent | PeerWatches::Absent => 0,
                })
            };
            let add_unused = |room: i64, used: i64| room.saturating_add(limit - used);
            share.room = counts(|it| &it.open).fold(limit, add_unused);
            share.granted = std::mem::take(&mut share.asked).min(counts(|it| &it.claimed).fold(limit, add_unused));
            if now_ms >= shares.takeover_until_ms {
                share.granted = share.granted.min(limit);
            }
            share.granted_until_ms = now_ms + CLAIM_MS;
            let is_settled = !is_any_silent && counts(|it| &it.claimed).all(|claimed| claimed <= limit);
            share.settled_ms = if is_settled { shares.survey_began_ms } else { 0 };
        }
    }

    /// Responds to the survey of a member, whose claim `exceeds` its share or not. Returns `None` if this member's
    /// watches have to move.
    pub fn report_watches(&self, published: &Published, exceeds: bool, now_ms: u64) -> Option<WatchReport> {
        let (mut shares, mut report) = (lock(&self.shares), WatchReport::default());
        if exceeds {
            shares.disturbed_ms = now_ms;
        }
        for (key, limit) in watch_limits(published) {
            let open = lock(&self.watches).of_name(&limit.client);
            let claimed = shares.limits.get(&key).map_or(0, |share| share.asked.max(share.granted(now_ms)));
            report.open.insert(key.0, u32::try_from(open).unwrap_or(u32::MAX));
            report.claimed.insert(key.0, u32::try_from(open.max(claimed)).unwrap_or(u32::MAX));
        }
        (!shares.is_leaving && !published.withholds_state()).then_some(report)
    }

    /// Gives up this member's share of the watches. Call it before disconnecting the clients.
    pub fn leave(&self) {
        lock(&self.shares).is_leaving = true;
    }
}
