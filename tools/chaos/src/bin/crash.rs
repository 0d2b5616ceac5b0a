//! Kills a server repeatedly, under load and during startup, and checks that it recovers every acknowledged write.

use std::process::ExitCode;
use std::time::Duration;

use cetera_chaos::kind::Kind;
use cetera_chaos::run::{Options, Until, run};
use cetera_testbed::cli::{self, Command, option, value};

/// Longest pause between two kills.
const GAP: Duration = Duration::from_millis(300);
/// Kills per data directory.
const KILLS_PER_ROUND: u64 = 40;

fn main() -> ExitCode {
    cli::report(options().and_then(|options| run(&options)))
}

fn options() -> Result<Options, String> {
    let args = cli::parse(Command::new("crash").args([
        option::<u64>("rounds", "Number of kills").default_value("200"),
        option::<u64>("seed", "Random seed").default_value("1"),
        cli::server_option(),
        cli::dir_option(),
    ]));
    let kills: u64 = value(&args, "rounds");
    Ok(Options {
        until: Until::Faults(kills),
        // A kill and the restart after it take up to 1.5 seconds.
        round: Some(Duration::from_secs((kills.min(KILLS_PER_ROUND) * 3 / 2).max(3))),
        seed: value::<u64>(&args, "seed"),
        members: 1,
        binary: cli::program(&args, "server", "cetera")?,
        mixed: None,
        dir: cli::dir(&args),
        faults: vec![Kind::Kill, Kind::KillInStart],
        gap: Some(GAP),
        backup: None,
        features: false,
        file_system: None,
        require_all_faults: false,
    })
}
