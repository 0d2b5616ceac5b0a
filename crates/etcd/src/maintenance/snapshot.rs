//! Downloads, verifies and saves database snapshots.

use super::MemberClient;
use super::destination::Destination;
use crate::Error;
use crate::stream::awaited;
use crate::sync::lock;
use crate::transport::stream::Receiver;
use ::bytes::Bytes;
use cetera_proto::etcdserverpb::{SnapshotRequest, SnapshotResponse};
use cetera_proto::services::MethodId;
use futures_core::Stream;
use sha2::{Digest, Sha256};
use std::fs::{self, File, OpenOptions};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::pin::{Pin, pin};
use std::sync::{Condvar, Mutex, PoisonError};
use std::task::{Context, Poll, ready};
use tokio::sync::mpsc;

/// The size of the checksum at the end of a snapshot.
const CHECKSUM_BYTES: usize = 32;
/// A database is a multiple of this size, so the remainder shows whether a checksum follows (Go's `hasChecksum`).
const PAGE_BYTES: u64 = 512;
/// The number of 32 KiB chunks that can be queued for the writer.
const MAX_QUEUED_CHUNKS: usize = 32;

impl MemberClient {
    /// Starts downloading a snapshot of the member's database.
    ///
    /// `etcdutl snapshot restore` can restore a cluster from the saved file.
    ///
    /// ```no_run
    /// # async fn example(client: cetera_etcd::Client) -> Result<(), cetera_etcd::Error> {
    /// client.member_at("127.0.0.1:2379")?.snapshot().await?.save("backup.db").await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe, like every [read](crate#cancel-safety).
    pub async fn snapshot(&self) -> Result<Snapshot, Error> {
        let (first, responses) = self.client.request_stream(MethodId::Snapshot, &SnapshotRequest {}).await?;
        Ok(Snapshot::new(first, responses))
    }
}

/// A snapshot download, as a [`Stream`] of chunks.
///
/// The checksum is verified at the end of the stream. If the stream fails, discard all its chunks.
pub struct Snapshot {
    first: Option<Bytes>,
    responses: Receiver<SnapshotResponse>,
    version: String,
    size: u64,
    received: u64,
    checksum: Checksum,
    done: bool,
}

impl Snapshot {
    fn new(first: SnapshotResponse, responses: Receiver<SnapshotResponse>) -> Snapshot {
        let SnapshotResponse { remaining_bytes, blob, version, .. } = first;
        let size = remaining_bytes.saturating_add((blob.len() + CHECKSUM_BYTES) as u64);
        Snapshot { first: Some(blob), responses, version, size, received: 0, checksum: Checksum::new(), done: false }
    }

    /// Returns the storage version, which is the etcd version to restore the snapshot with.
    ///
    /// Empty before etcd 3.6, and during the first seconds of a new cluster.
    pub fn version(&self) -> &str {
        &self.version
    }

    /// Returns the total size in bytes.
    pub fn size(&self) -> u64 {
        self.size
    }

    /// Returns the number of bytes received so far.
    pub fn received(&self) -> u64 {
        self.received
    }

    /// Saves the snapshot to `path`.
    ///
    /// The data is written to `<path>.part`, verified, synced to disk and then renamed, which replaces any existing
    /// file. A symbolic link is followed. A pipe, a device or a descriptor such as `/dev/stdout` is written directly,
    /// so after an error it may have received part of the snapshot.
    ///
    /// # Errors
    ///
    /// Returns [`Error::File`] if the file cannot be written, or [`Error::DamagedSnapshot`] if the checksum does not
    /// match. Returns [`Error::Invalid`] if you have already read from the stream.
    ///
    /// # Cancel safety
    ///
    /// This method is not cancel safe. Dropping its future abandons the download. A regular file is replaced only by a
    /// complete snapshot.
    pub async fn save(self, path: impl AsRef<Path>) -> Result<(), Error> {
        self.save_with(path, |_| {}).await
    }

    /// Works like [`Snapshot::save`], but calls `on_progress` after each chunk.
    ///
    /// ```no_run
    /// # async fn example(client: cetera_etcd::Client) -> Result<(), cetera_etcd::Error> {
    /// let snapshot = client.member_at("127.0.0.1:2379")?.snapshot().await?;
    /// snapshot.save_with("backup.db", |s| print!("\r{} %", 100 * s.received() / s.size())).await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Cancel safety
    ///
    /// This method is not cancel safe. Dropping its future abandons the download. A regular file is replaced only by a
    /// complete snapshot.
    pub async fn save_with(mut self, path: impl AsRef<Path>, on_progress: impl FnMut(&Snapshot)) -> Result<(), Error> {
        if self.first.is_none() {
            return Err(Error::Invalid("cannot save a snapshot that was already read; request a new one".to_owned()));
        }
        let path = path.as_ref().to_path_buf();
        let (chunks, waiting) = mpsc::channel(MAX_QUEUED_CHUNKS);
        let writing = tokio::task::spawn_blocking(move || match Destination::of(&path) {
            Destination::File(file) => write(&file, waiting),
            Destination::Stream => write_stream(&path, waiting).map_err(|e| format!("{}: {e}", path.display())),
        });
        let sent = self.send(chunks, on_progress).await;
        let written = writing.await.unwrap_or_else(|panic| Err(panic.to_string()));
        sent?;
        written.map_err(|cause| Error::File { cause })
    }

    async fn send(&mut self, chunks: mpsc::Sender<Chunk>, mut on_progress: impl FnMut(&Snapshot)) -> Result<(), Error> {
        while let Some(chunk) = self.try_next().await? {
            on_progress(self);
            if chunks.send(Chunk::Next(chunk)).await.is_err() {
                // The writer failed and returns the error itself.
                return Ok(());
            }
        }
        let _ = chunks.send(Chunk::Complete).await;
        Ok(())
    }

    /// Adds a chunk to the checksum, or verifies the checksum at the end of the stream (`None`).
    fn take(&mut self, blob: Option<Bytes>) -> Option<Result<Bytes, Error>> {
        if let Some(blob) = blob {
            self.received += blob.len() as u64;
            self.checksum.add(&blob);
            return Some(Ok(blob));
        }
        self.done = true;
        let valid = self.received % PAGE_BYTES == CHECKSUM_BYTES as u64 && self.checksum.matches();
        (!valid).then_some(Err(Error::DamagedSnapshot))
    }
}

awaited!(Snapshot, Bytes, "chunk");

impl Stream for Snapshot {
    type Item = Result<Bytes, Error>;
    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        let this = &mut *self;
        if this.done {
            return Poll::Ready(None);
        }
        if let Some(first) = this.first.take() {
            return Poll::Ready(this.take(Some(first)));
        }
        // `message` is cancel safe, so each poll can use a new future.
        let response = ready!(pin!(this.responses.message()).poll(cx));
        Poll::Ready(match response {
            Ok(response) => this.take(response.map(|response| response.blob)),
            Err(status) => {
                this.done = true;
                Some(Err(status.into()))
            }
        })
    }
}

impl std::fmt::Debug for Snapshot {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Snapshot").field("size", &self.size).field("received", &self.received).finish_non_exhaustive()
    }
}

/// Verifies a stream that ends with the SHA-256 of the preceding bytes.
struct Checksum {
    before: Sha256,
    last: Vec<u8>,
}

impl Checksum {
    fn new() -> Checksum {
        Checksum { before: Sha256::new(), last: Vec::with_capacity(CHECKSUM_BYTES) }
    }

    fn add(&mut self, bytes: &[u8]) {
        let (early, late) = bytes.split_at(bytes.len().saturating_sub(CHECKSUM_BYTES));
        let pushed_out = (self.last.len() + late.len()).saturating_sub(CHECKSUM_BYTES);
        self.before.update(&self.last[..pushed_out]);
        self.last.drain(..pushed_out);
        self.before.update(early);
        self.last.extend_from_slice(late);
    }

    fn matches(&self) -> bool {
        self.before.clone().finalize()[..] == self.last
    }
}

enum Chunk {
    Next(Bytes),
    /// The snapshot is complete and verified.
    Complete,
}

static PARTS_IN_USE: Mutex<Vec<PathBuf>> = Mutex::new(Vec::new());
static PART_RELEASED: Condvar = Condvar::new();

/// Reserves a temporary file within this process. The writer of a canceled save outlives its future, and would
/// otherwise overwrite or remove the file of the next attempt.
struct PartLock(PathBuf);

impl PartLock {
    fn acquire(part: &Path) -> PartLock {
        // Two attempts may spell the directory differently.
        let resolve = || Some(Path::new(".").join(part).parent()?.canonicalize().ok()?.join(part.file_name()?));
        let part = resolve().unwrap_or_else(|| part.to_path_buf());
        let parts = PART_RELEASED.wait_while(lock(&PARTS_IN_USE), |parts| parts.contains(&part));
        parts.unwrap_or_else(PoisonError::into_inner).push(part.clone());
        PartLock(part)
    }
}

impl Drop for PartLock {
    fn drop(&mut self) {
        lock(&PARTS_IN_USE).retain(|part| *part != self.0);
        PART_RELEASED.notify_all();
    }
}

/// Writes the chunks to a temporary file, and renames it to `path` once it is complete.
fn write(path: &Path, mut chunks: mpsc::Receiver<Chunk>) -> Result<(), String> {
    let mut name = path.as_os_str().to_os_string();
    name.push(".part");
    let part = PathBuf::from(name);
    let _exclusive = PartLock::acquire(&part);
    let failed = |path: &Path, e: io::Error| format!("{}: {e}", path.display());
    let written = write_part(&part, &mut chunks).map_err(|e| failed(&part, e));
    let renamed = written.and_then(|()| rename_durably(&part, path).map_err(|e| failed(path, e)));
    if renamed.is_err() {
        // Best effort: the original error matters more.
        let _ = fs::remove_file(&part);
    }
    renamed
}

fn write_part(part: &Path, chunks: &mut mpsc::Receiver<Chunk>) -> io::Result<()> {
    let mut options = OpenOptions::new();
    options.write(true).create(true).truncate(true);
    // The snapshot contains all keys and password hashes, so restrict it to its owner.
    #[cfg(unix)]
    std::os::unix::fs::OpenOptionsExt::mode(&mut options, 0o600);
    let file = options.open(part)?;
    write_chunks(&file, chunks)?;
    file.sync_all()
}

fn write_stream(path: &Path, mut chunks: mpsc::Receiver<Chunk>) -> io::Result<()> {
    let file = Destination::open_stream(path)?;
    write_chunks(&file, &mut chunks)?;
    let kind = file.metadata()?.file_type();
    #[cfg(unix)]
    let is_disk = std::os::unix::fs::FileTypeExt::is_block_device(&kind);
    #[cfg(not(unix))]
    let is_disk = false;
    // Pipes and character devices cannot be synced.
    if kind.is_file() || is_disk { file.sync_all() } else { Ok(()) }
}

fn write_chunks(mut file: &File, chunks: &mut mpsc::Receiver<Chunk>) -> io::Result<()> {
    loop {
        match chunks.blocking_recv() {
            Some(Chunk::Next(bytes)) => file.write_all(&bytes)?,
            Some(Chunk::Complete) => return Ok(()),
            None => return Err(io::Error::other("the snapshot download was interrupted")),
        }
    }
}

fn rename_durably(part: &Path, path: &Path) -> io::Result<()> {
    fs::rename(part, path)?;
    // Sync the directory to make the rename durable. `File::open` cannot open a directory on Windows.
    if cfg!(unix) {
        let directory = path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."));
        File::open(directory)?.sync_all()?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::thread;
    use std::time::Duration;

    #[test]
    fn a_canceled_save_does_not_touch_the_file_of_the_next_one() {
        let dir = tempfile::tempdir().unwrap();
        fs::create_dir(dir.path().join("sub")).unwrap();
        let start = |name: &str, data: &'static str| {
            let (path, (chunks, waiting)) = (dir.path().join(name), mpsc::channel(2));
            chunks.blocking_send(Chunk::Next(data.into())).unwrap();
            (chunks, thread::spawn(move || write(&path, waiting)))
        };
        let (canceled, first) = start("db", "old");
        while !dir.path().join("db.part").exists() {
            thread::yield_now();
        }
        let (chunks, second) = start("sub/../db", "new");
        // A writer that does not wait opens the file during this time.
        thread::sleep(Duration::from_millis(100));
        drop(canceled);
        first.join().unwrap().unwrap_err();
        chunks.blocking_send(Chunk::Complete).unwrap();
        second.join().unwrap().unwrap();
        assert_eq!(fs::read(dir.path().join("db")).unwrap(), b"new");
    }

    #[test]
    fn the_checksum_is_verified_for_any_chunk_size() {
        let mut file = vec![7; 1000];
        file.extend_from_slice(&Sha256::digest(&file));
        for size in [1, 5, 31, 32, 33, 500, 1032] {
            let mut checksum = Checksum::new();
            file.chunks(size).for_each(|chunk| checksum.add(chunk));
            assert!(checksum.matches(), "{size}");
        }
        file[500] = 8;
        let mut checksum = Checksum::new();
        checksum.add(&file);
        assert!(!checksum.matches());
    }
}
