//! Writes the export format, which has one JSON object per line.
//!
//! A key or value that is not UTF-8 is stored in `key_base64` or `value_base64`.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use cetera_formats::escape_json;
use cetera_proto::mvccpb::KeyValue;
use serde_json::Value;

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
    format!(r#""{name}":{}"#, escape_json(&Value::from(text).to_string()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Bytes;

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
}
