//! Creates the next segment in advance, because filling a segment with zeros takes too long to do during an append.

use std::{path::PathBuf, sync::Arc};

use super::{
    WalError,
    format::SegmentHeader,
    segment::{self, Fill, Segment, Spare},
};
use crate::vfs::Vfs;

/// A job that creates the next segment independently of the log; see `Wal::prepare_job`.
pub struct PrepareJob {
    pub(super) vfs: Arc<dyn Vfs>,
    pub(super) dir: PathBuf,
    pub(super) header: SegmentHeader,
    pub(super) segment_bytes: u64,
    pub(super) spare: Option<Spare>,
    pub(super) writes_zeros: bool,
}

/// The outcome of a [`PrepareJob`], for `Wal::install`.
pub struct Prepared {
    pub(super) segment: Result<Segment, WalError>,
}

impl PrepareJob {
    /// Only reserves the space of a new file. Zeros make small syncs faster, but double the bytes that the log writes.
    pub fn without_zeros(self) -> Self {
        Self { writes_zeros: false, ..self }
    }

    /// Runs the job. Recycling a file costs two syncs; a new file may be filled with zeros in pieces. Calls `rest`
    /// after each piece, so that the caller can yield the disk to the log's more urgent writes.
    pub fn run(self, mut rest: impl FnMut()) -> Prepared {
        let Self { vfs, dir, header, segment_bytes, spare, writes_zeros } = self;
        let fill = if writes_zeros { Fill::Zeros(&mut rest) } else { Fill::Reserve };
        Prepared { segment: segment::make(&*vfs, &dir, &header, segment_bytes, spare, fill) }
    }
}
