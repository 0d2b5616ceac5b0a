//! Benchmarks a single member side by side with another server.

use std::process::ExitCode;

use cetera_bench::compare::run::run;
use cetera_bench::side_by_side::run::Options;
use cetera_testbed::cli::{self, Command};

fn main() -> ExitCode {
    let args = cli::parse(Command::new("compare").args(Options::args()));
    cli::report(Options::read(&args).and_then(|options| run(&options)))
}
