//! Defines `./scripts/test --weekly`, which runs tests that `--all` and `--long` leave out.

use std::process::Command;

use super::nextest;
use super::plan::Load::Alone;
use super::plan::{Step, Tier};
use crate::platform::Linux;
use crate::shell::{self, Result, conformance, script};
use crate::workspace::GATE;
use crate::{compat, console, everything, targets};

/// The oldest etcd that can share a cluster with Cetera.
const OLD_ETCD: &str = "3.6.14";

/// The committed counts per operation, and the compiler that built their server.
const COUNTS: &str = "docs/reference/benchmarks/counts.jsonl";
const COUNTS_RUST: &str = "1.100.1";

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

const FILE_SYSTEM_PACKAGES: [&str; 4] =
    ["ip:iproute2", "mkfs.btrfs:btrfs-progs", "mkfs.ext4:e2fsprogs", "mkfs.xfs:xfsprogs"];

/// The ignored tests that need SeaweedFS. `--long` filters them out.
pub(super) const S3_TESTS: [&str; 2] = ["seaweedfs_keeps_the_contract", "encrypted_restores_from_s3_match_the_history"];

/// Selects the ignored tests that need loop devices. `--long` filters them out.
pub(super) const VOLUME_TESTS: &str = "test(/^volumes::cycles::/)";

pub(super) const TIER: Tier = Tier {
    name: "weekly",
    steps: &[
        Step::new("etcd-3.6", Alone, || with_packages(&["curl", "openssl"], old_etcd)),
        Step::new("s3", Alone, s3),
        Step::new("compat", Alone, || compat::run(&["--server".to_owned(), shell::server()?])),
        Step::new("libraries", Alone, || shell::run(conformance("libraries/run").arg(shell::server()?))),
        Step::new("install", Alone, || with_packages(&["git"], || shell::run(&mut script("tests/install")))),
        Step::new("outside", Alone, || {
            with_packages(&["git"], || shell::run(script("tests/outside").args(["--latest", "--run"])))
        }),
        Step::new("kubernetes", Alone, || with_packages(&["curl", "openssl"], kubernetes)),
        Step::new("chart", Alone, || with_packages(&["curl", "ip:iproute2", "jq", "openssl", "python3"], chart)),
        Step::new("apiserver", Alone, || shell::run(conformance("apiserver/run").arg(shell::server()?))),
        Step::new("console-schema", Alone, || with_packages(&["curl"], console_schema)),
        Step::new("site", Alone, || with_packages(&["chromium"], console::site)),
        Step::new("package", Alone, || {
            with_packages(&["debootstrap"], || as_root("tests/bare-root", &shell::server()?))
        }),
        Step::new("release", Alone, || with_packages(&IMAGE_PACKAGES, release)),
        Step::new("file-systems", Alone, || with_packages(&FILE_SYSTEM_PACKAGES, file_systems)),
        Step::new("everything", Alone, || everything::run(&[])),
        Step::new("arm64", Alone, || with_packages(&["qemu-aarch64:qemu-user"], arm64)),
        Step::new("windows", Alone, targets::windows),
        Step::new("macos", Alone, targets::macos),
        Step::new("dashboard", Alone, || with_packages(&["curl", "jq"], dashboard)),
        Step::new("counts", Alone, || with_packages(&["chrt:util-linux", "valgrind"], counts)),
        Step::new("kubelet", Alone, || shell::run(conformance("kubelet/chart").arg(shell::server()?))),
    ],
    omits: "the other tiers and the manual tests in docs/internals/testing.md",
};

/// Installs Debian packages, and then runs the tests.
fn with_packages(packages: &[&str], tests: fn() -> Result) -> Result {
    shell::run(script("test-deps").args(packages))?;
    tests()
}

fn console_schema() -> Result {
    shell::run(&mut script("tests/console-schema"))
}

/// Runs the migration tests and the rolling swap against etcd 3.6, whose apply rules differ from those of 3.7.
fn old_etcd() -> Result {
    let etcd = shell::locate("etcd", &[OLD_ETCD])?;
    nextest::build()?;
    let tests = shell::run(nextest::command("package(=cetera) & test(/^migration::/)")?.env("REAL_ETCD", &etcd));
    tests.and(GATE.run("swap", &["--server", &GATE.binary("cetera"), "--etcd", &etcd, "--short"]))
}

fn s3() -> Result {
    let weed = shell::locate("seaweedfs", &[])?;
    nextest::build()?;
    // Separate runs fail if either name matches no test.
    let run = |name| shell::run(nextest::command(&format!("test(/::{name}$/)"))?.env("SEAWEEDFS", &weed));
    S3_TESTS.map(run).into_iter().collect()
}

/// Runs a Kubernetes API server on Cetera, then through a read replica, with compression, and during a migration.
fn kubernetes() -> Result {
    let path = format!("{}:{}", shell::locate("conda", &crate::KUBERNETES)?, std::env::var("PATH").unwrap_or_default());
    let (server, etcd) = (shell::server()?, shell::locate("etcd", &[OLD_ETCD])? + "/etcd");
    let test = |name: &str, args: &[&str]| shell::run(conformance(name).args(args).env("PATH", &path));
    let with = |setting| shell::run(conformance("programs/kubernetes").arg(&server).envs([("PATH", &*path), setting]));
    test("programs/kubernetes", &[&server])
        .and(with(("THROUGH_REPLICA", "1")))
        .and(with(("ETCD_COMPRESSION", "on")))
        .and(test("programs/kubernetes-swap", &[&server, &etcd]))
}

/// Runs the chart against an API server, beside other actors.
fn chart() -> Result {
    let (kubernetes, helm) = (shell::locate("conda", &crate::KUBERNETES)?, shell::locate("helm", &[])?);
    let path = format!("{kubernetes}:{helm}:{}", std::env::var("PATH").unwrap_or_default());
    shell::run(conformance("programs/chart").arg(shell::server()?).env("PATH", path))
}

/// Runs the Grafana dashboard's queries and the chart's alert rules in Prometheus.
fn dashboard() -> Result {
    let (prometheus, helm) = (shell::locate("conda", &["prometheus=2.34.0"])?, shell::locate("helm", &[])?);
    let path = format!("{prometheus}:{helm}:{}", std::env::var("PATH").unwrap_or_default());
    shell::run(conformance("programs/dashboard").arg(shell::server()?).env("PATH", path))
}

/// Fails if an operation takes more work than in the committed results.
fn counts() -> Result {
    if !cfg!(all(target_arch = "x86_64", target_os = "linux")) {
        return Err(format!("{COUNTS} applies only to Linux on x86-64; run this step there"));
    }
    let server = counted_server()?;
    GATE.compile()?;
    GATE.run("suite", &["--counts", "--runs=1", "--server", &server, "--baseline", COUNTS])
}

/// Builds the release server with [`COUNTS_RUST`], because another compiler would change the counts.
fn counted_server() -> Result<String> {
    if shell::output(Command::new("rustc").arg("--version"))?.split(' ').nth(1) == Some(COUNTS_RUST) {
        return shell::server();
    }
    let target = shell::target_dir().join("counts");
    let build = ["run", "--install", COUNTS_RUST, "cargo", "build", "--locked", "--release", "--package=cetera"];
    shell::run(Command::new("rustup").current_dir(shell::root()).args(build).arg("--target-dir").arg(&target))?;
    Ok(target.join("release/cetera").to_string_lossy().into_owned())
}

/// Builds a static server as the release files have it, but without the slow optimizations.
fn static_server(architecture: &str) -> Result<String> {
    let linux = Linux::named(architecture)?;
    linux.install()?;
    linux.build_static("release", &shell::target_dir().join("static"))
}

fn release() -> Result {
    as_root("tests/release", &static_server(if cfg!(target_arch = "aarch64") { "arm64" } else { "amd64" })?)
}

fn arm64() -> Result {
    GATE.compile()?;
    shell::run(script("tests/arm64").args([static_server("arm64")?, shell::server()?, GATE.binary("cetera-parity")]))
}

/// Kills members and fills their disks, on each of the usual file systems.
fn file_systems() -> Result {
    GATE.compile()?;
    for name in ["ext4", "xfs", "btrfs"] {
        let _ = Command::new("modprobe").arg(name).output();
        let known = std::fs::read_to_string("/proc/filesystems").map_err(|error| error.to_string())?;
        if !known.split_whitespace().any(|known| known == name) {
            return Err(format!("this kernel cannot mount {name}"));
        }
        for (members, faults) in [("1", "kill,kill during start,full disk"), ("3", "kill,kill all,full disk")] {
            let run = ["--file-system", name, "--members", members, "--faults", faults, "--seconds=40", "--round=20"];
            GATE.run("chaos", &run)?;
        }
        shell::run(script("tests/full-disk").args([&GATE.binary("cetera"), name]))?;
    }
    nextest::build()?;
    shell::run(nextest::command(VOLUME_TESTS)?.arg("--test-threads=1"))
}

/// Runs a script that needs root.
fn as_root(name: &str, server: &str) -> Result {
    if !shell::is_root()? {
        return Err(format!("scripts/{name} uses chroot; run this step as root"));
    }
    shell::run(script(name).arg(server))
}
