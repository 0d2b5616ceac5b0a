//! Implements `cargo xtask upstream`, which runs etcd's own test suites against a server.
//!
//! The suites are Go module dependencies of `conformance/upstream`. That directory also lists the tests that are not
//! expected to pass, and the subset that CI runs.

mod lists;
mod sandbox;
mod suites;
mod verdict;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Instant;

use self::lists::Lists;
use self::sandbox::Sandbox;
pub(crate) use self::suites::compile;
use self::suites::{Suite, Test};
use self::verdict::{Outcome, Verdict};
use crate::shell::{self, Result, say};

const USAGE: &str = "usage: cargo xtask upstream [common|e2e|robustness] [--server PATH] [--ci] [--jobs N] [TEST]...";

/// This test dials a public address.
const NEVER_RUN: &str = "TestEtcdPeerLocalAddr";
/// The tests with this prefix measure latency, so each runs alone.
const RUN_ALONE: &str = "TestWatchDelay";
/// How often a robustness case runs before it is reported as undecided.
const ATTEMPTS: usize = 3;

#[derive(Default)]
struct Options {
    suites: Vec<Suite>,
    server: Option<PathBuf>,
    is_ci: bool,
    jobs: Option<usize>,
    names: Vec<String>,
}

pub(crate) fn command(args: &[String]) -> Result {
    let options = Options::parse(args)?;
    let server = options.server.clone().map_or_else(|| shell::server().map(PathBuf::from), Ok)?;
    let sandbox = Sandbox::new(&server, compile()?)?;
    let all = sandbox.list()?;
    let mut lists = Lists::read(&all, sandbox.is_real_etcd())?;
    if sandbox.is_real_etcd() {
        lists.exceptions.clear();
    }
    let (alone, parallel): (Vec<_>, Vec<_>) =
        options.select(all, &lists)?.into_iter().partition(|test| test.name.starts_with(RUN_ALONE));
    // The tests wait much of the time.
    let jobs = options.jobs.unwrap_or_else(|| shell::cores() + 1);
    let mut verdicts = run_all(&sandbox, &lists, &parallel, jobs);
    verdicts.extend(run_all(&sandbox, &lists, &alone, 1));
    say(&verdict::figures(&verdicts));
    verdict::conclude(&verdicts)
}

impl Options {
    fn parse(args: &[String]) -> Result<Options> {
        let mut options = Options::default();
        let mut args = args.iter();
        while let Some(arg) = args.next() {
            match arg.as_str() {
                "--server" => options.server = Some(args.next().ok_or(USAGE)?.into()),
                "--ci" => options.is_ci = true,
                "--jobs" => {
                    options.jobs = Some(args.next().and_then(|n| n.parse().ok()).filter(|n| *n > 0).ok_or(USAGE)?);
                }
                name if name.starts_with("Test") => options.names.push(name.to_owned()),
                name => options.suites.push(Suite::parse(name).ok_or(USAGE)?),
            }
        }
        Ok(options)
    }

    /// Returns the tests that match all of the options.
    fn select(&self, mut tests: Vec<Test>, lists: &Lists) -> Result<Vec<Test>> {
        tests.retain(|test| self.suites.is_empty() || self.suites.contains(&test.suite));
        tests.retain(|test| !self.is_ci || lists.ci.contains(test));
        if let Some(name) = self.names.iter().find(|name| tests.iter().all(|test| test.name != **name)) {
            return Err(format!("the selected suites have no test named {name}"));
        }
        tests.retain(|test| self.names.is_empty() || self.names.contains(&test.name));
        Ok(tests)
    }
}

/// Runs `jobs` tests at a time, and prints each result.
fn run_all(sandbox: &Sandbox, lists: &Lists, tests: &[Test], jobs: usize) -> BTreeMap<Test, Verdict> {
    shell::in_parallel(tests, jobs, |test| (test.clone(), run(sandbox, lists, test))).into_iter().collect()
}

fn run(sandbox: &Sandbox, lists: &Lists, test: &Test) -> Verdict {
    let started = Instant::now();
    let verdict = match attempt(sandbox, test) {
        Ok(outcome) => Verdict::of(test, &outcome, lists),
        Err(error) => Verdict::Failed(error),
    };
    let mut text = format!("{:<9} {test} ({:.1} s)\n", verdict.label(), started.elapsed().as_secs_f64());
    if matches!(verdict, Verdict::Failed(_) | Verdict::Undecided) {
        text += &sandbox.log_excerpt(test);
    }
    say(&text);
    verdict
}

/// Runs a test. Repeats a robustness case that reaches no conclusion, but never a test that fails.
fn attempt(sandbox: &Sandbox, test: &Test) -> Result<Outcome> {
    if test.name == NEVER_RUN {
        return Ok(Outcome::Skipped);
    }
    let attempts = if test.suite == Suite::Robustness { ATTEMPTS } else { 1 };
    let mut outcomes = (0..attempts).map(|_| sandbox.run(test));
    outcomes.find(|outcome| *outcome != Ok(Outcome::Skipped)).unwrap_or(Ok(Outcome::Skipped))
}
