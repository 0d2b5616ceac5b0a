//! Reads the archive for an empty `auto` member, and restores it.

use std::path::Path;
use std::sync::Arc;

use cetera_archive::Error;
use cetera_archive::restore::{self, Archive, Observer, Reader, time_text};
use cetera_log as log;
use cetera_node::recovery::Start;
use cetera_storage::vfs::Vfs;

use super::Target;

impl Target {
    /// Returns `None` if no cluster has written to the store.
    pub(crate) fn find_archive(&self) -> Result<Option<Archive>, String> {
        Archive::find(self.store.as_ref()).map_err(|error| error.to_string())
    }

    /// Creates an initial member with the latest archived state in the empty directory `dir`, and returns its origin.
    pub(crate) fn restore(
        &self,
        archive: &Archive,
        vfs: &Arc<dyn Vfs>,
        dir: &Path,
        start: &Start,
    ) -> Result<u64, String> {
        log::info!("restoring the backup");
        let reader = Reader {
            store: self.store.as_ref(),
            cipher: self.cipher.as_deref(),
            vfs: Arc::clone(vfs),
            scratch: &dir.join("scratch"),
            log: start.log,
            observer: &Warnings,
        };
        let created = restore::create_member(&reader, archive, dir, start).map_err(|error| match error {
            Error::Key { .. } => format!("{error}; an automatic restore needs the private key in --backup-key-file"),
            Error::Store(_) => error.to_string(),
            _ => format!("{error}; to choose another point, restore manually with `cetera backup restore`"),
        })?;
        log::info!(
            "restored the backup; waiting for the other members to restore the same point",
            "timeline" = u64::from(created.timeline),
            "revision" = created.revision,
            "archived-at" = time_text(created.time_ms),
        );
        Ok(created.origin)
    }
}

struct Warnings;

impl Observer for Warnings {
    fn warn(&self, warning: String) {
        log::warning!("the backup has a problem that does not prevent the restore", "warning" = warning);
    }
}
