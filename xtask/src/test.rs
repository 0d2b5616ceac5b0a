//! The one test command.

use std::path::Path;
use std::process::{Command, Stdio};
use std::thread::{JoinHandle, spawn};

use crate::shell::{self, FAULTS, Result};
use crate::{check, console, shell::say, surface, tutorial};

/// Rounds of the short crash run.
const CRASH_ROUNDS: &str = "6";

/// Seconds of the short run of clients whose servers are killed.
const CLIENTS_SECONDS: &str = "15";

/// The short chaos runs: two rounds each.
const CHAOS: [[&str; 6]; 2] =
    [["--members", "1", "--seconds", "16", "--round", "8"], ["--members", "3", "--seconds", "30", "--round", "15"]];

/// A program of the simulator, from the build with the planted bugs in it.
const fn planted(program: &str) -> [&str; 11] {
    ["run", "--profile", "sim", "--quiet", "--locked", "-p", "cetera-sim", "--features=plants", "--bin", program, "--"]
}

/// Looks for each planted bug.
pub(crate) const PLANTS: [&str; 11] = planted("plants");
/// Runs seeds without any: another build would take as long as the runs.
pub(crate) const SIM: [&str; 11] = planted("sim");

/// What found them when it was made.
pub(crate) const PLANTS_PAGE: &str = "docs/internals/injected-bugs.md";

/// Stories of the simulator, etcd's own history among them, each with a planted bug that it must find.
const STORIES: [&str; 8] = ["test", "--profile", "sim", "--quiet", "--locked", "-p", "cetera-sim", "--features=plants"];

/// Every test, with a server that lets them put faults into it. Nothing is built twice: the lints have seen the server
/// without, and the steps after the tests take the programs that were built for them.
const TESTS: [&str; 4] = ["test", "--workspace", "--locked", FAULTS];

/// Programs of the steps after the tests, the server among them. Built with the features that the tests had: on its own
/// each would have its dependencies compiled once more. So would all of them without a test beside them, because what only
/// tests depend on has features, too.
const PROGRAMS: [&str; 12] = [
    "build",
    "--quiet",
    "--locked",
    "--workspace",
    FAULTS,
    "--bin=cetera",
    "--bin=cetera-faults",
    "--bin=cetera-parity",
    "--bin=crash",
    "--bin=chaos",
    "--bin=clients",
    "--test=endings",
];

/// Seeds of whole clusters, by members.
const SIM_SEEDS: [(&str, &str); 3] = [("1", "100"), ("3", "100"), ("5", "50")];

/// Seeds of random operator runbooks.
const RUNBOOK_SEEDS: &str = "120";

/// Runs everything; what cannot run here is named at the end, or is an error with `--all`.
pub(crate) fn run(args: &[String]) -> Result {
    let all = match args {
        [] => false,
        [flag] if flag == "--all" => true,
        _ => return Err("test takes no argument but --all".to_owned()),
    };
    // Go's compiler leaves half of the machine to cargo, and cargo at times most of it to Go's.
    let etcd = spawn(real_etcd);
    check::run()?;
    tutorial::pages(false)?;
    for script in ["scripts/tests/toolchain", "scripts/tests/memory", "scripts/tests/etcd", "scripts/tests/outside"] {
        shell::run(&mut Command::new(shell::root().join(script)))?;
    }
    let mut left_out = Vec::new();
    if !console::check()? {
        left_out.push("whether the console's page is current (no Node here)");
    }
    let etcd = done(etcd)?;
    if etcd.is_none() {
        left_out.push("what needs a real etcd or Go's client (no Go 1.26 or newer here)");
    }
    let simulator = spawn(simulate);
    let mut tests = Command::new(env!("CARGO"));
    tests.current_dir(shell::root()).args(TESTS);
    shell::run(tests.envs(etcd.iter().map(|programs| ("REAL_ETCD", programs))))?;
    shell::cargo(&PROGRAMS, &[])?;
    let programs = shell::target_dir().join("debug");
    let run =
        |name: &str, args: &[&str]| shell::run(Command::new(programs.join(name)).current_dir(shell::root()).args(args));
    let server = programs.join("cetera").to_string_lossy().into_owned();
    run("cetera-parity", &["check", "--server", &server])?;
    run("crash", &["--server", &server, "--rounds", CRASH_ROUNDS])?;
    run("clients", &["--server", &server, "--seconds", CLIENTS_SECONDS])?;
    // The browser tests, the runbooks and the Go tests mostly wait, so they run concurrently.
    let browsed = server.clone();
    let browser = spawn(move || if console::has_node() { console::browser(&browsed, None) } else { Ok(()) });
    if let Some(etcd) = etcd {
        let mut script = Command::new(shell::root().join("scripts/tests/runbooks"));
        script.arg(&server);
        let runbooks = spawn(move || shell::run(&mut script));
        let dir = shell::root().join("conformance/go");
        shell::run(Command::new("go").args(["test", "-count=1", "./..."]).current_dir(dir).env("CETERA", &server))?;
        surface::command(&[])?;
        tutorial::programs(&server)?;
        tutorial::programs(&format!("{etcd}/etcd"))?;
        done(runbooks)?;
    }
    done(browser)?;
    for chaos in CHAOS {
        run("chaos", &chaos)?;
    }
    done(simulator)?;
    if left_out.is_empty() {
        say("every test ran and passed\n");
        return Ok(());
    }
    let text = format!("NOT RUN: {}", left_out.join(", "));
    if all {
        return Err(text);
    }
    say(&format!("\n*** {text} ***\n"));
    Ok(())
}

/// Builds and runs the simulator at the lowest priority. It only needs CPU, which the other tests mostly leave idle.
fn simulate() -> Result {
    let run = |command: &[&str], args: &[&str]| {
        let mut nice = Command::new("nice");
        shell::run(nice.current_dir(shell::root()).args(["-n", "19", env!("CARGO")]).args(command).args(args))
    };
    run(&PLANTS, &["--known", PLANTS_PAGE])?;
    run(&STORIES, &["--test", "history", "--test", "membership", "--test", "snapshots"])?;
    for (members, count) in SIM_SEEDS {
        run(&SIM, &["--members", members, "--count", count, "--twice"])?;
    }
    run(&SIM, &["--runbooks", "--count", RUNBOOK_SEEDS, "--twice"])
}

/// What a step that ran beside others came to.
fn done<T>(step: JoinHandle<Result<T>>) -> Result<T> {
    step.join().map_err(|_| "a step panicked".to_owned())?
}

/// The directory with the programs of a real etcd, built if it is missing. None: there is no Go to build them with.
fn real_etcd() -> Result<Option<String>> {
    if !go_fits(&shell::root().join("conformance/go")) {
        return Ok(None);
    }
    let programs = shell::output(&mut Command::new(shell::root().join("scripts/etcd")))?;
    Ok(Some(programs.trim().to_owned()))
}

/// Whether the `go` here can build a module that wants Go 1.26; one that is older fetches a newer one, if it can.
fn go_fits(dir: &Path) -> bool {
    let version = Command::new("go").args(["env", "GOVERSION"]).current_dir(dir).stderr(Stdio::null()).output();
    let version = version.map_or_else(|_| String::new(), |out| String::from_utf8_lossy(&out.stdout).into_owned());
    let minor =
        version.split("go1.").nth(1).and_then(|rest| rest.split(|c: char| !c.is_ascii_digit()).next()?.parse().ok());
    minor.is_some_and(|minor: u32| minor >= 26)
}
