//! Chooses the hint that follows a failed request under the name `cetera`.
//!
//! Commands word their errors as etcdctl does, and need not know about hints. This module keeps the latest failed
//! requests, and explains the one that the command's error quotes. If the error quotes none, the command names it with
//! [`blame`]. A hint may ask the cluster for facts, but never changes anything.

mod access;
mod connection;
mod request;
mod target;

use std::collections::VecDeque;
use std::sync::{Mutex, MutexGuard, PoisonError};

use cetera_args::Invocation;
use cetera_args::exit::{Exit, READER_GONE};
use cetera_args::report::note;
use cetera_etcd::raw::Status;
use tokio::runtime::Builder;

pub(crate) use self::target::Target;
use super::{Config, rpc};
use crate::program::is_cetera;

/// Covers the requests that fail while a command cleans up after its first failure.
const RECENT_MAX: usize = 8;

static STATE: Mutex<State> = Mutex::new(State { target: None, recent: VecDeque::new(), blamed: None });

struct State {
    target: Option<Target>,
    /// The newest comes first.
    recent: VecDeque<Status>,
    blamed: Option<(Status, Target)>,
}

/// Records the running command and the cluster that it connects to.
pub fn begin(invocation: &Invocation, config: &Config, endpoints: &[String]) {
    state().target = is_cetera().then(|| Target::new(invocation, config, endpoints));
}

/// Names the failure to explain if the command fails. `None` withdraws an earlier one.
pub fn blame(status: Option<&Status>) {
    let blamed = status.cloned().zip(target());
    state().blamed = blamed;
}

/// Prints the blamed failure and its hint, for a command that has reported it only on standard output.
pub fn report_blamed() {
    let blamed = state().blamed.take();
    if let Some((status, target)) = blamed {
        note(format_args!("Error: {}", rpc::Error(status.clone())));
        print_blocking(&status, &target);
    }
}

/// Returns the command's cluster, or `None` under the name `etcdctl`.
pub(crate) fn target() -> Option<Target> {
    state().target.clone()
}

/// Like [`blame`], for a request to one endpoint or to another cluster.
pub(crate) fn blame_at(status: &Status, target: Option<Target>) {
    state().blamed = target.map(|target| (status.clone(), target));
}

/// Records a failed request, which the command may still retry or ignore.
pub(super) fn remember(status: &Status) {
    let recent = &mut state().recent;
    recent.retain(|other| other != status);
    recent.truncate(RECENT_MAX - 1);
    recent.push_front(status.clone());
}

/// Prints the hint for the error that has ended the command, if there is one.
pub(crate) fn explain(exit: &Exit) {
    let text = exit.text.as_deref().unwrap_or_default();
    let is_quoted = |status: &&Status| {
        (!status.message.is_empty() && text.contains(&status.message))
            || text.contains(&rpc::Error((*status).clone()).to_string())
    };
    let failure = {
        let mut state = state();
        state.blamed.take().or_else(|| state.recent.iter().find(is_quoted).cloned().zip(state.target.clone()))
    };
    if let Some((status, target)) = failure
        && exit.code != READER_GONE
        && (status.unreachable || status.reason().needs_login() || !exit.has_hint())
    {
        print_blocking(&status, &target);
    }
}

/// Prints the hint for a failure, if there is one.
pub(crate) async fn print(status: &Status, target: &Target) {
    let hint = if status.unreachable { connection::hint(target).await } else { request::hint(status, target).await };
    if let Some(hint) = hint {
        note(format_args!("Hint: {hint}"));
    }
}

/// Adds the hint for a command that was given several endpoints, but needs one.
pub(crate) fn needs_one_endpoint(exit: Exit, first: &str) -> Exit {
    let first = cetera_formats::shell_word(first.as_bytes());
    exit.hint(format_args!("every member has all keys, so name only one, as in --endpoints={first}"))
}

/// Adds the hint for a command that must be sent to the leader.
pub(crate) fn needs_leader(exit: Exit) -> Exit {
    let Some(target) = target() else { return exit };
    let status = target.command("endpoint status --cluster -w table");
    exit.hint(format_args!("pass the leader in --endpoints; to find it, run:{status}"))
}

fn print_blocking(status: &Status, target: &Target) {
    if let Ok(runtime) = Builder::new_current_thread().enable_all().build() {
        runtime.block_on(print(status, target));
        // Dropping the runtime would wait for a name lookup that has timed out.
        runtime.shutdown_background();
    }
}

fn state() -> MutexGuard<'static, State> {
    STATE.lock().unwrap_or_else(PoisonError::into_inner)
}
