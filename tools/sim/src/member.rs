//! Runs a single member without threads, using the server's shell ([`cetera_node::shell`]). Effects take place
//! immediately, including the sync of the log.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cetera_node::event::{Event, EventBatch, Proposal, Reply, Ticket, WalWrite};
use cetera_node::job::Job;
use cetera_node::recovery::{self, Opened, Report, Start};
use cetera_node::shell::{Appended, DiskSteps, Environment, LogSpace, LogWriter, Options, Stepper, Written};
use cetera_node::snapshot::SnapshotSend;
use cetera_node::{Node, Published};
use cetera_proto::ceterapb::PeerMessage;
use cetera_state::id;
use cetera_state::member::Member;
use cetera_storage::datadir::DataDir;
use cetera_storage::revlog::RevLogOptions;
use cetera_storage::vfs::Vfs;
use cetera_storage::wal::{PrepareJob, WalOptions};

/// Bugs that the crash seeds must detect.
#[derive(Copy, Clone, Debug, Default, Eq, PartialEq)]
pub enum InjectedBug {
    #[default]
    None,
    /// The log is reported durable before it is synced.
    AckBeforeSync,
    /// The write-ahead log is never synced; everything else is.
    NoSync,
}

pub const TICK_MS: u64 = 100;

/// A single member on any file system.
pub struct SimMember {
    stepper: Stepper,
    process: Process,
    /// The recovery report.
    pub report: Report,
    _data_dir: DataDir,
}

enum Work {
    Node(Job),
    Prepare(PrepareJob),
    Release(u64),
}

/// Carries out the node's effects.
struct Process {
    log: LogWriter,
    space: LogSpace,
    vfs: Arc<dyn Vfs>,
    checkpoints: PathBuf,
    now_ms: u64,
    bug: InjectedBug,
    events: Vec<Event>,
    published: Arc<Published>,
    work: VecDeque<Work>,
    logged: Logged,
    /// With `AckBeforeSync`: writes that are acknowledged but not synced.
    unsynced: Option<(Appended, VecDeque<WalWrite>)>,
    replies: Vec<(Ticket, Reply)>,
    /// The log's error, which only a power loss can cause here.
    stopped: Option<Stopped>,
}

/// The index and data of every logged entry, in write order. It survives restarts.
pub type Logged = Rc<RefCell<Vec<(u64, Bytes)>>>;

/// The reason that a member stopped.
#[derive(Debug)]
pub struct Stopped(pub String);

/// Uses small files, so that even a short run often rolls, recycles, checkpoints and rewrites them.
pub fn start(now_ms: u64, nonce: u64) -> Start {
    let peer_urls = vec!["http://localhost:2380".to_owned()];
    let member_id = id::member_id(&peer_urls, "etcd-cluster", None);
    Start {
        initial_members: vec![Member { id: member_id, peer_urls, ..Default::default() }],
        member_id,
        cluster_id: id::cluster_id(&[member_id]),
        tick_ms: TICK_MS,
        election_ms: 10 * TICK_MS,
        nonce,
        now_ms,
        wal: WalOptions { segment_bytes: 8 << 10, ..WalOptions::default() },
        log: RevLogOptions { segment_bytes: 8 << 10 },
        checkpoint_log_bytes: Some(12 << 10),
        ..Start::default()
    }
}

impl SimMember {
    /// Opens the data directory and waits, in simulated time, until the member leads.
    pub fn open(
        vfs: Arc<dyn Vfs>,
        dir: &Path,
        now_ms: u64,
        nonce: u64,
        bug: InjectedBug,
        logged: Logged,
    ) -> Result<Self, Stopped> {
        let opened = recovery::open(&vfs, dir, start(now_ms, nonce)).map_err(|error| Stopped(error.to_string()))?;
        let Opened { mut node, wal, checkpoints, data_dir, report, .. } = opened;
        node.campaign();
        let published = node.published();
        let (log, space) = LogWriter::new(wal, bug != InjectedBug::NoSync);
        let process = Process {
            log,
            space,
            vfs,
            checkpoints,
            now_ms,
            bug,
            events: Vec::new(),
            published,
            work: VecDeque::new(),
            logged,
            unsynced: None,
            replies: Vec::new(),
            stopped: None,
        };
        let options = Options { tick: Duration::from_millis(TICK_MS), reserve_bytes: 0 };
        let stepper = Stepper::new(node, options, process.now());
        let mut member = Self { stepper, process, report, _data_dir: data_dir };
        for _ in 0..100 {
            member.tick(TICK_MS)?;
            if member.published().leader == member.published().member_id && member.settled() {
                return Ok(member);
            }
        }
        Err(Stopped("no leader after 100 ticks".to_owned()))
    }

    pub fn published(&self) -> Arc<Published> {
        self.process.published.clone()
    }

    pub fn node(&self) -> &Node {
        self.stepper.node()
    }

    pub fn take_replies(&mut self) -> Vec<(Ticket, Reply)> {
        std::mem::take(&mut self.process.replies)
    }

    /// Whether everything committed is applied.
    pub fn settled(&self) -> bool {
        let published = self.published();
        published.applied_index == published.committed_index
    }

    /// Proposes a batch; see [`SimMember::take_replies`]. If the member stops, the outcome is unknown.
    pub fn propose(&mut self, batch: Vec<Proposal>) -> Result<(), Stopped> {
        self.process.events.push(Event::Propose(batch));
        self.turns()
    }

    pub fn tick(&mut self, ms: u64) -> Result<(), Stopped> {
        self.process.now_ms += ms;
        self.turns()
    }

    /// Runs one queued background job, if any.
    pub fn run_job(&mut self) -> Result<bool, Stopped> {
        let Process { log, space, vfs, checkpoints, now_ms, events, work, .. } = &mut self.process;
        let done = match work.pop_front() {
            None => return Ok(false),
            Some(Work::Node(job)) => {
                events.push(Event::Job(job.run(vfs, checkpoints)));
                Ok(())
            }
            Some(Work::Prepare(job)) => log.install(job.run(|| {}), space, *now_ms),
            Some(Work::Release(index)) => log.release(index, space),
        };
        done.map_err(|error| Stopped(error.to_string()))?;
        self.turns()?;
        Ok(true)
    }

    /// Steps the node until no background slice is left.
    pub fn finish_slices(&mut self) -> Result<(), Stopped> {
        while !self.stepper.is_quiescent() {
            self.turns()?;
        }
        Ok(())
    }

    /// Steps the node until no event is left.
    fn turns(&mut self) -> Result<(), Stopped> {
        loop {
            self.stepper.turns(&mut self.process).map_err(|fatal| Stopped(fatal.0))?;
            if self.process.events.is_empty() {
                self.process.sync_late();
            }
            if let Some(stopped) = self.process.stopped.take() {
                return Err(stopped);
            }
            if self.process.events.is_empty() {
                return Ok(());
            }
        }
    }
}

impl Process {
    fn write(&mut self, writes: Vec<WalWrite>) -> Option<Event> {
        for entry in writes.iter().flat_map(|write| &write.batch.entries) {
            self.logged.borrow_mut().push((entry.index, entry.data.clone()));
        }
        let mut writes = VecDeque::from(writes);
        self.sync_late();
        if self.bug == InjectedBug::AckBeforeSync {
            let appended = self.log.append(&writes, DiskSteps::Two);
            let last = writes.back().map(|write| Event::Persisted(write.number));
            self.unsynced = Some((appended, writes));
            return last;
        }
        let written = self.log.write(&mut writes, &self.space, self.now_ms);
        assert!(writes.is_empty(), "this disk is never full");
        self.written(written)
    }

    /// Returns the event that reports a write to the node.
    fn written(&mut self, written: Written) -> Option<Event> {
        self.work.extend(written.prepare.map(Work::Prepare));
        if let Some(error) = written.error {
            self.stopped = Some(Stopped(error.to_string()));
        }
        written.event
    }

    /// Completes the sync of writes that `AckBeforeSync` has already acknowledged.
    fn sync_late(&mut self) {
        if let Some((appended, mut writes)) = self.unsynced.take() {
            let written = self.log.sync(appended, &mut writes, &self.space, self.now_ms);
            self.written(written);
        }
    }
}

impl Environment for Process {
    /// Time does not advance while the member works.
    fn now(&self) -> Duration {
        Duration::from_millis(self.now_ms)
    }

    fn now_ms(&self) -> u64 {
        self.now_ms
    }

    fn take(&mut self, events: &mut Vec<Event>) {
        events.append(&mut self.events);
    }

    fn has_log_space(&self, bytes: u64) -> bool {
        self.space.has(bytes)
    }

    /// This disk is never full.
    fn find_log_space(&mut self) {}

    fn disk_low(&mut self, _low: bool, _reserve_bytes: u64) {}

    fn send(&mut self, _: &mut Vec<PeerMessage>, _: Vec<SnapshotSend>, _: Option<&Published>) {}

    fn log(&mut self, writes: Vec<WalWrite>) {
        let event = self.write(writes);
        self.events.extend(event);
    }

    fn publish(&mut self, published: Arc<Published>) -> Arc<Published> {
        std::mem::replace(&mut self.published, published)
    }

    fn changed(&mut self, _: Arc<EventBatch>) {}

    fn send_replies(&mut self, replies: Vec<(Ticket, Reply)>) {
        self.replies.extend(replies);
    }

    fn release_log(&mut self, index: u64) -> bool {
        self.work.push_back(Work::Release(index));
        true
    }

    fn work(&mut self, job: Job) -> bool {
        self.work.push_back(Work::Node(job));
        true
    }
}
