//! Tracks whether a running `auto` member keeps its place in the cluster, and prepares its next start if it does not.

use std::sync::mpsc;

use cetera_config::Config;
use cetera_log as log;
use cetera_net::clock;
use cetera_node::auto::{Removal, Verdict};

use crate::auto::directory;
use crate::auto::monitor::Review;
use crate::node_thread::NodeHandle;
use crate::overview;

/// The reason that the process starts its member again.
#[derive(Copy, Clone, Debug, Eq, PartialEq)]
pub(crate) enum Restart {
    /// The member was removed. Its data must be set aside first.
    Removed { member_id: u64, is_deliberate: bool },
    /// An operator asked for `--force-new-cluster`.
    Force,
}

/// Brings the data directory and the flags into the state that this start needs.
pub(super) fn prepare_directory(config: &mut Config, restart: Option<Restart>) -> Result<(), String> {
    match restart {
        Some(Restart::Removed { member_id, .. }) => directory::set_aside(&config.data_dir, member_id)?,
        _ => directory::finish_setting_aside(&config.data_dir)?,
    }
    config.force_new_cluster |= restart == Some(Restart::Force);
    Ok(())
}

pub(super) struct Place {
    verdicts: mpsc::Receiver<Review>,
    /// The latest verdict.
    verdict: Option<Verdict>,
    removal: Removal,
}

impl Place {
    pub(super) fn new(verdicts: mpsc::Receiver<Review>) -> Place {
        Place { verdicts, verdict: None, removal: Removal::default() }
    }

    /// Returns whether the member may start to serve its data.
    pub(super) fn is_confirmed(&self) -> bool {
        self.verdict == Some(Verdict::Stay)
    }

    /// Returns a restart that is due.
    ///
    /// # Errors
    /// Fails if the member would serve another cluster's data.
    pub(super) fn poll(&mut self, node: &NodeHandle, config: &Config) -> Result<Option<Restart>, String> {
        let published = node.published();
        let has_leader = overview::has_leader(&published);
        let review = self.verdicts.try_recv().ok();
        let is_majority_lost = review.as_ref().is_some_and(|review| review.is_majority_lost);
        let fresh = review.map(|review| review.verdict);
        let is_removed = published.removed || node.is_removed() || fresh == Some(Verdict::SetAside);
        self.removal.observe(has_leader, published.is_voter(), is_removed, config.election_ms, clock::now_ms());
        match &fresh {
            Some(Verdict::SetAside) => {
                let (member_id, is_deliberate) = (published.member_id, self.removal.is_deliberate());
                return Ok(Some(Restart::Removed { member_id, is_deliberate }));
            }
            Some(Verdict::Foreign(reason)) if published.is_alone || has_leader && self.verdict == fresh => {
                return Err(format!("this member must not serve. {reason}"));
            }
            Some(Verdict::Foreign(reason)) if self.verdict != fresh => {
                log::error!("this member cannot take part in the cluster", "reason" = reason);
            }
            _ => {}
        }
        self.verdict = fresh.or(self.verdict.take());
        if (has_leader || is_majority_lost) && directory::has_force_request(&config.data_dir) {
            // The request must not take effect during a later outage.
            directory::clear_force_request(&config.data_dir)?;
            if !has_leader {
                return Ok(Some(Restart::Force));
            }
            log::warning!("ignoring the file force-new-cluster, because the cluster has a quorum");
        }
        Ok(None)
    }
}
