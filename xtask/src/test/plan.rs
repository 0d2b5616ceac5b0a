//! Defines steps and tiers, and decides which steps can run at the same time.

use crate::shell::Result;

pub(super) struct Tier {
    pub(super) name: &'static str,
    /// The steps, in the order in which they start if their loads allow it.
    pub(super) steps: &'static [Step],
    /// What a pass of the whole tier leaves untested.
    pub(super) omits: &'static str,
}

pub(super) struct Step {
    pub(super) name: &'static str,
    /// The hosted job that runs this step. It is empty for a step that only prepares others.
    pub(super) group: &'static str,
    pub(super) load: Load,
    /// The earlier steps that must pass first.
    pub(super) needs: &'static [&'static str],
    /// If there are any, the step runs only if it is named, or if files below these paths have changed since it passed.
    pub(super) inputs: &'static [&'static str],
    pub(super) run: fn() -> Result,
}

/// How a step uses the machine. A step that starts servers has timeouts, so it never runs beside one that computes.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Load {
    /// Computes, and holds Cargo's lock on the tier's build directory.
    Builds,
    /// Computes, and has no timeouts.
    Computes,
    /// Starts servers and mostly waits for them, so it runs beside another such step.
    Waits,
    /// Starts servers, and keeps the machine busy.
    Alone,
}

impl Step {
    pub(super) const fn new(name: &'static str, load: Load, run: fn() -> Result) -> Step {
        Step { name, group: "", load, needs: &[], inputs: &[], run }
    }

    pub(super) const fn group(self, group: &'static str) -> Step {
        Step { group, ..self }
    }

    pub(super) const fn needs(self, needs: &'static [&'static str]) -> Step {
        Step { needs, ..self }
    }

    pub(super) const fn inputs(self, inputs: &'static [&'static str]) -> Step {
        Step { inputs, ..self }
    }
}

impl Tier {
    /// Returns the named steps and groups with their prerequisites, or every step if there are no names.
    pub(super) fn select(&self, names: &[&str]) -> Result<Vec<&'static Step>> {
        let matches = |step: &Step, name: &str| !name.is_empty() && (step.name == name || step.group == name);
        if let Some(name) = names.iter().find(|name| !self.steps.iter().any(|step| matches(step, name))) {
            let known: Vec<_> = self.steps.iter().map(|step| step.name).collect();
            return Err(format!("unknown step {name:?}; the steps of the {} tier are {}", self.name, known.join(", ")));
        }
        Ok(self.with_prerequisites(|step| names.is_empty() || names.iter().any(|name| matches(step, name))))
    }

    pub(super) fn with_prerequisites(&self, is_wanted: impl Fn(&Step) -> bool) -> Vec<&'static Step> {
        let mut steps: Vec<&Step> = Vec::new();
        for step in self.steps.iter().rev() {
            if is_wanted(step) || steps.iter().any(|later| later.needs.contains(&step.name)) {
                steps.push(step);
            }
        }
        steps.reverse();
        steps
    }
}

impl Load {
    /// Returns whether a step with this load can start beside the running ones.
    pub(super) fn fits(self, running: &[Load], cores: usize) -> bool {
        let only = |loads: &[Load]| running.iter().all(|load| loads.contains(load));
        let count = |load| running.iter().filter(|other| **other == load).count();
        match self {
            Load::Builds => only(&[Load::Computes]),
            Load::Computes => only(&[Load::Builds, Load::Computes]) && count(Load::Computes) < cores,
            Load::Waits => only(&[Load::Waits]) && running.len() < cores.min(2),
            Load::Alone => running.is_empty(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Load::*;
    use super::*;

    const TIER: Tier = Tier {
        name: "example",
        steps: &[
            Step::new("fetch", Waits, || Ok(())),
            Step::new("build", Builds, || Ok(())).needs(&["fetch"]),
            Step::new("lint", Computes, || Ok(())).group("static"),
            Step::new("go", Alone, || Ok(())).group("system").needs(&["build"]),
        ],
        omits: "",
    };

    fn select(names: &[&str]) -> Result<Vec<&'static str>> {
        Ok(TIER.select(names)?.iter().map(|step| step.name).collect())
    }

    #[test]
    fn a_selection_includes_indirect_prerequisites() {
        assert_eq!(select(&[]), Ok(vec!["fetch", "build", "lint", "go"]));
        assert_eq!(select(&["go"]), Ok(vec!["fetch", "build", "go"]));
        assert_eq!(select(&["static", "fetch"]), Ok(vec!["fetch", "lint"]));
        for unknown in ["og", ""] {
            assert!(select(&[unknown]).is_err_and(|error| error.contains("fetch, build, lint, go")));
        }
    }

    #[test]
    fn servers_never_run_beside_a_computation() {
        for (server, computation) in [(Waits, Builds), (Waits, Computes), (Alone, Builds), (Alone, Computes)] {
            assert!(!server.fits(&[computation], 8) && !computation.fits(&[server], 8), "{server:?} {computation:?}");
        }
    }

    #[test]
    fn steps_of_one_kind_share_the_machine() {
        assert!(Builds.fits(&[Computes, Computes], 2) && !Builds.fits(&[Builds], 8));
        assert!(Computes.fits(&[Builds, Computes], 2) && !Computes.fits(&[Computes, Computes], 2));
        assert!(Waits.fits(&[Waits], 2) && !Waits.fits(&[Waits, Waits], 8));
        assert!(!Alone.fits(&[Waits], 8) && !Waits.fits(&[Alone], 8) && !Alone.fits(&[Alone], 8));
    }
}
