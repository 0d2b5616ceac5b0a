//! Mounts small file systems for tests. They exist in a private mount namespace, so even a killed test leaves none.

use std::fs::{self, File, OpenOptions};
use std::io::{ErrorKind, Write as _};
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::shell::succeed;

const IS_ISOLATED: &str = "CETERA_TEST_OWN_MOUNTS";
const FILLER: &str = "filler";

/// Runs the calling test again in a new mount namespace, where it calls `test`. Needs root or user namespaces.
pub fn with_own_mounts(test: impl FnOnce()) {
    in_namespace("--mount", test);
}

/// Works like [`with_own_mounts`], with a network that has only a loopback interface. The test may use any port.
pub fn with_own_network(test: impl FnOnce()) {
    in_namespace("--net", || {
        succeed(Command::new("ip").args(["link", "set", "lo", "up"]));
        test();
    });
}

fn in_namespace(flag: &str, test: impl FnOnce()) {
    if std::env::var_os(IS_ISOLATED).is_some() {
        return test();
    }
    let mut command = Command::new("unshare");
    // SAFETY: geteuid only returns a number.
    command.args((unsafe { libc::geteuid() } != 0).then_some("--map-root-user"));
    command.arg(flag).arg(std::env::current_exe().expect("the test's path")).env(IS_ISOLATED, "1");
    command.args([
        "--include-ignored",
        "--nocapture",
        "--exact",
        std::thread::current().name().expect("a test's name"),
    ]);
    let output = command.output().expect("run unshare");
    let [stdout, stderr] = [&output.stdout, &output.stderr].map(|bytes| String::from_utf8_lossy(bytes));
    println!("{stdout}{stderr}");
    assert!(output.status.success() && stdout.contains(" 1 passed"), "the test failed in its namespace");
}

/// A mounted file system, which is unmounted when it is dropped.
#[derive(Debug)]
pub struct Volume {
    dir: tempfile::TempDir,
}

impl Volume {
    /// Mounts a new file system, inside [`with_own_mounts`]. Any kind but `tmpfs` needs root and a loop device.
    pub fn new(kind: &str, bytes: u64) -> Volume {
        assert!(std::env::var_os(IS_ISOLATED).is_some(), "wrap the test in `with_own_mounts`");
        let dir = tempfile::tempdir().expect("create a directory");
        if kind == "tmpfs" {
            succeed(Command::new("mount").args(["-t", kind, "-o", &format!("size={bytes}"), "none"]).arg(dir.path()));
        } else {
            let image = tempfile::NamedTempFile::new().expect("create an image");
            image.as_file().set_len(bytes).expect("size the image");
            succeed(Command::new(format!("mkfs.{kind}")).arg("-q").arg(image.path()));
            succeed(Command::new("mount").args(["-o", "loop"]).args([image.path(), dir.path()]));
        }
        let volume = Volume { dir };
        File::create(volume.join(FILLER)).expect("create the filler");
        volume
    }

    pub fn join(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    pub fn free_bytes(&self) -> u64 {
        measure(self.dir.path(), "avail")
    }

    /// Resizes a tmpfs so that `bytes` are free.
    pub fn resize_to_leave(&self, bytes: u64) {
        let options = format!("remount,size={}", measure(self.dir.path(), "used") + bytes);
        succeed(Command::new("mount").args(["--options-mode=ignore", "-o", &options]).arg(self.dir.path()));
    }

    /// Takes every free byte, as another program's log would.
    pub fn fill(&self) {
        let mut file = OpenOptions::new().append(true).open(self.join(FILLER)).expect("open the filler");
        for block in [vec![0; 1 << 20], vec![0; 1 << 10]] {
            let error = std::iter::repeat_with(|| file.write_all(&block)).find_map(Result::err);
            assert_eq!(error.map(|error| error.kind()), Some(ErrorKind::StorageFull));
            // A sync can return reserved blocks, and may itself fail for lack of space.
            let _ = file.sync_all();
        }
    }

    /// Returns the space that [`Volume::fill`] took.
    pub fn release(&self) {
        fs::write(self.join(FILLER), "").expect("truncate the filler");
    }
}

impl Drop for Volume {
    fn drop(&mut self) {
        let _ = Command::new("umount").arg("--lazy").arg(self.dir.path()).status();
    }
}

fn measure(dir: &Path, column: &str) -> u64 {
    let table = succeed(Command::new("df").args(["-B1", &format!("--output={column}")]).arg(dir));
    table.split_whitespace().last().and_then(|bytes| bytes.parse().ok()).expect("df prints a number")
}
