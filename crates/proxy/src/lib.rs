//! Implements `etcd gateway`, a TCP proxy, and `etcd grpc-proxy`, a gRPC proxy.
//!
//! This crate is internal to Cetera; see `docs/reference/stability.md`.
//!
//! Neither stores client data on disk.

#![forbid(unsafe_code)]

macro_rules! say {
    ($($line:tt)*) => { cetera_log::line!($($line)*) };
}

mod discover;
pub mod gateway;
pub mod grpc;
mod supervision;

use std::ffi::OsString;

use cetera_args::Command;
use cetera_args::exit::Exit;
use cetera_formats::redact_value;

static ROOT: Command = Command {
    usage: "etcd",
    short: "Run a proxy in front of a cluster",
    children: &[gateway::COMMAND, grpc::COMMAND],
    is_terse: true,
    ..Command::EMPTY
};

/// Returns whether `word` is a subcommand that [`main`] handles.
pub fn knows(word: &str) -> bool {
    ROOT.children.iter().any(|command| command.name() == word)
}

/// Tokio starts all of its workers at once, and each has its own heap.
const WORKERS_MAX: usize = 16;

/// Runs the command that `args` (without the program name) select, and returns the exit code.
pub fn main(args: Vec<OsString>) -> i32 {
    cetera_args::main(&ROOT, args)
}

/// Returns the root of the command tree.
pub fn root() -> &'static Command {
    &ROOT
}

/// Runs a proxy until it fails or a signal terminates it.
fn run(serving: impl Future<Output = Result<(), String>>) -> Result<(), Exit> {
    let args: Vec<String> = std::env::args_os().map(|arg| redact_value(&arg.to_string_lossy())).collect();
    say!(Info, "Running: ", "args" = args);
    cetera_net::open_files::raise().map_err(Exit::error)?;
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(workers()?).enable_all().build()?;
    supervision::start(&runtime)?;
    runtime.block_on(serving).map_err(Exit::error)
}

/// Returns the number of worker threads. Tokio would panic on a bad value of its variable.
fn workers() -> Result<usize, Exit> {
    match std::env::var("TOKIO_WORKER_THREADS").ok().filter(|text| !text.is_empty()) {
        None => Ok(std::thread::available_parallelism().map_or(1, usize::from).min(WORKERS_MAX)),
        Some(text) => (text.trim().parse().ok().filter(|workers| *workers > 0))
            .ok_or_else(|| Exit::error(format!("TOKIO_WORKER_THREADS must be a positive number, but is {text:?}"))),
    }
}

/// Reports readiness to systemd (`Type=notify`).
fn tell_systemd() {
    supervision::SUPERVISOR.ready();
}
