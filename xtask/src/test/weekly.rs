//! Implements `./scripts/test --weekly`, which runs tests that `--all` leaves out.

use std::process::Command;

use crate::compat;
use crate::shell::{self, Result, WORKSPACE, binary, say, script};

/// The oldest etcd that can share a cluster with Cetera.
const OLD_ETCD: &str = "3.6.14";

/// The Debian packages that build the image, and run it in a network with DNS.
const IMAGE_PACKAGES: [&str; 8] = [
    "curl",
    "debootstrap",
    "ip:iproute2",
    "iptables",
    "podman",
    "runc",
    "/usr/lib/podman/aardvark-dns:aardvark-dns",
    "/usr/lib/podman/netavark:netavark",
];

/// The ignored tests that need SeaweedFS. `--all` filters them out.
pub(crate) const S3_TESTS: [&str; 2] = ["seaweedfs_keeps_the_contract", "encrypted_restores_from_s3_match_the_history"];

/// A step's name, the Debian packages that it needs, and its tests.
type Step = (&'static str, &'static [&'static str], fn() -> Result);

const STEPS: [Step; 12] = [
    ("etcd-3.6", &["curl", "openssl"], old_etcd),
    ("s3", &[], s3),
    ("compat", &[], || compat::run(&["--server".to_owned(), shell::server()?])),
    ("libraries", &[], || shell::run(conformance("libraries/run").arg(shell::server()?))),
    ("install", &["git"], || shell::run(&mut script("tests/install"))),
    ("kubernetes", &["curl", "openssl"], kubernetes),
    ("apiserver", &[], || shell::run(conformance("apiserver/run").arg(shell::server()?))),
    ("console-schema", &["curl"], || shell::run(&mut script("tests/console-schema"))),
    ("package", &["debootstrap"], || as_root("tests/bare-root")),
    ("image", &IMAGE_PACKAGES, || as_root("tests/local-image")),
    ("dashboard", &["curl", "jq"], dashboard),
    ("kubelet", &[], || shell::run(conformance("kubelet/chart").arg(shell::server()?))),
];

/// Returns the names of the steps.
pub(crate) fn names() -> Vec<&'static str> {
    STEPS.iter().map(|(name, ..)| *name).collect()
}

/// Runs the selected steps, or all of them. A failure does not stop the remaining steps.
pub(crate) fn run(selected: &[String]) -> Result {
    let known = names();
    if let Some(name) = selected.iter().find(|name| !known.contains(&name.as_str())) {
        return Err(format!("unknown step {name:?}; the steps are {}", known.join(", ")));
    }
    let (mut passed, mut failed, mut not_run) = (Vec::new(), Vec::new(), Vec::new());
    let mut errors = String::new();
    for (name, packages, tests) in STEPS {
        if !selected.is_empty() && !selected.iter().any(|step| step == name) {
            not_run.push(name);
            continue;
        }
        say(&format!("=== {name}\n"));
        match shell::run(script("test-deps").args(packages)).and_then(|()| tests()) {
            Ok(()) => passed.push(name),
            Err(error) => {
                failed.push(name);
                errors += &format!("{name}: {error}\n");
            }
        }
    }
    say(&errors);
    not_run.extend(["./scripts/test --all", "the manual tests in docs/internals/testing.md"]);
    let groups = [("Failed", &failed), ("Passed", &passed), ("Not run", &not_run)];
    let groups = groups.iter().filter(|(_, steps)| !steps.is_empty());
    let summary = groups.map(|(label, steps)| format!("{label}: {}.", steps.join(", "))).collect::<Vec<_>>().join(" ");
    if !failed.is_empty() {
        return Err(summary);
    }
    say(&format!("{summary}\n"));
    Ok(())
}

/// Runs the migration tests and the rolling swap against etcd 3.6, whose apply rules differ from those of 3.7.
fn old_etcd() -> Result {
    let etcd = shell::locate("etcd", &[OLD_ETCD])?;
    shell::build(&WORKSPACE)?;
    let tests = shell::run(ignored_tests(&["--test=migration"]).env("REAL_ETCD", &etcd));
    tests.and(shell::tool("swap", &["--server", &binary("cetera"), "--etcd", &etcd, "--short"]))
}

fn s3() -> Result {
    let weed = shell::locate("seaweedfs", &[])?;
    let mut command = ignored_tests(&["--lib", "--test=backup"]);
    let (output, result) = shell::run_captured(command.args(S3_TESTS).env("SEAWEEDFS", weed));
    say(&output);
    result?;
    // Cargo also succeeds when a filter matches nothing.
    match S3_TESTS.iter().find(|name| !output.contains(&format!("::{name} ... "))) {
        Some(name) => Err(format!("no ignored test is named {name}; update S3_TESTS in xtask/src/weekly.rs")),
        None => Ok(()),
    }
}

/// Runs a Kubernetes API server on Cetera, and then during a migration from etcd.
fn kubernetes() -> Result {
    let path = format!("{}:{}", shell::locate("conda", &crate::KUBERNETES)?, std::env::var("PATH").unwrap_or_default());
    let (server, etcd) = (shell::server()?, shell::locate("etcd", &[OLD_ETCD])? + "/etcd");
    let test = |name: &str, args: &[&str]| shell::run(conformance(name).args(args).env("PATH", &path));
    test("programs/kubernetes", &[&server]).and(test("programs/kubernetes-swap", &[&server, &etcd]))
}

/// Runs the Grafana dashboard's queries and the chart's alert rules in Prometheus.
fn dashboard() -> Result {
    let (prometheus, helm) = (shell::locate("conda", &["prometheus=2.34.0"])?, shell::locate("helm", &[])?);
    let path = format!("{prometheus}:{helm}:{}", std::env::var("PATH").unwrap_or_default());
    shell::run(conformance("programs/dashboard").arg(shell::server()?).env("PATH", path))
}

/// Returns the command for a file in `conformance/`.
pub(crate) fn conformance(script: &str) -> Command {
    Command::new(shell::root().join("conformance").join(script))
}

/// Runs a script that needs root on the release build.
fn as_root(name: &str) -> Result {
    if !shell::is_root()? {
        return Err(format!("scripts/{name} uses chroot; run this step as root"));
    }
    shell::run(script(name).arg(shell::server()?))
}

fn ignored_tests(targets: &[&str]) -> Command {
    let mut command = shell::cargo_test(&WORKSPACE, targets);
    command.arg("--ignored");
    command
}
