//! Tests the order of a member's effects, using an [`Environment`] that records them.

use std::collections::VecDeque;
use std::path::Path;

use bytes::Bytes;
use cetera_proto::etcdserverpb as pb;
use cetera_proto::raftpb::{self, MessageType};
use cetera_state::member::Member;
use cetera_storage::vfs::Vfs;
use cetera_storage::vfs::memory::{Fault, FaultError, MemoryVfs, Op};
use cetera_storage::wal::{Wal, WalBatch, WalEntry, WalOptions};
use prost::Message as _;

use super::*;
use crate::event::{Proposal, Rejection};
use crate::job::JobDone;
use crate::recovery::{self, Start};

/// Records effects in the order in which they are performed.
struct Recorder {
    now: Duration,
    inbox: Inbox,
    left: Vec<&'static str>,
    log: LogWriter,
    space: LogSpace,
    published: Arc<Published>,
    replies: Vec<Reply>,
    /// Writes that the log thread has not taken yet.
    queue: VecDeque<WalWrite>,
    applies: Vec<Job>,
    has_log_space: bool,
    is_disk_low: bool,
}

impl Recorder {
    /// Returns the effects recorded since the last call.
    fn left(&mut self) -> Vec<&'static str> {
        std::mem::take(&mut self.left)
    }

    /// Writes the queue as the log thread would, and returns the event for the node.
    fn sync(&mut self) -> Option<Event> {
        self.log.write(&mut self.queue, &self.space, 0).event
    }
}

impl Environment for Recorder {
    fn now(&self) -> Duration {
        self.now
    }

    fn now_ms(&self) -> u64 {
        self.now.as_millis() as u64
    }

    fn take(&mut self, events: &mut Vec<Event>) {
        self.inbox.take(events);
    }

    fn has_log_space(&self, _: u64) -> bool {
        self.has_log_space
    }

    fn find_log_space(&mut self) {}

    fn disk_low(&mut self, is_low: bool, _: u64) {
        self.is_disk_low = is_low;
    }

    fn send(&mut self, messages: &mut Vec<PeerMessage>, _: Vec<SnapshotSend>, _: Option<&Published>) {
        if !messages.is_empty() {
            messages.clear();
            self.left.push("messages");
        }
    }

    fn log(&mut self, writes: Vec<WalWrite>) {
        self.queue.extend(writes);
        self.left.push("log");
    }

    fn publish(&mut self, published: Arc<Published>) -> Arc<Published> {
        self.left.push("published");
        std::mem::replace(&mut self.published, published)
    }

    fn changed(&mut self, _: Arc<EventBatch>) {
        self.left.push("changes");
    }

    fn send_replies(&mut self, replies: Vec<(Ticket, Reply)>) {
        self.replies.extend(replies.into_iter().map(|(_, reply)| reply));
        self.left.push("replies");
    }

    fn release_log(&mut self, _: u64) -> bool {
        true
    }

    fn work(&mut self, job: Job) -> bool {
        self.applies.extend(matches!(job, Job::Apply(_)).then_some(job));
        true
    }
}

const TICK: Duration = Duration::from_millis(10);
const RESERVE_BYTES: u64 = 1_000;

/// Returns member 1 of a new cluster of this size, with its startup complete.
fn member(members: u64) -> (Stepper, Recorder) {
    let vfs: Arc<dyn Vfs> = Arc::new(MemoryVfs::new());
    let start = Start {
        initial_members: (1..=members).map(|id| Member { id, ..Member::default() }).collect(),
        member_id: 1,
        cluster_id: 9,
        tick_ms: 10,
        election_ms: 100,
        long_deletions: 1,
        ..Start::default()
    };
    let mut opened = recovery::open(&vfs, Path::new("/data"), start).expect("an empty disk");
    if members == 1 {
        opened.node.campaign();
    }
    let (log, space) = LogWriter::new(opened.wal, true);
    let mut env = Recorder {
        now: Duration::ZERO,
        inbox: Inbox::default(),
        left: Vec::new(),
        applies: Vec::new(),
        log,
        space,
        published: opened.node.published(),
        replies: Vec::new(),
        queue: VecDeque::new(),
        has_log_space: true,
        is_disk_low: false,
    };
    let options = Options { tick: TICK, reserve_bytes: RESERVE_BYTES };
    let mut stepper = Stepper::new(opened.node, options, env.now);
    stepper.turns(&mut env).expect("a turn");
    while let Some(event) = env.sync() {
        env.inbox.send(event);
        stepper.turns(&mut env).expect("a turn");
    }
    env.left();
    (stepper, env)
}

fn put(id: u64) -> pb::InternalRaftRequest {
    let put = pb::PutRequest { key: "k".into(), value: "v".into(), ..Default::default() };
    pb::InternalRaftRequest {
        header: Some(pb::RequestHeader { id, ..Default::default() }),
        put: Some(put.into()),
        ..Default::default()
    }
}

fn propose(id: u64) -> Event {
    let request = put(id).encode_to_vec().into();
    Event::Propose(vec![Proposal { ticket: Ticket { frontend: 0, slot: id }, id, request }])
}

#[test]
fn a_sole_member_serves_reads_while_a_write_waits_for_its_sync() {
    let (mut stepper, mut env) = member(1);
    env.inbox.submit(propose(1));
    stepper.turn(SteppedBy::OtherThread, &mut env).expect("a turn");
    assert_eq!(env.left(), ["log"]);
    env.inbox.submit(Event::Read(vec![Ticket { frontend: 0, slot: 2 }]));
    stepper.turn(SteppedBy::OtherThread, &mut env).expect("a turn");
    assert!(matches!(env.replies.pop(), Some(Reply::Read)));
    env.left();
    let persisted = env.sync().expect("it was written");
    env.inbox.submit(persisted);
    stepper.turn(SteppedBy::OtherThread, &mut env).expect("a turn");
    assert_eq!(env.left(), ["published", "changes", "replies"]);
    assert!(matches!(env.replies[..], [Reply::Applied(Ok(_))]));
}

#[test]
fn only_an_idle_sole_member_ticks_slowly() {
    assert_eq!(member(3).0.due(), TICK);
    let (mut stepper, mut env) = member(1);
    assert_eq!(stepper.due(), 9 * TICK);
    env.inbox.submit(propose(1));
    assert_eq!(stepper.turn(SteppedBy::OtherThread, &mut env).expect("a turn"), TICK);
}

#[test]
fn an_idle_sole_member_expires_a_lease_on_time() {
    let (mut stepper, mut env) = member(1);
    env.now = 3 * TICK;
    let lease_grant = Some(pb::LeaseGrantRequest { id: 1, ttl: 2 }.into());
    let request = pb::InternalRaftRequest { put: None, lease_grant, ..put(1) }.encode_to_vec().into();
    env.inbox.send(Event::Propose(vec![Proposal { ticket: Ticket { frontend: 0, slot: 1 }, id: 1, request }]));
    stepper.turns(&mut env).expect("turns");
    let persisted = env.sync().expect("it was written");
    env.inbox.send(persisted);
    stepper.turns(&mut env).expect("turns");
    for _ in 0..60 {
        if env.queue.is_empty() {
            env.now = stepper.due();
            stepper.turns(&mut env).expect("turns");
        }
    }
    // The deadline of 2,030 ms is rounded up to a slot of the lessor's wheel.
    assert_eq!((env.now_ms(), env.queue.len()), (2_100, 1));
}

#[test]
fn a_proposal_is_rejected_without_side_effects_if_the_log_is_full() {
    let (mut stepper, mut env) = member(1);
    env.has_log_space = false;
    env.inbox.send(propose(1));
    stepper.turns(&mut env).expect("turns");
    assert_eq!(env.left(), ["replies", "published"]);
    assert!(env.is_disk_low);
    assert!(matches!(env.replies[..], [Reply::Rejected(Rejection::NoSpace)]));
}

#[test]
fn space_is_reclaimed_one_reserve_before_writes_are_rejected() {
    for (free, expected) in [(1_851, (false, false)), (1_850, (true, false)), (850, (true, true))] {
        let (mut stepper, mut env) = member(1);
        let space = DiskSpace { free: Some(free), wal_free: None, checkpoint: 100, loss: None };
        env.inbox.send(Event::Job(JobDone::Measured(space)));
        stepper.turns(&mut env).expect("turns");
        let reclaims = stepper.node().state().store().log().is_low_on_space();
        assert_eq!((reclaims, env.is_disk_low), expected, "{free} bytes are free");
    }
}

/// Builds an append from the leader. The first index is 4, after the three bootstrap entries.
fn appended(entries: &[pb::InternalRaftRequest], from: u64, commit: u64) -> PeerMessage {
    let entries = (from..).zip(entries).map(|(index, request)| raftpb::Entry {
        term: 2,
        index,
        data: Bytes::from(request.encode_to_vec()),
        ..Default::default()
    });
    let message = raftpb::Message {
        r#type: MessageType::MsgApp as i32,
        from: 2,
        to: 1,
        term: 2,
        log_term: if from == 4 { 1 } else { 2 },
        index: from - 1,
        entries: entries.collect(),
        commit,
        ..Default::default()
    };
    message.into()
}

#[test]
fn a_follower_acknowledges_after_the_sync_and_leaves_a_long_apply_to_a_job() {
    let (mut stepper, mut env) = member(3);
    let push_peer_messages = |message: PeerMessage, stepper: &mut Stepper, env: &mut Recorder| {
        assert_eq!(env.inbox.push_peer_messages(vec![message], 100), 4);
        stepper.turn(SteppedBy::OtherThread, env).expect("a turn");
        env.left()
    };
    // The message is a receipt for the new leader.
    assert_eq!(push_peer_messages(appended(&[put(1)], 4, 3), &mut stepper, &mut env)[..2], ["messages", "log"]);
    let persisted = env.sync().expect("it was written");
    env.inbox.submit(persisted);
    stepper.turn(SteppedBy::OtherThread, &mut env).expect("a turn");
    assert_eq!(env.left(), ["messages"]);

    let range = pb::DeleteRangeRequest { key: "k".into(), ..Default::default() };
    let delete = pb::InternalRaftRequest { put: None, delete_range: Some(range.into()), ..put(2) };
    assert!(push_peer_messages(appended(&[delete], 5, 4), &mut stepper, &mut env).contains(&"published"));
    let persisted = env.sync().expect("it was written");
    env.inbox.submit(persisted);
    stepper.turn(SteppedBy::OtherThread, &mut env).expect("a turn");
    env.left();
    // The deletion is committed. The next entry is queued for the log before the deletion is applied.
    assert_eq!(push_peer_messages(appended(&[put(3)], 6, 5), &mut stepper, &mut env), ["log"]);
    let vfs: Arc<dyn Vfs> = Arc::new(MemoryVfs::new());
    env.inbox.send(Event::Job(env.applies.remove(0).run(&vfs, Path::new("/data"))));
    let applied = env.published.applied_index;
    stepper.turns(&mut env).expect("turns");
    assert_eq!((applied, env.published.applied_index), (4, 5));
}

#[test]
fn the_sender_of_a_short_event_steps_the_node_unless_the_node_thread_is_next() {
    let mut inbox = Inbox::default();
    assert_eq!(inbox.next(0, 4), Next::Nothing);
    let turns_max = inbox.submit(propose(1));
    assert_eq!([0, 3, 4].map(|turns| inbox.next(turns, turns_max)), [Next::Step, Next::Step, Next::Wake]);
    inbox.set_next(true);
    assert_eq!(inbox.next(0, turns_max), Next::Wake);
    inbox.set_next(false);
    inbox.send(Event::LogFailed);
    assert_eq!(inbox.next(0, turns_max), Next::Wake);
    let mut events = Vec::new();
    inbox.take(&mut events);
    assert_eq!((events.len(), inbox.next(0, turns_max)), (2, Next::Nothing));
    assert_eq!(inbox.submit(Event::Persisted(1)), 1);
    assert_eq!(inbox.next(0, 1), Next::Step);
    inbox.take(&mut events);
    assert!(inbox.has_peer_capacity());
    inbox.push_peer_messages(Vec::new(), 16 << 20);
    assert!(!inbox.has_peer_capacity() && inbox.next(0, 4) == Next::Wake);
}

#[test]
fn the_node_thread_sleeps_until_the_first_alarm_and_only_briefly_after_a_near_one() {
    let mut inbox = Inbox::default();
    let ms = Duration::from_millis;
    inbox.rest(ms(100), ms(0));
    assert_eq!(inbox.sleeps_until(ms(10)), Some(ms(100)));
    assert!(!inbox.set_alarm(ms(200), ms(10)));
    assert!(inbox.set_alarm(ms(11), ms(10)));
    assert_eq!((inbox.sleeps_until(ms(10)), inbox.sleeps_until(ms(11))), (Some(ms(11)), None));
    inbox.rest(ms(200), ms(11));
    assert_eq!(inbox.sleeps_until(ms(11)), Some(ms(13)), "such an alarm comes again");
    inbox.rest(ms(200), ms(13));
    assert_eq!(inbox.sleeps_until(ms(13)), Some(ms(200)));
    inbox.send(Event::Stop);
    assert_eq!(inbox.sleeps_until(ms(13)), None);
}

/// Returns a log with small segments, and a generator of 1 KiB writes.
fn small_log(disk: &MemoryVfs) -> (LogWriter, LogSpace, impl FnMut(u64) -> VecDeque<WalWrite>) {
    let options = WalOptions { segment_bytes: 16 << 10, ..WalOptions::default() };
    let wal = Wal::create(Arc::new(disk.clone()), Path::new("/wal"), options, Bytes::new()).expect("an empty disk");
    let (log, space) = LogWriter::new(wal, true);
    let mut number = 0;
    let writes = move |count: u64| {
        let write = |_| {
            number += 1;
            let entry = WalEntry { index: number, term: 1, data: vec![7; 1 << 10].into() };
            let batch = WalBatch { entries: vec![entry], ..WalBatch::default() };
            WalWrite { number, batch, must_sync: true }
        };
        (0..count).map(write).collect()
    };
    (log, space, writes)
}

#[test]
fn writes_wait_for_space_and_stop_after_a_failure() {
    let disk = MemoryVfs::new();
    let (mut log, space, mut writes) = small_log(&disk);
    let mut all = writes(3);
    let written = log.write(&mut all, &space, 0);
    assert!(all.is_empty() && written.synced && matches!(written.event, Some(Event::Persisted(3))));
    assert!(space.has(1 << 20));

    disk.fail(Fault::always(Op::Allocate, FaultError::Enospc).path("/wal"));
    let mut all = writes(30);
    let written = log.write(&mut all, &space, 0);
    let Some(Event::Persisted(last)) = written.event else { panic!("some had room: {:?}", written.event) };
    assert_eq!(all.front().map(|write| write.number), Some(last + 1));
    log.find_space(&space);
    assert!(!space.has(4 << 10), "no other write gets space");
    let mut queue = writes(1);
    put_back(all, &mut queue);
    assert!(queue.iter().map(|write| write.number).eq(last + 1..=34));
    disk.clear_faults();
    log.find_space(&space);
    assert!(matches!(log.write(&mut queue, &space, 0).event, Some(Event::Persisted(34))));
    assert!(space.has(1 << 20));

    disk.fail(Fault::once(Op::Sync, FaultError::Eio).path("/wal"));
    let mut all = writes(2);
    let written = log.write(&mut all, &space, 0);
    assert!(all.is_empty() && written.error.is_some() && matches!(written.event, Some(Event::LogFailed)));
    let mut all = writes(1);
    let written = log.write(&mut all, &space, 0);
    assert!(all.is_empty() && written.event.is_none() && log.has_failed());
}

#[test]
fn queued_writes_share_a_batch_unless_one_overrides_another() {
    let log_bytes = |indexes: [u64; 3], expected: &[(u64, u64)]| {
        let disk = MemoryVfs::new();
        let (mut log, space, mut writes) = small_log(&disk);
        let mut all = writes(3);
        for (write, index) in all.iter_mut().zip(indexes) {
            (write.batch.entries[0].index, write.batch.entries[0].term) = (index, write.number);
            write.batch.state = (write.number < 3).then(|| vec![write.number as u8].into());
        }
        assert!(matches!(log.write(&mut all, &space, 0).event, Some(Event::Persisted(3))));
        let found = Wal::inspect(&disk, Path::new("/wal")).unwrap();
        let entries: Vec<_> = found.reader.read_after(0).unwrap().iter().map(|it| (it.index, it.term)).collect();
        assert_eq!((&entries[..], found.state.as_deref()), (expected, Some(&[2][..])));
        log.wal.bytes()
    };
    assert!(log_bytes([1, 2, 3], &[(1, 1), (2, 2), (3, 3)]) < log_bytes([1, 2, 2], &[(1, 1), (2, 3)]));
}

#[test]
fn a_log_that_would_write_zeros_keeps_its_segments_for_reuse_if_there_is_space() {
    for (write_ms, allowed, expected) in [(1_000, 32, 8..=12), (1, 32, 2..=2), (1_000, 0, 2..=2)] {
        let disk = MemoryVfs::new();
        let (mut log, mut space, mut writes) = small_log(&disk);
        space.spares_max = std::sync::atomic::AtomicU64::new(allowed);
        for now_ms in (0..100).map(|n| n * write_ms) {
            if let Some(job) = log.write(&mut writes(1), &space, now_ms).prepare {
                log.install(job.run(|| {}), &space, now_ms).unwrap();
            }
        }
        let spares = || disk.list(Path::new("/wal")).unwrap().iter().filter(|name| name.starts_with("spare-")).count();
        log.release(100, &space).unwrap();
        assert!(expected.contains(&spares()), "{} spares at {write_ms} ms per write", spares());
        space.spares_max = 0.into();
        log.release(0, &space).unwrap();
        assert_eq!(spares(), 2);
    }
}

#[test]
fn a_busy_log_defers_proposals_but_no_other_event() {
    let mut inbox = Inbox::default();
    inbox.set_log_busy(true);
    let turns_max = inbox.submit(propose(1));
    assert_eq!(inbox.next(0, turns_max), Next::Nothing);
    inbox.set_log_busy(false);
    assert_eq!(inbox.next(0, 1), Next::Step);

    inbox.take(&mut Vec::new());
    inbox.set_log_busy(true);
    inbox.submit(propose(2));
    let turns_max = inbox.submit(Event::Read(Vec::new()));
    assert_eq!(inbox.next(0, turns_max), Next::Step);
    let mut events = Vec::new();
    inbox.take(&mut events);
    assert!(matches!(events[..], [Event::Propose(_), Event::Read(_)]) && inbox.is_empty());
}

#[test]
fn an_idle_log_is_sealed_first_without_a_sync_and_then_left_alone() {
    let is_sealed = |disk: &MemoryVfs| Wal::unsealed(disk, Path::new("/wal")).unwrap().is_empty();
    let disk = MemoryVfs::new();
    let (mut log, space, mut writes) = small_log(&disk);
    disk.sync_dir(Path::new("/")).unwrap();
    let next_step = |log: &mut LogWriter| log.seal(log.seal_due_ms().unwrap()).event;
    log.write(&mut writes(1), &space, 1_000);
    assert!(log.seal(1_001).event.is_none() && !is_sealed(&disk));
    disk.fail(Fault::always(Op::Sync, FaultError::Eio));
    assert!(next_step(&mut log).is_none() && is_sealed(&disk));
    disk.clear_faults();
    assert!(next_step(&mut log).is_none() && log.seal_due_ms().is_none());
    assert!((0..8).all(|seed| is_sealed(&disk.crash(seed))));

    log.write(&mut writes(1), &space, 9_000);
    log.close().unwrap();
    assert!((0..8).all(|seed| is_sealed(&disk.crash(seed))));

    log.write(&mut writes(1), &space, 9_000);
    disk.fail(Fault::always(Op::Sync, FaultError::Enospc));
    assert!((0..4).all(|_| next_step(&mut log).is_none()) && is_sealed(&disk));
    disk.clear_faults();
    assert!(next_step(&mut log).is_none() && log.seal_due_ms().is_none());
    assert!((0..8).all(|seed| is_sealed(&disk.crash(seed))));

    log.write(&mut writes(1), &space, 30_000);
    disk.fail(Fault::once(Op::Sync, FaultError::Eio));
    assert!(next_step(&mut log).is_none() && matches!(next_step(&mut log), Some(Event::LogFailed)));
    assert!(!log.has_failed_for_space() && log.seal_due_ms().is_none());
}
