//! Defines the `clap` options and the exit codes that the test tools share.

use std::fmt::Display;
use std::path::PathBuf;
use std::process::ExitCode;
use std::str::FromStr;

pub use clap::{Arg, ArgAction, ArgMatches, Command};

/// Declares the option `--name VALUE`, whose value is parsed as a `T`.
pub fn option<T>(name: &'static str, help: &'static str) -> Arg
where
    T: FromStr<Err: Display> + Clone + Send + Sync + 'static,
{
    let parse = |text: &str| text.parse::<T>().map_err(|error| error.to_string());
    Arg::new(name).long(name).help(help).allow_hyphen_values(true).value_parser(parse)
}

/// Declares `--server`. Read it with [`program`].
pub fn server_option() -> Arg {
    option::<PathBuf>("server", "Server to run [default: cetera, next to this program]")
}

/// Declares `--dir`. Read it with [`dir`].
pub fn dir_option() -> Arg {
    option::<PathBuf>("dir", "Where to create data directories [default: target/bench-data]")
}

/// Parses the process's arguments. Exits with 1 on a usage error, and with 0 after `--help`.
///
/// If an option is repeated, the last value wins.
pub fn parse(command: Command) -> ArgMatches {
    command.args_override_self(true).try_get_matches().unwrap_or_else(|error| {
        let _ = error.print();
        std::process::exit(i32::from(error.use_stderr()))
    })
}

/// Returns the value of an option.
///
/// # Panics
/// If the option is neither required nor has a default, or was declared with another type.
pub fn value<T: Clone + Send + Sync + 'static>(args: &ArgMatches, name: &str) -> T {
    args.get_one::<T>(name).expect("the option is required or has a default").clone()
}

/// Returns the path in the option `name`, or else the program `default` next to this one.
///
/// # Errors
/// If that file does not exist.
pub fn program(args: &ArgMatches, name: &str, default: &str) -> Result<PathBuf, String> {
    let path = args.get_one::<PathBuf>(name).cloned().unwrap_or_else(|| program_dir().join(default));
    if path.is_file() { Ok(path) } else { Err(format!("there is no server at {}", path.display())) }
}

/// Returns `--dir`, or else `bench-data` in the build's target directory.
pub fn dir(args: &ArgMatches) -> PathBuf {
    let default = || program_dir().parent().map_or_else(|| PathBuf::from("target"), PathBuf::from).join("bench-data");
    args.get_one::<PathBuf>("dir").cloned().unwrap_or_else(default)
}

/// Prints a tool's summary or error, and returns the matching exit code.
pub fn report(outcome: Result<String, String>) -> ExitCode {
    match outcome {
        Ok(summary) => {
            println!("{summary}");
            ExitCode::SUCCESS
        }
        Err(error) => {
            eprintln!("{error}");
            ExitCode::FAILURE
        }
    }
}

fn program_dir() -> PathBuf {
    let program = std::env::current_exe().ok();
    program.and_then(|path| path.parent().map(PathBuf::from)).unwrap_or_default()
}
