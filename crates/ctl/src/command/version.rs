//! Implements `version`.

use super::UTILITY;
use crate::cli::{API_VERSION, Command, Invocation, VERSION, print};
use crate::exit::Exit;

pub(super) const COMMAND: Command = Command {
    usage: "version",
    short: "Prints the version of etcdctl",
    group: UTILITY,
    run: Some(run),
    ..Command::EMPTY
};

fn run(_: &Invocation) -> Result<(), Exit> {
    print(format!("etcdctl version: {VERSION}\nAPI version: {API_VERSION}\n").as_bytes())
}
