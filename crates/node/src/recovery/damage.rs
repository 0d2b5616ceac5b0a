//! Decides which startup errors mean that stored data is damaged, and adds the remedy to them.

use std::{fmt, io};

use cetera_mvcc::RestoreError as StoreError;
use cetera_state::RestoreError;
use cetera_storage::checkpoint::CheckpointError;
use cetera_storage::revlog::LogError;
use cetera_storage::wal::WalError;

const REPLACE: &str = "replace this member: move its data directory and any --wal-dir aside, run `etcdctl member \
    remove` and `etcdctl member add`, and start it with the printed settings (with --initial-cluster-state=auto, skip \
    both commands)";
const SALVAGE: &str = "salvage the data: stop all members, run `cetera util snapshot salvage DATA_DIR FILE` on each, \
    and take the file with the highest revision, or a backup if that is as new; an undamaged member may be behind. Then \
    move their data directories and any --wal-dir aside, and run `cetera util snapshot restore FILE` for each with its \
    --data-dir, --name, --initial-cluster and --initial-advertise-peer-urls";

/// Gives both remedies, because a damaged member may be unable to tell whether it has peers.
pub(super) fn explain(error: impl fmt::Display) -> String {
    format!("{error}. If the other members have a quorum, {REPLACE}. Otherwise, {SALVAGE}")
}

pub(super) fn alone(error: impl fmt::Display) -> String {
    format!("{error}; no other member can repair it, so {SALVAGE}")
}

pub(super) fn of_wal(error: WalError) -> String {
    match &error {
        WalError::Corrupt { .. } | WalError::Gap { .. } => explain(error),
        WalError::NewerFormat { .. } => of_format(error),
        WalError::Io { error: cause, .. } => of_io(&error, cause),
        _ => error.to_string(),
    }
}

pub(super) fn of_checkpoint(error: CheckpointError) -> String {
    match &error {
        CheckpointError::Corrupt { .. } => explain(error),
        CheckpointError::NewerFormat { .. } => of_format(error),
        CheckpointError::Io { error: cause, .. } => of_io(&error, cause),
    }
}

pub(super) fn of_state(error: RestoreError) -> String {
    match &error {
        RestoreError::Fatal(_) => error.to_string(),
        RestoreError::Store(StoreError::Log(LogError::Io { source, .. })) => of_io(&error, source),
        _ => explain(error),
    }
}

pub(super) fn of_io(error: impl fmt::Display, cause: &io::Error) -> String {
    /// The same on every supported system.
    const EIO: i32 = 5;
    let is_damage = cause.raw_os_error() == Some(EIO) || cause.kind() == io::ErrorKind::InvalidData;
    if is_damage { explain(error) } else { error.to_string() }
}

/// No checksum covers a file's format.
fn of_format(error: impl fmt::Display) -> String {
    explain(format_args!(
        "{error}; use the release that wrote it. If no newer release has run here, the file is corrupt"
    ))
}
