//! Removes private keys from text that is about to be logged or reported as an error.
//!
//! Messages name the file or flag value that failed. That value is a key whenever a deployment passes a key's contents
//! where its path was expected.

use std::borrow::Cow;
use std::ops::Range;

const REDACTED: &str = "[private key redacted]";
const BEGIN: &str = "-----BEGIN";
const END: &str = "-----END";
const AGE_IDENTITY: &str = "AGE-SECRET-KEY-";
/// What follows [`AGE_IDENTITY`] in an X25519 key and in a post-quantum key.
const AGE_TYPES: [&str; 2] = ["1", "PQ-1"];
const DASHES: &str = "-----";
/// The longest PEM label that is recognized.
const LABEL_BYTES_MAX: usize = 48;
/// How base64 begins when it encodes a DER key (RSA, ECDSA or EdDSA) or a whole PEM file.
const ENCODED_STARTS: [&str; 7] = ["MII", "MIG", "MIH", "MHc", "MHQ", "MC4", "LS0tLS1CRUdJT"];
/// The shortest run of base64 that counts as a full line of a key.
const LINE_BYTES_MIN: usize = 60;

/// Replaces each private key in `text` with a placeholder.
///
/// Recognizes PEM whose line breaks are intact, lost or escaped, the base64 body alone, and PEM that was base64-encoded
/// once more. Also recognizes age identities. A double quote is never removed, so JSON stays valid.
pub fn redact_keys(text: &str) -> Cow<'_, str> {
    replace(replace(replace(Cow::Borrowed(text), pem_key), encoded_key), age_key)
}

/// Returns whether `text` contains an age identity.
pub fn contains_age_key(text: &str) -> bool {
    age_key(text).is_some()
}

/// Clients choose some of the text that is logged, so `find` must not look far beyond the range it returns.
fn replace(text: Cow<'_, str>, find: fn(&str) -> Option<Range<usize>>) -> Cow<'_, str> {
    let (mut out, mut rest) = (String::new(), &*text);
    while let Some(key) = find(rest) {
        out.push_str(&rest[..key.start]);
        out.push_str(REDACTED);
        rest = &rest[key.end..];
    }
    if out.is_empty() { text } else { Cow::Owned(out + rest) }
}

/// Finds the first PEM private key. Without an end marker, it extends to the end of the quoted string or of the text.
fn pem_key(text: &str) -> Option<Range<usize>> {
    let bytes = text.as_bytes();
    let in_label = |from: usize, word: &str| {
        bytes[from..].windows(word.len()).take(LABEL_BYTES_MAX).position(|found| found == word.as_bytes())
    };
    let start = text.match_indices(BEGIN).map(|(at, _)| at).find(|at| in_label(*at, "PRIVATE").is_some())?;
    let stop = (start..bytes.len()).find(|at| bytes[*at] == b'"' || bytes[*at..].starts_with(END.as_bytes()));
    let end = match stop {
        Some(at) if bytes[at] == b'"' => text[..at].trim_end_matches('\\').len(),
        Some(at) => {
            let label = at + END.len();
            let closed = in_label(label, DASHES).filter(|len| !bytes[label..label + len].contains(&b'"'));
            label + closed.map_or(0, |len| len + DASHES.len())
        }
        None => text.len(),
    };
    Some(start..end)
}

/// Finds the first key in bare base64: its full lines and the shorter line that follows them.
fn encoded_key(text: &str) -> Option<Range<usize>> {
    let run = |from: usize| text[from..].bytes().take_while(|byte| is_base64(*byte) || *byte == b'=').count();
    let begins_key = |start: &usize| {
        !text.as_bytes()[..*start].last().is_some_and(|byte| is_base64(*byte))
            && ENCODED_STARTS.iter().any(|known| text[*start..].starts_with(known))
            && run(*start) >= LINE_BYTES_MIN
    };
    let start = text.match_indices(['M', 'L']).map(|(start, _)| start).find(begins_key)?;
    let (mut line, mut end) = (start, start);
    while let len @ 1.. = run(line) {
        end = line + len;
        if len < LINE_BYTES_MIN {
            break;
        }
        line = text.len() - skip_line_breaks(&text[end..]).len();
    }
    Some(start..end)
}

/// Finds the first age identity. The bare prefix is kept, because error messages use it to describe the format.
fn age_key(text: &str) -> Option<Range<usize>> {
    text.match_indices(AGE_IDENTITY).find_map(|(start, prefix)| {
        let kind = AGE_TYPES.iter().find(|kind| text[start + prefix.len()..].starts_with(*kind))?;
        let body = start + prefix.len() + kind.len();
        let len = text[body..].bytes().take_while(u8::is_ascii_alphanumeric).count();
        (len > 0).then_some(start..body + len)
    })
}

fn is_base64(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || byte == b'+' || byte == b'/'
}

/// Skips whitespace and line breaks that were escaped any number of times.
fn skip_line_breaks(text: &str) -> &str {
    let mut text = text.trim_start();
    while text.starts_with('\\')
        && let Some(rest) = text.trim_start_matches('\\').strip_prefix(['n', 'r', 't'])
    {
        text = rest.trim_start();
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    fn body() -> String {
        format!("MIGH{}\n{}\nabc=", "A".repeat(60), "b/+9".repeat(16))
    }

    #[test]
    fn keys_are_redacted_in_every_form() {
        let pem = format!("-----BEGIN EC PRIVATE KEY-----\n{}\n-----END EC PRIVATE KEY-----", body());
        let [age, post_quantum] = ["1", "PQ-1"].map(|kind| format!("AGE-SECRET-KEY-{kind}{}", "Q7".repeat(29)));
        for key in [pem, age, post_quantum, body(), format!("LS0tLS1CRUdJTi{}==", "x".repeat(200))] {
            for line_break in ["\n", "\r\n", "\r", " ", "", "\\n", "\\\\r\\\\n"] {
                let text = format!("é key={0}: no such file \"{0}\"", key.replace('\n', line_break));
                assert_eq!(redact_keys(&text), format!("é key={REDACTED}: no such file \"{REDACTED}\""));
            }
        }
    }

    #[test]
    fn a_truncated_key_ends_at_the_closing_quote() {
        let text = format!(r#"["open \"-----BEGIN PRIVATE KEY-----\n{}\" failed"]"#, body());
        assert_eq!(redact_keys(&text), format!(r#"["open \"{REDACTED}\" failed"]"#));
    }

    #[test]
    fn other_text_is_unchanged() {
        let path = format!("/etc/MII{}", "a".repeat(80));
        for text in ["", "MII", "-----BEGIN", "-----BEGIN CERTIFICATE-----", "there is no PRIVATE KEY", &path] {
            assert!(matches!(redact_keys(text), Cow::Borrowed(same) if same == text), "{text}");
        }
    }
}
