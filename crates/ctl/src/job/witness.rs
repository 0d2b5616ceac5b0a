//! Detects that a signal was sent to more than this process: to its group, its cgroup or all descendants of a parent.
//!
//! The command then has the signal already, and passing it on would kill the processes that the command has started to
//! clean up. No system call reveals who else received a signal, so an idle child process serves as a witness.

use rustix::process::Signal;
use std::os::unix::process::ExitStatusExt;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

/// A sender may signal processes one by one, and the witness must be scheduled to die.
const POLLS: u32 = 20;
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// A process that waits for input, and so also ends if this one is killed.
pub(super) struct Witness(Child);

impl Witness {
    /// Returns `None` if the system has no `cat`.
    pub(super) fn start() -> Option<Witness> {
        let mut cat = Command::new("/bin/cat");
        cat.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null()).spawn().ok().map(Witness)
    }

    pub(super) fn is_running(&mut self) -> bool {
        matches!(self.0.try_wait(), Ok(None))
    }

    /// Waits briefly for the witness to die of `signal`. It blocks, so that a caller cannot be canceled halfway.
    pub(super) fn dies_of(mut self, signal: Signal) -> bool {
        for _ in 0..POLLS {
            std::thread::sleep(POLL_INTERVAL);
            if let Ok(Some(status)) = self.0.try_wait() {
                return status.signal() == Some(signal.as_raw());
            }
        }
        false
    }
}

impl Drop for Witness {
    fn drop(&mut self) {
        // Both fail only if it has ended already.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}
