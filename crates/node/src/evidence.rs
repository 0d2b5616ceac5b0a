//! Quarantines the state of a fenced member. Invariant: a repair never deletes the state that it replaces.
//!
//! When a member is fenced, a marker file records which revision log holds the bad state, so that a restart does not
//! trust it again. The state is then saved in a new directory below [`DIRECTORY`]: hard links to its checkpoints and
//! revision log segments, a copy of the write-ahead log, and the applied index. Until that is durable, the member
//! writes no checkpoint and installs no other state. [`crate::salvage`] reads such a directory.
//!
//! Nothing deletes a complete quarantine directory, or the files that older releases put directly into [`DIRECTORY`].

use std::io;
use std::path::{Path, PathBuf};

use cetera_state::State;
use cetera_storage::vfs::{Vfs, copy_file, is_disk_full, list_if_present, read_file, remove_if_present, replace_file};
use cetera_storage::wal::WalReader;
use cetera_storage::{checkpoint, datadir};

use crate::history;
use crate::lost_log;
use crate::retention::Retention;

/// Name of the directory in `member` that holds the quarantined states.
pub const DIRECTORY: &str = "wrong-state";
/// Completes a quarantine directory. Holds the applied index in decimal, or nothing if that is unknown.
pub(crate) const APPLIED_FILE: &str = "applied-index";
/// An empty file in `member` that becomes the marker if the disk is too full to create one.
const SPARE_MARKER: &str = "spare-marker";
const RETRY_MS: u64 = 1_000;

/// Tracks whether the state of a fenced member still has to be saved.
#[derive(Default)]
pub(crate) struct Quarantine {
    /// Applied index and term when the member was fenced.
    pending: Option<(u64, u64)>,
    /// The member was fenced before it last started.
    is_resumed: bool,
    /// No job is started before this time. `u64::MAX` while one runs.
    not_before_ms: u64,
}

impl Quarantine {
    pub(crate) fn new(is_fenced: bool, state: &State) -> Self {
        let mut quarantine = Self { is_resumed: is_fenced, ..Self::default() };
        if is_fenced {
            quarantine.request(state);
        }
        quarantine
    }

    /// Records that the member was fenced with `state`.
    pub(crate) fn request(&mut self, state: &State) {
        self.pending.get_or_insert((state.applied_index(), state.applied_term()));
    }

    /// Returns whether the state's files must be left unchanged because they are not saved yet.
    pub(crate) fn is_pending(&self) -> bool {
        self.pending.is_some()
    }

    /// Returns the job that saves the state with revision log `log`, if one is due.
    pub(crate) fn job(&mut self, log: u32, retention: &Retention, covered: u64, now_ms: u64) -> Option<SaveState> {
        let applied = self.pending.filter(|_| now_ms >= self.not_before_ms)?;
        self.not_before_ms = u64::MAX;
        let (wal, floor) = (retention.wal().clone(), retention.ordinary_floor(covered));
        Some(SaveState { log, applied, is_resumed: self.is_resumed, wal, floor })
    }

    pub(crate) fn saved(&mut self) {
        *self = Self::default();
    }

    pub(crate) fn failed(&mut self, now_ms: u64) {
        self.not_before_ms = now_ms + RETRY_MS;
    }
}

/// The job that saves a fenced member's state.
pub struct SaveState {
    log: u32,
    /// Applied index and term.
    applied: (u64, u64),
    is_resumed: bool,
    wal: WalReader,
    /// The entries before this index were retained only for other members.
    floor: u64,
}

impl SaveState {
    /// Returns the quarantine directory.
    pub(crate) fn run(self, vfs: &dyn Vfs, checkpoints: &Path) -> io::Result<PathBuf> {
        let (index, term) = self.applied;
        // A committed entry may be applied before this member has written it.
        if !self.wal.continues(index, term) {
            return Err(io::Error::other(format!("entry {index} is not in the write-ahead log yet")));
        }
        // The stored commit index lags, so before a restart the member may have applied any entry of its log.
        let index = if self.is_resumed { self.wal.range().1 } else { index };
        let dir = save(vfs, checkpoints, self.log, Some((index, &self.wal, self.floor)))?;
        // The marker is now durable, so the fence no longer depends on the flipped bit.
        self.wal.save_correction(vfs)?;
        Ok(dir)
    }
}

/// Durably marks the state with revision log `log` as bad. `member` is the directory that contains the logs.
///
/// # Errors
/// The marker file is not durable. The fence is then recorded in the length of the lock file, which needs neither a
/// directory entry nor a data block.
pub fn mark(vfs: &dyn Vfs, member: &Path, log: u32) -> io::Result<()> {
    create_marker(vfs, member, log).inspect_err(|_| _ = mark_in_place(vfs, member, Some(log)))
}

fn mark_in_place(vfs: &dyn Vfs, member: &Path, log: Option<u32>) -> io::Result<()> {
    let file = vfs.open(&member.join(datadir::LOCK_FILE))?;
    file.set_len(log.map_or(0, |log| u64::from(log) + 1))?;
    file.sync_data()
}

fn marked_in_place(vfs: &dyn Vfs, member: &Path) -> io::Result<Option<u32>> {
    match vfs.open_read_only(&member.join(datadir::LOCK_FILE)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        file => Ok(file?.len()?.checked_sub(1).and_then(|log| log.try_into().ok())),
    }
}

fn create_marker(vfs: &dyn Vfs, member: &Path, log: u32) -> io::Result<()> {
    let path = member.join(mark_name(log));
    match vfs.create(&path) {
        Err(error) if is_disk_full(&error) && vfs.list(member)?.contains(&mark_name(log)) => {}
        Err(error) if is_disk_full(&error) => vfs.rename(&member.join(SPARE_MARKER), &path).map_err(|_| error)?,
        Err(error) if error.kind() != io::ErrorKind::AlreadyExists => return Err(error),
        _ => {}
    }
    vfs.sync_dir(member)
}

/// Works like [`mark`], but returns false if the disk is too full even for a rename. The member must then stay fenced,
/// and its quarantine retries the marker.
pub(crate) fn try_mark(vfs: &dyn Vfs, member: &Path, log: u32) -> io::Result<bool> {
    mark(vfs, member, log).map(|()| true).or_else(|error| if is_disk_full(&error) { Ok(false) } else { Err(error) })
}

/// Creates the spare marker, if it is missing and fits.
pub(crate) fn reserve_marker(vfs: &dyn Vfs, member: &Path) {
    _ = vfs.create(&member.join(SPARE_MARKER));
}

pub(crate) fn has_spare_marker(vfs: &dyn Vfs, member: &Path) -> bool {
    vfs.open_read_only(&member.join(SPARE_MARKER)).is_ok()
}

/// Returns the numbers of the revision logs that are marked as bad.
pub fn marked(vfs: &dyn Vfs, member: &Path) -> io::Result<Vec<u32>> {
    let number = |name: &String| u32::from_str_radix(name.strip_prefix(DIRECTORY)?.strip_prefix('.')?, 16).ok();
    let mut logs: Vec<u32> = vfs.list(member)?.iter().filter_map(number).collect();
    logs.extend(marked_in_place(vfs, member)?.filter(|log| !logs.contains(log)));
    Ok(logs)
}

/// Removes the marker of `log`, which is trusted again or has been replaced.
pub(crate) fn unmark(vfs: &dyn Vfs, member: &Path, log: u32) -> io::Result<()> {
    if marked_in_place(vfs, member)? == Some(log) {
        mark_in_place(vfs, member, None)?;
    }
    remove_if_present(vfs, &member.join(mark_name(log)))?;
    reserve_marker(vfs, member);
    vfs.sync_dir(member)
}

fn mark_name(log: u32) -> String {
    format!("{DIRECTORY}.{log:08x}")
}

/// Completes a repair: quarantines any marked states, then removes the states older than the checkpoint at `index` with
/// revision log `log`.
///
/// # Errors
/// Returns any file system error. A marked state is never removed before it is saved.
pub fn set_aside(vfs: &dyn Vfs, checkpoints: &Path, index: u64, log: u32) -> io::Result<()> {
    finish_repair(vfs, checkpoints, index, log).map(drop)
}

/// As [`set_aside`]. Returns the quarantine directory of the last replaced state.
pub(crate) fn finish_repair(vfs: &dyn Vfs, checkpoints: &Path, index: u64, log: u32) -> io::Result<Option<PathBuf>> {
    let member = member_of(checkpoints)?;
    let mut last = None;
    for faulty in marked(vfs, member)?.into_iter().filter(|number| *number < log) {
        // Already saved, unless an older release began this repair.
        last = Some(save(vfs, checkpoints, faulty, None)?);
        unmark(vfs, member, faulty)?;
    }
    checkpoint::remove_older(vfs, checkpoints, index, log).map_err(io::Error::other)?;
    datadir::remove_logs(vfs, member, |number| number < log).map_err(io::Error::other)?;
    Ok(last)
}

/// Saves the state with revision log `log`, unless its marker already names a quarantine directory. `applied` holds its
/// applied index and the write-ahead log up to that index, or is `None` if the state has been replaced.
fn save(vfs: &dyn Vfs, checkpoints: &Path, log: u32, applied: Option<(u64, &WalReader, u64)>) -> io::Result<PathBuf> {
    let member = member_of(checkpoints)?;
    let (root, mark) = (member.join(DIRECTORY), member.join(mark_name(log)));
    self::mark(vfs, member, log)?;
    vfs.create_dir_all(&root)?;
    vfs.sync_dir(member)?;
    let mut last = 0;
    let named = read_file(vfs, &mark)?.unwrap_or_default();
    for name in vfs.list(&root)? {
        let Some(number) = name.split_once('-').and_then(|(number, _)| number.parse::<u64>().ok()) else { continue };
        if read_file(vfs, &root.join(&name).join(APPLIED_FILE))?.is_none() {
            continue;
        }
        if name.as_bytes() == named {
            return Ok(root.join(name));
        }
        last = number.max(last);
    }
    let name = format!("{:04}-{}", last + 1, datadir::log_name(log));
    let dir = root.join(&name);
    vfs.create_dir_all(&dir)?;
    vfs.sync_dir(&root)?;
    // An incomplete directory holds only duplicates: the originals stay until it is complete.
    let clear = || vfs.list(&dir)?.iter().try_for_each(|name| vfs.remove(&dir.join(name)));
    clear()?;
    if let Err(error) = fill(vfs, checkpoints, log, applied, &dir) {
        // Free the space in case the disk is full. If this fails, the next attempt clears the directory.
        let _ = clear();
        return Err(error);
    }
    let mark = vfs.open(&mark)?;
    mark.write_at(&[name.as_bytes()], 0)?;
    mark.sync_data()?;
    Ok(dir)
}

fn fill(
    vfs: &dyn Vfs,
    checkpoints: &Path,
    log: u32,
    applied: Option<(u64, &WalReader, u64)>,
    dir: &Path,
) -> io::Result<()> {
    let member = member_of(checkpoints)?;
    let log_name = datadir::log_name(log);
    let keep_checkpoints = |from: &Path| {
        let older = |log| checkpoint::older(vfs, from, 0, log).map_err(io::Error::other);
        let of_other_logs = older(log)?;
        let mut names = older(log + 1)?.into_iter().filter(|name| !of_other_logs.contains(name));
        names.try_for_each(|name| keep(vfs, &from.join(&name), &dir.join(&name)))
    };
    keep_checkpoints(checkpoints)?;
    for name in list_if_present(vfs, &member.join(&log_name))? {
        keep(vfs, &member.join(&log_name).join(&name), &dir.join(format!("{log_name}-{name}")))?;
    }
    if let Some((_, wal, floor)) = applied {
        wal.copy_from(floor, vfs, dir)?;
        lost_log::recorded(vfs, member)?.into_iter().try_for_each(|term| lost_log::await_term(vfs, dir, term))?;
        // Without a checkpoint, only the history tells which rules the log must be replayed under.
        if history::file::is_from_etcd(vfs, member)? {
            keep(vfs, &member.join(history::file::NAME), &dir.join(history::file::NAME))?;
        }
    } else {
        // An older release may have stopped halfway through moving the files.
        let flat = member.join(DIRECTORY);
        keep_checkpoints(&flat)?;
        for name in vfs.list(&flat)?.iter().filter(|name| name.starts_with(&format!("{log_name}-"))) {
            keep(vfs, &flat.join(name), &dir.join(name))?;
        }
    }
    vfs.sync_dir(dir)?;
    let index = applied.map(|(index, ..)| format!("{index}\n")).unwrap_or_default();
    replace_file(vfs, dir, APPLIED_FILE, index.as_bytes())
}

/// Links a file, or copies it where hard links are not supported. Sharing is safe: a checkpoint never changes, and neither
/// does the part of a segment that a checkpoint covers.
fn keep(vfs: &dyn Vfs, from: &Path, to: &Path) -> io::Result<()> {
    let copy = |_| {
        let file = vfs.open_read_only(from)?;
        copy_file(vfs, file.as_ref(), file.len()?, to)
    };
    match vfs.hard_link(from, to).or_else(copy) {
        // Segments that the last checkpoint made obsolete may be removed meanwhile, and an interrupted move may have left a
        // file in two places.
        Err(error) if matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::AlreadyExists) => Ok(()),
        kept => kept,
    }
}

fn member_of(checkpoints: &Path) -> io::Result<&Path> {
    checkpoints.parent().ok_or_else(|| io::ErrorKind::InvalidInput.into())
}
