//! Defines the `snapshot` command and implements `snapshot status`.

use std::fs::File;

use cetera_args::bytes_text;
use cetera_args::exit::Exit;
use cetera_args::{Command, Invocation};
use cetera_bolt::file::Database;
use cetera_bolt::snapshot::Status;

use crate::print::{Fact, facts};
use crate::{file_of, open, restore, unreadable};

pub(super) const COMMAND: Command = Command {
    usage: "snapshot <subcommand>",
    short: "Manages etcd node snapshots",
    children: &[restore::COMMAND, STATUS],
    ..Command::EMPTY
};

pub(super) const STATUS: Command =
    Command::new("status <filename>", "Gets backend snapshot status of a given file", status);

fn status(invocation: &Invocation) -> Result<(), Exit> {
    facts(invocation, &describe(read(invocation)?.1))
}

/// Opens and validates the snapshot that the command's argument names.
pub(crate) fn read(invocation: &Invocation) -> Result<(Database<File>, Status), Exit> {
    invocation.require_args(1, "snapshot status requires exactly one argument")?;
    let database = open(invocation)?;
    let status = Status::read(&database).map_err(|error| unreadable(file_of(invocation), error))?;
    Ok((database, status))
}

pub(crate) fn describe(status: Status) -> [Fact; 5] {
    let Status { hash, revision, total_keys, total_bytes, version } = status;
    let version = version.map(|version| version.to_string()).unwrap_or_default();
    let size = bytes_text(i64::try_from(total_bytes).unwrap_or(i64::MAX));
    [
        Fact { values: [format!("{hash:x}"), hash.to_string()], ..Fact::new(["hash", "Hash", "hash"], "") },
        Fact::new(["revision", "Revision", "revision"], revision),
        Fact::new(["total keys", "Keys", "totalKey"], total_keys),
        Fact { values: [size, total_bytes.to_string()], ..Fact::new(["total size", "Size", "totalSize"], "") },
        Fact { is_text: true, ..Fact::new(["version", "Version", "version"], version) },
    ]
}
