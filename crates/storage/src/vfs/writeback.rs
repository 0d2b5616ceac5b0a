//! Writes a file's dirty pages to the disk ahead of its sync. Only Linux can; elsewhere, the sync does all the work.

use std::ops::Range;
use std::time::Instant;
use std::{fs, io};

use super::background::DISK;

/// Writes back `bytes` at the pace of background I/O, without making them durable.
///
/// # Errors
/// The data may be lost. The kernel reports that only once per handle, so a later sync would succeed.
pub fn write_out(file: &fs::File, bytes: Range<u64>) -> io::Result<()> {
    DISK.pace(bytes, |piece| write_back(file, piece, true))
}

/// Returns whether the file is on ext4, XFS or btrfs. Small requests are cheap there, unlike on a file server, and a
/// crash never undoes an unlink while it keeps a later truncation.
pub fn is_on_local_disk(file: &fs::File) -> bool {
    const TYPES: [u32; 3] = [0xef53, 0x5846_5342, 0x9123_683e];
    cfg!(target_os = "linux") && rustix::fs::fstatfs(file).is_ok_and(|it| TYPES.contains(&(it.f_type as _)))
}

/// Starts writing back `bytes`, to spare the log a later burst. On a congested disk, even that would block.
pub(super) fn write_behind(file: &fs::File, bytes: Range<u64>) -> io::Result<()> {
    let is_due = !bytes.is_empty() && DISK.is_pacing() && !DISK.is_congested(Instant::now());
    if is_due { write_back(file, bytes, false) } else { Ok(()) }
}

#[cfg(target_os = "linux")]
fn write_back(file: &fs::File, Range { start, end }: Range<u64>, waits: bool) -> io::Result<()> {
    use std::os::fd::AsRawFd as _;

    let wait = if waits { libc::SYNC_FILE_RANGE_WAIT_BEFORE | libc::SYNC_FILE_RANGE_WAIT_AFTER } else { 0 };
    let flags = libc::SYNC_FILE_RANGE_WRITE | wait;
    // SAFETY: the call takes only an open file descriptor and integers.
    if unsafe { libc::sync_file_range(file.as_raw_fd(), start as i64, (end - start) as i64, flags) } == 0 {
        return Ok(());
    }
    let error = io::Error::last_os_error();
    match error.raw_os_error() {
        // The call is unavailable or was interrupted, so the final sync does all the work.
        None | Some(libc::ENOSYS | libc::EPERM | libc::ESPIPE | libc::EINTR) => Ok(()),
        // Any other error comes from the disk: ENODATA for a bad medium, ETIMEDOUT, ENOSPC and many more.
        Some(_) => Err(error),
    }
}

#[cfg(not(target_os = "linux"))]
fn write_back(_: &fs::File, _: Range<u64>, _: bool) -> io::Result<()> {
    Ok(())
}
