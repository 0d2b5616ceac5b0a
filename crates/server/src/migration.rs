//! Keeps a migration from etcd safe: compares this member with the etcd members, reports on all members, and finalizes.

mod compare;
mod finalize;
mod monitor;
mod status;

use std::sync::atomic::{AtomicUsize, Ordering};

use cetera_node::event::Ticket;
use cetera_proto::ceterapb::MigrationFinalizeResponse;
use cetera_services::MigrationCall;
use cetera_services::status::Error;
use prost::Message as _;

pub(crate) use self::compare::is_hash_unreliable;
pub(crate) use self::finalize::{FINALIZE_PATH, finalize_as_leader};
pub(crate) use self::monitor::start;
pub(crate) use self::status::{STATUS_PATH, own_status};
use crate::node_thread::NodeHandle;

/// The limit for each RPC, because each call uses a thread per member. The limits are separate so that status requests,
/// which need no login, cannot block Finalize.
const IN_FLIGHT_MAX: usize = 16;

static IN_FLIGHT: [AtomicUsize; 2] = [const { AtomicUsize::new(0) }; 2];

/// Serves an RPC of the Migration service on a new thread.
pub(crate) fn serve(node: &NodeHandle, ticket: Ticket, call: MigrationCall) {
    let (in_flight, handle) = (&IN_FLIGHT[call as usize], node.clone());
    let run = move || {
        let body = match call {
            MigrationCall::Status => Ok(status::collect(&handle).encode_to_vec()),
            MigrationCall::Finalize => finalize::finalize(&handle)
                .map(|was_migrating| MigrationFinalizeResponse { header: None, was_migrating }.encode_to_vec()),
        };
        in_flight.fetch_sub(1, Ordering::AcqRel);
        handle.complete_job(ticket, body.map(|body| (handle.published().view.revision(), vec![body.into()])));
    };
    if in_flight.fetch_add(1, Ordering::AcqRel) >= IN_FLIGHT_MAX
        || std::thread::Builder::new().name("migration-rpc".into()).spawn(run).is_err()
    {
        in_flight.fetch_sub(1, Ordering::AcqRel);
        node.complete_job(ticket, Err(Error::RequestTooManyRequests.into()));
    }
}
