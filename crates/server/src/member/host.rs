//! Describes the process that a member runs in.

use std::sync::atomic::AtomicBool;

use cetera_config::flags;
use cetera_net::supervisor::Supervisor;

use super::LocalSocket;

#[derive(Clone, Copy)]
pub(crate) enum Host<'a> {
    /// The process exists to run this member.
    Program(Option<&'a Supervisor>),
    /// The process belongs to another program.
    Embedding {
        /// Ends a startup that is waiting for the cluster. A program exits instead.
        is_stopping: &'a AtomicBool,
        socket: Option<&'a LocalSocket>,
    },
}

impl<'a> Host<'a> {
    pub(super) fn supervisor(self) -> Option<&'a Supervisor> {
        match self {
            Host::Program(supervisor) => supervisor,
            Host::Embedding { .. } => None,
        }
    }

    /// Returns whether the process opens `--log-outputs` when it starts.
    pub(super) fn opens_logs(self) -> bool {
        matches!(self, Host::Program(Some(_)))
    }

    pub(super) fn is_stopping(self) -> Option<&'a AtomicBool> {
        match self {
            Host::Program(_) => None,
            Host::Embedding { is_stopping, .. } => Some(is_stopping),
        }
    }

    pub(super) fn socket(self) -> Option<&'a LocalSocket> {
        match self {
            Host::Program(_) => None,
            Host::Embedding { socket, .. } => socket,
        }
    }

    /// Returns the arguments that `/debug/vars` shows without authentication. Another program's may contain secrets
    /// that the member cannot recognize.
    pub(super) fn command_line(self) -> Vec<String> {
        match self {
            Host::Program(_) => flags::shown_arguments(std::env::args_os().map(|it| it.to_string_lossy().into_owned())),
            Host::Embedding { .. } => Vec::new(),
        }
    }
}
