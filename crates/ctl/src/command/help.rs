//! Implements `help`.

use cetera_args::{Command, run_help};

use super::UTILITY;

pub(super) const COMMAND: Command = Command {
    usage: "help [command]",
    short: "Help about any command",
    long: "Help provides help for any command in the application.\nSimply type etcdctl help [path to command] for full details.",
    group: UTILITY,
    run: Some(run_help),
    ..Command::EMPTY
};
