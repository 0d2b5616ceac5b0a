//! Reports a running member's status to the service manager, and resets its watchdog while the node is responsive.
//!
//! The watchdog detects problems that a restart can fix: a node that is stuck, or a write-ahead log that has failed. A
//! lost quorum is not one of them, so it changes only the status.

use std::time::Duration;

use cetera_net::clock;
use cetera_net::supervisor::Supervisor;
use cetera_node::conditions::Conditions;
use cetera_node::event::{Event, LeaseAccess, LeaseCheck};

use crate::node_thread::NodeHandle;

const STATUS_INTERVAL: Duration = Duration::from_millis(500);
/// A slower response is not lost: the next probe follows immediately.
const PROBE_TIMEOUT: Duration = Duration::from_secs(10);

/// Reports until the node stops.
pub(super) fn report(node: &NodeHandle, supervisor: &Supervisor) {
    let watchdog = supervisor.watchdog_interval();
    while !node.has_ended() {
        let conditions = Conditions::of(&node.published(), clock::now_ms());
        supervisor.set_problem(conditions.first(|row| row.supervisor));
        if watchdog.is_some() && !conditions.any(|row| row.needs_restart) && responds(node) {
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
