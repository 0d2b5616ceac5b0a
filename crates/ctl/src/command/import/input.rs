//! Reads and validates the input of `import` in bounded memory.

use super::Options;
use crate::transfer::line::{self, Pair};
use crate::transfer::{Ticker, quoted};
use std::collections::HashMap;
use std::fs::File;
use std::hash::{BuildHasher, RandomState};
use std::io::{BufRead, BufReader, Read, Seek};

const BYTE_ORDER_MARK: &[u8] = "\u{feff}".as_bytes();
/// JSON needs at most this many bytes for one byte of data, as in `\u0000`.
const ESCAPE_BYTES: usize = 6;
/// The room in a line for field names, revisions and white space.
const LINE_OVERHEAD_BYTES: usize = 4 << 10;
/// The bytes that the encoding and the server's header add to a put.
const PUT_OVERHEAD_BYTES: usize = 24;
/// The bytes that a transaction with a comparison adds to a put, excluding the key.
const COMPARE_OVERHEAD_BYTES: usize = 24;
/// The most keys in one search for duplicates. Their table takes about 50 MB, and more keys cost further passes.
const FINGERPRINTS_MAX: u64 = 1_500_000;

const RAISE_LIMIT: &str = "if the server accepts larger requests, pass its limit with --max-request-bytes";

pub(super) struct Input {
    reader: BufReader<File>,
    name: String,
    options: Options,
    buffer: Vec<u8>,
    /// The number of the last line read.
    pub(super) line: u64,
}

/// Estimates the size of a request that writes only `pair`.
pub(super) fn request_bytes(pair: &Pair, overwrite: bool) -> usize {
    let compare = if overwrite { 0 } else { pair.key.len() + COMPARE_OVERHEAD_BYTES };
    pair.key.len() + pair.value.len() + PUT_OVERHEAD_BYTES + compare
}

impl Input {
    pub(super) fn new(file: File, name: String, options: Options) -> Input {
        Input { reader: BufReader::new(file), name, options, buffer: Vec::new(), line: 0 }
    }

    /// Checks every line, rewinds the input, and returns the number of keys.
    pub(super) fn validate(&mut self) -> Result<u64, String> {
        self.validate_with(FINGERPRINTS_MAX)
    }

    fn validate_with(&mut self, fingerprints_max: u64) -> Result<u64, String> {
        let (mut count, mut is_ascending, mut previous, mut ticker) = (0_u64, true, None, Ticker::new());
        self.rewind()?;
        while let Some(Pair { key, .. }) = self.next_pair()? {
            count += 1;
            is_ascending &= previous.is_none_or(|previous| previous < key);
            previous = Some(key);
            ticker.tick(|| format!("Validated {count} keys"));
        }
        // The keys of an unedited export are in ascending order, which rules out duplicates.
        let parts = if is_ascending { 0 } else { count.div_ceil(fingerprints_max) };
        let hashers = [RandomState::new(), RandomState::new()];
        for part in 0..parts {
            let mut lines = HashMap::new();
            self.rewind()?;
            while let Some(Pair { key, .. }) = self.next_pair()? {
                let fingerprint = hashers.each_ref().map(|hasher| hasher.hash_one(&key));
                if fingerprint[0] % parts == part
                    && let Some(first) = lines.insert(fingerprint, self.line)
                {
                    return Err(self.at_line(&format!("duplicate key {}, which is also on line {first}", quoted(&key))));
                }
                ticker.tick(|| format!("Checking for duplicates: pass {} of {parts}, line {}", part + 1, self.line));
            }
        }
        self.rewind()?;
        Ok(count)
    }

    /// Returns the pair on the next line that is not blank.
    pub(super) fn next_pair(&mut self) -> Result<Option<Pair>, String> {
        let limit = self.options.request_bytes_max;
        let line_bytes_max = limit.saturating_mul(ESCAPE_BYTES).saturating_add(LINE_OVERHEAD_BYTES);
        loop {
            self.buffer.clear();
            let read = self.reader.by_ref().take(line_bytes_max as u64).read_until(b'\n', &mut self.buffer);
            let bytes = read.map_err(|error| format!("cannot read {}: {error}", self.name))?;
            if bytes == 0 {
                return Ok(None);
            }
            self.line += 1;
            // Concatenated files may have a mark on any line.
            let text = self.buffer.strip_prefix(BYTE_ORDER_MARK).unwrap_or(&self.buffer).trim_ascii_end();
            let parsed = match line::other_format(text) {
                Some(problem) => Err(problem.to_owned()),
                None if bytes == line_bytes_max => {
                    Err(format!("the line is too long for the request limit of {limit} bytes; {RAISE_LIMIT}"))
                }
                None if text.is_empty() => continue,
                None => line::parse(text).and_then(|pair| self.check_size(pair)),
            };
            return parsed.map(Some).map_err(|problem| self.at_line(&problem));
        }
    }

    fn check_size(&self, pair: Pair) -> Result<Pair, String> {
        let (bytes, limit) = (request_bytes(&pair, self.options.overwrite), self.options.request_bytes_max);
        if bytes <= limit {
            return Ok(pair);
        }
        let remedy = match request_bytes(&pair, true) <= limit {
            true => "it fits with --overwrite, which sends no comparison",
            false => RAISE_LIMIT,
        };
        Err(format!("key {} needs a request of {bytes} bytes, but the limit is {limit}; {remedy}", quoted(&pair.key)))
    }

    fn rewind(&mut self) -> Result<(), String> {
        self.line = 0;
        self.reader.rewind().map_err(|error| format!("cannot read {}: {error}", self.name))
    }

    fn at_line(&self, problem: &str) -> String {
        format!("{}, line {}: {problem}", self.name, self.line)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::Write;

    const GOOD: &str = r#"{"key":"a","value":"1"}"#;

    fn input(bytes: &[u8]) -> Input {
        let mut file = tempfile::tempfile().unwrap();
        file.write_all(bytes).unwrap();
        let options = Options { dry_run: false, overwrite: false, keep_leases: true, request_bytes_max: 1000 };
        Input::new(file, "f".into(), options)
    }

    #[test]
    fn marks_blank_lines_and_line_endings_are_ignored() {
        let mut input =
            input(format!("\u{feff}{GOOD}\r\n\r\n \t\n\u{feff} {{\"value\":\"\",\"key\":\"0\"}}").as_bytes());
        assert_eq!(input.validate(), Ok(2));
        assert_eq!(input.next_pair(), Ok(Some(Pair { key: "a".into(), value: "1".into(), lease: 0 })));
        assert_eq!(input.next_pair(), Ok(Some(Pair { key: "0".into(), value: "".into(), lease: 0 })));
        assert_eq!((input.next_pair(), input.line), (Ok(None), 4));
    }

    #[test]
    fn a_bad_line_is_reported_by_number_and_cause() {
        let sized = |bytes| format!(r#"{{"key":"b","value":"{}"}}"#, "x".repeat(bytes));
        for (line, cause) in [
            (r#"{"key":"b" "value":"1"}"#, "invalid JSON at column 12"),
            (r#"{"key":"b","value":"1"#, "the file is truncated"),
            (r#"{"key":"b","value":"1"},"#, "one object and nothing else"),
            (r#"{"key":"b","value":"\ud800"}"#, "invalid JSON"),
            (&format!("{GOOD}\r{GOOD}"), "not CR"),
            ("{", "spans several lines"),
            ("b=1", "expected an object"),
            (r#"{"value":"1"}"#, "the key is missing"),
            (r#"{"key":"","value":"1"}"#, "the key is empty"),
            (r#"{"key":"b"}"#, "the value is missing"),
            (r#"{"key":"b","key_base64":"Yg==","value":""}"#, r#"both "key" and "key_base64""#),
            (r#"{"key":"b","value":1}"#, "must be a string, not a number"),
            (r#"{"key":"b","value_base64":null}"#, "must be a string, not null"),
            (r#"{"key":"b","value_base64":"a b"}"#, "not valid base64"),
            (r#"{"key":"b","value":"1","value":"2"}"#, r#""value" is repeated"#),
            (r#"{"key":"b","vaule":"1"}"#, r#"unknown field "vaule""#),
            (r#"{"key":"b","value":"1","lease":12}"#, "hexadecimal string"),
            (r#"{"key":"b","value":"1","lease":"xyz"}"#, "hexadecimal string"),
            (r#"{"key_base64":"YQ==","value":"2"}"#, r#"duplicate key "a", which is also on line 1"#),
            (&format!("[{}]", sized(20_000)), "not a JSON array"),
            (r#"{"header":{"revision":2},"kvs":[]}"#, "etcdctl get -w json"),
            (r#"{"key":"Yg==","create_revision":2,"mod_revision":2,"version":1,"value":"MQ=="}"#, "holds base64"),
            ("{\0\"\0k\0", "UTF-16"),
            (&sized(960), "fits with --overwrite"),
            (&sized(1000), "--max-request-bytes"),
            (&sized(20_000), "the line is too long"),
        ] {
            let error = input(format!("{GOOD}\n\n{line}\n").as_bytes()).validate().unwrap_err();
            assert!(error.starts_with("f, line 3: ") && error.contains(cause), "{line}: {error}");
        }
        for (bytes, cause) in [(&b"\xff\xfe{\0"[..], "UTF-16"), (b"\x1f\x8b\x08", "compressed"), (b"{\"\xe9", "UTF-8")]
        {
            let error = input(bytes).validate().unwrap_err();
            assert!(error.starts_with("f, line 1: ") && error.contains(cause), "{error}");
        }
    }

    #[test]
    fn duplicates_are_found_in_every_pass() {
        let line = |key| format!("{{\"key\":\"{key}\",\"value\":\"\"}}\n");
        let lines: String = (1..=20).rev().map(line).collect();
        assert_eq!(input(lines.as_bytes()).validate_with(4), Ok(20));
        for key in 1..=20 {
            let error = input((lines.clone() + &line(key)).as_bytes()).validate_with(4).unwrap_err();
            assert_eq!(error, format!("f, line 21: duplicate key \"{key}\", which is also on line {}", 21 - key));
        }
    }
}
