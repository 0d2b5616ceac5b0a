//! Compares the surviving copies of a cluster's data, and recommends how to recover from the loss of its quorum.

use std::cmp::Ordering;
use std::collections::BTreeSet;

use super::report::{BackupEnd, Phase, Report, Survey};
use crate::conditions::{Condition, Finding};

/// Precedes the advice in an applicant's report.
pub(super) const NO_QUORUM: &str = "It cannot join, because the cluster has data but no quorum.";
/// An applicant's report while it restores the backup.
pub(super) const PREPARING: &str = "It is preparing to start the cluster, from the backup if there is one.";
/// Begins its report afterward.
pub(super) const READY: &str = "It is ready to start the cluster, and is waiting for";

/// Recommends the newest copy. The reports of empty processes contribute what they have found in the backup.
pub(super) fn recovery_advice(reports: &[&Report], survey: &Survey) -> String {
    let holders: Vec<&Report> = reports.iter().copied().filter(|it| it.phase() == Phase::Member).collect();
    // Terms of different histories are not comparable.
    if let Some(other) = holders.iter().find(|report| !report.shares_history(holders[0])) {
        return describe_conflict(holders[0], other);
    }
    let names = names_of(holders.iter());
    let replaces_all = |test: fn(&Report, &Report) -> bool| {
        !holders.is_empty() && reports.iter().any(|voter| holders.iter().all(|holder| test(voter, holder)))
    };
    if replaces_all(is_restoring) {
        let held_up = reports.iter().filter(|it| it.phase() == Phase::Empty && !it.is_replica() && !is_on_track(it));
        let blocked = names_of(held_up.clone());
        if !blocked.is_empty() {
            let mut advice = format!(
                "The continuous backup has all data of {names}, but its restore is held up on {blocked}. Keep {names} \
                 running, and see the status and the log of {blocked} for the reason."
            );
            // The status of these voters only repeats this advice.
            let unaware = names_of(held_up.filter(|it| it.problem.starts_with(NO_QUORUM)));
            if !unaware.is_empty() {
                advice += &format!(
                    " That backup has not been found by {unaware} yet. If this lasts and the log has no error, check \
                     that every voter has the same --backup-url."
                );
            }
            return advice;
        }
        return format!(
            "The voters are restoring the continuous backup, and no reachable member has newer data. Keep {names} \
             running until the restore ends. Then stop {names}, move the data aside and start empty."
        );
    }
    if replaces_all(was_restored) {
        return format!(
            "A restored cluster is starting, and {names} cannot join it with the old data. Once it has a leader, stop \
             {names}, move the data aside and start empty."
        );
    }
    let backups = || reports.iter().filter_map(|report| report.backup.as_ref()).filter(|backup| backup.index > 0);
    let is_behind_backup = |member: &Report| {
        holders.iter().any(|it| it.archived_index > member.last_index)
            || backups().any(|backup| backup.compare(member) == Some(Ordering::Greater))
    };
    let listed = holders.iter().max_by_key(|it| it.rank()).into_iter().flat_map(|it| &it.members);
    let uncompared = listed.clone().filter(|it| survey.is_opaque(&it.peer_urls));
    let uncompared: Vec<String> = uncompared.map(|it| it.label()).collect();
    let recovery = match newest(&holders) {
        known if !uncompared.is_empty() => {
            let lost = known.filter(|it| it.is_lost).map(|it| format!("save a snapshot of {}, and then ", it.label()));
            format!(
                "{}compare the members as in the recovery guide. The newest data may be on {}, which cannot report \
                 it to this release",
                lost.unwrap_or_default(),
                uncompared.join(" or ")
            )
        }
        Some(member) if is_behind_backup(member) => format!(
            "restore the continuous backup, which is newer than the log of any reachable member: first stop {names} \
             and move the data aside. Then start {names} empty for an automatic restore, or restore manually as in \
             the recovery guide"
        ),
        Some(member) => continue_from(member, backups().find(|backup| backup.compare(member).is_none())),
        None => "restore a backup".to_owned(),
    };
    let mut advice =
        format!("Start or reconnect the members that have data. If a majority is lost for good, {recovery}.");
    for replica in listed.filter(|it| it.is_replica() && reports.iter().all(|report| report.name != it.name)) {
        advice +=
            &format!(" The read replica {} may have newer data, so start or reconnect it first.", replica.label());
    }
    let is_unread = reports.iter().all(|it| it.backup.is_none() && it.archived_index == 0);
    if is_unread && reports.iter().any(|it| it.has_backup == Some(true)) {
        advice += " No member has been able to compare the continuous backup, so check `cetera backup list` first.";
    }
    advice
}

fn names_of<'a>(reports: impl Iterator<Item = &'a &'a Report>) -> String {
    reports.map(|it| it.label()).collect::<BTreeSet<_>>().into_iter().collect::<Vec<_>>().join(", ")
}

/// Returns whether an applicant is doing its part of a bootstrap, or has done it.
fn is_on_track(applicant: &Report) -> bool {
    applicant.problem == PREPARING || applicant.problem.starts_with(READY)
}

/// Returns whether `voter` is restoring a backup that has all of `holder`'s data.
fn is_restoring(voter: &Report, holder: &Report) -> bool {
    voter.phase() == Phase::Empty
        && (voter.problem == PREPARING || voter.origin != 0)
        && voter.backup.as_ref().is_some_and(|backup| backup.is_complete_for(holder))
}

/// Returns whether `voter` awaits the first election after a restore that left the replica `holder` behind.
fn was_restored(voter: &Report, holder: &Report) -> bool {
    voter.phase() == Phase::Unstarted
        && voter.history().is_restored()
        && holder.is_replica()
        && !voter.shares_history(holder)
}

/// Returns the member with the newest usable data.
fn newest<'a>(holders: &[&'a Report]) -> Option<&'a Report> {
    let intact = holders.iter().filter(|it| it.can_be_forced()).max_by_key(|it| it.rank());
    // A member without its directory can save only what it has applied.
    let lost = holders.iter().filter(|it| it.is_lost && !it.is_fenced);
    let lost = lost.max_by_key(|it| (it.revision, it.applied_index, it.rank()));
    lost.filter(|lost| intact.is_none_or(|intact| lost.has_applied_beyond_log_of(intact))).or(intact).copied()
}

/// `foreign` is a backup that cannot be compared with the member's log.
fn continue_from(member: &Report, foreign: Option<&BackupEnd>) -> String {
    let name = member.label();
    match foreign {
        _ if member.is_lost => format!(
            "run `etcdctl snapshot save` against {name} before you stop it, because it has the newest reachable data, \
             and restore that snapshot. Writes that it had not applied yet are then gone"
        ),
        Some(backup) => format!(
            "choose between {name} ({}) and the continuous backup (revision {}), which have different histories: \
             either stop {name}, move its data aside and restore the backup, or use force-new-cluster on it",
            member.position(),
            backup.revision
        ),
        None => format!(
            "continue from {name}, which has the newest reachable log, unless a backup is newer: create the file \
             `force-new-cluster` in its data directory or, without `auto`, start it once with --force-new-cluster. \
             Writes that only the lost members had are then gone"
        ),
    }
}

pub(super) fn describe_conflict(one: &Report, other: &Report) -> String {
    for (old, new) in [(one, other), (other, one)] {
        if old.leader == 0 && new.restored_from.as_ref().is_some_and(|backup| backup.is_complete_for(old)) {
            let name = old.label();
            return format!(
                "The cluster was restored from a backup that has all data of {name}, which cannot rejoin with its old \
                 copy. Stop {name}, move its data aside and start it empty."
            );
        }
    }
    let names = [one, other].map(|report| format!("{} ({})", report.label(), report.position()));
    Finding::between(Condition::HistoryConflict, &names).text + &last_copy_warning(one) + &last_copy_warning(other)
}

/// Returns a sentence to append to any advice that may lead to a restart of `member`, if that would destroy its data.
pub(super) fn last_copy_warning(member: &Report) -> String {
    if !member.is_lost {
        return String::new();
    }
    format!(
        " {} has lost its data directory, so run `etcdctl snapshot save` against it before you stop it, unless other \
         members have its data ({}).",
        member.label(),
        member.position()
    )
}
