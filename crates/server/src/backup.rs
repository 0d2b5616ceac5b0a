//! Runs continuous backup (`--backup-url`): the archiver's threads, its log messages and the final upload.
//!
//! - `cetera-marks` samples the member's position, limits the retained log, and reports the status.
//! - `cetera-archive` uploads the log on the leader, and reads the archive's head on a follower.
//! - `cetera-bases` takes and verifies bases and applies retention, at a low priority.
//!
//! The threads exit with the node, but are never joined, because they may be waiting for the store.

mod mounts;
mod restore;
mod seed;
mod source;
mod target;

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, mpsc};
use std::thread;
use std::time::{Duration, Instant};

use cetera_archive::archiver::{Archiver, Options};
use cetera_archive::status::Failure;
use cetera_config::Config;
use cetera_config::{flags, urls};
use cetera_log as log;
use cetera_net::clock;
use cetera_node::auto::{check_list, is_replica};
use cetera_rng::Rng;
use cetera_state::member::Member;
use cetera_storage::vfs::{Vfs, read_file, replace_file};

pub(crate) use self::seed::Seed;
use self::source::NodeSource;
pub(crate) use self::target::Target;
use crate::bootstrap::Running;
use crate::metrics;
use crate::node_thread::NodeHandle;

/// The file in `member/` that names the URL at which the member has seen its archive.
const URL_FILE: &str = "backup-url";
/// How often each thread looks for work. It is also the precision of a restore by time.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// How often a member checks the others for `--backup-auto-restore`.
const FLAGS_INTERVAL: Duration = Duration::from_secs(10);
/// How often a lasting failure is logged again.
const REMINDER_INTERVAL: Duration = Duration::from_secs(60);
/// Enough for a few requests to a healthy store, and well within the time that supervisors allow for a shutdown.
const FINAL_UPLOAD_TIMEOUT: Duration = Duration::from_secs(2);
/// On a busy CPU, a base gets about a tenth of a serving thread's time. Any less could stall it for hours, while its
/// export keeps old files and index nodes alive.
#[cfg(target_os = "linux")]
const BASE_NICE: i32 = 10;

#[derive(Clone)]
pub(crate) struct Backup {
    archiver: Arc<Archiver>,
    node: NodeHandle,
    interval: Duration,
    finished: Arc<AtomicBool>,
    /// Set with `--backup-auto-restore`.
    auto_restore: Option<Arc<AutoRestore>>,
}

/// The settings on which an automatic restore depends.
struct AutoRestore {
    can_decrypt: bool,
    listed: Vec<Member>,
    /// Whether another member lacks the flag.
    is_partial: AtomicBool,
}

const NO_PRIVATE_KEY: &str = "It could not restore its backup automatically, because --backup-key-file has no private \
                              key. Add the private key, or remove --backup-auto-restore.";
const OUTDATED_LIST: &str = "It could not restore its backup automatically, because --initial-cluster omits most \
                             voters. List every member.";

impl Backup {
    pub(crate) fn start(
        Target { settings, store, cipher, .. }: Target,
        config: &Config,
        running: &Running,
        vfs: &Arc<dyn Vfs>,
    ) -> Result<Backup, String> {
        let url = flags::shown("backup-url", &settings.url);
        log::info!("starting continuous backup", "url" = url, "encrypted" = cipher.is_some());
        let ms = |duration: Duration| duration.as_millis().try_into().unwrap_or(u64::MAX);
        let (vfs, dir, line) = (Arc::clone(vfs), running.data_dir.member_dir().to_owned(), format!("{url}\n"));
        let recorded = read_file(vfs.as_ref(), &dir.join(URL_FILE)).ok().flatten();
        let has_archived = recorded.is_some_and(|it| it == line.as_bytes());
        let options = Options {
            has_archived,
            interval_ms: ms(settings.interval),
            base_interval_ms: ms(settings.base_interval),
            retention_ms: ms(settings.retention),
            allows_plaintext: settings.allow_plaintext,
            seed: Rng::new(clock::unix_ms() ^ (u64::from(std::process::id()) << 48)).next_u64(),
            ..Options::default()
        };
        let auto_restore = config.flags.bool("backup-auto-restore").then(|| {
            let map = urls::read_map(&config.initial_cluster).into_iter().flatten();
            let listed = map.map(|(_, peer_urls)| Member { peer_urls, ..Member::default() }).collect();
            let can_decrypt = cipher.as_ref().is_none_or(|it| it.can_decrypt());
            Arc::new(AutoRestore { can_decrypt, listed, is_partial: AtomicBool::new(false) })
        });
        let source = NodeSource::new(running, Duration::from_millis(config.request_timeout_ms()));
        let archiver = Arc::new(Archiver::new(Arc::new(source), store, cipher, options));
        let prospects = metrics::backup::AutoRestore { obstacle: None, is_partial: false };
        metrics::backup::set(archiver.status(), auto_restore.as_ref().map(|_| prospects));
        let backup = Backup {
            archiver,
            node: running.handle.clone(),
            interval: settings.interval,
            finished: Arc::default(),
            auto_restore,
        };
        backup.spawn("cetera-marks", Backup::sample)?;
        backup.spawn("cetera-archive", Backup::sync)?;
        backup.spawn("cetera-bases", Backup::maintain)?;
        if !has_archived {
            backup.spawn("cetera-record", move |backup| backup.record_url(vfs.as_ref(), &dir, &line))?;
        }
        if backup.auto_restore.is_some() {
            backup.spawn("cetera-flags", Backup::compare_flags)?;
        }
        Ok(backup)
    }

    /// Stops the threads, and uploads the applied entries that the archive lacks. The node must still be running.
    pub(crate) fn finish(self) {
        self.finished.store(true, Ordering::Relaxed);
        self.archiver.stop();
        // After a fatal error, the member's state cannot be trusted.
        if self.node.has_ended() {
            return;
        }
        let (sender, receiver) = mpsc::channel();
        let flush = move |backup: &Backup| drop(sender.send(backup.flush()));
        let result = self.spawn("cetera-flush", flush).and_then(|()| {
            let flushed = receiver.recv_timeout(FINAL_UPLOAD_TIMEOUT).map_err(|_| "the upload took too long")?;
            flushed.map_err(|failure| failure.message)
        });
        self.log_notices();
        if self.archiver.status().head.is_some_and(|head| !head.restorable) {
            log::warning!("the backup was not restorable when last checked; a leader must first take a base");
        }
        match result {
            Ok(()) => log::info!("finished the final backup upload"),
            Err(error) => log::warning!(
                "the final backup upload failed; the latest writes are archived when the cluster next has a leader",
                "error" = error
            ),
        }
    }

    fn flush(&self) -> Result<(), Failure> {
        // A member that has only just started may still have to compare its log with the archive.
        let awaits_archive = || self.node.published().history.awaits_archive;
        if awaits_archive() {
            self.archiver.sync();
            let deadline = Instant::now() + FINAL_UPLOAD_TIMEOUT / 4;
            while awaits_archive() && Instant::now() < deadline {
                self.node.wait_for_end(POLL_INTERVAL / 10);
            }
        }
        self.archiver.flush()
    }

    fn spawn(&self, name: &str, work: impl FnOnce(&Backup) + Send + 'static) -> Result<(), String> {
        let backup = self.clone();
        let thread = thread::Builder::new().name(name.into()).spawn(move || work(&backup));
        thread.map(drop).map_err(|error| format!("cannot start the thread {name}: {error}"))
    }

    fn is_running(&self) -> bool {
        !self.finished.load(Ordering::Relaxed) && !self.node.has_ended()
    }

    fn sample(&self) {
        // The archiver itself reports when a failure begins and ends.
        let mut remind_at = Instant::now() + REMINDER_INTERVAL;
        let mut obstacle = None;
        while self.is_running() {
            self.archiver.sample();
            self.log_notices();
            let (status, now) = (self.archiver.status(), Instant::now());
            if let Some(failure) = status.failure.as_ref().filter(|_| now >= remind_at) {
                let lag = Duration::from_millis(status.lag_ms);
                log::warning!("the backup is still failing", "error" = failure.message, "lag" = lag);
            }
            if status.failure.is_none() || now >= remind_at {
                remind_at = now + REMINDER_INTERVAL;
            }
            let before = std::mem::replace(&mut obstacle, self.obstacle_to_auto_restore());
            if let Some(reason) = obstacle.filter(|_| obstacle != before) {
                log::warning!("--backup-auto-restore would fail on this member", "reason" = reason);
            }
            let is_partial = self.auto_restore.as_ref().map(|it| it.is_partial.load(Ordering::Relaxed));
            metrics::backup::set(
                status,
                is_partial.map(|is_partial| metrics::backup::AutoRestore { obstacle, is_partial }),
            );
            self.node.wait_for_end(POLL_INTERVAL);
        }
    }

    /// Writes [`URL_FILE`] once the archive exists.
    fn record_url(&self, vfs: &dyn Vfs, dir: &Path, line: &str) {
        while self.is_running() && self.archiver.status().timeline.is_none() {
            self.node.wait_for_end(POLL_INTERVAL);
        }
        while self.is_running()
            && let Err(error) = replace_file(vfs, dir, URL_FILE, line.as_bytes())
        {
            log::warning!("cannot record the backup's URL in the data directory", "error" = log::Shown(error));
            self.node.wait_for_end(REMINDER_INTERVAL);
        }
    }

    fn obstacle_to_auto_restore(&self) -> Option<&'static str> {
        let AutoRestore { can_decrypt, listed, .. } = self.auto_restore.as_deref()?;
        match can_decrypt {
            true => check_list(&self.node.published().members, listed).is_err().then_some(OUTDATED_LIST),
            false => Some(NO_PRIVATE_KEY),
        }
    }

    /// Checks that the other members would take part in an automatic restore. One that is down keeps its last answer.
    fn compare_flags(&self) {
        let mut lacking = BTreeSet::new();
        while let Some(auto_restore) = self.auto_restore.as_ref().filter(|_| self.is_running()) {
            let published = self.node.published();
            let others = published.members.iter().filter(|it| it.id != published.member_id && !is_replica(it));
            let urls: BTreeSet<String> = others.flat_map(|member| member.peer_urls.clone()).collect();
            drop(published);
            lacking.retain(|url| urls.contains(url));
            let (survey, _) = crate::overview::survey(urls, 1);
            for (url, report) in survey.reports() {
                match report.has_auto_restore {
                    Some(false) => lacking.insert(url.to_owned()),
                    _ => lacking.remove(url),
                };
            }
            auto_restore.is_partial.store(!lacking.is_empty(), Ordering::Relaxed);
            self.node.wait_for_end(FLAGS_INTERVAL);
        }
    }

    fn log_notices(&self) {
        for notice in self.archiver.take_notices() {
            if notice.is_warning {
                log::warning!(&notice.message);
            } else {
                log::info!(&notice.message);
            }
        }
    }

    fn sync(&self) {
        let mut due_at = Instant::now();
        while self.is_running() {
            if Instant::now() >= due_at || self.archiver.is_due() {
                due_at = Instant::now() + self.interval;
                while self.archiver.sync() {}
            }
            self.node.wait_for_end(due_at.saturating_duration_since(Instant::now()).min(POLL_INTERVAL));
        }
    }

    fn maintain(&self) {
        // Only Linux sets the priority per thread. The call fails if the process already has a lower priority.
        #[cfg(target_os = "linux")]
        let _ = rustix::process::setpriority_process(Some(rustix::thread::gettid()), BASE_NICE);
        while self.is_running() {
            self.archiver.maintain();
            self.node.wait_for_end(POLL_INTERVAL);
        }
    }
}
