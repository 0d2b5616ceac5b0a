//! Records that a member has lost the end of its write-ahead log (WAL), with entries and votes that others rely on.
//!
//! The member skips to a term beyond any that it is likely to have forgotten. That voids its lost votes, and ends the
//! term of a leader that remembers its lost entries. Until its log reaches that term, it counts as
//! [behind](crate::standing): it neither campaigns nor votes. The other voters therefore elect the next leader without
//! it, and one of them has each committed entry. The member then awaits that leader's term, in case it has lost more.

use std::io;
use std::path::Path;

use cetera_storage::vfs::{Vfs, remove_if_present};
use cetera_storage::wal::WalReader;

/// The start of the name of an empty file in `member`. The term follows.
const PREFIX: &str = "lost-log.";
/// The most terms that the lost part of a log is assumed to span. It is well below the margin of a restore.
const TERMS_MAX: u64 = 100;

pub(crate) const PROBLEM: &str = "the write-ahead log has lost its end, so acknowledged writes may be missing";

/// Explains why such a member has stopped.
pub(crate) const NO_REPAIR: &str = "Its write-ahead log has lost its end, and too few intact voters remain to repair \
    it. Its files may hold later revisions than the status shows for any member.";

/// Durably records a loss. `term` is the highest in the remaining data.
pub(crate) fn record(vfs: &dyn Vfs, member: &Path, term: u64) -> io::Result<()> {
    await_term(vfs, member, term + TERMS_MAX)
}

/// Durably records that the log is incomplete until it reaches `term`.
pub(crate) fn await_term(vfs: &dyn Vfs, member: &Path, term: u64) -> io::Result<()> {
    match vfs.create(&member.join(name(term))) {
        Err(error) if error.kind() != io::ErrorKind::AlreadyExists => Err(error),
        _ => vfs.sync_dir(member),
    }
}

/// Returns the term that `wal` has yet to reach, if any. `applied_term` is that of the checkpoint.
pub(crate) fn awaited_term(recorded: &[u64], wal: &WalReader, applied_term: u64) -> Option<u64> {
    let reached = || wal.terms().last().map_or(0, |(_, term)| *term).max(applied_term);
    recorded.iter().copied().max().filter(|term| *term > reached())
}

pub(crate) fn recorded(vfs: &dyn Vfs, member: &Path) -> io::Result<Vec<u64>> {
    Ok(vfs.list(member)?.iter().filter_map(|name| u64::from_str_radix(name.strip_prefix(PREFIX)?, 16).ok()).collect())
}

pub(crate) fn forget(vfs: &dyn Vfs, member: &Path, recorded: &[u64]) -> io::Result<()> {
    recorded
        .iter()
        .try_for_each(|term| remove_if_present(vfs, &member.join(name(*term))).and_then(|()| vfs.sync_dir(member)))
}

fn name(term: u64) -> String {
    format!("{PREFIX}{term:016x}")
}
