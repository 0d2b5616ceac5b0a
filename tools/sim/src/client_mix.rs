//! Selects the clients of a run.

use crate::actors::{self, Compactor, Options};
use crate::client::Client;
use crate::plan::Plan;
use crate::rng::SimRng;

const COMPACTOR_TIMEOUT_US: u64 = 1_000_000;

pub(crate) fn default_clients(plan: &Plan, rng: &mut SimRng) -> Vec<Box<dyn Client>> {
    // The live keys must fit in the quota.
    let compressible = plan.compression && !plan.quota;
    let mut clients =
        actors::swarm(rng.bits(), &Options { members: plan.members as u32, compressible, ..Options::default() });
    if plan.users {
        clients.extend(actors::users(rng.bits(), clients.len() as u32));
    }
    if plan.quota {
        // The compactor comes first, so that `--clients` never removes it.
        clients.insert(0, Box::new(Compactor::new(clients.len() as u32, COMPACTOR_TIMEOUT_US)));
    }
    clients
}
