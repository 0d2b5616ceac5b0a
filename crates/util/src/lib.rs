//! `etcdutl`: what is done to files while no server runs on them.
//!
//! Holds the commands, their flags and their output in the words of etcdutl 3.7. Reads snapshots and database files of any
//! etcd 3 and believes nothing of them. Never writes to a file that it reads, and gives a directory that it makes its name
//! only when all of it is there.

#![forbid(unsafe_code)]

mod directory;
mod hashkv;
mod print;
mod restore;
mod salvage;
mod snapshot;
mod version;

use std::ffi::OsString;
use std::fs::File;
use std::io;
use std::path::Path;

use cetera_bolt::file::Database;
use cetera_cli::exit::Exit;
use cetera_cli::{Command, Flag, Invocation, run_help};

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

/// The commands for a call that names `salvage`. etcdutl has no such command, so it is kept out of [`ROOT`], where it would
/// change the help and make the abbreviation `snapshot s` ambiguous.
const ROOT_WITH_SALVAGE: Command = Command {
    children: &[
        Command { children: &[restore::COMMAND, salvage::COMMAND, snapshot::STATUS], ..snapshot::COMMAND },
        HELP,
    ],
    ..ROOT
};

const HELP: Command =
    Command { usage: "help [command]", short: "Help about any command", run: Some(run_help), ..Command::EMPTY };

/// Runs the command that `args` (without the program's name) ask for. Returns the exit code of the process.
pub fn main(args: Vec<OsString>) -> i32 {
    let salvages = args.windows(2).any(|words| words[0] == "snapshot" && words[1] == "salvage");
    cetera_cli::main(if salvages { &ROOT_WITH_SALVAGE } else { &ROOT }, args)
}

/// The file that a command is to read.
fn file_of(invocation: &Invocation) -> &Path {
    use std::os::unix::ffi::OsStrExt;
    Path::new(std::ffi::OsStr::from_bytes(&invocation.args[0]))
}

/// What Go says when `what` fails with a file.
fn failed(what: &str, path: &Path, error: &io::Error) -> String {
    let text = error.to_string();
    let text = text.split(" (os error").next().unwrap_or_default();
    format!("{what} {}: {}", path.display(), text.to_lowercase())
}

fn open(path: &Path) -> Result<Database<File>, Exit> {
    std::fs::metadata(path).map_err(|error| Exit::error(failed("stat", path, &error)))?;
    let file = File::open(path).map_err(|error| Exit::error(failed("open", path, &error)))?;
    Database::open(file).map_err(|error| unreadable(path, error))
}

fn unreadable(path: &Path, error: impl std::fmt::Display) -> Exit {
    Exit::error(format!("{}: {error}", path.display()))
}
