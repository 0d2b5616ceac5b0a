//! Implements the `--restore-*` flags, which give a new `auto` cluster its first data.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use cetera_archive::restore::{self, Archive, Reader, time_text};
use cetera_backup::{Access, Location};
use cetera_config::Config;
use cetera_log as log;
use cetera_node::recovery::Start;
use cetera_storage::vfs::Vfs;

use super::restore::{Warnings, advise, refuse_substitute};
use super::target::Target;

const KEY_FLAG: &str = "--restore-key-file";

/// The source of a new cluster's data. Only [`Seed::restore`] reads it, so it may be deleted afterward.
pub(crate) enum Seed {
    Archive { location: Location, point: restore::Target, key_file: Option<PathBuf> },
    SnapshotObject(Location),
    SnapshotFile(PathBuf),
}

impl Seed {
    /// Returns `None` without `--restore-url` and `--restore-snapshot`.
    pub(crate) fn read(config: &Config) -> Result<Option<Seed>, String> {
        let given = |flag| Some(config.flags.text(flag)).filter(|text| !text.is_empty());
        let parse = |flag: &str, url| Location::parse(url).map_err(|error| format!("--{flag}: {error}"));
        Ok(match (given("restore-url"), given("restore-snapshot")) {
            (Some(url), _) => {
                let time = given("restore-to-time").map(|time| cetera_backup::parse_time("--restore-to-time", time));
                Some(Seed::Archive {
                    location: parse("restore-url", url)?,
                    point: time.transpose()?.map_or(restore::Target::Latest, restore::Target::Time),
                    key_file: given("restore-key-file").map(PathBuf::from),
                })
            }
            (_, Some(url)) if url.contains("://") => Some(Seed::SnapshotObject(parse("restore-snapshot", url)?)),
            (_, path) => path.map(|path| Seed::SnapshotFile(path.into())),
        })
    }

    /// Returns whether this is the latest state of the cluster's own backup.
    pub(crate) fn is_end_of(&self, backup: &Target) -> bool {
        matches!(self, Seed::Archive { location, point: restore::Target::Latest, .. }
            if location.is_same_place(&backup.location))
    }

    /// Creates an initial member in the empty directory `dir`, and returns its origin.
    pub(crate) fn restore(&self, vfs: &Arc<dyn Vfs>, dir: &Path, start: &Start) -> Result<u64, String> {
        log::info!("restoring the data for a new cluster");
        let snapshot = match self {
            Seed::Archive { location, point, key_file } => {
                location.directory().as_deref().map_or(Ok(()), super::mounts::require_mounted)?;
                let store = cetera_backup::open(location, Access::Read)?;
                let cipher = key_file.as_deref().map(cetera_backup::load_keys).transpose()?;
                let reader = Reader {
                    store: store.as_ref(),
                    cipher: cipher.as_deref(),
                    vfs: Arc::clone(vfs),
                    scratch: &dir.join("scratch"),
                    log: start.log,
                    observer: &Warnings,
                };
                let archive = Archive::load(store.as_ref()).map_err(explain)?;
                refuse_substitute(store.as_ref())?;
                let created = restore::create_member_at(&reader, &archive, *point, dir, start)
                    .map_err(|error| advise(&error, KEY_FLAG))?;
                log::info!(
                    "restored the backup; waiting for the other members to restore the same point",
                    "timeline" = u64::from(created.timeline),
                    "revision" = created.revision,
                    "archived-at" = time_text(created.time_ms),
                );
                return Ok(created.origin);
            }
            Seed::SnapshotObject(location) => {
                let (parent, name) = location.split_name();
                cetera_backup::open(&parent, Access::Read)?.read(name).map_err(|error| error.to_string())?
            }
            Seed::SnapshotFile(path) => {
                Box::new(std::fs::File::open(path).map_err(|error| format!("{}: {error}", path.display()))?)
            }
        };
        restore::create_member_from(vfs, snapshot, dir, start).map_err(explain)
    }
}

/// Adapts the advice in an error to the server's flags.
fn explain(error: cetera_archive::Error) -> String {
    error.explain(cetera_archive::Flags { key_file: KEY_FLAG, temp_dir: None })
}
