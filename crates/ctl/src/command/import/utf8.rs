//! Presents a file in UTF-8 or UTF-16 as UTF-8, in bounded memory.

use cetera_formats::detect_utf16;
use std::fs::File;
use std::io::{self, BufRead, BufReader, ErrorKind, Read, Seek};

/// The longest character in UTF-8.
const CHAR_BYTES_MAX: usize = 4;

/// A reader for use under a [`BufReader`]: each read needs room for a whole character.
pub(super) struct Utf8 {
    file: BufReader<File>,
    /// Reads a code unit, if the file is in UTF-16.
    unit: Option<fn([u8; 2]) -> u16>,
    /// Reported after the text before it, so that the caller knows its line.
    error: Option<io::Error>,
}

impl Utf8 {
    /// Call [`Utf8::rewind`] before the first read.
    pub(super) fn new(file: File) -> Utf8 {
        Utf8 { file: BufReader::new(file), unit: None, error: None }
    }

    pub(super) fn rewind(&mut self) -> io::Result<()> {
        self.file.rewind()?;
        (self.unit, self.error) = (detect_utf16(self.file.fill_buf()?), None);
        Ok(())
    }

    fn next_char(&mut self, unit: fn([u8; 2]) -> u16) -> io::Result<Option<char>> {
        if self.file.fill_buf()?.is_empty() {
            return Ok(None);
        }
        let mut next = || {
            let mut pair = [0; 2];
            self.file.read_exact(&mut pair).map(|()| unit(pair)).map_err(|error| match error.kind() {
                ErrorKind::UnexpectedEof => io::Error::other("the file is truncated inside a UTF-16 character"),
                _ => error,
            })
        };
        let first = next()?;
        let decoded = match char::from_u32(first.into()) {
            None => char::decode_utf16([first, next()?]).next().and_then(Result::ok),
            single => single,
        };
        decoded.map(Some).ok_or_else(|| io::Error::other("invalid UTF-16: a surrogate is not part of a pair"))
    }
}

impl Read for Utf8 {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let Some(unit) = self.unit else { return self.file.read(buffer) };
        assert!(buffer.len() >= CHAR_BYTES_MAX, "no room for a character in {} bytes", buffer.len());
        let mut filled = 0;
        while self.error.is_none() && filled + CHAR_BYTES_MAX <= buffer.len() {
            match self.next_char(unit) {
                Ok(Some(next)) => filled += next.encode_utf8(&mut buffer[filled..]).len(),
                Ok(None) => break,
                Err(error) => self.error = Some(error),
            }
        }
        self.error.take_if(|_| filled == 0).map_or(Ok(filled), Err)
    }
}
