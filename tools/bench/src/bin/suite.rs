//! Runs the benchmark that the first flag selects.

use std::process::ExitCode;

use cetera_bench::apiserver::ApiServer;
use cetera_bench::backup::Backup;
use cetera_bench::capacity::Capacity;
use cetera_bench::cluster::Cluster;
use cetera_bench::counts::Counts;
use cetera_bench::everyday::Everyday;
use cetera_bench::footprint::Footprint;
use cetera_bench::kubernetes::Kubernetes;
use cetera_bench::large_values::LargeValues;
use cetera_bench::overload::Overload;
use cetera_bench::scale::Scale;
use cetera_bench::single::Single;
use cetera_bench::sites::Sites;
use cetera_bench::slow_disk::SlowDisk;
use cetera_bench::store::Store;
use cetera_bench::suite::entry;
use cetera_bench::sustained::Sustained;
use cetera_testbed::cli::{self, Command};

fn main() -> ExitCode {
    let benchmarks = [
        entry::<Sustained>(),
        entry::<Everyday>(),
        entry::<Single>(),
        entry::<Cluster>(),
        entry::<SlowDisk>(),
        entry::<Sites>(),
        entry::<Kubernetes>(),
        entry::<ApiServer>(),
        entry::<Footprint>(),
        entry::<LargeValues>(),
        entry::<Scale>(),
        entry::<Overload>(),
        entry::<Backup>(),
        entry::<Store>(),
        entry::<Capacity>(),
        entry::<Counts>(),
    ];
    let commands = benchmarks.iter().map(|entry| entry.command.clone());
    let args = cli::parse(Command::new("suite").subcommand_required(true).subcommands(commands));
    let (name, args) = args.subcommand().expect("a benchmark is required");
    let selected = benchmarks.iter().find(|entry| entry.command.get_name() == name).expect("the benchmark is declared");
    cli::report((selected.run)(args))
}
