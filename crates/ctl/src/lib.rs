//! Implements `cetera ctl`, with the commands, flags, output and exit codes of `etcdctl` 3.7.
//!
//! This crate is internal to Cetera; see `docs/reference/stability.md`.

#![deny(unsafe_code)]

mod argify;
mod command;
mod complete;
pub mod connect;
#[cfg(feature = "fuzz")]
pub mod fuzz;
mod input;
mod job;
mod printer;
mod prompt;
#[cfg(test)]
mod tests;
mod transfer;
mod walk;

use std::ffi::OsString;

use cetera_args::Command;
use cetera_args::program::{self, Manual, Program};

/// Runs the command in `args`, which excludes the program name, and returns the process's exit code.
pub fn main(args: Vec<OsString>) -> i32 {
    cetera_args::silence_warnings();
    cetera_args::main(&command::ROOT, args)
}

/// Works like [`main`], but warns about ignored input, has more tables, and prints plain errors with hints.
pub fn main_as_cetera(args: Vec<OsString>) -> i32 {
    // The `cetera` binary has already installed its own name and manual.
    Program { name: "cetera".to_owned(), tool: None, shortcuts: Vec::new(), manual: Manual("") }.install();
    cetera_args::main_with(&command::ROOT, args, connect::hint::explain)
}

/// Returns the top-level commands.
pub fn commands() -> &'static [Command] {
    command::ROOT.children
}

/// Returns the root of the command tree, which has the global flags.
pub fn root() -> &'static Command {
    &command::ROOT
}
