//! Implements `cetera dev`, which runs a local cluster for experiments.
//!
//! The members are child processes, controlled through commands on standard input. No member outlives this process,
//! however it exits, and each member's output goes to a log file. Only etcd's flags and API are used, so the members
//! can be any etcd-compatible server.

mod cluster;
mod console;
mod member;
mod options;
mod plan;
mod prompt;
mod status;

use std::ffi::OsString;
use std::io::Write as _;

use crate::commands::MANUAL;
use cetera_args::program::as_typed;
pub(crate) use options::COMMAND;
use options::Wanted;

/// Runs `cetera dev` with the arguments that follow `dev`, and returns the exit code.
pub(crate) fn main(args: Vec<OsString>) -> i32 {
    let options = match options::read(args) {
        Ok(Wanted::Cluster(options)) => options,
        Ok(Wanted::Help) => {
            let examples = MANUAL.page("dev").map(|page| page.examples()).unwrap_or_default();
            say(&format!("{}\n{examples}\n", as_typed(options::HELP)));
            return 0;
        }
        Err(error) => return crate::usage::misused("dev", &error),
    };
    match console::run(&options) {
        Ok(code) => code,
        Err(error) => {
            cetera_args::report::note(format_args!("Error: {error}"));
            1
        }
    }
}

/// Writes to standard output, ignoring a closed pipe.
fn say(text: &str) {
    let mut out = std::io::stdout().lock();
    let _ = out.write_all(text.as_bytes()).and_then(|()| out.flush());
}

/// Writes an error line to standard error.
fn complain(text: &str) {
    cetera_args::report::note(format_args!("cetera dev: {text}"));
}
