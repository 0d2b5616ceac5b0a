//! Removes passwords from text that is about to be logged or reported as an error.
//!
//! A password is recognized by its position: in a URL before `@`, after `password=`, or after `user=NAME:`.

use std::borrow::Cow;

use crate::redact_keys;

/// Stands for a password.
pub const MASK: &str = "********";

/// Removes private keys and passwords from a message. JSON stays valid.
pub fn redact(text: &str) -> Cow<'_, str> {
    let text = redact_keys(text);
    if !text.contains(['@', '=']) {
        return text;
    }
    let text = mask_split_logins(&text);
    let mut out = String::with_capacity(text.len());
    for piece in text.split_inclusive(is_end) {
        let word = piece.trim_end_matches(is_end).trim_end_matches('\\');
        // Keys such as `user:ann@example.com` are common, so an address without a scheme must have a port.
        let is_address = word.contains("://") || word.rsplit_once('@').is_some_and(|(_, host)| host.contains(':'));
        out += &if is_address { mask_assignment(&mask_urls(word)) } else { mask_assignment(word) };
        out += &piece[word.len()..];
    }
    out.into()
}

/// Returns whether `c` ends a word of a message.
fn is_end(c: char) -> bool {
    c.is_whitespace() || c == '"'
}

/// Masks the user and password of each URL in which they span several words. They cannot contain a comma, so this never
/// crosses from one JSON field into the next.
fn mask_split_logins(text: &str) -> String {
    let has_port = |rest: &str| {
        let address = rest.split(is_end).next().and_then(|address| address.rsplit_once(':'));
        address.is_some_and(|(_, port)| port.starts_with(|c: char| c.is_ascii_digit()))
    };
    let mask = |(index, part): (usize, &str)| {
        let login = part.split(['/', ',', '\n']).next().and_then(|authority| authority.rsplit_once('@'));
        match login {
            Some((login, rest)) if index > 0 && login.contains(is_end) && has_port(rest) => {
                format!("{MASK}{}", &part[login.len()..])
            }
            _ => part.to_owned(),
        }
    };
    text.split("://").enumerate().map(mask).collect::<Vec<_>>().join("://")
}

/// Works like [`redact`] on a single argument or value, in which a password may contain any character.
pub fn redact_value(value: &str) -> String {
    mask_assignment(&mask_urls(&redact_keys(value)))
}

/// Returns a malformed or unknown flag without the text after its name, which may be a password.
pub fn redact_flag(argument: &str) -> String {
    let mut rest = argument.trim_start_matches(|c: char| c.is_alphanumeric() || "-_.".contains(c)).chars();
    match (rest.next(), rest.as_str()) {
        (_, "") => argument.to_owned(),
        (_, value) => format!("{}{MASK}", &argument[..argument.len() - value.len()]),
    }
}

/// Rejects a comma-separated list of URLs if [`redact`] would miss a password in a message about one of them.
pub fn check_url_passwords(list: &str) -> Result<(), String> {
    let items: Vec<String> = list.split(',').map(|item| redact(item).into_owned()).collect();
    let has_socket = list.contains("unix:") || list.contains("unixs:");
    if has_socket || !list.contains('@') || redact_value(list) == items.join(",") {
        return Ok(());
    }
    Err("an address contains a malformed user or password; remove them, because they have no effect".to_owned())
}

/// Masks up to the last `@` of each URL, because a password may contain `/` or `@`.
fn mask_urls(text: &str) -> String {
    let (mut out, mut parts) = (String::with_capacity(text.len()), text.split("://").enumerate().peekable());
    while let Some((index, part)) = parts.next() {
        let has_next = parts.peek().is_some();
        // In a list, the name of the next member follows the last comma.
        let url = part.rsplit_once(',').filter(|_| has_next).map_or(part, |(url, _)| url);
        let authority = url.split('/').next().unwrap_or_default();
        let start = match index {
            0 => authority.find(':').map(|colon| colon + 1),
            _ => authority.contains([':', '@']).then_some(0),
        };
        match start.zip(url.rfind('@')).filter(|(start, end)| start < end) {
            Some((start, end)) => out.extend([&part[..start], MASK, &part[end..]]),
            None => out += part,
        }
        out += if has_next { "://" } else { "" };
    }
    out
}

fn mask_assignment(text: &str) -> String {
    let lower = text.to_ascii_lowercase();
    let after = |from: usize, mark: &str| lower[from..].find(mark).map(|at| from + at + mark.len());
    let starts = [after(0, "password="), after(0, "user=").and_then(|name| after(name, ":"))];
    match starts.into_iter().flatten().min() {
        Some(start) if start < text.len() => format!("{}{MASK}", &text[..start]),
        _ => text.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn passwords_are_masked_in_messages() {
        for (text, expected) in [
            ("see https://u:p@s/s?@h:1, http://h", "see https://#@h:1, http://h"),
            (r#"{"a":"http://u:p \"w@h:1","b":"x"}"#, r#"{"a":"http://#@h:1","b":"x"}"#),
            ("a=http://u:p@h:1,b@c=http://token@h:2/x", "a=http://#@h:1,b@c=http://#@h:2/x"),
            (r#"{"error":"endpoint \"u:p@h:1\": no"}"#, r#"{"error":"endpoint \"u:#@h:1\": no"}"#),
            (r#"["\"--password=p\"","--dest-user=u:p:q"]"#, r#"["\"--password=#\"","--dest-user=u:#"]"#),
        ] {
            assert_eq!(redact(text), expected.replace('#', MASK));
        }
    }

    #[test]
    fn other_text_is_unchanged() {
        let text = "user:ann@example.com /a:b@c:1 unix:///run/a@b s3://b/a:b@c a@b=http://h:1,c@d=http://h:2 \
                    --user=root ETCD_PASSWORD= é@ @ ://";
        assert_eq!(redact(text), text);
    }

    #[test]
    fn a_password_that_a_message_would_show_is_rejected() {
        for list in ["http://u:p,w@h:1", "u:p\"w@h:1", "u:pw@h"] {
            assert!(check_url_passwords(list).is_err() && !redact_value(list).contains('w'), "{list}");
        }
        for list in [
            "",
            "h:1,h:2",
            "a=http://u:p w@h:1,b=http://u:p\"w@h:2",
            "http://u:p@h:1, http://u:p@h:2",
            "a@b=http://h:1,c@d=http://h:2",
            "h:1,unix:@a",
        ] {
            assert_eq!(check_url_passwords(list), Ok(()), "{list}");
        }
    }

    #[test]
    fn a_flag_keeps_only_its_name() {
        assert_eq!(["--a-b", "--a=", "---a b=c"].map(redact_flag), ["--a-b", "--a=", "---a ********"]);
    }
}
