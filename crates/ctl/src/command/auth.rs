//! Implements `auth enable`, `auth disable` and `auth status`.

use super::AUTHENTICATION;
use crate::connect::Session;
use crate::printer::Output;
use cetera_args::exit::Exit;
use cetera_args::{Command, Invocation, print};
use cetera_proto::cause::Cause;
use cetera_proto::etcdserverpb::{
    AuthDisableRequest, AuthEnableRequest, AuthRoleAddRequest, AuthStatusRequest, AuthUserGrantRoleRequest,
};

pub(super) const COMMAND: Command = Command {
    usage: "auth <enable or disable>",
    short: "Enable or disable authentication. Use `etcdctl auth --help` to see subcommands",
    long: "Enable or disable authentication",
    group: AUTHENTICATION,
    children: &[
        Command::new("enable", "Enables authentication", enable),
        Command::new("disable", "Disables authentication", disable),
        Command::new("status", "Returns authentication status", status),
    ],
    ..Command::EMPTY
};

/// Enables auth. If the root user lacks the root role, creates and grants it first.
fn enable(invocation: &Invocation) -> Result<(), Exit> {
    let session = open(invocation, "enable")?;
    let enable = || session.call(&AuthEnableRequest {});
    match enable() {
        Err(error) if error.0.reason() == Cause::RootRoleNotExist => {
            let root = || "root".to_string();
            let role = AuthRoleAddRequest { name: root() };
            session.call(&role)?;
            let grant = AuthUserGrantRoleRequest { user: root(), role: root() };
            session.call(&grant)?;
            enable()?
        }
        response => response?,
    };
    print(b"Authentication Enabled\n")
}

fn disable(invocation: &Invocation) -> Result<(), Exit> {
    let session = open(invocation, "disable")?;
    session.call(&AuthDisableRequest {})?;
    print(b"Authentication Disabled\n")
}

fn status(invocation: &Invocation) -> Result<(), Exit> {
    let session = open(invocation, "status")?;
    let response = session.call(&AuthStatusRequest {})?;
    session.show(&Output::AuthStatus(&response))
}

fn open(invocation: &Invocation, name: &str) -> Result<Session, Exit> {
    invocation.require_args(0, &format!("auth {name} command does not accept any arguments"))?;
    Session::open(invocation)
}
