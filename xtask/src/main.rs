//! Every chore of the project: `cargo xtask help`.

mod check;
mod circles;
mod compat;
mod console;
mod contract;
mod dist;
mod fuzz;
mod shell;
mod surface;
mod test;
mod tutorial;

use std::process::ExitCode;

use shell::Result;

const HELP: &str = "\
cargo xtask COMMAND

  check                 formatting, lints, modules in a line, and that the pure crates stay pure
  contract              each row of docs/contract with the tests that show it; an error if an id is cited that is no row
  test [--all]          check, every test, recorded scripts, a short crash run, the Go clients;
                        --all: an error if any of it cannot run here
  dist                  the server as it is meant to be installed, compiled twice and laid out by how it is used; takes some
                        ten minutes and says where it is
  parity [ARGS]         recorded scripts against a server (ARGS go to cetera-parity; default: check our server)
  crash --rounds N      kill -9 under load, N times, and look at what came back
  chaos [--minutes N] [--members N]
                        one, three or five servers under kills, pauses, partitions, bad disks and clocks, and what their
                        clients saw, judged (--binary PATH: any program with etcd's flags)
  clients [--minutes N] programs that use the crate cetera-etcd, while their servers are killed and cut off, judged
                        (--server PATH: any program with etcd's flags)
  seeds --count N       crash seeds in memory
  plants                every planted bug, until the simulator finds it; writes docs/internals/injected-bugs.md
                        (--bug NAME, --limit SEEDS: no file)
  sim --seed N          a whole cluster and its clients from one seed (--members, --trace, --twice, --shrink, ...)
  sim --runbooks        random sequences of restores, replacements and operator mistakes (--seed, --count, --trace)
  soak --minutes M      as many seeds of 1, 3 and 5 members as fit; evidence adds up in target/sim-evidence.jsonl
  bench --peer PATH     what `dist` builds (or --server PATH), side by side with another etcd-compatible server; with
                        --cluster three members of each
  compat --server PATH  the tests and examples of the package etcd-client with cetera-compat in its place, beside any
                        server with etcd's flags
  console [--write]     that the server's copy of its page is what console/ builds, which needs Node; --write: brings it up to date
  console browser --server PATH
                        uses the page in Chromium, on servers of this program (--screenshots: makes the docs' pictures)
  gate [--gib N]        the store under N GiB of live data
  fuzz [TARGET]... [--seconds N] [--jobs N] [--deep] [--keep]
                        fuzz targets, N seconds each (60); --keep adds what was new to fuzz/corpus
  surface [--write]     that docs/reference/clientv3.md accounts for all that Go's client offers; --write: makes the page
  tutorial [--write]    that docs/getting-started/tutorial*.md show the programs as they are; --write: brings them up to date
  tutorial run --server PATH
                        that the programs print what the pages show, in Go and in Rust, against any server with etcd's flags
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
        "contract" => contract::command(rest),
        "test" => test::run(rest),
        "compat" => compat::run(rest),
        "console" => console::command(rest),
        "dist" => dist::run(rest),
        "parity" => parity(rest),
        "crash" => crash(rest),
        "chaos" => chaos(rest),
        "clients" => clients(rest),
        "plants" => plants(rest),
        "bench" => match rest.iter().position(|arg| arg == "--cluster") {
            Some(n) => bench("cluster", &[&rest[..n], &rest[n + 1..]].concat()),
            None => bench("compare", rest),
        },
        "gate" => shell::server().and_then(|_| measure("gate", rest)),
        "fuzz" => fuzz::run(rest),
        "seeds" => shell::cargo(&["run", "--release", "--quiet", "-p", "cetera-sim", "--bin", "seeds", "--"], rest),
        "sim" => sim(rest),
        "soak" => soak(rest),
        "surface" => surface::command(rest),
        "tutorial" => tutorial::command(rest),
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
    let server = ["build", "--release", "--quiet", "--locked", "-p", "cetera", "--features", "fault-hooks"];
    shell::cargo(&[&server[..], &["--bin", "cetera-faults"]].concat(), &[])?;
    shell::cargo(&["run", "--release", "--quiet", "--locked", "-p", "cetera-chaos", "--"], rest)
}

fn crash(rest: &[String]) -> Result {
    shell::server()?;
    shell::cargo(&["run", "--release", "--quiet", "--locked", "-p", "cetera-chaos", "--bin", "crash", "--"], rest)
}

fn clients(rest: &[String]) -> Result {
    shell::server()?;
    shell::cargo(&["run", "--release", "--quiet", "--locked", "-p", "cetera-chaos", "--bin", "clients", "--"], rest)
}

fn plants(rest: &[String]) -> Result {
    let table = ["--markdown", test::PLANTS_PAGE].map(str::to_owned);
    shell::cargo(&test::PLANTS, if rest.is_empty() { &table } else { rest })
}

fn soak(rest: &[String]) -> Result {
    if rest.iter().any(|arg| arg == "--minutes") {
        return sim(rest);
    }
    Err("soak wants --minutes M".to_owned())
}

/// A build of its own kind: as fast as a release, with assertions, and a panic is a finding.
fn sim(rest: &[String]) -> Result {
    // One runbook plants a bug temporarily, to reproduce the damage that an older release did.
    if rest.iter().any(|arg| arg == "--runbooks") {
        return shell::cargo(&test::SIM, rest);
    }
    shell::cargo(&SIM, rest)
}

/// The simulator's program.
const SIM: [&str; 10] = ["run", "--profile", "sim", "--quiet", "--locked", "-p", "cetera-sim", "--bin", "sim", "--"];

/// Runs a program that starts whole servers: the one built beside it, unless `rest` names another.
fn measure(program: &str, rest: &[String]) -> Result {
    shell::cargo(&["run", "--release", "--quiet", "-p", "cetera-bench", "--bin", program, "--"], rest)
}

/// What is compared with others is what is installed.
fn bench(program: &str, rest: &[String]) -> Result {
    if rest.iter().any(|arg| arg == "--server") {
        return measure(program, rest);
    }
    measure(program, &[rest, &["--server".to_owned(), dist::server()?]].concat())
}
