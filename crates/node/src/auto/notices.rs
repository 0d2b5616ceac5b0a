//! Selects the warnings and compression notices for the cluster's status from the members' reports.

use super::compression::CompressionReport;
use super::report::{Listed, Report};
use super::warnings::{Topic, Warning};
use crate::conditions::{Condition, Finding};

/// Describes the warnings in these reports, each with whether the keys are its cause. The members have the same keys,
/// so only the most urgent quota is included.
pub(super) fn warnings(reports: &[&Report]) -> Vec<(Finding, bool)> {
    let all = reports.iter().flat_map(|report| report.warnings.iter().map(move |warning| (*report, warning)));
    let (quotas, others): (Vec<_>, Vec<_>) = all.partition(|(_, warning)| warning.topic() == Topic::Quota);
    let urgency = |(_, it): &(&Report, &Warning)| (it.seconds_left.unwrap_or(i64::MAX), u32::MAX - it.used_percent);
    // One member with the flag compacts for all.
    let yields = reports.iter().any(|report| report.compacts_when_full);
    let quotas = quotas.into_iter().filter(|(_, warning)| !(yields && warning.is_history));
    // A full disk has already stopped the writes that a forecast extrapolates.
    let is_full = |report: &Report| report.findings.iter().any(|it| it.condition() == Some(Condition::DiskFull));
    let quotas = quotas.filter(|(report, warning)| warning.seconds_left.is_none() || !is_full(report));
    let chosen = others.into_iter().chain(quotas.min_by_key(urgency));
    let finding = |report: &Report, it: &Warning| Some(Finding::new(it.condition()?, it.describe(&report.label())?));
    chosen.filter_map(|(report, warning)| Some((finding(report, warning)?, warning.is_of_keys()))).collect()
}

/// Returns a notice for each member that has requested compression. `members` includes the available reports.
pub(super) fn compression(members: &[(&Listed, Option<&Report>)], is_migrating: bool) -> Vec<String> {
    let all = members.iter().map(|(member, report)| (member.label(), report.and_then(|it| it.compression.as_ref())));
    let is_allowed = all.clone().any(|(_, report)| report.is_some_and(|it| it.is_allowed));
    let awaited: Vec<_> = all.clone().filter(|(_, report)| report.is_none()).map(|(name, _)| name).collect();
    let describe = |(name, report): (String, Option<&CompressionReport>)| {
        Some(match report.filter(|it| it.is_requested)? {
            report if report.is_active => report.describe_ratios(&name),
            _ if is_migrating => format!("{name} will start compression once the migration is finalized."),
            _ if is_allowed || awaited.is_empty() => {
                format!("{name} has not started compression yet. If that lasts, check its log.")
            }
            _ => format!(
                "{name} will start compression once every member is running a release that supports it. Start, upgrade \
                 or remove {}.",
                awaited.join(", ")
            ),
        })
    };
    all.filter_map(describe).collect()
}
