//! Defines `./scripts/test`, which needs only Rust, and `./scripts/test --all`, which every change must pass.

use super::plan::Load::{Alone, Builds, Computes, Waits};
use super::plan::{Step, Tier};
use super::{nextest, suites};
use crate::shell::{self, Result, script};
use crate::workspace::{Build, GATE, QUICK};
use crate::{check, console, simulator, site, surface, tutorial};

pub(super) const DEFAULT: Tier = Tier {
    name: "default",
    steps: &[
        Step::new("build", Builds, || QUICK.compile()),
        Step::new("repository", Computes, check::repository),
        Step::new("doc-tests", Alone, || doc_tests(&QUICK)).needs(BUILD),
        Step::new("parity", Waits, || parity(&QUICK)).needs(BUILD),
        Step::new("tutorial", Waits, || tutorial::rust_only(&QUICK)).needs(BUILD),
        Step::new("tests", Alone, quick_tests).needs(BUILD),
    ],
    omits: "the ignored tests, the tools' tests, the other tiers and the manual tests in docs/internals/testing.md",
};

pub(super) const ALL: Tier = Tier {
    name: "all",
    steps: &[
        Step::new("build", Builds, nextest::build),
        Step::new("sim-build", Computes, simulator::build),
        Step::new("repository", Computes, || check::format().and(check::repository())).group("static"),
        Step::new("lint", Computes, || scripts(&LINT)).group("static"),
        Step::new("chart", Computes, || scripts(&["tests/chart"])).group("static").inputs(CHART),
        Step::new("npm", Computes, console::install).inputs(CONSOLE),
        Step::new("console", Computes, || console::page(false)).group("static").needs(&["npm"]).inputs(CONSOLE),
        Step::new("etcd", Computes, || suites::etcd().map(drop)),
        Step::new("site", Computes, || site::build().map(drop)).group("static"),
        Step::new("surface", Computes, || surface::command(&[])).group("static"),
        Step::new("clippy", Builds, check::clippy).group("static"),
        Step::new("core-tests", Computes, suites::core).group("rust").needs(BUILD),
        Step::new("sim-seeds", Computes, simulator::seeds).group("simulator").needs(&["sim-build"]),
        Step::new("sim-tests", Computes, simulator::test).group("simulator").needs(&["sim-build"]),
        Step::new("doc-tests", Alone, || doc_tests(&GATE)).group("rust").needs(BUILD),
        Step::new("parity", Waits, || parity(&GATE)).group("rust").needs(BUILD),
        Step::new("tutorial", Waits, || tutorial::rust_only(&GATE)).group("clients").needs(BUILD),
        Step::new("examples", Waits, suites::examples).group("system").needs(&["build", "etcd"]),
        Step::new("process-tests", Alone, suites::quick).group("system").needs(BUILD),
        Step::new("browser", Alone, suites::browser).group("clients").needs(&["build", "npm"]).inputs(BROWSER),
    ],
    omits: "the long, nightly and weekly tiers and the manual tests in docs/internals/testing.md",
};

const BUILD: &[&str] = &["build"];

const CHART: &[&str] = &[
    "packaging/helm",
    "scripts/tests/chart*",
    "scripts/helm",
    "scripts/promtool",
    "scripts/python",
    "Cargo.toml",
    "crates/cetera/tests/released/*/values.*",
    "crates/node/src/conditions/table.rs",
    "docs/operations/alerts.md",
];
const CONSOLE: &[&str] = &["console", "crates/server/console", "crates/ctl/tests/import-vectors.json", "testdata"];
/// The console, and the code that serves its requests. `--long` runs the browser tests after any other change.
const BROWSER: &[&str] = &[
    "console",
    "testdata",
    "crates/json-api/src",
    "crates/server/console",
    "crates/server/src/http*",
    "crates/server/src/overview*",
];

/// The linters, and the tests of the scripts.
const LINT: [&str; 4] = ["lint", "tests/toolchain", "tests/etcd", "tests/in-cached-checkout"];

fn scripts(names: &[&str]) -> Result {
    names.iter().try_for_each(|name| shell::run(&mut script(name)))
}

fn doc_tests(build: &Build) -> Result {
    shell::run(build.cargo("test").args(["--no-fail-fast", "--doc"]))
}

/// Uses Cargo's own runner, because compiling nextest would take longer than these tests.
fn quick_tests() -> Result {
    let threads = format!("--test-threads={}", 2 * shell::cores());
    shell::run(QUICK.cargo("test").args(["--no-fail-fast", "--tests", "--", &threads]))
}

fn parity(build: &Build) -> Result {
    build.run("cetera-parity", &["check", "--server", &build.binary("cetera")])
}
