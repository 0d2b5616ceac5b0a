//! Opens a command's input as a database file. The input is a file, a pipe or the directory of a stopped member.
//!
//! Pipes and members are first written to an unnamed temporary file. Unlike `snapshot salvage`, these commands reject a
//! member whose data is incomplete.

use std::fs::{self, File};
use std::io::{self, BufWriter, Write as _};
use std::os::fd::AsFd as _;
use std::os::unix::fs::{FileTypeExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use cetera_args::Invocation;
use cetera_args::exit::Exit;
use cetera_args::log;
use cetera_bolt::export;
use cetera_bolt::file::Database;
use cetera_bolt::schema::Tables;
use cetera_bolt::snapshot::{Planner, Status};
use cetera_formats::json_string;
use cetera_node::salvage::{Options, Salvaged, is_member_directory, salvage};
use cetera_storage::datadir::{CONVERSION_FILE, LOCK_FILE};
use cetera_storage::vfs::{RealVfs, Vfs as _};

use crate::{failed, file_of};

/// How often `--timeout` checks whether the member has stopped.
const LOCK_POLL_INTERVAL: Duration = Duration::from_millis(50);

pub(crate) struct Input {
    pub(crate) file: File,
    /// Whether the file was just written from a member's verified records, so that its checksum adds nothing.
    pub(crate) is_generated: bool,
}

/// Opens the command's argument. A temporary file goes to `scratch`. `verb` is the operation that etcdutl names if the
/// file does not exist.
pub(crate) fn open(invocation: &Invocation, verb: &str, scratch: &Path) -> Result<Input, Exit> {
    let path = file_of(invocation);
    let input = match member_of(path).map_err(Exit::error)? {
        Some(member) => {
            await_stop(invocation, &member);
            read_member(&member, scratch).map(|file| Input { file, is_generated: true })
        }
        None => open_file(path, verb, scratch).map(|file| Input { file, is_generated: false }),
    };
    input.map_err(Exit::error)
}

/// Returns the Cetera `member` directory that `path` stands for: a data directory, a `member` directory under any name,
/// or `snap/db` in one.
///
/// # Errors
/// The directory is etcd's or is being converted, or `snap/db` has data of its own, so that the path is ambiguous.
pub(crate) fn member_of(path: &Path) -> Result<Option<PathBuf>, String> {
    let is_converting = |member: &Path| member.join(CONVERSION_FILE).exists();
    if path.is_dir() {
        let candidates = [path.join("member"), path.to_owned()];
        if candidates.iter().any(|dir| is_converting(dir)) {
            return Err(format!(
                "{}: the conversion of this etcd data directory has not finished; start the server on it to finish",
                path.display()
            ));
        }
        let member = candidates.iter().find(|dir| is_member_directory(&RealVfs, dir));
        return match candidates.iter().map(|dir| dir.join("snap/db")).find(|file| file.exists()) {
            Some(file) if member.is_none() => Err(format!(
                "{}: this is an etcd data directory; start the server on it to convert it, or pass {}, which may lack \
                 the latest writes (restoring it needs --skip-hash-check)",
                path.display(),
                file.display()
            )),
            _ => Ok(member.cloned()),
        };
    }
    let absolute = std::path::absolute(path).unwrap_or_default();
    let Some(member) = absolute.ancestors().nth(2).filter(|_| absolute.ends_with("snap/db")) else { return Ok(None) };
    if is_converting(member) || !is_member_directory(&RealVfs, member) {
        return Ok(None);
    }
    // etcd leaves a database without keys when it is started on a Cetera directory by mistake.
    let has_no_keys = || {
        let status = File::open(path).ok().and_then(|file| Status::read(&Database::open(file).ok()?).ok());
        status.is_some_and(|status| status.revision == 0)
    };
    if path.metadata().is_ok_and(|file| file.len() > 0) && !has_no_keys() {
        return Err(format!(
            "{}: Cetera did not write this file and does not use it; pass {} to read the member, or move the file \
             elsewhere to read the file",
            path.display(),
            member.display()
        ));
    }
    Ok(Some(member.to_owned()))
}

/// Waits for a running member to stop, but only if `--timeout` is set explicitly. etcdctl has no such flag.
fn await_stop(invocation: &Invocation, member: &Path) {
    if !invocation.flags.changed("timeout") {
        return;
    }
    let (limit, start) = (invocation.flags.duration("timeout"), Instant::now());
    let is_running =
        || RealVfs.lock_shared(&member.join(LOCK_FILE)).is_err_and(|error| error.kind() == io::ErrorKind::WouldBlock);
    while (limit.is_zero() || start.elapsed() < limit) && is_running() {
        std::thread::sleep(LOCK_POLL_INTERVAL);
    }
}

/// Writes a snapshot of the member's state, including every entry in its write-ahead log.
fn read_member(member: &Path, scratch: &Path) -> Result<File, String> {
    let salvaged = salvage(&RealVfs, member, Options::default())?;
    if let Some(problem) = salvaged.doubt.or(salvaged.problems.first().map(String::as_str)) {
        return Err(format!(
            "{0}: the data may be incomplete. Use another member, or save what remains with `etcdutl snapshot salvage \
             {0} <file>`, which reports: {problem}",
            member.display()
        ));
    }
    for corruption in &salvaged.corruption {
        log::line("warn", None, corruption, &[]);
    }
    let state = &salvaged.state;
    if state.members.len() > 1 {
        let fields = [
            ("path", json_string(member.display().to_string().as_bytes())),
            ("last-term", state.applied_term.to_string()),
            ("last-index", state.applied_index.to_string()),
        ];
        let message = "other members may have later writes; prefer the one with the highest last-term, then last-index";
        log::line("info", None, message, &fields);
    }
    let file = temporary_file(scratch)?;
    write(&salvaged, export::tables(state), &file, scratch)?;
    Ok(file)
}

/// Writes `tables` and the salvaged records to `file` as a snapshot. Errors name `path`.
pub(crate) fn write(salvaged: &Salvaged, tables: Tables, file: &File, path: &Path) -> Result<(), String> {
    let not_written = |error| format!("write {}: {error}", path.display());
    let mut planner = Planner::new(tables).map_err(not_written)?;
    salvaged.each_record(&mut |record| {
        planner.record(record.revision, record.tombstone, record.payload.len()).map_err(not_written)
    })?;
    let plan = planner.finish().map_err(not_written)?;
    let mut writer = plan.writer(BufWriter::new(file)).map_err(not_written)?;
    salvaged.each_record(&mut |record| writer.record(&record).map_err(not_written))?;
    writer.finish().map_err(not_written)?.flush().map_err(|error| failed("write", path, &error))
}

fn open_file(path: &Path, verb: &str, scratch: &Path) -> Result<File, String> {
    let metadata = fs::metadata(path).map_err(|error| {
        // The directory was copied from a Cetera member without the rest.
        let is_copy = path.ends_with("db") && path.with_file_name("README").exists();
        let hint = if is_copy {
            "; a copy of a Cetera member/snap holds no data, so pass the whole data directory"
        } else {
            ""
        };
        failed(verb, path, &error) + hint
    })?;
    if metadata.is_dir() {
        return Err(format!("{}: not a snapshot, a data directory or a member directory", path.display()));
    }
    let kind = metadata.file_type();
    if !kind.is_fifo() && !kind.is_socket() {
        return File::open(path).map_err(|error| failed("open", path, &error));
    }
    // Reopening `/dev/stdin` fails if it is a socket or another user's pipe.
    let stdin = io::stdin().as_fd().try_clone_to_owned().ok().map(File::from);
    let is_path =
        |file: &File| file.metadata().is_ok_and(|it| (it.dev(), it.ino()) == (metadata.dev(), metadata.ino()));
    let pipe = stdin.filter(is_path).map_or_else(|| File::open(path), Ok);
    let mut pipe = pipe.map_err(|error| failed("open", path, &error))?;
    let mut file = temporary_file(scratch)?;
    io::copy(&mut pipe, &mut file).map_err(|error| failed(&format!("copy {} to", path.display()), scratch, &error))?;
    Ok(file)
}

fn temporary_file(dir: &Path) -> Result<File, String> {
    tempfile::tempfile_in(dir).map_err(|error| {
        let hint = if dir == std::env::temp_dir() { "; set TMPDIR to a writable directory" } else { "" };
        failed("create a temporary file in", dir, &error) + hint
    })
}
