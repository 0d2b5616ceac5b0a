//! Publishes the applied state for readers and the batch of changes for watchers.

use std::sync::Arc;

use cetera_bugs::{Bug, is_injected};
use cetera_raft::Group;
use cetera_rng::member_id::is_replica_id;
use cetera_state::State;
use cetera_state::version::Version;
use cetera_storage::compression::Compression;

use super::{Mode, Node, NodeConfig, fatal, was_removed};
use crate::event::{Effects, EventBatch, Fatal};
use crate::freshness::Freshness;
use crate::history::HistoryStatus;
use crate::nospace::db_bytes;
use crate::published::{Facts, MemberProgress, Published, SlowDisk};
use crate::standing::Standing;

/// The quota counts as used up if a put of this size would be rejected.
const SMALL_PUT_BYTES: u64 = 512;

impl Node {
    /// Replaces the published state if anything changed, and hands the changes to the watch hubs.
    pub(super) fn publish(&mut self, effects: &mut Effects) -> Result<(), Fatal> {
        let facts = self.facts();
        if !self.dirty && facts == self.published.facts {
            return Ok(());
        }
        self.dirty = false;
        let status = NodeStatus {
            leader: self.leader(),
            leader_since_ms: self.leader_since_ms,
            mode: self.mode,
            fenced: self.health.is_fenced(),
            progress: self.as_leader.progress.clone(),
            history: self.peers.status(),
            unverified: self.health.unverified(),
            disagreeing: self.health.memberships.disagreeing(),
            freshness: self.confirmations.shared.clone(),
            slow_disks: self.disks.slow(),
            compression: self.format.compression.clone(),
            cluster_version: self.version_text.of(&self.state),
        };
        let published = published_state(&self.config, &self.group, &mut self.state, status)?;
        self.published = Arc::new(Published {
            migration: self.migration.status.clone(),
            successors: self.as_leader.successors.clone(),
            repairs: self.incoming.repairs(),
            divergences: self.divergences,
            confirmed_index: self.confirmed_index(),
            disputed: self.health.is_disputed(),
            awaits_space: self.disks.awaits_space,
            directory_loss: self.disks.loss,
            disk_stalled: self.disks.is_stalled,
            retained_log_bytes: if self.health.is_fenced() { 0 } else { self.retention.held_bytes() },
            facts,
            ..published
        });
        effects.publish = Some(self.published.clone());
        // A fenced member's changes must not reach watchers.
        if self.health.is_fenced() {
            self.events.clear();
        }
        // After a snapshot, send a batch even if it is empty, so that the hubs notice the gap.
        if !self.events.is_empty() || std::mem::take(&mut self.state_replaced) {
            let events = std::mem::take(&mut self.events);
            let (revision, applied_index) = (self.published.view.revision(), self.published.applied_index);
            effects.events = Some(Arc::new(EventBatch { events, revision, applied_index }));
        }
        Ok(())
    }

    fn facts(&self) -> Facts {
        let of_voters = self.space.voters_quota.map(|(bytes, _)| bytes);
        let own = self.config.quota_bytes.filter(|_| of_voters.is_none() || !is_replica_id(self.config.member_id));
        let quota = own.into_iter().chain(of_voters).min();
        let is_waiting = u64::from(self.disks.own().latency_ms) >= self.config.request_timeout_ms();
        let is_log_blocked = self.space.account.is_log_blocked();
        Facts {
            is_reverted: self.standing == Standing::Reverted,
            has_rival: self.evidence.has_rival,
            is_corrupt: self.health.has_hit_corruption() || self.state.store().log().is_corrupt(),
            is_quota_full: quota.is_some_and(|it| db_bytes(&self.state) + SMALL_PUT_BYTES >= it),
            is_disk_full: self.disks.is_full && !is_injected(Bug::HealthyWithFullDisk),
            has_rejoined_full: self.disks.is_full && self.has_rejoined(),
            // Without a quorum that has room, a follower keeps the entries that its log cannot take, and they wait.
            is_behind_for_space: self.space.own.is_behind
                || is_waiting && is_log_blocked && self.disks.is_stalled && !self.leads(),
            snapshot_lacks_bytes: self.space.own.snapshot_lacks_bytes,
            can_reopen: self.space.can_reopen(self.now_ms),
            is_reclaiming: self.has_slices() || self.space.account.is_copying(),
            reserve_bytes: self.space.account.budget.reserve(),
            voters_quota: self.space.voters_quota,
            is_disk_slow: self.disks.is_slow(),
            is_disk_hung: is_waiting && !is_log_blocked,
            drops_backup: self.as_leader.drops.backup && self.leads(),
            drops_compaction: self.as_leader.drops.compaction && self.leads(),
        }
    }
}

/// The text of the cluster version, which is formatted only when it changes.
#[derive(Default)]
pub(super) struct VersionText {
    version: Option<Version>,
    text: Arc<str>,
}

impl VersionText {
    pub(super) fn of(&mut self, state: &State) -> Arc<str> {
        if self.version != state.cluster_version() {
            self.version = state.cluster_version();
            self.text = self.version.map_or_else(Arc::default, |version| version.to_string().into());
        }
        Arc::clone(&self.text)
    }
}

/// The published fields that the node keeps itself.
pub(super) struct NodeStatus {
    pub(super) leader: u64,
    pub(super) leader_since_ms: u64,
    pub(super) mode: Mode,
    pub(super) fenced: bool,
    pub(super) progress: Arc<Vec<MemberProgress>>,
    pub(super) history: Arc<HistoryStatus>,
    pub(super) unverified: Arc<Vec<u64>>,
    pub(super) disagreeing: Arc<Vec<u64>>,
    pub(super) freshness: Arc<Freshness>,
    pub(super) slow_disks: Arc<Vec<SlowDisk>>,
    pub(super) compression: Compression,
    pub(super) cluster_version: Arc<str>,
}

pub(super) fn published_state(
    config: &NodeConfig,
    group: &Group,
    state: &mut State,
    status: NodeStatus,
) -> Result<Published, Fatal> {
    let NodeStatus { leader, leader_since_ms, mode, fenced, progress, history, unverified, disagreeing, .. } = status;
    let view = state.view().map_err(fatal)?;
    Ok(Published {
        applied_index: state.applied_index(),
        state_hash: state.hash(),
        epoch: state.epochs().current(),
        committed_index: group.committed(),
        logged_index: group.durable_index().min(state.applied_index()),
        repairs: 0,
        divergences: 0,
        confirmed_index: None,
        disputed: false,
        freshness: status.freshness,
        slow_disks: status.slow_disks,
        compression: status.compression,
        term: group.term(),
        leader,
        member_id: config.member_id,
        cluster_id: config.cluster_id,
        leader_since_ms,
        no_leader_since_ms: (leader == 0).then_some(leader_since_ms),
        removed: was_removed(state, config.member_id),
        is_alone: group.is_alone(),
        fenced,
        progress,
        successors: Arc::default(),
        history,
        unverified,
        disagreeing,
        is_learner: state.membership().get(config.member_id).is_some_and(|me| me.is_learner),
        members: state.members(),
        removed_members: state.membership().removed_list(),
        auth: state.auth_view(),
        usage_limits: state.usage_limits(),
        alarms: state.alarms(),
        cluster_version: status.cluster_version,
        feature_level: state.feature_level(),
        migrating: state.is_migrating(),
        migration: Arc::default(),
        etcd_flags: config.etcd_flags,
        downgrade_target: Some(state.versions().downgrade())
            .filter(|downgrade| downgrade.enabled)
            .map(|downgrade| downgrade.target_version.as_str().into()),
        log_failed: mode == Mode::Failed,
        awaits_space: false,
        directory_loss: None,
        disk_stalled: false,
        facts: Facts::default(),
        retained_log_bytes: 0,
        db_bytes: db_bytes(state),
        view,
    })
}
