//! Explains a missing login, a failed login and a denied request.

use cetera_formats::quote;

use super::Target;

/// A hint has a placeholder instead of a longer key.
const KEY_BYTES_MAX: usize = 256;

pub(super) fn missing_login(target: &Target) -> Option<String> {
    let flag = target.flag("user");
    let variable = if target.is_destination() { "" } else { ", or set ETCDCTL_USER=NAME" };
    target.user().is_none().then(|| format!("authentication is enabled; log in with {flag} NAME{variable}"))
}

/// Omits the user's name, which may contain the password.
pub(super) fn failed_login(target: &Target) -> String {
    let (user, password) = (target.flag("user"), target.flag("password"));
    let is_inherited = |flag: &str, variable: &str| {
        !target.is_destination()
            && !target.invocation.flags.changed(flag)
            && std::env::var_os(variable).is_some_and(|value| !value.is_empty())
    };
    let has_password_flag = target.invocation.flags.changed(&password[2..]);
    let user = if is_inherited("user", "ETCDCTL_USER") { "ETCDCTL_USER" } else { &user };
    let password = match is_inherited("password", "ETCDCTL_PASSWORD") {
        true => "ETCDCTL_PASSWORD",
        false if has_password_flag => &password,
        false => return format!("check the name in {user}, and its password"),
    };
    match target.user().is_some_and(|name| name.contains(':')) {
        true => format!("{password} is set, so all of {user} is the name; give the password only once"),
        false => format!("check the name in {user}, and the password in {password}"),
    }
}

pub(super) fn denied(target: &Target) -> Option<String> {
    let flag = target.flag("user");
    let user = match target.user() {
        Some("root") => return None,
        Some(user) => user,
        None if target.config.token.is_some() => {
            return Some("the user of --auth-jwt-token lacks permission; use another user's token".to_owned());
        }
        // The request had no user, or that of the client certificate.
        None => return Some(format!("log in with {flag} NAME as a user that has permission, such as root")),
    };
    let name = quote(user.as_bytes());
    let access = match target.name() {
        "get" | "watch" | "history" | "ls" | "du" | "export" => "read",
        "make-mirror" if !target.is_destination() => "read",
        "put" | "del" | "edit" | "lock" | "elect" | "txn" | "import" | "make-mirror" => "readwrite",
        "lease" => return Some(format!("{name} needs permission for every leased key; or log in with {flag} root")),
        _ => return Some(format!("{name} lacks the root role; log in with {flag} root")),
    };
    let (scope, keys) = keys(target).unwrap_or((" --prefix", vec![b"PREFIX".to_vec()]));
    let keys: Vec<&[u8]> = keys.iter().map(Vec::as_slice).collect();
    // A grant to an existing role would affect its other users, and replace its permission for the same keys.
    Some(format!(
        "{name} lacks permission for these keys; root can grant it through a new ROLE:{}{}{}",
        target.command("role add ROLE"),
        target.command_with(&format!("role grant-permission ROLE {access}{scope}"), &keys),
        target.command_with("user grant-role", &[user.as_bytes(), b"ROLE"]),
    ))
}

/// Returns the flag and the arguments of `role grant-permission` for the command's keys, if its arguments name them.
fn keys(target: &Target) -> Option<(&'static str, Vec<Vec<u8>>)> {
    let (flags, mut args) = (&target.invocation.flags, target.invocation.args.clone());
    let is_set = |name| flags.changed(name) && flags.bool(name);
    // A lease also needs permission for its other keys.
    if is_set("hex-keys") || flags.changed("lease") {
        return None;
    }
    if target.name() == "watch" {
        args.truncate(target.invocation.dash.unwrap_or(args.len()));
    }
    let first = args.first().cloned().or_else(|| matches!(target.name(), "ls" | "du").then(Vec::new))?;
    let (scope, keys) = match target.name() {
        "get" | "del" | "watch" if is_set("prefix") => (" --prefix", vec![first]),
        "get" | "del" if is_set("from-key") => (" --from-key", vec![first]),
        "get" | "del" | "watch" if args.len() <= 2 => ("", args),
        "put" | "edit" | "history" => ("", vec![first]),
        "ls" | "du" | "export" => (" --prefix", vec![first]),
        "lock" | "elect" => (" --prefix", vec![[&first[..], b"/"].concat()]),
        _ => return None,
    };
    keys.iter().all(|key| key.len() <= KEY_BYTES_MAX).then_some((scope, keys))
}
