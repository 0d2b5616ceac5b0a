//! Simulates a member's machine: its disk, its clock and its process.
//!
//! The server's own shell, [`cetera_node::shell`], steps the real node, but each turn of a thread is a simulator event.
//! `node` has the threads that step the node, `environment` carries out its effects, `log` writes the write-ahead log,
//! `jobs` runs background work, and `frontend` serves clients. A kill keeps all writes on disk, whereas a power loss
//! may drop unsynced ones.

mod access;
mod archiver;
mod auto;
mod environment;
mod frontend;
mod jobs;
mod log;
mod node;
mod process;
mod publish;
mod snapshot;
mod space;
mod speed;
mod turns;

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use cetera_bugs::{Bug, is_injected};
use cetera_node::Unarchived;
use cetera_node::conditions::Conditions;
use cetera_node::nospace::nospace_clear_below;
use cetera_node::recovery::{self, Start};
use cetera_node::standing::Patience;
use cetera_raft::log::Keep;
use cetera_state::lease::lease_ttl_min;
use cetera_state::member::Member;
use cetera_state::{EtcdFlags, StateLimits, id};
use cetera_storage::revlog::RevLogOptions;
use cetera_storage::vfs::{Vfs, memory::MemoryVfs};
use cetera_storage::wal::WalOptions;

use self::process::Process;
pub(crate) use self::speed::{STALLED_US, Slowdown};
use crate::allowances::{Allowance, Fault};
use crate::auto::Auto;
use crate::client::Conn;
use crate::clock::Clock;
use crate::compression;
use crate::core::{Core, SimEvent, Thread};
use crate::packet::{Packet, ServerPacket};
use crate::plan::Options;
use crate::trace::Kind;

pub(crate) const DATA_DIR: &str = "/data";
/// The range of the delay before a process that exited is restarted.
const RESTART_US: (u64, u64) = (100_000, 2_000_000);
/// The longest delay before a client notices that the process has exited.
const RESET_US_MAX: u64 = 200_000;
/// The share of messages to a stopped member that fail with a refused connection.
const REFUSED_PER_MILLE: u64 = 200;
/// The shortest delay before a client's connection is refused. A shorter one would only add retries.
const REFUSED_US_MIN: u64 = 20_000;

/// A machine's role in the cluster.
#[derive(Copy, Clone, Debug, Eq, PartialEq)]
pub(crate) enum Role {
    /// No process runs on it.
    Unused,
    /// Hosts an initial member.
    Initial,
    /// Hosts a member that was added later, whose ID is in [`Core::ids`].
    Joiner,
}

/// The bootstrap flags of a member, which apply when its data directory is empty.
#[derive(Clone, Debug)]
pub(crate) struct Flags {
    /// Empty for a member that joins.
    pub(crate) initial_members: Vec<Member>,
    pub(crate) cluster_id: u64,
}

pub(crate) struct Host {
    pub(crate) index: usize,
    pub(crate) role: Role,
    /// Replaces the flags that follow from `role`.
    pub(crate) flags: Option<Flags>,
    /// Set with `--initial-cluster-state=auto`.
    pub(crate) auto: Option<Auto>,
    /// `--leader-priority`, unless each start draws its own.
    pub(crate) priority: i64,
    /// `--force-new-cluster` is set until a start succeeds.
    pub(crate) force_new_cluster: bool,
    /// The process may stop with an error that contains this text. It then stays down.
    pub(crate) may_stop_with: Option<&'static str>,
    pub(crate) disk: MemoryVfs,
    pub(crate) clock: Clock,
    process: Option<Box<Process>>,
    /// The number of starts, which identifies the current incarnation.
    starts: u32,
    /// While the process is paused, its events wait in `backlog`.
    paused: bool,
    backlog: Vec<SimEvent>,
    /// The number of active faults that prevent a start.
    pub(crate) start_blockers: u32,
    /// Set if the member will not be started again.
    pub(crate) stop_reason: Option<String>,
    /// The number of active disk faults.
    pub(crate) disk_faults: u32,
    /// The process may fail, because its disk has had a fault since it started. A full disk is no such fault.
    pub(crate) may_fail: bool,
    pub(crate) space: space::Space,
    /// The slowdowns of the disk, which outlast restarts.
    slowdowns: Vec<Slowdown>,
    /// The next start loses power after this many disk operations.
    pub(crate) crash_next_start: Option<u64>,
    /// The disk was wiped since the member last started.
    wiped: bool,
    /// A machine with power refuses connections while its process is down.
    has_power: bool,
}

impl Host {
    pub(crate) fn new(index: usize, clock: Clock, role: Role) -> Self {
        Self {
            index,
            role,
            flags: None,
            auto: None,
            priority: 0,
            force_new_cluster: false,
            may_stop_with: None,
            disk: MemoryVfs::new(),
            clock,
            process: None,
            starts: 0,
            paused: false,
            backlog: Vec::new(),
            start_blockers: 0,
            stop_reason: None,
            disk_faults: 0,
            may_fail: false,
            space: space::Space::default(),
            slowdowns: Vec::new(),
            crash_next_start: None,
            wiped: false,
            has_power: true,
        }
    }

    fn name(&self) -> String {
        format!("m{}", self.index)
    }

    /// Reads the process's clock.
    fn now(&self, core: &Core) -> Duration {
        Duration::from_micros(self.clock.now_us(core.now_us))
    }

    pub(crate) fn now_ms(&self, core: &Core) -> u64 {
        self.clock.now_us(core.now_us) / 1_000
    }

    pub(crate) fn is_alive(&self) -> bool {
        self.process.is_some()
    }

    pub(crate) fn is_paused(&self) -> bool {
        self.paused
    }

    pub(crate) fn starts(&self) -> u32 {
        self.starts
    }

    /// Whether the member will never run again.
    pub(crate) fn is_lost(&self) -> bool {
        self.stop_reason.is_some() || self.wiped
    }

    pub(crate) fn is_serving(&self) -> bool {
        self.process.as_ref().is_some_and(|process| process.serving())
    }

    /// Returns `None` if the member is not running.
    pub(crate) fn conditions(&self, core: &Core) -> Option<Conditions> {
        self.node().map(|node| Conditions::of(&node.published(), self.now_ms(core)))
    }

    pub(crate) fn leads(&self) -> bool {
        self.node().map(|node| node.published()).is_some_and(|seen| seen.leader == seen.member_id)
    }

    /// Whether the process is running with a failed log, so that an operator would restart it.
    pub(crate) fn log_has_failed(&self) -> bool {
        self.process.as_ref().is_some_and(|process| process.log_has_failed())
    }

    pub(crate) fn applied(&self) -> Option<u64> {
        self.process.as_ref().map(|process| process.turns.node().state().applied_index())
    }

    pub(crate) fn node(&self) -> Option<&cetera_node::Node> {
        self.process.as_ref().map(|process| process.turns.node())
    }

    pub(crate) fn next_request_id(&self) -> u64 {
        self.process.as_ref().map_or(0, |process| process.settings.ids.next_id())
    }

    /// Describes the member's progress for a violation message.
    pub(crate) fn describe(&self) -> String {
        let Some(process) = self.process.as_ref() else { return format!("{} is not running", self.name()) };
        let published = process.turns.node().published();
        format!(
            "{} applied {} of {} in term {} with leader {:x}{}",
            self.name(),
            published.applied_index,
            published.committed_index,
            published.term,
            published.leader,
            if process.is_idle() { "" } else { ", busy" }
        )
    }

    /// Whether no job, write or background slice is pending.
    pub(crate) fn is_idle(&self) -> bool {
        self.process.as_ref().is_none_or(|process| process.is_idle())
    }

    /// Returns the number of unfinished background jobs.
    pub(crate) fn jobs_waiting(&self) -> u64 {
        self.process.as_ref().map_or(0, |process| process.jobs_waiting())
    }

    /// Creates the data directory of an initial member as if etcd had started its log.
    pub(crate) fn convert_from_etcd(&mut self, core: &mut Core) {
        let vfs: Arc<dyn Vfs> = Arc::new(self.disk.clone());
        let start = self.with_flags(start_of(&core.options, self.role, core.ids[self.index], core.rng.bits(), 0));
        let opened = recovery::open(&vfs, Path::new(DATA_DIR), start).expect("the disk is empty");
        recovery::write_etcd_history(&vfs, opened.data_dir.member_dir()).expect("the disk has no faults yet");
    }

    fn with_flags(&self, start: Start) -> Start {
        let Some(Flags { initial_members, cluster_id }) = self.flags.clone() else { return start };
        Start { initial_members, cluster_id, force_new_cluster: self.force_new_cluster, ..start }
    }

    /// Returns the `--max-learners` of the running member.
    pub(crate) fn max_learners(&self) -> usize {
        self.process.as_ref().map_or(1, |process| process.settings.max_learners)
    }

    /// Starts the process from the contents of its disk.
    pub(crate) fn start(&mut self, core: &mut Core) {
        let is_running = self.process.is_some() || self.shell().is_some();
        if self.role == Role::Unused || is_running || self.start_blockers > 0 || self.stop_reason.is_some() {
            return;
        }
        if self.wiped && !is_injected(Bug::EmptiedMemberVotes) {
            // The peers know that this member ID has started before, so it cannot bootstrap again.
            core.trace.say(core.now_us, &self.name(), || "refuses to start: its disk was wiped".to_owned());
            self.stop_reason = Some("its disk was wiped".to_owned());
            return;
        }
        self.starts += 1;
        self.has_power = true;
        self.may_fail = self.disk_faults > 0;
        self.space.started();
        core.starts += 1;
        if let Some(ops) = self.crash_next_start.take() {
            self.disk.crash_after(self.disk.ops() + ops);
        }
        let vfs: Arc<dyn Vfs> = Arc::new(self.disk.clone());
        let nonce = core.rng.bits();
        let mut options = core.options.vary(&mut core.rng);
        core.mixing.iter_mut().for_each(|rng| options.mix(rng));
        core.trace.say(core.now_us, &self.name(), || {
            let Options { max_learners, election_ms, backlog_bytes, .. } = &options;
            format!(
                "starts with --max-learners {max_learners} --election-timeout {election_ms}, backlog {backlog_bytes}"
            )
        });
        let mut wanted = self.with_flags(start_of(&options, self.role, core.ids[self.index], nonce, self.now_ms(core)));
        wanted.leader_priority = if options.mixed_priorities { core.rng.pick(&[-1, 0, 0, 1]) } else { self.priority };
        // A preferred leader lacks a duty, so that the two criteria conflict.
        wanted.duties.compaction = options.mixed_priorities && wanted.leader_priority <= 0;
        wanted.compression = core.compression.is_some() && core.rng.chance(compression::ON_PER_MILLE);
        if let Some(backup) = &mut core.backup {
            wanted.unarchived =
                backup.draw_flags(self.index).then_some(Unarchived { after: 0, max_bytes: backup.log_bytes });
            wanted.duties.backup = core.mixing.is_some() && wanted.unarchived.is_some();
            core.trace.say(core.now_us, &self.name(), || format!("BACKUP flags: {:?}", backup.flags[self.index]));
        }
        wanted.patience = Patience::usual(options.election_ms, 1, wanted.unarchived.is_some());
        let opened = self.open(&vfs, wanted);
        let outcome = opened.as_ref().map(|it| it.as_ref().map(|it| it.report.clone())).map_err(ToString::to_string);
        core.trace.note(
            core.now_us,
            Kind::Process,
            self.index as u64,
            u64::from(self.starts),
            u64::from(outcome.is_ok()),
        );
        core.trace.say(core.now_us, &self.name(), || match &outcome {
            Ok(Some(report)) => format!("starts: {report:?}"),
            Ok(None) => "starts without data".to_owned(),
            Err(error) => format!("cannot start: {error}"),
        });
        if self.disk.has_stopped() {
            return self.lose_power(core, true);
        }
        let opened = match opened {
            Ok(Some(opened)) => opened,
            Ok(None) => return self.start_shell(core),
            Err(error) => return self.start_failed(&error.to_string(), core),
        };
        let checkpoint = opened.report.checkpoint.unwrap_or(0);
        let logged = match opened.wal.reader().read_after(checkpoint) {
            Ok(logged) => logged,
            Err(error) => return self.start_failed(&error.to_string(), core),
        };
        self.force_new_cluster = false;
        self.space.has_directory = true;
        core.compression.iter_mut().for_each(|starts| starts.add(&opened.node.published()));
        core.checks.started(self.index, &opened.node, checkpoint, &logged);
        core.record(self.index, &opened.node, &opened.node.published());
        self.process =
            Some(Box::new(Process::new(opened, vfs, (self.index, self.starts), self.now(core), &options, core)));
        self.wake_node(core);
        self.schedule_seal(core);
        self.schedule(0, Thread::Publish, core);
        for frontend in 0..core.options.frontends {
            self.schedule(0, Thread::FrontendTick(frontend as u16), core);
        }
        self.start_archiver(core);
        self.start_shell(core);
    }

    fn excuses_failure(&self, core: &Core) -> bool {
        self.may_fail && core.checks.allowances.grant(Allowance::FailedProcess)
    }

    fn start_failed(&mut self, error: &str, core: &mut Core) {
        if core.checks.excuses_damage(self.index) {
            self.stop_reason = Some(error.to_owned());
            return;
        }
        if self.space.was_filled
            && !self.space.has_directory
            && core.checks.allowances.grant(Allowance::DelayedCreation)
        {
            return self.start_later(core);
        }
        if !self.excuses_failure(core) {
            core.checks.violated(format!("member {} failed to start: {error}", self.index));
            self.stop_reason = Some(error.to_owned());
            return;
        }
        self.start_later(core);
    }

    /// Restarts the process after a delay, as a supervisor would.
    pub(crate) fn start_later(&mut self, core: &mut Core) {
        let (low, high) = RESTART_US;
        let after_us = core.rng.within(low, high);
        core.after(after_us, SimEvent::Start { host: self.index });
    }

    /// Kills the process. The disk keeps all writes, and the OS resets the connections.
    pub(crate) fn kill(&mut self, core: &mut Core) {
        if self.process.is_some() {
            self.end(core);
            core.reset_peers(self.index);
        } else if self.shell().is_some() {
            self.end(core);
        }
    }

    fn end(&mut self, core: &mut Core) {
        self.paused = false;
        if let Some(auto) = &mut self.auto {
            auto.shell = None;
        }
        let backlog = std::mem::take(&mut self.backlog);
        let Some(process) = self.process.take() else { return };
        core.checks.allowances.injected(Fault::Crash);
        // The OS has accepted transfers that a paused process never saw.
        let unseen = backlog.iter().filter_map(|event| match event {
            SimEvent::Frame { transfer, .. } => Some(*transfer),
            _ => None,
        });
        core.break_transfers(self.index, process.transfers.all().into_iter().chain(unseen).collect());
        core.trace.note(core.now_us, Kind::Process, self.index as u64, u64::from(self.starts), 2);
        core.trace.say(core.now_us, &self.name(), || "exits".to_owned());
        // Detach the disk first: a killed process runs no destructors that could clean up files.
        self.disk = self.disk.outlive();
        drop(process);
        for conn in core.connections.open_to(self.index) {
            let after_us = core.rng.skewed(100, RESET_US_MAX);
            core.break_connection(conn, after_us);
        }
    }

    /// Cuts the power, which may drop unsynced writes. With `restart`, the machine starts again later.
    pub(crate) fn lose_power(&mut self, core: &mut Core, restart: bool) {
        self.end(core);
        let seed = core.rng.bits();
        self.disk = self.disk.crash(seed);
        core.trace.note(core.now_us, Kind::Process, self.index as u64, u64::from(self.starts), 3);
        core.trace.say(core.now_us, &self.name(), || format!("loses power (crash seed {seed:x})"));
        self.has_power = restart;
        if restart {
            self.start_later(core);
        }
    }

    /// Wipes the disk. The process must be down.
    pub(crate) fn wipe_disk(&mut self, core: &mut Core) {
        self.disk = MemoryVfs::new();
        self.wiped = true;
        core.checks.wiped(self.index);
    }

    /// Stops the process, wipes the disk and marks the machine as unused.
    pub(crate) fn vacate(&mut self, core: &mut Core) {
        self.kill(core);
        self.role = Role::Unused;
        self.force_new_cluster = false;
        self.may_stop_with = None;
        self.stop_reason = None;
        self.crash_next_start = None;
        self.disk = MemoryVfs::new();
        self.wiped = false;
        self.space.has_directory = false;
    }

    /// Handles a fatal error of the process.
    fn fatal(&mut self, why: &str, core: &mut Core) {
        core.trace.say(core.now_us, &self.name(), || format!("FATAL {why}"));
        self.kill(core);
        let is_expected = self.may_stop_with.is_some_and(|text| why.contains(text));
        if core.checks.excuses_damage(self.index)
            || is_expected && core.checks.allowances.grant(Allowance::RevertedExit)
        {
            self.stop_reason = Some(why.to_owned());
        } else if self.excuses_failure(core) {
            self.start_later(core);
        } else {
            core.checks.violated(format!("member {} stopped: {why}", self.index));
            self.stop_reason = Some(why.to_owned());
        }
    }

    /// Allows this incarnation and the next to fail.
    pub(crate) fn begin_disk_fault(&mut self) {
        self.disk_faults += 1;
        self.may_fail = true;
    }

    pub(crate) fn end_disk_fault(&mut self) {
        self.disk_faults -= 1;
    }

    pub(crate) fn pause(&mut self) {
        self.paused = true;
    }

    /// Resumes the process, and delivers its backlog in order.
    pub(crate) fn resume(&mut self, core: &mut Core) {
        self.paused = false;
        for event in std::mem::take(&mut self.backlog) {
            core.overdue(event);
        }
    }

    fn schedule(&mut self, after_us: u64, thread: Thread, core: &mut Core) {
        core.after(after_us, SimEvent::Thread { host: self.index, incarnation: self.starts, thread });
    }

    /// Runs one turn of a thread.
    pub(crate) fn thread(&mut self, incarnation: u32, thread: Thread, core: &mut Core) {
        if incarnation != self.starts || self.process.is_none() {
            return;
        }
        if self.paused {
            return self.backlog.push(SimEvent::Thread { host: self.index, incarnation, thread });
        }
        match thread {
            Thread::Node => self.node_thread_woken(core),
            Thread::ReleaseNode => self.release_node(core),
            Thread::Publish => self.publish_tick(core),
            Thread::Log => self.log_synced(core),
            Thread::LogRetry => self.log_retry(core),
            Thread::LogSeal => self.log_seal(core),
            Thread::Job => self.job_ends(core),
            Thread::Read => self.read_ends(core),
            Thread::Apply => self.apply_ends(core),
            Thread::Work => self.work_ends(core),
            Thread::Frontend(frontend) => self.frontend_turn(frontend, core),
            Thread::FrontendTick(frontend) => {
                self.frontend_tick(frontend, core);
                self.space_tick(core);
            }
            Thread::Sample => self.sample(core),
            Thread::Archiver(worker) => self.resume_worker(worker, core),
        }
        self.check_power(core);
    }

    /// Handles a power loss that a disk operation has triggered.
    fn check_power(&mut self, core: &mut Core) {
        if self.disk.has_stopped() && self.process.is_some() {
            self.lose_power(core, true);
        }
    }

    pub(crate) fn peer(&mut self, from: usize, message: cetera_proto::ceterapb::PeerMessage, core: &mut Core) {
        if self.process.is_none() {
            // A machine without power cannot refuse the connection.
            if self.has_power && core.rng.chance(REFUSED_PER_MILLE) {
                core.reset_peer(from, self.index);
            }
            return;
        }
        if self.paused {
            return self.backlog.push(SimEvent::Peer { from, to: self.index, message: Box::new(message) });
        }
        core.trace.say(core.now_us, &self.name(), || format!("from m{from}: {}", crate::core::show(&message)));
        self.receive_peer(message, core);
        self.check_power(core);
    }

    pub(crate) fn peer_gone(&mut self, gone: u64, core: &mut Core) {
        if self.process.is_some() && self.paused {
            return self.backlog.push(SimEvent::PeerGone { at: self.index, gone });
        }
        core.trace.say(core.now_us, &self.name(), || format!("lost its connection to {gone:x}"));
        self.send(cetera_node::Event::PeerGone(gone), core);
    }

    /// Handles a packet from a client.
    pub(crate) fn up(&mut self, conn: Conn, call: u64, packet: Packet, core: &mut Core) {
        if self.paused && self.process.is_some() {
            return self.backlog.push(SimEvent::Up { conn, call, packet });
        }
        if !self.is_serving() {
            let after_us = core.rng.skewed(REFUSED_US_MIN, RESET_US_MAX);
            return core.break_connection(conn, after_us);
        }
        if *core.connections.get_mut(conn).incarnation.get_or_insert(self.starts) == self.starts {
            self.frontend_packet(conn, call, packet, core);
        }
    }

    pub(crate) fn hangup(&mut self, conn: Conn, core: &mut Core) {
        if self.paused && self.process.is_some() {
            return self.backlog.push(SimEvent::Hangup { conn });
        }
        self.frontend_hangup(conn, core);
    }

    /// Notes that a packet has reached its client.
    pub(crate) fn delivered(&mut self, conn: Conn, call: u64, packet: &ServerPacket, core: &mut Core) {
        if let ServerPacket::Message(body) = packet {
            self.frontend_delivered(conn, call, body.len(), core);
        }
    }
}

pub(crate) fn initial_members(members: usize, options: &Options) -> Vec<Member> {
    (0..members)
        .map(|index| {
            let peer_urls = vec![format!("http://member-{index}:2380")];
            let id = options.member_id(id::member_id(&peer_urls, "etcd-cluster", None));
            Member { id, peer_urls, ..Default::default() }
        })
        .collect()
}

/// Returns the startup options of a member.
pub(crate) fn start_of(options: &Options, role: Role, member_id: u64, nonce: u64, now_ms: u64) -> Start {
    let initial_members = initial_members(options.members, options);
    let ids: Vec<u64> = initial_members.iter().map(|member| member.id).collect();
    Start {
        member_id,
        cluster_id: id::cluster_id(&ids),
        initial_members: if role == Role::Initial { initial_members } else { Vec::new() },
        tick_ms: options.tick_ms,
        election_ms: options.election_ms,
        pre_vote: options.pre_vote,
        backlog_bytes: options.backlog_bytes,
        nonce,
        now_ms,
        wal: WalOptions { segment_bytes: options.wal_segment_bytes, max_bytes: options.wal_max_bytes, salt: nonce },
        keep: Keep { entries: options.keep.0, bytes: options.keep.1 },
        log: RevLogOptions { segment_bytes: options.log_segment_bytes },
        checkpoint_log_bytes: Some(options.checkpoint_log_bytes),
        // Otherwise no deletion here would be long enough. Members differ, so that both paths are compared.
        long_deletions: 1 + nonce % 3,
        limits: StateLimits {
            inline_response_bytes: options.response_sizes.inline_bytes / 32,
            ..StateLimits::default()
        },
        etcd_flags: EtcdFlags {
            max_learners: Some(options.max_learners as u64),
            lease_ttl_min: lease_ttl_min(options.tick_ms, options.election_ms),
        },
        laggard_log_bytes: options.laggard_log_bytes,
        retention_minimums: options.retention_minimums,
        nospace_clear_below: options.quota_bytes.map(|quota| nospace_clear_below(Some(quota))),
        quota_bytes: options.quota_bytes,
        ..Start::default()
    }
}
