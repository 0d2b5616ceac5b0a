//! Reads standard input with a size limit, so that a wrong file cannot exhaust memory.

use std::io::{self, BufRead, Read};

/// The default of `--max-request-bytes`.
const REQUEST_BYTES: usize = 2 << 20;
/// Text may be this many times larger than its request: an escape takes four bytes, and flags take more.
const EXPANSION: usize = 8;
/// The input limit with default flags.
pub(crate) const DEFAULT_LIMIT: usize = REQUEST_BYTES * EXPANSION;

/// Returns the size above which input cannot fit in a request.
pub(crate) fn limit(max_request_bytes: i64) -> usize {
    usize::try_from(max_request_bytes).unwrap_or(0).saturating_mul(EXPANSION).max(DEFAULT_LIMIT)
}

/// Reads a line, including its newline. Returns an empty line at the end of input.
pub(crate) fn read_line(input: impl BufRead, limit: usize) -> io::Result<Vec<u8>> {
    let mut line = Vec::new();
    input.take((limit as u64).saturating_add(1)).read_until(b'\n', &mut line)?;
    check(line, limit)
}

pub(crate) fn read_all(input: impl Read, limit: usize) -> io::Result<Vec<u8>> {
    let mut all = Vec::new();
    input.take((limit as u64).saturating_add(1)).read_to_end(&mut all)?;
    check(all, limit)
}

fn check(bytes: Vec<u8>, limit: usize) -> io::Result<Vec<u8>> {
    if bytes.len() > limit {
        let text = "the input is too large for one request (see --max-request-bytes)";
        return Err(io::Error::new(io::ErrorKind::FileTooLarge, text));
    }
    Ok(bytes)
}
