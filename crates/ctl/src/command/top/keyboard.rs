//! Reads single keys from the terminal, and restores its settings whenever the process exits or is suspended.

use std::io::{self, stdin};
use std::time::Duration;

use cetera_args::exit::Exit;
use rustix::process::getpgrp;
use rustix::termios::{LocalModes, OptionalActions, SpecialCodeIndex, Termios, tcgetattr, tcgetpgrp, tcsetattr};
use tokio::signal::unix::{Signal, SignalKind, signal};

use crate::job::signals::{Signals, exit_by};

/// Polling also notices a move to the foreground, for which a running job gets no signal.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

pub(super) struct Keyboard {
    /// The terminal's own settings, while they are replaced.
    saved: Option<Termios>,
    signals: Signals,
    suspensions: Signal,
}

impl Keyboard {
    /// Requires a Tokio runtime.
    pub(super) fn open() -> io::Result<Keyboard> {
        let (signals, suspensions) = (Signals::catch(&[])?, signal(SignalKind::from_raw(libc::SIGTSTP))?);
        let mut keyboard = Keyboard { saved: None, signals, suspensions };
        keyboard.capture();
        Ok(keyboard)
    }

    /// Waits for `q`. A signal ends the process, as it would without a handler.
    pub(super) async fn wait_for_quit(&mut self) -> Result<(), Exit> {
        loop {
            let mut key = [0];
            while self.capture().is_some() && rustix::io::read(stdin(), &mut key) == Ok(1) {
                if key.eq_ignore_ascii_case(b"q") {
                    return Ok(());
                }
            }
            tokio::select! {
                signal = self.signals.first() => {
                    self.restore();
                    return Err(exit_by(signal));
                }
                _ = self.suspensions.recv() => {
                    self.restore();
                    suspend();
                }
                () = tokio::time::sleep(POLL_INTERVAL) => {}
            }
        }
    }

    /// Makes reads return at once, without echo. Returns `None` if this process has no terminal to read.
    fn capture(&mut self) -> Option<()> {
        let mut settings = tcgetattr(stdin()).ok().filter(|_| is_foreground())?;
        // A shell resets the terminal if SIGSTOP stops this process.
        if self.saved.is_some() && !settings.local_modes.contains(LocalModes::ICANON) {
            return Some(());
        }
        self.saved = Some(settings.clone());
        settings.local_modes.remove(LocalModes::ICANON | LocalModes::ECHO);
        settings.special_codes[SpecialCodeIndex::VMIN] = 0;
        settings.special_codes[SpecialCodeIndex::VTIME] = 0;
        tcsetattr(stdin(), OptionalActions::Now, &settings).ok()
    }

    fn restore(&mut self) {
        if let Some(settings) = self.saved.take().filter(|_| is_foreground()) {
            // Fails only if the terminal is gone.
            let _ = tcsetattr(stdin(), OptionalActions::Now, &settings);
        }
    }
}

impl Drop for Keyboard {
    fn drop(&mut self) {
        self.restore();
    }
}

/// Returns false in a background job, which the kernel stops if it uses the terminal.
fn is_foreground() -> bool {
    tcgetpgrp(stdin()).ok().is_none_or(|group| group == getpgrp())
}

/// Takes the default action of SIGTSTP. Unlike SIGSTOP, it does nothing if no shell could resume the process.
#[allow(unsafe_code)]
fn suspend() {
    // SAFETY: all zeros is the default action, and the last call reinstalls the handler that the first one returned.
    unsafe {
        let (default, mut handler): (libc::sigaction, libc::sigaction) = std::mem::zeroed();
        libc::sigaction(libc::SIGTSTP, &default, &mut handler);
        libc::raise(libc::SIGTSTP);
        libc::sigaction(libc::SIGTSTP, &handler, std::ptr::null_mut());
    }
}
