//! Implements `version`.

use cetera_args::exit::Exit;
use cetera_args::{API_VERSION, Command, Invocation, VERSION, print};

use super::UTILITY;

pub(super) const COMMAND: Command = Command::new("version", "Prints the version of etcdctl", run).group(UTILITY);

fn run(invocation: &Invocation) -> Result<(), Exit> {
    invocation.warn_after_args(0);
    print(format!("etcdctl version: {VERSION}\nAPI version: {API_VERSION}\n").as_bytes())
}
