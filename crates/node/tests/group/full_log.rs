//! Tests a follower whose write-ahead log runs out of disk space.

use std::collections::VecDeque;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use cetera_node::Published;
use cetera_node::conditions::{Condition, Conditions};
use cetera_node::event::{Event, EventBatch, Reply, Ticket, WalWrite};
use cetera_node::job::Job;
use cetera_node::recovery::Opened;
use cetera_node::shell::{Environment, LogSpace, LogWriter, Options, Stepper};
use cetera_node::snapshot::SnapshotSend;
use cetera_proto::ceterapb::PeerMessage;
use cetera_storage::vfs::Vfs;

use crate::group::harness::{Cluster, REQUEST_TICKS, TICK_MS, seconds};

/// Runs one member of a cluster under a [`Stepper`], because only a stepper tells the node that its log is full.
struct Shell {
    cluster: Cluster,
    at: usize,
    events: Vec<Event>,
    writes: VecDeque<WalWrite>,
    log: LogWriter,
    space: LogSpace,
    checkpoints: PathBuf,
    published: Arc<Published>,
}

impl Shell {
    /// Restarts the member `at` under a stepper.
    fn restart(mut cluster: Cluster, at: usize) -> (Self, Stepper) {
        cluster.stop(at);
        let Opened { node, wal, checkpoints, .. } = cluster.open(at).expect("the member starts");
        let ((log, space), published) = (LogWriter::new(wal, true), node.published());
        let shell = Self { cluster, at, events: vec![], writes: VecDeque::new(), log, space, checkpoints, published };
        let options = Options { tick: Duration::from_millis(TICK_MS), reserve_bytes: 80 << 10 };
        let stepper = Stepper::new(node, options, shell.now());
        (shell, stepper)
    }

    /// Delivers all messages in flight and then advances the clock, once per tick.
    fn tick(&mut self, stepper: &mut Stepper, ticks: usize) {
        for _ in 0..ticks {
            loop {
                let messages = self.cluster.take_messages(self.at);
                self.events.extend(messages.into_iter().map(|message| Event::Peer(vec![message])));
                stepper.turns(self).expect("the member runs");
                self.events.extend(self.log.write(&mut self.writes, &self.space, self.cluster.now_ms).event);
                if self.events.is_empty() && !self.cluster.deliver() && !self.cluster.run_jobs() {
                    break;
                }
            }
            self.cluster.now_ms += TICK_MS;
            (0..self.cluster.hosts.len()).for_each(|at| self.cluster.tick_one(at));
        }
    }

    fn reports(&self, condition: Condition) -> bool {
        Conditions::of(&self.published, self.now_ms()).contains(condition)
    }
}

impl Environment for Shell {
    fn now(&self) -> Duration {
        Duration::from_millis(self.now_ms())
    }

    fn now_ms(&self) -> u64 {
        self.cluster.now_ms
    }

    fn take(&mut self, events: &mut Vec<Event>) {
        events.append(&mut self.events);
    }

    fn has_log_space(&self, bytes: u64) -> bool {
        self.space.has(bytes)
    }

    fn find_log_space(&mut self) {
        self.log.find_space(&self.space);
    }

    fn log_space(&self) -> Option<&LogSpace> {
        Some(&self.space)
    }

    fn send(&mut self, messages: &mut Vec<PeerMessage>, _: Vec<SnapshotSend>, _: Option<&Published>) {
        self.cluster.queue.extend(messages.drain(..));
    }

    fn log(&mut self, writes: Vec<WalWrite>) {
        self.writes.extend(writes);
    }

    fn publish(&mut self, published: Arc<Published>) -> Arc<Published> {
        std::mem::replace(&mut self.published, published)
    }

    fn release_log(&mut self, index: u64) -> bool {
        self.log.release(index, &self.space).is_ok()
    }

    fn work(&mut self, job: Job) -> bool {
        let vfs: Arc<dyn Vfs> = Arc::new(self.cluster.hosts[self.at].vfs.clone());
        self.events.push(Event::Job(job.run(&vfs, &self.checkpoints)));
        true
    }

    fn disk_low(&mut self, _: bool, _: u64) {}

    fn changed(&mut self, _: Arc<EventBatch>) {}

    fn send_replies(&mut self, _: Vec<(Ticket, Reply)>) {}
}

#[test]
fn a_follower_that_the_quorum_needs_reports_disk_behind_while_its_log_waits_for_space() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.elect(None);
    let (follower, other) = ((leader + 1) % 3, (leader + 2) % 3);
    let (mut shell, mut stepper) = Shell::restart(cluster, follower);
    shell.tick(&mut stepper, seconds(1));
    shell.cluster.kill(other);
    shell.tick(&mut stepper, seconds(10));

    // The disk fills up after the leader admits a write that needs a new log segment.
    shell.cluster.put(leader, "key", &"x".repeat(32 << 10));
    let disk = shell.cluster.hosts[follower].vfs.clone();
    disk.set_capacity(disk.used_bytes());
    shell.tick(&mut stepper, REQUEST_TICKS - 5);
    assert!(shell.reports(Condition::DiskFullAlone), "the request timeout has not expired yet");
    shell.tick(&mut stepper, 10);
    assert!(!shell.writes.is_empty() && shell.cluster.value(leader, "key").is_none(), "the write must be waiting");
    assert!(shell.reports(Condition::DiskBehind));

    disk.set_capacity(1 << 30);
    shell.tick(&mut stepper, seconds(2));
    assert!(shell.cluster.value(leader, "key").is_some());
    assert!(!shell.reports(Condition::DiskBehind));
}
