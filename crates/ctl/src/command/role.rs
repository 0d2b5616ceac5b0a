//! Implements the `role` subcommands.

use super::AUTHENTICATION;
use crate::connect::Session;
use crate::printer::Output;
use cetera_args::exit::Exit;
use cetera_args::{Command, Flag, Invocation};
use cetera_etcd::prefix_end;
use cetera_proto::authpb::Permission;
use cetera_proto::authpb::permission::Type;
use cetera_proto::etcdserverpb::{
    AuthRoleAddRequest, AuthRoleDeleteRequest, AuthRoleGetRequest, AuthRoleGrantPermissionRequest, AuthRoleListRequest,
    AuthRoleRevokePermissionRequest,
};

pub(super) const COMMAND: Command = Command {
    usage: "role <subcommand>",
    short: "Role related commands. Use `etcdctl role --help` to see subcommands",
    long: "Role related commands",
    group: AUTHENTICATION,
    children: &[
        Command::new("add <role name>", "Adds a new role", add),
        Command::new("delete <role name>", "Deletes a role", delete),
        Command::new("get <role name>", "Gets detailed information of a role", get),
        Command::new("list", "Lists all roles", list),
        Command::new(
            "grant-permission [options] <role name> <permission type> <key> [endkey]",
            "Grants a key to a role",
            grant,
        )
        .flags(&[
            Flag::bool("prefix", "grant a prefix permission"),
            Flag::bool(
                "from-key",
                "grant a permission of keys that are greater than or equal to the given key using byte compare",
            ),
        ]),
        Command::new("revoke-permission <role name> <key> [endkey]", "Revokes a key from a role", revoke).flags(&[
            Flag::bool("prefix", "revoke a prefix permission"),
            Flag::bool(
                "from-key",
                "revoke a permission of keys that are greater than or equal to the given key using byte compare",
            ),
        ]),
    ],
    ..Command::EMPTY
};

/// The smallest possible key. As a range end, it means "no upper bound".
const ZERO: &[u8] = b"\0";

fn add(invocation: &Invocation) -> Result<(), Exit> {
    let name = name(invocation, "add")?;
    let session = Session::open(invocation)?;
    let request = AuthRoleAddRequest { name: name.clone() };
    let response = session.call(&request)?;
    session.show(&Output::Changed(format!("Role {name} created"), &response.header))
}

fn delete(invocation: &Invocation) -> Result<(), Exit> {
    let role = name(invocation, "delete")?;
    let session = Session::open(invocation)?;
    let request = AuthRoleDeleteRequest { role: role.clone() };
    let response = session.call(&request)?;
    session.show(&Output::Changed(format!("Role {role} deleted"), &response.header))
}

fn get(invocation: &Invocation) -> Result<(), Exit> {
    let role = name(invocation, "get")?;
    let session = Session::open(invocation)?;
    let request = AuthRoleGetRequest { role: role.clone() };
    let response = session.call(&request)?;
    session.show(&Output::Role(&role, &response))
}

fn list(invocation: &Invocation) -> Result<(), Exit> {
    invocation.require_args(0, "role list command requires no arguments")?;
    let session = Session::open(invocation)?;
    let response = session.call(&AuthRoleListRequest {})?;
    session.show(&Output::Roles(&response))
}

fn grant(invocation: &Invocation) -> Result<(), Exit> {
    invocation.warn_after_args(4);
    if invocation.args.len() < 3 {
        let text = "role grant command requires role name, permission type, and key [endkey] as its argument";
        return Err(Exit::bad_args(text));
    }
    let access = match invocation.arg(1).to_uppercase().as_str() {
        "READ" => Type::Read,
        "WRITE" => Type::Write,
        "READWRITE" => Type::Readwrite,
        _ => return Err(Exit::bad_args(format!("invalid permission type: {}", invocation.arg(1)))),
    };
    let (key, end) = range(invocation, 2)?;
    let session = Session::open(invocation)?;
    let perm = Some(Permission { perm_type: access as i32, key: key.into(), range_end: end.into() });
    let request = AuthRoleGrantPermissionRequest { name: invocation.arg(0), perm };
    let response = session.call(&request)?;
    session.show(&Output::Changed(format!("Role {} updated", request.name), &response.header))
}

fn revoke(invocation: &Invocation) -> Result<(), Exit> {
    invocation.warn_after_args(3);
    if invocation.args.len() < 2 {
        let text = "role revoke-permission command requires role name and key [endkey] as its argument";
        return Err(Exit::bad_args(text));
    }
    let (key, end) = range(invocation, 1)?;
    let (role, shown) = (invocation.arg(0), invocation.arg(1));
    let what = match &end[..] {
        b"" => format!("key {shown}"),
        ZERO => format!("range [{shown}, <open ended>"),
        end => format!("range [{shown}, {})", String::from_utf8_lossy(end)),
    };
    let text = format!("Permission of {what} is revoked from role {role}");
    let session = Session::open(invocation)?;
    let request = AuthRoleRevokePermissionRequest { role, key: key.into(), range_end: end.into() };
    let response = session.call(&request)?;
    session.show(&Output::Changed(text, &response.header))
}

fn name(invocation: &Invocation, command: &str) -> Result<String, Exit> {
    invocation.require_args(1, &format!("role {command} command requires role name as its argument"))?;
    Ok(invocation.arg(0))
}

/// Parses the key range from the flags and the arguments starting at `first`. The end is empty for a single key.
fn range(invocation: &Invocation, first: usize) -> Result<(Vec<u8>, Vec<u8>), Exit> {
    let (prefix, from_key) = (invocation.flags.bool("prefix"), invocation.flags.bool("from-key"));
    let (key, end) = (invocation.args[first].clone(), invocation.args.get(first + 1));
    let both = || Exit::bad_args("--from-key and --prefix flags are mutually exclusive");
    if let Some(end) = end.filter(|end| key.is_empty() && !end.is_empty()) {
        cetera_args::warn_ignored(std::slice::from_ref(end), "a range cannot start at the empty key");
    }
    match end {
        _ if key.is_empty() && prefix && from_key => Err(both()),
        // Keys cannot be empty, so use the smallest key.
        _ if key.is_empty() => Ok((ZERO.to_vec(), if prefix || from_key { ZERO.to_vec() } else { Vec::new() })),
        Some(_) if prefix => Err(Exit::bad_args("unexpected endkey argument with --prefix flag")),
        Some(_) if from_key => Err(Exit::bad_args("unexpected endkey argument with --from-key flag")),
        Some(end) => Ok((key, end.clone())),
        None if prefix && from_key => Err(both()),
        None if prefix => {
            let end = prefix_end(&key).to_vec();
            Ok((key, end))
        }
        None => Ok((key, if from_key { ZERO.to_vec() } else { Vec::new() })),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    static ROLE: Command = COMMAND;

    fn of(words: &[&str]) -> Result<(String, String), Exit> {
        let words = words.iter().map(|word| word.as_bytes().to_vec()).collect();
        let grant = ROLE.children.iter().find(|command| command.name() == "grant-permission").expect("a command");
        let call = cetera_args::parse_line(grant, words).map_err(Exit::bad_args)?;
        let text = |bytes: Vec<u8>| String::from_utf8(bytes).expect("text");
        range(&call, 0).map(|(key, end)| (text(key), text(end)))
    }

    #[test]
    fn ranges() {
        for (words, key, end) in [
            (&["k"][..], "k", ""),
            (&["a", "c"], "a", "c"),
            (&["a/", "--prefix"], "a/", "a0"),
            (&["a", "--from-key"], "a", "\0"),
            (&["", "--prefix"], "\0", "\0"),
            (&["", "--from-key"], "\0", "\0"),
            (&[""], "\0", ""),
        ] {
            assert_eq!(of(words), Ok((key.to_string(), end.to_string())), "{words:?}");
        }
        for words in [&["a", "b", "--prefix"][..], &["a", "b", "--from-key"], &["a", "--prefix", "--from-key"]] {
            assert_eq!(of(words).map_err(|exit| exit.code), Err(cetera_args::exit::BAD_ARGS), "{words:?}");
        }
    }
}
