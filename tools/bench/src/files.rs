//! What can be told of a server from the names and sizes of its files.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

/// The names at one moment.
#[derive(Clone, Debug, Default)]
pub struct Look {
    /// Segments of the write-ahead log.
    pub wal: BTreeSet<String>,
    /// Checkpoints.
    pub checkpoints: BTreeSet<String>,
    /// Segments of the revision log.
    pub log: BTreeSet<String>,
}

impl Look {
    /// Looks now.
    pub fn take(data_dir: &Path) -> Look {
        let member = data_dir.join("member");
        Look {
            wal: names(&member.join("wal"), |name| name.ends_with(".wal")),
            checkpoints: names(&member.join("checkpoint"), |name| {
                name.starts_with("checkpoint-") && !name.ends_with(".tmp")
            }),
            log: names(&member.join("log"), |name| !name.ends_with(".tmp")),
        }
    }
}

fn names(dir: &Path, wanted: impl Fn(&str) -> bool) -> BTreeSet<String> {
    let Ok(entries) = std::fs::read_dir(dir) else { return BTreeSet::new() };
    entries.filter_map(|e| e.ok()?.file_name().into_string().ok()).filter(|name| wanted(name)).collect()
}

/// Bytes a directory takes on the disk, as `du` counts.
pub fn disk_bytes(dir: &Path) -> u64 {
    use std::os::unix::fs::MetadataExt as _;
    let mut total = 0;
    let mut open: Vec<PathBuf> = vec![dir.to_owned()];
    while let Some(dir) = open.pop() {
        let Ok(entries) = std::fs::read_dir(&dir) else { continue };
        for entry in entries.flatten() {
            // A file that went since the directory was read takes nothing.
            let Ok(metadata) = entry.metadata() else { continue };
            total += metadata.blocks() * 512;
            if metadata.is_dir() {
                open.push(entry.path());
            }
        }
    }
    total
}
