//! Covers the conditions that no scenario holds a real process in, by editing the reports of a healthy cluster.

use cetera_node::auto::{Listed, Phase, Report, Silence, Status, Survey, Topic, Warning};
use cetera_node::conditions::{Condition, Finding, Severity};

/// Edits the reports of three members, of which the first leads.
type Cause = fn(&mut Vec<Report>, Condition);

const OWN: Cause = |reports, condition| reports[1].add(Finding::own(condition));

pub(super) const CASES: &[(Condition, Cause)] = &[
    // These need the Kubernetes API.
    (Condition::ClusterUnrecorded, OWN),
    (Condition::StatefulSetUnusable, OWN),
    (Condition::RolloutHeld, OWN),
    (Condition::PasswordDiffers, OWN),
    // These need members that apply one log differently.
    (Condition::Disputed, OWN),
    (Condition::MembershipDisputed, OWN),
    // The member replaces itself, closes its client ports or asks to join before its signals can be compared.
    (Condition::Reverted, OWN),
    (Condition::Removed, |reports, _| reports.push(report(4))),
    (Condition::MemberWaiting, |reports, _| {
        reports.push(Report { phase: Phase::Empty.into(), leader: 0, ..report(4) });
    }),
    // This needs a file system of its own.
    (Condition::DiskFilling, |reports, _| {
        reports[1].warnings.push(Warning { topic: Topic::Disk.into(), ..Warning::default() });
    }),
    // This needs a backup store that is slow without failing.
    (Condition::BackupBehind, OWN),
    // This needs sustained load.
    (Condition::MemberOutpaced, |reports, _| {
        let member = &mut reports[0].members[1];
        (member.is_current, member.is_outpaced) = (false, true);
    }),
    // This needs the binary of an old release. A stand-in for it is in `group/releases.rs`.
    (Condition::MemberTooOld, |reports, _| {
        let member = &mut reports[0].members[2];
        (member.is_active, member.is_current) = (false, false);
        reports[2] = Report { peer_urls: member.peer_urls.clone(), ..Report::default() };
    }),
];

fn report(id: u64) -> Report {
    let listed = |id| {
        let (name, peer_urls) = (format!("m{id}"), vec![format!("http://m{id}:1")]);
        Listed { id, name, peer_urls, is_active: true, is_current: true, ..Listed::default() }
    };
    let (Listed { name, peer_urls, .. }, members, has_quorum) = (listed(id), (1..=3).map(listed).collect(), id == 1);
    Report { member_id: id, name, peer_urls, members, leader: 1, has_quorum, history_id: 7, ..Report::default() }
}

fn status(reports: &[Report]) -> Status {
    let mut survey = Survey::default();
    for report in &reports[1..] {
        // A report without a member ID stands for a member that is too old.
        let response = if report.member_id == 0 { Err(Silence::TooOld) } else { Ok(report.clone()) };
        survey.insert(report.peer_urls[0].clone(), response);
    }
    Status::of(&reports[0], &survey)
}

#[test]
fn the_status_shows_a_reported_condition_as_the_table_says() {
    let healthy: Vec<_> = (1..=3).map(report).collect();
    assert_eq!(status(&healthy).findings, []);
    for (condition, cause) in CASES {
        let (mut reports, row) = (healthy.clone(), condition.row());
        cause(&mut reports, *condition);
        let status = status(&reports);
        let found: Vec<_> = status.findings.iter().map(|it| (it.code.as_str(), it.severity())).collect();
        assert_eq!((found, status.is_healthy), (vec![(condition.code(), row.severity)], !row.degrades));
        assert_eq!(status.summary.contains("1 warning"), row.severity == Severity::Warning, "{status:?}");
        if reports[1].conditions().contains(*condition) {
            assert_eq!(status.failures_tolerated == 0, row.is_unreliable, "{status:?}");
        }
    }
}
