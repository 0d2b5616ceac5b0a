//! Transfers leadership before a member stops, and decides when a removed member exits.

use std::time::{Duration, Instant};

use cetera_log as log;
use cetera_node::event::Event;
use cetera_node::published::Published;

use crate::node_thread::NodeHandle;

/// After this the member stops anyway, and the others hold an election.
const TRANSFER_TIMEOUT: Duration = Duration::from_millis(1_000);
const TRANSFER_POLL: Duration = Duration::from_millis(1);
/// Lets the client that requested the removal get its response (etcd's `stopWithDelay`). It leaves time for
/// polling and shutdown within the second after which scripts expect the process to be gone.
const REMOVED_DELAY: Duration = Duration::from_millis(400);
/// How long a removed member waits for a majority of the others to confirm the removal. Until then they may need its
/// vote or its commit index. A restart repeats the wait.
const REMOVED_WAIT_MIN: Duration = Duration::from_secs(10);
/// The same wait in election timeouts, if that is longer. The others may need several elections.
const REMOVED_WAIT_ELECTIONS: u32 = 4;

/// If this member leads, transfers leadership to the best voter or, among equals, the one connected longest.
pub(crate) fn transfer_leadership(node: &NodeHandle, connected_since_ms: impl Fn(u64) -> Option<u64>) {
    let published = node.published();
    let local = log::Hex(published.member_id);
    match successor(&published, connected_since_ms) {
        Successor::NotNeeded(reason) => {
            log::info!(reason, "local-member-id" = local, "current-leader-member-id" = log::Hex(published.leader));
        }
        Successor::Unavailable => {
            log::warning!(
                "leadership transfer failed",
                "local-member-id" = local,
                "error" = "etcdserver: unhealthy cluster"
            );
        }
        Successor::Member(to) => {
            let started = Instant::now();
            log::info!(
                "leadership transfer starting",
                "local-member-id" = local,
                "current-leader-member-id" = log::Hex(published.leader),
                "transferee-member-id" = log::Hex(to),
            );
            match hand_over(node, to, TRANSFER_TIMEOUT) {
                Some(leader) => log::info!(
                    "leadership transfer finished",
                    "local-member-id" = local,
                    "old-leader-member-id" = log::Hex(published.leader),
                    "new-leader-member-id" = log::Hex(leader),
                    "took" = started.elapsed(),
                ),
                None => log::warning!(
                    "leadership transfer failed",
                    "local-member-id" = local,
                    "error" = "etcdserver: request timed out, leader transfer took too long"
                ),
            }
        }
    }
}

/// Transfers leadership without suspending leader placement, and returns the new leader.
pub(crate) fn hand_over(node: &NodeHandle, to: u64, timeout: Duration) -> Option<u64> {
    let (own, deadline) = (node.published().member_id, Instant::now() + timeout);
    node.send(Event::Transfer { ticket: None, to });
    while Instant::now() < deadline && !node.has_ended() {
        let leader = node.published().leader;
        if leader != 0 && leader != own {
            return Some(leader);
        }
        std::thread::sleep(TRANSFER_POLL);
    }
    None
}

#[derive(Debug, Eq, PartialEq)]
enum Successor {
    NotNeeded(&'static str),
    Unavailable,
    Member(u64),
}

fn successor(published: &Published, connected_since_ms: impl Fn(u64) -> Option<u64>) -> Successor {
    if published.leader != published.member_id {
        return Successor::NotNeeded("skipped leadership transfer; local server is not leader");
    }
    let voters: Vec<u64> =
        published.members.iter().filter(|member| !member.is_learner).map(|member| member.id).collect();
    if voters.len() < 2 {
        return Successor::NotNeeded("skipped leadership transfer for single voting member cluster");
    }
    let others = voters.into_iter().filter(|id| *id != published.member_id);
    let best = others.filter_map(|id| Some((!published.successors.contains(&id), connected_since_ms(id)?, id))).min();
    best.map_or(Successor::Unavailable, |(.., id)| Successor::Member(id))
}

/// Returns whether a member may exit `known_for` after learning of its removal. `acknowledged` means that the others
/// know too.
pub(crate) fn may_exit(known_for: Duration, acknowledged: bool, election_timeout: Duration) -> bool {
    known_for
        >= if acknowledged { REMOVED_DELAY } else { REMOVED_WAIT_MIN.max(election_timeout * REMOVED_WAIT_ELECTIONS) }
}

/// Logs this member's removal as etcd does. After a removal `by_force`, its directory may hold the only copy of recent
/// writes, so the message does not advise deleting it.
pub(crate) fn log_removed(by_force: bool) {
    log::warning!("server error", "error" = "the member has been permanently removed from the cluster");
    if by_force {
        log::error!(
            "another member was started with --force-new-cluster and belongs to a different cluster history; this member \
             stops and keeps its data, which may be newer",
            "remedy" = "if the flag was a mistake, stop that member, and use --force-new-cluster on the dropped member \
                        with the newest log; otherwise move this data directory aside and add this member to the new \
                        cluster"
        );
    } else {
        log::warning!("data-dir used by this member must be removed");
    }
}

/// Explains why a member that a forced recovery has dropped does not exit.
pub(crate) fn log_dropped_without_directory() {
    log::error!(
        "the cluster continues without this member; this member keeps running, because it has lost its data directory \
         and may have the only copy of newer data",
        "remedy" = "after --force-new-cluster, run `etcdctl snapshot save` against this member before you stop it, and \
                    restore that snapshot only if the cluster lacks writes that you need; otherwise replace this member"
    );
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_removed_member_waits_a_bounded_time_for_the_others() {
        let ms = Duration::from_millis;
        let may_exit = |known_for, acknowledged| may_exit(ms(known_for), acknowledged, ms(1_000));
        assert!(!may_exit(0, true) && !may_exit(399, true), "the requester gets its response");
        assert!(may_exit(400, true));
        assert!(!may_exit(9_999, false));
        assert!(may_exit(10_000, false));
        assert!(!super::may_exit(ms(199_999), false, ms(50_000)), "an election may take that long");
        assert!(super::may_exit(ms(200_000), false, ms(50_000)));
    }
}
