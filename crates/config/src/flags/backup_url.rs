//! Redacts `--backup-url`. Credentials do not belong in the URL, but users put them there by mistake.

use super::REDACTED;

/// Returns `url` unchanged if all of its parts are known to be harmless, and otherwise only its scheme.
///
/// A secret may contain `/`, `?` or `@`, so there is no reliable way to cut it out of the URL.
pub(super) fn shown(url: &str) -> String {
    let (scheme, rest) = match url.split_once("://") {
        Some((scheme, rest)) if has_only(scheme, "+") => (&url[..scheme.len() + 3], rest),
        _ => ("", url),
    };
    let (location, query) = rest.split_once('?').unwrap_or((rest, ""));
    let forbidden: &[char] = if location.starts_with('/') { &['#', '&'] } else { &['#', '&', '@', ':'] };
    if location.contains(forbidden) || !query.split_terminator('&').all(is_harmless) {
        return format!("{scheme}{REDACTED}");
    }
    url.to_owned()
}

fn is_harmless(parameter: &str) -> bool {
    match parameter.split_once('=') {
        Some(("endpoint", value)) => has_only(&value.replace("%3A", ":").replace("%2F", "/"), ":/.-_[]"),
        Some(("region", value)) => has_only(value, "-_"),
        Some(("addressing", value)) => matches!(value, "path" | "virtual"),
        Some(("credentials", value)) => value == "instance",
        Some(("sse", value)) => matches!(&*value.replace("%3A", ":"), "AES256" | "aws:kms" | "aws:kms:dsse"),
        Some(("sse-kms-key-id", value)) => has_only(&value.replace("%3A", ":").replace("%2F", "/"), ":/-_."),
        _ => false,
    }
}

/// Returns whether `text` consists of ASCII letters, digits and `punctuation`.
fn has_only(text: &str, punctuation: &str) -> bool {
    text.chars().all(|c| c.is_ascii_alphanumeric() || punctuation.contains(c))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_harmless_urls_are_shown() {
        for url in [
            "",
            "/mnt/backup",
            "file:///mnt/etcd@prod/a:b",
            "s3://bucket/prefix?endpoint=http://127.0.0.1:9000&region=eu-west-1&addressing=path",
            "s3://bucket?endpoint=http%3A%2F%2F[::1]%3A9000&credentials=instance",
            "s3://bucket?sse=aws:kms&sse-kms-key-id=arn:aws:kms:eu-west-1:111122223333:alias/backup",
        ] {
            assert_eq!(shown(url), url);
        }
        for rest in [
            "id:secret@bucket",
            "id:sec/ret@bucket",
            "id:sec?ret@bucket",
            "id:secret/bucket",
            "secret@bucket",
            "bucket?secret",
            "bucket#secret",
            "bucket/prefix&key=secret",
            "bucket?region=a&X-Amz-Signature=secret",
            "bucket?credentials=secret",
            "bucket?addressing=secret",
            "bucket?sse=secret",
            "bucket?endpoint=http://id:secret@host",
            "bucket?endpoint=http://id:secret%40host",
            "bucket?endpoint=http://host?token=secret",
        ] {
            assert_eq!(shown(&format!("s3://{rest}")), "s3://********", "{rest}");
            assert_eq!(shown(rest), "********", "{rest}");
        }
    }
}
