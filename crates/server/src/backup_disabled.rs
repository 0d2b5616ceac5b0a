//! Replaces the `backup` module in a build without the feature of that name, and rejects `--backup-url`.

use std::path::Path;
use std::sync::Arc;

use cetera_config::Config;
use cetera_node::auto::BackupEnd;
use cetera_node::recovery::Start;
use cetera_state::member::Member;
use cetera_storage::vfs::Vfs;

use crate::bootstrap::Running;

pub(crate) enum Target {}

impl Target {
    pub(crate) fn open(config: &Config) -> Result<Option<Target>, String> {
        match config.backup {
            Some(_) => Err("--backup-url: this server was built without the Cargo feature `backup`".to_owned()),
            None => Ok(None),
        }
    }

    pub(crate) fn find_archive(&self) -> Result<Option<()>, String> {
        match *self {}
    }

    pub(crate) fn poll_end(&self) -> Option<BackupEnd> {
        match *self {}
    }

    pub(crate) fn restore(
        &self,
        (): &(),
        _: &Arc<dyn Vfs>,
        _: &Path,
        _: &Start,
    ) -> Result<(u64, BackupEnd, Vec<Member>), String> {
        match *self {}
    }
}

pub(crate) enum Seed {}

impl Seed {
    pub(crate) fn read(config: &Config) -> Result<Option<Seed>, String> {
        match ["restore-url", "restore-snapshot"].into_iter().find(|flag| !config.flags.text(flag).is_empty()) {
            Some(flag) => Err(format!("--{flag}: this server was built without the Cargo feature `backup`")),
            None => Ok(None),
        }
    }

    pub(crate) fn is_end_of(&self, _: &Target) -> bool {
        match *self {}
    }

    pub(crate) fn restore(&self, _: &Arc<dyn Vfs>, _: &Path, _: &Start) -> Result<u64, String> {
        match *self {}
    }
}

pub(crate) enum Backup {}

impl Backup {
    pub(crate) fn start(target: Target, _: &Config, _: &Running, _: &Arc<dyn Vfs>) -> Result<Backup, String> {
        match target {}
    }

    pub(crate) fn finish(self) {
        match self {}
    }
}
