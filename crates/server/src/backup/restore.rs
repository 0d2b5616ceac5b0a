//! Reads the archive for an empty `auto` member, and restores it.

use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use cetera_archive::Error;
use cetera_archive::restore::{self, Archive, Observer, Reader, time_text};
use cetera_log as log;
use cetera_node::recovery::Start;
use cetera_state::member::Member;
use cetera_storage::vfs::Vfs;

use super::Target;

/// A restore is used only if the archive stays unchanged for two upload intervals, or at most this long.
const QUIET_MAX: Duration = Duration::from_secs(10);

impl Target {
    /// Returns `None` if no cluster has written to the store.
    pub(crate) fn find_archive(&self) -> Result<Option<Archive>, String> {
        let archive = Archive::find(self.store.as_ref()).map_err(|error| error.to_string())?;
        // A mount point that lacks its file system is empty too.
        if let (None, Some(dir)) = (&archive, &self.directory) {
            let writable = rustix::fs::access(dir, rustix::fs::Access::WRITE_OK);
            writable
                .map_err(|error| format!("{} is empty and not writable; is it mounted? ({error})", dir.display()))?;
        }
        Ok(archive)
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
        let quiet_until = Instant::now() + (2 * self.settings.interval).min(QUIET_MAX);
        let reader = Reader {
            store: self.store.as_ref(),
            cipher: self.cipher.as_deref(),
            vfs: Arc::clone(vfs),
            scratch: &dir.join("scratch"),
            log: start.log,
            observer: &Warnings,
        };
        let created = restore::create_member(&reader, archive, dir, start).map_err(|error| match error {
            Error::Store(_) => error.to_string(),
            _ if error.to_string().contains("--key-file") => {
                error.to_string().replace("--key-file", "--backup-key-file")
            }
            _ => format!("{error}; to choose another point, restore manually with `cetera backup restore`"),
        })?;
        check_list(&created.members, &start.initial_members)?;
        std::thread::sleep(quiet_until.saturating_duration_since(Instant::now()));
        if self.find_archive()?.is_none_or(|now| ends(&now) != ends(archive)) {
            return Err("a running cluster still writes to it; give each cluster its own --backup-url".to_owned());
        }
        log::info!(
            "restored the backup; waiting for the other members to restore the same point",
            "timeline" = u64::from(created.timeline),
            "revision" = created.revision,
            "archived-at" = time_text(created.time_ms),
        );
        Ok(created.origin)
    }
}

/// Rejects a list that predates the cluster's growth, because the omitted members could still have a quorum. A list
/// without any archived member describes a move to other hosts.
fn check_list(archived: &[Member], listed: &[Member]) -> Result<(), String> {
    let is_listed =
        |member: &&Member| listed.iter().flat_map(|it| &it.peer_urls).any(|url| member.peer_urls.contains(url));
    let (named, omitted): (Vec<_>, Vec<_>) = archived.iter().filter(|member| !member.is_learner).partition(is_listed);
    if named.is_empty() || omitted.len() <= named.len() {
        return Ok(());
    }
    let names: Vec<&str> = omitted.iter().map(|member| &*member.name).collect();
    Err(format!("--initial-cluster omits {}, which may still have a quorum; list every member", names.join(", ")))
}

fn ends(archive: &Archive) -> Vec<Option<(u64, u64)>> {
    archive.catalogs.iter().map(|catalog| catalog.reach().map(|mark| (mark.index, mark.time_ms))).collect()
}

struct Warnings;

impl Observer for Warnings {
    fn warn(&self, warning: String) {
        log::warning!("the backup has a problem that does not prevent the restore", "warning" = warning);
    }
}
