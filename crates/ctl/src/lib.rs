//! `etcdctl`: the command line client.
//!
//! Holds the commands, their flags and their output in the words of etcdctl 3.7. Promises its exit codes, its texts
//! and where they go. Talks to a cluster through [`cetera_etcd`] alone.
//!
//! What makes a command line look like etcd's is for other programs, too: [`cli`], [`exit`], [`log`], and the texts
//! below.

pub mod cli;
mod command;
mod connect;
pub mod exit;
#[cfg(feature = "fuzz")]
pub mod fuzz;
mod go;
pub mod log;
mod printer;
mod prompt;

pub use cetera_etcd::raw::redact_keys;
pub use command::{API_VERSION, VERSION, completion_script};
pub use go::json_string;
pub use printer::{bytes_text, table_text};

use cli::Command;
use exit::Exit;
use std::ffi::OsString;
use std::io::Write;
use std::os::unix::ffi::OsStringExt;

/// Runs the command that `args` (without the program's name) ask for. Returns the exit code of the process.
pub fn main(args: Vec<OsString>) -> i32 {
    run(&command::ROOT, args)
}

/// As [`main`], for any tree of commands.
pub fn run(root: &'static Command, args: Vec<OsString>) -> i32 {
    let args = args.into_iter().map(OsStringExt::into_vec).collect();
    match cli::run(root, args) {
        Ok(()) => 0,
        Err(Exit { code, text: None }) => code,
        Err(Exit { code, text: Some(text) }) => {
            // Nothing is left to do about a closed stderr.
            let _ = writeln!(std::io::stderr(), "Error: {}", redact_keys(&text));
            code
        }
    }
}
