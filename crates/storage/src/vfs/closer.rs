//! Closes files on a background thread. The last close of an unlinked file waits for the file system to free its
//! blocks, and any reader can be the last one.

use std::fs::File;
use std::os::unix::fs::MetadataExt as _;
use std::sync::{OnceLock, mpsc};
use std::thread;
use std::time::Instant;

use memmap2::MmapRaw;

use super::background::{Activity, DISK};

/// Maximum number of files that wait to be closed. It covers the release of the longest write-ahead log.
const FILES_MAX: usize = 4_096;
/// With less free space than this, files are closed without pauses.
const AMPLE_BYTES: u64 = 4 << 30;

type Closing = (File, Vec<MmapRaw>);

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
    if !file.metadata().is_ok_and(|metadata| metadata.nlink() == 0) {
        return;
    }
    let has_space = rustix::fs::fstatvfs(&file).is_ok_and(|it| it.f_bavail.saturating_mul(it.f_frsize) >= AMPLE_BYTES);
    let (removal, began) = (DISK.begin(Activity::FileRemoval), Instant::now());
    drop((file, maps, removal));
    if has_space {
        // Discarding blocks can occupy the disk, so leave half of its time to the log.
        thread::sleep(began.elapsed());
        DISK.yield_to_log();
    }
}
