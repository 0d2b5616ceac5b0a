//! Implements `--initial-election-tick-advance`: a starting member that reaches its peers but finds no leader
//! skips most of its first election timeout.

use std::time::{Duration, Instant};

use cetera_config::Config;
use cetera_log as log;
use cetera_node::event::Event;

use crate::node_thread::NodeHandle;

/// How long to wait for peers (etcd's `rafthttp.ConnReadTimeout`).
const WAIT: Duration = Duration::from_secs(5);
/// Ticks that are not skipped, so that an existing leader has time to send a heartbeat.
const TICKS_LEFT: usize = 2;

/// Waits for peer connections and then advances the election timer.
pub struct FastForward {
    until: Option<Instant>,
    election_ticks: usize,
    tick: Duration,
}

impl FastForward {
    pub fn new(config: &Config) -> FastForward {
        let election_ticks = (config.election_ms / config.heartbeat_ms) as usize;
        let until = config.election_tick_advance.then(|| Instant::now() + WAIT);
        if until.is_none() {
            log::info!("skipping initial election tick advance", "election-ticks" = election_ticks);
        }
        FastForward { until, election_ticks, tick: Duration::from_millis(config.heartbeat_ms) }
    }

    pub(crate) fn is_done(&self) -> bool {
        self.until.is_none()
    }

    /// Checks the connections once. Like etcd, requires two connected peers.
    pub fn poll(&mut self, node: &NodeHandle, is_connected: impl Fn(u64) -> bool) {
        let Some(until) = self.until else { return };
        let published = node.published();
        let own = published.member_id;
        let active = published.members.iter().filter(|member| member.id != own && is_connected(member.id)).count();
        if published.leader != 0 || published.members.len() == 1 || Instant::now() >= until {
            self.until = None;
        } else if active > 1 {
            self.until = None;
            let ticks = self.election_ticks.saturating_sub(TICKS_LEFT);
            log::info!(
                "initialized peer connections; fast-forwarding election ticks",
                "local-member-id" = log::Hex(own),
                "forward-ticks" = ticks,
                "forward-duration" = self.tick * ticks as u32,
                "election-ticks" = self.election_ticks,
                "election-timeout" = self.tick * self.election_ticks as u32,
                "active-remote-members" = active,
            );
            node.send(Event::AdvanceElection(ticks));
        }
    }
}
