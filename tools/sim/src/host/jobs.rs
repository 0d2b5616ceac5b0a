//! The jobs thread: one job after the other, beside the node.
//!
//! Here are the jobs of the node and what the log needs done: the next segment, and letting go of what a checkpoint covers.
//! A job touches the disk either when it begins or when it ends, as the seed has it, and its outcome comes at the end:
//! both a result that is late and a plan that is old happen. What clients want worked out over the store has a thread of its
//! own, as in the server: however much it is, no checkpoint waits for it.

use std::collections::VecDeque;

use cetera_node::event::{Event, Ticket};
use cetera_node::job::{Job, JobDone, Lane};
use cetera_node::snapshot::ReceivedSnapshot;
use cetera_services::NodeAccess as _;
use cetera_services::transport::Mail;
use cetera_services::{Work, WorkKind};
use cetera_storage::wal::{PrepareJob, Prepared};

use super::Host;
use crate::core::{Core, Thread};
use crate::trace::Kind;
use crate::wire::Line;

/// Shortest and longest time of a read, mostly near the shortest.
const READ_US: (u64, u64) = (100, 20_000);
/// The same of hashing a password, or comparing one: only the first login of a user takes long.
const PASSWORD_US: (u64, u64) = (10, 60_000);
/// The time to produce one part of a response.
const PART_US: (u64, u64) = (10, 2_000);

enum ShellJob {
    Node(Job),
    Prepare(PrepareJob),
    /// Lets go of the write-ahead log up to this index.
    Release(u64),
    Received(Line, Box<ReceivedSnapshot>),
}

enum Running {
    Begun(ShellJob),
    Done(JobDone),
    Prepared(Prepared),
}

/// The jobs that wait, and the one under way; reads, which wait for nothing, have a thread of their own.
#[derive(Default)]
pub(super) struct Jobs {
    queue: VecDeque<ShellJob>,
    running: Option<Running>,
    reads: VecDeque<Job>,
    reading: Option<Job>,
    work: VecDeque<(WorkKind, Ticket, Work)>,
    working: Option<(Ticket, Work)>,
}

impl Jobs {
    pub(super) fn is_idle(&self) -> bool {
        self.waiting() == 0 && self.reading.is_none()
    }

    /// Jobs that are not done.
    pub(super) fn waiting(&self) -> u64 {
        let under_way = u64::from(self.running.is_some()) + u64::from(self.working.is_some());
        (self.queue.len() + self.reads.len() + self.work.len()) as u64 + under_way
    }

    pub(super) fn enqueue(&mut self, job: Job) {
        match job.lane() {
            Lane::Work => self.queue.push_back(ShellJob::Node(job)),
            Lane::Reads => self.reads.push_back(job),
        }
    }

    pub(super) fn enqueue_release(&mut self, index: u64) {
        self.queue.push_back(ShellJob::Release(index));
    }

    pub(super) fn enqueue_prepare(&mut self, job: PrepareJob) {
        self.queue.push_back(ShellJob::Prepare(job));
    }

    pub(super) fn enqueue_received(&mut self, line: Line, received: ReceivedSnapshot) {
        self.queue.push_back(ShellJob::Received(line, Box::new(received)));
    }

    pub(super) fn enqueue_work(&mut self, work: Vec<(WorkKind, Ticket, Work)>) {
        self.work.extend(work);
    }
}

impl Host {
    /// Begins a job if one waits and none is under way.
    pub(super) fn jobs_kick(&mut self, core: &mut Core) {
        self.reads_kick(core);
        self.work_kick(core);
        let Some(life) = &mut self.life else { return };
        if life.jobs.running.is_some() {
            return;
        }
        let Some(job) = life.jobs.queue.pop_front() else { return };
        let name = match &job {
            ShellJob::Node(job) => format!("{job:?}"),
            ShellJob::Prepare(_) => "Prepare".to_owned(),
            ShellJob::Release(index) => format!("Release({index})"),
            ShellJob::Received(_, received) => format!("{received:?}"),
        };
        let early = core.dice.chance(500);
        let (low, high) = if matches!(job, ShellJob::Release(_)) { READ_US } else { core.options.job_us };
        let takes_us = core.dice.skewed(low, high);
        core.trace.say(core.now_us, &format!("m{}", self.index), || {
            format!(
                "job {name} begins, {} the disk {}",
                if early { "touching" } else { "to touch" },
                if early { "now" } else { "at its end" }
            )
        });
        let running = Running::Begun(job);
        let life = self.life.as_mut().expect("just seen");
        life.jobs.running = Some(running);
        if early {
            self.job_touches_disk();
            if self.disk.has_stopped() {
                return;
            }
        }
        self.schedule(takes_us, Thread::Job, core);
    }

    fn reads_kick(&mut self, core: &mut Core) {
        let Some(life) = &mut self.life else { return };
        if life.jobs.reading.is_none()
            && let Some(job) = life.jobs.reads.pop_front()
        {
            life.jobs.reading = Some(job);
            let (low, high) = READ_US;
            let takes_us = core.dice.skewed(low, high);
            self.schedule(takes_us, Thread::Read, core);
        }
    }

    fn work_kick(&mut self, core: &mut Core) {
        let Some(life) = &mut self.life else { return };
        if life.jobs.working.is_none()
            && let Some((kind, ticket, work)) = life.jobs.work.pop_front()
        {
            life.jobs.working = Some((ticket, work));
            let (low, high) = match kind {
                WorkKind::Response => PART_US,
                WorkKind::Password => PASSWORD_US,
                WorkKind::Hash => core.options.job_us,
            };
            let takes_us = core.dice.skewed(low, high);
            self.schedule(takes_us, Thread::Work, core);
        }
    }

    /// What a client wanted worked out is.
    pub(super) fn work_ends(&mut self, core: &mut Core) {
        let Some(life) = &mut self.life else { return };
        let Some((ticket, work)) = life.jobs.working.take() else { return };
        core.trace.note(core.now_us, Kind::Job, self.index as u64, 2, 0);
        let answer = work(&life.access.published().view);
        life.fronts[usize::from(ticket.frontend)].mail.push(Mail::Work(ticket, answer));
        self.wake_front(ticket.frontend, core);
        self.work_kick(core);
    }

    /// The read under way ends.
    pub(super) fn read_ends(&mut self, core: &mut Core) {
        let Some(life) = &mut self.life else { return };
        let Some(job) = life.jobs.reading.take() else { return };
        let done = job.run(&life.vfs, &life.checkpoints);
        if self.disk.has_stopped() {
            return;
        }
        core.trace.note(core.now_us, Kind::Job, self.index as u64, 1, 0);
        core.trace.say(core.now_us, &format!("m{}", self.index), || format!("read ends: {done:?}"));
        self.send(Event::Job(done), core);
        self.reads_kick(core);
    }

    fn job_touches_disk(&mut self) {
        let Some(life) = &mut self.life else { return };
        let Some(running) = life.jobs.running.take() else { return };
        life.jobs.running = Some(match running {
            Running::Begun(ShellJob::Node(job)) => Running::Done(job.run(&life.vfs, &life.checkpoints)),
            Running::Begun(ShellJob::Prepare(job)) => Running::Prepared(job.run(|| {})),
            other => other,
        });
    }

    /// The job under way ends.
    pub(super) fn job_ends(&mut self, core: &mut Core) {
        let Some(life) = &mut self.life else { return };
        let running = life.jobs.running.as_ref();
        if matches!(running, Some(Running::Begun(ShellJob::Prepare(_) | ShellJob::Release(_)) | Running::Prepared(_)))
            && let Some(until_us) = life.log.busy_until_us()
        {
            // The log is locked while it is written.
            let after_us = until_us.saturating_sub(core.now_us) + 1;
            return self.schedule(after_us, Thread::Job, core);
        }
        self.job_touches_disk();
        if self.disk.has_stopped() {
            return;
        }
        let now_ms = self.now_ms(core);
        let life = self.life.as_mut().expect("just seen");
        let Some(running) = life.jobs.running.take() else { return };
        core.trace.note(core.now_us, Kind::Job, self.index as u64, 0, 0);
        match running {
            Running::Done(done) => {
                core.trace.say(core.now_us, &format!("m{}", self.index), || format!("job ends: {done:?}"));
                if let (JobDone::Checkpoint { index, .. }, Some(archiving)) = (&done, &mut life.archiving) {
                    archiving.checkpoint = *index;
                }
                self.send(Event::Job(done), core);
            }
            Running::Prepared(prepared) => {
                life.log.install(prepared, now_ms);
            }
            Running::Begun(ShellJob::Release(index)) => life.log.release(index),
            Running::Begun(ShellJob::Received(line, received)) => self.snapshot_prepared(line, *received, core),
            Running::Begun(_) => unreachable!("jobs that touch the disk have done so"),
        }
        self.jobs_kick(core);
    }
}
