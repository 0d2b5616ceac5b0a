//! Runs the development tasks. `cargo xtask help` lists them.

#![forbid(unsafe_code)]

mod api;
mod check;
mod circles;
mod compat;
mod console;
mod contract;
mod dist;
mod everything;
mod fuzz;
mod links;
mod notices;
mod platform;
mod shell;
mod simulator;
mod site;
mod surface;
mod targets;
mod test;
mod test_files;
mod tutorial;
mod upstream;
mod workspace;

use std::process::ExitCode;

use shell::Result;

const HELP: &str = "\
cargo xtask COMMAND

  check                 Run rustfmt, Clippy and the repository checks (contract, links, module cycles, purity)
  test [--all | --long | --nightly | --weekly] [--list | --resume] [STEP | GROUP]...
                        Run a tier of tests; normally called through ./scripts/test
  api                   Check that the libraries are compatible with the last release
  targets               Build the clients for macOS and Windows and the server for macOS; run the tutorial in Wine
  contract              List each row of docs/contract with its tests
  dist [--static amd64|arm64]
                        Build the server with fat LTO and profile-guided optimization, and print its path
  notices [--static amd64|arm64] DIR VERSION
                        Write the server's SBOM and third-party license texts into DIR
  site                  Render the manual with mdBook, and print the site's directory
  parity [ARGS]         Replay the recorded scripts; ARGS go to cetera-parity (default: check the release build)
  crash --rounds N      Kill a server under load N times, and verify the recovered data
  chaos [--minutes N] [--members N] [--binary PATH]
                        Inject process, network, disk and clock faults, and check the client histories
  chaos --members 3 --etcd DIR --etcd-members N
                        Do the same with a cluster of etcd members and Cetera members
  swap --etcd DIR [--rounds N] [--finalize] [--short]
                        Migrate three etcd members to Cetera and back under load, and check the client histories
  everything [--seed N] [--minutes N] [--faults LIST]
                        Take a cluster from etcd to this release with every feature on, under load and faults
  clients [--minutes N] [--server PATH]
                        Check cetera-etcd while its servers are killed and partitioned
  seeds --count N       Run crash-recovery seeds on an in-memory disk
  plants [--bug NAME] [--limit SEEDS]
                        Verify that the simulator finds each injected bug; without options, also update
                        docs/internals/injected-bugs.md
  sim --seed N          Simulate a cluster and its clients (--members, --trace, --twice, --shrink, ...)
  sim --runbooks        Simulate restores, replacements and operator mistakes (--seed, --count, --trace)
  soak --minutes M      Simulate clusters of 1, 3 and 5 members; results go to target/sim-evidence.jsonl
  bench --sustained|--single|--cluster|--large-values|--slow-disk|--sites|--kubernetes|--apiserver|--footprint
        |--everyday|--scale|--overload|--backup|--store|--capacity|--counts [--smoke] [--peer PATH] [--previous PATH]
                        Run a benchmark; --help lists its options
  upstream [common|e2e|robustness] [--server PATH] [--ci] [--jobs N] [TEST]...
                        Run etcd's own test suites against the release build, or the subset for CI
  compat --server PATH  Run etcd-client's own tests and examples on cetera-compat
  console [--write]     Check or regenerate the embedded console bundle (needs Node)
  console browser --server PATH [--screenshots]
                        Run the console's tests in Chromium, or regenerate the screenshots in the docs
  fuzz [TARGET]... [--seconds N] [--jobs N] [--deep] [--keep]
                        Run each fuzz target for N seconds (default 60); --keep adds new inputs to fuzz/corpus
  surface [--write]     Check or regenerate docs/reference/clientv3.md
  tutorial [--write]    Check or regenerate the program listings in the tutorial
  tutorial run --server PATH
                        Check that the tutorial's Go and Rust programs print the documented output
";

fn main() -> ExitCode {
    if let Some(code) = fuzz::as_rustc() {
        return code;
    }
    let args: Vec<String> = std::env::args().skip(1).collect();
    let (command, rest) = match args.split_first() {
        Some((command, rest)) => (command.as_str(), rest),
        None => ("help", &[][..]),
    };
    let result = match command {
        "check" => check::run(),
        "api" => api::check(),
        "contract" => contract::command(rest),
        "test" => test::run(rest),
        "step" => test::step(rest),
        "targets" => targets::check(),
        "compat" => compat::run(rest),
        "console" => console::command(rest),
        "dist" => dist::run(rest),
        "notices" => notices::command(rest),
        "site" => site::command(rest),
        "parity" => parity(rest),
        "crash" => crash(rest),
        "chaos" => chaos(rest),
        "swap" => swap(rest),
        "everything" => everything::run(rest),
        "clients" => clients(rest),
        "plants" => plants(rest),
        "bench" => bench(rest),
        "fuzz" => fuzz::run(rest),
        "seeds" => shell::cargo(&["run", "--release", "--quiet", "-p", "cetera-sim", "--bin", "seeds", "--"], rest),
        "sim" => sim(rest),
        "soak" => soak(rest),
        "surface" => surface::command(rest),
        "tutorial" => tutorial::command(rest),
        "upstream" => upstream::command(rest),
        "help" | "--help" | "-h" => {
            shell::say(HELP);
            Ok(())
        }
        other => Err(format!("unknown command {other:?}; try `cargo xtask help`")),
    };
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            shell::say(&format!("xtask: {error}\n"));
            ExitCode::FAILURE
        }
    }
}

fn parity(rest: &[String]) -> Result {
    let default = ["check".to_owned(), "--server".to_owned(), shell::server()?];
    let args = if rest.is_empty() { &default[..] } else { rest };
    shell::cargo(&["run", "--release", "--quiet", "-p", "cetera-parity", "--"], args)
}

fn chaos(rest: &[String]) -> Result {
    if rest.iter().any(|arg| arg == "--backup") {
        shell::server()?;
    }
    let server = ["build", "--release", "--quiet", "--locked", "-p", "cetera", "--features", "fault-hooks"];
    shell::cargo(&[&server[..], &["--bin", "cetera-faults"]].concat(), &[])?;
    shell::cargo(&["run", "--release", "--quiet", "--locked", "-p", "cetera-chaos", "--"], rest)
}

fn crash(rest: &[String]) -> Result {
    shell::server()?;
    shell::cargo(&["run", "--release", "--quiet", "--locked", "-p", "cetera-chaos", "--bin", "crash", "--"], rest)
}

fn swap(rest: &[String]) -> Result {
    shell::server()?;
    shell::cargo(&["run", "--release", "--quiet", "--locked", "-p", "cetera-chaos", "--bin", "swap", "--"], rest)
}

fn clients(rest: &[String]) -> Result {
    shell::server()?;
    shell::cargo(&["run", "--release", "--quiet", "--locked", "-p", "cetera-chaos", "--bin", "clients", "--"], rest)
}

fn plants(rest: &[String]) -> Result {
    let table = ["--markdown", simulator::PLANTS_PAGE].map(str::to_owned);
    simulator::run("plants", if rest.is_empty() { &table } else { rest })
}

fn soak(rest: &[String]) -> Result {
    if rest.iter().any(|arg| arg == "--minutes") {
        return sim(rest);
    }
    Err("usage: cargo xtask soak --minutes M".to_owned())
}

/// Runs the simulator in the `sim` profile, which is optimized but keeps assertions and unwinds on panic.
fn sim(rest: &[String]) -> Result {
    // One runbook injects a bug temporarily, to reproduce the corruption that an older release caused.
    if rest.iter().any(|arg| arg == "--runbooks") {
        return simulator::run("sim", rest);
    }
    shell::cargo(&SIM, rest)
}

/// The cargo arguments that run the simulator without injected bugs.
const SIM: [&str; 10] = ["run", "--profile", "sim", "--quiet", "--locked", "-p", "cetera-sim", "--bin", "sim", "--"];

/// The conda-forge packages with the API server, the controllers and kubectl.
const KUBERNETES: [&str; 2] = ["kubernetes-server=1.34.3", "kubernetes-client=1.34.3"];

/// Runs a benchmark. Unless `rest` names a server, it uses the optimized build, or the release build for a smoke run
/// and for `--counts`.
fn bench(rest: &[String]) -> Result {
    let has = |flag| rest.iter().any(|arg| arg.split('=').next() == Some(flag));
    let mut rest = rest.to_vec();
    if !rest.is_empty() && !has("--server") && !has("--help") {
        let server = if has("--smoke") || has("--counts") { shell::server()? } else { dist::server()? };
        rest.extend(["--server".to_owned(), server]);
    }
    if has("--apiserver") && !has("--kube-apiserver") && !has("--help") {
        let program = shell::locate("conda", &KUBERNETES)? + "/kube-apiserver";
        rest.extend(["--kube-apiserver".to_owned(), program]);
    }
    shell::cargo(&["run", "--release", "--quiet", "-p", "cetera-bench", "--bin", "suite", "--"], &rest)
}
