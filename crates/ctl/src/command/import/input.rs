//! Reads and validates the input of `import` in bounded memory.

use super::encoding::Evidence;
use super::losses::Losses;
use super::record::{Encoding, Pair, Place, Record};
use super::scan::{Item, Scanner};
use super::{Options, RAISE_LIMIT};
use crate::transfer::{Ticker, quoted};
use std::collections::HashMap;
use std::fs::File;
use std::hash::{BuildHasher, RandomState};

/// The bytes that the encoding and the server's header add to a put.
const PUT_OVERHEAD_BYTES: usize = 24;
/// The bytes that a transaction with a comparison adds to a put, excluding the key.
const COMPARE_OVERHEAD_BYTES: usize = 24;
/// The most keys in one search for duplicates. Their table takes about 50 MB, and more keys cost further passes.
const FINGERPRINTS_MAX: u64 = 1_500_000;

pub(super) struct Input {
    scanner: Scanner,
    name: String,
    options: Options,
    encoding: Encoding,
    /// A remark on the detected encoding, which continues a sentence that starts with the input's name.
    pub(super) warning: Option<&'static str>,
}

/// Estimates the size of a request that writes only `pair`.
pub(super) fn request_bytes(pair: &Pair, overwrite: bool) -> usize {
    let compare = if overwrite { 0 } else { pair.key.len() + COMPARE_OVERHEAD_BYTES };
    pair.key.len() + pair.value.len() + PUT_OVERHEAD_BYTES + compare
}

impl Input {
    pub(super) fn new(file: File, name: String, options: Options) -> Input {
        let encoding = options.encoding.unwrap_or(Encoding::Text);
        Input { scanner: Scanner::new(file, options.request_bytes_max), name, options, encoding, warning: None }
    }

    /// Returns the line on which the last pair starts.
    pub(super) fn line(&self) -> u64 {
        self.scanner.line
    }

    /// Checks every pair, rewinds the input, and returns the number of keys.
    pub(super) fn validate(&mut self) -> Result<u64, String> {
        self.validate_with(FINGERPRINTS_MAX)
    }

    fn validate_with(&mut self, fingerprints_max: u64) -> Result<u64, String> {
        let (mut count, mut is_ascending, mut previous, mut ticker) = (0_u64, true, None, Ticker::new());
        if self.options.encoding.is_none() {
            self.detect_encoding(&mut ticker)?;
        }
        let mut losses = Losses::new(self.options);
        self.rewind()?;
        while let Some(item) = self.next_item()? {
            losses.add(&item, self.line()).map_err(|(line, problem)| self.at(line, &problem))?;
            let Item::Pair(record) = item else { continue };
            let Pair { key, .. } = self.decode(*record)?;
            count += 1;
            is_ascending &= previous.is_none_or(|previous| previous < key);
            previous = Some(key);
            ticker.tick(|| format!("Validated {count} keys"));
        }
        losses.finish().map_err(|(line, problem)| self.at(line, &problem))?;
        // The keys of an unedited export are in ascending order, which rules out duplicates.
        let parts = if is_ascending { 0 } else { count.div_ceil(fingerprints_max) };
        let hashers = [RandomState::new(), RandomState::new()];
        for part in 0..parts {
            let mut lines = HashMap::new();
            self.rewind()?;
            while let Some(Pair { key, .. }) = self.next_pair()? {
                let fingerprint = hashers.each_ref().map(|hasher| hasher.hash_one(&key));
                if fingerprint[0] % parts == part
                    && let Some(first) = lines.insert(fingerprint, self.line())
                {
                    let problem = format!("duplicate key {}, which is also on line {first}", quoted(&key));
                    return Err(self.at(self.line(), &problem));
                }
                ticker.tick(|| format!("Checking for duplicates: pass {} of {parts}, line {}", part + 1, self.line()));
            }
        }
        self.rewind()?;
        Ok(count)
    }

    fn detect_encoding(&mut self, ticker: &mut Ticker) -> Result<(), String> {
        let mut evidence = Evidence::default();
        self.rewind()?;
        while let Some(item) = self.next_item()? {
            if let Item::Pair(record) = item {
                evidence.add(&record, self.line());
            }
            ticker.tick(|| format!("Detecting the encoding: read {} keys", self.scanner.pairs));
        }
        self.encoding = evidence.encoding().map_err(|(line, problem)| self.at(line, &problem))?;
        self.warning = evidence.warning();
        Ok(())
    }

    pub(super) fn next_pair(&mut self) -> Result<Option<Pair>, String> {
        while let Some(item) = self.next_item()? {
            if let Item::Pair(record) = item {
                return self.decode(*record).map(Some);
            }
        }
        Ok(None)
    }

    fn next_item(&mut self) -> Result<Option<Item>, String> {
        self.scanner.next().map_err(|problem| self.at(self.line(), &problem))
    }

    fn decode(&self, record: Record) -> Result<Pair, String> {
        let place = record.place;
        let pair = record.decode(self.encoding, self.options.keep_leases).and_then(|pair| self.check_size(pair));
        pair.map_err(|problem| match place {
            Place::Top => self.at(self.line(), &problem),
            // A whole array may be on one line.
            _ => self.at(self.line(), &format!("pair {}: {problem}", self.scanner.pairs)),
        })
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
        self.scanner.rewind().map_err(|error| format!("cannot read {}: {error}", self.name))
    }

    fn at(&self, line: u64, problem: &str) -> String {
        format!("{}, line {line}: {problem}", self.name)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::transfer::line;
    use bytes::Bytes;
    use cetera_proto::mvccpb::KeyValue;
    use serde_json::{Value, json};
    use std::io::Write;

    const GOOD: &str = r#"{"key":"a","value":"1"}"#;

    fn input(bytes: &[u8]) -> Input {
        input_with(bytes, &Value::Null)
    }

    fn input_with(bytes: &[u8], options: &Value) -> Input {
        let mut file = tempfile::tempfile().unwrap();
        file.write_all(bytes).unwrap();
        let options = Options {
            dry_run: false,
            overwrite: false,
            keep_leases: options["leases"] != "drop",
            encoding: options["encoding"]
                .as_str()
                .map(|name| if name == "text" { Encoding::Text } else { Encoding::Base64 }),
            allow_partial: options["allowPartial"] == true,
            allow_empty_values: options["allowEmptyValues"] == true,
            request_bytes_max: 1000,
        };
        Input::new(file, "f".into(), options)
    }

    fn read(mut input: Input) -> Result<Vec<Pair>, String> {
        input.validate()?;
        std::iter::from_fn(|| input.next_pair().transpose()).collect()
    }

    /// The console's tests read the same file. Its expected keys and values have one character per byte.
    #[test]
    fn shared_vectors() {
        let vectors: Vec<Value> = serde_json::from_str(include_str!("../../../tests/import-vectors.json")).unwrap();
        let text = |bytes: &[u8]| bytes.iter().copied().map(char::from).collect::<String>();
        for vector in vectors {
            let name = &vector["name"];
            match read(input_with(vector["input"].as_str().unwrap().as_bytes(), &vector["options"])) {
                Ok(pairs) => {
                    let pairs =
                        pairs.iter().map(|pair| json!([text(&pair.key), text(&pair.value), pair.lease.to_string()]));
                    assert_eq!(pairs.collect::<Value>(), vector["pairs"], "{name}");
                }
                Err(error) => assert!(
                    error.starts_with(&format!("f, line {}: ", vector["line"]))
                        && error.contains(vector["message"].as_str().unwrap()),
                    "{name}: {error}"
                ),
            }
        }
    }

    #[test]
    fn every_byte_and_lease_round_trips() {
        for (byte, lease) in (0..=255).zip([0, 1, -1, i64::MAX, i64::MIN].into_iter().cycle()) {
            let (key, value) = (Bytes::from(vec![byte]), Bytes::from(char::from(byte).to_string()));
            let line = line::format(&KeyValue { key: key.clone(), value: value.clone(), lease, ..Default::default() });
            assert_eq!(read(input(line.as_bytes())), Ok(vec![Pair { key, value, lease }]));
        }
    }

    #[test]
    fn the_size_limit_applies_to_each_pair_of_a_response() {
        let pairs: Vec<_> = (0..3000).map(|n| json!({"key": format!("{n:04}"), "value": "MQ=="})).collect();
        assert_eq!(input(json!({"kvs": pairs}).to_string().as_bytes()).validate(), Ok(3000));
        let large = "A".repeat(30_000);
        for response in [json!({"kvs": [{"key": "YQ==", "value": large}]}), json!({"header": large})] {
            let error = input(response.to_string().as_bytes()).validate().unwrap_err();
            assert!(error.contains("the object is too long"), "{error}");
        }
    }

    #[test]
    fn a_truncated_response_is_never_accepted() {
        let response = br#"{"header":{"revision":2},"kvs":[{"key":"YQ==","value":"MQ=="},{"key":"Yg=="}],"count":2}"#;
        assert_eq!(input(response).validate(), Ok(2));
        for length in 1..response.len() {
            let error = input(&response[..length]).validate().unwrap_err();
            assert!(error.contains("truncated"), "{length}: {error}");
        }
    }

    #[test]
    fn marks_blank_lines_and_line_endings_are_ignored() {
        let mut input =
            input(format!("\u{feff}{GOOD}\r\n\r\n \t\n\u{feff} {{\"value\":\"\",\"key\":\"0\"}}").as_bytes());
        assert_eq!(input.validate(), Ok(2));
        assert_eq!(input.next_pair(), Ok(Some(Pair { key: "a".into(), value: "1".into(), lease: 0 })));
        assert_eq!(input.next_pair(), Ok(Some(Pair { key: "0".into(), value: "".into(), lease: 0 })));
        assert_eq!((input.next_pair(), input.line()), (Ok(None), 4));
    }

    #[test]
    fn a_bad_line_is_reported_by_number_and_cause() {
        let sized = |bytes| format!(r#"{{"key":"b","value":"{}"}}"#, "x".repeat(bytes));
        for (line, cause) in [
            (r#"{"key":"b" "value":"1"}"#, "invalid JSON at column 12"),
            (r#"{"key":"b","value":"1"#, "the file is truncated"),
            (r#"{"key":"b","value":"1"},"#, "column 24: expected an object"),
            (r#"{"key":"b","value":"\ud800"}"#, "invalid JSON"),
            ("{\"key\":\"b\"\n{", "invalid JSON at line 4, column 1"),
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
            ("{\0\"\0k\0", "UTF-16"),
            (&sized(960), "fits with --overwrite"),
            (&sized(1000), "--max-request-bytes"),
            (&sized(20_000), "the object is too long"),
        ] {
            let error = input(format!("{GOOD}\n\n{line}\n").as_bytes()).validate().unwrap_err();
            assert!(error.starts_with("f, line 3: ") && error.contains(cause), "{line}: {error}");
        }
        for (bytes, cause) in
            [(&b"\xff\xfe\0\0{\0\0\0"[..], "UTF-32"), (b"\x1f\x8b\x08", "compressed"), (b"{\"\xe9\"", "UTF-8")]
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

    #[test]
    fn utf16_is_read_like_utf8() {
        // The characters fall on every position relative to the ends of the buffers.
        let line = |n: usize| format!("{{\"key\":\"é{n}\",\"value\":\"{}\"}}\r\n", "😀日a".repeat(n % 90));
        let text: String = (0..300).map(line).collect();
        let expected = read(input(text.as_bytes())).unwrap();
        for order in [u16::to_le_bytes, u16::to_be_bytes] {
            let encode = |text: &str| text.encode_utf16().flat_map(order).collect::<Vec<u8>>();
            for mark in ["\u{feff}", ""] {
                assert_eq!(read(input(&encode(&format!("{mark}{text}")))).unwrap(), expected);
            }
            for (end, cause) in [(vec![b'{'], "truncated"), ([order(0xd800), order(0x20)].concat(), "surrogate")] {
                let error = read(input(&[encode(&text), end].concat())).unwrap_err();
                assert!(error.starts_with("f, line 301: ") && error.contains(cause), "{error}");
            }
        }
    }

    #[test]
    fn the_error_for_another_format_names_the_expected_ones() {
        for text in [
            r#"[{"key":"a","flags":0,"value":"MQ=="}]"#,
            r#"{"action":"get","node":{"dir":true}}"#,
            r#"{"/app/a":"1"}"#,
            r#"[["a","1"]]"#,
            "/app/a\n1\n",
            "key,value\na,1\n",
            "---\na: 1\n",
            "[app]\na = 1\n",
        ] {
            let error = input(text.as_bytes()).validate().unwrap_err();
            assert!(error.contains("`etcdctl get -w json`"), "{text}: {error}");
        }
    }
}
