//! Runs the simulator with the injected bugs compiled in. They stay inactive unless a run asks for one.

use crate::shell::{self, Result};

const PACKAGE: [&str; 7] = ["--profile", "sim", "--quiet", "--locked", "-p", "cetera-sim", "--features=plants"];

/// The page that records which seed finds each injected bug.
pub(crate) const PLANTS_PAGE: &str = "docs/internals/injected-bugs.md";

/// The modes of the simulator, and the number of seeds that the gate runs in each. Every seed draws further features.
const MODES: [(&str, u64); 13] = [
    ("--members 1", 32),
    ("--members 3", 32),
    ("--compression --members 3", 8),
    ("--members 5", 16),
    ("--backup --members 1", 8),
    ("--backup --members 3", 16),
    ("--limits --backup --members 3", 8),
    ("--auto", 30),
    ("--networks", 30),
    ("--volumes", 40),
    ("--runbooks --backup", 24),
    ("--runbooks", 100),
    ("--compression --runbooks --backup", 8),
];

/// Runs one of the simulator's binaries.
pub(crate) fn run(binary: &str, args: &[String]) -> Result {
    shell::cargo(&[&["run"], &PACKAGE[..], &["--bin", binary, "--"]].concat(), args)
}

/// Builds the binaries and tests.
pub(crate) fn build() -> Result {
    shell::cargo(&[&["build", "--bins", "--tests"], &PACKAGE[..]].concat(), &[])
}

/// Runs the simulator's own tests.
pub(crate) fn test() -> Result {
    shell::cargo(&[&["test", "--no-fail-fast", "--lib", "--test=*"], &PACKAGE[..]].concat(), &[])
}

/// Checks that the simulator finds each injected bug.
pub(crate) fn find_injected_bugs() -> Result {
    run("plants", &["--known", PLANTS_PAGE].map(str::to_owned))
}

/// Runs each of the gate's seeds once.
pub(crate) fn seeds() -> Result {
    in_every_mode(|count| format!("--first 0 --count {count}"))
}

/// Runs `scale` times the gate's number of seeds, starting at `first`, and runs each seed twice to check determinism.
pub(crate) fn repeat_seeds(first: u64, scale: u64) -> Result {
    in_every_mode(|count| format!("--first {first} --count {} --twice", count * scale))
}

fn in_every_mode(options: impl Fn(u64) -> String) -> Result {
    let results = MODES.map(|(mode, count)| {
        run("sim", &format!("{mode} {}", options(count)).split(' ').map(str::to_owned).collect::<Vec<_>>())
    });
    results.into_iter().collect()
}
