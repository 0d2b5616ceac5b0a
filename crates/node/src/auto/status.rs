//! Summarizes a survey in plain sentences, for `cetera status` and the console.

use std::collections::BTreeSet;

use cetera_proto::etcdserverpb::AlarmType;
use cetera_rng::member_id::is_automatic;

use super::compression;
use super::report::{Listed, Phase, Report, Silence, Survey};
use super::warnings::{self, Topic, Warning};

#[derive(Clone, Debug, Default, Eq, PartialEq)]
pub struct Status {
    /// Whether every member is up to date and nothing needs attention.
    pub is_healthy: bool,
    pub has_quorum: bool,
    /// The number of further members that can fail without a loss of the quorum.
    pub failures_tolerated: usize,
    pub summary: String,
    /// One paragraph per problem or notice, with what happens next or what to do.
    pub details: Vec<String>,
    /// One entry per measured link, sorted by name.
    pub round_trips: Vec<RoundTrip>,
    /// Whether the keys are filling a quota or a disk, or have filled the quota.
    pub is_filling: bool,
}

#[derive(Clone, Debug, Eq, PartialEq)]
pub struct RoundTrip {
    /// The names of the two members.
    pub between: [String; 2],
    /// Whole milliseconds, rounded down.
    pub ms: u32,
}

impl Status {
    /// Describes the cluster as the process `own` sees it.
    pub fn of(own: &Report, survey: &Survey) -> Status {
        let mut reports = vec![own];
        for (_, report) in survey.reports() {
            if !reports.iter().any(|it| (it.member_id, it.cluster_id) == (report.member_id, report.cluster_id)) {
                reports.push(report);
            }
        }
        reports.sort_by_key(|report| &report.name);
        let led = reports.iter().filter(|it| it.leader != 0 && (own.leader == 0 || it.shares_history(own)));
        // A follower's view has to do if the leader runs etcd or an older release.
        let is_usable = |it: &&&Report| {
            let leader = it.member(it.leader).map(|leader| survey.of(&leader.peer_urls));
            it.has_quorum || it.leader != it.member_id && leader.is_some_and(|response| response.is_err())
        };
        let mut status = match led.filter(is_usable).max_by_key(|report| (report.has_quorum, report.last_term)) {
            Some(view) => with_quorum(view, &reports, survey),
            None => without_quorum(&reports, survey),
        };
        reports.retain(|report| report.shares_history(own));
        status.is_filling = own.alarms.contains(&(AlarmType::Nospace as i32));
        for (detail, is_of_keys) in warnings::describe(&reports) {
            status.details.push(detail);
            status.is_filling |= is_of_keys;
        }
        status
    }

    /// Returns whether the member `own` finds neither a leader nor a majority of its voters.
    pub fn is_majority_lost(own: &Report, survey: &Survey) -> bool {
        let peers = survey.reports().map(|(_, report)| report).filter(|report| report.shares_history(own));
        let reports: Vec<&Report> = peers.chain([own]).collect();
        let voters = own.members.iter().filter(|member| !member.is_learner);
        let (present, absent): (Vec<_>, Vec<_>) = voters.partition(|voter| {
            reports.iter().any(|it| it.member_id == voter.id && !it.is_lost)
                || is_only_connected(own, voter, survey) && voter.id != own.member_id
                || survey.of(&voter.peer_urls) == Err(Silence::Unsupported)
        });
        own.member(own.member_id).is_some() && present.len() <= absent.len() && reports.iter().all(|it| it.leader == 0)
    }
}

fn with_quorum(view: &Report, reports: &[&Report], survey: &Survey) -> Status {
    let report_of =
        |it: &Listed| reports.iter().find(|report| report.member_id == it.id && report.shares_history(view));
    let mut members = view.members.clone();
    members.sort_by_key(Listed::label);
    for member in members.iter_mut().filter(|_| !view.has_quorum) {
        let is_other_program = survey.of(&member.peer_urls) == Err(Silence::Unsupported);
        member.is_active = is_other_program
            || report_of(member).map_or_else(|| is_only_connected(view, member, survey), |report| report.leader != 0);
        member.is_current = member.is_active;
    }
    let mut details: Vec<String> = view.alarms.iter().map(|alarm| describe_alarm(*alarm).to_owned()).collect();
    let is_outsider = |it: &&&Report| !it.shares_history(view) || view.member(it.member_id).is_none();
    for member in &members {
        // The process that now has a lost member's address is described below.
        if member.is_active || !reports.iter().filter(is_outsider).any(|it| it.peer_urls == member.peer_urls) {
            details.extend(describe_member(member, report_of(member).copied(), view.is_migrating));
        }
        let is_unchecked = report_of(member).is_none() && survey.of(&member.peer_urls) == Err(Silence::Unreachable);
        // A broken link is described below.
        let lacks_link = reports.iter().any(|it| it.member(member.id).is_some_and(|it| it.is_disconnected));
        if member.is_active && is_unchecked && !(lacks_link && member.is_current && !member.is_learner) {
            details.push(format!("{} {UNCHECKED}", member.label()));
        }
    }
    let views = |one: &Listed, other: &Listed| {
        let view = |from: &Listed, to: &Listed| report_of(from)?.member(to.id);
        view(one, other).into_iter().chain(view(other, one))
    };
    let mut round_trips = Vec::new();
    for (one, other) in
        members.iter().enumerate().flat_map(|(at, one)| members[at + 1..].iter().map(move |it| (one, it)))
    {
        let ms = views(one, other).filter_map(|it| it.round_trip_ms).min();
        round_trips.extend(ms.map(|ms| RoundTrip { between: [one.label(), other.label()], ms }));
        let are_voting = [one, other].iter().all(|member| member.is_current && !member.is_learner);
        if are_voting && views(one, other).any(|it| it.is_disconnected) && !views(one, other).any(|it| it.is_stalled) {
            let (one, other) = (one.label(), other.label());
            details.push(format!("{one} and {other} are not connected. If that lasts, check the network and DNS."));
        }
    }
    details.extend(describe_stalls(reports.iter().copied().filter(|report| report.shares_history(view))));
    // Two followers that cannot reach each other count as one, because they cannot elect the next leader together.
    let mut connected: Vec<&Listed> = Vec::new();
    for voter in members.iter().filter(|member| member.is_current && !member.is_learner) {
        if !connected.iter().any(|other| views(voter, other).any(|it| it.is_disconnected || it.is_stalled)) {
            connected.push(voter);
        }
    }
    let is_joining = reports.iter().any(|report| report.joins != 0);
    let has_conflict = reports.iter().any(|report| report.phase() != Phase::Empty && !report.shares_history(view));
    let has_expired = reports.iter().flat_map(|report| &report.warnings).any(Warning::has_expired);
    let is_healthy = details.is_empty()
        && !(is_joining || has_conflict || has_expired)
        && members.iter().all(|member| member.is_current);
    details.extend(reports.iter().filter(is_outsider).map(|report| describe_outsider(report, view)));
    for learner in members.iter().filter(|it| it.is_learner && it.is_current && !is_automatic(it.id)) {
        let (name, id) = (learner.label(), learner.id);
        details.push(match learner.is_replica() {
            true => format!("{name} is a read replica, and is up to date."),
            false => format!("{name} is a learner. To let it vote, run `etcdctl member promote {id:x}`."),
        });
    }
    // This is normal during a rolling restart that changes the flags, so it does not count against the health.
    for report in members.iter().filter(|member| !member.is_replica()).filter_map(report_of) {
        let name = report.label();
        if report.has_backup == Some(false) && reports.iter().any(|it| it.has_backup == Some(true)) {
            details.push(format!("{name} lacks --backup-url, so nothing is archived while it leads."));
        } else if report.has_auto_restore == Some(false) && reports.iter().any(|it| it.has_auto_restore == Some(true)) {
            details.push(format!("{name} lacks --backup-auto-restore, so no member would restore the backup."));
        }
    }
    let reported: Vec<_> = members.iter().map(|member| (member, report_of(member).copied())).collect();
    details.extend(compression::describe(&reported, view.is_migrating));
    if view.is_migrating {
        details.push(MIGRATING.to_owned());
    }
    let voters = members.iter().filter(|member| !member.is_learner);
    let (up, total) = (voters.clone().filter(|voter| voter.is_current).count(), voters.count());
    if !view.has_quorum && up <= total / 2 {
        return without_quorum(reports, survey);
    }
    connected.retain(|voter| report_of(voter).is_none_or(|report| !report.has_unfit_disk));
    let failures_tolerated = connected.len().saturating_sub(total / 2 + 1);
    let summary = format!(
        "The cluster {}. {}, and {} is the leader. It {}.",
        match (is_healthy, view.alarms.is_empty()) {
            (true, _) => "is healthy",
            (false, true) => "is available but degraded",
            (false, false) => "has an alarm",
        },
        match total {
            1 => "It has one voting member".to_owned(),
            _ => format!("{up} of {total} voting members {} up to date", if up == 1 { "is" } else { "are" }),
        },
        view.member(view.leader).map_or_else(|| format!("{:x}", view.leader), Listed::label),
        match failures_tolerated {
            0 if up < total => "cannot survive another failure".to_owned(),
            0 => "cannot survive the failure of a member".to_owned(),
            1 => "can survive the failure of 1 member".to_owned(),
            count => format!("can survive the failure of {count} members"),
        }
    );
    Status { is_healthy, has_quorum: true, failures_tolerated, summary, details, round_trips, is_filling: false }
}

/// Returns whether `member` did not respond to the survey, although `view` has working connections with it.
fn is_only_connected(view: &Report, member: &Listed, survey: &Survey) -> bool {
    survey.of(&member.peer_urls).is_err() && view.member(member.id).is_some_and(|it| !it.is_disconnected)
}

fn describe_stalls<'a>(reports: impl Iterator<Item = &'a Report>) -> BTreeSet<String> {
    let describe = |mut names: [String; 2]| {
        names.sort();
        format!(
            "The link between {} carries heartbeats, but no log entries. If that lasts, check the MTU along the path, \
             and any firewall or proxy between the two.",
            names.join(" and ")
        )
    };
    let links = reports.flat_map(|report| report.members.iter().map(move |member| (report, member)));
    links.filter(|(_, member)| member.is_stalled).map(|(report, it)| describe([report.label(), it.label()])).collect()
}

fn describe_member(member: &Listed, report: Option<&Report>, is_migrating: bool) -> Option<String> {
    let (name, id) = (member.label(), member.id);
    Some(match report {
        Some(report) if !report.problem.is_empty() => format!("{name} needs attention. {}", report.problem),
        Some(_) if !member.is_active => {
            format!("{name} is running, but is not connected to the leader. If that lasts, check the network and DNS.")
        }
        None if !member.is_active && member.is_replica() => format!(
            "The read replica {name} is down or unreachable, which does not affect the quorum. If it is gone for \
             good, run `etcdctl member remove {id:x}`."
        ),
        None if !member.is_active && is_migrating => format!("{name} is down. Start it again, or replace it manually."),
        None if !member.is_active => format!(
            "{name} is down. Start it again; if its data is lost, --initial-cluster-state=auto replaces it. If it is \
             gone for good, run `etcdctl member remove {id:x}`."
        ),
        _ if member.is_outpaced => format!(
            "{name} is behind, and either its lag is growing or the leader had to discard log entries that it still \
             needed. If this lasts, it cannot keep up: reduce the writes until it has caught up, or give it a faster \
             disk or network. If the leader's disk is nearly full, free some space there."
        ),
        _ if member.is_learner && is_automatic(id) => {
            format!("{name} has joined as a learner. The leader will promote it once it has caught up.")
        }
        _ if !member.is_current => format!("{name} is behind. The leader is sending it the missing data."),
        _ => return None,
    })
}

fn describe_outsider(report: &Report, view: &Report) -> String {
    let name = report.label();
    match report.phase() {
        Phase::Empty => describe_empty(report),
        _ if report.is_stopped => format!("{name} needs attention. {}", report.problem),
        _ if report.shares_history(view) => format!("{name} is running, but is not a member of this cluster."),
        _ => describe_conflict(report, view),
    }
}

fn describe_empty(report: &Report) -> String {
    format!("{} is empty. {}", report.label(), report.problem)
}

fn describe_alarm(alarm: i32) -> &'static str {
    if alarm == AlarmType::Nospace as i32 {
        "The NOSPACE alarm blocks writes. Delete keys and compact, or raise --quota-backend-bytes."
    } else {
        "The CORRUPT alarm blocks writes. Run `etcdctl alarm list`, and follow the recovery guide."
    }
}

fn without_quorum(reports: &[&Report], survey: &Survey) -> Status {
    let holders = reports.iter().copied().filter(|report| report.phase() == Phase::Member);
    let Some(newest) = newest(holders.clone()) else {
        let describe = |report: &&Report| match report.phase() {
            Phase::Empty => describe_empty(report),
            _ => format!("{} is waiting for the other initial members.", report.label()),
        };
        let summary = "The cluster is not available: no reachable member has data to serve.".to_owned();
        return Status { summary, details: reports.iter().map(describe).collect(), ..Status::default() };
    };
    let impaired = holders.clone().filter(|report| !report.problem.is_empty());
    let problems = impaired.map(|report| format!("{} needs attention. {}", report.label(), report.problem));
    if holders.clone().any(|report| report.is_stopped) {
        let summary = "The cluster is not available: members have outdated data, and do not serve it.".to_owned();
        return Status { summary, details: problems.collect(), ..Status::default() };
    }
    if !holders.clone().all(|report| report.shares_history(newest)) {
        let summary = "The cluster is not available: it has no leader.".to_owned();
        return Status { summary, details: vec![recovery_advice(holders)], ..Status::default() };
    }
    let voters: Vec<&Listed> = newest.members.iter().filter(|member| !member.is_learner).collect();
    let absence = |voter: &&Listed| {
        let problem = match survey.of(&voter.peer_urls) {
            _ if holders.clone().any(|it| it.member_id == voter.id && it.is_lost) => "has lost its data directory",
            _ if reports.iter().any(|it| it.member_id == voter.id && it.shares_history(newest)) => return None,
            Err(Silence::Unsupported) => return None,
            Err(_) if holders.clone().any(|it| is_only_connected(it, voter, survey)) => return None,
            Err(_) => "is down or unreachable",
            Ok(report) if report.phase() == Phase::Empty => "has lost its data, and cannot rejoin without a quorum",
            Ok(_) => "has data from a different cluster or member",
        };
        Some(format!("{} {problem}.", voter.label()))
    };
    let mut details: Vec<String> = voters.iter().filter_map(absence).collect();
    details.sort();
    let (up, total) = (voters.len() - details.len(), voters.len());
    details.extend(problems);
    let is_impaired = |voter: &&&Listed| holders.clone().any(|it| it.member_id == voter.id && !it.problem.is_empty());
    let stalls = describe_stalls(holders.clone());
    let summary = if up > total / 2 && 2 * voters.iter().filter(is_impaired).count() >= total {
        "The cluster is not available: too many of its voting members need attention.".to_owned()
    } else if up > total / 2 && !stalls.is_empty() {
        details.extend(stalls);
        "The cluster is not available: log entries do not get through between its members.".to_owned()
    } else if up > total / 2 || total == 0 {
        details.push("If that lasts, check the network between the members, and their disks.".to_owned());
        "The cluster is not available: it is electing a leader.".to_owned()
    } else {
        if holders.clone().all(Report::is_replica) {
            details
                .push("This is the view of a read replica, which may only be cut off. Check the voters first.".into());
        }
        let is_expired = |it: &Warning| it.topic() == Topic::PeerCertificate && it.has_expired();
        details.push(match holders.clone().flat_map(|report| &report.warnings).any(is_expired) {
            true => {
                "The other members may be running, so first renew the peer certificates of every member.".to_owned()
            }
            false => recovery_advice(holders),
        });
        let quorum = total / 2 + 1;
        format!("The cluster is not available: a quorum needs {quorum} of its {total} voting members, and it has {up}.")
    };
    Status { summary, details, ..Status::default() }
}

fn newest<'a>(holders: impl Iterator<Item = &'a Report>) -> Option<&'a Report> {
    holders.max_by_key(|report| report.rank())
}

/// Says how to recover from the loss of a quorum, given the members that have data.
pub(super) fn recovery_advice<'a>(holders: impl Iterator<Item = &'a Report>) -> String {
    let holders: Vec<&Report> = holders.collect();
    // Terms of different histories are not comparable.
    if let Some(other) = holders.iter().find(|report| !report.shares_history(holders[0])) {
        return describe_conflict(holders[0], other);
    }
    let archived = holders.iter().map(|report| report.archived_index).max().unwrap_or(0);
    let recovery = match newest(holders.into_iter().filter(|report| report.can_be_forced())) {
        Some(survivor) if survivor.last_index < archived => {
            "restore the continuous backup, which is newer than the log of any reachable member".to_owned()
        }
        Some(survivor) => format!(
            "continue from {}, which has the newest reachable log, unless a backup is newer: create the file \
             `force-new-cluster` in its data directory or, without `auto`, start it once with --force-new-cluster. \
             Writes that only the lost members had are then gone",
            survivor.label()
        ),
        None => "restore a backup".to_owned(),
    };
    format!("Start or reconnect the members that have data. If a majority is lost for good, {recovery}.")
}

fn describe_conflict(one: &Report, other: &Report) -> String {
    let [one, other] = [one, other].map(|report| format!("{} ({})", report.label(), report.position()));
    format!(
        "{one} and {other} have data from different clusters or histories. Either side may have the data that you want, \
         so keep both, and follow the recovery guide for a history conflict."
    )
}

const UNCHECKED: &str = "is connected, but does not respond to a new connection, so its health is unknown. If that \
    lasts, check the peer certificates, the network and DNS before you restart any member.";
const MIGRATING: &str =
    "A migration from etcd is in progress, so members are not replaced automatically. See `cetera migrate status`.";

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the report of member `id` of three, whose leader is in contact with all of them.
    fn member(id: u64, leader: u64) -> Report {
        let listed = |id| {
            let (name, peer_urls) = (format!("m{id}"), vec![format!("http://m{id}:1")]);
            Listed { id, name, peer_urls, is_active: true, is_current: true, ..Listed::default() }
        };
        let (Listed { name, peer_urls, .. }, members) = (listed(id), (1..=3).map(listed).collect());
        let has_quorum = id == leader;
        Report { member_id: id, name, peer_urls, members, leader, has_quorum, history_id: 7, ..Report::default() }
    }

    #[test]
    fn the_status_names_the_situation() {
        let foreign = Report { history_id: 8, last_term: 9, ..member(2, 0) };
        let sole = Report { members: member(1, 1).members[..1].to_vec(), ..member(1, 1) };
        let alarmed = Report { alarms: vec![AlarmType::Nospace as i32], ..member(1, 1) };
        let unfit = |id| Report { has_unfit_disk: true, problem: "Its disk is full.".to_owned(), ..member(id, 1) };
        let archiving = |id, has| Report { has_backup: Some(has), ..member(id, 1) };
        let alone = |leader| {
            let mut report = member(1, leader);
            report.members[1..].iter_mut().for_each(|other| other.is_disconnected = true);
            report
        };
        let stalled = |leader| {
            let mut report = member(1, leader);
            report.members[1].is_stalled = true;
            report
        };
        let mut cut_off = member(2, 1);
        cut_off.members[2].is_disconnected = true;
        for (reports, has_quorum, text) in [
            (vec![member(1, 2), member(2, 2), member(3, 2)], true, "is healthy"),
            (vec![member(1, 1), cut_off], true, "cannot survive the failure of a member"),
            (vec![stalled(1), member(2, 1), member(3, 1)], true, "between m1 and m2 carries heartbeats"),
            (vec![stalled(0), member(2, 0)], false, "log entries do not get through"),
            (vec![alarmed], true, "The NOSPACE alarm"),
            (vec![member(1, 0), member(2, 0)], false, "electing a leader"),
            (vec![member(1, 1), unfit(2), member(3, 1)], true, "cannot survive the failure"),
            (vec![archiving(1, true), archiving(2, false), member(3, 1)], true, "m2 lacks --backup-url"),
            (vec![alone(2)], false, "needs 2 of its 3"),
            (vec![member(1, 2)], true, "check the peer certificates"),
            (vec![Report { archived_index: 9, ..alone(0) }], false, "restore the continuous backup"),
            (vec![Report { is_stopped: true, ..member(1, 0) }], false, "outdated data"),
            (vec![alone(0)], false, "continue from m1"),
            (vec![Report { is_fenced: true, ..alone(0) }], false, "restore a backup"),
            (vec![member(1, 0), foreign.clone()], false, "keep both"),
            (vec![foreign, sole], true, "keep both"),
        ] {
            let mut survey = Survey::default();
            reports[1..].iter().for_each(|it| survey.insert(it.peer_urls[0].clone(), Ok(it.clone())));
            let status = Status::of(&reports[0], &survey);
            assert_eq!(
                (status.is_healthy, status.has_quorum),
                (text == "is healthy" || text.contains("lacks"), has_quorum),
                "{status:?}"
            );
            assert!(format!("{status:?}").contains(text), "{status:?}");
        }
    }
}
