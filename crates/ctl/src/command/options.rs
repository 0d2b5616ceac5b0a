//! Implements `options`.

use super::UTILITY;
use crate::cli::{Command, Invocation, options, print};
use crate::exit::Exit;

pub(super) const COMMAND: Command = Command::new("options", "Show the global command-line flags", run).group(UTILITY);

fn run(invocation: &Invocation) -> Result<(), Exit> {
    invocation.warn_after_args(0);
    print(options(invocation.path[0]).as_bytes())
}
