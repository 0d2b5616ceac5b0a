//! Injects disk and clock faults, by filling a small file system or through the server's fault hooks.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::os::fd::AsRawFd as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use cetera_testbed::shell;

use crate::sandbox::SmallDisk;

/// The environment variable that names a server's fault file (`cetera_server::faults`).
const VARIABLE: &str = "CETERA_TEST_FAULTS";

/// The fault hooks of one member. Only a test build of Cetera supports them.
#[derive(Debug)]
pub struct Hooks {
    path: PathBuf,
    values: RefCell<BTreeMap<&'static str, i64>>,
}

impl Hooks {
    /// Creates hooks that use the fault file at `path`.
    pub fn new(path: &Path) -> Hooks {
        Hooks { path: path.to_owned(), values: RefCell::default() }
    }

    /// Returns the environment variable that enables the hooks.
    pub fn variable(&self) -> (String, String) {
        (VARIABLE.to_owned(), self.path.to_string_lossy().into_owned())
    }

    /// Returns whether the server supports the hooks. It must have been started once.
    pub fn are_supported(&self) -> bool {
        let mut on = self.path.clone().into_os_string();
        on.push(".on");
        Path::new(&on).exists()
    }

    /// Returns a fault's value, or 0 if it is not set.
    pub fn get(&self, name: &'static str) -> i64 {
        self.values.borrow().get(name).copied().unwrap_or(0)
    }

    /// Updates the given faults and rewrites the fault file.
    pub fn set(&self, faults: &[(&'static str, i64)]) -> Result<(), String> {
        let mut values = self.values.borrow_mut();
        values.extend(faults.iter().copied());
        let text: String = values.iter().map(|(name, value)| format!("{name} {value}\n")).collect();
        let new = self.path.with_extension("new");
        // The rename keeps the server from reading a partial file.
        let written = std::fs::write(&new, text).and_then(|()| std::fs::rename(&new, &self.path));
        written.map_err(|error| format!("{}: {error}", self.path.display()))
    }

    /// Clears all disk faults, but not clock faults.
    pub fn heal(&self) -> Result<(), String> {
        self.set(&[
            ("sync_delay_us", 0),
            ("write_delay_us", 0),
            ("sync_error", 0),
            ("write_error", 0),
            ("space_error", 0),
        ])
    }
}

/// A member's small disk, which a ballast file can fill.
#[derive(Debug)]
pub struct Disk {
    /// The mount point.
    pub dir: PathBuf,
    _mounted: SmallDisk,
}

impl Disk {
    /// Mounts a disk of `bytes` at `dir`.
    pub fn mount(dir: &Path, bytes: u64) -> Result<Disk, String> {
        Ok(Disk { dir: dir.to_owned(), _mounted: SmallDisk::mount(dir, bytes)? })
    }

    /// Mounts a disk of `bytes` with this file system at `dir`.
    pub fn format(dir: &Path, bytes: u64, file_system: &str) -> Result<Disk, String> {
        Ok(Disk { dir: dir.to_owned(), _mounted: SmallDisk::format(dir, bytes, file_system)? })
    }

    fn ballast(&self) -> PathBuf {
        self.dir.join("ballast")
    }

    /// Returns whether the ballast file exists.
    pub fn is_filled(&self) -> bool {
        self.ballast().exists()
    }

    /// Changes the size of a tmpfs.
    pub fn resize(&self, bytes: u64) -> Result<(), String> {
        let options = format!("remount,size={bytes}");
        shell::run(Command::new("mount").args(["--options-mode=ignore", "-o", &options]).arg(&self.dir)).map(drop)
    }

    /// Returns the total and the free bytes.
    pub fn space(&self) -> Result<(u64, u64), String> {
        File::open(&self.dir).and_then(|dir| space(&dir)).map_err(|error| format!("{}: {error}", self.dir.display()))
    }

    /// Allocates all free space except `leave` bytes.
    pub fn fill(&self, leave: u64) -> Result<(), String> {
        self.take_free(leave).map_err(|error| format!("filling {}: {error}", self.dir.display()))
    }

    fn take_free(&self, leave: u64) -> io::Result<()> {
        let ballast = File::options().create(true).append(true).open(self.ballast())?;
        let take = space(&ballast)?.1.saturating_sub(leave);
        if take == 0 {
            return Ok(());
        }
        let len = ballast.metadata()?.len();
        // SAFETY: the descriptor is open. The call fails if the server has taken the space, but then the disk is full
        // anyway.
        unsafe { libc::fallocate(ballast.as_raw_fd(), 0, len as libc::off_t, take as libc::off_t) };
        Ok(())
    }

    /// Removes the ballast file.
    pub fn free(&self) -> Result<(), String> {
        match std::fs::remove_file(self.ballast()) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => {
                Err(format!("freeing {}: {error}", self.dir.display()))
            }
            _ => Ok(()),
        }
    }
}

fn space(file: &File) -> io::Result<(u64, u64)> {
    let mut stat = std::mem::MaybeUninit::<libc::statvfs>::uninit();
    // SAFETY: the pointer is valid for a `statvfs`, which is read only if the call succeeds.
    let stat = unsafe {
        match libc::fstatvfs(file.as_raw_fd(), stat.as_mut_ptr()) {
            0 => stat.assume_init(),
            _ => return Err(io::Error::last_os_error()),
        }
    };
    Ok((stat.f_blocks * stat.f_frsize, stat.f_bavail * stat.f_frsize))
}

/// Copies a directory recursively, to preserve the contents of a small disk.
pub fn copy_dir(from: &Path, to: &Path) -> io::Result<()> {
    std::fs::create_dir_all(to)?;
    for entry in std::fs::read_dir(from)? {
        let entry = entry?;
        let to = to.join(entry.file_name());
        match entry.file_type()? {
            kind if kind.is_dir() => copy_dir(&entry.path(), &to)?,
            kind if kind.is_file() => drop(std::fs::copy(entry.path(), to)?),
            _ => {}
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn healing_clears_disk_faults_and_keeps_clock_faults() {
        let dir = std::env::temp_dir().join(format!("chaos-hooks-{}", std::process::id()));
        std::fs::create_dir_all(&dir).unwrap();
        let hooks = Hooks::new(&dir.join("faults"));
        hooks.set(&[("sync_error", 5), ("wall_offset_ms", -7)]).unwrap();
        hooks.heal().unwrap();
        let text = std::fs::read_to_string(dir.join("faults")).unwrap();
        assert!(text.lines().any(|line| line == "sync_error 0"), "{text}");
        assert!(text.lines().any(|line| line == "wall_offset_ms -7"), "{text}");
        assert!(!hooks.are_supported());
        std::fs::remove_dir_all(&dir).unwrap();
    }
}
