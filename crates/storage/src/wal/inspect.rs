//! Reads a log without opening it for writing. Nothing here changes the disk.

use std::{io, ops::Range, path::Path};

use bytes::Bytes;

use super::{
    Wal, WalError, WalReader,
    format::{HeaderFault, SegmentHeader, correct_header},
    recover::{self, Access, Recovery, Scope},
    segment,
};
use crate::vfs::{Vfs, list_if_present, read_file};

/// Distinguishes a log from every other log, except its own copies.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct WalIdentity {
    /// Chosen at random when the log was created.
    pub salt: u64,
    /// As given to [`Wal::create`].
    pub metadata: Bytes,
}

/// The contents of a log, as [`Wal::open`] would find them.
pub struct WalContents {
    /// As given to [`Wal::create`].
    pub metadata: Bytes,
    /// The last hard state.
    pub state: Option<Bytes>,
    /// The epoch of the last open.
    pub epoch: u32,
    /// The segment and offset of the end of the log. Of two copies, the more recent one has the greater value.
    pub end: (u64, u64),
    /// The entries.
    pub reader: WalReader,
    /// Why [`Wal::open`] fails, if the last segment was truncated or deleted. [`WalReader::copy_from`] truncates too.
    pub lost: Option<String>,
}

impl Wal {
    /// Reads the identity of the log in `dir` from any intact segment header. Returns `None` if there is no log.
    pub fn identity(vfs: &dyn Vfs, dir: &Path) -> Result<Option<WalIdentity>, WalError> {
        let failed = |path: &Path, error: io::Error| WalError::Io { doing: "read", path: path.to_owned(), error };
        let names = list_if_present(vfs, dir).map_err(|error| failed(dir, error))?;
        let mut corrupt = None;
        for name in names.iter().filter(|name| segment::sequence_of(name).is_some()) {
            let file = dir.join(name);
            // A running member may have released the segment since it was listed.
            let Some(mut start) = read_file(vfs, &file).map_err(|error| failed(&file, error))? else { continue };
            if SegmentHeader::decode(&start).is_err() {
                // Reading the log reports the damage. A wrong correction would yield a foreign identity.
                correct_header(&mut start);
            }
            return match SegmentHeader::decode(&start) {
                Ok(SegmentHeader { salt, metadata, .. }) => Ok(Some(WalIdentity { salt, metadata })),
                Err(HeaderFault::Newer(format)) => Err(WalError::NewerFormat { file, format }),
                Err(HeaderFault::Bad) => {
                    corrupt.get_or_insert(WalError::Corrupt { file, offset: 0, reason: "invalid segment header" });
                    continue;
                }
            };
        }
        corrupt.map_or(Ok(None), Err)
    }

    /// Reads and verifies the whole log in `dir`. It may begin at any index: see [`WalReader::range`].
    pub fn inspect(vfs: &dyn Vfs, dir: &Path) -> Result<WalContents, WalError> {
        WalContents::read(vfs, dir, Scope::Whole)
    }

    /// Returns the segments and offsets of the data that no claim covers, in which damage looks like a torn write.
    pub fn unsealed(vfs: &dyn Vfs, dir: &Path) -> Result<Range<(u64, u64)>, WalError> {
        let Recovery { synced, data_end, .. } = recover::read(vfs, dir, u64::MAX, Access::ReadOnly, Scope::Whole)?;
        Ok((synced.sequence, synced.offset)..(data_end.sequence, data_end.offset))
    }
}

impl WalContents {
    pub(super) fn read(vfs: &dyn Vfs, dir: &Path, scope: Scope<'_>) -> Result<Self, WalError> {
        let Recovery { metadata, state, epoch, end, map, lost, .. } =
            recover::read(vfs, dir, u64::MAX, Access::ReadOnly, scope)?;
        let lost = lost.map(|error| error.to_string());
        Ok(Self { metadata, state, epoch, end: (end.sequence, end.offset), reader: WalReader::new(map), lost })
    }
}
