//! Locks the data directory, checks its format and defines its layout.
//!
//! ```text
//! <data-dir>/member/lock         held by the process that uses the directory
//! <data-dir>/member/format       `cetera <format>`, written and synced when the directory is created
//! <data-dir>/member/wal          write-ahead log
//! <data-dir>/member/log          revision log
//! <data-dir>/member/log.<number> revision log of a state installed from another member's snapshot
//! <data-dir>/member/checkpoint   checkpoints
//! <data-dir>/member/snap         holds only a note, for scripts that expect etcd's layout
//! ```
//!
//! Other files may share the data directory, and are never touched.

mod occupied;

use std::fmt;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

pub use self::occupied::{find_data, find_neighbor, is_wal_file, pin};
use crate::vfs::{Lock, Vfs, list_if_present, read_file, replace_file};
use crate::wal::SEGMENT_MAGIC;

/// The format of a new directory.
pub const FORMAT: u32 = 1;
/// The format of a directory that may hold compressed data, and the newest that this release reads.
pub(crate) const COMPRESSED_FORMAT: u32 = 2;
/// Name of the file in `member` that records the format.
pub const FORMAT_FILE: &str = "format";
/// Name of the lock file, in `member` and in the directory of the write-ahead log.
pub const LOCK_FILE: &str = "lock";
pub const WAL: &str = "wal";
const LOG: &str = "log";
const CHECKPOINT: &str = "checkpoint";
const SNAP: &str = "snap";
const NOTE_FILE: &str = "README";
const NOTE: &str = "\
This is a Cetera data directory. Unlike etcd, Cetera has no member/snap/db, and a copy of member/snap holds no data.

To restore from this member, stop it and pass its data directory to `etcdutl snapshot restore`.
To save a stopped member as one file, run `etcdutl snapshot salvage <data-dir> <file>`.
To save a running member, run `etcdctl snapshot save <file>`.
";
/// Name of the directory in which a restore builds a member: in `member` if that exists, or else next to it.
pub const RESTORE_DIR: &str = ".cetera-restore";
/// Name of the file that is in `member` while an etcd data directory is being converted.
pub const CONVERSION_FILE: &str = "converting";

#[derive(Debug)]
pub enum DataDirError {
    /// Another process is using the directory.
    Locked(PathBuf),
    /// A newer release wrote the directory.
    NewerFormat {
        dir: PathBuf,
        format: u32,
    },
    /// A restore is running or was interrupted. The path is its temporary directory.
    UnfinishedRestore(PathBuf),
    /// The directory holds data that Cetera cannot open: etcd's, or part of a member.
    NotOurs {
        dir: PathBuf,
        /// The unexpected file or content.
        found: String,
    },
    Io {
        path: PathBuf,
        error: io::Error,
    },
}

impl fmt::Display for DataDirError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Locked(dir) => write!(f, "{}: another process is using this data directory", dir.display()),
            Self::NewerFormat { dir, format } => write!(
                f,
                "{}: data format {format} is newer than the supported format {COMPRESSED_FORMAT}; use the version that \
                 wrote it",
                dir.display()
            ),
            Self::UnfinishedRestore(path) => write!(
                f,
                "{}: a restore into this data directory has not finished; nothing was changed. Wait for it, or run it \
                 again",
                path.display()
            ),
            Self::NotOurs { dir, found } => {
                write!(f, "{}: not a Cetera data directory (found {found}); nothing was changed", dir.display())?;
                if found.ends_with("member/snap") {
                    f.write_str(". To use an etcd snapshot, pass it to `cetera util snapshot restore`")?;
                } else if !found.starts_with("member/") {
                    f.write_str(". Set --data-dir to the directory that contains `member`, or move these files away")?;
                }
                Ok(())
            }
            Self::Io { path, error } => write!(f, "{}: {error}", path.display()),
        }
    }
}

impl std::error::Error for DataDirError {}

fn io_error(path: &Path) -> impl FnOnce(io::Error) -> DataDirError + '_ {
    move |error| DataDirError::Io { path: path.to_owned(), error }
}

/// A data directory that stays locked until this value is dropped.
pub struct DataDir {
    member: PathBuf,
    _lock: Box<dyn Lock>,
    /// The lock of the write-ahead log, and the pins of both directories.
    held: Vec<Box<dyn Lock>>,
}

impl fmt::Debug for DataDir {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "DataDir({})", self.member.display())
    }
}

impl DataDir {
    /// Opens and locks the directory, initializing it if it is missing or holds no data.
    ///
    /// # Errors
    /// See [`DataDirError`]. A rejected directory is left unchanged.
    pub fn open(vfs: Arc<dyn Vfs>, dir: &Path) -> Result<Self, DataDirError> {
        let member = dir.join("member");
        reject_foreign(vfs.as_ref(), dir, &member)?;
        vfs.create_dir_all(&member).map_err(io_error(&member))?;
        let lock = vfs.lock(&member.join(LOCK_FILE)).map_err(|error| match error.kind() {
            io::ErrorKind::WouldBlock => DataDirError::Locked(dir.to_owned()),
            _ => io_error(&member)(error),
        })?;
        if !check_format(vfs.as_ref(), dir, &member)? {
            write_format(vfs.as_ref(), &member)?;
        }
        for name in [WAL, LOG, CHECKPOINT] {
            let path = member.join(name);
            vfs.create_dir_all(&path).map_err(io_error(&path))?;
        }
        for path in [&*member, dir] {
            vfs.sync_dir(path).map_err(io_error(path))?;
        }
        sync_ancestors(vfs.as_ref(), dir)?;
        Ok(Self { member, _lock: lock, held: Vec::new() })
    }

    /// Also locks the directory of the write-ahead log, which several data directories may link to. Pins it
    /// and `member`, because either may be a mount point.
    ///
    /// # Errors
    /// `WouldBlock` if another process holds that lock.
    pub fn lock_wal(&mut self, vfs: &dyn Vfs) -> io::Result<()> {
        for dir in [self.member.clone(), self.wal_dir()] {
            self.held.extend(vfs.pin(&dir)?);
        }
        self.held.push(vfs.lock(&self.wal_dir().join(LOCK_FILE))?);
        Ok(())
    }

    pub fn wal_dir(&self) -> PathBuf {
        self.member.join(WAL)
    }

    /// Returns the directory of revision log `number`. The current checkpoint says which one is in use; a new member
    /// uses 0.
    pub fn log_dir(&self, number: u32) -> PathBuf {
        self.member.join(log_name(number))
    }

    pub fn logs(&self, vfs: &dyn Vfs) -> Result<Vec<u32>, DataDirError> {
        logs(vfs, &self.member)
    }

    /// Returns the `member` directory, which contains all the others.
    pub fn member_dir(&self) -> &Path {
        &self.member
    }

    pub fn checkpoint_dir(&self) -> PathBuf {
        self.member.join(CHECKPOINT)
    }
}

pub fn log_name(number: u32) -> String {
    if number == 0 { LOG.to_owned() } else { format!("{LOG}.{number:08x}") }
}

/// Returns the numbers of the revision logs in `member` in ascending order.
pub fn logs(vfs: &dyn Vfs, member: &Path) -> Result<Vec<u32>, DataDirError> {
    let names = vfs.list(member).map_err(io_error(member))?;
    let mut numbers: Vec<u32> = names.iter().filter_map(|name| log_number(name)).collect();
    numbers.sort_unstable();
    Ok(numbers)
}

/// Removes each revision log in `member` for which `should_remove` returns true, with all files in its directory. The
/// directory of log 0 is emptied but kept.
pub fn remove_logs(vfs: &dyn Vfs, member: &Path, should_remove: impl Fn(u32) -> bool) -> Result<(), DataDirError> {
    for number in logs(vfs, member)?.into_iter().filter(|number| should_remove(*number)) {
        let dir = member.join(log_name(number));
        for name in vfs.list(&dir).map_err(io_error(&dir))? {
            let path = dir.join(name);
            vfs.remove(&path).map_err(io_error(&path))?;
        }
        if number != 0 {
            vfs.remove_dir(&dir).map_err(io_error(&dir))?;
        }
    }
    Ok(())
}

fn log_number(name: &str) -> Option<u32> {
    if name == LOG {
        return Some(0);
    }
    let number = u32::from_str_radix(name.strip_prefix(LOG)?.strip_prefix('.')?, 16).ok()?;
    (log_name(number) == name).then_some(number)
}

/// Syncs the ancestors of `dir`, so that its name and the names of any parents created with it are durable.
///
/// This runs at every startup, because the run that created them may have been interrupted. It skips ancestors that are
/// inaccessible or read-only, which Cetera cannot have created, and those on file systems that cannot sync directories;
/// for the data directory's own file system, syncing the data directory already reports that.
///
/// # Errors
/// A sync failed for another reason.
pub fn sync_ancestors(vfs: &dyn Vfs, dir: &Path) -> Result<(), DataDirError> {
    let foreign = [
        io::ErrorKind::PermissionDenied,
        io::ErrorKind::ReadOnlyFilesystem,
        io::ErrorKind::InvalidInput,
        io::ErrorKind::Unsupported,
    ];
    for ancestor in dir.ancestors().skip(1) {
        // The last ancestor of a relative path is empty: the current directory.
        let path = if ancestor.as_os_str().is_empty() { Path::new(".") } else { ancestor };
        match vfs.sync_dir(path) {
            Ok(()) => {}
            Err(error) if foreign.contains(&error.kind()) => {}
            Err(error) => return Err(io_error(path)(error)),
        }
    }
    Ok(())
}

/// Creates `member/snap` with a note that explains why it has no database. Platforms such as OpenShift test for that
/// directory to decide whether a member has data.
///
/// There is deliberately no placeholder for `snap/db`: a script that copies it as a backup must fail at the copy,
/// before it deletes the data directory.
pub fn create_snap_dir(vfs: &dyn Vfs, member: &Path) -> io::Result<()> {
    let dir = member.join(SNAP);
    if list_if_present(vfs, &dir)?.iter().any(|name| name == NOTE_FILE) {
        return Ok(());
    }
    vfs.create_dir_all(&dir)?;
    vfs.sync_dir(member)?;
    replace_file(vfs, &dir, NOTE_FILE, NOTE.as_bytes())
}

/// Returns the temporary directory of a restore into `dir` that is running, or was interrupted before the member was
/// complete.
pub fn unfinished_restore(vfs: &dyn Vfs, dir: &Path) -> Option<PathBuf> {
    match reject_foreign(vfs, dir, &dir.join("member")) {
        Err(DataDirError::UnfinishedRestore(path)) => Some(path),
        _ => None,
    }
}

/// Rejects a directory that holds data but has neither a format file nor a Cetera write-ahead log.
fn reject_foreign(vfs: &dyn Vfs, dir: &Path, member: &Path) -> Result<(), DataDirError> {
    let has = |parent: &Path, wanted: &str| {
        list_if_present(vfs, parent).map(|names| names.iter().any(|name| name == wanted)).map_err(io_error(parent))
    };
    // A restore fills an existing `member` in several steps, so a format file does not prove that it finished.
    if has(member, RESTORE_DIR)? {
        return Err(DataDirError::UnfinishedRestore(member.join(RESTORE_DIR)));
    }
    if has(member, FORMAT_FILE)? || holds_our_log(vfs, member) {
        return Ok(());
    }
    if has(dir, RESTORE_DIR)? {
        return Err(DataDirError::UnfinishedRestore(dir.join(RESTORE_DIR)));
    }
    find_data(vfs, dir)?.map_or(Ok(()), |found| Err(DataDirError::NotOurs { dir: dir.to_owned(), found }))
}

/// Returns whether `member` has a valid format file. Errors name the data directory `dir`.
///
/// # Errors
/// The format is newer than [`COMPRESSED_FORMAT`], or the file belongs to another program.
pub fn check_format(vfs: &dyn Vfs, dir: &Path, member: &Path) -> Result<bool, DataDirError> {
    let path = member.join(FORMAT_FILE);
    let file = match vfs.open_read_only(&path) {
        Ok(file) => file,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(false),
        Err(error) => return Err(io_error(&path)(error)),
    };
    let mut buffer = [0; 64];
    let count = file.read_at(&mut buffer, 0).map_err(io_error(&path))?;
    let text = String::from_utf8_lossy(&buffer[..count]).trim().to_owned();
    match text.strip_prefix("cetera ").and_then(|number| number.parse::<u32>().ok()) {
        Some(format) if format > COMPRESSED_FORMAT => Err(DataDirError::NewerFormat { dir: dir.to_owned(), format }),
        Some(_) => Ok(true),
        // The format file is corrupt, but the log shows that the directory is Cetera's.
        None if holds_our_log(vfs, member) => Ok(false),
        None => Err(DataDirError::NotOurs { dir: dir.to_owned(), found: format!("member/{FORMAT_FILE}: {text:?}") }),
    }
}

/// Returns whether `member` contains a Cetera write-ahead log segment. Segments record their own format.
fn holds_our_log(vfs: &dyn Vfs, member: &Path) -> bool {
    let dir = member.join(WAL);
    let is_ours = |name: &String| {
        let mut magic = [0; SEGMENT_MAGIC.len()];
        let read = vfs.open_read_only(&dir.join(name)).and_then(|file| file.read_at(&mut magic, 0));
        read.is_ok_and(|count| count == magic.len()) && magic == *SEGMENT_MAGIC
    };
    vfs.list(&dir).is_ok_and(|names| names.iter().filter(|name| is_wal_file(name)).any(is_ours))
}

/// Durably raises the format of `member` to [`COMPRESSED_FORMAT`], so that 0.1.3 and earlier refuse the directory.
///
/// This changes one byte in place, so concurrent calls are safe. A later call only syncs, and needs no free space.
pub fn allow_compression(vfs: &dyn Vfs, member: &Path) -> Result<(), DataDirError> {
    let (path, text) = (member.join(FORMAT_FILE), format!("cetera {COMPRESSED_FORMAT}\n"));
    let write = || {
        let file = vfs.open(&path)?;
        if read_file(vfs, &path)?.as_deref() != Some(text.as_bytes()) {
            file.write_at(&[text.as_bytes()], 0)?;
            file.set_len(text.len() as u64)?;
        }
        file.sync_data()
    };
    write().map_err(io_error(&path))
}

/// Durably creates the format file in `member`.
pub fn write_format(vfs: &dyn Vfs, member: &Path) -> Result<(), DataDirError> {
    // This must be durable before any other file exists, or the directory would look foreign after a crash.
    replace_file(vfs, member, FORMAT_FILE, format!("cetera {FORMAT}\n").as_bytes())
        .map_err(io_error(&member.join(FORMAT_FILE)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::vfs::memory::MemoryVfs;

    fn open(vfs: &MemoryVfs) -> Result<DataDir, DataDirError> {
        DataDir::open(Arc::new(vfs.clone()), Path::new("/data"))
    }

    #[test]
    fn one_process_at_a_time() {
        let vfs = MemoryVfs::new();
        let first = open(&vfs).unwrap();
        let error = open(&vfs).unwrap_err();
        assert_eq!(error.to_string(), "/data: another process is using this data directory");
        drop(first);
        open(&vfs).unwrap();
    }

    #[test]
    fn the_directory_and_its_parents_survive_a_crash() {
        let vfs = MemoryVfs::new();
        let dir = Path::new("relative/a/b");
        drop(DataDir::open(Arc::new(vfs.clone()), dir).unwrap());
        for seed in 0..20 {
            let names = vfs.crash(seed).list(&dir.join("member")).unwrap();
            assert_eq!(names, ["checkpoint", "format", "lock", "log", "wal"]);
        }
    }

    #[test]
    fn a_newer_format_is_refused_and_left_alone() {
        let vfs = MemoryVfs::new();
        drop(open(&vfs).unwrap());
        let file = vfs.open(Path::new("/data/member/format")).unwrap();
        file.write_at(&[b"cetera 3\n"], 0).unwrap();
        assert!(matches!(open(&vfs), Err(DataDirError::NewerFormat { format: 3, .. })));
    }

    #[test]
    fn a_missing_format_file_is_recreated_beside_our_log() {
        let vfs = MemoryVfs::new();
        drop(open(&vfs).unwrap());
        let path = Path::new("/data/member/format");
        let corruption = |text: Option<&[u8]>| {
            vfs.remove(path).unwrap();
            if let Some(text) = text {
                vfs.create(path).unwrap().write_at(&[text], 0).unwrap();
            }
        };
        corruption(Some(b""));
        assert!(matches!(open(&vfs), Err(DataDirError::NotOurs { .. })), "nothing says that it is ours");
        let log = vfs.create(Path::new("/data/member/wal/0000000000000001.wal")).unwrap();
        log.write_at(&[SEGMENT_MAGIC], 0).unwrap();
        for text in [Some(&b""[..]), Some(&[0; 9][..]), None] {
            corruption(text);
            drop(open(&vfs).unwrap());
            let mut found = [0; 9];
            vfs.open(path).unwrap().read_at(&mut found, 0).unwrap();
            assert_eq!(&found, b"cetera 1\n");
        }
    }

    /// Returns a disk with this file, or this directory if the name ends with a slash, in `/data`.
    fn disk_with(name: &str) -> MemoryVfs {
        let (vfs, (parent, file)) = (MemoryVfs::new(), name.rsplit_once('/').unwrap_or(("", name)));
        let parent = Path::new("/data").join(parent);
        vfs.create_dir_all(parent.components().as_path()).unwrap();
        if !file.is_empty() {
            vfs.create(&parent.join(file)).unwrap();
        }
        vfs
    }

    #[test]
    fn a_directory_that_is_not_ours_is_refused() {
        for name in [
            "member/snap/db",
            "member/snap/0000000000000002-0000000000000009.snap",
            "member/wal/0000000000000000-0000000000000000.wal",
            "member/wal/0000000000000001.wal",
            "member/wal/owner",
            "member/wal-id",
            "member/history",
            "member/log/segment-00000000",
            "member/log.00000001/segment-00000000",
            "member/checkpoint/copy-0000000000000001",
            "member/wrong-state/0001-log/",
            "proxy/",
            // The path names a member directory or a WAL directory.
            "snap/db",
            "wal/0000000000000001.wal",
            "log/segment-00000000",
            "checkpoint/checkpoint-0000000000000001",
            "0000000000000000-0000000000000000.wal",
        ] {
            let error = open(&disk_with(name)).unwrap_err();
            assert!(matches!(error, DataDirError::NotOurs { .. }), "{name}: {error}");
        }
    }

    #[test]
    fn unrelated_files_and_empty_directories_are_accepted() {
        for name in [
            "config",
            "log",
            "log/etcd.log",
            "wal/",
            "notes.wal",
            "lost+found/#12",
            "member.bak/snap/db",
            "member/.keep",
            "member/lost+found/",
            "member/snap/",
            "member/snap/README",
            "member/wal/lost+found/",
        ] {
            open(&disk_with(name)).unwrap_or_else(|error| panic!("{name}: {error}"));
        }
    }

    #[test]
    fn an_unfinished_restore_is_not_an_empty_directory() {
        for name in [".cetera-restore/", "member/.cetera-restore/"] {
            assert!(matches!(open(&disk_with(name)), Err(DataDirError::UnfinishedRestore(_))), "{name}");
        }
    }

    #[test]
    fn a_first_start_interrupted_at_any_point_can_be_repeated() {
        for ops in 0..30 {
            for seed in 0..10 {
                let vfs = MemoryVfs::new();
                vfs.crash_after(ops);
                drop(open(&vfs));
                open(&vfs.crash(seed)).unwrap_or_else(|error| panic!("after {ops} operations: {error}"));
            }
        }
    }
}
