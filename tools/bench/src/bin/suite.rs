//! Runs one of the long benchmarks, which use a million keys or more.

use std::process::ExitCode;

use cetera_bench::backup::Backup;
use cetera_bench::kubernetes::Kubernetes;
use cetera_bench::overload::Overload;
use cetera_bench::scale::Scale;
use cetera_bench::suite::run::{Benchmark, Options, run};
use cetera_testbed::cli::{self, Command};

fn command<B: Benchmark>(about: &'static str) -> Command {
    Command::new(B::NAME).about(about).args(Options::args::<B>())
}

fn main() -> ExitCode {
    let args = cli::parse(Command::new("suite").subcommand_required(true).subcommands([
        command::<Kubernetes>("Run a sustained Kubernetes-shaped workload").args(Kubernetes::args()),
        command::<Scale>("Measure memory and CPU with large responses and stores").args(Scale::args()),
        command::<Overload>("Check that a server with a memory limit survives many listers").args(Overload::args()),
        command::<Backup>("Measure the cost of continuous backup and the speed of a restore").args(Backup::args()),
    ]));
    let (name, args) = args.subcommand().expect("a subcommand is required");
    cli::report(Options::read(args).and_then(|options| match name {
        Kubernetes::NAME => run(&Kubernetes::read(args)?, &options),
        Scale::NAME => run(&Scale::read(args)?, &options),
        Backup::NAME => run(&Backup::read(args)?, &options),
        _ => run(&Overload::read(args)?, &options),
    }))
}
