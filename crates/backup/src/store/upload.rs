//! Uploads an object in parts. One part is in flight while the caller fills the next.

use std::io::{self, Write};
use std::mem::take;
use std::time::Duration;

use cetera_archive::store::{StoreError, Upload};
use object_store::{MultipartUpload, ObjectStoreExt, PutMode};

use super::{Backend, Client, directory::Directory, failure::Failure, runtime::Task};

/// An upload holds two parts in memory. Some stores require parts of equal size, so the size never grows.
const S3_PART_BYTES: usize = 8 << 20;
/// S3's limit, which allows objects of 78 GiB.
const S3_PARTS_MAX: usize = 10_000;
/// A file has no limit on parts, so they only need to be large enough to write efficiently.
const FILE_PART_BYTES: usize = 1 << 20;
/// Completing an upload assembles or syncs the whole object. Its timeout assumes this rate.
const COMPLETE_BYTES_PER_SECOND: u64 = 4 << 20;
/// Short, because the store has often just failed, or the server is stopping.
const ABORT_TIMEOUT: Duration = Duration::from_secs(2);

pub(super) struct Writer {
    client: Client,
    path: String,
    part_bytes: usize,
    parts_max: usize,
    buffer: Vec<u8>,
    /// Starts with the first full part. A smaller object takes a single request.
    multipart: Option<Box<dyn MultipartUpload>>,
    in_flight: Option<Task<()>>,
    parts: usize,
    /// Keeps an upload that lost a part from being completed.
    failure: Option<Failure>,
}

impl Writer {
    pub(super) fn new(client: Client, path: &str) -> Self {
        let (part_bytes, parts_max) = match client.backend {
            Backend::Directory(_) => (FILE_PART_BYTES, usize::MAX),
            Backend::S3(_) => (S3_PART_BYTES, S3_PARTS_MAX),
        };
        let (path, buffer) = (path.to_owned(), Vec::new());
        Self { client, path, part_bytes, parts_max, buffer, multipart: None, in_flight: None, parts: 0, failure: None }
    }

    fn send_part(&mut self) -> Result<(), Failure> {
        self.await_part()?;
        if self.parts == self.parts_max {
            let gib = (self.parts as u64 * self.part_bytes as u64) >> 30;
            return Err(Failure::unavailable(format!("it exceeds the limit of {gib} GiB")));
        }
        let client = &self.client;
        let multipart = match &mut self.multipart {
            Some(multipart) => multipart,
            none => {
                let (key, objects) = (client.begin_write(&self.path)?, client.objects.clone());
                none.insert(client.runtime.run(client.timeout, async move { Ok(objects.put_multipart(&key).await?) })?)
            }
        };
        let part = multipart.put_part(take(&mut self.buffer).into());
        self.in_flight = Some(client.runtime.spawn(async move { Ok(part.await?) }));
        self.parts += 1;
        Ok(())
    }

    fn await_part(&mut self) -> Result<(), Failure> {
        self.in_flight.take().map_or(Ok(()), |part| part.wait(self.client.timeout_to_send(self.part_bytes)))
    }

    fn complete(&mut self) -> Result<(), Failure> {
        self.failure.take().map_or(Ok(()), Err)?;
        if self.parts > 0 && !self.buffer.is_empty() {
            self.send_part()?;
        }
        self.await_part()?;
        let Some(mut multipart) = self.multipart.take() else {
            return self.client.write(&self.path, take(&mut self.buffer).into(), PutMode::Overwrite);
        };
        let seconds = self.parts as u64 * self.part_bytes as u64 / COMPLETE_BYTES_PER_SECOND;
        let request = async move { Ok((multipart.complete().await, multipart)) };
        let (result, multipart) =
            self.client.runtime.run(self.client.timeout * 4 + Duration::from_secs(seconds), request)?;
        if let Err(error) = result {
            self.multipart = Some(multipart);
            let _ = self.client.in_directory(&self.path, Directory::after_failed_upload);
            return Err(error.into());
        }
        self.client.in_directory(&self.path, Directory::after_write)
    }
}

impl Write for Writer {
    fn write(&mut self, data: &[u8]) -> io::Result<usize> {
        if self.failure.is_none() && self.buffer.len() == self.part_bytes {
            self.failure = self.send_part().err();
        }
        if let Some(failure) = &self.failure {
            return Err(io::Error::other(failure.clone().of("write", &self.path)));
        }
        let room = self.part_bytes - self.buffer.len();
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
        self.in_flight = None;
        if let Some(mut multipart) = self.multipart.take() {
            // If this fails, the parts stay invisible until the sweep or the bucket's lifecycle rule removes them.
            let _ = self.client.runtime.run(ABORT_TIMEOUT, async move { Ok(multipart.abort().await?) });
            let _ = self.client.in_directory(&self.path, Directory::after_delete);
        }
    }
}
