//! Finds the files of a state, in a data, member or quarantine directory, and opens them read-only.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use cetera_state::EMPTY_ORIGIN;
use cetera_storage::checkpoint;
use cetera_storage::datadir::{self, DataDirError, LOCK_FILE};
use cetera_storage::revlog::is_segment_name;
use cetera_storage::vfs::{File, Lock, OverlayVfs, Vfs, list_if_present, read_file};

use super::log::Log;
use crate::evidence::{self, APPLIED_FILE};
use crate::history;
use crate::lost_log;
use crate::recovery::ownership;

type NamedFile = (String, Arc<dyn File>);

pub(super) struct Source {
    pub(super) checkpoint_dir: PathBuf,
    checkpoints: Vec<NamedFile>,
    pub(super) segments: Vec<Segment>,
    /// The write-ahead log, or why it cannot be used.
    pub(super) wal: Result<Log, String>,
    /// The applied index of a quarantined state.
    pub(super) applied: Option<u64>,
    /// Whether a stopped member had marked this state as wrong.
    pub(super) is_fenced: bool,
    /// The member's records of a [lost end](lost_log) of its write-ahead log.
    pub(super) losses: Vec<u64>,
    /// Whether etcd started the log.
    pub(super) is_from_etcd: bool,
    /// Whether this state is known to be the result of applying the log to an empty one.
    pub(super) began_empty: bool,
    pub(super) lacks_restored_checkpoint: bool,
    /// Keep a server from starting on the data directory or its log.
    _locks: Vec<Box<dyn Lock>>,
}

pub(super) struct Segment {
    name: String,
    pub(super) path: PathBuf,
    pub(super) file: Arc<dyn File>,
}

impl Source {
    pub(super) fn open(vfs: &dyn Vfs, dir: &Path, wal_dir: Option<&Path>) -> Result<Self, String> {
        let names = vfs.list(dir).map_err(|error| failed(dir, &error))?;
        let source = if names.iter().any(|name| name == "member") {
            Self::member(vfs, dir, &dir.join("member"), wal_dir)?
        } else if is_member_directory(vfs, dir) {
            Self::member(vfs, dir, dir, wal_dir)?
        } else {
            Self::quarantine(vfs, dir, &names, wal_dir)?
        };
        if source.checkpoints.is_empty() && source.segments.is_empty() && source.wal.is_err() {
            let nested = names.iter().rfind(|name| name.starts_with(|first: char| first.is_ascii_digit()));
            let hint = nested.map_or_else(
                || "name a Cetera data directory, or a directory in its member/wrong-state".to_owned(),
                |name| format!("name one of its subdirectories, such as {}", dir.join(name).display()),
            );
            return Err(format!(
                "{}: found no checkpoint, revision log or usable write-ahead log; {hint}",
                dir.display()
            ));
        }
        Ok(source)
    }

    fn member(vfs: &dyn Vfs, dir: &Path, member: &Path, wal_dir: Option<&Path>) -> Result<Self, String> {
        let wal_dir = wal_dir.map_or_else(|| member.join("wal"), Path::to_owned);
        let mut locks = Vec::new();
        // A copy of a data directory may link to the log of the running original.
        for locked in [member, &wal_dir] {
            match vfs.lock_shared(&locked.join(LOCK_FILE)) {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                    let used = if locked == member { dir } else { locked };
                    return Err(format!("{}; stop it first", DataDirError::Locked(used.to_owned())));
                }
                // A copy may lack the file.
                lock => locks.extend(lock.ok()),
            }
        }
        if let Err(error @ DataDirError::NewerFormat { .. }) = datadir::check_format(vfs, dir, member) {
            return Err(error.to_string());
        }
        let checkpoint_dir = member.join("checkpoint");
        let (checkpoints, log) = open_checkpoints(vfs, &checkpoint_dir)?;
        let log = log.unwrap_or(0);
        let history = history::file::peek(vfs, member).map_err(|error| failed(member, &error))?.unwrap_or_default();
        Ok(Self {
            segments: open_segments(vfs, &member.join(datadir::log_name(log)), "")?,
            wal: Log::read(vfs, &wal_dir)
                .and_then(|wal| ownership::check_member(vfs, dir, member, &wal_dir).map(|()| wal))
                .map_err(|error| format!("{error} (if the log was moved, pass --wal-dir to `snapshot salvage`)")),
            checkpoint_dir,
            checkpoints,
            applied: None,
            is_fenced: evidence::marked(vfs, member).map_err(|error| failed(member, &error))?.contains(&log),
            losses: lost_log::recorded(vfs, member).map_err(|error| failed(member, &error))?,
            is_from_etcd: history.is_from_etcd(),
            began_empty: log == 0 && history.origin == EMPTY_ORIGIN,
            lacks_restored_checkpoint: ownership::lacks_restored_checkpoint(vfs, member, history)?,
            _locks: locks,
        })
    }

    fn quarantine(vfs: &dyn Vfs, dir: &Path, names: &[String], wal_dir: Option<&Path>) -> Result<Self, String> {
        if wal_dir.is_some() {
            return Err(format!("{} is not a data directory, so --wal-dir does not apply", dir.display()));
        }
        let (checkpoints, log) = open_checkpoints(vfs, dir)?;
        let path = dir.join(APPLIED_FILE);
        let applied = read_file(vfs, &path).map_err(|error| failed(&path, &error))?.unwrap_or_default();
        // Without its checkpoint, a revision log is known only by the names of its segments.
        let first = names.iter().find_map(|name| Some(name.split_once("-segment-")?.0.to_owned()));
        let log_name = log.map(datadir::log_name).or(first).unwrap_or_default();
        Ok(Self {
            checkpoint_dir: dir.to_owned(),
            checkpoints,
            segments: open_segments(vfs, dir, &format!("{log_name}-"))?,
            wal: Log::read(vfs, dir),
            applied: String::from_utf8_lossy(&applied).trim().parse().ok(),
            is_fenced: false,
            losses: lost_log::recorded(vfs, dir).map_err(|error| failed(dir, &error))?,
            is_from_etcd: history::file::is_from_etcd(vfs, dir).map_err(|error| failed(dir, &error))?,
            began_empty: false,
            lacks_restored_checkpoint: false,
            _locks: Vec::new(),
        })
    }

    /// Returns a new writable overlay of the checkpoints and segments.
    pub(super) fn overlay(&self) -> Result<Arc<dyn Vfs>, String> {
        let overlay = OverlayVfs::default();
        let checkpoints = self.checkpoints.iter().map(|(name, file)| (name, file));
        for (name, file) in checkpoints.chain(self.segments.iter().map(|segment| (&segment.name, &segment.file))) {
            overlay.insert(name, file.clone()).map_err(|error| failed(Path::new(name), &error))?;
        }
        Ok(Arc::new(overlay))
    }
}

/// Returns whether `dir` is the `member` directory of a Cetera data directory, under any name.
pub fn is_member_directory(vfs: &dyn Vfs, dir: &Path) -> bool {
    let names = vfs.list(dir).unwrap_or_default();
    let has = |wanted: &str| names.iter().any(|name| name == wanted);
    has("format") || has("wal-id") || (has("log") && has("checkpoint"))
}

/// Opens the checkpoints of the newest revision log, and returns them with that log's number.
fn open_checkpoints(vfs: &dyn Vfs, dir: &Path) -> Result<(Vec<NamedFile>, Option<u32>), String> {
    if list_if_present(vfs, dir).map_err(|error| failed(dir, &error))?.is_empty() {
        return Ok((Vec::new(), None));
    }
    let log = checkpoint::named_logs(vfs, dir).map_err(|error| error.to_string())?.into_iter().max();
    let older = |log| checkpoint::older(vfs, dir, 0, log).map_err(|error| error.to_string());
    let replaced = older(log.unwrap_or(0))?;
    let names = older(u32::MAX)?.into_iter().filter(|name| !replaced.contains(name));
    let files = names.map(|name| open(vfs, &dir.join(&name)).map(|file| (name, file)));
    Ok((files.collect::<Result<_, _>>()?, log))
}

fn open_segments(vfs: &dyn Vfs, dir: &Path, prefix: &str) -> Result<Vec<Segment>, String> {
    let mut segments = Vec::new();
    for stored in list_if_present(vfs, dir).map_err(|error| failed(dir, &error))? {
        if let Some(name) = stored.strip_prefix(prefix).filter(|name| is_segment_name(name)) {
            let path = dir.join(&stored);
            segments.push(Segment { name: name.to_owned(), file: open(vfs, &path)?, path });
        }
    }
    Ok(segments)
}

fn open(vfs: &dyn Vfs, path: &Path) -> Result<Arc<dyn File>, String> {
    vfs.open_read_only(path).map_err(|error| failed(path, &error))
}

pub(super) fn failed(path: &Path, error: &io::Error) -> String {
    format!("{}: {error}", path.display())
}
