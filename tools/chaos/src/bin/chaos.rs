//! Runs servers under load while injecting faults.

use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use cetera_chaos::kind::Kind;
use cetera_chaos::mixed::{Etcd, Mixed};
use cetera_chaos::run::{Options, Until, run};
use cetera_testbed::cli::{self, Arg, ArgAction, Command, option, value};

fn main() -> ExitCode {
    cli::report(options().and_then(|options| run(&options)))
}

fn options() -> Result<Options, String> {
    let args = cli::parse(
        Command::new("chaos").args([
            option::<u64>("minutes", "How long to run").default_value("10"),
            option::<u64>("seconds", "How long to run, instead of --minutes"),
            option::<u64>("round", "Length of a round in seconds; 0 chooses it automatically").default_value("0"),
            option::<u64>("seed", "Random seed").default_value("1"),
            option::<usize>("members", "Cluster size").default_value("1"),
            option::<PathBuf>("binary", "Server to run [default: cetera-faults, next to this program]"),
            option::<PathBuf>("etcd", "Directory of etcd's binaries, for a mixed cluster").requires("etcd-members"),
            option::<usize>("etcd-members", "How many of the members run etcd").requires("etcd"),
            cli::dir_option(),
            option::<String>("file-system", "Give each member a small disk with this file system; needs root"),
            option::<String>("faults", "Inject only these faults (comma-separated)"),
            Arg::new("backup")
                .long("backup")
                .help("Enable continuous backup, and restore the archive after each round")
                .conflicts_with("etcd")
                .action(ArgAction::SetTrue),
            Arg::new("features")
                .long("features")
                .help("Use self-managing members, limits and compression, and add a read replica")
                .conflicts_with("etcd")
                .action(ArgAction::SetTrue),
            Arg::new("all-faults")
                .long("all-faults")
                .help("Fail if this machine cannot inject every kind of fault")
                .action(ArgAction::SetTrue),
        ]),
    );
    let seconds = args.get_one("seconds").copied().unwrap_or(value::<u64>(&args, "minutes") * 60);
    let round: u64 = value(&args, "round");
    let names: Vec<&str> = args.get_one::<String>("faults").map(|names| names.split(',').collect()).unwrap_or_default();
    let members = value::<usize>(&args, "members");
    let mixed = args.get_one::<PathBuf>("etcd");
    let mixed = mixed.map(|dir| Mixed::new(Etcd::find(dir)?, value(&args, "etcd-members"), members)).transpose()?;
    let features = args.get_flag("features");
    if features && members < 3 {
        return Err("--features needs at least three members".to_owned());
    }
    Ok(Options {
        until: Until::Time(Duration::from_secs(seconds)),
        round: (round > 0).then(|| Duration::from_secs(round)),
        seed: value::<u64>(&args, "seed"),
        members: members + usize::from(features),
        features,
        mixed,
        binary: cli::program(&args, "binary", "cetera-faults")?,
        dir: cli::dir(&args),
        faults: Kind::named(&names)?,
        gap: None,
        file_system: args.get_one("file-system").cloned(),
        backup: args.get_flag("backup").then(|| cli::program(&args, "binary", "cetera")).transpose()?,
        require_all_faults: args.get_flag("all-faults"),
    })
}
