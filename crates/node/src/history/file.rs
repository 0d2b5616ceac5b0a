//! Reads and writes `member/history`: one line with the history and its CRC-32C, both in hex.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use cetera_storage::crc::crc32c;
use cetera_storage::vfs::Vfs;

use super::History;

const NAME: &str = "history";
const TEMPORARY_NAME: &str = "history.tmp";

/// The history file of one data directory.
pub(crate) struct HistoryFile {
    vfs: Arc<dyn Vfs>,
    member_dir: PathBuf,
}

impl HistoryFile {
    pub(crate) fn new(vfs: Arc<dyn Vfs>, member_dir: &Path) -> Self {
        Self { vfs, member_dir: member_dir.to_owned() }
    }

    /// Returns `None` if there is no such file: the directory is new, or an older release wrote it.
    pub(crate) fn read(&self) -> io::Result<Option<History>> {
        let file = match self.vfs.open(&self.member_dir.join(NAME)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            opened => opened.map_err(|error| self.named(&error))?,
        };
        let mut buffer = [0; 64];
        let count = file.read_at(&mut buffer, 0).map_err(|error| self.named(&error))?;
        let text = String::from_utf8_lossy(&buffer[..count]);
        let history = text.split(' ').next().and_then(History::parse).filter(|it| line(*it).trim() == text.trim());
        let corrupt = "the file is corrupt; copy it from another member of this cluster, or replace this member";
        history.map(Some).ok_or_else(|| self.named(&io::Error::new(io::ErrorKind::InvalidData, corrupt)))
    }

    /// Replaces the file atomically and durably.
    pub(crate) fn write(&self, history: History) -> io::Result<()> {
        self.replace(line(history).as_bytes()).map_err(|error| self.named(&error))
    }

    fn replace(&self, contents: &[u8]) -> io::Result<()> {
        let temporary = self.member_dir.join(TEMPORARY_NAME);
        match self.vfs.remove(&temporary) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            _ => {}
        }
        let file = self.vfs.create(&temporary)?;
        file.write_at(&[contents], 0)?;
        file.sync_data()?;
        self.vfs.rename(&temporary, &self.member_dir.join(NAME))?;
        self.vfs.sync_dir(&self.member_dir)
    }

    fn named(&self, error: &io::Error) -> io::Error {
        io::Error::new(error.kind(), format!("{}: {error}", self.member_dir.join(NAME).display()))
    }
}

fn line(history: History) -> String {
    let text = history.to_string();
    format!("{text} {:08x}\n", crc32c(text.as_bytes()))
}

#[cfg(test)]
mod tests {
    use cetera_storage::vfs::MemoryVfs;

    use super::*;

    #[test]
    fn a_history_round_trips_and_corruption_is_reported() {
        let vfs: Arc<dyn Vfs> = Arc::new(MemoryVfs::new());
        vfs.create_dir_all(Path::new("/member")).unwrap();
        let file = HistoryFile::new(vfs.clone(), Path::new("/member"));
        assert_eq!(file.read().unwrap(), None);
        for history in [History::default(), History { origin: u64::MAX, id: u64::MAX, branch: u64::MAX }] {
            file.write(history).unwrap();
            assert_eq!(file.read().unwrap(), Some(history));
        }
        vfs.open(Path::new("/member/history")).unwrap().write_at(&[b"7"], 3).unwrap();
        let error = file.read().unwrap_err().to_string();
        assert!(error.starts_with("/member/history: the file is corrupt"), "{error}");
    }
}
