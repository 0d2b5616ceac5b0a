//! Makes the test's process behave like a program that is a difficult host for a library.
//!
//! These functions affect the whole process, so a test first calls [`is_isolated`].

use std::fs::File;
use std::io::PipeWriter;
use std::os::fd::AsRawFd as _;
use std::process::Command;
use std::{env, io, thread};

/// Runs the current test again in a process of its own. Returns `true` there, and `false` here once it has passed.
pub fn is_isolated() -> bool {
    const VARIABLE: &str = "CETERA_TEST_ISOLATED";
    if env::var_os(VARIABLE).is_some() {
        return true;
    }
    let mut command = Command::new(env::current_exe().expect("the test has a path"));
    command.args(["--exact", "--nocapture", "--include-ignored"]).env(VARIABLE, "");
    command.arg(thread::current().name().expect("the thread has the test's name"));
    let output = command.output().expect("the test can run again");
    let [stdout, stderr] = [&output.stdout, &output.stderr].map(|bytes| String::from_utf8_lossy(bytes));
    assert!(output.status.success() && stdout.contains("1 passed"), "{}\n{stdout}\n{stderr}", output.status);
    false
}

/// Lets SIGPIPE kill the process.
pub fn restore_sigpipe() {
    // SAFETY: the default action runs no handler.
    unsafe { libc::signal(libc::SIGPIPE, libc::SIG_DFL) };
}

pub fn limit_open_files(limit: libc::rlim_t) {
    // SAFETY: the call only reads its argument.
    assert_eq!(unsafe { libc::setrlimit(libc::RLIMIT_NOFILE, &libc::rlimit { rlim_cur: limit, rlim_max: limit }) }, 0);
}

/// Opens files until only `free` descriptors are left. Call [`limit_open_files`] first.
pub fn use_descriptors_except(free: usize) -> Vec<File> {
    let mut files: Vec<File> = std::iter::from_fn(|| File::open("/dev/null").ok()).collect();
    files.truncate(files.len().saturating_sub(free));
    files
}

/// A child process that has not reached `exec`, and so has a copy of every descriptor. It exits when this is dropped.
pub struct Forked {
    _pipe: PipeWriter,
}

impl Forked {
    pub fn start() -> Forked {
        let ((reader, writer), mut byte) = (io::pipe().expect("a pipe"), 0_u8);
        // SAFETY: the child makes only async-signal-safe calls, and reads into a byte that it owns.
        unsafe {
            let pid = libc::fork();
            if pid == 0 {
                libc::close(writer.as_raw_fd());
                libc::read(reader.as_raw_fd(), (&raw mut byte).cast(), 1);
                libc::_exit(0);
            }
            assert!(pid > 0, "{}", io::Error::last_os_error());
        }
        Forked { _pipe: writer }
    }
}
