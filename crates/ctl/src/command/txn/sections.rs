//! Reads the three sections of a transaction from standard input.

use cetera_args::exit::{Exit, INVALID_INPUT};
use cetera_args::warn_ignored;

use crate::input::read_line;
use std::io::{BufRead as _, BufReader, IsTerminal as _, StdinLock, stdin};

/// Each line counts for this much more than its length, which bounds the number of lines.
const LINE_OVERHEAD_BYTES: usize = 64;
/// Larger than the buffer of `Stdin`, so that no input stays hidden there.
const BUFFER_BYTES: usize = 64 << 10;

pub(super) struct Sections {
    input: BufReader<StdinLock<'static>>,
    bytes_left: usize,
}

impl Sections {
    pub(super) fn new(limit: usize) -> Sections {
        Sections { input: BufReader::with_capacity(BUFFER_BYTES, stdin().lock()), bytes_left: limit }
    }

    /// Reads the lines of one section, up to an empty line. `following` names this section and the ones that must
    /// follow it. It is `None` for the last section, which may also end at EOF.
    pub(super) fn read(&mut self, following: Option<(&str, &str)>) -> Result<Vec<Vec<u8>>, Exit> {
        let mut lines = Vec::new();
        loop {
            let line = read_line(&mut self.input, self.bytes_left).map_err(|e| Exit::new(INVALID_INPUT, e))?;
            self.bytes_left = self.bytes_left.saturating_sub(line.len() + LINE_OVERHEAD_BYTES);
            if matches!(line[..], [0xff, 0xfe, ..] | [0xfe, 0xff, ..]) && crate::program::is_cetera() {
                return Err(Exit::new(INVALID_INPUT, "the transaction is in UTF-16; save it as UTF-8"));
            }
            let is_end = line.last() != Some(&b'\n');
            let line = line.strip_prefix("\u{feff}".as_bytes()).unwrap_or(&line).trim_ascii();
            if !line.is_empty() {
                lines.push(line.to_vec());
            }
            match following {
                Some((section, missing)) if is_end => {
                    let text = format!(
                        "unexpected end of input in the {section}: {missing} are missing \
                         (end each section with an empty line)"
                    );
                    return Err(Exit::new(INVALID_INPUT, text));
                }
                _ if is_end || line.is_empty() => return Ok(lines),
                _ => {}
            }
        }
    }

    /// Warns about input after the last section. It does not wait for more, because the writer may keep its pipe open.
    pub(super) fn warn_about_rest(mut self) {
        let mut rest = self.input.buffer().to_vec();
        self.input.consume(rest.len());
        if !stdin().is_terminal() && rustix::io::ioctl_fionread(stdin()).is_ok_and(|bytes| bytes > 0) {
            rest.extend(self.input.fill_buf().unwrap_or_default());
        }
        if !rest.trim_ascii().is_empty() {
            warn_ignored(&[rest.trim_ascii().to_vec()], "the transaction ended at its third empty line");
        }
    }
}
