//! Words the error for a delete whose tombstones do not fit on the disk. Members and the proxy both send it.

use crate::{is_control, redact, shell_word};

const START: &str = "etcdserver: mvcc: database space exceeded: the disk has no room to record this delete";
/// Some gRPC clients accept only 8 KiB of trailers, in which one byte can take three.
const ARGUMENTS_BYTES_MAX: usize = 2_200;

/// Returns the error. Its command deletes exactly `range`, a `key` and `range_end`. If the range is unknown or very
/// long, the command has a placeholder instead.
pub fn delete_refusal(range: Option<(&[u8], &[u8])>) -> String {
    let arguments = range.and_then(|(key, end)| arguments(key, end));
    format!(
        "{START}, so nothing was deleted. Run `cetera del --in-parts {}` against the same endpoint. That command is \
         not atomic, and discards the history of all keys; with authentication, run it as root. If another program has \
         taken the reserved space, free some first",
        arguments.as_deref().unwrap_or("--prefix PREFIX")
    )
}

fn arguments(key: &[u8], end: &[u8]) -> Option<String> {
    let (flag, keys) = match (key, end) {
        (_, b"") => ("", vec![key]),
        (b"\0", b"\0") => ("--prefix ", vec![&b""[..]]),
        (_, b"\0") => ("--from-key ", vec![key]),
        ([start @ .., last], [same @ .., next]) if start == same && last.checked_add(1) == Some(*next) => {
            ("--prefix ", vec![key])
        }
        _ => ("--range ", vec![key, end]),
    };
    if keys.iter().any(|key| key.len() > ARGUMENTS_BYTES_MAX) {
        return None;
    }
    let join = |word: fn(&[u8]) -> String| keys.iter().map(|key| word(key)).collect::<Vec<_>>().join(" ");
    let mut text = format!("{flag}{}", join(shell_word));
    if !keys.iter().all(|key| is_legible(key)) || redact(&text) != text {
        text = format!("--hex-keys {flag}{}", join(|key| key.iter().map(|byte| format!("{byte:02x}")).collect()));
    }
    (text.len() <= ARGUMENTS_BYTES_MAX).then_some(text)
}

/// Returns whether a key survives a log's escaping and any shell, and cannot be taken for a flag. Without spaces, it
/// also cannot contain a phrase by which clients recognize another error.
fn is_legible(key: &[u8]) -> bool {
    let is_awkward = |c: char| is_control(c) || c.is_whitespace() || "`'\"\\<>&=".contains(c);
    str::from_utf8(key).is_ok_and(|text| !text.starts_with('-') && !text.contains(is_awkward))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_command_selects_exactly_the_range() {
        for (key, end, expected) in [
            ("/a/", "/a0", "--prefix /a/"),
            ("/a/", "", "/a/"),
            ("a", "c", "--range a c"),
            ("a", "\0", "--from-key a"),
            ("\0", "\0", "--prefix ''"),
            ("$(é)*", "", "'$(é)*'"),
            ("a", "a\0", "--hex-keys --range 61 6100"),
            ("-w", "", "--hex-keys 2d77"),
            ("` '", "", "--hex-keys 602027"),
            ("a://b:c@d", "", "--hex-keys 613a2f2f623a634064"),
            (&" ".repeat(2_000), "", "--prefix PREFIX"),
        ] {
            let text = crate::message(&delete_refusal(Some((key.as_bytes(), end.as_bytes()))));
            assert_eq!(text.split('`').nth(1), Some(&*format!("cetera del --in-parts {expected}")));
            assert!(text.starts_with(START));
        }
    }
}
