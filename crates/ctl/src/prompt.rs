//! Reads passwords from standard input, in the same way for setting one and for logging in.

use crate::input;
use cetera_args::exit::Exit;
use rustix::process::{Signal, getpid, kill_process, kill_process_group};
use rustix::termios::{LocalModes, OptionalActions, SpecialCodeIndex, Termios, tcgetattr, tcgetpgrp, tcsetattr};
use std::io::{self, IsTerminal, Read, Write, stderr, stdin};

const SIGINT_EXIT_CODE: i32 = 130;

/// Prompts for a password with terminal echo off. If standard input is not a terminal, reads one line from it.
pub(crate) fn password(prompt: &str) -> Result<String, Exit> {
    let password = match tcgetattr(stdin()) {
        Ok(settings) => read_hidden(prompt, &settings)?.map_or_else(|| Err(interrupt()), decode),
        Err(_not_a_terminal) => {
            write!(stderr(), "{prompt}")?;
            decode(read_line()?)
        }
    };
    writeln!(stderr())?;
    password
}

/// Reads one line as a new password, without prompting.
///
/// Pressing Enter on a terminal chooses the empty password, as in etcdctl. In a pipe or a file, an empty line usually
/// means that a secret is missing, so it is an error.
pub(crate) fn read_new_password() -> Result<String, Exit> {
    let line = read_line()?;
    if line == b"\n" && stdin().is_terminal() {
        writeln!(stderr(), "Warning: the password is empty")?;
        return Ok(String::new());
    }
    decode(line)
}

fn read_line() -> io::Result<Vec<u8>> {
    input::read_line(stdin().lock(), input::DEFAULT_LIMIT)
}

/// Reads a line from the terminal without echo, then restores `settings`. Returns `None` on Ctrl-C.
fn read_hidden(prompt: &str, settings: &Termios) -> io::Result<Option<Vec<u8>>> {
    let ctrl_c = settings.special_codes[SpecialCodeIndex::VINTR];
    let mut hidden = settings.clone();
    hidden.local_modes.remove(LocalModes::ECHO);
    // SIGINT would kill the process with echo off. Swapping these two makes Ctrl-C end the line instead.
    hidden.special_codes[SpecialCodeIndex::VINTR] = settings.special_codes[SpecialCodeIndex::VEOL];
    hidden.special_codes[SpecialCodeIndex::VEOL] = ctrl_c;
    tcsetattr(stdin(), OptionalActions::Now, &hidden)?;
    let line = write!(stderr(), "{prompt}").and_then(|()| {
        let mut line = Vec::new();
        for byte in stdin().lock().bytes() {
            match byte? {
                b'\n' => break,
                byte if byte == ctrl_c => return Ok(None),
                byte => line.push(byte),
            }
        }
        Ok(Some(line))
    });
    tcsetattr(stdin(), OptionalActions::Now, settings)?;
    line
}

/// Sends the SIGINT that the terminal would have sent, so that a calling script stops too. Returns only if the signal
/// is ignored.
fn interrupt() -> Exit {
    let _ = match tcgetpgrp(stdin()) {
        Ok(foreground) => kill_process_group(foreground, Signal::INT),
        Err(_not_the_controlling_terminal) => kill_process(getpid(), Signal::INT),
    };
    Exit::silent(SIGINT_EXIT_CODE)
}

/// Strips a byte order mark and the line ending. Spaces are part of the password.
fn decode(line: Vec<u8>) -> Result<String, Exit> {
    // UTF-16 without a byte order mark is valid UTF-8 with NUL bytes.
    let Some(line) = String::from_utf8(line).ok().filter(|line| !line.contains('\0')) else {
        return Err(Exit::bad_args("the password on standard input is not UTF-8 text; convert it to UTF-8"));
    };
    match line.trim_start_matches('\u{feff}').trim_end_matches(['\r', '\n']) {
        "" => Err(Exit::bad_args("empty password: expected it on the next line of standard input")),
        password => Ok(password.to_string()),
    }
}
