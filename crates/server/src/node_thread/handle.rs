//! Hands events from other threads to the node, and returns its replies and published state.
//!
//! # The handoff
//!
//! 1. A frontend thread queues an event in the node's [`Inbox`] with [`NodeHandle::send_and_step`]. The peer thread and
//!    the log thread do the same for messages and completed fsyncs.
//! 2. If the event is small and the node's lock is free, that thread steps the node
//!    itself. This saves a wake-up for each of the five steps of a Put in a three-member cluster.
//!    [`cetera_node::shell`] defines the policy.
//! 3. If another thread holds the lock, the sender returns, and the holder picks up the event. In all other cases, and
//!    for timers, the node thread ([`NodeHandle::run`]) steps the node.
//! 4. The stepping thread publishes the new state, then posts replies to the [`MailBox`] that each [`Ticket`] names.
//!    Threads other than frontends block in [`NodeHandle::request`] instead.
//!
//! # Invariants
//!
//! - One thread at a time steps the node. It rechecks the inbox after unlocking, so no event is stranded.
//! - The node's lock is taken before any other, and only the node thread blocks on it while the node runs.
//! - The state that contains a write is published before that write's reply or watch event is posted.
//! - A frontend that subscribes to changes misses none; see [`NodeHandle::subscribe_changes`].

use std::collections::HashMap;
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, OnceLock, PoisonError, TryLockError, mpsc};
use std::time::{Duration, Instant};

use cetera_net::clock;
use cetera_node::event::{Event, EventBatch, Reply, Ticket};
use cetera_node::shell::{Inbox, Next, SteppedBy, Stepper};
use cetera_node::{Fatal, Published};
use cetera_proto::ceterapb::PeerMessage;
use cetera_services::budget::Budget;
use cetera_services::transport::{INTERNAL_FRONTEND, JobOutput, Mail, Status};
use cetera_services::usage::Usage;
use cetera_services::{Logins, RevisionTimes, Work};
use tokio::sync::{Notify, oneshot};

use super::lock;
use super::process::Process;
use super::work::{Pools, WorkKind};
use crate::forecast::Forecast;
use crate::observed::Observed;
use crate::peer::{PeerNode, PeersHandle};
use crate::requests::audit::{AuditLog, Line};
use crate::requests::trace::Tracing;

/// Receives replies and changes for one frontend thread.
pub trait MailBox: Send + Sync {
    /// Drains `mail` into the mailbox with one lock and at most one wake-up.
    fn post(&self, mail: &mut Vec<Mail>);
    /// Subscribes to or unsubscribes from changes. A mailbox starts unsubscribed.
    fn subscribe_changes(&self, wanted: bool);
    fn wants_changes(&self) -> bool;
    /// Has the thread look at the published state soon, although it has no mail.
    fn alert(&self) {}
}

#[derive(Clone)]
pub struct NodeHandle(Arc<Shared>);

struct Shared {
    /// The origin of [`NodeHandle::now`].
    epoch: Instant,
    input: Mutex<Input>,
    wake: Condvar,
    /// `None` before the node thread starts and after the node stops.
    node: Mutex<Option<(Stepper, Process)>>,
    published: Mutex<Arc<Published>>,
    changed: Condvar,
    /// Threads waiting on `changed`, incremented under the `published` lock. Lets `publish` skip a system call.
    waiting: AtomicUsize,
    /// Notified when an inbox that was full of peer messages is drained.
    peer_capacity: Notify,
    /// One more than the position of the last mailbox that has ever subscribed to changes.
    subscribers: AtomicUsize,
    disk_low: AtomicBool,
    is_forcing: AtomicBool,
    work: Pools,
    blocking: Mutex<BlockingRequests>,
    end: Condvar,
    next_slot: AtomicU64,
    peers: PeersHandle,
    logins: Arc<Logins>,
    budget: Arc<Budget>,
    usage: Arc<Usage>,
    forecast: Forecast,
    observed: Mutex<Observed>,
    revision_times: Arc<RevisionTimes>,
    audit_log: OnceLock<Arc<AuditLog>>,
    tracing: OnceLock<Arc<Tracing>>,
}

/// Callers other than frontends that wait for mail, by slot.
#[derive(Default)]
struct BlockingRequests {
    waiting: HashMap<u64, Box<dyn FnOnce(Mail) + Send>>,
    ended: bool,
}

#[derive(Default)]
struct Input {
    inbox: Inbox,
    /// Since when the inbox has needed a step.
    queued_at: Option<Instant>,
    mailboxes: Vec<(u16, Arc<dyn MailBox>)>,
    /// A fatal error from a step on another thread, for the node thread to return.
    fatal: Option<Fatal>,
}

impl Input {
    fn queue<T>(&mut self, add: impl FnOnce(&mut Inbox) -> T) -> T {
        let result = add(&mut self.inbox);
        if !self.inbox.is_empty() {
            self.queued_at.get_or_insert_with(Instant::now);
        }
        result
    }
}

impl NodeHandle {
    pub(super) fn new(published: Arc<Published>, work: Pools, peers: PeersHandle, logins: Arc<Logins>) -> NodeHandle {
        NodeHandle(Arc::new(Shared {
            epoch: Instant::now(),
            input: Mutex::default(),
            wake: Condvar::new(),
            node: Mutex::new(None),
            published: Mutex::new(published),
            changed: Condvar::new(),
            waiting: AtomicUsize::new(0),
            peer_capacity: Notify::new(),
            subscribers: AtomicUsize::new(0),
            disk_low: AtomicBool::new(false),
            work,
            blocking: Mutex::default(),
            end: Condvar::new(),
            next_slot: AtomicU64::new(1),
            is_forcing: AtomicBool::new(false),
            peers,
            logins,
            budget: Arc::default(),
            usage: Arc::default(),
            forecast: Forecast::default(),
            observed: Mutex::default(),
            revision_times: Arc::default(),
            audit_log: OnceLock::new(),
            tracing: OnceLock::new(),
        }))
    }

    /// Set while the member starts, if it has `--audit-log`.
    pub(crate) fn audit_log(&self) -> &OnceLock<Arc<AuditLog>> {
        &self.0.audit_log
    }

    /// Set while the member starts, if it has `--enable-distributed-tracing`.
    pub(crate) fn tracing(&self) -> &OnceLock<Arc<Tracing>> {
        &self.0.tracing
    }

    /// Adds a line to the audit log, if there is one.
    pub(crate) fn audit(&self, line: impl FnOnce() -> Line) {
        if let Some(log) = self.0.audit_log.get() {
            log.add(line());
        }
    }

    /// Queues an event and wakes the node thread. Never steps the node on this thread.
    pub fn send(&self, event: Event) {
        lock(&self.0.input).queue(|inbox| inbox.send(event));
        self.0.wake.notify_one();
    }

    /// Queues an event and, if possible, steps the node on this thread. A step posts mail and sends peer messages, so
    /// the caller must not hold a mailbox or peer lock.
    pub(crate) fn send_and_step(&self, event: Event) {
        let turns_max = lock(&self.0.input).queue(|inbox| inbox.submit(event));
        self.step_or_wake(turns_max);
    }

    /// See [`Inbox::set_log_busy`].
    pub(super) fn set_log_busy(&self, is_busy: bool) {
        lock(&self.0.input).queue(|inbox| inbox.set_log_busy(is_busy));
        if !is_busy {
            self.step_or_wake(1);
        }
    }

    /// Runs up to `turns_max` turns on this thread, and wakes the node thread for whatever remains.
    fn step_or_wake(&self, turns_max: usize) {
        for turns in 0.. {
            let next = lock(&self.0.input).inbox.next(turns, turns_max);
            match next {
                Next::Nothing => return,
                Next::Wake => break,
                Next::Step => {}
            }
            let mut guard = match self.0.node.try_lock() {
                Ok(guard) => guard,
                Err(TryLockError::WouldBlock) => return,
                Err(TryLockError::Poisoned(_)) => break,
            };
            let Some((stepper, process)) = guard.as_mut() else {
                break;
            };
            match stepper.turn(SteppedBy::OtherThread, process) {
                Ok(until) => {
                    let now = stepper.ended();
                    drop(guard);
                    if lock(&self.0.input).inbox.set_alarm(until, now) {
                        self.0.wake.notify_one();
                    }
                }
                Err(fatal) => {
                    *guard = None;
                    lock(&self.0.input).fatal = Some(fatal);
                    break;
                }
            }
        }
        self.0.wake.notify_one();
    }

    /// Returns the latest published state. This takes a lock, so call it once per batch.
    pub fn published(&self) -> Arc<Published> {
        lock(&self.0.published).clone()
    }

    /// Subscribes a frontend to changes, or unsubscribes it so that writes do not wake it.
    ///
    /// The frontend subscribes and then reads the published state. The stepping thread publishes a change and then
    /// checks [`MailBox::wants_changes`]. The `published` lock orders the two, so the change is either in the state
    /// that the frontend reads or posted to its mailbox.
    pub(crate) fn subscribe_changes(&self, frontend: u16, wanted: bool) {
        let input = lock(&self.0.input);
        if let Some(at) = input.mailboxes.iter().position(|(number, _)| *number == frontend) {
            self.0.subscribers.fetch_max(at + 1, Ordering::Relaxed);
            input.mailboxes[at].1.subscribe_changes(wanted);
        }
    }

    pub(crate) fn logins(&self) -> &Arc<Logins> {
        &self.0.logins
    }

    pub(crate) fn budget(&self) -> &Arc<Budget> {
        &self.0.budget
    }

    pub(crate) fn usage(&self) -> &Arc<Usage> {
        &self.0.usage
    }

    pub(crate) fn revision_times(&self) -> &Arc<RevisionTimes> {
        &self.0.revision_times
    }

    pub(crate) fn observed(&self) -> MutexGuard<'_, Observed> {
        lock(&self.0.observed)
    }

    pub(crate) fn forecast(&self) -> &Forecast {
        &self.0.forecast
    }

    pub(crate) fn is_removed(&self) -> bool {
        self.0.peers.is_removed() && !self.outlives_removal()
    }

    /// Returns whether a forced recovery may have dropped this member after it lost its data directory. Its open files
    /// may be the last copy of the newest writes, so it must go on serving snapshots.
    pub(crate) fn outlives_removal(&self) -> bool {
        let (peers, published) = (&self.0.peers, self.published());
        // An etcd member does not say whether it was forced.
        published.directory_loss.is_some() && (peers.is_removed_by_force() || published.migrating && peers.is_removed())
    }

    /// Returns whether free disk space is below the reserve, so that writes that grow the store must be rejected.
    pub(crate) fn disk_low(&self) -> bool {
        self.0.disk_low.load(Ordering::Acquire)
    }

    pub fn register(&self, frontend: u16, mailbox: Arc<dyn MailBox>) {
        lock(&self.0.input).mailboxes.push((frontend, mailbox));
    }

    /// Runs `work` on a worker thread against the state published at that time. The result arrives as [`Mail::Work`].
    pub fn run_job(&self, kind: WorkKind, ticket: Ticket, work: Work) {
        if let Err(error) = self.0.work.push(kind, ticket, work, self) {
            self.complete_job(ticket, Err(error.into()));
        }
    }

    /// Sends an event and blocks for the reply. Returns `None` on timeout or if the node has stopped.
    pub fn request(&self, make_event: impl FnOnce(Ticket) -> Event, timeout: Duration) -> Option<Reply> {
        match self.await_mail(|ticket| self.send(make_event(ticket)), timeout)? {
            Mail::Reply(_, reply) => Some(reply),
            Mail::Work(..) | Mail::Events(_) => None,
        }
    }

    /// Like [`NodeHandle::request`], but does not block the thread.
    pub(crate) async fn request_async(
        &self,
        make_event: impl FnOnce(Ticket) -> Event,
        timeout: Duration,
    ) -> Option<Reply> {
        let (sender, receiver) = oneshot::channel();
        let waiter = self.add_waiter(move |mail| drop(sender.send(mail)))?;
        self.send(make_event(waiter.ticket));
        match tokio::time::timeout(timeout, receiver).await.ok()?.ok()? {
            Mail::Reply(_, reply) => Some(reply),
            Mail::Work(..) | Mail::Events(_) => None,
        }
    }

    /// Like [`NodeHandle::run_job`], but blocks for the result.
    pub(crate) fn run_job_blocking(
        &self,
        kind: WorkKind,
        work: Work,
        timeout: Duration,
    ) -> Option<Result<JobOutput, Status>> {
        match self.await_mail(|ticket| self.run_job(kind, ticket, work), timeout)? {
            Mail::Work(_, result) => Some(result),
            Mail::Reply(..) | Mail::Events(_) => None,
        }
    }

    fn await_mail(&self, submit: impl FnOnce(Ticket), timeout: Duration) -> Option<Mail> {
        let (sender, receiver) = mpsc::channel();
        let waiter = self.add_waiter(move |mail| drop(sender.send(mail)))?;
        submit(waiter.ticket);
        receiver.recv_timeout(timeout).ok()
    }

    /// Registers `deliver` for the mail of a new ticket. Returns `None` if the node has stopped.
    fn add_waiter(&self, deliver: impl FnOnce(Mail) + Send + 'static) -> Option<Waiter<'_>> {
        let slot = self.0.next_slot.fetch_add(1, Ordering::Relaxed);
        let mut blocking = lock(&self.0.blocking);
        if blocking.ended {
            return None;
        }
        blocking.waiting.insert(slot, Box::new(deliver));
        Some(Waiter { node: self, ticket: Ticket { frontend: INTERNAL_FRONTEND, slot } })
    }

    /// Returns since when `member` has been connected in both directions, on the [`cetera_net::clock::now_ms`] clock.
    pub(crate) fn connected_since_ms(&self, member: u64) -> Option<u64> {
        // A member of another history holds connections but does not count toward a quorum.
        let is_foreign = self.published().history.conflicts.iter().any(|(other, _)| *other == member);
        self.0.peers.connected_since_ms(member).filter(|_| !is_foreign)
    }

    /// See [`PeersHandle::stranger_urls`].
    pub(crate) fn stranger_urls(&self) -> Vec<String> {
        self.0.peers.stranger_urls()
    }

    /// Returns the flag for [`cetera_node::auto::Report::is_forcing`].
    pub(crate) fn is_forcing(&self) -> &AtomicBool {
        &self.0.is_forcing
    }

    pub fn has_ended(&self) -> bool {
        lock(&self.0.blocking).ended
    }

    pub(crate) fn wait_for_end(&self, timeout: Duration) {
        let blocking = lock(&self.0.blocking);
        drop(self.0.end.wait_timeout_while(blocking, timeout, |blocking| !blocking.ended));
    }

    /// Waits up to `timeout` for a new published state.
    pub(crate) fn wait_for_change(&self, timeout: Duration) {
        let published = lock(&self.0.published);
        self.0.waiting.fetch_add(1, Ordering::Relaxed);
        // Callers recheck the state, so spurious and missed wake-ups are harmless.
        drop(self.0.changed.wait_timeout(published, timeout));
        self.0.waiting.fetch_sub(1, Ordering::Relaxed);
    }

    /// Stops the node after the queued events. Pending requests fail with `etcdserver: server stopped`.
    pub fn stop(&self) {
        self.send(Event::Stop);
    }

    pub(crate) fn complete_job(&self, ticket: Ticket, result: Result<JobOutput, Status>) {
        let mailbox = lock(&self.0.input).mailboxes.iter().find(|(number, _)| *number == ticket.frontend).cloned();
        self.post(mailbox.as_slice(), [(ticket, Mail::Work(ticket, result))]);
    }
}

impl PeerNode for NodeHandle {
    fn send(&self, event: Event) {
        NodeHandle::send(self, event);
    }

    /// Like [`NodeHandle::send_and_step`]. Returns whether the inbox can take more peer messages.
    fn deliver(&self, messages: Vec<PeerMessage>, bytes: usize) -> bool {
        let mut input = lock(&self.0.input);
        let turns_max = input.queue(|inbox| inbox.push_peer_messages(messages, bytes));
        let has_capacity = input.inbox.has_peer_capacity();
        drop(input);
        self.step_or_wake(turns_max);
        has_capacity
    }

    fn wait_for_capacity(&self) -> Pin<Box<dyn Future<Output = ()> + '_>> {
        Box::pin(async {
            loop {
                let taken = self.0.peer_capacity.notified();
                if lock(&self.0.input).inbox.has_peer_capacity() {
                    return;
                }
                taken.await;
            }
        })
    }

    fn published(&self) -> Arc<Published> {
        NodeHandle::published(self)
    }
}

/// Methods for the thread that steps the node.
impl NodeHandle {
    /// Runs the node thread, which handles timers and the events that other threads leave to it.
    pub(super) fn run(&self, stepper: Stepper, process: Process) -> Result<(), Fatal> {
        let _end = ExitGuard(self.clone());
        *lock(&self.0.node) = Some((stepper, process));
        loop {
            crate::heap::trim_thread();
            let stopping = self.sleep();
            let guard = self.0.node.lock();
            lock(&self.0.input).inbox.set_next(false);
            let Ok(mut guard) = guard else {
                return Err(Fatal("a thread panicked while stepping the node".into()));
            };
            let Some((stepper, process)) = guard.as_mut() else {
                return Err(lock(&self.0.input)
                    .fatal
                    .take()
                    .unwrap_or_else(|| Fatal("the node stopped unexpectedly".into())));
            };
            if !stopping
                && self.is_idle()
                && let (until, now) = (stepper.due(), self.now())
                && until > now
            {
                // Another thread has already done the work that was due.
                lock(&self.0.input).inbox.rest(until, now);
                continue;
            }
            match stepper.turns(process) {
                Ok(_) if stopping => {
                    // After a failure, the next start replays the records from the write-ahead log as usual.
                    let _ = stepper.last_write().map(|job| job.run());
                    // The process does not wait for the jobs thread.
                    if let Some(index) = stepper.node().last_release() {
                        process.log.release(index);
                    }
                    *guard = None;
                    return Ok(());
                }
                Ok(until) => lock(&self.0.input).inbox.rest(until, stepper.ended()),
                Err(fatal) => {
                    *guard = None;
                    return Err(fatal);
                }
            }
        }
    }

    /// Sleeps until an event or a timer is due, then makes other threads yield the node. Returns whether to stop.
    fn sleep(&self) -> bool {
        let mut input = lock(&self.0.input);
        while input.fatal.is_none()
            && let now = self.now()
            && let Some(until) = input.inbox.sleeps_until(now)
        {
            input = self.0.wake.wait_timeout(input, until - now).unwrap_or_else(PoisonError::into_inner).0;
        }
        input.inbox.set_next(true);
        input.inbox.is_stopping()
    }

    /// Returns the caller's user name, or `None` if it is anonymous or auth is disabled.
    pub(crate) fn user(&self, token: Option<&[u8]>, common_name: Option<&str>) -> Option<Arc<str>> {
        let is_enabled = self.published().auth.is_enabled();
        is_enabled.then(|| self.logins().name_of(token, common_name, clock::now_ms(), clock::unix_ms)).flatten()
    }

    pub(crate) fn now(&self) -> Duration {
        self.0.epoch.elapsed()
    }

    /// Drains the inbox into `events` and refreshes the caller's copy of the mailbox list. Returns when the first
    /// event was queued.
    pub(super) fn take(
        &self,
        events: &mut Vec<Event>,
        mailboxes: &mut Vec<(u16, Arc<dyn MailBox>)>,
    ) -> Option<Instant> {
        let mut input = lock(&self.0.input);
        if !input.inbox.has_peer_capacity() {
            self.0.peer_capacity.notify_waiters();
        }
        input.inbox.take(events);
        if mailboxes.len() != input.mailboxes.len() {
            mailboxes.clone_from(&input.mailboxes);
        }
        input.queued_at.take()
    }

    /// Drops the node and stops the worker threads, after the node thread has exited.
    pub(super) fn release_node(&self) {
        // The node is still here only if a thread panicked while stepping it.
        *lock(&self.0.node) = None;
        self.0.work.end();
    }

    pub(super) fn has_lost_worker(&self) -> bool {
        self.0.work.has_lost_thread()
    }

    pub(super) fn is_idle(&self) -> bool {
        lock(&self.0.input).inbox.is_empty()
    }

    /// Returns whether `new` changes the membership.
    pub(super) fn is_new_roster(&self, new: &Published) -> bool {
        let published = lock(&self.0.published);
        !Arc::ptr_eq(&published.members, &new.members) || !Arc::ptr_eq(&published.removed_members, &new.removed_members)
    }

    /// Returns the previous state, so that the caller can free it after sending replies.
    pub(super) fn publish(&self, published: Arc<Published>) -> Arc<Published> {
        let mut guard = lock(&self.0.published);
        let previous = std::mem::replace(&mut *guard, published);
        let has_waiters = self.0.waiting.load(Ordering::Relaxed) > 0;
        drop(guard);
        if has_waiters {
            self.0.changed.notify_all();
        }
        previous
    }

    pub(super) fn set_disk_low(&self, low: bool) {
        self.0.disk_low.store(low, Ordering::Release);
    }

    /// Posts changes to the subscribed frontends. Call this after publishing; see [`NodeHandle::subscribe_changes`].
    pub(super) fn post_changes(&self, mailboxes: &[(u16, Arc<dyn MailBox>)], batch: &Arc<EventBatch>) {
        let mut mail = Vec::new();
        // Most mailboxes of a large machine belong to threads that have never started.
        let subscribers = mailboxes.iter().take(self.0.subscribers.load(Ordering::Relaxed));
        for (_, mailbox) in subscribers.filter(|(_, mailbox)| mailbox.wants_changes()) {
            mail.push(Mail::Events(Arc::clone(batch)));
            mailbox.post(&mut mail);
        }
    }

    /// Posts mail in one batch per frontend.
    pub(super) fn post(&self, mailboxes: &[(u16, Arc<dyn MailBox>)], mail: impl IntoIterator<Item = (Ticket, Mail)>) {
        let mut by_front: Vec<Vec<Mail>> = Vec::new();
        for (ticket, mail) in mail {
            if ticket.frontend == INTERNAL_FRONTEND {
                // The requester may have timed out.
                if let Some(deliver) = lock(&self.0.blocking).waiting.remove(&ticket.slot) {
                    deliver(mail);
                }
            } else if let Some(at) = mailboxes.iter().position(|(frontend, _)| *frontend == ticket.frontend) {
                by_front.resize_with(by_front.len().max(at + 1), Vec::new);
                by_front[at].push(mail);
            }
        }
        for ((_, mailbox), mut mail) in mailboxes.iter().zip(by_front) {
            if !mail.is_empty() {
                mailbox.post(&mut mail);
            }
        }
    }
}

/// Unregisters a caller when it stops waiting.
struct Waiter<'a> {
    node: &'a NodeHandle,
    ticket: Ticket,
}

impl Drop for Waiter<'_> {
    fn drop(&mut self) {
        lock(&self.node.0.blocking).waiting.remove(&self.ticket.slot);
    }
}

struct ExitGuard(NodeHandle);

impl Drop for ExitGuard {
    fn drop(&mut self) {
        let mut blocking = lock(&self.0.0.blocking);
        blocking.ended = true;
        blocking.waiting.clear();
        drop(blocking);
        self.0.0.end.notify_all();
    }
}
