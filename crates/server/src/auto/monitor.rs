//! Surveys the other members on behalf of a member that has data, until it is ready and whenever its place is in doubt.
//! A member without `auto` needs only the former.

use std::collections::BTreeSet;
use std::sync::{Arc, mpsc};
use std::time::{Duration, Instant};

use cetera_log as log;
use cetera_net::clock;
use cetera_node::Published;
use cetera_node::auto::{Status, Verdict, review};

use crate::node_thread::NodeHandle;
use crate::overview::{self, Overview};

const STARTING_INTERVAL: Duration = Duration::from_millis(100);
const INTERVAL: Duration = Duration::from_secs(1);
/// The interval between surveys of listed URLs that are not members, while this member has a leader.
const OUTSIDER_INTERVAL: Duration = Duration::from_secs(10);
/// The time without a leader before the status is logged, and between repetitions.
const EXPLAIN_DELAY: Duration = Duration::from_secs(10);
const EXPLAIN_INTERVAL: Duration = Duration::from_secs(60);

/// Starts the threads, which end with the node. Returns the verdicts of the member at `urls`. The first one arrives
/// promptly, and only with `auto`.
pub(crate) fn start(
    node: &NodeHandle,
    overview: &Arc<Overview>,
    urls: Vec<String>,
) -> Result<mpsc::Receiver<Verdict>, String> {
    let (sender, verdicts) = mpsc::sync_channel(1);
    // The threads are detached, so that a survey cannot delay a shutdown.
    let spawn = |name: &str, run: Box<dyn FnOnce(&NodeHandle, &Overview) + Send>| {
        let (node, overview) = (node.clone(), Arc::clone(overview));
        let thread = std::thread::Builder::new().name(name.into()).spawn(move || run(&node, &overview));
        thread.map(drop).map_err(|error| error.to_string())
    };
    spawn("readiness", Box::new(await_readiness))?;
    if overview.is_auto {
        spawn("review", Box::new(move |node, overview| review_place(node, overview, &urls, &sender)))?;
    }
    Ok(verdicts)
}

pub(crate) fn has_leader(published: &Published) -> bool {
    published.leader != 0 && published.staleness(clock::now_ms()).is_none()
}

/// Asks the leader about the members that this one cannot reach.
fn await_readiness(node: &NodeHandle, overview: &Overview) {
    let (started, mut since) = (Instant::now(), Instant::now());
    while !overview.is_settled() && !node.has_ended() {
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
}

fn review_place(node: &NodeHandle, overview: &Overview, urls: &[String], verdicts: &mpsc::SyncSender<Verdict>) {
    let (mut round, mut outsiders_at, mut explain_at) = (0, Instant::now(), Instant::now() + EXPLAIN_DELAY);
    while !node.has_ended() {
        let is_in_doubt = !has_leader(&node.published()) || node.is_removed();
        if !is_in_doubt {
            explain_at = Instant::now() + EXPLAIN_DELAY;
        }
        if (is_in_doubt || Instant::now() >= outsiders_at)
            && let Some(own) = overview.report()
        {
            (round, outsiders_at) = (round + 1, Instant::now() + OUTSIDER_INTERVAL);
            let mut targets: BTreeSet<String> = overview.other_urls(&own);
            // Clients wait for the first verdict, so it must not depend on a member that is down.
            if !is_in_doubt || round == 1 {
                targets.retain(|url| !own.members.is_empty() && !own.lists(std::slice::from_ref(url)));
            }
            let (mut survey, _) = overview::survey(targets.clone(), round);
            // The leader may have joined while this member was away.
            let leaders = survey.reports().filter_map(|(_, report)| report.member(report.leader));
            let unasked: Vec<_> =
                leaders.flat_map(|it| it.peer_urls.clone()).filter(|url| !targets.contains(url)).collect();
            if !unasked.is_empty() {
                targets.extend(unasked);
                (survey, _) = overview::survey(targets, round);
            }
            let Some(own) = overview.report() else { continue };
            if Instant::now() >= explain_at && own.leader == 0 {
                explain_at = Instant::now() + EXPLAIN_INTERVAL;
                let Status { summary, details, .. } = Status::of(&own, &survey);
                log::warning!("this member has no leader", "status" = summary, "details" = details);
            }
            if verdicts.send(review(&own, urls, &survey)).is_err() {
                return;
            }
        }
        node.wait_for_end(INTERVAL);
    }
}
