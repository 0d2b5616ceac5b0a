//! Stores objects as files. Every system call runs on another thread, so that a hung file system causes a timeout.

mod listing;
mod root;
mod staging;

use std::fs::{self, File};
use std::io::Read;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cetera_archive::store::{Object, StoreErrorKind};
use cetera_storage::vfs::background::unlink_paced;

use self::{listing::Listing, root::Root, staging::Staged};
use super::{Access, Backend, Download, Mode, Parts, failure::Failure, runtime::Runtime};
use super::{time_to_send, timeout_to_complete};

/// Large enough to outweigh the thread switches that each read and write costs.
const READ_BYTES: u64 = 256 << 10;
const PART_BYTES: usize = 1 << 20;

#[derive(Clone)]
pub(super) struct Directory {
    root: Arc<Root>,
    runtime: Arc<Runtime>,
    timeout: Duration,
}

impl Directory {
    pub(super) fn new(root: PathBuf, access: Access, runtime: Arc<Runtime>, timeout: Duration) -> Self {
        Self { root: Arc::new(Root::new(root, access == Access::Write)), runtime, timeout }
    }

    /// Checks the root, and runs `step` with the file name of `path`.
    fn run<T: Send + 'static>(
        &self,
        path: &str,
        timeout: Duration,
        step: impl FnOnce(Arc<Root>, PathBuf) -> Result<T, Failure> + Send + 'static,
    ) -> Result<T, Failure> {
        let (root, file) = (self.root.clone(), self.root.path.join(path));
        self.runtime.run_blocking(timeout, move || root.check().and_then(|()| step(root, file)))
    }
}

impl Backend for Directory {
    fn list(&self, dir: &str, after: Option<&str>, on_page: Option<&dyn Fn()>) -> Result<Vec<Object>, Failure> {
        let (mut listing, slice) = (Listing::new(self.root.clone(), dir, after), self.timeout / 8);
        while !listing.is_complete() {
            listing = self.run(dir, self.timeout, move |_, _| listing.advance(slice).map(|()| listing))?;
            if let Some(on_page) = on_page.filter(|_| !listing.is_complete()) {
                on_page();
            }
        }
        Ok(listing.objects)
    }

    fn read(&self, path: &str) -> Result<Box<dyn Download>, Failure> {
        let (file, remaining) = self.run(path, self.timeout, |root, path| {
            let file = root.unless_missing(&path, File::open(&path))?;
            let file = file.ok_or_else(|| Failure::new(StoreErrorKind::NotFound, "it does not exist"))?;
            match file.metadata()? {
                metadata if metadata.is_dir() => Err(Failure::unavailable("it is a directory")),
                metadata => Ok((Some(file), metadata.len())),
            }
        })?;
        Ok(Box::new(FileDownload { directory: self.clone(), file, remaining }))
    }

    fn write(&self, path: &str, data: Bytes, mode: Mode) -> Result<(), Failure> {
        self.run(path, self.timeout + time_to_send(data.len()), move |root, path| {
            Staged::create(root, path)?.append(&data)?.publish(mode)
        })
    }

    fn is_mountable(&self) -> bool {
        true
    }

    fn part_bytes(&self) -> usize {
        PART_BYTES
    }

    fn start_upload(&self, path: &str) -> Result<Box<dyn Parts>, Failure> {
        let staged = Some(self.run(path, self.timeout, Staged::create)?);
        Ok(Box::new(FileUpload { directory: self.clone(), staged, bytes: 0 }))
    }

    /// Needs no free space. It syncs the deletion, because retention relies on the order of its deletes.
    fn delete(&self, path: &str) -> Result<(), Failure> {
        self.run(path, self.timeout, |root, path| {
            let open = || File::options().read(true).write(true).open(&path);
            root.unless_missing(&path, unlink_paced(open, || fs::remove_file(&path)))?;
            root.unless_missing(&path, root::sync_parent(&path))?;
            root.remove_empty_parents(&path);
            Ok(())
        })
    }
}

struct FileDownload {
    directory: Directory,
    /// `None` after a failure.
    file: Option<File>,
    remaining: u64,
}

impl Download for FileDownload {
    fn next(&mut self) -> Result<Bytes, Failure> {
        let len = self.remaining.min(READ_BYTES);
        if len == 0 {
            return Ok(Bytes::new());
        }
        let mut file = self.file.take().ok_or_else(|| Failure::unavailable("an earlier read failed"))?;
        let (data, file) = self.directory.runtime.run_blocking(self.directory.timeout, move || {
            let mut data = vec![0; len as usize];
            file.read_exact(&mut data)?;
            Ok((data, file))
        })?;
        (self.file, self.remaining) = (Some(file), self.remaining - len);
        Ok(data.into())
    }
}

struct FileUpload {
    directory: Directory,
    /// `None` after a failure, which removes the staging file.
    staged: Option<Staged>,
    bytes: u64,
}

impl FileUpload {
    fn run<T: Send + 'static>(
        &mut self,
        timeout: Duration,
        step: impl FnOnce(Staged) -> Result<T, Failure> + Send + 'static,
    ) -> Result<T, Failure> {
        let staged = self.staged.take().ok_or_else(|| Failure::unavailable("an earlier write failed"))?;
        self.directory.runtime.run_blocking(timeout, move || step(staged))
    }
}

impl Parts for FileUpload {
    fn send(&mut self, part: Bytes) -> Result<(), Failure> {
        self.bytes += part.len() as u64;
        let timeout = self.directory.timeout + time_to_send(part.len());
        self.staged = Some(self.run(timeout, move |staged| staged.append(&part))?);
        Ok(())
    }

    fn complete(&mut self) -> Result<(), Failure> {
        self.run(timeout_to_complete(self.directory.timeout, self.bytes), |staged| staged.publish(Mode::Replace))
    }

    fn discard(&mut self, timeout: Duration) -> Result<(), Failure> {
        self.run(timeout, |staged| {
            drop(staged);
            Ok(())
        })
    }
}
