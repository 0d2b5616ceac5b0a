//! Combines the members' conditions into the cluster's, and describes them for `cetera status` and the console.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use cetera_proto::etcdserverpb::AlarmType;
use cetera_rng::member_id::is_automatic;
use cetera_state::version::OLDEST_PEER;

use super::advice::{NO_QUORUM, describe_conflict, last_copy_warning, recovery_advice};
use super::notices;
use super::report::{Listed, Phase, Report, Silence, Survey};
use super::warnings::{Topic, Warning};
use crate::conditions::{Condition, Finding, Severity};

#[derive(Clone, Debug, Default, Eq, PartialEq)]
pub struct Status {
    /// Whether every member is up to date and nothing needs attention.
    pub is_healthy: bool,
    /// Whether a write can commit.
    pub has_quorum: bool,
    /// The number of further members that can fail without a loss of the quorum.
    pub failures_tolerated: usize,
    pub summary: String,
    /// The texts of `findings`.
    pub details: Vec<String>,
    /// One entry per measured link, sorted by name.
    pub round_trips: Vec<RoundTrip>,
    /// Whether the keys are filling a quota or a disk, or have filled the quota.
    pub is_filling: bool,
    /// The most severe comes first.
    pub findings: Vec<Finding>,
    /// Sorted by name.
    pub members: Vec<MemberStatus>,
}

/// One line of the overview.
#[derive(Clone, Debug, Eq, PartialEq)]
#[non_exhaustive]
pub struct MemberStatus {
    pub name: String,
    pub id: u64,
    /// `leader`, `voter`, `learner` or `replica`.
    pub role: &'static str,
    /// `ok`, `unknown`, or the code of its most severe condition.
    pub state: String,
    /// `None` for etcd, and for a member that did not respond.
    pub report: Option<Report>,
}

impl MemberStatus {
    fn of(member: &Listed, leader: u64, report: Option<&Report>, findings: &[Finding]) -> MemberStatus {
        let roles = [(member.id == leader, "leader"), (member.is_replica(), "replica"), (member.is_learner, "learner")];
        let all = findings.iter().chain(report.iter().flat_map(|report| &report.findings));
        let worst = all.filter(|it| it.severity() > Severity::Notice).min_by_key(|it| Reverse(it.severity));
        MemberStatus {
            name: member.label(),
            id: member.id,
            role: roles.into_iter().find(|(holds, _)| *holds).map_or("voter", |(_, role)| role),
            state: worst.map_or(if report.is_some() { "ok" } else { "unknown" }, |it| &it.code).to_owned(),
            report: report.cloned(),
        }
    }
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
        // A follower's view has to do if the leader runs etcd or does not respond.
        let is_usable = |it: &&&Report| {
            let leader = it.member(it.leader).map(|leader| survey.of(&leader.peer_urls));
            it.has_quorum || it.leader != it.member_id && leader.is_some_and(|response| response.is_err())
        };
        let view = led.filter(is_usable).max_by_key(|report| (report.has_quorum, report.last_term)).copied();
        let informed = view.unwrap_or_else(|| best_informed(own, survey));
        let mut related = reports.clone();
        related.retain(|report| report.shares_history(informed));
        let (forecasts, are_of_keys): (Vec<_>, Vec<_>) = notices::warnings(&related).into_iter().unzip();
        let mut status = view.and_then(|view| with_quorum(view, &reports, survey, &forecasts)).unwrap_or_else(|| {
            // A process does not survey itself, and may have the address of a lost member.
            let mut survey = survey.clone();
            for url in &own.peer_urls {
                survey.insert(url.clone(), Ok(own.clone()));
            }
            let (summary, findings) = without_quorum(own, &reports, &survey);
            let members = informed.members.iter().map(|member| {
                let report = related.iter().copied().find(|report| report.member_id == member.id);
                let is_down = member.is_disconnected && survey.of(&member.peer_urls) == Err(Silence::Unreachable);
                let absence =
                    is_down.then(|| about(Condition::MemberDown, member)).or_else(|| too_old(member, &survey));
                MemberStatus::of(member, 0, report, &report.map_or_else(|| Vec::from_iter(absence), Report::problems))
            });
            let refused = match informed.members.is_empty() {
                // A new member receives the member list only from a peer that it accepts.
                true => survey.too_old().map(|url| Finding::about(Condition::MemberTooOld, url, 0)).collect(),
                false => informed.members.iter().filter_map(|member| too_old(member, &survey)).collect(),
            };
            Status {
                summary,
                findings: [findings, refused, forecasts].concat(),
                members: members.collect(),
                ..Status::default()
            }
        });
        status.is_filling = own.alarms.contains(&(AlarmType::Nospace as i32)) || are_of_keys.contains(&true);
        status.members.sort_by(|one, other| one.name.cmp(&other.name));
        status.findings.sort_by_key(|finding| Reverse((finding.severity, finding.degrades)));
        status.details = status.findings.iter().map(|finding| finding.text.clone()).collect();
        let warnings = status.findings.iter().filter(|it| it.severity() == Severity::Warning);
        status.summary += &Severity::count_warnings(warnings.count());
        status
    }

    /// Returns the URLs of the other members in the newest known list. The survey for a status must include them.
    pub fn member_urls(own: &Report, survey: &Survey) -> BTreeSet<String> {
        let urls = best_informed(own, survey).members.iter().flat_map(|member| &member.peer_urls);
        urls.filter(|url| !own.peer_urls.contains(url)).cloned().collect()
    }

    /// Returns whether the member `own` finds no leader, and the running voters cannot elect one: they are no majority,
    /// or they have lost a committed entry.
    pub fn is_majority_lost(own: &Report, survey: &Survey) -> bool {
        let peers = survey.reports().map(|(_, report)| report).filter(|report| report.shares_history(own));
        let reports: Vec<&Report> = peers.chain([own]).collect();
        let voters = own.members.iter().filter(|member| !member.is_learner);
        let (present, absent): (Vec<_>, Vec<_>) = voters.partition(|voter| {
            reports.iter().any(|it| it.member_id == voter.id && !it.is_lost)
                || is_only_connected(own, voter, survey) && voter.id != own.member_id
                || survey.is_opaque(&voter.peer_urls)
        });
        let is_stuck = present.len() <= absent.len() || witness_of_loss(own, &reports, survey).is_some();
        own.member(own.member_id).is_some() && is_stuck && reports.iter().all(|it| it.leader == 0)
    }

    /// Returns whether other members with the history of `own` have a leader. Members that run etcd do not report one,
    /// so they only have to be part of a majority.
    pub fn has_quorum_elsewhere(own: &Report, survey: &Survey) -> bool {
        let mut peers = survey.reports().map(|(_, report)| report).filter(|it| it.member_id != own.member_id);
        let runs_etcd = |member: &Listed| survey.of(&member.peer_urls) == Err(Silence::Etcd);
        peers.any(|peer| peer.leader != 0 && peer.shares_history(own))
            || own.members.iter().any(runs_etcd) && !Status::is_majority_lost(own, survey)
    }
}

/// Returns the report with the newest member list. Without a leader, the list of `own` may be outdated or empty.
fn best_informed<'a>(own: &'a Report, survey: &'a Survey) -> &'a Report {
    let is_related = |it: &Report| own.phase() == Phase::Empty || it.shares_history(own);
    let peers = survey.reports().map(|(_, report)| report).filter(|it| own.leader == 0 && is_related(it));
    peers.chain([own]).filter(|it| it.phase() == Phase::Member).max_by_key(|it| it.rank()).unwrap_or(own)
}

/// Describes a cluster that has a leader. Returns `None` if it cannot commit a write.
fn with_quorum(view: &Report, reports: &[&Report], survey: &Survey, forecasts: &[Finding]) -> Option<Status> {
    let report_of =
        |it: &Listed| reports.iter().find(|report| report.member_id == it.id && report.shares_history(view));
    let mut members = view.members.clone();
    members.sort_by_key(Listed::label);
    for member in members.iter_mut().filter(|_| !view.has_quorum) {
        member.is_active = survey.of(&member.peer_urls) == Err(Silence::Etcd)
            || report_of(member).map_or_else(|| is_only_connected(view, member, survey), |report| report.leader != 0);
        member.is_current = member.is_active;
    }
    let conditions_of = |member: &Listed| {
        let report = report_of(member);
        // The others know the disk of a member that did not respond.
        let others = reports.iter().filter(|it| it.shares_history(view) && report.is_none());
        let seen = others.filter_map(|it| it.member(member.id)).flat_map(|it| it.conditions().iter());
        report.map(|report| report.conditions()).unwrap_or_default().with(seen)
    };
    let runs_etcd = |member: &Listed| view.is_migrating && survey.of(&member.peer_urls) == Err(Silence::Etcd);
    let voters = members.iter().filter(|member| !member.is_learner);
    // The leader stays in contact with a voter whose disk hangs.
    let acknowledges = |voter: &&Listed| voter.is_active && !conditions_of(voter).any(|row| row.is_silent);
    let is_up = |voter: &&Listed| {
        let conditions = conditions_of(voter);
        let is_behind = conditions.contains(Condition::SnapshotSpace) || conditions.contains(Condition::DiskBehind);
        voter.is_current && !is_behind && !conditions.any(|row| row.withholds_keys)
    };
    let (up, total) = (voters.clone().filter(is_up).count(), voters.clone().count());
    let with_space = voters.clone().filter(|voter| !conditions_of(voter).any(|row| row.lacks_space)).count();
    if voters.filter(acknowledges).count() <= total / 2 {
        return None;
    }
    let alarms = view.alarms.iter().map(|alarm| Condition::of_alarm(*alarm));
    let mut findings: Vec<_> = alarms.map(|alarm| Finding::new(alarm, alarm.row().text())).collect();
    let is_outsider = |it: &&&Report| !it.shares_history(view) || view.member(it.member_id).is_none();
    let mut lines = Vec::new();
    let voting: Vec<&Report> = members.iter().filter(|it| !it.is_learner).filter_map(report_of).copied().collect();
    for member in &members {
        let report = report_of(member).copied();
        let mut found = report.map(Report::problems).unwrap_or_default();
        if let Some(finding) = too_old(member, survey) {
            found.push(finding);
        } else if runs_etcd(member) && !member.is_active {
            let text = format!(
                "{} runs etcd, and does not respond to the leader. Check its disk and its log.",
                member.label()
            );
            found.push(Finding::new(Condition::MemberDown, text));
        } else if !found.iter().any(|finding| finding.degrades) {
            found.extend(describe_member(member, report, view.is_migrating));
        }
        let is_unchecked = report.is_none() && survey.of(&member.peer_urls) == Err(Silence::Unreachable);
        // A broken link is described below.
        let lacks_link = reports.iter().any(|it| it.member(member.id).is_some_and(|it| it.is_disconnected));
        if member.is_active && is_unchecked && !(lacks_link && member.is_current && !member.is_learner) {
            found.push(about(Condition::MemberUnchecked, member));
        }
        if let Some(report) = report.filter(|_| !member.is_replica()) {
            found.extend(describe_flags(member, report, member.id == view.leader, &voting));
        }
        lines.push(MemberStatus::of(member, view.leader, report, &found));
        // The process that now has a lost member's address is described below.
        if member.is_active || !reports.iter().filter(is_outsider).any(|it| it.peer_urls == member.peer_urls) {
            findings.append(&mut found);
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
            findings.push(Finding::between(Condition::LinkDown, &[one.label(), other.label()]));
        }
    }
    findings.extend(describe_stalls(reports.iter().copied().filter(|report| report.shares_history(view))));
    // Two followers that cannot reach each other count as one, because they cannot elect the next leader together.
    let mut connected: Vec<&Listed> = Vec::new();
    for voter in members.iter().filter(|member| member.is_current && !member.is_learner) {
        if !connected.iter().any(|other| views(voter, other).any(|it| it.is_disconnected || it.is_stalled)) {
            connected.push(voter);
        }
    }
    findings.extend(reports.iter().filter(is_outsider).map(|report| describe_outsider(report, view, &members)));
    for learner in members.iter().filter(|it| it.is_learner && it.is_current && !is_automatic(it.id)) {
        findings.push(about(if learner.is_replica() { Condition::Replica } else { Condition::Learner }, learner));
    }
    let reported: Vec<_> = members.iter().map(|member| (member, report_of(member).copied())).collect();
    let compression = notices::compression(&reported, view.is_migrating).into_iter();
    findings.extend(compression.map(|text| Finding::new(Condition::Compression, text)));
    findings.extend(view.is_migrating.then(|| Finding::new(Condition::Migrating, Condition::Migrating.row().text())));
    // etcd tells its peers nothing about its health, so only a leader can judge it.
    let is_assumed = !view.has_quorum && members.iter().any(runs_etcd);
    findings.extend(is_assumed.then(|| Finding::new(Condition::Migrating, ETCD_UNCHECKED.to_owned())));
    findings.extend_from_slice(forecasts);
    let is_healthy = !findings.iter().any(|finding| finding.degrades);
    connected.retain(|voter| !conditions_of(voter).any(|row| row.is_unreliable));
    let failures_tolerated = connected.len().saturating_sub(total / 2 + 1);
    let is_in_doubt = findings.iter().filter_map(Finding::condition).any(|it| it.row().doubts_data);
    let summary = format!(
        "The cluster {}. {}, and {} is the leader. It {}{}.",
        match (is_healthy, view.alarms.is_empty()) {
            (true, _) => "is healthy",
            (false, true) if with_space <= total / 2 => "is available but degraded: it lacks the disk space for puts",
            (false, true) => "is available but degraded",
            (false, false) => "has an alarm",
        },
        match total {
            1 => "It has one voting member".to_owned(),
            _ if is_in_doubt => "Its members' data may differ".to_owned(),
            _ => format!("{up} of {total} voting members {} up to date", if up == 1 { "is" } else { "are" }),
        },
        view.member(view.leader).map_or_else(|| format!("{:x}", view.leader), Listed::label),
        match failures_tolerated {
            0 if up < total => "cannot survive another failure".to_owned(),
            0 => "cannot survive the failure of a member".to_owned(),
            1 => "can survive the failure of 1 member".to_owned(),
            count => format!("can survive the failure of {count} members"),
        },
        if is_assumed && failures_tolerated > 0 { " if its etcd members are healthy" } else { "" }
    );
    let status = Status { is_healthy, has_quorum: true, failures_tolerated, summary, ..Status::default() };
    Some(Status { findings, round_trips, members: lines, ..status })
}

fn about(condition: Condition, member: &Listed) -> Finding {
    Finding::about(condition, &member.label(), member.id)
}

fn too_old(member: &Listed, survey: &Survey) -> Option<Finding> {
    (survey.of(&member.peer_urls) == Err(Silence::TooOld)).then(|| about(Condition::MemberTooOld, member))
}

/// Describes the flags that a member lacks and one of `voters` has.
fn describe_flags(member: &Listed, report: &Report, leads: bool, voters: &[&Report]) -> Vec<Finding> {
    let lacks =
        |has: fn(&Report) -> Option<bool>| has(report) == Some(false) && voters.iter().any(|it| has(it) == Some(true));
    let differs = |text: &str| Finding::new(Condition::FlagsDiffer, format!("{} lacks {text}", report.label()));
    let (lacks_backup, mut findings) = (lacks(|it| it.has_backup), Vec::new());
    for (is_lacking, stopped, flag, done) in [
        (lacks_backup, Condition::BackupStopped, "--backup-url", "archived"),
        (lacks(|it| it.has_compaction), Condition::CompactionStopped, "--auto-compaction-retention", "compacted"),
    ] {
        // The leader also remembers the flags of voters that are down.
        if leads && (is_lacking || report.conditions().contains(stopped)) {
            findings.push(about(stopped, member));
        } else if is_lacking {
            findings
                .push(differs(&format!("{flag}, so nothing is {done} while it leads. Leader placement avoids it.")));
        }
    }
    if !lacks_backup && lacks(|it| it.has_auto_restore) {
        findings.push(differs("--backup-auto-restore, so no member would restore the backup."));
    }
    findings
}

/// Returns whether `member` did not respond to the survey, although `view` has working connections with it.
fn is_only_connected(view: &Report, member: &Listed, survey: &Survey) -> bool {
    survey.of(&member.peer_urls).is_err() && view.member(member.id).is_some_and(|it| !it.is_disconnected)
}

/// Returns a member that knows of a committed entry that none of the running voters in `view` has. It votes for none of
/// them. The logs of damaged members, and of those that send no report, may have the entry.
fn witness_of_loss<'a>(view: &Report, reports: &[&'a Report], survey: &Survey) -> Option<&'a Report> {
    let related = reports.iter().copied().filter(|it| it.shares_history(view));
    let witness =
        related.clone().filter(|it| it.missing_index > 0).max_by_key(|it| (it.missing_term, it.missing_index))?;
    let lacks = |voter: &Listed| match related.clone().find(|it| it.member_id == voter.id) {
        Some(it) => !it.is_fenced && (it.last_term, it.last_index) < (witness.missing_term, witness.missing_index),
        None => !survey.is_opaque(&voter.peer_urls) && !is_only_connected(view, voter, survey),
    };
    view.members.iter().filter(|it| !it.is_learner).all(lacks).then_some(witness)
}

fn describe_stalls<'a>(reports: impl Iterator<Item = &'a Report>) -> Vec<Finding> {
    let sorted = |mut names: [String; 2]| {
        names.sort();
        names
    };
    let links = reports.flat_map(|report| report.members.iter().map(move |member| (report, member)));
    let stalled =
        links.filter(|(_, member)| member.is_stalled).map(|(report, it)| sorted([report.label(), it.label()]));
    stalled.collect::<BTreeSet<_>>().iter().map(|names| Finding::between(Condition::LinkStalled, names)).collect()
}

/// Describes a member that reports no problem of its own.
fn describe_member(member: &Listed, report: Option<&Report>, is_migrating: bool) -> Option<Finding> {
    let condition = match report.map(Report::conditions) {
        Some(own) if !member.is_active || own.contains(Condition::NoLeader) => Condition::NoLeader,
        None if !member.is_active && member.is_replica() => Condition::ReplicaDown,
        None if !member.is_active && is_migrating => {
            let text = format!(
                "{} is down. Start it again, or replace it manually. If it is already running, check its log, its \
                 disk and its network.",
                member.label()
            );
            return Some(Finding::new(Condition::MemberDown, text));
        }
        None if !member.is_active => Condition::MemberDown,
        _ if member.is_outpaced => Condition::MemberOutpaced,
        _ if member.is_learner && is_automatic(member.id) => Condition::MemberJoining,
        _ if !member.is_current => Condition::MemberBehind,
        Some(own) if own.contains(Condition::Stale) => Condition::Stale,
        _ => return None,
    };
    Some(about(condition, member))
}

fn describe_outsider(report: &Report, view: &Report, members: &[Listed]) -> Finding {
    let (condition, text) = match report.phase() {
        Phase::Empty if report.joins != 0 => (Condition::MemberJoining, describe_empty(report)),
        Phase::Empty => (Condition::MemberWaiting, describe_empty(report)),
        _ if report.shares_history(view) => (
            Condition::Removed,
            Finding::about(Condition::Removed, &report.label(), 0).text + &last_copy_warning(report),
        ),
        _ => (Condition::HistoryConflict, describe_conflict(report, view)),
    };
    let text = if report.is_stopped { format!("{} needs attention. {}", report.label(), report.problem) } else { text };
    let displaces = members.iter().any(|member| !member.is_active && member.peer_urls == report.peer_urls);
    Finding::new(if displaces && !condition.row().degrades { Condition::MemberDown } else { condition }, text)
}

fn describe_empty(report: &Report) -> String {
    format!("{} is empty. {}", report.label(), report.problem)
}

/// Returns the summary and the findings of a cluster that cannot commit a write.
fn without_quorum(own: &Report, reports: &[&Report], survey: &Survey) -> (String, Vec<Finding>) {
    let outage = |text: String| Finding::new(Condition::NoQuorum, text);
    let holders = reports.iter().copied().filter(|report| report.phase() == Phase::Member);
    let Some(newest) = holders.clone().max_by_key(|report| report.rank()) else {
        let describe = |report: &&Report| match report.phase() {
            Phase::Empty => describe_empty(report),
            _ if report.history().is_restored() => {
                format!("{} has restored data, and is waiting for the other initial members.", report.label())
            }
            _ => format!("{} is waiting for the other initial members.", report.label()),
        };
        let summary = "The cluster is not available: no reachable member has data to serve.".to_owned();
        return (summary, reports.iter().map(describe).map(outage).collect());
    };
    let problems = holders.clone().flat_map(Report::problems);
    let loss = witness_of_loss(newest, reports, survey).map(|witness| {
        let (index, name) = (witness.missing_index, witness.label());
        let cause = format!(
            "Log entry {index} was committed, but none of the running voters has it, so a disk has lost writes or was \
             reverted. {name} prevents an election without that entry only until it is restarted."
        );
        [cause, recovery_advice(reports, survey)].map(outage)
    });
    if holders.clone().any(|report| report.is_stopped) {
        let summary = "The cluster is not available: members have outdated data, and do not serve it.".to_owned();
        return (summary, problems.chain(loss.into_iter().flatten()).collect());
    }
    if !holders.clone().all(|report| report.shares_history(newest)) {
        let summary = "The cluster is not available: it has no leader.".to_owned();
        return (summary, vec![Finding::new(Condition::HistoryConflict, recovery_advice(reports, survey))]);
    }
    let voters: Vec<&Listed> = newest.members.iter().filter(|member| !member.is_learner).collect();
    let absence = |voter: &&Listed| {
        let problem = match survey.of(&voter.peer_urls) {
            _ if holders.clone().any(|it| it.member_id == voter.id && it.is_lost) => "has lost its data directory",
            _ if reports.iter().any(|it| it.member_id == voter.id && it.shares_history(newest)) => return None,
            Err(Silence::Etcd | Silence::TooOld) => return None,
            Err(_) if holders.clone().any(|it| is_only_connected(it, voter, survey)) => return None,
            Err(_) => "is down or unreachable",
            Ok(report) if report.phase() == Phase::Empty => "has lost its data, and cannot rejoin without a quorum",
            Ok(_) => "has data from a different cluster or member",
        };
        Some(format!("{} {problem}.", voter.label()))
    };
    let mut findings: Vec<Finding> = voters.iter().filter_map(absence).map(outage).collect();
    findings.sort_by(|one, other| one.text.cmp(&other.text));
    let (running, total) = (voters.len() - findings.len(), voters.len());
    let up = voters.iter().filter(|voter| absence(voter).is_none() && too_old(voter, survey).is_none()).count();
    findings.extend(problems);
    // A member that is behind does not name its leader.
    let follows = |it: &Report| {
        it.leader != it.member_id
            && !it.conditions().iter().any(|it| matches!(it, Condition::NoLeader | Condition::Electing))
    };
    let has_etcd = voters.iter().any(|it| survey.of(&it.peer_urls) == Err(Silence::Etcd));
    let is_led_by_etcd = has_etcd && holders.clone().all(follows);
    // A member that only refuses puts still votes, and commits deletes.
    let has_fault = |it: &Finding| match it.condition() {
        Some(Condition::DiskFull | Condition::DiskFullAlone) => false,
        // It still stores the leader's entries.
        Some(Condition::FencedMigrating) => !is_led_by_etcd,
        Some(Condition::DiskSlow) | None => true,
        Some(other) => other.row().is_unreliable,
    };
    let is_impaired = |voter: &&&Listed| {
        holders.clone().any(|it| it.member_id == voter.id && !it.is_lost && it.problems().iter().any(has_fault))
    };
    let is_left_behind = |it: &Report| {
        let has = |condition| it.conditions().contains(condition);
        it.is_migrating && has(Condition::Stale) && (has(Condition::DiskBehind) || has(Condition::SnapshotSpace))
            || is_led_by_etcd && (has(Condition::Stale) || has(Condition::FencedMigrating))
    };
    // Such a member hears from no leader.
    let has_no_log = |it: &Report| {
        it.conditions()
            .iter()
            .any(|it| matches!(it, Condition::DirectoryLost | Condition::LogFull | Condition::LogFailed))
    };
    let ask_etcd = || Finding::new(Condition::Migrating, CHECK_ETCD.to_owned());
    let stalls = describe_stalls(holders.clone());
    // A new member knows no voters until a peer that it accepts has sent it the log.
    let has_skipped_a_release = match total {
        0 => survey.too_old().next().is_some(),
        _ => up <= total / 2 && running > total / 2,
    };
    let summary = if up > total / 2 && up - voters.iter().filter(is_impaired).count() <= total / 2 {
        findings.push(outage("No write can commit until a majority of the voting members works.".to_owned()));
        "The cluster is not available: too many of its voting members need attention.".to_owned()
    } else if let Some(loss) = loss.filter(|_| up > total / 2) {
        findings.extend(loss);
        "The cluster is not available: its running voters lack a committed write.".to_owned()
    } else if up > total / 2 && !stalls.is_empty() {
        findings.push(outage(Condition::NoQuorum.row().message.to_owned()));
        findings.extend(stalls);
        "The cluster is not available: log entries do not get through between its members.".to_owned()
    } else if up > total / 2 && holders.clone().all(is_left_behind) {
        findings.push(ask_etcd());
        "The cluster has a leader, but only its etcd members can tell whether it is available.".to_owned()
    } else if up > total / 2 && has_etcd && holders.clone().all(has_no_log) {
        findings.push(ask_etcd());
        "Only the cluster's etcd members can tell whether it is available.".to_owned()
    } else if has_skipped_a_release {
        // No data is lost, and the refused voters may be serving clients.
        let (name, oldest) = (own.label(), OLDEST_PEER.name);
        findings.push(outage(format!("Restart {name} on the other members' release, which opens its data.")));
        format!("The cluster is not available through {name}: every member must be upgraded to {oldest} first.")
    } else if up > total / 2 || total == 0 {
        findings.push(outage("If that lasts, check the network between the members, and their disks.".to_owned()));
        "The cluster is not available: it is electing a leader.".to_owned()
    } else {
        if own.is_replica() && holders.clone().all(Report::is_replica) {
            let text = "This is the view of a read replica, which may only be cut off. Check the voters first.";
            findings.push(outage(text.to_owned()));
        }
        // These may be restoring the backup, or waiting for another member before they do.
        let empty = reports.iter().filter(|it| it.phase() == Phase::Empty && it.backup.is_some());
        findings.extend(empty.filter(|it| !it.problem.starts_with(NO_QUORUM)).map(|it| outage(describe_empty(it))));
        let is_expired = |it: &Warning| it.topic() == Topic::PeerCertificate && it.has_expired();
        findings.push(outage(match holders.clone().flat_map(|report| &report.warnings).any(is_expired) {
            true => {
                "The other members may be running, so first renew the peer certificates of every member.".to_owned()
            }
            false => recovery_advice(reports, survey),
        }));
        let quorum = total / 2 + 1;
        format!("The cluster is not available: a quorum needs {quorum} of its {total} voting members, and it has {up}.")
    };
    (summary, findings)
}

const CHECK_ETCD: &str = "Run `etcdctl endpoint health --cluster` to check the etcd members.";
const ETCD_UNCHECKED: &str = "While etcd leads, the etcd members are only known to be running. Run `etcdctl endpoint \
    health --cluster` before you stop a member.";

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
    fn an_empty_or_outdated_member_uses_the_newest_member_list() {
        let empty = Report { phase: Phase::Empty.into(), member_id: 9, members: Vec::new(), ..member(1, 0) };
        let outdated = Report { members: member(1, 0).members[..2].to_vec(), ..member(1, 0) };
        let mut holder = Report { last_index: 5, ..member(2, 0) };
        holder.members[0].is_disconnected = true;
        let mut survey = Survey::default();
        survey.insert(holder.peer_urls[0].clone(), Ok(holder));
        for own in [&empty, &outdated] {
            assert_eq!(Vec::from_iter(Status::member_urls(own, &survey)), ["http://m2:1", "http://m3:1"]);
            assert_eq!(Status::of(own, &survey).members.len(), 3);
        }
        assert!(Status::of(&empty, &survey).details.concat().contains("m1 has lost its data"));
        assert_eq!(Status::member_urls(&Report { history_id: 8, ..outdated }, &survey).len(), 1);
    }

    #[test]
    fn the_status_names_the_situation() {
        let foreign = Report { history_id: 8, last_term: 9, ..member(2, 0) };
        let sole = Report { members: member(1, 1).members[..1].to_vec(), ..member(1, 1) };
        let alarmed = Report { alarms: vec![AlarmType::Nospace as i32], ..member(1, 1) };
        let unfit = |id| Report { findings: vec![Finding::own(Condition::DiskStalled)], ..member(id, 1) };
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
        let hung = |id| Report { findings: vec![Finding::own(Condition::DiskHung)], ..member(id, 1) };
        let full = |id| Report { findings: vec![Finding::own(Condition::DiskFull)], ..member(id, 1) };
        let mut witness = hung(2);
        witness.members[2].codes = vec![Condition::DiskHung.code().to_owned()];
        let mut cut_off = member(2, 1);
        cut_off.members[2].is_disconnected = true;
        for (reports, has_quorum, text) in [
            (vec![member(1, 2), member(2, 2), member(3, 2)], true, "is healthy"),
            (vec![member(1, 1), cut_off], true, "cannot survive the failure of a member"),
            (vec![stalled(1), member(2, 1), member(3, 1)], true, "between m1 and m2 carries heartbeats"),
            (vec![stalled(0), member(2, 0)], false, "log entries do not get through"),
            (vec![member(1, 1), hung(2), member(3, 1)], true, "cannot survive the failure"),
            (vec![member(1, 1), hung(2), hung(3)], false, "too many of its voting members need attention"),
            (vec![member(1, 1), witness], false, "not available"),
            (vec![member(1, 1), full(2), member(3, 1)], true, "is available but degraded. 3 of 3"),
            (vec![member(1, 1), full(2), full(3)], true, "degraded: it lacks the disk space for puts"),
            (vec![alarmed], true, "The NOSPACE alarm"),
            (vec![member(1, 0), member(2, 0)], false, "electing a leader"),
            (vec![member(1, 1), unfit(2), member(3, 1)], true, "cannot survive the failure"),
            (vec![archiving(1, true), archiving(2, false), member(3, 1)], true, "m2 lacks --backup-url"),
            (vec![archiving(1, false), archiving(2, true), member(3, 1)], true, "backup_stopped"),
            (vec![member(1, 1), archiving(2, true), member(3, 1)], true, "is healthy"),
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
                (text == "is healthy" || text.contains("m2 lacks"), has_quorum),
                "{status:?}"
            );
            assert!(format!("{status:?}").contains(text), "{status:?}");
        }
    }

    #[test]
    fn members_that_are_too_old_call_for_an_upgrade_instead_of_a_recovery() {
        let mut survey = Survey::default();
        (2..=3).for_each(|id| survey.insert(format!("http://m{id}:1"), Err(Silence::TooOld)));
        let mut own = member(1, 0);
        own.members[1..].iter_mut().for_each(|other| other.is_disconnected = true);
        let status = Status::of(&own, &survey);
        assert!(!status.has_quorum && status.summary.contains("must be upgraded to 0.3.0 first"), "{status:?}");
        assert_eq!(
            Vec::from_iter(status.members.iter().map(|it| &it.state)),
            ["ok", "member_too_old", "member_too_old"]
        );
        let details = status.details.concat();
        assert!(details.contains("Restart m1 on the other members' release") && !details.contains("lost"), "{details}");
        assert!(!Status::is_majority_lost(&own, &survey));

        let added = Status::of(&Report { members: Vec::new(), ..own }, &survey);
        assert_eq!(added.summary, status.summary);
        assert!(added.details.concat().contains("http://m2:1 runs a release older than 0.3.0"), "{added:?}");
    }

    #[test]
    fn a_member_whose_data_may_be_wrong_is_not_called_up_to_date() {
        let summary = |own: Report, others: [Report; 2]| {
            let mut survey = Survey::default();
            others.into_iter().for_each(|it| survey.insert(it.peer_urls[0].clone(), Ok(it)));
            Status::of(&own, &survey).summary
        };
        let second = |condition| {
            let mut report = member(2, 1);
            report.add(Finding::own(condition));
            summary(member(1, 1), [report, member(3, 1)])
        };
        let alarmed = Report { alarms: vec![AlarmType::Corrupt as i32], ..member(1, 1) };
        let doubts = [Condition::Corrupt, Condition::Disputed, Condition::FencedMigrating].map(second);
        for text in doubts.into_iter().chain([summary(alarmed, [member(2, 1), member(3, 1)])]) {
            assert!(text.contains("data may differ") && !text.contains("up to date"), "{text}");
        }
        for condition in [Condition::Outdated, Condition::SnapshotSpace, Condition::DiskBehind] {
            assert!(second(condition).contains("2 of 3 voting members are up to date"), "{condition:?}");
        }
        assert!(second(Condition::DiskSlow).contains("3 of 3 voting members are up to date"));
    }

    #[test]
    fn a_member_that_is_behind_etcd_members_does_not_claim_an_outage() {
        let mut own = Report { is_migrating: true, ..member(1, 0) };
        let mut survey = Survey::default();
        (2..=3).for_each(|id| survey.insert(format!("http://m{id}:1"), Err(Silence::Etcd)));
        for condition in [Condition::Stale, Condition::DiskBehind] {
            own.add(Finding::own(condition));
            let status = Status::of(&own, &survey);
            assert!(!status.is_healthy && status.summary.starts_with("The cluster has a leader"), "{status:?}");
        }
    }

    #[test]
    fn fenced_members_under_an_etcd_leader_do_not_claim_an_outage() {
        let [own, other] = [1, 2].map(|id| {
            let mut report = Report { is_migrating: true, is_fenced: true, ..member(id, 0) };
            report.add(Finding::own(Condition::Stale));
            report.add(Finding::own(Condition::FencedMigrating));
            report
        });
        let mut survey = Survey::default();
        survey.insert("http://m2:1".to_owned(), Ok(other));
        survey.insert("http://m3:1".to_owned(), Err(Silence::Etcd));
        let status = Status::of(&own, &survey);
        assert!(!status.is_healthy && status.summary.starts_with("The cluster has a leader"), "{status:?}");
    }
}
