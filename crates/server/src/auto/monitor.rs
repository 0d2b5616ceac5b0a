//! Surveys the other members on behalf of a member that has data, for its readiness and whenever its place is in doubt.
//! A member without `auto` needs only the former.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;
use std::sync::{Arc, mpsc};
use std::time::{Duration, Instant};

use cetera_log as log;
use cetera_node::auto::{ForceRequest, Listed, Report, Status, Survey, Verdict, is_cut_off, review};

use crate::node_thread::NodeHandle;
use crate::overview::{self, Overview, has_leader};

const STARTING_INTERVAL: Duration = Duration::from_millis(100);
const INTERVAL: Duration = Duration::from_secs(1);
/// The interval between surveys of listed URLs that are not members, while this member has a leader.
const OUTSIDER_INTERVAL: Duration = Duration::from_secs(10);
/// The time without a leader before the status is logged, and between repetitions.
const EXPLAIN_DELAY: Duration = Duration::from_secs(10);
const EXPLAIN_INTERVAL: Duration = Duration::from_secs(60);

/// For this many surveys, a sole member repeats them without delay if a listed URL does not respond, as when DNS is late.
const EARLY_ROUNDS: u64 = 60;
/// For this many, it also withholds its verdict, and so does not serve.
const WITHHELD_ROUNDS: u64 = 3;
/// How many surveys in a row must agree before a member is forced. Others that were asked too notice that meanwhile.
const FORCE_ROUNDS: u32 = 3;
/// How many checks in a row must find a running voter disconnected before this member is unready.
const CUT_OFF_ROUNDS: u32 = 3;
/// For this long, a member without its data directory assumes that a majority without a leader is electing one.
const ELECTION_GRACE: Duration = Duration::from_secs(3);
/// For this long, it also keeps its copy of the data. The others may have lost their directories at the same moment,
/// and each checks its own only once a second.
pub(crate) const LOSS_GRACE: Duration = Duration::from_secs(3);

pub(crate) struct Review {
    pub(crate) verdict: Verdict,
    /// Whether a verdict to set the data aside is due to the data, and not to a removal.
    pub(crate) needs_replacement: bool,
    pub(crate) force: ForceRequest,
}

/// Starts the threads, which end with the node. Returns the verdicts of the member at `urls`. The first one arrives
/// promptly, and only with `auto`.
pub(crate) fn start(
    node: &NodeHandle,
    overview: &Arc<Overview>,
    urls: Vec<String>,
) -> Result<mpsc::Receiver<Review>, String> {
    let (sender, verdicts) = mpsc::sync_channel(1);
    spawn("readiness", node, overview, await_readiness)?;
    if overview.is_auto {
        spawn("review", node, overview, move |node, overview| review_place(node, overview, &urls, &sender))?;
    }
    Ok(verdicts)
}

/// Starts a detached thread, so that a survey cannot delay a shutdown.
fn spawn(
    name: &str,
    node: &NodeHandle,
    overview: &Arc<Overview>,
    run: impl FnOnce(&NodeHandle, &Overview) + Send + 'static,
) -> Result<(), String> {
    let (node, overview) = (node.clone(), Arc::clone(overview));
    let thread = std::thread::Builder::new().name(name.into()).spawn(move || run(&node, &overview));
    thread.map(drop).map_err(|error| error.to_string())
}

/// Asks the leader about the members that this one cannot reach.
fn await_readiness(node: &NodeHandle, overview: &Overview) {
    let (started, mut since, mut quorum) = (Instant::now(), Instant::now(), QuorumElsewhere::default());
    while !overview.is_settled() && !node.has_ended() {
        quorum.check(node, overview);
        let published = node.published();
        let leader = published.members.iter().find(|member| member.id == published.leader);
        match leader.filter(|_| !published.is_learner).map(|leader| &leader.peer_urls) {
            Some(urls) => {
                let own = (published.leader == published.member_id).then(|| overview.report()).flatten();
                let (survey, _) = overview::survey(urls.iter().filter(|_| own.is_none()).cloned().collect(), 1);
                let leader = own.as_ref().map_or_else(|| survey.of(urls), Ok);
                if leader.is_ok_and(|leader| leader.has_quorum) || leader.is_err() {
                    overview.settle(leader, since.elapsed().as_millis() as u64);
                }
            }
            None => since = Instant::now(),
        }
        drop(published);
        node.wait_for_end((started.elapsed() / 10).clamp(STARTING_INTERVAL, INTERVAL));
    }
    let mut rounds = 0;
    while !node.has_ended() {
        quorum.check(node, overview);
        rounds = if lacks_running_voter(node) { rounds + 1 } else { 0 };
        overview.is_cut_off.store(rounds >= CUT_OFF_ROUNDS, Ordering::Relaxed);
        node.wait_for_end(if node.published().is_alone { OUTSIDER_INTERVAL } else { INTERVAL });
    }
}

/// Tells the logins of a member that has lost its data directory whether the other members have a quorum.
#[derive(Default)]
struct QuorumElsewhere {
    round: u64,
    leaderless_since: Option<Instant>,
}

impl QuorumElsewhere {
    fn check(&mut self, node: &NodeHandle, overview: &Overview) {
        let is_lost = node.published().directory_loss.is_some();
        let Some(own) = is_lost.then(|| overview.report()).flatten() else { return };
        self.round += 1;
        let (survey, _) = overview::survey(overview.other_urls(&own), self.round);
        let has_quorum = Status::has_quorum_elsewhere(&own, &survey);
        self.leaderless_since = (!has_quorum).then(|| self.leaderless_since.unwrap_or_else(Instant::now));
        let is_lasting = |since: Instant| since.elapsed() >= ELECTION_GRACE || Status::is_majority_lost(&own, &survey);
        node.logins().allow_rescue(self.leaderless_since.is_some_and(is_lasting));
    }
}

/// Applies [`is_cut_off`], and asks the leader only if a voter is disconnected.
fn lacks_running_voter(node: &NodeHandle) -> bool {
    let published = node.published();
    let is_connected = |member| member == published.member_id || node.connected_since_ms(member).is_some();
    let mut voters = published.members.iter().filter(|member| !member.is_learner);
    let leader = voters.clone().find(|it| it.id == published.leader && it.id != published.member_id).map(Listed::of);
    let Some(leader) = leader.filter(|_| !voters.all(|voter| is_connected(voter.id))) else { return false };
    let (survey, _) = overview::survey(leader.peer_urls.iter().cloned().collect(), 1);
    survey.of(&leader.peer_urls).is_ok_and(|leader| is_cut_off(published.member_id, is_connected, leader))
}

fn review_place(node: &NodeHandle, overview: &Overview, urls: &[String], verdicts: &mpsc::SyncSender<Review>) {
    let (mut round, mut outsiders_at, mut explain_at) = (0, Instant::now(), Instant::now() + EXPLAIN_DELAY);
    let (mut force_rounds, mut omitted, mut lost_at) = (0, Vec::new(), None);
    while !node.has_ended() {
        let is_in_doubt = !has_leader(&node.published()) || node.is_removed() || node.published().log_failed;
        if !is_in_doubt {
            (explain_at, force_rounds) = (Instant::now() + EXPLAIN_DELAY, 0);
        }
        if (is_in_doubt || Instant::now() >= outsiders_at)
            && let Some(own) = overview.report()
        {
            (round, outsiders_at) = (round + 1, Instant::now() + OUTSIDER_INTERVAL);
            warn_about_omitted(&own, overview, &mut omitted);
            let mut targets: BTreeSet<String> = overview.other_urls(&own);
            // Clients wait for the first verdict, so it must not depend on a member that is down.
            if !is_in_doubt || round == 1 {
                targets.retain(|url| !own.members.is_empty() && !own.lists(std::slice::from_ref(url)));
            }
            let (asked, was_forcing) = (targets.len(), own.is_forcing);
            let has_waited = own.is_lost && lost_at.get_or_insert_with(Instant::now).elapsed() >= LOSS_GRACE;
            let survey = survey_with_leader(targets, round, own.needs_replacement);
            let is_inconclusive = own.members.len() == 1 && survey.reports().count() < asked;
            if is_inconclusive && round < EARLY_ROUNDS {
                outsiders_at = Instant::now();
            }
            let Some(own) = overview.report() else { continue };
            if Instant::now() >= explain_at && own.leader == 0 {
                explain_at = Instant::now() + EXPLAIN_INTERVAL;
                let Status { summary, details, .. } = Status::of(&own, &survey);
                log::warning!("this member has no leader", "status" = summary, "details" = details);
            }
            let force = if round > 1 && was_forcing { ForceRequest::of(&own, &survey) } else { ForceRequest::Wait };
            force_rounds = if force == ForceRequest::Apply { force_rounds + 1 } else { 0 };
            let force = if (1..FORCE_ROUNDS).contains(&force_rounds) { ForceRequest::Wait } else { force };
            let verdict = review(&own, urls, &survey);
            let is_withheld = match verdict {
                Verdict::Stay => is_inconclusive && round <= WITHHELD_ROUNDS,
                Verdict::SetAside => own.is_lost && !has_waited,
                Verdict::Foreign(_) => false,
            };
            let needs_replacement = own.needs_replacement;
            if !is_withheld && verdicts.send(Review { verdict, needs_replacement, force }).is_err() {
                return;
            }
        }
        node.wait_for_end(INTERVAL);
    }
}

/// Also asks a leader that joined while this member was away or, with `asks_all`, any member that did.
fn survey_with_leader(urls: BTreeSet<String>, round: u64, asks_all: bool) -> Survey {
    let (survey, _) = overview::survey(urls.clone(), round);
    let members = survey.reports().filter(|(_, report)| report.leader != 0).flat_map(|(_, report)| &report.members);
    let wanted = members.filter(|member| asks_all || survey.reports().any(|(_, report)| report.leader == member.id));
    let all: BTreeSet<String> = wanted.flat_map(|member| &member.peer_urls).chain(&urls).cloned().collect();
    if all == urls { survey } else { overview::survey(all, round).0 }
}

/// Warns whenever the voters that the list omits change. After the loss of its volume, this member would not ask them.
fn warn_about_omitted(own: &Report, overview: &Overview, last: &mut Vec<String>) {
    let voters = own.members.iter().filter(|member| !member.is_learner);
    let omitted = voters.filter(|member| !member.peer_urls.iter().any(|url| overview.listed.contains(url)));
    let names: Vec<String> = omitted.map(|member| member.name.clone()).collect();
    if !names.is_empty() && names != *last {
        log::warning!("--initial-cluster must also list these members at this member's next start", "members" = names);
    }
    *last = names;
}
