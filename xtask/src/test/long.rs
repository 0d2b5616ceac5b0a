//! Defines `./scripts/test --long`, which must pass before a release.

use std::process::Command;

use super::nextest;
use super::plan::Load::{Alone, Builds, Computes, Waits};
use super::plan::{Step, Tier};
use super::suites::{self, etcd};
use crate::shell::{self, Result, script};
use crate::workspace::GATE;
use crate::{api, console, everything, simulator, tutorial, upstream};

pub(super) const TIER: Tier = Tier {
    name: "long",
    steps: &[
        Step::new("build", Builds, nextest::build),
        Step::new("etcd", Computes, || etcd().map(drop)),
        // This build reuses the packages that were compiled for etcd.
        Step::new("upstream-build", Computes, || upstream::compile().map(drop)).needs(&["etcd"]),
        Step::new("release-build", Computes, || everything::released_server().map(drop)),
        Step::new("npm", Computes, console::install),
        Step::new("sim-build", Computes, simulator::build),
        Step::new("api", Builds, api::check).group("static"),
        Step::new("outside", Computes, || shell::run(&mut script("tests/outside"))).group("static"),
        Step::new("injected-bugs", Computes, simulator::find_injected_bugs).group("simulator").needs(&["sim-build"]),
        Step::new("determinism", Computes, || simulator::repeat_seeds(0, 1)).group("simulator").needs(&["sim-build"]),
        Step::new("process-tests", Alone, suites::slow).group("rust").needs(BOTH),
        Step::new("timing-tests", Alone, suites::timing).group("rust").needs(BOTH),
        Step::new("upgrade", Waits, suites::upgrade).group("rust").needs(&["build", "release-build"]),
        Step::new("streams", Waits, streams).group("rust").needs(BOTH),
        Step::new("grpcio", Waits, grpcio).group("clients").needs(BUILD),
        Step::new("crash", Waits, || GATE.run("crash", &["--server", &server(), "--rounds", "6"]))
            .group("system")
            .needs(BUILD),
        Step::new("tutorial", Alone, tutorial).group("clients").needs(BOTH),
        Step::new("browser", Alone, suites::browser).group("clients").needs(&["build", "npm"]),
        Step::new("go", Alone, go).group("clients").needs(BUILD),
        Step::new("client-faults", Alone, client_faults).group("clients").needs(BUILD),
        Step::new("swap", Alone, swap).group("system").needs(BOTH),
        Step::new("chaos", Alone, chaos).group("system").needs(BUILD),
        Step::new("runbooks", Alone, || shell::run(script("tests/runbooks").arg(server())))
            .group("system")
            .needs(BUILD),
        Step::new("upstream", Alone, upstream).group("system").needs(&["build", "upstream-build"]),
    ],
    omits: "the other tiers and the manual tests in docs/internals/testing.md",
};

const BUILD: &[&str] = &["build"];
const BOTH: &[&str] = &["build", "etcd"];

fn server() -> String {
    GATE.binary("cetera")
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
