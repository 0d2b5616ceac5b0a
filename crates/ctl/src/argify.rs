//! Splits an input line into arguments, as etcdctl's `Argify` does.

use cetera_formats::scan_quoted;

/// No command needs this many words, and each takes far more memory than its text.
const WORDS_MAX: usize = 100_000;

/// Splits at whitespace, honoring single and double quotes. Fails on an invalid escape in double quotes.
pub(crate) fn argify(line: &[u8]) -> Result<Vec<Vec<u8>>, String> {
    let mut args = Vec::new();
    let mut rest = line;
    let mut is_unclosed = false;
    let mut skip_quote = || {
        is_unclosed = true;
        1
    };
    while let Some(&first) = rest.first() {
        if args.len() > WORDS_MAX {
            return Err("the line has too many words; put quotes around a value that contains spaces".to_owned());
        }
        let taken = match first {
            b if b.is_ascii_whitespace() => 1,
            b'\'' => match rest[1..].iter().position(|&b| b == b'\'') {
                Some(end) => {
                    args.push(rest[1..=end].to_vec());
                    end + 2
                }
                None => skip_quote(),
            },
            b'"' => match closing_quote(rest) {
                Some(end) => {
                    let (content, _) = scan_quoted(&rest[..=end]).ok_or("invalid syntax")?;
                    args.push(content);
                    end + 1
                }
                None => skip_quote(),
            },
            _ => {
                let end = rest.iter().position(u8::is_ascii_whitespace).unwrap_or(rest.len());
                args.push(rest[..end].to_vec());
                end
            }
        };
        rest = &rest[taken..];
    }
    if is_unclosed {
        cetera_args::warn("ignoring a quote that is not closed on its line");
    }
    Ok(args)
}

fn closing_quote(text: &[u8]) -> Option<usize> {
    let mut at = 1;
    while at < text.len() {
        match text[at] {
            b'"' => return Some(at),
            b'\\' => at += 2,
            _ => at += 1,
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    fn split(line: &str) -> Vec<String> {
        argify(line.as_bytes()).unwrap().into_iter().map(|a| String::from_utf8(a).unwrap()).collect()
    }

    #[test]
    fn splits_arguments_like_etcdctl() {
        assert_eq!(split("put key1 \"overwrote-key1\""), ["put", "key1", "overwrote-key1"]);
        assert_eq!(split("put  'a b'\t\"c \\\"d\""), ["put", "a b", "c \"d"]);
        assert_eq!(split("get a --prefix\r"), ["get", "a", "--prefix"]);
        assert_eq!(split("put k \"\" ''"), ["put", "k", "", ""]);
        assert_eq!(split("   "), Vec::<String>::new());
        assert!(argify(b"put \"\\q\"").is_err());
    }
}
