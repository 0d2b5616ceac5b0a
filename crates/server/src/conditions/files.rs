//! Checks in the background that a restart could load the member's files, and when its certificates expire.
//!
//! Invariant: a finding has only flags and paths of the running configuration. A loader's error may quote a file, so it
//! goes only to the log.

use std::collections::BTreeMap;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::thread::{self, JoinHandle};
use std::time::Duration;
use std::{fs, io};

use cetera_config::Config;
use cetera_formats::redact_keys;
use cetera_log as log;
use cetera_tls::Tls;

use super::inputs::{Input, Named, config_file, inputs, outputs, read_config};
use crate::node_thread::NodeHandle;

const ROUND: Duration = Duration::from_secs(1);
/// A failure is reported after this many rounds, because a renewal replaces a certificate and its key one at a time.
const GRACE_ROUNDS: u64 = 5;
/// Files are loaded again this long after a change, because a second change may have had the same timestamp.
const SETTLE_ROUNDS: u64 = 2;
/// The interval between attempts to load unchanged files after a failure, which may have been transient.
const RETRY_ROUNDS: u64 = 4;

/// Identifies a version of a file by its device, inode, length and ctime.
type Stamp = Option<(u64, u64, u64, i64, i64)>;
/// The loaders' errors, by the public description of the files.
type Failures = BTreeMap<String, String>;

pub(crate) struct Files {
    /// The configuration that a restart would have.
    config: Config,
    opens_logs: bool,
    /// The files of the running configuration.
    known: Vec<Named>,
    /// The paths that were pipes at startup. The program that starts a member supplies them again.
    pipes: Vec<PathBuf>,
    stamps: Vec<Stamp>,
    unchanged_rounds: u64,
    unloadable: Failures,
    failed_rounds: BTreeMap<String, u64>,
}

impl Files {
    /// Call this before startup reads the files, because a pipe may be removed once it has been read.
    pub(crate) fn new(config: &Config, opens_logs: bool) -> Files {
        let read: Vec<_> = files_read(config).collect();
        let pipes = read.iter().filter(|(_, path)| is_pipe(path)).cloned();
        // The configuration file has already been read.
        let pipes = pipes.chain(config_file(config).filter(|(_, path)| !path.exists())).map(|(_, path)| path).collect();
        Files {
            config: config.clone(),
            opens_logs,
            known: outputs(config, opens_logs).into_iter().flat_map(|output| output.files).chain(read).collect(),
            pipes,
            stamps: Vec::new(),
            unchanged_rounds: 0,
            unloadable: Failures::new(),
            failed_rounds: BTreeMap::new(),
        }
    }

    /// Starts a thread that exits with the node, unless the member has no files.
    pub(crate) fn monitor(mut self, node: NodeHandle, ports: Vec<Tls>) -> io::Result<Option<JoinHandle<()>>> {
        if self.known.is_empty() {
            return Ok(None);
        }
        let publish = move |node: &NodeHandle, unusable| {
            let expiring = ports.iter().flat_map(Tls::expiries).filter(|expiry| expiry.is_soon).collect();
            let mut observed = node.observed();
            (observed.unusable, observed.expiring) = (unusable, expiring);
        };
        publish(&node, Vec::new());
        let run = move || {
            while !node.has_ended() {
                publish(&node, self.round());
                node.wait_for_end(ROUND);
            }
        };
        thread::Builder::new().name("cetera-files".into()).spawn(run).map(Some)
    }

    /// Describes the files that have been unusable for the grace period.
    fn round(&mut self) -> Vec<String> {
        let stamps: Vec<_> = files_read(&self.config).map(|(_, path)| stamp(&path)).collect();
        self.unchanged_rounds = if stamps == self.stamps { self.unchanged_rounds + 1 } else { 0 };
        self.stamps = stamps;
        let is_retry = !self.unloadable.is_empty() && self.unchanged_rounds.is_multiple_of(RETRY_ROUNDS);
        if is_retry || matches!(self.unchanged_rounds, 0 | SETTLE_ROUNDS) {
            self.unloadable = self.load();
        }
        let mut failures = self.unloadable.clone();
        let outputs = outputs(&self.config, self.opens_logs).into_iter();
        failures.extend(outputs.filter_map(|it| (it.load)().err().map(|error| (self.describe(&it.files), error))));
        self.failed_rounds.retain(|files, _| failures.contains_key(files));
        for (files, error) in failures {
            let rounds = self.failed_rounds.entry(files.clone()).or_default();
            *rounds += 1;
            if *rounds == GRACE_ROUNDS {
                let error = log::Shown(redact_keys(&error));
                log::warning!("a restart would fail; repair the file", "files" = files, "error" = error);
            }
        }
        self.failed_rounds.iter().filter(|(_, rounds)| **rounds >= GRACE_ROUNDS).map(|(it, _)| it.clone()).collect()
    }

    fn load(&mut self) -> Failures {
        let mut failures = Failures::new();
        if let Some(file) = config_file(&self.config).filter(|(_, path)| !self.skips(path)) {
            match read_config(&file.1) {
                Ok(config) => self.config = config,
                Err(error) => failures.extend([(self.describe(&[file]), error)]),
            }
        }
        for Input { mut files, load } in inputs(&self.config) {
            let count = files.len();
            files.retain(|(_, path)| !self.skips(path));
            // The loader would wait for the pipe, so the other half of its pair is only opened.
            let open = |(_, path): &Named| fs::File::open(path).map(drop).map_err(|error| error.to_string());
            let loaded = if files.len() == count { load() } else { files.iter().try_for_each(open) };
            failures.extend(loaded.err().map(|error| (self.describe(&files), error)));
        }
        failures
    }

    fn skips(&self, path: &Path) -> bool {
        self.pipes.iter().any(|pipe| pipe == path) || is_pipe(path)
    }

    fn describe(&self, files: &[Named]) -> String {
        let describe = |file: &Named| match self.known.contains(file) {
            true => format!("{} ({})", file.0, file.1.display()),
            false => format!("the new {} in --config-file ({})", file.0, self.config.flags.text("config-file")),
        };
        files.iter().map(describe).collect::<Vec<_>>().join(" with ")
    }
}

fn files_read(config: &Config) -> impl Iterator<Item = Named> {
    inputs(config).into_iter().flat_map(|input| input.files).chain(config_file(config))
}

/// Returns whether a path is a pipe, a device or an inherited descriptor, which only startup may read.
fn is_pipe(path: &Path) -> bool {
    ["/dev/fd", "/dev/stdin", "/proc/self/fd"].iter().any(|prefix| path.starts_with(prefix))
        || fs::metadata(path).is_ok_and(|metadata| !metadata.is_file() && !metadata.is_dir())
}

fn stamp(path: &Path) -> Stamp {
    let metadata = fs::metadata(path).ok().filter(fs::Metadata::is_file)?;
    Some((metadata.dev(), metadata.ino(), metadata.len(), metadata.ctime(), metadata.ctime_nsec()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_lasting_failure_is_reported() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let config = Config::read(&["--root-password-file".into(), file.path().into()], [].into_iter(), &mut vec![]);
        let mut files = Files::new(&config.unwrap(), true);
        for rounds in [GRACE_ROUNDS - 1, GRACE_ROUNDS - 1, 3 * GRACE_ROUNDS] {
            fs::write(&file, "").unwrap();
            (1..=rounds).for_each(|round| assert_eq!(files.round().is_empty(), round < GRACE_ROUNDS));
            fs::write(&file, "password").unwrap();
            assert!(files.round().is_empty());
        }
    }
}
