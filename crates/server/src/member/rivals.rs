//! Detects that a member without `auto` has become a cluster of its own beside its configured peers, as happens if it
//! is restored with the default flags.

use std::time::{Duration, Instant};

use cetera_config::{Config, urls};
use cetera_log as log;
use cetera_node::Event;
use cetera_node::auto::{Report, Silence, is_rival};
use cetera_peer::remote;

use crate::node_thread::NodeHandle;
use crate::overview::{REPORT_TIMEOUT, SLOW_REPORT_TIMEOUT, report_in};

/// The delay between checks grows from the first to the second while the result stays the same.
const PAUSE_MIN: Duration = Duration::from_secs(1);
const PAUSE_MAX: Duration = Duration::from_secs(10);
/// A conflict outlasts an election in the other cluster.
const LINGER: Duration = Duration::from_secs(3);

/// Starts a detached thread that ends with the node, if the member was restored or is alone.
pub(super) fn watch(node: &NodeHandle, config: &Config) -> Result<(), String> {
    let (listed, published) = (urls::read_map(&config.initial_cluster).unwrap_or_default(), node.published());
    if config.is_auto() || listed.len() < 2 || !(published.history.history.is_restored() || published.is_alone) {
        return Ok(());
    }
    let peers: Vec<_> = listed.into_iter().filter(|(name, _)| *name != config.name).flat_map(|it| it.1).collect();
    let (node, own_urls) = (node.clone(), config.advertise_peer.clone());
    let thread = std::thread::Builder::new().name("rivals".into()).spawn(move || run(&node, &own_urls, &peers));
    thread.map(drop).map_err(|error| error.to_string())
}

fn run(node: &NodeHandle, own_urls: &[String], peers: &[String]) {
    let (mut changed, mut conflict) = (Instant::now(), Conflict::default());
    while !node.has_ended() {
        let own = report_in(node, node.request(Event::Report, REPORT_TIMEOUT));
        let rival = own.and_then(|own| find(&own, own_urls, peers));
        if conflict.observe(rival.is_some(), Instant::now()) {
            if let Some(url) = rival {
                log::error!(
                    "a peer in --initial-cluster runs a different cluster, so clients can write to two separate stores",
                    "remote-peer-url" = url,
                    "hint" = "run `cetera status`"
                );
            }
            node.send(Event::Rival(conflict.is_active));
            changed = Instant::now();
        }
        let longest = if conflict.first_miss.is_some() { PAUSE_MIN } else { PAUSE_MAX };
        node.wait_for_end((changed.elapsed() / 10).clamp(PAUSE_MIN, longest));
    }
}

#[derive(Default)]
struct Conflict {
    is_active: bool,
    /// Since when the checks have not found the rival of an active conflict.
    first_miss: Option<Instant>,
}

impl Conflict {
    /// Takes the result of a check, and returns whether the conflict began or ended.
    fn observe(&mut self, has_rival: bool, now: Instant) -> bool {
        let since = self.first_miss.unwrap_or(now);
        let lingers = self.is_active && !has_rival && now.duration_since(since) < LINGER;
        self.first_miss = lingers.then_some(since);
        let was_active = std::mem::replace(&mut self.is_active, has_rival || lingers);
        was_active != self.is_active
    }
}

/// Returns the URL of a peer that serves another cluster. The transport detects conflicts with the own members.
fn find(own: &Report, own_urls: &[String], peers: &[String]) -> Option<String> {
    let outsiders = peers.iter().filter(|url| !own.lists(std::slice::from_ref(url))).map(|url| ((), url.clone()));
    let responses = remote::ask_all(outsiders, |url| cetera_peer::auto::report(url, SLOW_REPORT_TIMEOUT));
    let mut running = 0;
    responses.into_iter().find_map(|((), url, response)| match response {
        Ok(peer) => is_rival(own, own_urls, &peer).then_some(url),
        // These do not tell this member whether they have a leader, so a running majority counts as a quorum.
        Err((Silence::Etcd | Silence::TooOld, _)) => {
            let (cluster_id, members) = remote::members(&url, REPORT_TIMEOUT).ok()?;
            if cluster_id == own.cluster_id {
                return (members.len() == 1 && own.members.len() == 1).then_some(url);
            }
            running += usize::from(members.iter().flat_map(|it| &it.peer_urls).any(|url| own_urls.contains(url)));
            (2 * running > members.iter().filter(|it| !it.is_learner).count()).then_some(url)
        }
        Err(_) => None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_miss_after_a_long_pause_does_not_end_a_conflict() {
        let (mut conflict, start) = (Conflict::default(), Instant::now());
        let checks = [(0, true), (10, false), (11, true), (21, false), (23, false), (24, false), (25, false)];
        let changes = checks.map(|(at, has_rival)| conflict.observe(has_rival, start + Duration::from_secs(at)));
        assert_eq!(changes, [true, false, false, false, false, true, false]);
    }
}
