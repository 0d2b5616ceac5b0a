//! What stands between clients and members: `etcd gateway`, which passes bytes on, and `etcd grpc-proxy`, which passes
//! calls on.
//!
//! Neither keeps anything on a disk, and neither is ever a reason to wait: what a client sends is with a member at once.

#![forbid(unsafe_code)]

/// One line of the log: its level, its message, and fields.
macro_rules! say {
    ($($line:tt)*) => { cetera_log::line!($($line)*) };
}

mod discover;
pub mod gateway;
pub mod grpc;

pub use cetera_discovery::srv::Target;
pub use gateway::parse_endpoint;

use std::ffi::OsString;

use cetera_cli::Command;
use cetera_cli::exit::Exit;

static ROOT: Command = Command {
    usage: "etcd",
    short: "between clients and members: one port for all of them",
    children: &[gateway::COMMAND, grpc::COMMAND],
    is_terse: true,
    ..Command::EMPTY
};

/// Whether `word`, the first of a command line, is for [`main`].
pub fn knows(word: &str) -> bool {
    ROOT.children.iter().any(|command| command.name() == word)
}

/// Runs the command that `args` (without the program's name) ask for. Returns the exit code of the process.
pub fn main(args: Vec<OsString>) -> i32 {
    cetera_cli::main(&ROOT, args)
}

/// Runs a proxy until it fails. It has no state to put in order: a signal ends the process as it is.
fn run(serving: impl Future<Output = Result<(), String>>) -> Result<(), Exit> {
    let args: Vec<String> = std::env::args_os().map(|arg| arg.to_string_lossy().into_owned()).collect();
    say!(Info, "Running: ", "args" = args);
    cetera_net::open_files::raise().map_err(Exit::error)?;
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build()?;
    runtime.block_on(serving).map_err(Exit::error)
}

/// Tells systemd, for units of the type `notify`, that clients are served now.
fn tell_systemd() {
    if let Err(error) = sd_notify::notify(&[sd_notify::NotifyState::Ready]) {
        say!(Error, "failed to notify systemd for readiness", "error" = error.to_string());
    }
}
