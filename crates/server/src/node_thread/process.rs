//! Performs the effects of a node step for [`cetera_node::shell`], on whichever thread is stepping.
//!
//! Messages go to the peer transport, log writes to the log thread, replies and changes to the frontends, and jobs to
//! the background threads.

use std::sync::atomic::Ordering;
use std::sync::{Arc, mpsc};
use std::time::{Duration, Instant};

use cetera_log as log;
use cetera_net::clock;
use cetera_node::event::{Effects, Event, EventBatch, Reply, Ticket, WalWrite};
use cetera_node::job::{Job, JobDone, Lane, Loader};
use cetera_node::shell::{Environment, LogSpace, Phase};
use cetera_node::snapshot::SnapshotSend;
use cetera_node::tally::Tally;
use cetera_node::{Node, Published};
use cetera_proto::ceterapb::PeerMessage;
use cetera_services::transport::Mail;
use cetera_state::auth::TokenEffect;

use super::applier::Applier;
use super::handle::{MailBox, NodeHandle};
use super::log::Log;
use super::{ShellJob, notices};
use crate::metrics::METRICS;
use crate::metrics::pauses::{self, Pause, Wait};
use crate::peer::PeersHandle;
use crate::requests::audit::Line;
use crate::requests::slow::{self, Activity};

pub(super) struct Process {
    pub(super) handle: NodeHandle,
    pub(super) log: Arc<Log>,
    pub(super) jobs: mpsc::Sender<ShellJob>,
    pub(super) reads: mpsc::Sender<Job>,
    pub(super) peers: PeersHandle,
    pub(super) mailboxes: Vec<(u16, Arc<dyn MailBox>)>,
    pub(super) applier: Applier,
    /// When the last step ended, or when the current one began.
    pub(super) stepped_at: Instant,
}

impl Environment for Process {
    fn now(&self) -> Duration {
        self.handle.now()
    }

    fn now_ms(&self) -> u64 {
        clock::now_ms()
    }

    fn take(&mut self, events: &mut Vec<Event>) {
        let queued_at = self.handle.take(events, &mut self.mailboxes);
        let now = Instant::now();
        let free_since = std::mem::replace(&mut self.stepped_at, now);
        if let Some(waited) = queued_at.map(|at| now - at) {
            pauses::record(Pause::NodeQueue(Wait::of(waited, now - free_since)), waited);
        }
        if let Some(tracing) = self.handle.tracing().get() {
            tracing.writes.before_step(events);
        }
    }

    fn stepped(&mut self, node: &Node, effects: &Effects) {
        if let Some(tracing) = self.handle.tracing().get() {
            tracing.writes.stepped(node, effects);
        }
    }

    fn timed(&mut self, took: Duration, longest: Phase) {
        pauses::record(Pause::Step(longest), took);
        self.stepped_at += took;
    }

    fn has_log_space(&self, bytes: u64) -> bool {
        self.log.space.has(bytes)
    }

    fn log_space(&self) -> Option<&LogSpace> {
        Some(&self.log.space)
    }

    fn find_log_space(&mut self) {
        self.log.request_space();
    }

    fn disk_low(&mut self, low: bool, reserve_bytes: u64) {
        self.handle.set_disk_low(low);
        METRICS.set_disk_low(low);
        if low {
            // This removes the surplus spare segments.
            self.release_log(0);
        }
        log::warning!(
            "free disk space crossed the reserve threshold",
            "reserve-bytes" = reserve_bytes,
            "used-up" = low
        );
    }

    fn heartbeats_late(&mut self, count: u64) {
        METRICS.heartbeats_late(count);
    }

    fn tally(&mut self, tally: &Tally, took: Duration) {
        let took = if tally.applied.is_empty() { took } else { took + self.applier.take_duration() };
        METRICS.stepped(tally, took);
        slow::record(Activity::Apply, took);
        for initiative in &tally.initiatives {
            self.handle.audit(|| Line::of_initiative(initiative));
        }
        if let Some(revision) = tally.compacted {
            log::info!("finished scheduled compaction", "compact-revision" = revision);
        }
        if let Some(index) = tally.disputed {
            log::warning!(
                "rejected a transaction because of a range in it, but etcd members before 3.7 may have performed its \
                 writes; compare the members with `cetera migrate status`",
                "index" = index,
            );
        }
        if let Some(revision) = tally.compaction_checked {
            log::info!("finished compaction hash check", "compact-revision" = revision);
        }
        if tally.handover.is_some() || tally.behind.is_some() {
            notices::log_health(tally, &self.handle.published());
        }
    }

    fn send(&mut self, messages: &mut Vec<PeerMessage>, snapshots: Vec<SnapshotSend>, published: Option<&Published>) {
        let roster = published.filter(|new| self.handle.is_new_roster(new));
        self.peers.post(messages, snapshots, roster);
    }

    fn log(&mut self, writes: Vec<WalWrite>) {
        self.log.enqueue(writes.into());
    }

    fn tokens(&mut self, effects: &[TokenEffect]) {
        self.handle.logins().apply(effects, clock::now_ms());
    }

    fn publish(&mut self, published: Arc<Published>) -> Arc<Published> {
        self.log.is_alone.store(published.is_alone, Ordering::Relaxed);
        METRICS.published(&published);
        notices::log_changes(&self.handle.published(), &published);
        let auth = Arc::as_ptr(&published.auth);
        let previous = self.handle.publish(published);
        // Watchers may have lost their permission.
        if Arc::as_ptr(&previous.auth) != auth {
            self.mailboxes
                .iter()
                .filter(|(_, mailbox)| mailbox.wants_changes())
                .for_each(|(_, mailbox)| mailbox.alert());
        }
        previous
    }

    fn changed(&mut self, batch: Arc<EventBatch>) {
        METRICS.applied(&batch);
        self.handle.post_changes(&self.mailboxes, &batch);
    }

    fn send_replies(&mut self, replies: Vec<(Ticket, Reply)>) {
        let mail = replies.into_iter().map(|(ticket, reply)| (ticket, Mail::Reply(ticket, reply)));
        self.handle.post(&self.mailboxes, mail);
    }

    fn release_log(&mut self, index: u64) -> bool {
        self.jobs.send(ShellJob::Release(index)).is_ok()
    }

    fn work(&mut self, job: Job) -> bool {
        // Apply waits for this load, so it does not queue behind background reads. At most one runs at a time.
        if let Job::Load(cold, Loader::Apply) = &job {
            let (cold, handle) = (cold.clone(), self.handle.clone());
            let load = move || {
                cold.load();
                handle.send(Event::Job(JobDone::Loaded(Loader::Apply)));
            };
            if std::thread::Builder::new().name("cetera-load".into()).spawn(load).is_ok() {
                return true;
            }
        }
        match job.lane() {
            Lane::Work => self.jobs.send(ShellJob::Node(job)).is_ok(),
            Lane::Apply => {
                let unstarted = self.applier.start(job, self.handle.clone());
                unstarted.is_none_or(|job| self.jobs.send(ShellJob::Node(job)).is_ok())
            }
            Lane::Reads => self.reads.send(job).is_ok(),
        }
    }
}
