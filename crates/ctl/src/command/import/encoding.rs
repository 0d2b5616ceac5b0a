//! Detects whether the pairs outside a response hold text or base64.
//!
//! `export`, `etcdctl get` and etcdhelper use the same field names, and text such as `/app/key` is also valid base64,
//! so the decision uses every pair of the input. The console's `transfer/encoding.ts` applies the same rules.

use super::record::{Encoding, Order, Place, Record};

const CHOICE: &str = "pass --encoding base64 if the pairs come from `etcdctl get -w json`, or --encoding text if they \
                      come from `export` or etcdhelper";

const HALF_DECODED: &str = "only the keys or only the values appear to be base64; import the unchanged output of \
                            `etcdctl get -w json`, or pass --encoding text to import the pairs as they are";

#[derive(Default)]
pub(super) struct Evidence {
    pairs: u64,
    first_line: u64,
    /// The line of the first pair that cannot be base64.
    text_line: Option<u64>,
    /// The line of the first pair that looks like the output of `etcdctl get`.
    base64_line: Option<u64>,
    /// The number of pairs that are laid out as `export` or etcdhelper writes them.
    in_text_order: u64,
    in_get_order: u64,
    with_revisions: u64,
    /// The number of keys that decode to printable text.
    readable: u64,
    /// Whether a key is unlikely to be valid base64 by accident.
    has_encoded_key: bool,
    /// Whether a key decodes to a path, or a pair has a form that `export` never writes.
    has_get_trait: bool,
    /// For keys and for values: how many could be the base64 of a `get` pair, and whether one is unlikely to be text.
    fields: [(u64, bool); 2],
}

impl Evidence {
    pub(super) fn add(&mut self, record: &Record, line: u64) {
        if record.place == Place::Response {
            return;
        }
        self.pairs += 1;
        if self.pairs == 1 {
            self.first_line = line;
        }
        if record.has_revisions && record.order != Order::Export {
            for ((count, is_encoded), field) in self.fields.iter_mut().zip(record.fields_if_base64()) {
                let Some(field) = field else { continue };
                *count += 1;
                *is_encoded |= !field.is_empty() && (is_readable(&field) || !field.len().is_multiple_of(3));
            }
        }
        let Some(key) = record.key_if_base64() else {
            self.text_line.get_or_insert(line);
            return;
        };
        let is_readable = is_readable(&key);
        let (is_path, is_padded) = (is_readable && key.contains(&b'/'), !key.len().is_multiple_of(3));
        let is_dump = !record.has_value() || record.numeric_lease().is_some();
        let is_export = record.place == Place::Top && !is_dump;
        let in_text_order = record.order == Order::Export && (is_export || !(is_readable || is_padded));
        if record.order == Order::Get || (is_path && !in_text_order) {
            self.base64_line.get_or_insert(line);
        }
        self.in_text_order += u64::from(in_text_order);
        self.in_get_order += u64::from(record.order == Order::Get);
        self.with_revisions += u64::from(record.has_revisions);
        self.readable += u64::from(is_readable);
        self.has_encoded_key |= is_readable || is_padded;
        self.has_get_trait |= is_path || is_dump;
    }

    /// Returns the encoding, or a line and the reason that the encoding is ambiguous.
    pub(super) fn encoding(&self) -> Result<Encoding, (u64, String)> {
        match (self.text_line, self.base64_line) {
            (Some(text), Some(base64)) => Err((
                text,
                format!("this pair is not base64, but one on line {base64} appears to be; split the file, or {CHOICE}"),
            )),
            (Some(text), None) if self.fields.contains(&(self.pairs, true)) => Err((text, HALF_DECODED.to_owned())),
            (Some(_), None) => Ok(Encoding::Text),
            _ if self.in_text_order == self.pairs => Ok(Encoding::Text),
            _ if self.in_get_order == self.pairs || self.resembles_get() => Ok(Encoding::Base64),
            _ if self.with_revisions == 0 && !self.has_encoded_key => Ok(Encoding::Text),
            _ => Err((self.first_line, format!("the keys and values could be text or base64; {CHOICE}"))),
        }
    }

    /// Returns a warning if the layout and the content of the pairs do not both support the detected encoding.
    pub(super) fn warning(&self) -> Option<&'static str> {
        if !self.resembles_get() || self.in_get_order == self.pairs {
            None
        } else if self.in_text_order == self.pairs {
            Some("is read as the output of `export`, although it looks like base64; --encoding base64 decodes it")
        } else {
            Some("is decoded as the output of `etcdctl get -w json`; --encoding text imports it without decoding")
        }
    }

    fn resembles_get(&self) -> bool {
        self.with_revisions == self.pairs && self.readable * 2 > self.pairs && self.has_get_trait
    }
}

fn is_readable(bytes: &[u8]) -> bool {
    str::from_utf8(bytes).is_ok_and(|text| !text.contains(char::is_control))
}
