//! Implements `lock`, which holds a lock while a command runs or until interrupted.

use super::CONCURRENCY;
use super::signal::Stop;
use crate::cli::{Command, Flag, Invocation};
use crate::connect::{Session, rpc, show};
use crate::exit::{ERROR, Exit};
use crate::printer::{Format, Output};
use cetera_etcd::concurrency::{self, Guard, Mutex};
use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::{OsStrExt, OsStringExt};
use std::os::unix::process::ExitStatusExt;
use std::process::ExitStatus;
use std::time::Duration;

pub(super) const COMMAND: Command = Command {
    usage: "lock <lockname> [exec-command arg1 arg2 ...]",
    short: "Acquires a named lock",
    group: CONCURRENCY,
    flags: &[Flag::int("ttl", "10", "timeout for session")],
    run: Some(run),
    ..Command::EMPTY
};

fn run(invocation: &Invocation) -> Result<(), Exit> {
    let Some((name, command)) = invocation.args.split_first() else {
        return Err(Exit::bad_args("lock takes a lock name argument and an optional command to execute"));
    };
    let ttl = match u64::try_from(invocation.flags.int("ttl")) {
        Ok(seconds @ 1..) => Duration::from_secs(seconds),
        _ => concurrency::Session::DEFAULT_TTL,
    };
    let session = Session::open(invocation)?;
    session.warn_without_server();
    session.block_on(async {
        let lease = concurrency::Session::with_ttl(&session.without_timeout(), ttl).await.map_err(rpc::Error::from)?;
        // Until now, Ctrl-C has its default effect, which also ends the wait for an unreachable server.
        let stop = Stop::new()?;
        let result = hold(&lease, stop, session.format, name, command).await;
        // etcdctl lets the lease expire instead of revoking it.
        lease.orphan();
        result
    })
}

async fn hold(
    lease: &concurrency::Session,
    mut stop: Stop,
    format: Format,
    name: &[u8],
    command: &[Vec<u8>],
) -> Result<(), Exit> {
    let mutex = Mutex::new(lease, name);
    let guard = tokio::select! {
        locked = mutex.lock() => locked.map_err(rpc::concurrency_error)?,
        () = stop.wait() => {
            // The canceled attempt deletes its key in the background.
            lease.settled().await;
            return Err(Exit::error("context canceled"));
        }
    };
    if !command.is_empty() {
        let result = execute(&guard, command).await;
        return result.and(guard.unlock().await.map_err(rpc::concurrency_error));
    }
    let held = rpc::get(lease.client(), guard.key().clone()).await?;
    if held.kvs.is_empty() {
        return Err(Exit::error("lock lost on init"));
    }
    show(format, &Output::Get(&held))?;
    tokio::select! {
        () = stop.wait() => guard.unlock().await.map_err(rpc::concurrency_error),
        _ = lease.lost() => Err(Exit::error("session expired")),
    }
}

/// Runs the command with the lock's key and revision in its environment, and passes on its exit code.
async fn execute(guard: &Guard, command: &[Vec<u8>]) -> Result<(), Exit> {
    let revision = guard.header().revision;
    let program = OsStr::from_bytes(&command[0]);
    let status = tokio::process::Command::new(program)
        .args(command[1..].iter().map(|a| OsStr::from_bytes(a)))
        .env("ETCD_LOCK_KEY", OsString::from_vec(guard.key().to_vec()))
        .env("ETCD_LOCK_REV", revision.to_string())
        .status()
        .await
        .map_err(|e| Exit::error(cannot_run(program, &e)))?;
    match status.code() {
        Some(0) => Ok(()),
        code => Err(Exit::new(code.unwrap_or(ERROR), exit_text(status))),
    }
}

/// Formats a failure to start a program as Go's `os/exec` does.
pub(super) fn cannot_run(program: &OsStr, error: &std::io::Error) -> String {
    let program = program.to_string_lossy();
    match error.kind() {
        std::io::ErrorKind::NotFound if !program.contains('/') => {
            format!("exec: {}: executable file not found in $PATH", cetera_formats::quote(program.as_bytes()))
        }
        std::io::ErrorKind::NotFound => format!("fork/exec {program}: no such file or directory"),
        std::io::ErrorKind::PermissionDenied => format!("fork/exec {program}: permission denied"),
        _ => format!("fork/exec {program}: {error}"),
    }
}

pub(super) fn exit_text(status: ExitStatus) -> String {
    match (status.code(), status.signal()) {
        (Some(code), _) => format!("exit status {code}"),
        (None, Some(9)) => "signal: killed".to_string(),
        (None, Some(15)) => "signal: terminated".to_string(),
        (None, Some(2)) => "signal: interrupt".to_string(),
        (None, signal) => format!("signal: {}", signal.unwrap_or_default()),
    }
}
