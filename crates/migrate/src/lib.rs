//! Implements `cetera migrate`, which checks, follows and finalizes a migration from etcd.
//!
//! This crate is internal to Cetera; see `docs/reference/stability.md`.

#![forbid(unsafe_code)]

mod check;
mod cluster;
mod finalize;
mod findings;
mod output;
mod quota;
mod session;
mod status;

use std::ffi::OsString;

use cetera_args::exit::{ERROR, Exit};
use cetera_args::{Command, Invocation};

static ROOT: Command = Command { usage: "cetera", children: &[MIGRATE], ..Command::EMPTY };

const MIGRATE: Command = Command {
    long: "Check, follow and finalize a migration from etcd.

  1. Run `cetera migrate check` and resolve its blockers.
  2. For each member, the leader last: stop etcd, start Cetera with the same flags and data
     directory, and run `cetera migrate status --wait`.
  3. Run `cetera migrate finalize` when you no longer need a way back to etcd.

The commands take etcdctl's connection flags and ETCDCTL_* variables. They exit with 0 on success,
and with 1 on a blocker, a refusal or an error.",
    persistent: &session::FLAGS,
    children: &[check::COMMAND, status::COMMAND, finalize::COMMAND],
    ..Command::new("migrate", "Check, follow and finalize a migration from etcd", no_command)
};

/// Runs the command in `args`, which start with `migrate`, and returns the process's exit code.
pub fn main(args: Vec<OsString>) -> i32 {
    let code = cetera_args::report::main(&ROOT, args, cetera_formats::message);
    if code == ERROR {
        cetera_ctl::connect::hint::report_blamed();
    }
    code
}

/// Returns the root of the command tree.
pub fn root() -> &'static Command {
    &ROOT
}

fn no_command(invocation: &Invocation) -> Result<(), Exit> {
    cetera_args::misused(invocation, "expected one of the commands check, status and finalize")
}
