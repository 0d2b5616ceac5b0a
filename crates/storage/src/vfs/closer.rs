//! Closes files on a background thread. The last close of an unlinked file waits for the file system to free its
//! blocks, and any reader can be the last one.

use std::fs::File;
use std::os::unix::fs::MetadataExt as _;
use std::sync::{OnceLock, mpsc};
use std::time::Instant;
use std::{io, thread};

use memmap2::MmapRaw;

use super::background::{Activity, DISK};
use super::writeback::is_on_local_disk;

/// Size from which a file is closed in the background.
pub(super) const LARGE_FILE_BYTES: u64 = 1 << 20;
/// Maximum number of files that wait to be closed. It covers the release of the longest write-ahead log.
const FILES_MAX: usize = 4_096;
/// Freeing this many bytes occupies a disk that discards them for about as long as writing one.
const FREED_PER_WRITTEN: u64 = 4;

type Closing = (File, Vec<MmapRaw>);

/// Calls `unlink`, and frees the file's blocks at the pace of background I/O. `open` must open that file for writing.
pub fn unlink_paced<T>(open: impl FnOnce() -> io::Result<File>, unlink: impl FnOnce() -> T) -> T {
    // A file server would keep an open file under another name, which blocks the removal of its directory.
    let file = DISK.is_pacing().then(open).and_then(Result::ok).filter(is_on_local_disk);
    let result = unlink();
    if let Some(file) = file.filter(|file| file.metadata().is_ok_and(|it| it.len() >= LARGE_FILE_BYTES)) {
        close_later(file, Vec::new());
    }
    result
}

pub(super) fn close_later(file: File, maps: Vec<MmapRaw>) {
    static CLOSER: OnceLock<mpsc::SyncSender<Closing>> = OnceLock::new();
    let closer = CLOSER.get_or_init(|| {
        let (closer, files) = mpsc::sync_channel(FILES_MAX);
        let _ = thread::Builder::new().name("cetera-close".into()).spawn(move || files.into_iter().for_each(close));
        closer
    });
    // If the queue is full or the thread did not start, the file is closed here.
    let _ = closer.try_send((file, maps));
}

fn close((file, maps): Closing) {
    drop(maps);
    let Some(metadata) = file.metadata().ok().filter(|metadata| metadata.nlink() == 0) else { return };
    let removal = DISK.begin(Activity::FileRemoval);
    if DISK.is_pacing() && is_on_local_disk(&file) {
        shrink(&file, metadata.len());
    }
    let began = Instant::now();
    drop((file, removal));
    // A file that could not be shrunk is one large piece.
    if DISK.is_pacing() {
        thread::sleep(began.elapsed());
        DISK.yield_to_log();
    }
}

/// Frees an unlinked file in pieces, unless someone still reads it. After a failure, closing it frees the rest.
fn shrink(file: &File, len: u64) {
    if is_sole_handle(file) {
        let _ = DISK.pace(0..len / FREED_PER_WRITTEN, |piece| file.set_len(len - piece.end * FREED_PER_WRITTEN));
    }
}

/// The kernel grants a write lease only if no process has another handle or map of the file.
#[cfg(target_os = "linux")]
fn is_sole_handle(file: &File) -> bool {
    use std::os::fd::AsRawFd as _;

    const F_SETSIG: libc::c_int = 10;
    // An open during the lease sends a signal, and the default one would end the process.
    let calls = [(F_SETSIG, libc::SIGURG), (libc::F_SETLEASE, libc::F_WRLCK), (libc::F_SETLEASE, libc::F_UNLCK)];
    // SAFETY: these commands take only an open file descriptor and an integer.
    calls.into_iter().all(|(command, argument)| unsafe { libc::fcntl(file.as_raw_fd(), command, argument) } == 0)
}

#[cfg(not(target_os = "linux"))]
fn is_sole_handle(_: &File) -> bool {
    false
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_is_not_shrunk_while_it_has_a_name_or_another_reader() {
        let named = tempfile::NamedTempFile::new().unwrap();
        named.as_file().set_len(4 << 20).unwrap();
        let (file, path) = named.into_parts();
        close((file, Vec::new()));
        let (file, reader) = (File::options().write(true).open(&path).unwrap(), File::open(&path).unwrap());
        drop(path);
        shrink(&file, 4 << 20);
        assert_eq!(reader.metadata().unwrap().len(), 4 << 20);
    }

    #[test]
    #[cfg(target_os = "linux")]
    fn the_last_handle_shrinks_the_file() {
        let file = tempfile::NamedTempFile::new().unwrap().into_file();
        file.set_len(4 << 20).unwrap();
        shrink(&file, 4 << 20);
        assert_eq!(file.metadata().unwrap().len(), 0);
    }

    #[test]
    #[cfg(target_os = "linux")]
    fn a_closed_file_is_shrunk_after_its_removal_from_a_local_disk() {
        use std::os::unix::fs::OpenOptionsExt as _;
        use std::time::Duration;

        use crate::vfs::Vfs as _;

        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("file");
        File::create(&path).unwrap().set_len(4 << 20).unwrap();
        // Such a handle shows the length, but does not count as a reader.
        let observer = File::options().read(true).custom_flags(libc::O_PATH).open(&path).unwrap();
        let expected = if is_on_local_disk(&observer) { 0 } else { 4 << 20 };
        let deadline = Instant::now() + Duration::from_secs(60);

        DISK.logged(deadline, 100, false);
        crate::datadir::pin(dir.path()).unwrap().remove(&path).unwrap();
        while observer.metadata().unwrap().len() != expected {
            assert!(Instant::now() < deadline, "the file was not shrunk");
            thread::sleep(Duration::from_millis(5));
        }
        DISK.logged(deadline, 100, true);
        assert!(!path.exists());
    }
}
