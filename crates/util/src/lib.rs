//! Implements `etcdutl`, the offline tool for snapshots and data directories.
//!
//! This crate is internal to Cetera; see `docs/reference/stability.md`.
//!
//! Commands, flags and output match etcdutl 3.7. Files from any etcd 3 release are accepted and treated as untrusted.
//! A stopped member can be read in place of a file. Inputs are never modified, and an output gets its final name only
//! when complete.

#![forbid(unsafe_code)]

pub mod ctl;
mod directory;
mod hashkv;
mod input;
mod print;
mod restore;
mod salvage;
mod snapshot;
mod version;

use std::ffi::OsString;
use std::fs::File;
use std::io;
use std::path::Path;

use cetera_args::exit::Exit;
use cetera_args::{Command, Flag, Invocation, run_help};
use cetera_bolt::file::Database;

const ROOT: Command = Command {
    usage: "etcdutl",
    short: "An administrative command line tool for etcd3.",
    persistent: &[
        Flag::duration("timeout", "10s", "time to wait to obtain a file lock on db file, 0 to block indefinitely"),
        Flag::text("write-out", "simple", "set the output format (fields, json, protobuf, simple, table)").letter('w'),
    ],
    children: &[
        directory::DEFRAG,
        snapshot::COMMAND,
        hashkv::COMMAND,
        version::COMMAND,
        version::COMPLETION,
        directory::MIGRATE,
        HELP,
    ],
    is_terse: true,
    ..Command::EMPTY
};

/// The command tree when `salvage` is invoked. etcdutl has no such command, and adding it to [`ROOT`] would change the
/// help and make the abbreviation `snapshot s` ambiguous.
const ROOT_WITH_SALVAGE: Command = Command {
    children: &[
        Command { children: &[restore::COMMAND, salvage::COMMAND, snapshot::STATUS], ..snapshot::COMMAND },
        HELP,
    ],
    ..ROOT
};

const HELP: Command = Command::new("help [command]", "Help about any command", run_help);

/// Runs the command that `args` (without the program name) select, and returns the exit code.
pub fn main(args: Vec<OsString>) -> i32 {
    let salvages = args.windows(2).any(|words| words[0] == "snapshot" && words[1] == "salvage");
    cetera_args::main(if salvages { &ROOT_WITH_SALVAGE } else { &ROOT }, args)
}

/// Returns the root of the command tree.
pub fn root() -> &'static Command {
    &ROOT_WITH_SALVAGE
}

fn file_of(invocation: &Invocation) -> &Path {
    use std::os::unix::ffi::OsStrExt;
    Path::new(std::ffi::OsStr::from_bytes(&invocation.args[0]))
}

/// Formats a file error as Go does.
fn failed(what: &str, path: &Path, error: &io::Error) -> String {
    let text = error.to_string();
    let text = text.split(" (os error").next().unwrap_or_default();
    format!("{what} {}: {}", path.display(), text.to_lowercase())
}

/// Opens the database that the command's argument names.
fn open(invocation: &Invocation) -> Result<Database<File>, Exit> {
    let input = input::open(invocation, "stat", &std::env::temp_dir())?;
    Database::open(input.file).map_err(|error| unreadable(file_of(invocation), error))
}

fn unreadable(path: &Path, error: impl std::fmt::Display) -> Exit {
    Exit::error(format!("{}: {error}", path.display()))
}
