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
    pub(super) run: fn() -> Result,
}

/// How a step uses the machine.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Load {
    /// Holds cargo's lock on the tier's build directory.
    Builds,
    /// Holds that lock, at the lowest priority.
    Checks,
    /// Has no timeouts, so it runs at the lowest priority, on the CPU time that the other steps leave idle.
    Computes,
    /// Mostly waits, so it runs beside another such step.
    Waits,
    /// Keeps the machine busy, and has timeouts that another step's servers could make it miss.
    Alone,
}

impl Step {
    pub(super) const fn new(name: &'static str, load: Load, run: fn() -> Result) -> Step {
        Step { name, group: "", load, needs: &[], run }
    }

    pub(super) const fn group(self, group: &'static str) -> Step {
        Step { group, ..self }
    }

    pub(super) const fn needs(self, needs: &'static [&'static str]) -> Step {
        Step { needs, ..self }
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
    pub(super) fn is_background(self) -> bool {
        matches!(self, Load::Checks | Load::Computes)
    }

    /// Returns whether a step with this load can start beside the running ones.
    pub(super) fn fits(self, running: &[Load], cores: usize) -> bool {
        let count = |loads: &[Load]| running.iter().filter(|load| loads.contains(load)).count();
        match self {
            Load::Builds | Load::Checks => count(&[Load::Builds, Load::Checks]) == 0,
            Load::Computes => count(&[Load::Computes]) < cores,
            Load::Waits => count(&[Load::Alone]) == 0 && count(&[Load::Waits]) < cores.min(2),
            Load::Alone => count(&[Load::Builds, Load::Waits, Load::Alone]) == 0,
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
            Step::new("lint", Checks, || Ok(())).group("static"),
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
    fn only_background_steps_run_beside_a_busy_one() {
        assert!(Alone.fits(&[Checks, Computes], 2) && Computes.fits(&[Alone, Computes], 2));
        assert!(!Alone.fits(&[Waits], 2) && !Waits.fits(&[Alone], 2) && !Alone.fits(&[Builds], 2));
        assert!(Waits.fits(&[Waits], 2) && !Waits.fits(&[Waits, Waits], 8) && !Checks.fits(&[Builds], 8));
    }
}
