//! Ties a write-ahead log (WAL) to exactly one data directory.
//!
//! `member/wal-id` in the data directory names the log by its salt and IDs, which detects a missing or foreign log. Copies
//! share those, so every start also writes a new random stamp to that file and to `owner` in the WAL directory. A copy of
//! either directory that missed a start has a stale stamp. `owner` also holds the path of the data directory, with which
//! the server tells a copy from a move.
//!
//! The two files may be on different disks, so a stamp changes in three steps, each of which leaves a valid pair: the data
//! directory accepts both stamps, the log gets the new one, and the data directory drops the old one.
//!
//! Directories without these files get them at their next start.

use std::ffi::OsStr;
use std::io;
use std::ops::ControlFlow;
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use cetera_mvcc::KeyValueRef;
use cetera_proto::etcdserverpb::Metadata;
use cetera_storage::datadir::{self, DataDir};
use cetera_storage::flip::parse_corrected;
use cetera_storage::revlog::{is_segment_name, scan_segment};
use cetera_storage::vfs::{Vfs, list_if_present, read_file, remove_if_present, replace_file};
use cetera_storage::wal::Wal;
use prost::Message as _;

use super::{StartError, damage};
use crate::history::{History, HistoryFile};
use crate::lost_log;

/// Name of the file in `member` that identifies the log.
pub const WAL_ID_FILE: &str = "wal-id";
/// Name of the file in the WAL directory that identifies the data directory.
pub const OWNER_FILE: &str = "owner";

/// The salt, member ID and cluster ID of a log.
type LogId = [u64; 3];
/// The number of a start, and its nonce.
type Stamp = [u64; 2];

struct Binding {
    log: LogId,
    /// The log has at least this epoch.
    epoch: u64,
    /// The log has one of these. They differ only while the stamp changes.
    stamps: [Stamp; 2],
}

struct Owner {
    stamp: Stamp,
    data_dir: PathBuf,
}

/// Checks that `wal_dir` holds the log of the data directory `dir`, or that both are new. Changes nothing.
///
/// # Errors
/// The log is missing, foreign or from another point in time. The message names the paths and the fix.
pub fn check(vfs: &dyn Vfs, dir: &Path, wal_dir: &Path) -> Result<(), String> {
    check_member(vfs, dir, &dir.join("member"), wal_dir)
}

/// Works like [`check`] on a `member` directory that may have any name. Errors call it `dir`.
pub(crate) fn check_member(vfs: &dyn Vfs, dir: &Path, member: &Path, wal_dir: &Path) -> Result<(), String> {
    let reject = |problem: String, fix: &str| {
        Err(format!("data directory {}: {problem}; nothing was changed. {fix}", dir.display()))
    };
    let wal = wal_dir.display();
    let binding = read_binding(vfs, member, wal_dir)?;
    let Some(log) = log_id(vfs, wal_dir)? else {
        if binding.is_none() && !holds_state(vfs, member)? {
            return Ok(());
        }
        return reject(
            format!("there is no write-ahead log in {wal}, so the directory is incomplete"),
            &find_the_log(),
        );
    };
    let owner = read_owner(vfs, wal_dir)?;
    let Some(binding) = binding else {
        if owner.is_none() && lacks_first_write(vfs, member, wal_dir)? {
            let problem = format!(
                "the write-ahead log in {wal} belongs to another data directory: it lacks writes that are stored here"
            );
            return reject(problem, &find_the_log());
        }
        return owner.map_or(Ok(()), |Owner { data_dir, .. }| {
            let problem = format!(
                "the write-ahead log in {wal} belongs to another data directory, or to a later state of this one (last \
                 used with {})",
                data_dir.display()
            );
            reject(problem, "Start with the data directory of that log, or give a new member an empty --wal-dir")
        });
    };
    if log != binding.log {
        let describe =
            |[salt, member, cluster]: LogId| format!("log {salt:x} of member {member:x} in cluster {cluster:x}");
        let (found, expected) = (describe(log), describe(binding.log));
        let problem =
            format!("the write-ahead log in {wal} belongs to another data directory: it is {found}, not {expected}");
        return reject(problem, &find_the_log());
    }
    let is_stale = match &owner {
        Some(owner) if binding.stamps.contains(&owner.stamp) => return Ok(()),
        Some(owner) => owner.stamp[0] < binding.stamps[0][0],
        // Only the segments were moved or copied.
        None if u64::from(Wal::inspect(vfs, wal_dir).map_err(damage::of_wal)?.epoch) >= binding.epoch => return Ok(()),
        None => true,
    };
    match owner.filter(|_| !is_stale) {
        Some(Owner { data_dir, .. }) => {
            let problem = format!(
                "it is an outdated copy: the write-ahead log in {wal} has since been used with a later state of {}",
                data_dir.display()
            );
            reject(problem, "Start with the current data directory, or restore both directories from the same backup")
        }
        None => reject(format!("the write-ahead log in {wal} is an outdated copy"), &find_the_log()),
    }
}

fn find_the_log() -> String {
    damage::explain(
        "Mount the disk of this member's log, or point --wal-dir at it. If the log is lost, this member cannot start",
    )
}

/// Returns the data directory that last used the log in `wal_dir`, if that is recorded.
pub fn last_owner(vfs: &dyn Vfs, wal_dir: &Path) -> Result<Option<PathBuf>, String> {
    Ok(read_owner(vfs, wal_dir)?.map(|owner| owner.data_dir))
}

/// Returns whether a restore wrote the log in `wal_dir`, and no member has started on it since.
pub fn is_unused_restore(vfs: &dyn Vfs, wal_dir: &Path) -> bool {
    // Only a restore binds without a nonce. 0.1.0a and 0.1.0b keep the stamp when they start, but advance the epoch.
    matches!(read_owner(vfs, wal_dir), Ok(Some(Owner { stamp: [1, 0], .. })))
        && Wal::inspect(vfs, wal_dir).is_ok_and(|log| log.epoch == 1)
}

/// Returns whether the data directory `dir` has had a log: it names one, or it holds state.
pub fn had_log(vfs: &dyn Vfs, dir: &Path) -> Result<bool, String> {
    let member = dir.join("member");
    Ok(read_binding(vfs, &member, &member.join("wal"))?.is_some() || holds_state(vfs, &member)?)
}

/// Checks and locks the data directory `dir` and its log.
pub(super) fn open(vfs: &Arc<dyn Vfs>, dir: &Path) -> Result<DataDir, StartError> {
    let wal_dir = dir.join("member/wal");
    // Taking the locks creates files, so check first.
    check(vfs.as_ref(), dir, &wal_dir)?;
    let mut data_dir = DataDir::open(vfs.clone(), dir).map_err(StartError::DataDir)?;
    data_dir.lock_wal(vfs.as_ref()).map_err(|error| match error.kind() {
        io::ErrorKind::WouldBlock => in_use(&wal_dir),
        _ => failed(&wal_dir, &error),
    })?;
    // Another process may have used the log in between.
    check(vfs.as_ref(), dir, &wal_dir)?;
    if log_id(vfs.as_ref(), &wal_dir)?.is_none() {
        // The owner file of a deleted log does not apply to a new log.
        remove_if_present(vfs.as_ref(), &wal_dir.join(OWNER_FILE))
            .and_then(|()| vfs.sync_dir(&wal_dir))
            .map_err(|error| failed(&wal_dir, &error))?;
        // A new log does not continue the old history either.
        HistoryFile::new(vfs.clone(), data_dir.member_dir()).remove().map_err(text)?;
        let losses = lost_log::recorded(vfs.as_ref(), data_dir.member_dir()).map_err(text)?;
        lost_log::forget(vfs.as_ref(), data_dir.member_dir(), &losses).map_err(text)?;
    }
    Ok(data_dir)
}

/// Returns the error message for a locked WAL directory.
pub fn in_use(wal_dir: &Path) -> String {
    format!(
        "{}: another process is using this write-ahead log; nothing was changed. Every data directory, including a copy, \
         needs its own --wal-dir",
        wal_dir.display()
    )
}

/// Gives the data directory `dir` and its log a new stamp. The log must be durable, at `epoch` or later, and must have passed
/// [`check`]. `final_dir` is the path under which the data directory is used.
///
/// A full disk must not keep a member from starting, so the previous stamp stays valid in that case.
pub fn bind(vfs: &dyn Vfs, dir: &Path, final_dir: &Path, epoch: u32, nonce: u64) -> Result<(), String> {
    bind_log(vfs, dir, &dir.join("member/wal"), final_dir, epoch, nonce)
}

/// Works like [`bind`] on a log in `wal_dir`, to which `member/wal` does not have to link yet.
pub fn bind_log(
    vfs: &dyn Vfs,
    dir: &Path,
    wal_dir: &Path,
    final_dir: &Path,
    epoch: u32,
    nonce: u64,
) -> Result<(), String> {
    let (member, wal_dir) = (dir.join("member"), wal_dir.to_owned());
    let log = log_id(vfs, &wal_dir)?.ok_or_else(|| failed(&wal_dir, &io::ErrorKind::NotFound.into()))?;
    let starts = read_binding(vfs, &member, &wal_dir)?.map_or(0, |binding| binding.stamps[1][0]);
    let new = [starts.saturating_add(1), nonce];
    let old = read_owner(vfs, &wal_dir)?.map_or(new, |owner| owner.stamp);
    let binding = |old: Stamp| encode(&[&log[..], &[epoch.into()], &old, &new].concat());
    let owner = [&encode(&new), final_dir.as_os_str().as_bytes(), b"\n"].concat();
    for (dir, name, bytes) in
        [(&member, WAL_ID_FILE, binding(old)), (&wal_dir, OWNER_FILE, owner), (&member, WAL_ID_FILE, binding(new))]
    {
        match replace_file(vfs, dir, name, &bytes) {
            Err(error) if cetera_storage::vfs::is_disk_full(&error) => break,
            written => written.map_err(|error| failed(&dir.join(name), &error))?,
        }
    }
    Ok(())
}

fn log_id(vfs: &dyn Vfs, wal_dir: &Path) -> Result<Option<LogId>, String> {
    let Some(identity) = Wal::identity(vfs, wal_dir).map_err(damage::of_wal)? else { return Ok(None) };
    let Metadata { node_id, cluster_id } = Metadata::decode(identity.metadata).map_err(text)?;
    Ok(Some([identity.salt, node_id, cluster_id]))
}

/// Returns whether a restored member has lost its checkpoint. Its WAL looks complete, but lacks the restored data. A
/// joiner has no records until it has a checkpoint.
pub(crate) fn lacks_restored_checkpoint(vfs: &dyn Vfs, member: &Path, history: History) -> Result<bool, String> {
    let is_restored = history.is_restored() && !history.is_legacy();
    Ok(is_restored && !has_checkpoint(vfs, member)? && first_segment(vfs, member)?.is_some())
}

fn holds_state(vfs: &dyn Vfs, member: &Path) -> Result<bool, String> {
    Ok(has_checkpoint(vfs, member)? || first_segment(vfs, member)?.is_some())
}

fn has_checkpoint(vfs: &dyn Vfs, member: &Path) -> Result<bool, String> {
    let path = member.join("checkpoint");
    let names = list_if_present(vfs, &path).map_err(|error| failed(&path, &error))?;
    Ok(names.iter().any(|name| name.starts_with("checkpoint-")))
}

/// Returns the first segment of the member's initial revision log.
fn first_segment(vfs: &dyn Vfs, member: &Path) -> Result<Option<PathBuf>, String> {
    let path = member.join(datadir::log_name(0));
    let names = list_if_present(vfs, &path).map_err(|error| failed(&path, &error))?;
    Ok(names.iter().find(|name| is_segment_name(name)).map(|name| path.join(name)))
}

/// Compares directories without ownership files by their contents. Without a checkpoint, a start deletes the revision log and
/// rebuilds it from the WAL, so the WAL must contain the key and value of its first record.
fn lacks_first_write(vfs: &dyn Vfs, member: &Path, wal_dir: &Path) -> Result<bool, String> {
    let (Some(segment), false) = (first_segment(vfs, member)?, has_checkpoint(vfs, member)?) else { return Ok(false) };
    let mut wanted = Vec::new();
    let scanned = vfs.open_read_only(&segment).and_then(|file| {
        scan_segment(file.as_ref(), |record, _| {
            if let (true, Some(pair)) = (wanted.is_empty(), KeyValueRef::decode(record.payload)) {
                wanted = vec![pair.key.to_vec(), pair.value.to_vec()];
            }
        })
    });
    scanned.map_err(|error| failed(&segment, &error))?;
    wanted.retain(|bytes| !bytes.is_empty());
    let log = Wal::inspect(vfs, wal_dir).map_err(damage::of_wal)?.reader;
    let (first, last) = log.range();
    if first <= last {
        let scanned = log.scan(first, last + 1, |entry| {
            wanted.retain(|bytes| !entry.data.windows(bytes.len()).any(|window| window == bytes));
            if wanted.is_empty() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        });
        scanned.map_err(damage::of_wal)?;
    }
    Ok(!wanted.is_empty())
}

/// Reads `wal-id`. A flipped bit is corrected if the result names the log in `wal_dir` and its current stamp.
fn read_binding(vfs: &dyn Vfs, member: &Path, wal_dir: &Path) -> Result<Option<Binding>, String> {
    let path = member.join(WAL_ID_FILE);
    let Some(bytes) = read_file(vfs, &path).map_err(|error| failed(&path, &error))? else { return Ok(None) };
    let corrected = || {
        let (log, stamp) = (log_id(vfs, wal_dir).ok()??, read_owner(vfs, wal_dir).ok()??.stamp);
        parse_corrected(&bytes, |line| decode::<8>(line).filter(|it| it[..3] == log && it[4..] == stamp.repeat(2)))
    };
    let [salt, member, cluster, epoch, a, b, c, d] = decode(&bytes).or_else(corrected).ok_or_else(|| {
        format!(
            "{} is corrupt; nothing was changed. If the write-ahead log is known to belong to this data directory, delete \
             this file and member/wal/{OWNER_FILE}",
            path.display()
        )
    })?;
    Ok(Some(Binding { log: [salt, member, cluster], epoch, stamps: [[a, b], [c, d]] }))
}

/// Reads the owner file. A corrupt file counts as missing, and the log is then checked by its identity and epoch.
fn read_owner(vfs: &dyn Vfs, wal_dir: &Path) -> Result<Option<Owner>, String> {
    let path = wal_dir.join(OWNER_FILE);
    let bytes = read_file(vfs, &path).map_err(|error| failed(&path, &error))?.unwrap_or_default();
    Ok(bytes.iter().position(|byte| *byte == b'\n').and_then(|end| {
        let data_dir = OsStr::from_bytes(bytes[end + 1..].trim_ascii_end()).into();
        Some(Owner { stamp: decode(&bytes[..end])?, data_dir })
    }))
}

/// Encodes the numbers and their checksum as one line of hexadecimal.
fn encode(numbers: &[u64]) -> Vec<u8> {
    let words: Vec<String> = numbers.iter().chain([&checksum(numbers)]).map(|number| format!("{number:x}")).collect();
    (words.join(" ") + "\n").into_bytes()
}

fn decode<const N: usize>(line: &[u8]) -> Option<[u64; N]> {
    let words = std::str::from_utf8(line).ok()?.trim_start_matches('\u{feff}').split_whitespace();
    let mut numbers: Vec<u64> = words.map(|word| u64::from_str_radix(word, 16).ok()).collect::<Option<_>>()?;
    numbers.pop().filter(|sum| *sum == checksum(&numbers))?;
    numbers.try_into().ok()
}

fn checksum(numbers: &[u64]) -> u64 {
    numbers.iter().fold(0, |sum, number| sum ^ number)
}

fn failed(path: &Path, error: &io::Error) -> String {
    format!("{}: {error}", path.display())
}

fn text(error: impl std::fmt::Display) -> String {
    error.to_string()
}
