//! `crash [--rounds 200] [--server PATH] [--seed S] [--dir DIR]`: a server is killed under load so many times, some of them
//! while it starts, and must bring back all that it acknowledged. A chaos run with one kind of fault.

use std::process::ExitCode;
use std::time::Duration;

use cetera_chaos::kind::Kind;
use cetera_chaos::run::{Options, Until, run};
use cetera_testbed::args::{Args, told};

/// Longest pause between two kills.
const GAP: Duration = Duration::from_millis(300);
/// Kills on the same data, before new data is begun.
const KILLS_PER_ROUND: u64 = 40;

fn main() -> ExitCode {
    told(options().and_then(|options| run(&options)))
}

fn options() -> Result<Options, String> {
    let args = Args::read(&["rounds", "server", "seed", "dir"])?;
    let kills: u64 = args.get("rounds", 200)?;
    Ok(Options {
        until: Until::Faults(kills),
        // A kill takes up to a second and a half, with the start behind it.
        round: Some(Duration::from_secs((kills.min(KILLS_PER_ROUND) * 3 / 2).max(3))),
        seed: args.get("seed", 1)?,
        members: 1,
        binary: args.server()?,
        dir: args.dir(),
        faults: vec![Kind::Kill, Kind::KillInStart],
        gap: Some(GAP),
    })
}
