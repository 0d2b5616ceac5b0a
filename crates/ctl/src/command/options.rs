//! Implements `options`.

use cetera_args::exit::Exit;
use cetera_args::{Command, Invocation, options, print};

use super::UTILITY;

pub(super) const COMMAND: Command = Command::new("options", "Show the global command-line flags", run).group(UTILITY);

fn run(invocation: &Invocation) -> Result<(), Exit> {
    invocation.warn_after_args(0);
    print(options(invocation.path[0]).as_bytes())
}
