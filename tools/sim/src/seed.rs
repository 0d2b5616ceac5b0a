//! Runs one seed, either as random faults or as a runbook.

use crate::cast;
use crate::directed::Stuck;
use crate::plan::{Plan, Report};
use crate::run::{finish, listened, plant, run_with};
use crate::runbook::Runbook;

/// Runs the plan: its runbook, or its faults with the usual clients.
pub fn run(plan: &Plan) -> Report {
    if !plan.runbook {
        return run_with(plan, &mut cast::usual);
    }
    plant(plan);
    let mut runbook = Runbook::new(plan);
    let played = listened(|| runbook.play());
    let mut world = runbook.into_world();
    match played {
        Ok(Ok(())) => {}
        Ok(Err(Stuck(what))) => world.core.checks.violated(format!("runbook: {what}")),
        Err(what) => world.core.checks.violated(format!("panic: {what}")),
    }
    let mut report = Report { seed: plan.seed, members: plan.members, ..Report::default() };
    finish(world, &mut report);
    report
}
