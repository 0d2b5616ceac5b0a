//! Splits the input of `import` into JSON objects, in bounded memory.
//!
//! The input is a sequence of objects and arrays of objects. `etcdctl get` prints a whole range as one object, so the
//! scanner yields the elements of its `kvs` array one at a time, and then the rest of the response. The scanner only
//! finds the boundaries of objects, and `serde_json` parses them.

use super::RAISE_LIMIT;
use super::record::{FORMATS, Members, Place, Record, Response};
use super::utf8::Utf8;
use std::fs::File;
use std::io::{self, BufRead, BufReader};

const BYTE_ORDER_MARK: &[u8] = "\u{feff}".as_bytes();
/// JSON needs at most this many bytes for one byte of data, as in `\u0000`.
const ESCAPE_BYTES: usize = 6;
/// The room in an object for field names, revisions and white space.
const OBJECT_OVERHEAD_BYTES: usize = 4 << 10;

pub(super) enum Item {
    Pair(Box<Record>),
    /// Follows the pairs of the response.
    Response(Response),
    ArrayEnd,
}

/// The previous token in an array.
#[derive(Clone, Copy, Eq, PartialEq)]
enum Token {
    Bracket,
    Element,
    Comma,
}

/// The reason that reading an object stopped.
#[derive(Clone, Copy, Eq, PartialEq)]
enum Stop {
    /// The object, the input, or a line with an unterminated string ended.
    End,
    /// The `kvs` array began.
    Pairs,
    TooLong,
}

pub(super) struct Scanner {
    reader: BufReader<Utf8>,
    request_bytes_max: usize,
    object: Vec<u8>,
    /// The line of the next byte, and the number of bytes before it on that line.
    position: (u64, usize),
    is_in_array: bool,
    /// The text and line of a response whose pairs are being read.
    response: Option<(Vec<u8>, u64)>,
    previous: Token,
    /// The line on which the last item starts.
    pub(super) line: u64,
    /// The number of pairs read so far.
    pub(super) pairs: u64,
}

impl Scanner {
    pub(super) fn new(file: File, request_bytes_max: usize) -> Scanner {
        Scanner {
            reader: BufReader::new(Utf8::new(file)),
            request_bytes_max,
            object: Vec::new(),
            position: (1, 0),
            is_in_array: false,
            response: None,
            previous: Token::Bracket,
            line: 1,
            pairs: 0,
        }
    }

    pub(super) fn rewind(&mut self) -> io::Result<()> {
        (self.position, self.is_in_array, self.response, self.pairs) = ((1, 0), false, None, 0);
        self.reader.consume(self.reader.buffer().len());
        self.reader.get_mut().rewind()
    }

    /// Returns the next item, or describes the problem. The description never includes a value, which may be a secret.
    pub(super) fn next(&mut self) -> Result<Option<Item>, String> {
        loop {
            let is_nested = self.is_in_array || self.response.is_some();
            let ahead = self.reader.fill_buf().inspect_err(|_| self.line = self.position.0).map_err(unreadable)?;
            let Some(&byte) = ahead.first() else {
                return if is_nested { Err("the file is truncated: an array is not closed".into()) } else { Ok(None) };
            };
            if byte.is_ascii_whitespace() {
                self.take()?;
                continue;
            }
            self.line = self.position.0;
            if let Some(problem) = other_format(ahead) {
                return Err(problem.into());
            }
            let column = self.position.1 + 1;
            let expected = |what: &str| Err(format!("invalid JSON at column {column}: expected {what}"));
            self.take()?;
            match byte {
                b']' if is_nested && self.previous != Token::Comma => return self.close_array().map(Some),
                b',' if is_nested && self.previous == Token::Element => self.previous = Token::Comma,
                _ if is_nested && self.previous == Token::Element => return expected("`,` or `]`"),
                b'[' if !is_nested => (self.is_in_array, self.previous) = (true, Token::Bracket),
                b'{' => {
                    self.object.clear();
                    self.object.push(byte);
                    match self.read_object(self.response.is_none())? {
                        Stop::Pairs => self.response = Some((std::mem::take(&mut self.object), self.line)),
                        stop => return self.item(stop, column).map(Some),
                    }
                    self.previous = Token::Bracket;
                }
                // Concatenated files may have a byte order mark between any two values.
                0xef if !is_nested && self.take()? == Some(0xbb) && self.take()? == Some(0xbf) => self.position.1 = 0,
                _ => return expected(&format!("an object; {FORMATS}")),
            }
        }
    }

    fn take(&mut self) -> Result<Option<u8>, String> {
        let byte = self.reader.fill_buf().map_err(unreadable)?.first().copied();
        self.reader.consume(usize::from(byte.is_some()));
        let (line, column) = self.position;
        self.position = if byte == Some(b'\n') { (line + 1, 0) } else { (line, column + 1) };
        Ok(byte)
    }

    fn close_array(&mut self) -> Result<Item, String> {
        self.previous = Token::Element;
        let Some(response) = self.response.take() else {
            self.is_in_array = false;
            return Ok(Item::ArrayEnd);
        };
        (self.object, self.line) = response;
        self.object.push(b']');
        let stop = self.read_object(false)?;
        Response::new(self.parse(stop, None)?).map(Item::Response)
    }

    fn item(&mut self, stop: Stop, column: usize) -> Result<Item, String> {
        self.previous = Token::Element;
        let members = self.parse(stop, Some(column))?;
        let place = match (&self.response, self.is_in_array) {
            (Some(_), _) => Place::Response,
            _ if members.is_response() => return Response::new(members).map(Item::Response),
            (None, true) => Place::Array,
            (None, false) => Place::Top,
        };
        self.pairs += 1;
        Record::new(members, place).map(|record| Item::Pair(Box::new(record)))
    }

    /// Appends the rest of an open object to `self.object`.
    fn read_object(&mut self, stop_at_pairs: bool) -> Result<Stop, String> {
        let bytes_max = self.request_bytes_max.saturating_mul(ESCAPE_BYTES).saturating_add(OBJECT_OVERHEAD_BYTES);
        let (mut depth, mut is_in_string, mut is_escaped) = (1_usize, false, false);
        while depth > 0 {
            if self.object.len() >= bytes_max {
                return Ok(Stop::TooLong);
            }
            if is_in_string && !is_escaped {
                let ahead = self.reader.buffer();
                let plain = ahead.iter().position(|byte| matches!(byte, b'"' | b'\\' | b'\n')).unwrap_or(ahead.len());
                self.object.extend_from_slice(&ahead[..plain]);
                self.reader.consume(plain);
                self.position.1 += plain;
            }
            let Some(byte) = self.take()? else { break };
            match byte {
                b'\n' if is_in_string => break,
                _ if is_escaped => is_escaped = false,
                b'"' => is_in_string = !is_in_string,
                _ if is_in_string => is_escaped = byte == b'\\',
                b'{' => depth += 1,
                b'}' => depth -= 1,
                b'[' if stop_at_pairs && depth == 1 && ends_with_kvs(&self.object) => {
                    self.object.push(byte);
                    return Ok(Stop::Pairs);
                }
                _ => {}
            }
            self.object.push(byte);
        }
        Ok(Stop::End)
    }

    /// Parses `self.object`, which starts at `column` unless its pairs were cut out.
    fn parse(&self, stop: Stop, column: Option<usize>) -> Result<Members, String> {
        let text = self.object.trim_ascii_end();
        let error = match serde_json::from_slice(text) {
            Ok(members) => return Ok(members),
            Err(error) => error,
        };
        if stop == Stop::TooLong && error.is_eof() {
            let limit = self.request_bytes_max;
            return Err(format!("the object is too long for the request limit of {limit} bytes; {RAISE_LIMIT}"));
        }
        if str::from_utf8(text).is_err_and(|error| error.error_len().is_some()) {
            return Err("invalid UTF-8; save the file as UTF-8, and put binary data in \"value_base64\"".into());
        }
        let position = match (column, error.line() as u64) {
            (None, _) => "in the response".to_owned(),
            (Some(column), 1) => format!("at column {}", column - 1 + error.column()),
            (Some(_), line) => format!("at line {}, column {}", self.line + line - 1, error.column()),
        };
        let message = error.to_string();
        let cause = message.rsplit_once(" at line ").map_or(message.as_str(), |(cause, _)| cause);
        let hint = if error.is_eof() { "; the file is truncated, or a string spans several lines" } else { "" };
        Err(format!("invalid JSON {position}: {cause}{hint}"))
    }
}

/// Returns whether `line` is a complete JSON value that holds pairs.
pub(super) fn is_input(line: &[u8]) -> bool {
    let json: serde_json::Value =
        serde_json::from_slice(line.strip_prefix(BYTE_ORDER_MARK).unwrap_or(line)).unwrap_or_default();
    ["key", "key_base64", "kvs"].iter().any(|name| json.get(0).unwrap_or(&json).get(name).is_some())
}

fn ends_with_kvs(object: &[u8]) -> bool {
    object.trim_ascii_end().strip_suffix(b":").is_some_and(|name| name.trim_ascii_end().ends_with(b"\"kvs\""))
}

fn unreadable(error: io::Error) -> String {
    format!("cannot read the input: {error}")
}

/// Recognizes input in another format from its first bytes, and says what to do about it.
fn other_format(start: &[u8]) -> Option<&'static str> {
    Some(match start {
        [0xff, 0xfe, ..] | [0xfe, 0xff, ..] | [1..=127, 0, ..] | [0, 1..=127, ..] | [0, 0, 0xfe, 0xff, ..] => {
            "the input is UTF-32, or mixes UTF-8 and UTF-16; save all of it as UTF-8"
        }
        [0x1f, 0x8b, ..]
        | [0x28, 0xb5, 0x2f, 0xfd, ..]
        | [0xfd, b'7', b'z', b'X', b'Z', ..]
        | [b'P', b'K', 3, 4, ..] => "the input is compressed; decompress it first",
        // This is bbolt's magic number.
        _ if start.get(16..20) == Some(&[0xed, 0xda, 0x0c, 0xed]) => {
            "this is a snapshot; convert it with `export PREFIX --snapshot FILE`"
        }
        _ => return None,
    })
}
