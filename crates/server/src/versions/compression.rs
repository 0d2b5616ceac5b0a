//! Raises the feature level on behalf of a member with `--compression=on`.
//!
//! Nothing waits for compression, so unlike other features it requires a response from every member, including
//! learners and read replicas. A member that is down might otherwise return with an older release, and have to stop.

use std::time::{Duration, Instant};

use cetera_log as log;
use cetera_node::event::{Event, Reply};
use cetera_peer::remote;
use cetera_state::member::Member;
use cetera_state::version::COMPRESSION_FEATURE_LEVEL;

use super::{DECIDE_INTERVAL, POLL_INTERVAL, REQUEST_TIMEOUT, set_feature_level};
use crate::proposer::Proposer;

#[derive(Default)]
pub(super) struct Enabler {
    attempted: Option<Instant>,
    backoff: Duration,
    /// The member that the log last named as the reason for waiting.
    awaited: Option<u64>,
    has_logged_level: bool,
    has_logged_start: bool,
}

impl Enabler {
    /// Raises the level if that is requested, due and possible. Blocks while it queries the other members.
    pub(super) fn poll(&mut self, proposer: &Proposer) {
        let published = proposer.node.published();
        // A higher level may have been raised for another feature.
        let is_enabled = published.feature_level == COMPRESSION_FEATURE_LEVEL || published.compression.is_active();
        if is_enabled && !std::mem::replace(&mut self.has_logged_level, true) {
            log::info!(
                "compression has been enabled in this cluster, so version 0.1.x cannot run on this member's data"
            );
        }
        if published.compression.is_active() && !std::mem::replace(&mut self.has_logged_start, true) {
            log::info!("started compression");
        }
        let is_wanted = published.compression.is_requested() && published.feature_level < COMPRESSION_FEATURE_LEVEL;
        let is_due = self.attempted.is_none_or(|at| at.elapsed() >= self.backoff);
        if is_wanted && is_due && published.leader != 0 && !published.migrating {
            drop(published);
            self.attempt(proposer);
            self.attempted = Some(Instant::now());
            self.backoff = (2 * self.backoff).clamp(POLL_INTERVAL, DECIDE_INTERVAL);
        }
    }

    fn attempt(&mut self, proposer: &Proposer) {
        // A member that is catching up may not know of newer members, or of a migration, which the level would end.
        let current_members = || {
            let read = proposer.node.request(|ticket| Event::Read(vec![ticket]), REQUEST_TIMEOUT);
            let published = proposer.node.published();
            let may_raise = !published.migrating && published.feature_level < COMPRESSION_FEATURE_LEVEL;
            (matches!(read, Some(Reply::Read)) && may_raise)
                .then(|| (published.members.clone(), published.member_id, published.cluster_id))
        };
        let Some((members, own_id, cluster_id)) = current_members() else { return };
        let confirms = |member: &Member| {
            let mut levels =
                member.peer_urls.iter().map(|url| remote::feature_level_at(url, cluster_id, REQUEST_TIMEOUT));
            member.id == own_id || levels.any(|level| level >= Some(COMPRESSION_FEATURE_LEVEL))
        };
        if let Some(member) = members.iter().find(|member| !confirms(member)) {
            if self.awaited.replace(member.id) != Some(member.id) {
                log::info!(
                    "compression waits for a member that is unreachable or runs an older release",
                    "remote-member-id" = log::Hex(member.id),
                );
            }
        } else if current_members()
            .is_some_and(|(now, ..)| now.iter().map(|it| it.id).eq(members.iter().map(|it| it.id)))
        {
            set_feature_level(proposer, COMPRESSION_FEATURE_LEVEL);
        }
    }
}
