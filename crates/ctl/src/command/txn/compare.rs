//! Parses a transaction comparison: `target("key") op "value"`.

use cetera_args::exit::{Exit, INVALID_INPUT};
use cetera_args::warn_ignored;
use cetera_formats::{parse_int, quote, scan_quoted};
use cetera_proto::etcdserverpb::Compare;
use cetera_proto::etcdserverpb::compare::{CompareResult, CompareTarget, TargetUnion};

pub(super) fn parse(line: &[u8]) -> Result<Compare, Exit> {
    condition(line).map_err(|text| Exit::new(INVALID_INPUT, text))
}

fn condition(line: &[u8]) -> Result<Compare, String> {
    let shown = super::excerpt(line);
    let Some(paren) = line.iter().position(|&b| b == b'(') else {
        return Err(format!("malformed comparison: {shown}"));
    };
    let target = String::from_utf8_lossy(&line[..paren]);
    let Parts { key, op, value } = match parts(&line[paren + 1..]) {
        (parts, true) => parts,
        (Parts { key, op, value }, false) => {
            let (key, value) = (quote(&key), quote(&value));
            return Err(format!("malformed comparison: {shown}; got {target}({key}) {op} {value}"));
        }
    };
    let text = String::from_utf8_lossy(&value).into_owned();
    let number = |base| parse_int(&text, base).map_err(|_| format!("invalid txn compare request: {shown}"));
    let cmp = || match op.as_str() {
        "=" => Ok(CompareResult::Equal),
        "!=" => Ok(CompareResult::NotEqual),
        ">" => Ok(CompareResult::Greater),
        "<" => Ok(CompareResult::Less),
        _ => Err(format!("malformed comparison: {shown} (unknown result op {op})")),
    };
    let (result, target, operand) = match &*target {
        "ver" | "version" => (cmp()?, CompareTarget::Version, TargetUnion::Version(number(10)?)),
        "c" | "create" => (cmp()?, CompareTarget::Create, TargetUnion::CreateRevision(number(10)?)),
        "m" | "mod" => (cmp()?, CompareTarget::Mod, TargetUnion::ModRevision(number(10)?)),
        "val" | "value" => (cmp()?, CompareTarget::Value, TargetUnion::Value(value.into())),
        "lease" => (cmp()?, CompareTarget::Lease, TargetUnion::Lease(number(16)?)),
        _ => return Err(format!("malformed comparison: {shown} (unknown target {target})")),
    };
    let (result, target) = (result as i32, target as i32);
    Ok(Compare { result, target, key: key.into(), target_union: Some(operand), ..Default::default() })
}

#[derive(Default)]
struct Parts {
    key: Vec<u8>,
    op: String,
    value: Vec<u8>,
}

/// Parses as much of `"key") op "value"` as possible, and returns whether it was complete.
fn parts(text: &[u8]) -> (Parts, bool) {
    let mut parts = Parts::default();
    let done = (|| {
        let (key, rest) = scan_quoted(text.trim_ascii_start())?;
        parts.key = key;
        let rest = rest.strip_prefix(b")")?.trim_ascii_start();
        let end = rest.iter().position(u8::is_ascii_whitespace).unwrap_or(rest.len());
        if end == 0 {
            return None;
        }
        parts.op = String::from_utf8_lossy(&rest[..end]).into_owned();
        let (value, rest) = scan_quoted(rest[end..].trim_ascii_start())?;
        if !rest.is_empty() {
            warn_ignored(&[rest.trim_ascii().to_vec()], "write one comparison per line");
        }
        parts.value = value;
        Some(())
    })();
    (parts, done.is_some())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn conditions() {
        use CompareResult::{Equal, Greater, NotEqual};
        for (line, key, result, target, operand) in [
            ("create(\"t\") = \"0\"", "t", Equal, CompareTarget::Create, TargetUnion::CreateRevision(0)),
            ("val(\"a b\")   != `x`", "a b", NotEqual, CompareTarget::Value, TargetUnion::Value("x".into())),
            ("m(\"k\") > \"12\" and more", "k", Greater, CompareTarget::Mod, TargetUnion::ModRevision(12)),
            ("lease(\"k\") = \"1f\"", "k", Equal, CompareTarget::Lease, TargetUnion::Lease(0x1f)),
        ] {
            let parsed = condition(line.as_bytes()).unwrap();
            assert_eq!((parsed.result(), parsed.target()), (result, target), "{line}");
            assert_eq!((parsed.key, parsed.target_union), (key.into(), Some(operand)), "{line}");
        }
    }

    #[test]
    fn errors() {
        let error = |line: &str| condition(line.as_bytes()).unwrap_err();
        assert_eq!(error("nothing"), "malformed comparison: nothing");
        assert_eq!(error("bogus(\"t\") = \"0\""), "malformed comparison: bogus(\"t\") = \"0\" (unknown target bogus)");
        assert_eq!(error("ver(\"t\")=\"0\""), "malformed comparison: ver(\"t\")=\"0\"; got ver(\"t\") =\"0\" \"\"");
        assert_eq!(error("ver(t) = \"0\""), "malformed comparison: ver(t) = \"0\"; got ver(\"\")  \"\"");
        assert_eq!(error("ver(\"t\") = \"x\""), "invalid txn compare request: ver(\"t\") = \"x\"");
    }
}
