//! Reads and writes `member/history`: one line with the history and its CRC-32C, both in hex. Also keeps
//! `member/superseded`, which has a line with two histories, a cause and a CRC-32C, and then an explanation.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use cetera_storage::crc::crc32c;
use cetera_storage::flip::parse_corrected;
use cetera_storage::vfs::{Vfs, read_file, remove_if_present, replace_file};

use super::History;
use super::stop::{Cause, Stop};

pub(crate) const NAME: &str = "history";
const SUPERSEDED: &str = "superseded";

pub(crate) struct HistoryFile {
    vfs: Arc<dyn Vfs>,
    member_dir: PathBuf,
}

impl HistoryFile {
    pub(crate) fn new(vfs: Arc<dyn Vfs>, member_dir: &Path) -> Self {
        Self { vfs, member_dir: member_dir.to_owned() }
    }

    /// Returns `None` if there is no such file: the directory is new, or 0.1.0a or 0.1.0b wrote it.
    pub(crate) fn read(&self) -> io::Result<Option<History>> {
        let bytes = read_file(self.vfs.as_ref(), &self.member_dir.join(NAME)).map_err(|error| self.named(&error))?;
        let Some(bytes) = bytes else { return Ok(None) };
        let corrupt = "the file is corrupt; copy it from another member of this cluster if you can";
        parse(&bytes).map(Some).ok_or_else(|| self.named(&io::Error::new(io::ErrorKind::InvalidData, corrupt)))
    }

    /// See [`crate::lost_log::await_term`].
    pub(crate) fn write_awaited_term(&self, term: u64) -> io::Result<()> {
        crate::lost_log::await_term(self.vfs.as_ref(), &self.member_dir, term)
    }

    /// Replaces the file atomically and durably.
    pub(crate) fn write(&self, history: History) -> io::Result<()> {
        replace_file(self.vfs.as_ref(), &self.member_dir, NAME, line(history).as_bytes())
            .map_err(|error| self.named(&error))
    }

    /// Returns the recorded supersession of `history`. One of an earlier history in this directory no longer applies.
    pub(crate) fn read_stop(&self, history: History) -> io::Result<Option<Stop>> {
        let path = self.member_dir.join(SUPERSEDED);
        let read = read_file(self.vfs.as_ref(), &path);
        let read = read.map_err(|error| io::Error::new(error.kind(), format!("{}: {error}", path.display())))?;
        let Some(bytes) = read else { return Ok(None) };
        let text = String::from_utf8_lossy(&bytes);
        let (head, explanation) = text.trim_start_matches('\u{feff}').trim().split_once('\n').unwrap_or_default();
        let head = verified_head(head).unwrap_or_default();
        let mut words = head.split_whitespace();
        let [older, newer] = [(); 2].map(|()| words.next().and_then(History::parse));
        let cause = if words.next() == Some("outgrown") { Cause::Outgrown } else { Cause::Superseded };
        Ok(match older.zip(newer) {
            Some((older, _)) if older.conflict_with(history).is_some() => None,
            Some((_, newer)) => Some(Stop { cause, newer, explanation: explanation.trim().to_owned() }),
            None => {
                let explanation = format!("Its data has been superseded, and member/{SUPERSEDED} is corrupt.");
                Some(Stop { cause: Cause::Superseded, newer: history, explanation })
            }
        })
    }

    pub(crate) fn write_stop(&self, history: History, stop: &Stop) -> io::Result<()> {
        let cause = if stop.cause == Cause::Outgrown { "outgrown" } else { "superseded" };
        let head = format!("{history} {} {cause}", stop.newer);
        let text = format!("{head} {:08x}\n{}\n", crc32c(head.as_bytes()), stop.explanation);
        replace_file(self.vfs.as_ref(), &self.member_dir, SUPERSEDED, text.as_bytes())
    }

    pub(crate) fn remove_stop(&self) -> io::Result<()> {
        remove_if_present(self.vfs.as_ref(), &self.member_dir.join(SUPERSEDED))?;
        self.vfs.sync_dir(&self.member_dir)
    }

    /// Removes both files durably, if they exist.
    pub(crate) fn remove(&self) -> io::Result<()> {
        let removed = remove_if_present(self.vfs.as_ref(), &self.member_dir.join(NAME));
        removed.and_then(|()| self.remove_stop()).map_err(|error| self.named(&error))
    }

    fn named(&self, error: &io::Error) -> io::Error {
        io::Error::new(error.kind(), format!("{}: {error}", self.member_dir.join(NAME).display()))
    }
}

/// Returns whether `dir` has a history file which says that etcd started the log.
pub(crate) fn is_from_etcd(vfs: &dyn Vfs, dir: &Path) -> io::Result<bool> {
    Ok(peek(vfs, dir)?.is_some_and(History::is_from_etcd))
}

/// Returns the history in `dir`, unless its file is missing or corrupt.
pub(crate) fn peek(vfs: &dyn Vfs, dir: &Path) -> io::Result<Option<History>> {
    Ok(read_file(vfs, &dir.join(NAME))?.as_deref().and_then(parse))
}

/// Verifies the first line of `member/superseded`. Older releases write no checksum, and ignore it.
fn verified_head(head: &str) -> Option<String> {
    let intact = |bytes: &[u8]| {
        let (text, crc) = std::str::from_utf8(bytes).ok()?.trim().rsplit_once(' ')?;
        (crc == format!("{:08x}", crc32c(text.as_bytes()))).then(|| text.to_owned())
    };
    let is_older = matches!(head.split_whitespace().last(), Some("outgrown" | "superseded"));
    if is_older {
        Some(head.to_owned())
    } else {
        intact(head.as_bytes()).or_else(|| parse_corrected(head.as_bytes(), intact))
    }
}

fn parse(bytes: &[u8]) -> Option<History> {
    parse_intact(bytes).or_else(|| parse_corrected(bytes, parse_intact))
}

fn parse_intact(bytes: &[u8]) -> Option<History> {
    let text = String::from_utf8_lossy(bytes);
    let text = text.trim_start_matches('\u{feff}').trim();
    text.split(' ').next().and_then(History::parse).filter(|it| line(*it).trim() == text)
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
    fn a_supersession_applies_only_to_the_history_that_recorded_it() {
        let vfs: Arc<dyn Vfs> = Arc::new(MemoryVfs::new());
        vfs.create_dir_all(Path::new("/member")).unwrap();
        let (file, own) =
            (HistoryFile::new(vfs.clone(), Path::new("/member")), History { origin: 1, id: 7, branch: 0 });
        let stop = Stop { cause: Cause::Outgrown, newer: History { branch: 9, ..own }, explanation: "Why.".to_owned() };
        file.write_stop(own, &stop).unwrap();
        assert_eq!(file.read_stop(own).unwrap(), Some(stop.clone()));
        let forced = own.branched_past(Some(stop.newer), 0);
        assert!(forced.branch > 9);
        assert_eq!(file.read_stop(forced).unwrap(), None);
        let intact = read_file(vfs.as_ref(), Path::new("/member/superseded")).unwrap().unwrap();
        for bit in 0..8 * intact.len() {
            let mut bytes = intact.clone();
            bytes[bit / 8] ^= 1 << (bit % 8);
            replace_file(vfs.as_ref(), Path::new("/member"), SUPERSEDED, &bytes).unwrap();
            assert!(file.read_stop(own).unwrap().is_some(), "bit {bit}");
        }
        let older = format!("{own} {} outgrown\nWhy.\n", stop.newer);
        replace_file(vfs.as_ref(), Path::new("/member"), SUPERSEDED, older.as_bytes()).unwrap();
        assert_eq!(file.read_stop(own).unwrap(), Some(stop));
        replace_file(vfs.as_ref(), Path::new("/member"), SUPERSEDED, b"\0\0").unwrap();
        assert_eq!(file.read_stop(own).unwrap().unwrap().cause, Cause::Superseded);
    }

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
