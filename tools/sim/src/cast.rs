//! Who takes part in a run.

use crate::actors::{self, Keeper, Options};
use crate::client::Client;
use crate::dice::Dice;
use crate::plan::Plan;

/// How long the housekeeper waits for an answer.
const KEEPER_TIMEOUT_US: u64 = 1_000_000;

/// The clients of a usual run.
pub(crate) fn usual(plan: &Plan, dice: &mut Dice) -> Vec<Box<dyn Client>> {
    let mut clients = actors::swarm(dice.bits(), &Options { members: plan.members as u32, ..Options::default() });
    if plan.users {
        clients.extend(actors::users(dice.bits(), clients.len() as u32));
    }
    if plan.quota {
        // First: whoever looks for the fewest clients that make a run fail cannot do without.
        clients.insert(0, Box::new(Keeper::new(clients.len() as u32, KEEPER_TIMEOUT_US)));
    }
    clients
}
