//! Renders the permissions of a role.

use cetera_etcd::prefix_end;
use cetera_proto::authpb::Permission;
use cetera_proto::authpb::permission::Type;

/// The range end that means "no upper bound".
const OPEN: &[u8] = b"\0";

pub(super) fn text(out: &mut Vec<u8>, name: &str, permissions: &[Permission]) {
    out.extend_from_slice(format!("Role {name}\n").as_bytes());
    let has_full_access = name == "root" && permissions.is_empty();
    for (title, access) in [("KV Read:\n", Type::Read), ("KV Write:\n", Type::Write)] {
        out.extend_from_slice(title.as_bytes());
        if has_full_access {
            out.extend_from_slice(b"\t[, <open ended>\n");
        }
        let included = |p: &&Permission| p.perm_type() == access || p.perm_type() == Type::Readwrite;
        permissions.iter().filter(included).for_each(|p| out.extend(range(&p.key, &p.range_end)));
    }
}

/// Formats a key or range, and names the prefix if the range is one.
fn range(key: &[u8], end: &[u8]) -> Vec<u8> {
    let mut line: Vec<u8> = match end {
        b"" => [&b"\t"[..], key].concat(),
        OPEN => [&b"\t["[..], key, b", <open ended>"].concat(),
        _ => [&b"\t["[..], key, b", ", end, b")"].concat(),
    };
    if !key.is_empty() && !end.is_empty() && prefix_end(key) == end {
        line.extend([&b" (prefix "[..], key, b")"].concat());
    }
    line.push(b'\n');
    line
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shown(name: &str, permissions: &[(Type, &str, &str)]) -> String {
        let permission = |&(access, key, end): &(Type, &str, &str)| Permission {
            perm_type: access as i32,
            key: key.to_owned().into(),
            range_end: end.to_owned().into(),
        };
        let permissions: Vec<_> = permissions.iter().map(permission).collect();
        let mut out = Vec::new();
        text(&mut out, name, &permissions);
        String::from_utf8(out).expect("text")
    }

    #[test]
    fn ranges_and_prefixes() {
        let all = [
            (Type::Readwrite, "k", ""),
            (Type::Read, "pub/", "pub0"),
            (Type::Write, "a", "c"),
            (Type::Read, "z", "\0"),
        ];
        assert_eq!(
            shown("r", &all),
            "Role r\nKV Read:\n\tk\n\t[pub/, pub0) (prefix pub/)\n\t[z, <open ended>\nKV Write:\n\tk\n\t[a, c)\n"
        );
        assert_eq!(shown("r", &[]), "Role r\nKV Read:\nKV Write:\n");
        assert_eq!(shown("root", &[]), "Role root\nKV Read:\n\t[, <open ended>\nKV Write:\n\t[, <open ended>\n");
    }
}
