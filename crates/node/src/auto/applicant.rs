//! Decides what a process without data does: join a cluster, bootstrap one, or wait.

use std::collections::{BTreeMap, BTreeSet};

use cetera_bugs::{Bug, is_injected};
use cetera_rng::Rng;
use cetera_rng::member_id::{automatic_id, replica_id};
use cetera_state::EMPTY_ORIGIN;
use cetera_state::member::Member;
use cetera_state::version::OLDEST_PEER;

use super::admission::{JoinReply, MIGRATING, OTHER_PROCESS, Outcome, Policy, REPLICA_MIGRATING};
use super::advice::{NO_QUORUM, PREPARING, READY, recovery_advice};
use super::compression::CompressionReport;
use super::protection::check_founders;
use super::report::{BackupEnd, Phase, Report, Silence, Survey, label, overlap};

/// The election timeouts before a bootstrap, in which members that the list omits can dial this process.
const LISTENING_ELECTIONS: u64 = 1;
/// How long a caller is remembered, unless it turns out to list this process.
const CALLER_MS: u64 = 10_000;
/// The delay before the backup is read again after a failure or a disagreement.
const PREPARE_AGAIN_MS: u64 = 10_000;
/// The limit on callers, and on learned URLs.
const URLS_MAX: usize = 64;

/// An applicant's flags and the state of its data directory.
#[derive(Clone, Debug)]
pub struct Plan {
    /// The members in `--initial-cluster`.
    pub members: Vec<Member>,
    /// This process's entry in that list.
    pub own: Member,
    pub cluster_id: u64,
    /// See [`super::Policy::hash_token`].
    pub token: u64,
    /// `--initial-cluster-bootstrap`.
    pub may_bootstrap: bool,
    /// Whether the directory holds data that was set aside after a removal.
    pub was_removed: bool,
    pub election_ms: u64,
    /// `--read-replica`.
    pub is_replica: bool,
}

impl Plan {
    fn new_id(&self, rng: &mut Rng) -> u64 {
        if self.is_replica { replica_id(rng.next_u64()) } else { automatic_id(rng.next_u64()) }
    }
}

/// The shell's next action. It then takes another survey, except after `Bootstrap`.
#[derive(Clone, Debug, Eq, PartialEq)]
pub enum Step {
    /// The applicant's report has the reason.
    Wait,
    /// Ask the leader at this URL, and pass its response to [`Applicant::replied`].
    Join(String),
    /// Check the backup, stage a restore if that is enabled, and call [`Applicant::prepared`].
    Prepare,
    /// Start as an initial member on the prepared state.
    Bootstrap,
}

/// The identity with which an admitted applicant creates its data directory.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct Joined {
    pub member_id: u64,
    pub cluster_id: u64,
    pub others: Vec<Member>,
}

#[derive(Debug)]
pub struct Applicant {
    plan: Plan,
    report: Report,
    rng: Rng,
    started_ms: u64,
    /// The URLs of unlisted members that dialed this process, and when they last did.
    callers: BTreeMap<String, u64>,
    /// The URLs and names of other members of this process's cluster, which the list may omit.
    learned: BTreeMap<String, String>,
    /// The members that the restored backup has and the list omits. They may have newer data.
    archived: Vec<Member>,
    /// Whether members with data but no leader held this process back in the last survey.
    needs_backup: bool,
    /// Whether the cluster is known to have existed.
    knows_data: bool,
    /// When the last preparation ended, and its origin or problem.
    prepared: Option<(u64, Result<u64, String>)>,
}

impl Applicant {
    /// `nonce` must be random.
    pub fn new(plan: Plan, nonce: u64, now_ms: u64) -> Applicant {
        let mut rng = Rng::new(nonce);
        let report = Report {
            phase: Phase::Empty.into(),
            name: plan.own.name.clone(),
            peer_urls: plan.own.peer_urls.clone(),
            member_id: plan.new_id(&mut rng),
            cluster_id: plan.cluster_id,
            token: plan.token,
            // A member that was displaced must not displace its successor.
            may_displace: !plan.was_removed,
            problem: LOOKING.to_owned(),
            compression: Some(CompressionReport::default()),
            ..Report::default()
        };
        let (callers, learned, knows_data) = (BTreeMap::new(), BTreeMap::new(), plan.was_removed);
        Applicant {
            plan,
            report,
            rng,
            started_ms: now_ms,
            callers,
            learned,
            archived: Vec::new(),
            needs_backup: false,
            knows_data,
            prepared: None,
        }
    }

    /// Reports how this process would protect the data. `policy` is the one that it would have as a leader.
    pub fn describe(&mut self, policy: Policy) {
        policy.describe(&mut self.report);
    }

    pub fn report(&self) -> &Report {
        &self.report
    }

    /// Returns whether nothing suggests that the cluster has existed before.
    pub fn is_first_bootstrap(&self) -> bool {
        self.plan.may_bootstrap && !self.knows_data
    }

    /// Returns the URLs to survey, including this process's own.
    pub fn urls(&self) -> BTreeSet<String> {
        let archived = self.archived.iter().flat_map(|member| &member.peer_urls);
        self.listed_urls().chain(self.learned.keys()).chain(self.callers.keys()).chain(archived).cloned().collect()
    }

    /// Returns the URLs of the members that it has seen with data, and of their leaders.
    pub fn learned_urls(&self) -> Vec<String> {
        self.learned.keys().cloned().collect()
    }

    /// Returns whether the shell should read the backup, if there is one, and call [`Applicant::inspected`].
    pub fn needs_backup(&self) -> bool {
        self.needs_backup
    }

    /// Takes the end of the backup, or `None` if it has not been read.
    pub fn inspected(&mut self, end: Option<BackupEnd>) {
        (self.report.has_backup, self.report.backup) = (Some(true), end);
    }

    /// Takes the end and the members of a backup that was restored automatically. [`Applicant::prepared`] follows.
    pub fn staged(&mut self, end: BackupEnd, members: Vec<Member>) {
        self.inspected(Some(end));
        let is_listed = |member: &Member| self.plan.members.iter().any(|it| overlap(&it.peer_urls, &member.peer_urls));
        let (listed, mut omitted): (Vec<_>, Vec<_>) = members.into_iter().partition(is_listed);
        // A list without any archived member describes a move to other hosts. A member without client URLs never ran.
        omitted.retain(|member| !listed.is_empty() && !member.client_urls.is_empty());
        self.archived = omitted;
    }

    /// Records that a member with these peer URLs dialed this process.
    pub fn called_by(&mut self, urls: &[String], now_ms: u64) {
        if self.listed_urls().any(|url| urls.contains(url)) {
            return;
        }
        for url in urls {
            if self.callers.len() < URLS_MAX || self.callers.contains_key(url) {
                self.callers.insert(url.clone(), now_ms);
            }
        }
    }

    /// Decides from a survey of [`Applicant::urls`] that began after the previous step.
    pub fn decide(&mut self, survey: &Survey, now_ms: u64) -> Step {
        self.callers.retain(|_, called_ms| now_ms < *called_ms + CALLER_MS);
        let holders = self.holders(survey);
        self.learn(&holders);
        self.needs_backup = false;
        let decided = match holders.iter().all(|(_, holder)| self.is_covered(holder)) {
            true if self.plan.is_replica => Err(self.without_cluster(survey)),
            true => self.bootstrap(survey, now_ms),
            false => self.join(&holders, survey),
        };
        decided.unwrap_or_else(|problem| {
            (self.report.problem, self.report.joins) = (problem, 0);
            Step::Wait
        })
    }

    /// Takes the origin of the state to bootstrap from, or the reason that there is none.
    pub fn prepared(&mut self, result: Result<u64, String>, now_ms: u64) {
        let refuse = |cause: &str, remedy: &str| {
            Err(format!(
                "Every member is empty, and it will not create an empty cluster, because {cause}. Bring back the \
                 volumes or restore a backup. To start over without the data, {remedy}."
            ))
        };
        let result = match result {
            Ok(EMPTY_ORIGIN) if self.plan.was_removed => {
                refuse("its data directory holds a removed member's data", "move that data away and restart it")
            }
            Ok(EMPTY_ORIGIN) if !self.plan.may_bootstrap => {
                refuse("--initial-cluster-bootstrap is false", "restart the members without that flag")
            }
            Ok(EMPTY_ORIGIN) if self.knows_data => refuse("it has seen this cluster with data", "restart the members"),
            result => result,
        };
        // The others act on the origin, so it is withheld until the omitted members have been asked.
        self.report.origin = if self.archived.is_empty() { *result.as_ref().unwrap_or(&0) } else { 0 };
        self.prepared = Some((now_ms, result));
    }

    /// Takes the leader's response, and returns this member's identity once it is admitted.
    pub fn replied(&mut self, reply: JoinReply) -> Option<Joined> {
        let outcome = reply.outcome();
        if outcome != Outcome::Refused && reply.applicant != self.report.member_id {
            OTHER_PROCESS.clone_into(&mut self.report.problem);
            return None;
        }
        self.report.problem = reply.reason;
        match outcome {
            Outcome::Refused | Outcome::InProgress => {}
            // Otherwise this process would take over as soon as that member restarts.
            Outcome::Duplicate => self.report.may_displace = false,
            Outcome::Expired => self.report.member_id = self.plan.new_id(&mut self.rng),
            Outcome::Accepted => {
                let others = reply.members.into_iter().filter(|member| member.id != reply.member_id);
                let others = others.map(|it| Member { id: it.id, peer_urls: it.peer_urls, ..Member::default() });
                return Some(Joined {
                    member_id: reply.member_id,
                    cluster_id: self.report.joins,
                    others: others.collect(),
                });
            }
        }
        None
    }

    fn listed_urls(&self) -> impl Iterator<Item = &String> {
        self.plan.members.iter().flat_map(|member| &member.peer_urls)
    }

    /// Returns the peers that may hold data. A caller counts only if it lists this process, because it may be dialing an
    /// address that its cluster no longer owns.
    fn holders<'a>(&self, survey: &'a Survey) -> Vec<(&'a String, &'a Report)> {
        let is_known = |url: &String| self.listed_urls().chain(self.learned.keys()).any(|known| known == url);
        let members = survey.reports().filter(|(_, report)| report.phase() == Phase::Member);
        let is_archived = |url: &String, report: &Report| {
            self.archived.iter().any(|it| it.id == report.member_id && it.peer_urls.contains(url))
        };
        members
            .filter(|(url, report)| is_known(url) || is_archived(url, report) || report.lists(&self.report.peer_urls))
            .collect()
    }

    /// Remembers the members that have data, and their leaders.
    fn learn(&mut self, holders: &[(&String, &Report)]) {
        self.knows_data |= !holders.is_empty();
        for (url, report) in holders {
            let leader = report.member(report.leader).into_iter();
            let leader = leader.flat_map(|it| it.peer_urls.iter().map(move |url| (url.clone(), it.label())));
            self.learned.extend(leader.chain([((*url).clone(), report.label())]).take(URLS_MAX - self.learned.len()));
        }
    }

    /// Returns whether the listed members can restore the backup without `holder`, and lose none of its data.
    fn is_covered(&self, holder: &Report) -> bool {
        let is_archived = self.report.backup.as_ref().is_some_and(|backup| backup.is_complete_for(holder));
        let is_listed = self.listed_urls().any(|url| holder.peer_urls.contains(url));
        is_archived && holder.leader == 0 && !holder.is_forcing && !is_listed
    }

    fn join(&mut self, holders: &[(&String, &Report)], survey: &Survey) -> Result<Step, String> {
        (self.prepared, self.report.origin) = (None, 0);
        let led = holders.iter().filter(|(_, report)| report.leader != 0);
        let Some((url, leader)) = led.clone().max_by_key(|(_, report)| (report.has_quorum, report.last_term)) else {
            if is_injected(Bug::WipedMemberKeepsId) {
                return Ok(Step::Bootstrap);
            }
            self.needs_backup = true;
            let empty = survey.reports().filter(|(_, report)| report.phase() == Phase::Empty);
            let reports: Vec<_> = holders.iter().copied().chain(empty).map(|it| it.1).chain([&self.report]).collect();
            return Err(format!("{NO_QUORUM} {}", recovery_advice(&reports, survey)));
        };
        // The cluster is running, so the backup and its members will change.
        (self.report.backup, self.archived) = (None, Vec::new());
        if let Some((_, other)) = led.clone().find(|(_, report)| !report.shares_history(leader)) {
            return Err(format!(
                "It cannot join, because {} and {} belong to different clusters. Correct --initial-cluster, or stop \
                 the member that has the wrong data.",
                leader.label(),
                other.label()
            ));
        }
        if leader.is_migrating {
            return Err(if self.plan.is_replica { REPLICA_MIGRATING } else { MIGRATING }.to_owned());
        }
        if leader.leader != leader.member_id {
            return Err("It is waiting for the leader, which is unreachable.".to_owned());
        }
        self.report.joins = leader.cluster_id;
        Ok(Step::Join((*url).clone()))
    }

    /// Explains why a read replica waits although no member has data.
    fn without_cluster(&self, survey: &Survey) -> String {
        if survey.too_old().next().is_some() {
            format!("Its cluster runs a release older than {0}. Upgrade every member to {0} first.", OLDEST_PEER.name)
        } else if self.plan.members.iter().any(|member| survey.of(&member.peer_urls) == Err(Silence::Etcd)) {
            REPLICA_MIGRATING.to_owned()
        } else {
            "It is a read replica, so it waits for a running cluster to join. Check --initial-cluster.".to_owned()
        }
    }

    fn bootstrap(&mut self, survey: &Survey, now_ms: u64) -> Result<Step, String> {
        let peers = self.empty_peers(survey)?;
        self.check_omitted(survey).inspect_err(|_| self.report.origin = 0)?;
        if now_ms < self.started_ms + LISTENING_ELECTIONS * self.plan.election_ms {
            return Err(LOOKING.to_owned());
        }
        let differs = |origin: u64| peers.iter().find(|peer| ![0, origin].contains(&peer.origin));
        let is_due = |(at_ms, result): &(u64, Result<u64, String>)| {
            now_ms >= at_ms + PREPARE_AGAIN_MS && !result.as_ref().is_ok_and(|origin| differs(*origin).is_none())
        };
        let Some((_, result)) = self.prepared.as_ref().filter(|prepared| !is_due(prepared)) else {
            if self.prepared.is_none() {
                PREPARING.clone_into(&mut self.report.problem);
            }
            self.report.origin = 0;
            return Ok(Step::Prepare);
        };
        self.report.origin = result.clone()?;
        if let Some(peer) = differs(self.report.origin) {
            return Err(format!(
                "It would start from other data than {}. Give every member the same backup flags or restore the same \
                 snapshot on each, and stop any cluster that still writes to the backup.",
                peer.label()
            ));
        }
        // Each member reads a backup with its own credentials, so refusing a restore would protect nothing.
        if *result == Ok(EMPTY_ORIGIN) {
            check_founders(&[&peers[..], &[&self.report]].concat())?;
        }
        match peers.iter().find(|peer| peer.origin == 0) {
            Some(peer) => Err(format!("{READY} {}.", peer.label())),
            None => Ok(Step::Bootstrap),
        }
    }

    /// Fails if a known member that the list omits does not respond, because it may have the newest data.
    fn check_omitted(&self, survey: &Survey) -> Result<(), String> {
        let silence = |url: &String| survey.of(std::slice::from_ref(url)).err();
        let learned = self.learned.iter().filter_map(|(url, name)| Some((name.clone(), silence(url)?)));
        let archived =
            self.archived.iter().filter_map(|it| Some((label(&it.name, it.id), survey.of(&it.peer_urls).err()?)));
        match learned.chain(archived).min_by(|one, other| one.0.cmp(&other.0)) {
            Some((name, Silence::Etcd | Silence::TooOld)) => Err(format!(
                "It is waiting for {name}, which runs etcd or a release older than {}, and may have newer data than \
                 any backup. Upgrade {name}, or restore a backup manually.",
                OLDEST_PEER.name
            )),
            Some((name, Silence::Misdirected)) => Err(format!(
                "It is waiting for {name}, which may have newer data than any backup. The process at its address \
                 responds with another peer URL, so correct that URL or the DNS record, or restore a backup manually."
            )),
            Some((name, Silence::Unreachable)) => Err(format!(
                "It is waiting for {name}, which is unreachable and may have newer data than any backup. Start {name}, \
                 on an empty data directory if its data is lost. If its host is gone for good, restore a backup \
                 manually."
            )),
            None if self.callers.keys().any(|url| silence(url).is_some()) => Err(UNKNOWN_CALLER.to_owned()),
            None => Ok(()),
        }
    }

    /// Returns the other listed members, if all of them describe the same new cluster.
    fn empty_peers<'a>(&self, survey: &'a Survey) -> Result<Vec<&'a Report>, String> {
        let (mut peers, mut problems) = (Vec::new(), Vec::new());
        let too_old = format!("runs a release older than {0}, so upgrade its cluster to {0} first", OLDEST_PEER.name);
        for member in &self.plan.members {
            let problem = match survey.of(&member.peer_urls) {
                Ok(report) if *member == self.plan.own && report.member_id == self.report.member_id => continue,
                Ok(_) if *member == self.plan.own => return Err(OTHER_PROCESS.to_owned()),
                Ok(report) if report.name != member.name => "has another --name",
                Ok(report) if report.is_replica() => {
                    "is a read replica, so remove it from the --initial-cluster of the voting members"
                }
                Ok(report)
                    if report.cluster_id != self.plan.cluster_id
                        && report.phase() == Phase::Unstarted
                        && report.history().is_restored() =>
                {
                    "was restored, so restore the same snapshot here, or restore it again as a one-member cluster"
                }
                Ok(report) if report.cluster_id != self.plan.cluster_id => {
                    "has a different --initial-cluster or --initial-cluster-token"
                }
                Ok(report) => {
                    peers.push(report);
                    continue;
                }
                Err(Silence::Unreachable) if *member == self.plan.own => {
                    "is unreachable even from itself, so check its peer URL and certificates"
                }
                Err(Silence::Unreachable) => "is unreachable",
                Err(Silence::Etcd) => "runs etcd",
                Err(Silence::TooOld) => &too_old,
                Err(Silence::Misdirected) => "responds with another peer URL than --initial-cluster lists",
            };
            problems.push(format!("{} {problem}", label(&member.name, member.id)));
        }
        if problems.is_empty() {
            return Ok(peers);
        }
        problems.sort();
        Err(format!(
            "It is waiting for a cluster to join, or for every member to confirm that it is empty: {}.",
            problems.join("; ")
        ))
    }
}

/// Rejects a list that predates the cluster's growth, because the omitted members could still have a quorum. A list
/// without any archived member describes a move to other hosts.
pub fn check_list(archived: &[Member], listed: &[Member]) -> Result<(), String> {
    let is_listed =
        |member: &&Member| listed.iter().flat_map(|it| &it.peer_urls).any(|url| member.peer_urls.contains(url));
    let (named, omitted): (Vec<_>, Vec<_>) = archived.iter().filter(|member| !member.is_learner).partition(is_listed);
    if named.is_empty() || omitted.len() <= named.len() {
        return Ok(());
    }
    let names: Vec<&str> = omitted.iter().map(|member| &*member.name).collect();
    Err(format!("--initial-cluster omits {}, which may still have a quorum; list every member", names.join(", ")))
}

const LOOKING: &str = "It is looking for its cluster.";
const UNKNOWN_CALLER: &str = "It is waiting, because a member that --initial-cluster omits has called it, but is \
                              unreachable or does not report its state. Its log has that member's address. \
                              Make it reachable, upgrade it, or stop it.";
