//! Implements `lock`, which holds a lock while a command runs or until interrupted.

use super::CONCURRENCY;
use super::holder::{Holder, Loss, Subject, Unreleased};
use crate::connect::{Session, rpc};
use crate::job::signals::exit_by;
use crate::job::{self, Job, exit_text};
use cetera_args::exit::{ERROR, Exit};
use cetera_args::{Command, Flag, Invocation, Values, warn_always};
use cetera_etcd::concurrency::{self, Guard, Mutex};
use rustix::process::Signal;
use std::ffi::OsString;
use std::io::Write as _;
use std::os::unix::ffi::OsStringExt;
use std::os::unix::process::ExitStatusExt;
use std::process::ExitStatus;
use std::time::Duration;

pub(super) const COMMAND: Command = Command {
    usage: "lock <lockname> [exec-command arg1 arg2 ...]",
    short: "Acquires a named lock",
    long: "Acquires a named lock

With a command, lock passes on SIGHUP, SIGINT, SIGQUIT and SIGTERM, releases the lock when the command ends, and exits
with the command's status. If the lock is lost, it prints a warning, and with --kill-on-loss it stops the command.",
    group: CONCURRENCY,
    flags: &[
        Flag::int("ttl", "10", "timeout for session").seconds(),
        job::STDIN,
        Flag::bool("kill-on-loss", "stop the command and exit with code 75 if the lock is lost (Cetera only)"),
        Flag::duration("kill-after", "5s", "time between SIGTERM and SIGKILL for --kill-on-loss (Cetera only)"),
    ],
    run: Some(run),
    ..Command::EMPTY
};

const LOCK: Subject = Subject { name: "lock", expired: "session expired" };
/// The exit code of `--kill-on-loss`: `EX_TEMPFAIL`, which asks the caller to try again.
const LOCK_LOST: i32 = 75;
/// etcdctl's exit code for a command that a signal killed.
const ETCDCTL_KILLED: i32 = 255;

fn run(invocation: &Invocation) -> Result<(), Exit> {
    let Some((name, command)) = invocation.args.split_first() else {
        return Err(Exit::bad_args("lock takes a lock name argument and an optional command to execute"));
    };
    let flags = &invocation.flags;
    if command.is_empty() {
        invocation.warn_about_flags(&["stdin", "kill-on-loss", "kill-after"], "there is no command");
    } else if flags.changed("kill-after") && !flags.bool("kill-on-loss") {
        return Err(Exit::bad_args("--kill-after has no effect without --kill-on-loss"));
    }
    let ttl = match u64::try_from(flags.int("ttl")) {
        Ok(seconds @ 1..) => Duration::from_secs(seconds),
        _ => concurrency::Session::DEFAULT_TTL,
    };
    let session = Session::open(invocation)?;
    session.warn_without_server();
    session.block_on(async {
        let mut holder = Holder::new(&session, &LOCK, ttl).await?;
        let mutex = Mutex::new(&holder.lease, name);
        let guard = holder.acquire(rpc::pace(|| mutex.lock())).await?;
        if !command.is_empty() {
            return execute(holder, guard, command, flags).await;
        }
        holder.hold(guard.key(), guard.lost()).await?;
        holder.release(guard.unlock()).await?;
        holder.finish()
    })
}

/// Runs the command and releases the lock. The command's failure takes precedence, except over `--kill-on-loss`.
async fn execute(mut holder: Holder<'_>, guard: Guard, command: &[Vec<u8>], flags: &Values) -> Result<(), Exit> {
    let ended = supervise(&mut holder, &guard, command, flags).await;
    let released = match &ended {
        Ok((_, Some(loss))) => Err(Unreleased::Lost(holder.describe(loss))),
        _ => holder.release(guard.unlock()).await,
    };
    match (ended, released) {
        (_, Err(Unreleased::Lost(text))) if flags.bool("kill-on-loss") => Err(Exit::new(LOCK_LOST, text)),
        (Ok((status, _)), released) if status.success() => Ok(released?),
        (ended, released) => {
            if let Err(Unreleased::Lost(text) | Unreleased::Failed(text)) = released
                && !matches!(ended, Ok((_, Some(_))))
            {
                warn_always(text);
            }
            Err(failure(ended?.0, holder.signals.received()))
        }
    }
}

/// Runs the command with the lock's key and revision in its environment. Also returns the loss of the lock, if any.
async fn supervise(
    holder: &mut Holder<'_>,
    guard: &Guard,
    command: &[Vec<u8>],
    flags: &Values,
) -> Result<(ExitStatus, Option<Loss>), Exit> {
    let variables = [
        ("ETCD_LOCK_KEY", OsString::from_vec(guard.key().to_vec())),
        ("ETCD_LOCK_REV", guard.header().revision.to_string().into()),
    ];
    let mut job = Job::start(command, variables, flags.bool("stdin")).map_err(Exit::error)?;
    let loss = tokio::select! {
        status = job.wait(&mut holder.signals) => return Ok((status?, None)),
        loss = Loss::wait(&holder.lease, guard.key(), guard.lost()) => loss,
    };
    let text = holder.describe(&loss);
    // Writing can block, which must not keep the command alive.
    let warn = |action| tokio::task::spawn_blocking(move || warn_always(format_args!("{text}; {action}")));
    let (warned, status) = if flags.bool("kill-on-loss") {
        job.terminate();
        (warn("stopping the command"), job.kill_after(flags.duration("kill-after"), &mut holder.signals).await)
    } else {
        (warn("the command is still running (--kill-on-loss would stop it)"), job.wait(&mut holder.signals).await)
    };
    warned.await?;
    Ok((status?, Some(loss)))
}

/// Passes on the status of a failed command. If the signal that this process `received` killed it, this process ends
/// in the same way.
fn failure(status: ExitStatus, received: Option<Signal>) -> Exit {
    if let Some(signal) = received.filter(|signal| status.signal() == Some(signal.as_raw())) {
        // After a hangup, the terminal is gone.
        let _ = writeln!(std::io::stderr(), "Error: {}", exit_text(status));
        return exit_by(signal);
    }
    let code = match status.signal() {
        Some(signal) if crate::program::is_cetera() => 128 + signal,
        Some(_) => ETCDCTL_KILLED,
        None => status.code().unwrap_or(ERROR),
    };
    Exit::new(code, exit_text(status))
}
