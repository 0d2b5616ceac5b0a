//! Simulates the background threads: node jobs, log segment preparation and log release.
//!
//! A job accesses the disk at random either when it begins or when it ends, and always reports at the end. This covers
//! both late results and stale plans. As in the server, work for client requests has its own thread, so it never delays
//! a checkpoint.

use std::collections::VecDeque;

use cetera_node::event::{Event, Ticket};
use cetera_node::job::{Job, JobDone, Lane};
use cetera_node::snapshot::ReceivedSnapshot;
use cetera_services::NodeAccess as _;
use cetera_services::transport::Mail;
use cetera_services::{Work, WorkKind};
use cetera_storage::wal::{PrepareJob, Prepared};

use super::Host;
use super::process::Process;
use crate::core::{Core, Thread};
use crate::trace::Kind;
use crate::transfer::TransferId;

/// The range of a read's duration, skewed low.
const READ_US: (u64, u64) = (100, 20_000);
/// The time to hash or verify a password. Only a user's first login is slow.
const PASSWORD_US: (u64, u64) = (10, 60_000);
/// The time to produce one part of a response.
const PART_US: (u64, u64) = (10, 2_000);
/// How much shorter a long apply is than other jobs. Here even small deletes are long, and each blocks all writes.
const APPLIES_PER_JOB: u64 = 100;

enum ShellJob {
    Node(Job),
    Prepare(PrepareJob),
    /// Releases the write-ahead log through this index.
    Release(u64),
    FindSpace,
    Received(TransferId, Box<ReceivedSnapshot>),
}

enum Running {
    Begun(ShellJob),
    Done(JobDone),
    Prepared(Prepared),
}

/// Queued and running jobs. Reads, long applies and client work have their own threads.
#[derive(Default)]
pub(super) struct Jobs {
    queue: VecDeque<ShellJob>,
    running: Option<Running>,
    running_until_us: u64,
    /// The running job waits for the end of a log write.
    waits_for_log: bool,
    reads: VecDeque<Job>,
    reading: Option<Job>,
    reading_until_us: u64,
    applies: VecDeque<Job>,
    applying: Option<Job>,
    work: VecDeque<(WorkKind, Ticket, Work)>,
    working: Option<(Ticket, Work)>,
}

impl Jobs {
    pub(super) fn is_idle(&self) -> bool {
        self.waiting() == 0 && self.reading.is_none() && self.applying.is_none()
    }

    pub(super) fn waiting(&self) -> u64 {
        let in_flight = u64::from(self.running.is_some()) + u64::from(self.working.is_some());
        (self.queue.len() + self.reads.len() + self.work.len()) as u64 + in_flight
    }

    pub(super) fn enqueue(&mut self, job: Job) {
        match job.lane() {
            Lane::Work => self.queue.push_back(ShellJob::Node(job)),
            Lane::Reads => self.reads.push_back(job),
            Lane::Apply => self.applies.push_back(job),
        }
    }

    pub(super) fn enqueue_release(&mut self, index: u64) {
        self.queue.push_back(ShellJob::Release(index));
    }

    pub(super) fn enqueue_find_space(&mut self) {
        if !self.queue.iter().any(|job| matches!(job, ShellJob::FindSpace)) {
            self.queue.push_back(ShellJob::FindSpace);
        }
    }

    pub(super) fn enqueue_prepare(&mut self, job: PrepareJob) {
        self.queue.push_back(ShellJob::Prepare(job));
    }

    pub(super) fn enqueue_received(&mut self, transfer: TransferId, received: ReceivedSnapshot) {
        self.queue.push_back(ShellJob::Received(transfer, Box::new(received)));
    }

    pub(super) fn enqueue_work(&mut self, work: Vec<(WorkKind, Ticket, Work)>) {
        self.work.extend(work);
    }
}

impl Host {
    /// Starts the next job on each idle thread.
    pub(super) fn jobs_kick(&mut self, core: &mut Core) {
        self.reads_kick(core);
        self.apply_kick(core);
        self.work_kick(core);
        let Some(process) = &mut self.process else { return };
        if process.jobs.running.is_some() {
            return;
        }
        let Some(job) = process.jobs.queue.pop_front() else { return };
        let name = match &job {
            ShellJob::Node(job) => format!("{job:?}"),
            ShellJob::FindSpace => "FindSpace".to_owned(),
            ShellJob::Prepare(_) => "Prepare".to_owned(),
            ShellJob::Release(index) => format!("Release({index})"),
            ShellJob::Received(_, received) => format!("{received:?}"),
        };
        let early = core.rng.chance(500);
        let healthy_us =
            if matches!(job, ShellJob::Release(_) | ShellJob::FindSpace | ShellJob::Node(Job::RemoveSegments(_))) {
                READ_US
            } else {
                core.options.job_us
            };
        let takes_us = self.disk_us(healthy_us, core);
        core.trace.say(core.now_us, &format!("m{}", self.index), || {
            format!("job {name} begins and accesses the disk {}", if early { "now" } else { "at its end" })
        });
        let running = Running::Begun(job);
        let process = self.process.as_mut().expect("checked above");
        process.jobs.running = Some(running);
        process.jobs.running_until_us = core.now_us + takes_us;
        if early {
            self.job_touches_disk();
            if self.disk.has_stopped() {
                return;
            }
        }
        self.schedule(takes_us, Thread::Job, core);
    }

    fn reads_kick(&mut self, core: &mut Core) {
        let Some(Process { jobs, .. }) = self.process.as_deref() else { return };
        if jobs.reading.is_some() || jobs.reads.is_empty() {
            return;
        }
        let takes_us = self.disk_us(READ_US, core);
        let jobs = &mut self.process.as_mut().expect("checked above").jobs;
        (jobs.reading, jobs.reading_until_us) = (jobs.reads.pop_front(), core.now_us + takes_us);
        self.schedule(takes_us, Thread::Read, core);
    }

    fn apply_kick(&mut self, core: &mut Core) {
        let Some(Process { jobs, .. }) = self.process.as_deref_mut() else { return };
        if jobs.applying.is_some() {
            return;
        }
        jobs.applying = jobs.applies.pop_front();
        let takes_us = match jobs.applying {
            None => return,
            Some(Job::Apply(_)) => core.rng.skewed(10, core.options.job_us.1 / APPLIES_PER_JOB),
            Some(_) => 0,
        };
        self.schedule(takes_us, Thread::Apply, core);
    }

    pub(super) fn apply_ends(&mut self, core: &mut Core) {
        let Some(process) = &mut self.process else { return };
        let Some(job) = process.jobs.applying.take() else { return };
        let done = job.run(&process.vfs, &process.checkpoints);
        if self.disk.has_stopped() {
            return;
        }
        core.trace.note(core.now_us, Kind::Job, self.index as u64, 3, 0);
        core.trace.say(core.now_us, &format!("m{}", self.index), || format!("apply ends: {done:?}"));
        self.send(Event::Job(done), core);
        self.apply_kick(core);
    }

    /// Completes the running job and read now, because the disk has recovered.
    pub(super) fn jobs_end_now(&mut self, core: &mut Core) {
        let Some(process) = &mut self.process else { return };
        (process.jobs.running_until_us, process.jobs.reading_until_us) = (core.now_us, core.now_us);
        self.schedule(0, Thread::Job, core);
        self.schedule(0, Thread::Read, core);
    }

    /// Gives the log's lock to a job that waits for it, before the next write starts.
    pub(super) fn log_unlocked(&mut self, core: &mut Core) {
        if self.process.as_mut().is_some_and(|process| std::mem::take(&mut process.jobs.waits_for_log)) {
            self.job_ends(core);
        }
    }

    fn work_kick(&mut self, core: &mut Core) {
        let Some(process) = &mut self.process else { return };
        if process.jobs.working.is_none()
            && let Some((kind, ticket, work)) = process.jobs.work.pop_front()
        {
            process.jobs.working = Some((ticket, work));
            let (low, high) = match kind {
                WorkKind::Response => PART_US,
                WorkKind::Password => PASSWORD_US,
                WorkKind::Hash => core.options.job_us,
            };
            let takes_us = core.rng.skewed(low, high);
            self.schedule(takes_us, Thread::Work, core);
        }
    }

    pub(super) fn work_ends(&mut self, core: &mut Core) {
        let Some(process) = &mut self.process else { return };
        let Some((ticket, work)) = process.jobs.working.take() else { return };
        core.trace.note(core.now_us, Kind::Job, self.index as u64, 2, 0);
        let result = work(&process.access.published().view);
        process.frontends[usize::from(ticket.frontend)].mail.push(Mail::Work(ticket, result));
        self.wake_frontend(ticket.frontend, core);
        self.work_kick(core);
    }

    pub(super) fn read_ends(&mut self, core: &mut Core) {
        let Some(process) = &mut self.process else { return };
        if core.now_us < process.jobs.reading_until_us {
            return;
        }
        let Some(job) = process.jobs.reading.take() else { return };
        let done = job.run(&process.vfs, &process.checkpoints);
        if self.disk.has_stopped() {
            return;
        }
        core.trace.note(core.now_us, Kind::Job, self.index as u64, 1, 0);
        core.trace.say(core.now_us, &format!("m{}", self.index), || format!("read ends: {done:?}"));
        self.send(Event::Job(done), core);
        self.reads_kick(core);
    }

    fn job_touches_disk(&mut self) {
        let Some(process) = &mut self.process else { return };
        let Some(running) = process.jobs.running.take() else { return };
        process.jobs.running = Some(match running {
            Running::Begun(ShellJob::Node(job)) => Running::Done(job.run(&process.vfs, &process.checkpoints)),
            Running::Begun(ShellJob::Prepare(job)) => Running::Prepared(job.run(|| {})),
            other => other,
        });
    }

    pub(super) fn job_ends(&mut self, core: &mut Core) {
        let Some(process) = &mut self.process else { return };
        // The event belongs to an earlier job, which ended when the disk recovered.
        if core.now_us < process.jobs.running_until_us {
            return;
        }
        let running = process.jobs.running.as_ref();
        if matches!(
            running,
            Some(
                Running::Begun(ShellJob::Prepare(_) | ShellJob::Release(_) | ShellJob::FindSpace)
                    | Running::Prepared(_)
            )
        ) && process.log.is_writing()
        {
            // The log is locked while it is written.
            process.jobs.waits_for_log = true;
            return;
        }
        self.job_touches_disk();
        if self.disk.has_stopped() {
            return;
        }
        let now_ms = self.now_ms(core);
        let process = self.process.as_mut().expect("checked above");
        let Some(running) = process.jobs.running.take() else { return };
        core.trace.note(core.now_us, Kind::Job, self.index as u64, 0, 0);
        match running {
            Running::Done(done) => {
                core.trace.say(core.now_us, &format!("m{}", self.index), || format!("job ends: {done:?}"));
                if let (JobDone::Checkpoint { index, .. }, Some(archiving)) = (&done, &mut process.archiving) {
                    archiving.checkpoint = *index;
                }
                self.send(Event::Job(done), core);
            }
            Running::Prepared(prepared) => {
                process.log.install(prepared, now_ms);
            }
            Running::Begun(ShellJob::FindSpace) => process.log.find_space(),
            Running::Begun(ShellJob::Release(index)) => process.log.release(index),
            Running::Begun(ShellJob::Received(transfer, received)) => self.snapshot_prepared(transfer, *received, core),
            Running::Begun(_) => unreachable!("jobs that touch the disk have done so"),
        }
        self.jobs_kick(core);
    }
}
