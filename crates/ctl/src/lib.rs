//! Implements `cetera ctl`, with the commands, flags, output and exit codes of `etcdctl` 3.7.
//!
//! This crate is internal to Cetera, except for its entry points; see `docs/reference/stability.md`.

#![deny(unsafe_code)]

mod argify;
#[doc(hidden)]
pub mod cli;
mod command;
mod complete;
#[doc(hidden)]
pub mod connect;
#[cfg(feature = "fuzz")]
pub mod fuzz;
mod input;
mod job;
mod printer;
mod prompt;
mod transfer;
mod walk;

pub use cetera_etcd::raw::redact_keys;
// Older releases defined these here.
#[doc(hidden)]
pub use {
    cetera_args::{API_VERSION, VERSION, bytes_text, completion_script, exit, main as run, table_text},
    cetera_formats::json_string,
    cetera_log::tool as log,
};

use std::ffi::OsString;

use cetera_args::program::{self, Manual, Program};

/// Runs the command in `args`, which excludes the program name, and returns the process's exit code.
pub fn main(args: Vec<OsString>) -> i32 {
    cli::silence_warnings();
    cli::main(&command::ROOT, args)
}

/// Works like [`main`], but warns about ignored input, has more tables, and prints plain errors with hints.
pub fn main_as_cetera(args: Vec<OsString>) -> i32 {
    // The `cetera` binary has already installed its own name and manual.
    Program { name: "cetera".to_owned(), tool: None, shortcuts: Vec::new(), manual: Manual("") }.install();
    cli::main_with(&command::ROOT, args, connect::hint::explain)
}

/// Returns the top-level commands.
pub fn commands() -> &'static [cli::Command] {
    command::ROOT.children
}

/// Returns the root of the command tree, which has the global flags.
pub fn root() -> &'static cli::Command {
    &command::ROOT
}
