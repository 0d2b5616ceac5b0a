//! Defines `./scripts/test`, which needs only Rust, and `./scripts/test --all`, which every change must pass.

use std::process::Command;

use super::plan::Load::{Alone, Builds, Checks, Computes, Waits};
use super::plan::{Step, Tier};
use super::rust::{self, Part};
use crate::shell::{self, Result, WORKSPACE, binary, script, tool};
use crate::{api, check, console, simulator, site, surface, tutorial, upstream};

pub(super) const DEFAULT: Tier = Tier {
    name: "default",
    steps: &[
        Step::new("build", Builds, || rust::build(&product())),
        Step::new("repository", Waits, check::repository),
        Step::new("doc-tests", Builds, || doc_tests(&product())).needs(BUILD),
        Step::new("parity", Waits, parity).needs(BUILD),
        Step::new("shell-tests", Alone, || rust::run(Part::Shell, None)).needs(BUILD),
        Step::new("core-tests", Computes, || rust::run(Part::Core, None)).needs(BUILD),
    ],
    omits: "the ignored tests, the other tiers and the manual tests in docs/internals/testing.md",
};

pub(super) const ALL: Tier = Tier {
    name: "all",
    steps: &[
        // These run during the build.
        Step::new("build", Builds, || rust::build(&WORKSPACE).and_then(|()| tutorial::build())),
        Step::new("repository", Waits, || check::format().and(check::repository())).group("static"),
        Step::new("lint", Waits, || scripts(&["lint", "tests/toolchain", "tests/etcd"])).group("static"),
        Step::new("etcd", Waits, || etcd().map(drop)),
        Step::new("npm", Waits, console::install),
        Step::new("console", Waits, || console::page(false)).group("static").needs(&["npm"]),
        Step::new("site", Waits, || site::build().map(drop)).group("static"),
        Step::new("surface", Waits, || surface::command(&[])).group("static"),
        // These start servers.
        Step::new("doc-tests", Builds, || doc_tests(&WORKSPACE)).group("rust").needs(BUILD),
        Step::new("parity", Waits, parity).group("rust").needs(BUILD),
        Step::new("shell-tests", Alone, || rust::run(Part::Shell, Some(&etcd()?))).group("rust").needs(BOTH),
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
        Step::new("crash", Waits, || tool("crash", &["--server", &server(), "--rounds", "6"]))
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
        Step::new("core-tests", Computes, || rust::run(Part::Core, Some(&etcd()?))).group("rust").needs(BOTH),
        Step::new("sim-seeds", Computes, || simulator::seeds(0, 1)).group("simulator").needs(&["sim-build"]),
        Step::new("sim-tests", Computes, simulator::test).group("simulator").needs(&["sim-build"]),
    ],
    omits: "the nightly and weekly tiers and the manual tests in docs/internals/testing.md",
};

const BUILD: &[&str] = &["build"];
const BOTH: &[&str] = &["build", "etcd"];

/// Selects the packages of the default tier.
fn product() -> Vec<&'static str> {
    let slow = ["--exclude=cetera-chaos", "--exclude=cetera-check", "--exclude=cetera-cron", "--exclude=cetera-fuzz"];
    [&WORKSPACE[..], &slow].concat()
}

fn server() -> String {
    binary("cetera")
}

/// Returns etcd's directory, and builds etcd if it is not cached.
fn etcd() -> Result<String> {
    shell::locate("etcd", &[])
}

fn scripts(names: &[&str]) -> Result {
    names.iter().try_for_each(|name| shell::run(&mut script(name)))
}

fn doc_tests(packages: &[&str]) -> Result {
    shell::run(&mut shell::cargo_test(packages, &["--doc"]))
}

fn parity() -> Result {
    tool("cetera-parity", &["check", "--server", &server()])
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
    tutorial::programs(&server())?;
    tutorial::programs(&format!("{}/etcd", etcd()?))
}

fn client_faults() -> Result {
    tool("clients", &["--server", &server(), "--seconds", "15"])?;
    tool("clients", &["--server", &server(), "--seconds", "15", "--proxy", "--tokens", "jwt", "--seed", "3"])
}

fn swap() -> Result {
    tool("swap", &["--server", &server(), "--etcd", &etcd()?, "--short"])
}

fn upstream() -> Result {
    upstream::command(&["--ci", "--server", &server()].map(str::to_owned))
}

/// Runs two short chaos tests, of two rounds each, with every kind of fault. They need network namespaces, so users
/// other than root get a user namespace first.
fn chaos() -> Result {
    let wrapper: &[&str] = if shell::is_root()? { &[] } else { &["unshare", "--user", "--map-root-user"] };
    let run = |args: &[&str]| {
        let mut command = Command::new("env");
        shell::run(command.current_dir(shell::root()).args(wrapper).arg(binary("chaos")).arg("--all-faults").args(args))
    };
    run(&["--members=1", "--seconds=16", "--round=8"])?;
    run(&["--members=3", "--seconds=30", "--round=15", "--backup"])?;
    run(&["--members=3", "--seconds=10", "--round=10", "--backup", "--features"])
}
