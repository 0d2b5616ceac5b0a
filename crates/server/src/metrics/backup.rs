//! Renders the metrics of continuous backup. A member without `--backup-url` has none.

use std::sync::{Mutex, PoisonError};

use cetera_archive::records::{Head, Mark};
use cetera_archive::status::{FailureCause, Status};
use cetera_node::auto::{BackupEnd, Report};
use cetera_node::conditions::{Condition, Finding};
use cetera_node::history::History;

use super::{family, metric};

static STATUS: Mutex<Option<(Status, Option<AutoRestore>)>> = Mutex::new(None);
/// The origin and the source of the last state that this process restored automatically.
static RESTORED: Mutex<Option<(u64, BackupEnd)>> = Mutex::new(None);

/// The prospects of `--backup-auto-restore`.
#[derive(Copy, Clone)]
pub(crate) struct AutoRestore {
    /// The reason that it would fail on this member.
    pub(crate) obstacle: Option<&'static str>,
    /// Whether another member lacks the flag, and so would hold it up.
    pub(crate) is_partial: bool,
}

const CAUSES: [(FailureCause, &str); 5] = [
    (FailureCause::Unavailable, "unavailable"),
    (FailureCause::Denied, "denied"),
    (FailureCause::Foreign, "foreign"),
    (FailureCause::Unencrypted, "unencrypted"),
    (FailureCause::Other, "other"),
];

pub(crate) fn set(status: Status, auto_restore: Option<AutoRestore>) {
    *STATUS.lock().unwrap_or_else(PoisonError::into_inner) = Some((status, auto_restore));
}

pub(crate) fn set_restored(origin: u64, end: BackupEnd) {
    *RESTORED.lock().unwrap_or_else(PoisonError::into_inner) = Some((origin, end));
}

/// Returns whether this member has a backup, and whether it restores that automatically.
pub(super) fn flags() -> (bool, bool) {
    let status = STATUS.lock().unwrap_or_else(PoisonError::into_inner);
    (status.is_some(), status.as_ref().is_some_and(|(_, auto_restore)| auto_restore.is_some()))
}

/// Adds the backup's position and conditions to a report.
pub(super) fn describe(report: &mut Report, history: History) {
    let Some((status, auto_restore)) = STATUS.lock().unwrap_or_else(PoisonError::into_inner).clone() else { return };
    let restored = RESTORED.lock().unwrap_or_else(PoisonError::into_inner).clone();
    report.restored_from = restored.filter(|(origin, _)| *origin == history.origin).map(|(_, end)| Box::new(end));
    report.archived_revision = status.head.as_ref().filter(|head| head.restorable).map(|head| head.mark.revision);
    if let Some(Head { mark, epoch, .. }) = status.unproven_head.filter(|head| head.restorable && !head.contested) {
        report.backup = Some(BackupEnd::of(report, epoch.map_or(0, |epoch| epoch.term), mark.index, mark.revision));
    }
    if status.is_missing {
        report.add(Finding::own(Condition::BackupMissing));
    }
    let is_refused = status.failure.as_ref().is_some_and(|failure| failure.cause == FailureCause::Foreign);
    if is_refused && history.has_started_empty() || status.head.as_ref().is_some_and(|head| head.unrestored) {
        report.add(Finding::own(Condition::BackupUnrestored));
    }
    if status.failure.is_some() {
        report.add(Finding::own(Condition::BackupFailing));
    } else if status.head.as_ref().is_some_and(|head| head.has_twin) {
        report.add(Finding::own(Condition::BackupAmbiguous));
    } else if status.head.is_some_and(|head| head.guest && !head.unrestored) {
        report.add(Finding::own(Condition::BackupForeign));
    } else if let Some(obstacle) = auto_restore.and_then(|it| it.obstacle) {
        report.add(Finding::new(Condition::AutoRestoreBlocked, obstacle.to_owned()));
    } else if status.archiving && status.is_overdue {
        report.add(Finding::own(Condition::BackupBehind));
    }
}

pub(super) fn render(out: &mut String) {
    let Some((status, auto_restore)) = STATUS.lock().unwrap_or_else(PoisonError::into_inner).clone() else { return };
    let head = status.head.as_ref();
    let (newest, oldest) = (head.map(|head| head.mark), head.and_then(|head| head.oldest));
    let revision = |mark: Option<Mark>| mark.map_or(0, |mark| mark.revision.unsigned_abs());
    let gaps = head.map_or(0, |head| head.gaps);
    let restorable = status.is_restorable() && auto_restore.is_none_or(|it| it.obstacle.is_none() && !it.is_partial);
    for (name, help, value) in [
        ("archiving", "Whether this member uploads the backup. 1 if so, 0 otherwise.", u64::from(status.archiving)),
        ("timeline", "The number of this cluster's timeline in the backup.", status.timeline.unwrap_or(0).into()),
        ("lag_entries", "The number of applied entries that are not known to be restorable.", status.lag_entries),
        (
            "restorable",
            "Whether a restore without options returns the latest state. 1 if so, 0 otherwise.",
            restorable.into(),
        ),
        ("archived_revision", "The last archived revision.", revision(newest)),
        ("oldest_revision", "The earliest restorable revision.", revision(oldest)),
        ("gaps", "The number of gaps between the earliest and the last archived revision.", gaps.into()),
    ] {
        metric(out, "gauge", &format!("cetera_backup_{name}"), help, value);
    }
    let time = |read: fn(&Head) -> Option<u64>| head.and_then(read).unwrap_or(0);
    for (name, help, ms) in [
        ("lag", "The age of the oldest applied entry that is not known to be restorable.", status.lag_ms),
        ("archived_timestamp", "The time up to which the log is archived.", time(|it| Some(it.mark.time_ms))),
        ("oldest_timestamp", "The earliest restorable time.", time(|it| Some(it.oldest?.time_ms))),
        ("last_base_timestamp", "The time of the newest complete base.", time(|it| Some(it.base?.time_ms))),
        ("last_verified_timestamp", "The time when a base was last read back intact.", time(|it| it.verified_ms)),
        ("last_gap_timestamp", "The time when the latest gap was detected.", time(|it| it.last_gap_ms)),
    ] {
        metric(out, "gauge", &format!("cetera_backup_{name}_seconds"), help, ms as f64 / 1_000.0);
    }
    let current = status.failure.map(|failure| failure.cause);
    let series = CAUSES.map(|(cause, name)| (format!("cause=\"{name}\""), u64::from(current == Some(cause))));
    let help = "Whether the backup is failing for this cause. 1 if so, 0 otherwise.";
    family(out, "gauge", "cetera_backup_failing", help, series);
    metric(
        out,
        "counter",
        "cetera_backup_errors_total",
        "The total number of failed backup operations.",
        status.errors,
    );
    let help = "The total number of bytes that this member uploaded.";
    metric(out, "counter", "cetera_backup_uploaded_bytes_total", help, status.uploaded_bytes);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_revision_counts_as_archived_only_if_a_base_leads_to_it() {
        for (restorable, expected) in [(true, Some(7)), (false, None)] {
            let head = Head { mark: Mark { revision: 7, ..Mark::default() }, restorable, ..Head::default() };
            set(Status { head: Some(head), ..Status::default() }, None);
            let mut report = Report::default();
            describe(&mut report, History::default());
            assert_eq!(report.archived_revision, expected);
        }
        *STATUS.lock().unwrap() = None;
    }
}
