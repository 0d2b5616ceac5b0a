//! Reports a running member's status to the service manager, and resets its watchdog while the node is responsive.
//!
//! The watchdog detects problems that a restart can fix: a node that is stuck, or a write-ahead log that has failed. A
//! lost quorum is not one of them, so it changes only the status.

use std::time::Duration;

use cetera_net::clock;
use cetera_net::supervisor::Supervisor;
use cetera_node::Published;
use cetera_node::event::{Event, LeaseAccess, LeaseCheck};

use crate::node_thread::NodeHandle;

const STATUS_INTERVAL: Duration = Duration::from_millis(500);
/// A slower response is not lost: the next probe follows immediately.
const PROBE_TIMEOUT: Duration = Duration::from_secs(10);

/// Reports until the node stops.
pub(super) fn report(node: &NodeHandle, supervisor: &Supervisor) {
    let watchdog = supervisor.watchdog_interval();
    while !node.has_ended() {
        let published = node.published();
        supervisor.set_problem(problem(&published));
        if watchdog.is_some() && !published.needs_restart() && responds(node) {
            supervisor.alive();
        }
        node.wait_for_end(watchdog.map_or(STATUS_INTERVAL, |interval| interval.min(STATUS_INTERVAL)));
    }
}

/// Sends the node a request that needs neither a quorum nor the disk. No lease has ID 0.
fn responds(node: &NodeHandle) -> bool {
    let check = |ticket| LeaseCheck { ticket, user: "".into(), auth_revision: None, access: LeaseAccess::Renew(0) };
    node.request(|ticket| Event::CheckLeases(vec![check(ticket)]), PROBE_TIMEOUT).is_some()
}

fn problem(published: &Published) -> Option<&'static str> {
    let problems = [
        (published.directory_loss.is_some(), "The data directory is gone; save a snapshot before a restart"),
        (published.history.stop.is_some(), "This member's data is outdated; see the log"),
        (published.awaits_space, "The disk is full; free some space"),
        (published.log_failed, "The write-ahead log has failed; restart this member"),
        (published.removed, "Removed from the cluster"),
        (published.fenced && published.migrating, "Fenced during the migration from etcd; see the log"),
        (published.fenced, "Waiting for a repair from the leader"),
        (published.history.isolated, "No quorum within this member's cluster history; see the log"),
        (published.leader == 0, "Waiting for a quorum"),
        (published.staleness(clock::now_ms()).is_some(), "Cannot keep up with the leader or cannot reach it"),
    ];
    problems.into_iter().find_map(|(applies, problem)| applies.then_some(problem))
}
