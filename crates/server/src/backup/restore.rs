//! Reads the archive for an empty `auto` member, and restores it.

use std::path::Path;
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use cetera_archive::records::Mark;
use cetera_archive::restore::{self, Archive, Observer, Reader, time_text};
use cetera_archive::succession::silence_ms;
use cetera_archive::{Error, Flags, Store, catalog};
use cetera_backup::Access;
use cetera_log as log;
use cetera_net::clock;
use cetera_node::auto::{BackupEnd, check_list};
use cetera_node::recovery::Start;
use cetera_state::member::Member;
use cetera_storage::vfs::Vfs;

use super::Target;

/// A longer wait for the archive's owner is left to the applicant's retries, so that it keeps surveying its peers.
const SLEEP_MAX: Duration = Duration::from_secs(20);
/// How often an applicant lists the archive while its cluster has no quorum.
const INSPECTION_INTERVAL: Duration = Duration::from_secs(15);
const IN_USE: &str = "a running cluster still writes to it; give each cluster its own --backup-url. If that cluster is \
                      gone and this one is meant to replace it, restart this member";

/// What this process has seen of the clusters that own the archive.
pub(super) struct Watch {
    since: Instant,
    /// The ends of their timelines at that time, or `None` once one has changed.
    ends: Option<Vec<(u32, Option<Mark>)>>,
}

impl Watch {
    /// Begins with an archive that has just been read.
    fn begin(archive: &Archive) -> Watch {
        let ends = archive.contenders().iter().map(|catalog| (catalog.number, catalog.reach())).collect();
        Watch { since: Instant::now(), ends: Some(ends) }
    }
}

/// The state of [`Target::poll_end`].
#[derive(Default)]
pub(super) struct Inspection {
    thread: Option<JoinHandle<Option<Reading>>>,
    finished: Option<Instant>,
    last: Option<Reading>,
}

#[derive(Default)]
struct Reading {
    end: BackupEnd,
    watch: Option<Watch>,
}

impl Target {
    /// Returns the end of the archive as last read. Another thread reads it, so that a slow store cannot delay a join.
    pub(crate) fn poll_end(&self) -> Option<BackupEnd> {
        let Inspection { thread, finished, last } = &mut *self.inspection.borrow_mut();
        if let Some(thread) = thread.take_if(|thread| thread.is_finished()) {
            (*last, *finished) = (thread.join().ok().flatten().or(last.take()), Some(Instant::now()));
        }
        if thread.is_none() && finished.is_none_or(|at| at.elapsed() >= INSPECTION_INTERVAL) {
            let (store, directory) = (Arc::clone(&self.store), self.directory.clone());
            let read = move || {
                let reading = find(store.as_ref(), directory.as_deref()).and_then(|archive| {
                    let Some(archive) = archive else { return Ok(Reading::default()) };
                    let end = restore::latest(&archive).map_err(|error| error.to_string())?;
                    Ok(Reading { end, watch: Some(Watch::begin(&archive)) })
                });
                if let Err(error) = &reading {
                    log::warning!("cannot compare the backup with the surviving members", "error" = log::Shown(error));
                }
                reading.ok()
            };
            *thread = std::thread::Builder::new().name("backup-end".into()).spawn(read).ok();
        }
        last.as_ref().map(|reading| reading.end.clone())
    }

    /// Returns `None` if no cluster has written to the store.
    pub(crate) fn find_archive(&self) -> Result<Option<Archive>, String> {
        let archive = find(self.store.as_ref(), self.directory.as_deref())?;
        // A mount point that lacks its file system is empty too.
        if let (None, Some(dir)) = (&archive, &self.directory) {
            let writable = rustix::fs::access(dir, rustix::fs::Access::WRITE_OK);
            writable
                .map_err(|error| format!("{} is empty and not writable; is it mounted? ({error})", dir.display()))?;
        }
        Ok(archive)
    }

    /// Creates an initial member with the latest archived state in the empty directory `dir`. Returns its origin, the
    /// restored point, and the members at that point.
    pub(crate) fn restore(
        &self,
        archive: &Archive,
        vfs: &Arc<dyn Vfs>,
        dir: &Path,
        start: &Start,
    ) -> Result<(u64, BackupEnd, Vec<Member>), String> {
        let left = self.watch_owner(archive)?.saturating_duration_since(Instant::now());
        if left > SLEEP_MAX {
            return Err(format!("waiting another {} s to confirm that no cluster still writes to it", left.as_secs()));
        }
        log::info!("restoring the backup");
        let store = cetera_backup::open(&self.location, Access::Read)?;
        let reader = Reader {
            store: store.as_ref(),
            cipher: self.cipher.as_deref(),
            vfs: Arc::clone(vfs),
            scratch: &dir.join("scratch"),
            log: start.log,
            observer: &Warnings,
        };
        let created = restore::create_member(&reader, archive, dir, start).map_err(explain)?;
        check_list(&created.members, &start.initial_members)?;
        let end = restore::latest(archive).map_err(explain)?;
        let quiet_until = self.watch_owner(archive)?;
        std::thread::sleep(quiet_until.saturating_duration_since(Instant::now()));
        self.watch_owner(&Archive::load(store.as_ref()).map_err(|error| error.to_string())?)?;
        log::info!(
            "restored the backup; waiting for the other members to restore the same point",
            "timeline" = u64::from(created.timeline),
            "revision" = created.revision,
            "archived-at" = time_text(created.time_ms),
        );
        crate::metrics::backup::set_restored(created.origin, end.clone());
        Ok((created.origin, end, created.members))
    }

    /// Returns when the archive's owner will have been silent for long enough. Fails if it has written since this
    /// process first looked, even if it has stopped since.
    fn watch_owner(&self, archive: &Archive) -> Result<Instant, String> {
        let contenders = archive.contenders();
        let Watch { since, ends } = Watch::begin(archive);
        // The silence began no later than an inspection that found the same ends.
        let inspected = self.inspection.borrow_mut().last.as_mut().and_then(|reading| reading.watch.take());
        let since = inspected.filter(|it| it.ends == ends).map_or(since, |it| it.since);
        let mut watch = self.watch.borrow_mut();
        let watch = watch.get_or_insert_with(|| Watch { since, ends: ends.clone() });
        watch.ends.take_if(|before| Some(&*before) != ends.as_ref());
        watch.ends.as_ref().ok_or(IN_USE)?;
        let interval_ms = self.settings.interval.as_millis().try_into().unwrap_or(u64::MAX);
        let wait_ms = contenders.last().map_or(0, |catalog| silence_ms(catalog.head.as_ref(), interval_ms));
        let wait_ms = wait_ms.max(archive.unconfirmed_ms(clock::unix_ms()));
        watch.since.checked_add(Duration::from_millis(wait_ms)).ok_or_else(|| IN_USE.to_owned())
    }
}

fn find(store: &dyn Store, directory: Option<&Path>) -> Result<Option<Archive>, String> {
    // A bare mount point may hold an outdated archive.
    directory.map_or(Ok(()), super::mounts::require_mounted)?;
    let archive = Archive::find(store).map_err(|error| error.to_string())?;
    refuse_substitute(store).map(|()| archive)
}

/// Rejects an archive that began in place of a missing one, which may have returned and received later writes.
pub(super) fn refuse_substitute(store: &dyn Store) -> Result<(), String> {
    match catalog::is_substitute(store).map_err(|error| error.to_string())? {
        true => Err(catalog::SUBSTITUTE.to_owned()),
        false => Ok(()),
    }
}

pub(super) struct Warnings;

impl Observer for Warnings {
    fn warn(&self, warning: String) {
        log::warning!("the backup has a problem that does not prevent the restore", "warning" = warning);
    }
}

fn explain(error: Error) -> String {
    advise(&error, "--backup-key-file")
}

/// Adds advice to the error of a member that restores itself, unless it has its own. `key_file` names the key's flag.
pub(super) fn advise(error: &Error, key_file: &'static str) -> String {
    let message = error.explain(Flags { key_file, temp_dir: None });
    if matches!(error, Error::Store(_)) || error.has_advice() {
        return message;
    }
    format!("{message}; to choose a point, restore manually with `cetera backup restore`")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn advice_names_only_the_servers_flags() {
        assert!(explain(Error::Scratch("full".into())).ends_with("free some space"));
        let cause = Box::new(Error::Key { path: "--key-file".into(), cause: "no key".into() });
        let error = Error::Unrestorable { target: "it".into(), cause, nearest: "none".into() };
        assert_eq!(explain(error), "cannot restore it: cannot decrypt --key-file: no key in --backup-key-file; none");
        assert!(explain(Error::corrupt("a", "it is empty")).ends_with("`cetera backup restore`"));
    }
}
