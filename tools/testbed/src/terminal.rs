//! Opens pseudo-terminals, for testing programs whose output depends on whether it goes to a terminal.

use std::ffi::{CStr, OsStr};
use std::fs::{File, OpenOptions};
use std::io;
use std::os::fd::AsRawFd as _;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::OpenOptionsExt as _;

// macOS has this function too, but the `libc` crate does not declare it there.
unsafe extern "C" {
    fn ptsname_r(fd: libc::c_int, name: *mut libc::c_char, len: libc::size_t) -> libc::c_int;
}

/// Opens a pseudo-terminal. Returns the side that the test reads, and the terminal to give to the program.
pub fn open() -> io::Result<(File, File)> {
    let open = |path: &OsStr| OpenOptions::new().read(true).write(true).custom_flags(libc::O_NOCTTY).open(path);
    let master = open("/dev/ptmx".as_ref())?;
    let mut name = [0u8; 64];
    // SAFETY: the descriptor is open, and `ptsname_r` writes at most `name.len()` bytes.
    let failed = unsafe {
        libc::grantpt(master.as_raw_fd()) != 0
            || libc::unlockpt(master.as_raw_fd()) != 0
            || ptsname_r(master.as_raw_fd(), name.as_mut_ptr().cast(), name.len()) != 0
    };
    if failed {
        return Err(io::Error::last_os_error());
    }
    let name = CStr::from_bytes_until_nul(&name).map_err(io::Error::other)?;
    Ok((master, open(OsStr::from_bytes(name.to_bytes()))?))
}
