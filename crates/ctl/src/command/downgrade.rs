//! Implements `downgrade validate`, `downgrade enable` and `downgrade cancel`.

use super::MAINTENANCE;
use crate::connect::Session;
use crate::printer::Output;
use cetera_args::exit::Exit;
use cetera_args::{Command, Invocation};
use cetera_proto::etcdserverpb::DowngradeRequest;
use cetera_proto::etcdserverpb::downgrade_request::DowngradeAction;

pub(super) const COMMAND: Command = Command {
    usage: "downgrade <TARGET_VERSION>",
    short: "Downgrade related commands. Use `etcdctl downgrade --help` to see subcommands",
    long: "Downgrade related commands",
    group: MAINTENANCE,
    children: &[
        Command::new("validate <TARGET_VERSION>", "Validate downgrade capability before starting downgrade", validate),
        Command::new("enable <TARGET_VERSION>", "Start a downgrade action to cluster", enable),
        Command::new("cancel", "Cancel the ongoing downgrade action to cluster", cancel),
    ],
    ..Command::EMPTY
};

fn validate(invocation: &Invocation) -> Result<(), Exit> {
    send(invocation, "validate", DowngradeAction::Validate, version(invocation)?)
}

fn enable(invocation: &Invocation) -> Result<(), Exit> {
    send(invocation, "enable", DowngradeAction::Enable, version(invocation)?)
}

fn cancel(invocation: &Invocation) -> Result<(), Exit> {
    invocation.warn_after_args(0);
    send(invocation, "cancel", DowngradeAction::Cancel, String::new())
}

fn send(invocation: &Invocation, name: &'static str, action: DowngradeAction, version: String) -> Result<(), Exit> {
    let session = Session::open(invocation)?;
    let request = DowngradeRequest { action: action as i32, version };
    let response = session.call(&request)?;
    session.show(&Output::Downgrade(name, &response))
}

fn version(invocation: &Invocation) -> Result<String, Exit> {
    match invocation.args.len() {
        0 => Err(Exit::bad_args("TARGET_VERSION not provided")),
        1 if invocation.args[0].is_empty() => Err(Exit::bad_args("target version not provided")),
        1 => Ok(invocation.arg(0)),
        _ => Err(Exit::bad_args("too many arguments")),
    }
}
