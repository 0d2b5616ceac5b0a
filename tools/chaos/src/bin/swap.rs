//! Swaps three etcd members for Cetera members and back, under load.

use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use cetera_chaos::mixed::Etcd;
use cetera_chaos::swap::{Options, run};
use cetera_testbed::cli::{self, Arg, ArgAction, Command, option, value};

fn main() -> ExitCode {
    cli::report(options().and_then(|options| run(&options)))
}

fn options() -> Result<Options, String> {
    let switch = |name, help| Arg::new(name).long(name).help(help).action(ArgAction::SetTrue);
    let args = cli::parse(Command::new("swap").args([
        option::<PathBuf>("etcd", "Directory of etcd's binaries").required(true),
        cli::server_option(),
        cli::dir_option(),
        option::<u64>("rounds", "Number of clusters to swap").default_value("1"),
        option::<u64>("hold", "Seconds of load after each step").default_value("6"),
        option::<u64>("seed", "Random seed").default_value("1"),
        switch("finalize", "End each round by migrating again and finalizing"),
        switch("short", "Use a light load, and skip the learner and all avoidable waits"),
    ]));
    let short = args.get_flag("short");
    Ok(Options {
        etcd: Etcd::find(&value::<PathBuf>(&args, "etcd"))?,
        server: cli::program(&args, "server", "cetera")?,
        dir: cli::dir(&args),
        rounds: value(&args, "rounds"),
        hold: Duration::from_secs(if short { 0 } else { value(&args, "hold") }),
        seed: value(&args, "seed"),
        finalize: args.get_flag("finalize"),
        short,
    })
}
