//! Runs one seed, as random faults, a runbook, a wide-area run or a run with finite volumes.

use crate::plan::{Plan, Report};
use crate::run::{catch_panic, finish, inject_bug, run_with};
use crate::runbook::Runbook;
use crate::scenario::ScriptError;
use crate::{client_mix, volumes, wide_area};

/// Runs the plan's runbook, or its faults with the default clients.
pub fn run(plan: &Plan) -> Report {
    if plan.networks {
        return wide_area::run(plan);
    }
    if plan.volumes {
        return volumes::run(plan);
    }
    if !plan.runbook {
        return run_with(plan, &mut client_mix::default_clients);
    }
    inject_bug(plan);
    let mut runbook = Runbook::new(plan);
    let result = catch_panic(|| runbook.run_actions());
    let mut world = runbook.into_world();
    match result {
        Ok(Ok(())) => {}
        Ok(Err(ScriptError(what))) => world.core.checks.violated(format!("runbook: {what}")),
        Err(what) => world.core.checks.violated(format!("panic: {what}")),
    }
    let mut report = Report { seed: plan.seed, members: plan.members, ..Report::default() };
    finish(world, &mut report);
    report
}
