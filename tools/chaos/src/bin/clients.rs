//! `clients [--minutes 1 | --seconds N] [--seed S] [--server PATH] [--dir DIR]`: clients made with `cetera-etcd`, whose
//! servers are killed, paused and cut off.

use std::process::ExitCode;
use std::time::Duration;

use cetera_chaos::clients::{Options, run};
use cetera_testbed::args::{Args, told};

fn main() -> ExitCode {
    told(options().and_then(|options| run(&options)))
}

fn options() -> Result<Options, String> {
    let args = Args::read(&["minutes", "seconds", "seed", "server", "dir"])?;
    let seconds = args.get("seconds", args.get("minutes", 1)? * 60)?;
    let duration = Duration::from_secs(seconds);
    Ok(Options { duration, seed: args.get("seed", 1)?, server: args.server()?, dir: args.dir() })
}
