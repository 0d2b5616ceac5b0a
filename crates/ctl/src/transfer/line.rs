//! Writes and parses the export format, which has one JSON object per line.
//!
//! A key or value that is not UTF-8 is stored in `key_base64` or `value_base64`. The parser ignores the revisions and
//! the version, because a server assigns them.

use super::quoted;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use cetera_proto::mvccpb::KeyValue;
use serde::de::{Deserialize, Deserializer, MapAccess, Visitor};
use serde_json::Value;
use std::fmt;

const FIELDS: [&str; 8] =
    ["key", "key_base64", "value", "value_base64", "create_revision", "mod_revision", "version", "lease"];
/// The order of the fields of a pair in `etcdctl get -w json`, where `key` and `value` hold base64.
const GET_ORDER: [&str; 5] = ["key", "create_revision", "mod_revision", "version", "value"];
const GET_OUTPUT: &str = "this is the output of `etcdctl get -w json`; create the file with `export`, or convert it \
                          (without leases) with: jq -c '.kvs[] | {key_base64: .key, value_base64: (.value // \"\")}'";
/// Characters that JSON allows in a string, but that some tools treat as line breaks.
const LINE_BREAKS: [(&str, &str); 3] = [("\u{85}", "\\u0085"), ("\u{2028}", "\\u2028"), ("\u{2029}", "\\u2029")];

/// The part of a line that `import` uses.
#[derive(Debug, Eq, PartialEq)]
pub(crate) struct Pair {
    pub(crate) key: Bytes,
    pub(crate) value: Bytes,
    /// 0 for none.
    pub(crate) lease: i64,
}

/// Returns the line for a pair, including the newline.
pub(crate) fn format(pair: &KeyValue) -> String {
    let KeyValue { key, value, create_revision, mod_revision, version, lease } = pair;
    let (key, value) = (field("key", key), field("value", value));
    let lease = if *lease == 0 { String::new() } else { format!(r#","lease":"{lease:016x}""#) };
    let revisions = format!(r#""create_revision":{create_revision},"mod_revision":{mod_revision},"version":{version}"#);
    format!("{{{key},{value},{revisions}{lease}}}\n")
}

/// Formats `bytes` as the JSON member `name`, or `name_base64` if they are not UTF-8.
pub(crate) fn field(name: &str, bytes: &[u8]) -> String {
    let Ok(text) = str::from_utf8(bytes) else { return format!(r#""{name}_base64":"{}""#, STANDARD.encode(bytes)) };
    let mut json = format!(r#""{name}":{}"#, Value::from(text));
    if !text.is_ascii() {
        for (character, escape) in LINE_BREAKS {
            json = json.replace(character, escape);
        }
    }
    json
}

/// Recognizes input in another format from the start of a line, and says what to do about it.
pub(crate) fn other_format(line: &[u8]) -> Option<&'static str> {
    Some(match line.trim_ascii_start() {
        [0xff, 0xfe, ..] | [0xfe, 0xff, ..] | [1..=127, 0, ..] | [0, 1..=127, ..] | [0, 0, 0xfe, 0xff, ..] => {
            "the input is UTF-16 or UTF-32; convert it to UTF-8, for example with: iconv -f UTF-16 -t UTF-8"
        }
        [0x1f, 0x8b, ..]
        | [0x28, 0xb5, 0x2f, 0xfd, ..]
        | [0xfd, b'7', b'z', b'X', b'Z', ..]
        | [b'P', b'K', 3, 4, ..] => "the input is compressed; decompress it first",
        [b'[', ..] => "expected one JSON object per line, not a JSON array; convert it with: jq -c '.[]'",
        line if line.starts_with(br#"{"header":"#) => GET_OUTPUT,
        // This is bbolt's magic number.
        line if line.get(16..20) == Some(&[0xed, 0xda, 0x0c, 0xed]) => {
            "this is a snapshot; convert it with `export PREFIX --snapshot FILE`"
        }
        _ => return None,
    })
}

/// Parses a line, or describes its problem. The description never includes a value, which may be a secret.
pub(crate) fn parse(line: &[u8]) -> Result<Pair, String> {
    let text = str::from_utf8(line).map_err(|error| {
        let column = error.valid_up_to() + 1;
        format!("invalid UTF-8 at column {column}; save the file as UTF-8, and put binary data in \"value_base64\"")
    })?;
    if !text.trim_ascii_start().starts_with('{') {
        return Err("invalid JSON: expected an object such as {\"key\":\"a\",\"value\":\"1\"}".into());
    }
    let Members(members) = serde_json::from_str(text).map_err(|error| invalid_json(text, &error))?;
    let is_from_get = members.iter().map(|(name, _)| name.as_str()).take(GET_ORDER.len()).eq(GET_ORDER);
    let mut fields: [Option<Value>; FIELDS.len()] = Default::default();
    for (name, value) in members {
        let Some(at) = FIELDS.iter().position(|field| *field == name) else { return Err(unknown_field(&name)) };
        if fields[at].replace(value).is_some() {
            return Err(format!("field \"{name}\" is repeated"));
        }
    }
    let [key, key_base64, value, value_base64, _, _, _, lease] = fields;
    let is_base64 = |field: &Option<Value>| matches!(field, Some(Value::String(text)) if STANDARD.decode(text).is_ok());
    if is_from_get && is_base64(&key) && is_base64(&value) {
        return Err("this looks like a pair from `etcdctl get -w json`, which holds base64; rename its fields to \
                    \"key_base64\" and \"value_base64\", or put \"value\" right after \"key\" if they are plain text"
            .into());
    }
    let key = bytes("key", key, key_base64)?;
    if key.is_empty() {
        return Err("the key is empty".into());
    }
    Ok(Pair { key, value: bytes("value", value, value_base64)?, lease: lease_id(lease)? })
}

fn invalid_json(line: &str, error: &serde_json::Error) -> String {
    let text = error.to_string();
    let cause = text.rsplit_once(" at line ").map_or(text.as_str(), |(cause, _)| cause);
    let hint = if error.is_eof() {
        "; the file is truncated, or an object spans several lines (join them with: jq -c .)"
    } else if line.trim_ascii().contains('\r') {
        "; lines must end with LF or CRLF, not CR"
    } else if cause == "trailing characters" {
        "; each line must hold one object and nothing else"
    } else {
        ""
    };
    format!("invalid JSON at column {}: {cause}{hint}", error.column())
}

fn unknown_field(name: &str) -> String {
    match name {
        "header" | "kvs" => GET_OUTPUT.into(),
        _ => format!("unknown field {}; the fields are {}", quoted(name.as_bytes()), FIELDS.join(", ")),
    }
}

/// Decodes a key or value from whichever of its two forms is present.
fn bytes(name: &str, text: Option<Value>, base64: Option<Value>) -> Result<Bytes, String> {
    match (text, base64) {
        (Some(Value::String(text)), None) => Ok(text.into()),
        (None, Some(Value::String(text))) => STANDARD.decode(text).map(Bytes::from).map_err(|_| {
            format!("\"{name}_base64\" is not valid base64; use the standard alphabet, with padding and no spaces")
        }),
        (Some(other), None) => Err(format!("\"{name}\" must be a string, not {}", kind(&other))),
        (None, Some(other)) => Err(format!("\"{name}_base64\" must be a string, not {}", kind(&other))),
        (Some(_), Some(_)) => Err(format!("both \"{name}\" and \"{name}_base64\" are present; remove one")),
        (None, None) => Err(format!("the {name} is missing; add \"{name}\" or \"{name}_base64\"")),
    }
}

fn lease_id(field: Option<Value>) -> Result<i64, String> {
    let id = match field {
        None | Some(Value::Null) => Some(0),
        Some(Value::String(text)) if text.is_empty() => Some(0),
        Some(Value::String(text)) => {
            i64::from_str_radix(&text, 16).or_else(|_| u64::from_str_radix(&text, 16).map(u64::cast_signed)).ok()
        }
        // Tools that parse numbers as floats would have rounded any other ID.
        Some(other) => other.as_i64().filter(|id| *id == 0),
    };
    id.ok_or_else(|| "\"lease\" must be a hexadecimal string, such as \"694d77aa9e38260f\"".into())
}

fn kind(value: &Value) -> &'static str {
    match value {
        Value::Null => "null",
        Value::Bool(_) => "a boolean",
        Value::Number(_) => "a number",
        Value::String(_) => "a string",
        Value::Array(_) => "an array",
        Value::Object(_) => "an object",
    }
}

/// The members of a JSON object in order, including repeated ones, which a map would hide.
struct Members(Vec<(String, Value)>);

impl<'de> Deserialize<'de> for Members {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Members, D::Error> {
        deserializer.deserialize_map(Members(Vec::new()))
    }
}

impl<'de> Visitor<'de> for Members {
    type Value = Members;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut map: A) -> Result<Members, A::Error> {
        while let Some(member) = map.next_entry()? {
            self.0.push(member);
        }
        Ok(self)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_has_fixed_fields() {
        let (key, value) = (Bytes::from_static(b"\xff"), "<é\u{2028}\0\n>".into());
        let pair = KeyValue { key, value, create_revision: 2, mod_revision: 3, version: 4, lease: 0xab };
        let expected = concat!(
            r#"{"key_base64":"/w==","value":"<é\u2028\u0000\n>","#,
            r#""create_revision":2,"mod_revision":3,"version":4,"lease":"00000000000000ab"}"#
        );
        assert_eq!(format(&pair), format!("{expected}\n"));
    }

    #[test]
    fn every_byte_and_lease_round_trips() {
        for (byte, lease) in (0..=255).zip([0, 1, -1, i64::MAX, i64::MIN].into_iter().cycle()) {
            let (key, value) = (Bytes::from(vec![byte]), Bytes::from(char::from(byte).to_string()));
            let line = format(&KeyValue { key: key.clone(), value: value.clone(), lease, ..Default::default() });
            assert_eq!(parse(line.as_bytes()), Ok(Pair { key, value, lease }));
        }
    }
}
