//! `snapshot salvage` turns a quarantined state, or the data directory of a stopped member, into an ordinary snapshot.

use std::ffi::OsStr;
use std::io::{self, Write as _};
use std::os::unix::ffi::OsStrExt as _;
use std::path::Path;

use cetera_args::exit::Exit;
use cetera_args::log;
use cetera_args::{Command, Flag, Invocation};
use cetera_bolt::export;
use cetera_node::salvage::{self, Options, Salvaged};
use cetera_storage::vfs::{RealVfs, Vfs as _};

use crate::{failed, input};

pub(super) const COMMAND: Command = Command {
    usage: "salvage <directory> <filename>",
    short: "Saves a quarantined state, or the data directory of a stopped member, as a snapshot",
    flags: &[
        Flag::text("wal-dir", "", "Path to the WAL of the data directory, if member/wal does not point to it"),
        Flag::bool("committed-only", "Omit WAL entries that the stopped member did not know to be committed"),
    ],
    run: Some(run),
    ..Command::EMPTY
};

fn run(invocation: &Invocation) -> Result<(), Exit> {
    let [dir, file] = &invocation.args[..] else {
        return Err(Exit::bad_args("snapshot salvage requires exactly two arguments: a directory and a file name"));
    };
    let [dir, file] = [dir, file].map(|bytes| Path::new(OsStr::from_bytes(bytes)));
    if file.symlink_metadata().is_ok() {
        return Err(Exit::error(format!("{} exists; choose another file name", file.display())));
    }
    let options = Options {
        wal_dir: Some(invocation.flags.text("wal-dir")).filter(|text| !text.is_empty()).map(Path::new),
        committed_only: invocation.flags.bool("committed-only"),
    };
    let member = input::member_of(dir).map_err(Exit::error)?;
    let salvaged = salvage::salvage(&RealVfs, member.as_deref().unwrap_or(dir), options).map_err(Exit::error)?;
    for problem in salvaged.corruption.iter().chain(&salvaged.problems).map(String::as_str).chain(salvaged.doubt) {
        log::line("warn", None, problem, &[]);
    }
    save(&salvaged, file).map_err(Exit::error)?;
    let caveat = if salvaged.problems.is_empty() { "" } else { "; it may be incomplete, see the warnings" };
    let name = cetera_formats::printable(file.as_os_str().as_bytes());
    writeln!(io::stdout(), "Snapshot of revision {} saved at {name}{caveat}", salvaged.revision).map_err(Exit::error)
}

/// Writes the snapshot under a temporary name, and renames it once it is durable.
fn save(salvaged: &Salvaged, path: &Path) -> Result<(), String> {
    let mut tables = export::tables(&salvaged.state);
    // The alarms belong to the old cluster, and CORRUPT would block the restored one.
    tables.alarms.clear();
    if salvaged.compacted.is_some() {
        (tables.meta.scheduled_compact, tables.meta.finished_compact) = (salvaged.compacted, salvaged.compacted);
    }
    let dir = path.parent().filter(|dir| !dir.as_os_str().is_empty()).unwrap_or(Path::new("."));
    let part = tempfile::Builder::new().prefix("salvage-").suffix(".part").tempfile_in(dir);
    let part = part.map_err(|error| failed("create", path, &error))?;
    input::write(salvaged, tables, part.as_file(), path)?;
    part.as_file().sync_all().map_err(|error| failed("write", path, &error))?;
    part.persist_noclobber(path).map_err(|error| failed("rename", path, &error.error))?;
    RealVfs.sync_dir(dir).map_err(|error| failed("sync", dir, &error))
}
