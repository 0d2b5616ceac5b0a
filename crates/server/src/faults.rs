//! Injects the disk faults that [`cetera_net::faults`] describes. It is compiled only into test builds.

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::{Duration, Instant};

pub use cetera_net::faults::VARIABLE;
use cetera_net::faults::faults;
use cetera_storage::vfs::{File, Lock, Loss, Vfs};

/// The interval at which a delayed operation rereads its delay, so that a test can end a hang.
const RECHECK_INTERVAL: Duration = Duration::from_millis(10);

fn wait(delay_us: &AtomicI64) {
    let began = Instant::now();
    let delay = || Duration::from_micros(u64::try_from(delay_us.load(Ordering::Relaxed)).unwrap_or(0));
    while let Some(left) = delay().checked_sub(began.elapsed()).filter(|left| !left.is_zero()) {
        std::thread::sleep(left.min(RECHECK_INTERVAL));
    }
}

fn fail(errno: &AtomicI64) -> io::Result<()> {
    match errno.load(Ordering::Relaxed) {
        0 => Ok(()),
        errno => Err(io::Error::from_raw_os_error(errno as i32)),
    }
}

fn before_write() -> io::Result<()> {
    let faults = faults();
    wait(&faults.write_delay_us);
    fail(&faults.write_error)
}

/// Called before operations that need unreserved disk space.
fn before_growth() -> io::Result<()> {
    fail(&faults().space_error)?;
    before_write()
}

/// Injects the fault after the real fsync, because a failed fsync may still have reached the disk.
fn after_sync(done: io::Result<()>) -> io::Result<()> {
    let faults = faults();
    wait(&faults.sync_delay_us);
    done.and_then(|()| fail(&faults.sync_error))
}

#[derive(Debug)]
pub(crate) struct FaultyVfs<V>(pub(crate) V);

impl<V: Vfs> Vfs for FaultyVfs<V> {
    fn create(&self, path: &Path) -> io::Result<Arc<dyn File>> {
        before_growth()?;
        Ok(Arc::new(FaultyFile(self.0.create(path)?)))
    }

    fn open(&self, path: &Path) -> io::Result<Arc<dyn File>> {
        Ok(Arc::new(FaultyFile(self.0.open(path)?)))
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        before_write()?;
        self.0.rename(from, to)
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        self.0.remove(path)
    }

    fn remove_dir(&self, dir: &Path) -> io::Result<()> {
        self.0.remove_dir(dir)
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<String>> {
        self.0.list(dir)
    }

    fn create_dir_all(&self, dir: &Path) -> io::Result<()> {
        before_growth()?;
        self.0.create_dir_all(dir)
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        after_sync(self.0.sync_dir(dir))
    }

    fn lock(&self, path: &Path) -> io::Result<Box<dyn Lock>> {
        self.0.lock(path)
    }

    fn free_bytes(&self, dir: &Path) -> io::Result<u64> {
        if faults().no_free_space.load(Ordering::Relaxed) == 0 { self.0.free_bytes(dir) } else { Ok(0) }
    }

    fn pin(&self, dir: &Path) -> io::Result<Option<Box<dyn Lock>>> {
        self.0.pin(dir)
    }

    fn loss(&self) -> Option<Loss> {
        self.0.loss()
    }
}

struct FaultyFile(Arc<dyn File>);

impl File for FaultyFile {
    fn len(&self) -> io::Result<u64> {
        self.0.len()
    }

    fn read_at(&self, buf: &mut [u8], offset: u64) -> io::Result<usize> {
        self.0.read_at(buf, offset)
    }

    fn write_at(&self, data: &[&[u8]], offset: u64) -> io::Result<()> {
        let end = offset + data.iter().map(|slice| slice.len() as u64).sum::<u64>();
        if faults().space_error.load(Ordering::Relaxed) != 0 && end > self.0.len()? {
            before_growth()?;
        }
        before_write()?;
        self.0.write_at(data, offset)
    }

    fn append_synced(&self, data: &[&[u8]], offset: u64) -> io::Result<bool> {
        before_write()?;
        let done = self.0.append_synced(data, offset)?;
        if done {
            after_sync(Ok(()))?;
        }
        Ok(done)
    }

    fn prefetch(&self, offset: u64, len: usize) {
        self.0.prefetch(offset, len);
    }

    fn read_ahead(&self, offset: u64, len: u64) {
        self.0.read_ahead(offset, len);
    }

    fn is_cached(&self, offset: u64, len: u64) -> bool {
        self.0.is_cached(offset, len)
    }

    fn load(&self, offset: u64, len: u64) {
        self.0.load(offset, len);
    }

    fn release_pages(&self) {
        self.0.release_pages();
    }

    fn write_out(&self, offset: u64, len: u64) {
        self.0.write_out(offset, len);
    }

    fn write_behind(&self, offset: u64, len: u64) {
        self.0.write_behind(offset, len);
    }

    fn sync_data(&self) -> io::Result<()> {
        after_sync(self.0.sync_data())
    }

    fn expect_len(&self, len: u64) {
        self.0.expect_len(len);
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.0.set_len(len)
    }

    fn allocate(&self, len: u64) -> io::Result<()> {
        before_growth()?;
        self.0.allocate(len)
    }

    fn view(&self, offset: u64, len: usize, f: &mut dyn FnMut(&[u8])) -> io::Result<()> {
        self.0.view(offset, len, f)
    }
}
