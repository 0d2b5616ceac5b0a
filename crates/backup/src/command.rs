//! Implements `cetera backup`, which lists, verifies and restores an archive, and tests its store.

mod check;
mod keygen;
mod list;
mod output;
mod prefetch;
mod progress;
mod restore;
mod scratch;
mod session;
mod verify;

use std::ffi::OsString;

use cetera_args::exit::Exit;
use cetera_args::{Command, Invocation};

static ROOT: Command = Command { usage: "cetera", children: &[BACKUP], ..Command::EMPTY };

const BACKUP: Command = Command {
    persistent: &session::FLAGS,
    children: &[list::COMMAND, verify::COMMAND, restore::COMMAND, check::COMMAND, keygen::COMMAND],
    ..Command::new("backup", "List, verify and restore continuous backups", no_command)
};

/// Runs the command in `args`, which start with `backup`, and returns the process's exit code.
pub fn main(args: Vec<OsString>) -> i32 {
    cetera_args::report::main(&ROOT, args, cetera_formats::message)
}

/// Returns the root of the command tree.
pub fn root() -> &'static Command {
    &ROOT
}

fn no_command(invocation: &Invocation) -> Result<(), Exit> {
    cetera_args::misused(invocation, "expected one of the commands list, verify, restore, check and keygen")
}
