//! Defines what a restore or verification reads from, works in and reports to.

use std::fmt::Display;
use std::ops::AddAssign;
use std::path::Path;
use std::sync::Arc;

use cetera_storage::revlog::{RevLogOptions, is_segment_name};
use cetera_storage::vfs::Vfs;

use crate::records::Timeline;
use crate::store::StoreErrorKind;
use crate::{Cipher, Error, Store};

/// The scratch file that holds a decoded base.
pub(super) const BASE_FILE: &str = "base.db";

pub struct Reader<'a> {
    pub store: &'a dyn Store,
    pub cipher: Option<&'a dyn Cipher>,
    pub vfs: Arc<dyn Vfs>,
    /// A directory for temporary files that nothing else uses.
    pub scratch: &'a Path,
    /// The options of the revision log in `scratch`.
    pub log: RevLogOptions,
    pub observer: &'a dyn Observer,
}

/// Follows a restore or verification. `()` ignores everything.
pub trait Observer {
    /// Reports that work on a timeline begins.
    fn timeline(&self, _number: u32, _timeline: &Timeline) {}

    fn progress(&self, _phase: Phase, _done: u64, _total: u64) {}

    /// Announces the paths and sizes of the chunks that may be read next, in order.
    fn upcoming(&self, _chunks: Vec<(String, u64)>) {}

    /// Reports a problem that does not prevent success.
    fn warn(&self, _warning: String) {}
}

impl Observer for () {}

#[derive(Copy, Clone, Debug, Eq, PartialEq)]
pub enum Phase {
    /// Counts the stored bytes of a base.
    Download,
    /// Counts the decoded bytes of a base.
    Import,
    /// Counts log entries.
    Replay,
}

#[derive(Copy, Clone, Debug, Default, Eq, PartialEq)]
pub struct Counts {
    pub bases: u64,
    pub chunks: u64,
    pub entries: u64,
    /// The number of times that the replayed state matched an archived hash or a base.
    pub hashes: u64,
}

impl AddAssign for Counts {
    fn add_assign(&mut self, other: Self) {
        self.bases += other.bases;
        self.chunks += other.chunks;
        self.entries += other.entries;
        self.hashes += other.hashes;
    }
}

impl Reader<'_> {
    /// Removes the scratch files. One that remains makes the next import fail, so errors are ignored here.
    pub(super) fn clear_scratch(&self) {
        for name in self.vfs.list(self.scratch).unwrap_or_default() {
            if name == BASE_FILE || is_segment_name(&name) {
                let _ = self.vfs.remove(&self.scratch.join(name));
            }
        }
    }

    /// Returns whether the keys can decrypt an object that is encrypted to `recipients`.
    pub(super) fn has_key(&self, recipients: &[String]) -> bool {
        let own = self.cipher.map(Cipher::recipients).unwrap_or_default();
        recipients.is_empty() || own.iter().any(|key| recipients.contains(key))
    }
}

pub(super) fn scratch_error(error: impl Display) -> Error {
    Error::Scratch(error.to_string())
}

/// Describes an error, with the flag that fixes it if there is one.
pub(super) fn explain(error: &Error) -> String {
    error.explain(crate::Flags::COMMAND)
}

/// Returns whether an error concerns one object, so that other objects may still be usable.
pub(super) fn is_damage(error: &Error) -> bool {
    match error {
        Error::Corrupt { .. } | Error::Foreign { .. } | Error::Forked { .. } | Error::Key { .. } => true,
        Error::Store(error) => error.kind != StoreErrorKind::Unavailable,
        Error::Scratch(_) | Error::Unrestorable { .. } | Error::Other(_) => false,
    }
}
