//! Implements `./scripts/test`, which runs a tier of named steps.

mod gate;
mod inputs;
mod long;
mod nextest;
mod nightly;
mod plan;
mod runner;
mod suites;
mod weekly;

use self::plan::Tier;
use crate::shell::{Result, say};

const USAGE: &str =
    "usage: ./scripts/test [--all | --long | --nightly | --weekly] [--list | --resume] [STEP | GROUP]...";

const TIERS: [&Tier; 5] = [&gate::DEFAULT, &gate::ALL, &long::TIER, &nightly::TIER, &weekly::TIER];

pub(crate) fn run(args: &[String]) -> Result {
    let (mut tier, mut list, mut resume, mut names) = (None, false, false, Vec::new());
    for arg in args {
        match arg.strip_prefix("--") {
            Some("list") => list = true,
            Some("resume") => resume = true,
            Some(name) if tier.is_none() => tier = Some(find(name)?),
            Some(_) => return Err(USAGE.to_owned()),
            None => names.push(arg.as_str()),
        }
    }
    let tier = tier.unwrap_or(&gate::DEFAULT);
    let selected = tier.select(&names)?;
    if list {
        selected.iter().for_each(|step| say(&format!("{:<16} {}\n", step.name, step.group)));
        return Ok(());
    }
    runner::run(tier, &selected, &names, resume)
}

/// Runs one step in this process. The runner starts each step this way, to give it its own log.
pub(crate) fn step(args: &[String]) -> Result {
    let [tier, name] = args else { return Err(USAGE.to_owned()) };
    let step = find(tier)?.steps.iter().find(|step| step.name == name).ok_or(USAGE)?;
    (step.run)()
}

fn find(name: &str) -> Result<&'static Tier> {
    TIERS.into_iter().find(|tier| tier.name == name).ok_or_else(|| USAGE.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_unique_and_prerequisites_come_first() {
        for tier in TIERS {
            for (at, step) in tier.steps.iter().enumerate() {
                let is_earlier = |name: &str| tier.steps[..at].iter().any(|earlier| earlier.name == name);
                assert!(!is_earlier(step.name), "{} appears twice", step.name);
                assert!(step.needs.iter().all(|name| is_earlier(name)), "{} needs a later step", step.name);
                assert!(tier.steps.iter().all(|other| other.group != step.name), "{} is also a group", step.name);
            }
        }
    }

    #[test]
    fn the_hosted_workflow_runs_every_step_of_the_gate_and_the_long_tier() {
        let workflow = include_str!("../../.github/workflows/ci.yml");
        let groups = workflow.lines().find_map(|line| line.trim().strip_prefix("group: [")).expect("a job matrix");
        let groups: Vec<_> = groups.trim_end_matches(']').split(", ").collect();
        for tier in [gate::ALL, long::TIER] {
            assert_eq!(tier.select(&groups).expect("known groups").len(), tier.steps.len(), "{}", tier.name);
        }
    }
}
