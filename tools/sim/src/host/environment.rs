//! Carries out the node's effects in a simulated process, as `node_thread/process.rs` does in the server.

use std::sync::Arc;
use std::time::Duration;

use cetera_node::event::{Effects, Event, EventBatch, Reply, Ticket, WalWrite};
use cetera_node::job::Job;
use cetera_node::shell::{Environment, LogSpace};
use cetera_node::snapshot::SnapshotSend;
use cetera_node::tally::Tally;
use cetera_node::{Node, Published};
use cetera_proto::ceterapb::PeerMessage;
use cetera_services::NodeAccess as _;
use cetera_services::transport::INTERNAL_FRONTEND;
use cetera_services::transport::Mail;
use cetera_state::auth::TokenEffect;

use super::Host;
use super::process::Process;
use crate::allowances::Fault;
use crate::auto::{AutoEvent, requester};
use crate::core::Core;
use crate::task::{BACKUP_SLOTS, OPERATOR_SLOTS, outcome};
use crate::trace::Kind;

/// The environment of a turn. It drops all effects once the machine has lost power.
pub(super) struct ShellEnv<'a> {
    pub(super) host: &'a mut Host,
    pub(super) core: &'a mut Core,
}

impl ShellEnv<'_> {
    fn process(&self) -> &Process {
        self.host.process.as_deref().expect("the process is running during a turn")
    }

    /// Returns the process if its machine has power.
    fn powered(&mut self) -> Option<&mut Process> {
        if self.host.disk.has_stopped() { None } else { self.host.process.as_deref_mut() }
    }
}

impl Environment for ShellEnv<'_> {
    fn now(&self) -> Duration {
        self.host.now(self.core)
    }

    fn now_ms(&self) -> u64 {
        self.host.now_ms(self.core)
    }

    fn take(&mut self, events: &mut Vec<Event>) {
        if let Some(process) = &mut self.host.process {
            process.turns.inbox.take(events);
        }
    }

    fn has_log_space(&self, bytes: u64) -> bool {
        self.process().log.space.has(bytes)
    }

    fn log_space(&self) -> Option<&LogSpace> {
        Some(&self.process().log.space)
    }

    fn find_log_space(&mut self) {
        if let Some(process) = self.powered().filter(|process| process.log.space.is_full()) {
            process.jobs.enqueue_find_space();
            self.host.jobs_kick(self.core);
        }
    }

    fn disk_low(&mut self, low: bool, _reserve_bytes: u64) {
        self.process().access.set_disk_low(low);
    }

    fn tally(&mut self, tally: &Tally, _took: Duration) {
        if let Some((to, reason)) = tally.handover.zip(tally.handover_reason) {
            self.core.trace.say(self.core.now_us, &self.host.name(), || format!("hands over to {to:x}: {reason}"));
            self.core.handovers += 1;
        }
    }

    fn stepped(&mut self, node: &Node, effects: &Effects) {
        if self.host.disk.has_stopped() {
            return;
        }
        let (index, core) = (self.host.index, &mut *self.core);
        core.trace.note(core.now_us, Kind::Step, index as u64, effects.wal.len() as u64, effects.replies.len() as u64);
        if let Some(through) = effects.wal.iter().filter_map(|write| write.batch.restart).max() {
            core.trace.say(core.now_us, &format!("m{index}"), || format!("installs a snapshot at {through}"));
            core.checks.mirror(index).snapshot(through);
            core.snapshots += 1;
            core.checks.allowances.injected(Fault::SkippedLog);
            if core.options.has_scarce_log() {
                core.checks.allowances.injected(Fault::ScarceLog);
            }
        }
        core.checks.stepped(index, node);
        if let Some(published) = &effects.publish {
            if core.options.quota_bytes.is_some() && !published.alarms.is_empty() {
                core.checks.allowances.injected(Fault::QuotaExhausted);
            }
            core.checks.check_published(index, node, published);
            if let Some(Err(what)) = core.limits.as_mut().map(|ledger| ledger.check(index, published)) {
                core.checks.violated(what);
            }
            if let Err(what) = crate::compression::check(index, published) {
                core.checks.violated(what);
            }
            core.record(index, node, published);
        }
    }

    fn send(&mut self, messages: &mut Vec<PeerMessage>, snapshots: Vec<SnapshotSend>, _published: Option<&Published>) {
        if self.powered().is_none() {
            return;
        }
        for message in messages.drain(..) {
            if let Some(message) = crate::core::raft(&message) {
                self.core.checks.sends(self.host.index, message);
            }
            self.core.send_peer(self.host.index, message);
        }
        self.host.send_snapshots(snapshots, self.core);
    }

    fn log(&mut self, writes: Vec<WalWrite>) {
        if self.powered().is_some() {
            self.host.enqueue_writes(writes, self.core);
        }
    }

    fn tokens(&mut self, effects: &[TokenEffect]) {
        let now_ms = self.host.now_ms(self.core);
        if let Some(process) = self.powered() {
            process.access.logins().apply(effects, now_ms);
        }
    }

    fn publish(&mut self, published: Arc<Published>) -> Arc<Published> {
        let index = self.host.index;
        let Some(process) = self.powered() else { return published };
        let before = process.access.publish(published.clone());
        let core = &mut *self.core;
        core.trace.note(core.now_us, Kind::Publish, index as u64, published.applied_index, published.term);
        if (before.leader, before.term) != (published.leader, published.term) {
            let leader = core.machine_of(published.leader, index).filter(|_| published.leader != 0);
            core.trace.say(core.now_us, &format!("m{index}"), || {
                format!("term {}, leader {}", published.term, leader.map_or("none".to_owned(), |m| format!("m{m}")))
            });
        }
        before
    }

    fn changed(&mut self, batch: Arc<EventBatch>) {
        let frontends = self.core.options.frontends as u16;
        for frontend in 0..frontends {
            let Some(process) = self.powered() else { return };
            if process.access.wants_changes(frontend) {
                process.frontends[usize::from(frontend)].mail.push(Mail::Events(batch.clone()));
                self.host.wake_frontend(frontend, self.core);
            }
        }
    }

    fn send_replies(&mut self, replies: Vec<(Ticket, Reply)>) {
        for (ticket, reply) in replies {
            let Some(process) = self.powered() else { return };
            if let Reply::Join(reply) = reply {
                let (to, round) = requester(ticket.slot);
                self.core.send_auto(self.host.index, to, (to, round), AutoEvent::Reply(*reply));
            } else if ticket.frontend == INTERNAL_FRONTEND && ticket.slot > OPERATOR_SLOTS {
                self.core.task_replies.push((ticket.slot, outcome(&reply)));
            } else if ticket.frontend == INTERNAL_FRONTEND && ticket.slot >= BACKUP_SLOTS {
                self.host.archiver_reply(ticket.slot, reply, self.core);
            } else if ticket.frontend == INTERNAL_FRONTEND {
                self.host.published_reply(ticket.slot, &reply, self.core);
            } else {
                process.frontends[usize::from(ticket.frontend)].mail.push(Mail::Reply(ticket, reply));
                self.host.wake_frontend(ticket.frontend, self.core);
            }
        }
    }

    fn release_log(&mut self, index: u64) -> bool {
        if let Some(process) = self.powered() {
            process.jobs.enqueue_release(index);
            self.host.check_release(index, self.core);
            self.host.jobs_kick(self.core);
        }
        true
    }

    fn work(&mut self, job: Job) -> bool {
        if let Job::Checkpoint { index, state, .. } = &job
            && !self.host.disk.has_stopped()
        {
            self.core.checks.checkpoints(self.host.index, *index, state.applied_term());
        }
        if let Some(process) = self.powered() {
            process.jobs.enqueue(job);
            self.host.jobs_kick(self.core);
        }
        true
    }
}
