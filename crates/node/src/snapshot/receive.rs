//! Receives snapshot chunks and writes them to files.

use std::path::PathBuf;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Weak};

use cetera_proto::ceterapb::{
    SegmentOffer, SnapshotChunk, SnapshotFile, SnapshotHeader, SnapshotPiece, SnapshotPosition,
};
use cetera_proto::raftpb::{self, MessageType};
use cetera_state::StateLimits;
use cetera_storage::datadir::DataDir;
use cetera_storage::revlog::{self, RevLogOptions};
use cetera_storage::vfs::{File, Vfs};

use super::kept::Kept;
use super::prepare::ReceivedSnapshot;
use super::send::skip_ended;
use super::staging::{Leftovers, Place};
use super::{CHUNK_BYTES_MAX, FILES_MAX, SnapshotError, SnapshotImport, io_error};
use crate::space::{Budget, DiskSpace, account::SnapshotNeed};

/// Bytes written back at a time. Waiting for the disk after each chunk would limit the rate of the transfer.
const WRITE_OUT_BYTES: u64 = 4 << 20;

/// Receives one snapshot at a time. A new snapshot replaces the one in progress, and reuses its segments. So does the
/// first snapshot after a restart.
pub struct SnapshotReceiver {
    place: Place,
    next_log: u32,
    in_progress: Option<Sink>,
    /// The transfers that were found at startup, until the next one takes them over.
    found: Kept,
    /// The last completed snapshot, until it is dropped or installed.
    done: Option<(u64, Weak<()>)>,
    /// The last import, until it is dropped or installed.
    import: Weak<()>,
    /// Whether the conversion of an import has run out of space.
    has_overflowed: Arc<AtomicBool>,
}

struct Sink {
    header: SnapshotHeader,
    message: raftpb::Message,
    at: SnapshotPosition,
    file: Option<Arc<dyn File>>,
    leftovers: Leftovers,
    kept: Kept,
}

impl SnapshotReceiver {
    pub(crate) fn new(
        vfs: Arc<dyn Vfs>,
        dir: &DataDir,
        options: RevLogOptions,
        limits: StateLimits,
        budget: Budget,
        next_log: u32,
        interrupted: &[u32],
    ) -> Self {
        let (member, checkpoints) = (dir.member_dir().to_owned(), dir.checkpoint_dir());
        let place = Place { vfs, member, checkpoints, options, limits, budget, need: SnapshotNeed::default() };
        let mut found = Kept::default();
        found.transfers.extend(interrupted.iter().map(|log| Leftovers::new(&place, *log)));
        Self {
            place,
            next_log,
            in_progress: None,
            found,
            done: None,
            import: Weak::new(),
            has_overflowed: Arc::default(),
        }
    }

    pub(crate) fn need(&self) -> SnapshotNeed {
        self.place.need.clone()
    }

    /// Starts to receive a snapshot in another format. Returns `None` while [`Self::is_importing`].
    ///
    /// # Errors
    /// Its files cannot be created.
    pub fn begin_import(&mut self) -> Result<Option<SnapshotImport>, SnapshotError> {
        if self.is_importing() {
            return Ok(None);
        }
        drop(self.interrupt());
        let log = self.next_log;
        self.next_log += 1;
        let import = SnapshotImport::begin(&self.place, log, self.has_overflowed.clone())?;
        self.import = Arc::downgrade(&import.leftovers().alive);
        Ok(Some(import))
    }

    /// Returns whether the last import has been neither installed nor dropped.
    pub fn is_importing(&self) -> bool {
        self.import.strong_count() > 0
    }

    /// Starts or resumes a snapshot, and returns the position of the first chunk needed. Returns the end position if
    /// the snapshot is already complete.
    ///
    /// # Errors
    /// The header is invalid, or the disk has no space for the files.
    pub fn begin(&mut self, header: &SnapshotHeader) -> Result<SnapshotPosition, SnapshotError> {
        if self.has(header.id) {
            return Ok(SnapshotPosition { file: header.files.len() as u32, offset: 0 });
        }
        if let Some(sink) = &self.in_progress
            && sink.header.id == header.id
            && sink.header.files == header.files
        {
            return Ok(sink.at);
        }
        let kept = self.interrupt();
        let message = check(header)?;
        let log = self.next_log;
        self.next_log += 1;
        let sink = self.in_progress.insert(Sink::begin(&self.place, header.clone(), message, log, kept)?);
        Ok(sink.at)
    }

    /// Ends the transfer in progress, and returns its files with those of earlier ones.
    fn interrupt(&mut self) -> Kept {
        let Some(Sink { leftovers, mut kept, .. }) = self.in_progress.take() else {
            return std::mem::take(&mut self.found);
        };
        kept.transfers.push(leftovers);
        kept
    }

    /// Returns the sorted fingerprints of the segments that the transfer in progress may be able to skip.
    pub fn kept(&self) -> Vec<u64> {
        self.in_progress.as_ref().map(|sink| sink.kept.fingerprints()).unwrap_or_default()
    }

    /// Returns whether transfers were found at startup, and have been neither removed nor taken over by another.
    pub fn has_found(&self) -> bool {
        !self.found.transfers.is_empty()
    }

    /// Removes those transfers if the wait for another `has_expired`, or if the disk is nearly full.
    pub fn review_found(&mut self, has_expired: bool) {
        if has_expired {
            self.found = Kept::default();
        }
        yield_space(&mut self.found, &self.place);
    }

    /// Writes the next chunk of snapshot `id` and returns the position after it. Blocks on an fsync at the end of each
    /// file.
    ///
    /// # Errors
    /// After [`SnapshotError::OutOfOrder`], nothing has changed. Any other error abandons the snapshot.
    pub fn chunk(&mut self, id: u64, chunk: &SnapshotChunk) -> Result<SnapshotPosition, SnapshotError> {
        self.piece(id, &SnapshotPiece { at: chunk.at, data: chunk.data.clone(), offer: None })
    }

    /// Like [`SnapshotReceiver::chunk`], but also takes an offer. The position is unchanged if the segment is needed.
    ///
    /// # Errors
    /// As for a chunk.
    pub fn piece(&mut self, id: u64, piece: &SnapshotPiece) -> Result<SnapshotPosition, SnapshotError> {
        let sink = self.in_progress.as_mut().filter(|sink| sink.header.id == id).ok_or(SnapshotError::OutOfOrder)?;
        if piece.at != Some(sink.at) {
            return Err(SnapshotError::OutOfOrder);
        }
        let written = match &piece.offer {
            Some(offer) => sink.reuse(&self.place, offer),
            None => sink.write(&self.place, &piece.data),
        };
        if let Err(error) = &written {
            let rest: u64 = sink.header.files.iter().skip(sink.at.file as usize).map(|file| file.bytes).sum();
            self.in_progress = None;
            self.place.note_failure(error, rest);
        }
        written
    }

    /// Makes the files of snapshot `id` durable after its last chunk and returns it. Returns `None` if it was already
    /// returned.
    ///
    /// # Errors
    /// Chunks are missing ([`SnapshotError::OutOfOrder`], after which the transfer can resume), or the disk failed.
    pub fn finish(&mut self, id: u64) -> Result<Option<ReceivedSnapshot>, SnapshotError> {
        if self.has(id) {
            return Ok(None);
        }
        let sink = self.in_progress.take_if(|sink| sink.header.id == id).ok_or(SnapshotError::OutOfOrder)?;
        if (sink.at.file as usize) < sink.header.files.len() {
            self.in_progress = Some(sink);
            return Err(SnapshotError::OutOfOrder);
        }
        let Sink { header, message, leftovers, .. } = sink;
        leftovers.sync_names(&self.place)?;
        self.done = Some((id, Arc::downgrade(&leftovers.alive)));
        Ok(Some(ReceivedSnapshot { place: self.place.clone(), message, header, leftovers }))
    }

    fn has(&self, id: u64) -> bool {
        self.done.as_ref().is_some_and(|(done, alive)| *done == id && alive.strong_count() > 0)
    }

    /// Returns the ID and position of the snapshot in progress.
    pub fn position(&self) -> Option<(u64, SnapshotPosition)> {
        self.in_progress.as_ref().map(|sink| (sink.header.id, sink.at))
    }

    /// Abandons the snapshot in progress and removes its files, if it is still at position `at`.
    pub fn abandon(&mut self, at: (u64, SnapshotPosition)) {
        if self.position() == Some(at) {
            self.in_progress = None;
        }
    }
}

impl Drop for SnapshotReceiver {
    fn drop(&mut self) {
        self.interrupt().transfers.iter_mut().for_each(|transfer| transfer.kept = true);
    }
}

/// Removes the kept segments if the disk is nearly full.
fn yield_space(kept: &mut Kept, place: &Place) {
    let is_low = |space: DiskSpace| {
        space.free.is_some_and(|free| Budget { checkpoints: space.checkpoint, ..place.budget }.spare(free) == 0)
    };
    if !kept.transfers.is_empty() && is_low(DiskSpace::at(place.vfs.as_ref(), &place.checkpoints)) {
        *kept = Kept::default();
    }
}

fn check(header: &SnapshotHeader) -> Result<raftpb::Message, SnapshotError> {
    let invalid = SnapshotError::Invalid;
    let message = header.message.clone().ok_or(invalid("header has no Raft message"))?;
    let index = message.snapshot.as_ref().and_then(|snapshot| snapshot.metadata.as_ref()).map_or(0, |meta| meta.index);
    if message.r#type() != MessageType::MsgSnap || index == 0 {
        return Err(invalid("header does not describe a snapshot"));
    }
    let (first, segments) = header.files.split_first().ok_or(invalid("header lists no files"))?;
    if first.segment.is_some() || segments.iter().any(|file| file.segment.is_none()) || segments.len() >= FILES_MAX {
        return Err(invalid("header has an invalid file list"));
    }
    let mut ids: Vec<u32> = segments.iter().filter_map(|file| file.segment).collect();
    ids.sort_unstable();
    if ids.windows(2).any(|pair| pair[0] == pair[1]) || header.files.iter().any(|file| file.bytes == 0) {
        return Err(invalid("header lists a duplicate or empty file"));
    }
    Ok(message)
}

impl Sink {
    fn begin(
        place: &Place,
        header: SnapshotHeader,
        message: raftpb::Message,
        log: u32,
        mut kept: Kept,
    ) -> Result<Self, SnapshotError> {
        let kept_bytes = kept.select(place.vfs.as_ref(), &header.files);
        let bytes = header.files.iter().fold(0, |sum, file| file.bytes.saturating_add(sum));
        place.check_space(bytes..=bytes, kept_bytes)?;
        let leftovers = Leftovers::create(place, log)?;
        Ok(Self { header, message, at: SnapshotPosition::default(), file: None, leftovers, kept })
    }

    fn path(&self, of: &SnapshotFile) -> PathBuf {
        match of.segment {
            None => self.leftovers.checkpoint.clone(),
            Some(id) => self.leftovers.log_dir.join(revlog::segment_name(id)),
        }
    }

    fn reuse(&mut self, place: &Place, offer: &SegmentOffer) -> Result<SnapshotPosition, SnapshotError> {
        let file = self.header.files.get(self.at.file as usize).filter(|_| self.at.offset == 0);
        let Some(of @ SnapshotFile { segment: Some(id), .. }) = file else {
            return Err(SnapshotError::Invalid("offer is not at the start of a segment"));
        };
        let path = self.path(of);
        if self.kept.take(place.vfs.as_ref(), offer, *id, &path).map_err(io_error(&path))? {
            self.at.file += 1;
        }
        Ok(self.at)
    }

    fn write(&mut self, place: &Place, data: &[u8]) -> Result<SnapshotPosition, SnapshotError> {
        let invalid = SnapshotError::Invalid;
        let of = *self.header.files.get(self.at.file as usize).ok_or(invalid("chunk is past the last file"))?;
        if data.is_empty() || data.len() > CHUNK_BYTES_MAX || self.at.offset + data.len() as u64 > of.bytes {
            return Err(invalid("chunk has an invalid length"));
        }
        if self.at.offset == 0 {
            yield_space(&mut self.kept, place);
        }
        let path = self.path(&of);
        let file = match self.file.take() {
            Some(file) => file,
            None => place.vfs.create(&path).map_err(io_error(&path))?,
        };
        file.write_at(&[data], self.at.offset).map_err(io_error(&path))?;
        let behind = SnapshotPosition { file: self.at.file, offset: self.at.offset + data.len() as u64 };
        let piece = self.at.offset - self.at.offset % WRITE_OUT_BYTES;
        if behind.offset >= of.bytes.min(piece + WRITE_OUT_BYTES) {
            file.write_out(piece, behind.offset - piece);
        }
        if behind.offset == of.bytes {
            file.sync_data().map_err(io_error(&path))?;
            // This lets a transfer after a power failure find the file.
            self.leftovers.sync_names(place)?;
        } else {
            self.file = Some(file);
        }
        self.at = skip_ended(behind, self.header.files.iter().map(|file| file.bytes));
        Ok(self.at)
    }
}
