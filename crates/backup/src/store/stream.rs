//! Adapts downloads to [`Read`] and uploads to [`Write`].

use std::io::{self, Read, Write};
use std::mem::take;
use std::sync::Arc;

use bytes::{Buf, Bytes};
use cetera_archive::store::{StoreError, Upload};
use cetera_storage::vfs::background::{Activity, DISK};

use super::{Backend, DISCARD_TIMEOUT, Download, Mode, Parts, failure::Failure};

pub(super) struct Reader {
    download: Box<dyn Download>,
    path: String,
    buffer: Bytes,
}

impl Reader {
    pub(super) fn new(download: Box<dyn Download>, path: &str) -> Self {
        Self { download, path: path.to_owned(), buffer: Bytes::new() }
    }
}

impl Read for Reader {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        if self.buffer.is_empty() {
            self.buffer = self.download.next().map_err(|failure| io::Error::other(failure.of("read", &self.path)))?;
        }
        let len = out.len().min(self.buffer.len());
        self.buffer.copy_to_slice(&mut out[..len]);
        Ok(len)
    }
}

pub(super) struct Writer {
    backend: Arc<dyn Backend>,
    path: String,
    buffer: Vec<u8>,
    /// Starts with the first full part. A smaller object takes a single request.
    parts: Option<Box<dyn Parts>>,
    /// Keeps an upload that lost a part from being completed.
    failure: Option<Failure>,
}

impl Writer {
    pub(super) fn new(backend: Arc<dyn Backend>, path: &str) -> Self {
        Self { backend, path: path.to_owned(), buffer: Vec::new(), parts: None, failure: None }
    }

    fn send_part(&mut self) -> Result<(), Failure> {
        let parts = match &mut self.parts {
            Some(parts) => parts,
            none => none.insert(self.backend.start_upload(&self.path)?),
        };
        parts.send(take(&mut self.buffer).into())
    }

    fn complete(&mut self) -> Result<(), Failure> {
        self.failure.take().map_or(Ok(()), Err)?;
        let rest = Bytes::from(take(&mut self.buffer));
        let Some(parts) = &mut self.parts else { return self.backend.write(&self.path, rest, Mode::Replace) };
        if !rest.is_empty() {
            parts.send(rest)?;
        }
        parts.complete()?;
        self.parts = None;
        Ok(())
    }
}

impl Write for Writer {
    fn write(&mut self, data: &[u8]) -> io::Result<usize> {
        let part_bytes = self.backend.part_bytes();
        if self.failure.is_none() && self.buffer.len() == part_bytes {
            // This also holds back the reads that produce the data.
            DISK.yield_to_log();
            let _backup = DISK.begin(Activity::Backup);
            self.failure = self.send_part().err();
        }
        if let Some(failure) = &self.failure {
            return Err(io::Error::other(failure.clone().of("write", &self.path)));
        }
        let room = part_bytes - self.buffer.len();
        let len = data.len().min(room);
        self.buffer.reserve_exact(room);
        self.buffer.extend_from_slice(&data[..len]);
        Ok(len)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Upload for Writer {
    fn finish(mut self: Box<Self>) -> Result<(), StoreError> {
        self.complete().map_err(|failure| failure.of("write", &self.path))
    }
}

impl Drop for Writer {
    fn drop(&mut self) {
        if let Some(parts) = &mut self.parts {
            // If this fails, the parts stay invisible until the sweep or the bucket's lifecycle rule removes them.
            let _ = parts.discard(DISCARD_TIMEOUT);
        }
    }
}
