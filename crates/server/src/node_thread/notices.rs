//! Logs changes in the published state that need an operator's attention or that scripts look for.

use std::sync::Arc;
use std::time::Duration;

use cetera_log as log;
use cetera_node::Published;
use cetera_node::migration::FENCE_REMEDY;
use cetera_node::tally::Tally;

use crate::metrics::member_name;

const HISTORY_REMEDY: &str = "delete no data directory: either side may have the only copy, even the one without a \
    quorum; stop any member that started empty, and compare /cetera/state on the others to decide which data to keep; \
    move the directories with unwanted data aside; then either restore the same snapshot on every member (`cetera util \
    snapshot salvage` makes one from a stopped member), or replace only the members with unwanted data: member remove, \
    member add, and start with --initial-cluster-state=existing on an empty data directory";

pub(super) fn log_changes(before: &Published, now: &Published) {
    log_fence(before, now);
    log_leader(before, now);
    log_disk(before, now);
    if before.directory_loss.is_none() && now.directory_loss.is_some() {
        log::error!(
            "the data directory was deleted, moved or covered by a mount; this member rejects writes",
            "remedy" = "unless other members have the data, run `etcdctl snapshot save` against this member before you \
                        stop it"
        );
    }
    if !Arc::ptr_eq(&before.members, &now.members) {
        log_members(before, now);
    }
    match (before.auth.is_enabled(), now.auth.is_enabled()) {
        (false, true) => log::info!("enabled authentication"),
        (true, false) => log::info!("disabled authentication"),
        _ => {}
    }
    if before.history != now.history {
        log_history(before, now);
    }
    for member in now.disagreeing.iter().filter(|member| !before.disagreeing.contains(member)) {
        log::error!(
            "another member disagrees about the cluster's membership, so the cluster may split; compare `member list \
             --consistency s` on both members, and take a snapshot of each before you replace either",
            "remote-peer-id" = log::Hex(*member),
            "applied-index" = now.applied_index
        );
    }
    for member in now.unverified.iter().filter(|member| !before.unverified.contains(member)) {
        log::error!(
            "cannot confirm that another member has the same state; compare /cetera/state on both members, and take a \
             snapshot of each before you replace either",
            "remote-peer-id" = log::Hex(*member),
            "applied-index" = now.applied_index,
            "note" = "if one of them is still catching up, this clears by itself and needs no action"
        );
    }
}

/// Explains why this member does not serve, if newer data is known to exist.
pub(crate) fn log_stop(published: &Published) {
    if let Some(stop) = &published.history.stop {
        log::error!(
            "this member's data is outdated; it keeps the data, but neither serves nor archives it",
            "reason" = stop.explanation,
            "remedy" = stop.remedy_for(published.directory_loss.is_some())
        );
    }
}

/// Returns the sync latency of this member's disk, if the disk is slow.
fn slow_latency(published: &Published) -> Option<Duration> {
    let own = published.slow_disks.iter().find(|disk| disk.member == published.member_id);
    own.map(|disk| Duration::from_millis(disk.latency_ms))
}

/// Logs the start and the end of a period in which this member's disk is slow. The other members stay silent.
fn log_disk(before: &Published, now: &Published) {
    match (slow_latency(before), slow_latency(now)) {
        (None, Some(latency)) => log::warning!(
            "this member has a slow disk; check the disk and what else uses it, or move the member to a faster one",
            "local-member-name" = member_name(now, now.member_id),
            "local-member-id" = log::Hex(now.member_id),
            "sync-latency" = latency,
        ),
        (Some(latency), None) => log::info!(
            "the disk of this member has recovered",
            "local-member-name" = member_name(now, now.member_id),
            "local-member-id" = log::Hex(now.member_id),
            "previous-sync-latency" = latency,
        ),
        _ => {}
    }
}

/// Logs that this member started to hand over leadership, fell behind the leader or caught up.
pub(super) fn log_health(tally: &Tally, published: &Published) {
    let (name, id) = (member_name(published, published.member_id), log::Hex(published.member_id));
    if let Some((target, reason)) = tally.handover.zip(tally.handover_reason) {
        log::info!(
            &format!("transferring leadership because {reason}"),
            "local-member-name" = name,
            "local-member-id" = id,
            "transferee-member-name" = member_name(published, target),
            "transferee-member-id" = log::Hex(target),
        );
    }
    match tally.behind {
        Some(true) => log::warning!(
            "this member cannot keep up with the leader or cannot reach it, and is not ready; check its disk and its \
             connections to the other members",
            "local-member-name" = name,
            "local-member-id" = id,
            "applied-index" = published.applied_index,
            "committed-index" = published.committed_index,
        ),
        Some(false) => {
            log::info!("this member has caught up with the leader", "local-member-name" = name, "local-member-id" = id)
        }
        None => {}
    }
}

/// Logs a leader change in the words of etcd's Raft library.
fn log_leader(before: &Published, now: &Published) {
    let (own, old, new, term) = (now.member_id, before.leader, now.leader, now.term);
    if old == new {
        return;
    }
    if new == own {
        log::info!(&format!("{own:x} became leader at term {term}"));
    }
    let change = match (old, new) {
        (0, _) => format!("elected leader {new:x}"),
        (_, 0) => format!("lost leader {old:x}"),
        _ => format!("changed leader from {old:x} to {new:x}"),
    };
    log::info!(&format!("raft.node: {own:x} {change} at term {term}"));
}

fn log_members(before: &Published, now: &Published) {
    let (cluster_id, own) = (log::Hex(now.cluster_id), log::Hex(now.member_id));
    for member in now.members.iter() {
        match before.members.iter().find(|old| old.id == member.id) {
            None => log::info!(
                "added member",
                "cluster-id" = cluster_id,
                "local-member-id" = own,
                "added-peer-id" = log::Hex(member.id),
                "added-peer-peer-urls" = member.peer_urls,
                "added-peer-is-learner" = member.is_learner,
            ),
            Some(old) if old.is_learner && !member.is_learner => log::info!(
                "promote member",
                "cluster-id" = cluster_id,
                "local-member-id" = own,
                "promoted-member-id" = log::Hex(member.id),
            ),
            Some(old) if old.peer_urls != member.peer_urls => log::info!(
                "updated member",
                "cluster-id" = cluster_id,
                "local-member-id" = own,
                "updated-remote-peer-id" = log::Hex(member.id),
                "updated-remote-peer-urls" = member.peer_urls,
            ),
            Some(_) => {}
        }
    }
    for member in before.members.iter().filter(|old| now.members.iter().all(|member| member.id != old.id)) {
        log::info!(
            "removed member",
            "cluster-id" = cluster_id,
            "local-member-id" = own,
            "removed-remote-peer-id" = log::Hex(member.id),
            "removed-remote-peer-urls" = member.peer_urls,
        );
    }
}

fn log_fence(before: &Published, now: &Published) {
    if let Some(reason) = &now.migration.fence_reason
        && before.migration.fence_reason.is_none()
    {
        return log::error!(
            "the state of this member differs from that of an etcd member; rejecting requests and keeping the data",
            "reason" = reason,
            "remedy" = FENCE_REMEDY
        );
    }
    match (before.fenced, now.fenced) {
        (false, true) if now.migrating => log::error!(
            "the state of this member is damaged or not what a majority has; rejecting requests and keeping the data",
            "applied-index" = now.applied_index,
            "revision" = now.view.revision(),
            "remedy" = FENCE_REMEDY
        ),
        (false, true) => log::error!(
            "the state of this member is damaged or not what a majority has; rejecting requests until it is repaired",
            "applied-index" = now.applied_index,
            "revision" = now.view.revision()
        ),
        (true, false) => log::warning!(
            "the state of this member was replaced by the leader's; accepting requests again",
            "applied-index" = now.applied_index,
            "revision" = now.view.revision()
        ),
        _ => {}
    }
}

fn log_history(before: &Published, published: &Published) {
    let (before, now) = (&before.history, &published.history);
    if before.history != now.history {
        log::info!("cluster history decided", "history" = log::Shown(now.history));
    }
    let is_new = |member: u64| before.conflicts.iter().all(|(known, _)| *known != member);
    for (member, conflict) in now.conflicts.iter().filter(|(member, _)| is_new(*member)) {
        log::error!(
            "another member belongs to a different cluster history and is ignored; no data was changed",
            "remote-peer-id" = log::Hex(*member),
            "history" = log::Shown(now.history),
            "reason" = log::Shown(conflict),
            "remedy" = HISTORY_REMEDY
        );
    }
    match (before.isolated, now.isolated) {
        _ if now.stop.is_some() && before.stop != now.stop => log_stop(published),
        (false, true) => log::error!(
            "this member has no quorum within its cluster history; it keeps its data and rejects requests",
            "history" = log::Shown(now.history),
            "remedy" = HISTORY_REMEDY
        ),
        (true, false) => log::info!("this member has a quorum within its cluster history and accepts requests"),
        _ => {}
    }
}
