//! Reads passwords from standard input, in the same way for setting one and for logging in.

use crate::exit::Exit;
use std::io::{BufRead, Write};
use std::process::{Command, Stdio};

/// Prompts for a password with the terminal's echo off. Without a terminal it just reads a line.
pub(crate) fn password(question: &str) -> Result<String, Exit> {
    let mut err = std::io::stderr();
    write!(err, "{question}")?;
    err.flush()?;
    let silent = echo(false);
    let password = read_password();
    if silent {
        echo(true);
    }
    writeln!(err)?;
    password
}

/// Reads one line as a password, without prompting. Spaces are part of it; a byte order mark and the line ending are not.
pub(crate) fn read_password() -> Result<String, Exit> {
    let mut line = Vec::new();
    std::io::stdin().lock().read_until(b'\n', &mut line)?;
    // UTF-16 without a byte order mark is valid UTF-8 with NUL bytes.
    let Some(line) = String::from_utf8(line).ok().filter(|line| !line.contains('\0')) else {
        return Err(Exit::bad_args("the password on standard input is not UTF-8 text; convert it to UTF-8"));
    };
    match line.trim_start_matches('\u{feff}').trim_end_matches(['\r', '\n']) {
        "" => Err(Exit::bad_args("empty password: expected it on the next line of standard input")),
        password => Ok(password.to_string()),
    }
}

/// Turns the terminal's echo on or off; false if stdin is no terminal.
fn echo(on: bool) -> bool {
    let mode = if on { "echo" } else { "-echo" };
    let stty = Command::new("stty").arg(mode).stdout(Stdio::null()).stderr(Stdio::null()).status();
    stty.is_ok_and(|status| status.success())
}
