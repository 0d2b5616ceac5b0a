//! Benchmarks a three-member cluster side by side with a cluster of another server.

use std::process::ExitCode;

use cetera_bench::cluster::cell::Extent;
use cetera_bench::cluster::run::run;
use cetera_bench::side_by_side::run::Options;
use cetera_testbed::cli::{self, Command, option, value};

fn main() -> ExitCode {
    let args = cli::parse(Command::new("cluster").args(Options::args()).args([
        option::<usize>("failovers", "Number of failovers to measure").default_value("5"),
        option::<u64>("snapshot-mib", "Data size for the snapshot benchmark").default_value("1024"),
    ]));
    let snapshot_bytes = value::<u64>(&args, "snapshot-mib") << 20;
    let extent = Extent { failovers: value::<usize>(&args, "failovers"), snapshot_bytes };
    cli::report(Options::read(&args).and_then(|options| run(&options, &extent)))
}
