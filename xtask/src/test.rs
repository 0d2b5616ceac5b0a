//! Implements `./scripts/test` and `./scripts/test --all`.

use std::process::Command;
use std::thread::{JoinHandle, spawn};

use crate::shell::{self, Result, WORKSPACE, binary, say, script, tool};
use crate::{check, console, surface, tutorial, upstream, weekly};

/// Two short chaos runs, of two rounds each.
const CHAOS: [&[&str]; 2] =
    [&["--members=1", "--seconds=16", "--round=8"], &["--members=3", "--seconds=30", "--round=15", "--backup"]];

/// Selects the simulator with the injected bugs compiled in. They stay inactive unless a run asks for one.
const SIMULATOR: [&str; 7] = ["--profile", "sim", "--quiet", "--locked", "-p", "cetera-sim", "--features=plants"];

/// The page that records which seed finds each injected bug.
pub(crate) const PLANTS_PAGE: &str = "docs/internals/injected-bugs.md";

/// The number of simulator seeds for each cluster size.
const SIM_SEEDS: [(&str, &str); 3] = [("1", "32"), ("3", "48"), ("5", "16")];

/// The same with continuous backup.
const BACKUP_SEEDS: [(&str, &str); 2] = [("1", "8"), ("3", "32")];

/// The packages that only `--all` builds and tests.
const SLOW_PACKAGES: [&str; 4] =
    ["--exclude=cetera-chaos", "--exclude=cetera-check", "--exclude=cetera-cron", "--exclude=cetera-fuzz"];

pub(crate) fn run(args: &[String]) -> Result {
    match args {
        [] => quick(),
        [flag] if flag == "--all" => all(),
        [flag, steps @ ..] if flag == "--weekly" => weekly::run(steps),
        _ => Err("usage: ./scripts/test [--all | --weekly [STEP]...]".to_owned()),
    }
}

/// Runs the tests that need only Rust.
fn quick() -> Result {
    check::repository()?;
    rust_tests(&[&WORKSPACE[..], &SLOW_PACKAGES].concat(), None)?;
    say("Passed: the repository checks, the product's Rust tests and the recorded scripts. \
         Not run: ignored tests, the rest of ./scripts/test --all, --weekly and the manual tests.\n");
    Ok(())
}

/// Runs the tests that every change must pass. A missing prerequisite is an error.
fn all() -> Result {
    // Neither cargo nor the Go compiler keeps every core busy all the time, so they run concurrently.
    let etcd = spawn(|| shell::locate("etcd", &[]));
    shell::run(&mut script("lint"))?;
    check::run()?;
    for name in ["tests/toolchain", "tests/etcd", "tests/outside"] {
        shell::run(&mut script(name))?;
    }
    console::page(false)?;
    let etcd = join(etcd)?;
    // This build reuses the packages that were compiled for etcd.
    let suites = spawn(upstream::compile);
    let simulator = spawn(simulate);
    rust_tests(&WORKSPACE, Some(&etcd))?;

    let server = binary("cetera");
    tool("crash", &["--server", &server, "--rounds", "6"])?;
    tool("clients", &["--server", &server, "--seconds", "15"])?;
    tool("clients", &["--server", &server, "--seconds", "15", "--proxy", "--tokens", "jwt", "--seed", "3"])?;
    tool("swap", &["--server", &server, "--etcd", &etcd, "--short"])?;
    // These steps run one at a time: each saturates two cores, and a starved client loses its leases.
    let go_tests = shell::root().join("conformance/go");
    shell::run(Command::new("go").args(["test", "-count=1", "./..."]).current_dir(go_tests).env("CETERA", &server))?;
    shell::run(weekly::conformance("libraries/run").arg(&server).arg("grpcio/failover"))?;
    surface::command(&[])?;
    tutorial::programs(&server)?;
    tutorial::programs(&format!("{etcd}/etcd"))?;
    console::browser(&server, None)?;
    shell::run(script("tests/runbooks").arg(&server))?;
    join(suites)?;
    upstream::command(&["--ci", "--server", &server].map(str::to_owned))?;
    CHAOS.iter().try_for_each(|args| chaos(args))?;
    join(simulator)?;
    say(&format!(
        "Passed: lints, Rust, etcd 3.7, Go, grpcio, browser and runbook tests, a subset of etcd's suites, and short \
         simulator and fault runs. Not run: ./scripts/test --weekly ({}) and the manual tests in \
         docs/internals/testing.md.\n",
        weekly::names().join(", ")
    ));
    Ok(())
}

/// Runs `cargo test` and the recorded scripts. Given etcd's directory, includes the ignored tests, except those for S3.
fn rust_tests(packages: &[&str], etcd: Option<&str>) -> Result {
    let cargo_test = |targets: &[&str]| {
        let mut command = shell::cargo_test(packages, targets);
        if let Some(etcd) = etcd {
            command.env("REAL_ETCD", etcd).arg("--include-ignored");
            command.args(weekly::S3_TESTS.map(|name| format!("--skip={name}")));
        }
        command
    };
    shell::build(packages)?;
    // The integration tests mostly wait, so the other tests run at the same time.
    let mut parity = Command::new(binary("cetera-parity"));
    parity.current_dir(shell::root()).args(["check", "--server", &binary("cetera")]);
    let mut others = [cargo_test(&["--lib", "--bins"]), cargo_test(&["--doc"]), parity];
    let others = spawn(move || others.iter_mut().map(shell::run_captured).collect::<Vec<_>>());
    let integration = shell::run(&mut cargo_test(&["--test=*"]));
    let (outputs, results): (Vec<_>, Vec<_>) = others.join().expect("a step panicked").into_iter().unzip();
    say(&outputs.concat());
    results.into_iter().collect::<Result>().and(integration)
}

/// Runs the chaos test with every kind of fault. It needs network namespaces, so users other than root get a user
/// namespace first.
fn chaos(args: &[&str]) -> Result {
    let wrapper: &[&str] = if shell::is_root()? { &[] } else { &["unshare", "--user", "--map-root-user"] };
    let mut command = Command::new("env");
    shell::run(command.current_dir(shell::root()).args(wrapper).arg(binary("chaos")).arg("--all-faults").args(args))
}

/// Builds and runs the simulator at the lowest priority, on the CPU time that the other tests leave idle.
fn simulate() -> Result {
    let run = |command: &[&str], args: &[&str]| {
        let mut nice = Command::new("nice");
        shell::run(nice.current_dir(shell::root()).args(["-n", "19", env!("CARGO")]).args(command).args(args))
    };
    run(&simulator("plants"), &["--known", PLANTS_PAGE])?;
    run(&["test", "--lib", "--test=*"], &SIMULATOR)?;
    for (members, count) in SIM_SEEDS {
        run(&simulator("sim"), &["--members", members, "--count", count, "--twice"])?;
    }
    for (members, count) in BACKUP_SEEDS {
        run(&simulator("sim"), &["--backup", "--members", members, "--count", count, "--twice"])?;
    }
    run(&simulator("sim"), &["--auto", "--count", "30", "--twice"])?;
    run(&simulator("sim"), &["--runbooks", "--backup", "--count", "40", "--twice"])?;
    run(&simulator("sim"), &["--runbooks", "--count", "120", "--twice"])
}

/// Returns the cargo arguments that run one of the simulator's binaries with the injected bugs compiled in.
pub(crate) fn simulator(binary: &str) -> Vec<&str> {
    [&["run"], &SIMULATOR[..], &["--bin", binary, "--"]].concat()
}

fn join<T>(step: JoinHandle<Result<T>>) -> Result<T> {
    step.join().map_err(|_| "a step panicked".to_owned())?
}
