//! Reads the flags that all commands share, opens the archive, and reports on the work as it proceeds.

use std::cell::{Cell, RefCell};
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use cetera_archive::records::Timeline;
use cetera_archive::restore::{Archive, Observer, Phase, Reader};
use cetera_archive::{Cipher, Error, catalog};
use cetera_args::exit::Exit;
use cetera_args::{Flag, Invocation};
use cetera_storage::revlog::RevLogOptions;
use cetera_storage::vfs::RealVfs;

use super::output::{Format, bytes};
use super::prefetch::Prefetch;
use super::progress::Progress;
use super::scratch::Scratch;
use crate::{Access, Location, load_keys, open};

pub(super) const FLAGS: [Flag; 3] = [
    Flag::uint("timeline", "0", "use only this timeline, as numbered by the list command"),
    Flag::text("key-file", "", "file with the private keys of an encrypted archive; list does not need it"),
    Flag::text("write-out", "simple", "output format: simple or json").letter('w'),
];

pub(super) struct Session {
    pub(super) format: Format,
    pub(super) timeline: Option<u32>,
    pub(super) progress: Progress,
    /// The warnings so far, which have also been printed on stderr.
    pub(super) warnings: RefCell<Vec<String>>,
    location: Location,
    pub(super) store: Prefetch,
    cipher: Option<Arc<dyn Cipher>>,
    /// The time spent replaying, and the start of the replay in progress.
    replay_time: Cell<(Duration, Option<Instant>)>,
}

impl Session {
    /// Validates the URL and the shared flags, without contacting the store.
    pub(super) fn open(invocation: &Invocation) -> Result<Self, Exit> {
        invocation.require_args(1, "expected one argument: the archive's URL, such as file:///var/backups/cetera")?;
        let flags = &invocation.flags;
        let format = Format::named(flags.text("write-out"))?;
        let timeline = u32::try_from(flags.uint("timeline")).ok().filter(|number| *number > 0);
        if flags.changed("timeline") && timeline.is_none() {
            return Err(Exit::error("--timeline must be a number that `cetera backup list` shows; the first is 1"));
        }
        let location = Location::parse(&invocation.arg(0)).map_err(Exit::error)?;
        let cipher = flags.changed("key-file").then(|| load_keys(&flags.path("key-file")));
        Ok(Self {
            format,
            timeline,
            progress: Progress::new(),
            warnings: RefCell::default(),
            cipher: cipher.transpose().map_err(Exit::error)?,
            store: Prefetch::new(open(&location, Access::Read).map_err(Exit::error)?),
            location,
            replay_time: Cell::default(),
        })
    }

    pub(super) fn load(&self) -> Result<Archive, Exit> {
        let archive = Archive::load(&self.store).map_err(|error| match error {
            Error::Store(error) => Exit::error(error),
            error => Exit::error(format!("{}: {error}", self.location)),
        })?;
        let has_warned = self.warnings.borrow().iter().any(|warning| warning == catalog::SUBSTITUTE);
        if !has_warned && catalog::is_substitute(&self.store)? {
            self.warn(catalog::SUBSTITUTE.to_owned());
        }
        Ok(archive)
    }

    pub(super) fn reader<'a>(&'a self, scratch: &'a Scratch) -> Reader<'a> {
        Reader {
            store: &self.store,
            cipher: self.cipher.as_deref(),
            vfs: Arc::new(RealVfs),
            scratch: scratch.path(),
            log: RevLogOptions::default(),
            observer: self,
        }
    }

    /// Returns the time spent replaying the log since the last call.
    pub(super) fn take_replay_time(&self) -> Duration {
        let (time, since) = self.replay_time.take();
        time + since.map_or(Duration::ZERO, |since| since.elapsed())
    }
}

impl Observer for Session {
    fn timeline(&self, number: u32, timeline: &Timeline) {
        if self.format == Format::Text {
            self.progress.line(&format!("Reading timeline {number} of cluster {:x}", timeline.cluster_id.0));
        }
    }

    fn progress(&self, phase: Phase, done: u64, total: u64) {
        match (phase, self.replay_time.get()) {
            (Phase::Replay, (time, None)) => self.replay_time.set((time, Some(Instant::now()))),
            (Phase::Download, (time, Some(since))) => self.replay_time.set((time + since.elapsed(), None)),
            _ => {}
        }
        match phase {
            Phase::Download => self.progress.update("Downloading a base", done, total, bytes),
            Phase::Import => self.progress.update("Importing a base", done, total, bytes),
            Phase::Replay => self.progress.update("Replaying entries", done, total, |count| count.to_string()),
        }
    }

    fn upcoming(&self, chunks: Vec<(String, u64)>) {
        self.store.announce(chunks);
    }

    fn warn(&self, warning: String) {
        self.progress.line(&format!("Warning: {warning}"));
        self.warnings.borrow_mut().push(warning);
    }
}

/// Creates the directory for temporary files, in `--temp-dir` or else in `default`.
pub(super) fn scratch(invocation: &Invocation, default: &Path) -> Result<Scratch, Exit> {
    let flag = invocation.flags.path("temp-dir");
    let parent = if flag.as_os_str().is_empty() { default } else { &flag };
    Scratch::create(parent).map_err(|error| {
        Exit::error(format!("cannot create temporary files in {}: {error}; set --temp-dir", parent.display()))
    })
}
