//! Runs steps as child processes, and reports their results and times.
//!
//! `target/steps/TIER` holds each step's log, and a marker for each step that passed, which `--resume` reads.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use super::inputs::Inputs;
use super::plan::{Step, Tier};
use crate::shell::{self, Result, at, say};

const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The number of lines of a failed step's log that are repeated at the end of the run.
const EXCERPT_LINES: usize = 60;

/// Runs a command with its errors in its output, and writes its user and system time to standard error.
const TIMED: &str = r#"TIMEFORMAT='%0U %0S'; time "$@" 2>&1"#;

/// Runs the selected steps. A failure stops only the steps that need the failed one.
///
/// Unless another step needs it, a step is skipped if its inputs are unchanged and it is not among the `names`, or with
/// `resume`, if it passed when it last ran.
pub(super) fn run(tier: &Tier, selected: &[&'static Step], names: &[&str], resume: bool) -> Result {
    let dir = shell::target_dir().join("steps");
    let failed = |error| format!("{}: {error}", dir.display());
    fs::create_dir_all(dir.join(tier.name)).map_err(failed)?;
    let lock = File::create(dir.join("lock")).map_err(failed)?;
    lock.try_lock().map_err(|_| format!("another ./scripts/test is using {}", dir.display()))?;
    // Building the workspace replaces this program's file.
    let program = dir.join("xtask");
    std::env::current_exe().and_then(|own| fs::copy(own, &program)).map_err(failed)?;
    let runner = Runner { tier: tier.name, dir: dir.join(tier.name), program };

    let is_selected = |step: &Step| selected.iter().any(|other| other.name == step.name);
    let has_passed = |step: &Step| resume && runner.file(step, "passed").exists();
    let inputs = read_inputs(selected)?;
    let is_unchanged =
        |step: &Step| !names.contains(&step.name) && inputs.get(step.name).is_some_and(Inputs::have_passed);
    let steps = tier.with_prerequisites(|step| is_selected(step) && !has_passed(step) && !is_unchanged(step));
    let started = Instant::now();
    let results = runner.run_all(steps).map_err(failed)?;
    for done in &results {
        inputs.get(done.step.name).map_or(Ok(()), |inputs| inputs.record(done.passed))?;
    }

    let passed = |step: &Step| results.iter().find(|done| done.step.name == step.name).map(|done| done.passed);
    let names = |filter: &dyn Fn(&Step) -> bool| -> Vec<_> {
        tier.steps.iter().filter(|step| filter(step)).map(|step| step.name).collect()
    };
    let failures = names(&|step| passed(step) == Some(false));
    let unchanged = names(&|step| passed(step).is_none() && is_unchanged(step));
    let earlier = names(&|step| passed(step).is_none() && !is_unchanged(step) && has_passed(step));
    let mut not_run = names(&|step| passed(step).is_none() && !is_unchanged(step) && !has_passed(step));
    not_run.push(tier.omits);

    say(&times(&results, started.elapsed()));
    if !unchanged.is_empty() {
        say(&format!("Passed in an earlier run, on the same inputs: {}.\n", unchanged.join(", ")));
    }
    if !earlier.is_empty() {
        say(&format!("Passed in an earlier run, possibly on other code: {}.\n", earlier.join(", ")));
    }
    say(&format!("Not run: {}.\n", not_run.join(", ")));
    // Readers of a truncated log see only its end, so the failures follow the table.
    results.iter().filter(|done| !done.passed).for_each(|done| runner.excerpt(done.step));
    say(&format!("steps: {} passed, {} failed\n", results.len() - failures.len(), failures.len()));
    if failures.is_empty() {
        return Ok(());
    }
    Err(format!("failed: {}. Add --resume to skip the steps that passed.", failures.join(", ")))
}

/// Returns the current inputs of the steps that have any.
fn read_inputs(steps: &[&'static Step]) -> Result<BTreeMap<&'static str, Inputs>> {
    let read = |step: &&'static Step| {
        let records = shell::cache_dir()?.join("passed");
        fs::create_dir_all(&records).map_err(at(&records))?;
        Ok((step.name, Inputs::read(&shell::root(), step.inputs, records.join(step.name))?))
    };
    steps.iter().filter(|step| !step.inputs.is_empty()).map(read).collect()
}

struct Runner {
    tier: &'static str,
    dir: PathBuf,
    program: PathBuf,
}

struct Running {
    step: &'static Step,
    child: Child,
    started: Instant,
    /// Positioned after the output that has been printed.
    log: File,
    /// Whether the output is printed as it appears, instead of when the step ends.
    is_live: bool,
}

struct Done {
    step: &'static Step,
    passed: bool,
    elapsed: Duration,
    cpu_seconds: u64,
}

impl Runner {
    fn file(&self, step: &Step, extension: &str) -> PathBuf {
        self.dir.join(format!("{}.{extension}", step.name))
    }

    /// Runs every step whose prerequisites pass.
    fn run_all(&self, mut pending: Vec<&'static Step>) -> io::Result<Vec<Done>> {
        pending.iter().try_for_each(|step| remove(&self.file(step, "passed")))?;
        let (mut running, mut results) = (Vec::<Running>::new(), Vec::<Done>::new());
        loop {
            let loads: Vec<_> = running.iter().map(|running| running.step.load).collect();
            let has_passed = |name: &&str| results.iter().any(|done| done.passed && done.step.name == *name);
            let can_start = |step: &&Step| step.needs.iter().all(has_passed) && step.load.fits(&loads, shell::cores());
            if let Some(next) = pending.iter().position(can_start) {
                let step = pending.remove(next);
                let is_live = !running.iter().any(|other| other.is_live);
                running.push(self.start(step, is_live)?);
                continue;
            }
            if running.is_empty() {
                return Ok(results);
            }
            std::thread::sleep(POLL_INTERVAL);
            for at in (0..running.len()).rev() {
                if let Some(done) = self.poll(&mut running[at])? {
                    results.push(done);
                    running.remove(at);
                }
            }
        }
    }

    fn start(&self, step: &'static Step, is_live: bool) -> io::Result<Running> {
        say(&format!("=== {} started\n", step.name));
        let mut command = Command::new("bash");
        command.args(["-c", TIMED, "bash"]).arg(&self.program).args(["step", self.tier, step.name]);
        command.stdout(File::create(self.file(step, "log"))?).stderr(File::create(self.file(step, "cpu"))?);
        let log = File::open(self.file(step, "log"))?;
        Ok(Running { step, child: command.stdin(Stdio::null()).spawn()?, started: Instant::now(), log, is_live })
    }

    /// Prints the output that is due, and returns the result if the step has ended.
    fn poll(&self, running: &mut Running) -> io::Result<Option<Done>> {
        let (step, status) = (running.step, running.child.try_wait()?);
        if status.is_some() && !running.is_live {
            say(&format!("=== {} printed:\n", step.name));
        }
        if status.is_some() || running.is_live {
            let mut output = Vec::new();
            running.log.read_to_end(&mut output)?;
            say(&String::from_utf8_lossy(&output));
        }
        let Some(status) = status else { return Ok(None) };
        if status.success() {
            fs::write(self.file(step, "passed"), "")?;
        }
        let cpu = fs::read_to_string(self.file(step, "cpu"))?;
        let cpu_seconds = cpu.lines().last().unwrap_or_default().split(' ').flat_map(str::parse::<u64>).sum();
        let done = Done { step, passed: status.success(), elapsed: running.started.elapsed(), cpu_seconds };
        say(&format!("=== {} {}\n", step.name, done.label()));
        Ok(Some(done))
    }

    /// Prints the end of a step's log.
    fn excerpt(&self, step: &Step) {
        let path = self.file(step, "log");
        let log = String::from_utf8_lossy(&fs::read(&path).unwrap_or_default()).into_owned();
        let lines: Vec<_> = log.lines().collect();
        let end = lines[lines.len().saturating_sub(EXCERPT_LINES)..].join("\n");
        say(&format!("\n=== The end of {}:\n{end}\n", path.display()));
    }
}

impl Done {
    fn label(&self) -> &'static str {
        if self.passed { "passed" } else { "FAILED" }
    }
}

/// Formats a table of the steps' elapsed and CPU times.
fn times(results: &[Done], elapsed: Duration) -> String {
    let row = |name: &str, label: &str, elapsed: Duration, cpu_seconds: u64| {
        format!("{name:<16} {label:<6} {:>5} s elapsed {cpu_seconds:>5} s of CPU\n", elapsed.as_secs())
    };
    let rows: String =
        results.iter().map(|done| row(done.step.name, done.label(), done.elapsed, done.cpu_seconds)).collect();
    format!("\n{rows}{}", row("total", "", elapsed, results.iter().map(|done| done.cpu_seconds).sum()))
}

fn remove(path: &Path) -> io::Result<()> {
    fs::remove_file(path).or_else(|error| if error.kind() == io::ErrorKind::NotFound { Ok(()) } else { Err(error) })
}

#[cfg(test)]
mod tests {
    use super::super::plan::Load;
    use super::*;

    static STEPS: [Step; 4] = [
        Step::new("good", Load::Computes, || Ok(())),
        Step::new("meant-to-fail", Load::Waits, || Ok(())),
        Step::new("blocked", Load::Waits, || Ok(())).needs(&["meant-to-fail"]),
        Step::new("later", Load::Alone, || Ok(())).needs(&["good"]),
    ];

    #[test]
    fn a_failure_stops_only_its_dependents_and_clears_their_markers() {
        let dir = tempfile::tempdir().expect("a directory");
        let program = dir.path().join("program");
        // A file that this process wrote could still be open in a concurrent test's child, and fail to execute.
        let write = r#"printf '#!/bin/sh\necho "ran $3" >&2; [ $3 != meant-to-fail ]\n' >"$0" && chmod +x "$0""#;
        assert!(Command::new("sh").args(["-c", write]).arg(&program).status().expect("a shell").success());
        let runner = Runner { tier: "example", dir: dir.path().to_owned(), program };
        STEPS.iter().for_each(|step| fs::write(runner.file(step, "passed"), "").expect("a marker"));

        let results = runner.run_all(STEPS.iter().collect()).expect("a run");
        let mut results: Vec<_> = results.iter().map(|done| (done.step.name, done.passed)).collect();
        results.sort_unstable();
        assert_eq!(results, [("good", true), ("later", true), ("meant-to-fail", false)]);
        assert_eq!(STEPS.each_ref().map(|step| runner.file(step, "passed").exists()), [true, false, false, true]);
        assert_eq!(fs::read_to_string(runner.file(&STEPS[1], "log")).expect("a log"), "ran meant-to-fail\n");
    }
}
