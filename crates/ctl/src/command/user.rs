//! Implements the `user` subcommands.

use super::AUTHENTICATION;
use crate::connect::Session;
use crate::printer::Output;
use crate::prompt;
use cetera_args::exit::Exit;
use cetera_args::{Command, Flag, Invocation, print};
use cetera_proto::authpb::UserAddOptions;
use cetera_proto::etcdserverpb::{
    AuthRoleGetRequest, AuthUserAddRequest, AuthUserChangePasswordRequest, AuthUserDeleteRequest, AuthUserGetRequest,
    AuthUserGrantRoleRequest, AuthUserListRequest, AuthUserRevokeRoleRequest,
};

const PASSWD_INTERACTIVE: Flag =
    Flag::bool("interactive", "If true, read password from stdin instead of interactive terminal").default("true");

pub(super) const COMMAND: Command = Command {
    usage: "user <subcommand>",
    short: "User related commands. Use `etcdctl user --help` to see subcommands",
    long: "User related commands",
    group: AUTHENTICATION,
    children: &[
        Command::new("add <user name or user:password> [options]", "Adds a new user", add).flags(&[
            Flag::bool("interactive", "Read password from stdin instead of interactive terminal").default("true"),
            Flag::text("new-user-password", "", "Supply password from the command line flag"),
            Flag::bool("no-password", "Create a user without password (CN based auth only)"),
        ]),
        Command::new("delete <user name>", "Deletes a user", delete),
        Command::new("get <user name> [options]", "Gets detailed information of a user", get)
            .flags(&[Flag::bool("detail", "Show permissions of roles granted to the user")]),
        Command::new("list", "Lists all users", list),
        Command::new("passwd <user name> [options]", "Changes password of user", change_password)
            .flags(&[PASSWD_INTERACTIVE]),
        Command::new("grant-role <user name> <role name>", "Grants a role to a user", grant_role),
        Command::new("revoke-role <user name> <role name>", "Revokes a role from a user", revoke_role),
    ],
    ..Command::EMPTY
};

fn add(invocation: &Invocation) -> Result<(), Exit> {
    let given = name(invocation, "add")?;
    let flags = &invocation.flags;
    let (no_password, from_flag) = (flags.bool("no-password"), flags.text("new-user-password"));
    if no_password {
        invocation.warn_about_flags(&["new-user-password"], "--no-password is set");
    }
    let (name, password) = match given.split_once(':') {
        _ if no_password => (given, String::new()),
        _ if !from_flag.is_empty() => (given, from_flag.to_string()),
        Some(("", _)) => return Err(Exit::bad_args("empty user name is not allowed")),
        Some((name, password)) => (name.to_string(), password.to_string()),
        None => {
            let password = new_password(invocation, &given)?;
            (given, password)
        }
    };
    let session = Session::open(invocation)?;
    let options = Some(UserAddOptions { no_password });
    let request = AuthUserAddRequest { name: name.clone(), password, options, ..Default::default() };
    let response = session.call(&request)?;
    session.show(&Output::Changed(format!("User {name} created"), &response.header))
}

fn delete(invocation: &Invocation) -> Result<(), Exit> {
    let name = name(invocation, "delete")?;
    let session = Session::open(invocation)?;
    let request = AuthUserDeleteRequest { name: name.clone() };
    let response = session.call(&request)?;
    session.show(&Output::Changed(format!("User {name} deleted"), &response.header))
}

fn get(invocation: &Invocation) -> Result<(), Exit> {
    let name = name(invocation, "get")?;
    let session = Session::open(invocation)?;
    let request = AuthUserGetRequest { name: name.clone() };
    let response = session.call(&request)?;
    if !invocation.flags.bool("detail") {
        return session.show(&Output::User(&name, &response));
    }
    print(format!("User: {name}\n").as_bytes())?;
    for role in &response.roles {
        print(b"\n")?;
        let request = AuthRoleGetRequest { role: role.clone() };
        let response = session.call(&request)?;
        session.show(&Output::Role(role, &response))?;
    }
    Ok(())
}

fn list(invocation: &Invocation) -> Result<(), Exit> {
    invocation.require_args(0, "user list command requires no arguments")?;
    let session = Session::open(invocation)?;
    let response = session.call(&AuthUserListRequest {})?;
    session.show(&Output::Users(&response))
}

fn change_password(invocation: &Invocation) -> Result<(), Exit> {
    let name = name(invocation, "passwd")?;
    let password = match new_password(invocation, &name) {
        Ok(password) => password,
        Err(error) if invocation.flags.bool("interactive") => return Err(error),
        Err(error) => {
            // etcdctl reports "permission denied" to a script without the root role, whatever its input. Listing users
            // requires the same role and changes nothing.
            let session = Session::open(invocation)?;
            session.call(&AuthUserListRequest {})?;
            return Err(error);
        }
    };
    let session = Session::open(invocation)?;
    let request = AuthUserChangePasswordRequest { name, password, ..Default::default() };
    let response = session.call(&request)?;
    session.show(&Output::Changed("Password updated".to_string(), &response.header))
}

fn grant_role(invocation: &Invocation) -> Result<(), Exit> {
    invocation.require_args(2, "user grant command requires user name and role name as its argument")?;
    let (user, role) = (invocation.arg(0), invocation.arg(1));
    let session = Session::open(invocation)?;
    let text = format!("Role {role} is granted to user {user}");
    let request = AuthUserGrantRoleRequest { user, role };
    let response = session.call(&request)?;
    session.show(&Output::Changed(text, &response.header))
}

fn revoke_role(invocation: &Invocation) -> Result<(), Exit> {
    invocation.require_args(2, "user revoke-role requires user name and role name as its argument")?;
    let (name, role) = (invocation.arg(0), invocation.arg(1));
    let session = Session::open(invocation)?;
    let text = format!("Role {role} is revoked from user {name}");
    let request = AuthUserRevokeRoleRequest { name, role };
    let response = session.call(&request)?;
    session.show(&Output::Changed(text, &response.header))
}

fn name(invocation: &Invocation, command: &str) -> Result<String, Exit> {
    invocation.require_args(1, &format!("user {command} command requires user name as its argument"))?;
    Ok(invocation.arg(0))
}

/// Prompts twice, or with `--interactive=false` reads one line of standard input.
fn new_password(invocation: &Invocation, name: &str) -> Result<String, Exit> {
    let is_interactive = invocation.flags.bool("interactive");
    let password = match is_interactive {
        true => prompt::password(&format!("Password of {name}: "))?,
        false => prompt::read_new_password()?,
    };
    if !password.is_empty() && password.trim().is_empty() {
        return Err(Exit::bad_args("empty password: it contains only whitespace"));
    }
    if is_interactive && prompt::password(&format!("Type password of {name} again for confirmation: "))? != password {
        return Err(Exit::bad_args("given passwords are different"));
    }
    Ok(password)
}
