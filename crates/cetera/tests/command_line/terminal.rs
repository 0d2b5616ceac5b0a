//! Types into a program on a pseudo-terminal.

use std::fs::File;
use std::io::{Read as _, Write as _};
use std::os::unix::process::CommandExt as _;
use std::process::Command;
use std::sync::mpsc::{Receiver, channel};

use cetera_testbed::process::Guarded;
use cetera_testbed::wait::{TIMEOUT, until};
use rustix::process::{ioctl_tiocsctty, setsid};
use rustix::termios::{LocalModes, tcgetattr};

pub(crate) struct Terminal {
    pub(crate) child: Guarded,
    master: File,
    output: Receiver<u8>,
}

impl Terminal {
    pub(crate) fn spawn(mut command: Command) -> Terminal {
        let (master, slave) = cetera_testbed::terminal::open().expect("a pseudo-terminal");
        let duplicate = |file: &File| file.try_clone().expect("a free descriptor");
        command.stdin(duplicate(&slave)).stdout(duplicate(&slave)).stderr(duplicate(&slave));
        // SAFETY: the closure only makes two system calls, both async-signal-safe.
        unsafe { command.pre_exec(move || Ok(setsid().and_then(|_| ioctl_tiocsctty(&slave))?)) };
        let ((sender, output), screen) = (channel(), std::io::BufReader::new(duplicate(&master)));
        std::thread::spawn(move || screen.bytes().map_while(Result::ok).try_for_each(|byte| sender.send(byte)));
        Terminal { child: Guarded(command.spawn().expect("the program runs")), master, output }
    }

    /// Types `keys`, and waits until the program has printed each of the `expected` texts in turn.
    #[track_caller]
    pub(crate) fn press(&mut self, keys: &str, expected: &[&str]) {
        self.master.write_all(keys.as_bytes()).expect("the terminal is open");
        for text in expected {
            let mut seen = Vec::new();
            while !seen.ends_with(text.as_bytes()) {
                let Ok(byte) = self.output.recv_timeout(TIMEOUT) else {
                    panic!("no {text:?} after {keys:?} in {:?}", String::from_utf8_lossy(&seen));
                };
                seen.push(byte);
            }
        }
    }

    /// Waits for a successful exit that leaves the terminal usable.
    pub(crate) fn await_clean_exit(mut self) {
        until("the program exits", || self.child.try_wait().expect("a child").is_some());
        assert!(self.child.wait().expect("a child").success());
        let modes = tcgetattr(&self.master).expect("a terminal").local_modes;
        assert!(modes.contains(LocalModes::ECHO | LocalModes::ICANON | LocalModes::ISIG));
    }
}
