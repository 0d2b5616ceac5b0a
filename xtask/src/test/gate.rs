//! Defines `./scripts/test`, which needs only Rust, and `./scripts/test --all`, which every change must pass.

use std::process::Command;

use super::plan::Load::{Alone, Builds, Checks, Computes, Waits};
use super::plan::{Step, Tier};
use super::{nextest, weekly};
use crate::shell::{self, Result, script};
use crate::workspace::{Build, GATE, QUICK};
use crate::{api, check, console, simulator, site, surface, tutorial, upstream};

pub(super) const DEFAULT: Tier = Tier {
    name: "default",
    steps: &[
        Step::new("build", Builds, || QUICK.compile()),
        Step::new("repository", Waits, check::repository),
        Step::new("doc-tests", Builds, || doc_tests(&QUICK)).needs(BUILD),
        Step::new("parity", Waits, || parity(&QUICK)).needs(BUILD),
        Step::new("tutorial", Waits, || tutorial::rust_only(&QUICK)).needs(BUILD),
        Step::new("tests", Alone, quick_tests).needs(BUILD),
    ],
    omits: "the ignored tests, the tools' tests, the other tiers and the manual tests in docs/internals/testing.md",
};

pub(super) const ALL: Tier = Tier {
    name: "all",
    steps: &[
        // These run during the build.
        Step::new("build", Builds, nextest::build),
        Step::new("repository", Waits, || check::format().and(check::repository())).group("static"),
        Step::new("lint", Waits, || scripts(&LINT)).group("static"),
        Step::new("etcd", Waits, || etcd().map(drop)),
        Step::new("npm", Waits, console::install),
        Step::new("console", Waits, || console::page(false)).group("static").needs(&["npm"]),
        Step::new("site", Waits, || site::build().map(drop)).group("static"),
        Step::new("surface", Waits, || surface::command(&[])).group("static"),
        // These start servers.
        Step::new("doc-tests", Builds, || doc_tests(&GATE)).group("rust").needs(BUILD),
        Step::new("parity", Waits, || parity(&GATE)).group("rust").needs(BUILD),
        Step::new("streams", Waits, streams).group("rust").needs(BOTH),
        Step::new("shell-tests", Alone, shell_tests).group("rust").needs(BOTH),
        Step::new("go", Alone, go).group("clients").needs(BUILD),
        Step::new("browser", Alone, || console::browser(&server(), None)).group("clients").needs(&["build", "npm"]),
        Step::new("client-faults", Alone, client_faults).group("clients").needs(BUILD),
        Step::new("swap", Alone, swap).group("system").needs(BOTH),
        Step::new("chaos", Alone, chaos).group("system").needs(BUILD),
        Step::new("runbooks", Alone, || shell::run(script("tests/runbooks").arg(server())))
            .group("system")
            .needs(BUILD),
        Step::new("tutorial", Waits, tutorial).group("clients").needs(BOTH),
        Step::new("grpcio", Waits, grpcio).group("clients").needs(BUILD),
        Step::new("crash", Waits, || GATE.run("crash", &["--server", &server(), "--rounds", "6"]))
            .group("system")
            .needs(BUILD),
        // This build reuses the packages that were compiled for etcd.
        Step::new("upstream-build", Computes, || upstream::compile().map(drop)).needs(&["etcd"]),
        Step::new("upstream", Alone, upstream).group("system").needs(&["build", "upstream-build"]),
        // These use the CPU time that the others leave idle.
        Step::new("semver-checks", Computes, || shell::locate("semver-checks", &[]).map(drop)),
        Step::new("clippy", Checks, check::clippy).group("static"),
        Step::new("api", Checks, api::check).group("static").needs(&["semver-checks", "clippy"]),
        Step::new("sim-build", Computes, simulator::build),
        Step::new("outside", Computes, || scripts(&["tests/outside"])).group("static"),
        Step::new("core-tests", Computes, core_tests).group("rust").needs(BOTH),
        Step::new("sim-seeds", Computes, || simulator::seeds(0, 1)).group("simulator").needs(&["sim-build"]),
        Step::new("sim-tests", Computes, simulator::test).group("simulator").needs(&["sim-build"]),
    ],
    omits: "the nightly and weekly tiers and the manual tests in docs/internals/testing.md",
};

const BUILD: &[&str] = &["build"];
const BOTH: &[&str] = &["build", "etcd"];

/// The linters, and the tests of the scripts.
const LINT: [&str; 5] = ["lint", "tests/toolchain", "tests/etcd", "tests/in-cached-checkout", "tests/inference"];

/// Matches the packages whose tests only compute. The others use sockets, processes or clocks.
const CORE: &str = "package(/^cetera-(archive|bolt|check|fuzz|mvcc|node|raft|services|state|storage)$/)";

fn server() -> String {
    GATE.binary("cetera")
}

/// Returns etcd's directory, and builds etcd if it is not cached.
fn etcd() -> Result<String> {
    shell::locate("etcd", &[])
}

fn scripts(names: &[&str]) -> Result {
    names.iter().try_for_each(|name| shell::run(&mut script(name)))
}

fn doc_tests(build: &Build) -> Result {
    shell::run(build.cargo("test").args(["--no-fail-fast", "--doc"]))
}

/// Returns the option that runs two tests per core, because most of them wait for servers.
fn test_threads() -> String {
    format!("--test-threads={}", 2 * shell::cores())
}

/// Uses Cargo's own runner, because compiling nextest would take longer than these tests.
fn quick_tests() -> Result {
    shell::run(QUICK.cargo("test").args(["--no-fail-fast", "--tests", "--", &test_threads()]))
}

fn shell_tests() -> Result {
    let filter = format!("not {CORE} - test(/::({})$/) - {}", weekly::S3_TESTS.join("|"), weekly::VOLUME_TESTS);
    shell::run(nextest::command(&filter)?.arg(test_threads()).env("REAL_ETCD", etcd()?))
}

fn core_tests() -> Result {
    shell::run(nextest::command(CORE)?.arg("--profile=core").env("REAL_ETCD", etcd()?))
}

fn parity(build: &Build) -> Result {
    build.run("cetera-parity", &["check", "--server", &build.binary("cetera")])
}

fn streams() -> Result {
    GATE.run("cetera-parity", &["streams", "--server", &server(), "--etcd", &etcd()?])
}

fn go() -> Result {
    let module = shell::root().join("conformance/go");
    shell::run(
        Command::new("go")
            .args(["test", "-count=1", "-timeout=30m", "./..."])
            .current_dir(module)
            .env("CETERA", server()),
    )
}

fn grpcio() -> Result {
    shell::run(shell::conformance("libraries/run").arg(server()).arg("grpcio/failover"))
}

fn tutorial() -> Result {
    tutorial::programs(&GATE, &server())?;
    tutorial::programs(&GATE, &format!("{}/etcd", etcd()?))
}

fn client_faults() -> Result {
    GATE.run("clients", &["--server", &server(), "--seconds", "15"])?;
    GATE.run("clients", &["--server", &server(), "--seconds", "15", "--proxy", "--tokens", "jwt", "--seed", "3"])
}

fn swap() -> Result {
    GATE.run("swap", &["--server", &server(), "--etcd", &etcd()?, "--short"])
}

fn upstream() -> Result {
    upstream::command(&["--ci", "--server", &server()].map(str::to_owned))
}

/// Runs short chaos tests with every kind of fault. They need network namespaces, so users other than root get a user
/// namespace first.
fn chaos() -> Result {
    let wrapper: &[&str] = if shell::is_root()? { &[] } else { &["unshare", "--user", "--map-root-user"] };
    let run = |args: &[&str]| {
        let mut command = Command::new("env");
        shell::run(
            command.current_dir(shell::root()).args(wrapper).arg(GATE.binary("chaos")).arg("--all-faults").args(args),
        )
    };
    run(&["--members=1", "--seconds=16", "--round=8"])?;
    run(&["--members=3", "--seconds=30", "--round=15", "--backup"])?;
    run(&["--members=3", "--seconds=10", "--round=10", "--backup", "--features"])
}
