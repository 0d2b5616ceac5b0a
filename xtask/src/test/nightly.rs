//! Defines `./scripts/test --nightly`, which tries inputs that no earlier run has used.

use std::time::{SystemTime, UNIX_EPOCH};

use super::plan::{Load, Step, Tier};
use crate::shell::Result;
use crate::{fuzz, simulator};

/// How many times as many seeds as the gate a run simulates.
const SCALE: u64 = 10;

pub(super) const TIER: Tier = Tier {
    name: "nightly",
    steps: &[
        Step::new("new-seeds", Load::Alone, new_seeds),
        // libFuzzer chooses a random seed.
        Step::new("fuzz", Load::Alone, || fuzz::run(&["--seconds", "120"].map(str::to_owned))),
    ],
    omits: "the other tiers",
};

/// Simulates seeds that depend on the time. The log has each command, so a failure can be repeated.
fn new_seeds() -> Result {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).map_err(|error| error.to_string())?;
    simulator::repeat_seeds(now.as_secs(), SCALE)
}
