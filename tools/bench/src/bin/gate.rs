//! Checks that the store stays within its limits while it holds a large amount of live data.

use std::path::PathBuf;
use std::process::ExitCode;

use cetera_bench::gate::run::{Options, run};
use cetera_testbed::cli::{self, Command, option, value};

fn main() -> ExitCode {
    match options().and_then(|options| run(&options)) {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => {
            eprintln!("the gate is closed: a limit was not kept");
            ExitCode::FAILURE
        }
        Err(what) => {
            eprintln!("{what}");
            ExitCode::FAILURE
        }
    }
}

fn options() -> Result<Options, String> {
    let args = cli::parse(Command::new("gate").args([
        option::<u64>("gib", "Live data in GiB").default_value("20"),
        cli::server_option(),
        cli::dir_option(),
        option::<PathBuf>("page", "Report to write").default_value("docs/internals/store-gate.md"),
    ]));
    Ok(Options {
        gib: value::<u64>(&args, "gib"),
        server: cli::program(&args, "server", "cetera")?,
        dir: cli::dir(&args),
        page: value(&args, "page"),
    })
}
