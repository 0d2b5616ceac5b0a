//! Decides whether the cluster can raise its feature level, by asking the other members what they support.
//!
//! A member stops at the entry that raises the level above its own, so raising it never makes members diverge. This
//! check protects availability: a quorum of the voters must confirm the level, and no running member may lack it. A
//! member that is down or has never started does not count, except for the allowance of size limits, which no request
//! depends on.

use std::collections::BTreeSet;
use std::sync::mpsc;
use std::time::{Duration, Instant};

use cetera_log as log;
use cetera_peer::remote;
use cetera_services::status::Error;
use cetera_state::member::Member;
use cetera_state::version::ALLOWANCE_FEATURE_LEVEL;

use super::REQUEST_TIMEOUT;
use crate::node_thread::NodeHandle;

/// The longest wait for a quorum. It exceeds [`REQUEST_TIMEOUT`], which excludes DNS lookups.
const QUORUM_TIMEOUT: Duration = Duration::from_secs(6);
/// How long to wait for members that are not connected, once a quorum has confirmed the level.
const DISCONNECTED_TIMEOUT: Duration = Duration::from_millis(300);

/// Checks that the feature level can be raised to `level`. Blocks for up to [`QUORUM_TIMEOUT`].
///
/// # Errors
/// Returns `NotCapable` if a running member lacks the level, and `Timeout` if no quorum confirms it.
pub(crate) fn check_support(node: &NodeHandle, level: u64) -> Result<(), Error> {
    let published = node.published();
    // An earlier request may have raised the level while this one was queued.
    if published.feature_level >= level {
        return Ok(());
    }
    let is_foreign = |id: u64| published.history.conflicts.iter().any(|(other, _)| *other == id);
    let others = published.members.iter().filter(|member| member.id != published.member_id && !is_foreign(member.id));
    let responses = query(others, published.cluster_id);
    let mut confirmed = BTreeSet::from([published.member_id]);
    let started = Instant::now();
    loop {
        let mut silent = published.members.iter().filter(|member| !confirmed.contains(&member.id)).peekable();
        let timeout = if silent.peek().is_none() {
            return Ok(());
        } else if !is_quorum(&published.members, &confirmed) {
            QUORUM_TIMEOUT
        } else if silent.any(|member| node.connected_since_ms(member.id).is_some()) {
            REQUEST_TIMEOUT
        } else {
            DISCONNECTED_TIMEOUT
        };
        let Ok((id, supported)) = responses.recv_timeout(timeout.saturating_sub(started.elapsed())) else { break };
        if supported < level {
            log::warning!(
                "cannot raise the feature level: a member runs an older release; upgrade or stop it",
                "remote-member-id" = log::Hex(id),
                "feature-level" = level,
            );
            return Err(Error::NotCapable);
        }
        confirmed.insert(id);
    }
    let silent = published.members.iter().filter(|member| !confirmed.contains(&member.id));
    let silent: Vec<String> = silent.map(|member| format!("{:x}", member.id)).collect();
    if level == ALLOWANCE_FEATURE_LEVEL || !is_quorum(&published.members, &confirmed) {
        log::warning!(
            "cannot raise the feature level: too few members responded at their peer URLs",
            "remote-member-ids" = silent,
            "feature-level" = level,
        );
        return Err(Error::Timeout);
    }
    log::info!(
        "raising the feature level without unreachable members; they must support it when they return",
        "remote-member-ids" = silent,
        "feature-level" = level,
    );
    Ok(())
}

/// Queries every peer URL and yields the ID and feature level of each member that responds. The threads are detached,
/// because the DNS lookup for a missing member can hang.
fn query<'a>(members: impl Iterator<Item = &'a Member>, cluster_id: u64) -> mpsc::Receiver<(u64, u64)> {
    let (sender, responses) = mpsc::channel();
    for member in members {
        for url in &member.peer_urls {
            let (sender, id, url) = (sender.clone(), member.id, url.clone());
            let ask = move || {
                if let Some(level) = remote::feature_level_at(&url, cluster_id, REQUEST_TIMEOUT) {
                    // The caller may have stopped waiting.
                    let _ = sender.send((id, level));
                }
            };
            // If the thread cannot start, the member counts as unreachable.
            drop(std::thread::Builder::new().name("feature-level".into()).spawn(ask));
        }
    }
    responses
}

fn is_quorum(members: &[Member], confirmed: &BTreeSet<u64>) -> bool {
    let voters = members.iter().filter(|member| !member.is_learner);
    voters.clone().filter(|voter| confirmed.contains(&voter.id)).count() > voters.count() / 2
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn learners_do_not_count_toward_the_quorum() {
        let members = [1, 2, 3, 4, 5].map(|id| Member { id, is_learner: id > 3, ..Member::default() });
        assert!(is_quorum(&members, &BTreeSet::from([1, 3])));
        assert!(!is_quorum(&members, &BTreeSet::from([1, 4, 5])));
        assert!(!is_quorum(&members[..2], &BTreeSet::from([1])));
    }
}
