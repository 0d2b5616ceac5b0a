//! How others reach the node: its inbox, the state it published, and the answers to calls of this process's own.
//!
//! Whether the thread that brings an event steps the node or wakes the node thread is decided in [`cetera_node::shell`];
//! here are the locks.

use std::pin::Pin;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Condvar, Mutex, PoisonError, TryLockError, mpsc};
use std::time::{Duration, Instant};

use cetera_node::event::{Event, Reply, Ticket};
use cetera_node::shell::{By, Inbox, Next, Stepper};
use cetera_node::{Fatal, Published};
use cetera_proto::ceterapb::PeerMessage;
use cetera_services::{Logins, Work};
use tokio::sync::Notify;

use super::lock;
use super::process::Process;
use super::work::{Queues, WorkKind};
use crate::clock;
use crate::peer::{PeerNode, PeersHandle};
use crate::seam::{Made, Mail, OWN_FRONT, Status};

/// Where a front thread gets its mail.
pub trait MailBox: Send + Sync {
    /// Takes all of `mail` and wakes the thread. One lock, one wake.
    fn post(&self, mail: &mut Vec<Mail>);
    /// Sets whether the thread is to be told of changes. Not, to begin with.
    fn want_changes(&self, wanted: bool);
    /// Whether it is.
    fn wants_changes(&self) -> bool;
}

/// How fronts and services reach the node. Cheap to clone.
#[derive(Clone)]
pub struct NodeHandle(Arc<Shared>);

struct Shared {
    /// The moment that the shell counts time from.
    epoch: Instant,
    entry: Mutex<Entry>,
    wake: Condvar,
    /// The node and what carries out its effects; none before it runs and when it has ended. Locked before everything
    /// else.
    node: Mutex<Option<(Stepper, Process)>>,
    published: Mutex<Arc<Published>>,
    changed: Condvar,
    /// Who waits for `changed`. Grows under the lock of `published`; a condition that nobody waits for costs a system
    /// call too.
    waiting: AtomicUsize,
    /// Told when the node took what the peers gave it, if that was as much as it may be given.
    peer_room: Notify,
    disk_low: AtomicBool,
    work: Queues,
    own: Mutex<Own>,
    /// Told when the node thread has ended.
    end: Condvar,
    own_slots: AtomicU64,
    peers: PeersHandle,
    logins: Arc<Logins>,
}

/// Who waits in [`NodeHandle::ask`] and [`NodeHandle::work`].
#[derive(Default)]
struct Own {
    waiting: Vec<(u64, mpsc::Sender<Mail>)>,
    /// The node thread has ended: nobody will answer.
    ended: bool,
}

/// What comes in.
#[derive(Default)]
struct Entry {
    inbox: Inbox,
    boxes: Vec<(u16, Arc<dyn MailBox>)>,
    /// Why the node had to stop while another thread stepped it.
    fatal: Option<Fatal>,
}

impl NodeHandle {
    pub(super) fn new(published: Arc<Published>, work: Queues, peers: PeersHandle, logins: Arc<Logins>) -> NodeHandle {
        NodeHandle(Arc::new(Shared {
            epoch: Instant::now(),
            entry: Mutex::default(),
            wake: Condvar::new(),
            node: Mutex::new(None),
            published: Mutex::new(published),
            changed: Condvar::new(),
            waiting: AtomicUsize::new(0),
            peer_room: Notify::new(),
            disk_low: AtomicBool::new(false),
            work,
            own: Mutex::default(),
            end: Condvar::new(),
            own_slots: AtomicU64::new(1),
            peers,
            logins,
        }))
    }

    /// Queues an event for the node thread. Never blocks for longer than a push under a lock.
    pub fn send(&self, event: Event) {
        lock(&self.0.entry).inbox.send(event);
        self.0.wake.notify_one();
    }

    /// Queues an event of a front. If it is short and the node at rest, it is stepped here. The caller holds no lock that
    /// a mailbox or the peers' handle takes.
    pub(crate) fn send_and_step(&self, event: Event) {
        let turns_max = lock(&self.0.entry).inbox.bring(event);
        self.see_to_it(turns_max);
    }

    /// Steps the node on this thread while there is anything for it to take, or wakes the node thread. If another
    /// thread has the node, that one does: everybody looks into the inbox again after letting go of the node.
    fn see_to_it(&self, turns_max: usize) {
        for turns in 0.. {
            let next = lock(&self.0.entry).inbox.next(turns, turns_max);
            match next {
                Next::Nothing => return,
                Next::Wakes => break,
                Next::Steps => {}
            }
            let mut place = match self.0.node.try_lock() {
                Ok(place) => place,
                Err(TryLockError::WouldBlock) => return,
                Err(TryLockError::Poisoned(_)) => break,
            };
            let Some((stepper, process)) = place.as_mut().filter(|(stepper, _)| stepper.may_be_stepped_by_others())
            else {
                break;
            };
            match stepper.turn(By::Another, process) {
                Ok(until) => {
                    drop(place);
                    let now = self.now();
                    if lock(&self.0.entry).inbox.set_alarm(until, now) {
                        self.0.wake.notify_one();
                    }
                }
                Err(fatal) => {
                    *place = None;
                    lock(&self.0.entry).fatal = Some(fatal);
                    break;
                }
            }
        }
        self.0.wake.notify_one();
    }

    /// The state published last. Take it once per batch of calls.
    pub fn published(&self) -> Arc<Published> {
        lock(&self.0.published).clone()
    }

    /// Sets whether front thread `front` is told of changes. A thread that nothing concerns is not woken for each write.
    ///
    /// Nothing falls between the two: the front sets this and then takes the published state; who steps the node
    /// publishes the state with a change and then looks here ([`MailBox::wants_changes`]). The lock of the published
    /// state puts one of them first. If it is the stepper, the change is in what the front takes. If it is the front,
    /// the stepper sees what was set and posts the change.
    pub fn want_changes(&self, front: u16, wanted: bool) {
        if let Some((_, mailbox)) = lock(&self.0.entry).boxes.iter().find(|(number, _)| *number == front) {
            mailbox.want_changes(wanted);
        }
    }

    /// What this member keeps of those who log in.
    pub(crate) fn logins(&self) -> &Arc<Logins> {
        &self.0.logins
    }

    /// Whether another member says that this one was removed.
    pub fn is_removed(&self) -> bool {
        self.0.peers.is_removed()
    }

    /// Whether the reserve of free disk is being used up: writes that grow the store are to be refused.
    pub fn disk_low(&self) -> bool {
        self.0.disk_low.load(Ordering::Acquire)
    }

    /// Registers the mailbox of front thread `front`; while it wants them, it also gets every batch of changes.
    pub fn register(&self, front: u16, mailbox: Arc<dyn MailBox>) {
        lock(&self.0.entry).boxes.push((front, mailbox));
    }

    /// Runs `work` on a background thread over the state published then; answered by [`Mail::Work`].
    pub fn run_job(&self, kind: WorkKind, ticket: Ticket, work: Work) {
        if let Err(error) = self.0.work.push(kind, ticket, work) {
            self.worked(ticket, Err(error.into()));
        }
    }

    /// Asks and waits for the answer, on a thread that may block. `make` is given the ticket to put into the event.
    pub fn ask(&self, make: impl FnOnce(Ticket) -> Event, timeout: Duration) -> Option<Reply> {
        match self.await_mail(|ticket| self.send(make(ticket)), timeout)? {
            Mail::Reply(_, reply) => Some(reply),
            Mail::Work(..) | Mail::Events(_) => None,
        }
    }

    /// Runs `work` as [`NodeHandle::run_job`] does and waits for its result, on a thread that may block.
    pub fn work(&self, kind: WorkKind, work: Work, timeout: Duration) -> Option<Result<Made, Status>> {
        match self.await_mail(|ticket| self.run_job(kind, ticket, work), timeout)? {
            Mail::Work(_, result) => Some(result),
            Mail::Reply(..) | Mail::Events(_) => None,
        }
    }

    fn await_mail(&self, ask: impl FnOnce(Ticket), timeout: Duration) -> Option<Mail> {
        let slot = self.0.own_slots.fetch_add(1, Ordering::Relaxed);
        let (sender, receiver) = mpsc::channel();
        {
            let mut own = lock(&self.0.own);
            if own.ended {
                return None;
            }
            own.waiting.push((slot, sender));
        }
        ask(Ticket { front: OWN_FRONT, slot });
        let mail = receiver.recv_timeout(timeout).ok();
        lock(&self.0.own).waiting.retain(|(waiting, _)| *waiting != slot);
        mail
    }

    /// Since when there are connections to and from `member`, by [`crate::clock::now_ms`].
    pub fn connected_since_ms(&self, member: u64) -> Option<u64> {
        // A member of another history holds connections but does not count toward a quorum.
        let is_foreign = self.published().history.conflicts.iter().any(|(other, _)| *other == member);
        self.0.peers.connected_since_ms(member).filter(|_| !is_foreign)
    }

    /// Whether the node thread has ended: nothing will be answered any more.
    pub fn has_ended(&self) -> bool {
        lock(&self.0.own).ended
    }

    /// Waits until the node thread has ended, or for `at_most`.
    pub fn wait_for_end(&self, at_most: Duration) {
        let own = lock(&self.0.own);
        drop(self.0.end.wait_timeout_while(own, at_most, |own| !own.ended));
    }

    /// Waits until the node publishes a new state, or for `at_most`.
    pub fn wait_for_change(&self, at_most: Duration) {
        let published = lock(&self.0.published);
        self.0.waiting.fetch_add(1, Ordering::Relaxed);
        // Woken early or late makes no difference: the caller looks again.
        drop(self.0.changed.wait_timeout(published, at_most));
        self.0.waiting.fetch_sub(1, Ordering::Relaxed);
    }

    /// Ends the node thread after what is queued now; waiters are told `etcdserver: server stopped`.
    pub fn stop(&self) {
        self.send(Event::Stop);
    }

    /// Answers a ticket with what was worked out for it elsewhere.
    pub(crate) fn worked(&self, ticket: Ticket, result: Result<Made, Status>) {
        let boxes = lock(&self.0.entry).boxes.clone();
        self.post(&boxes, [(ticket, Mail::Work(ticket, result))]);
    }
}

impl PeerNode for NodeHandle {
    fn send(&self, event: Event) {
        NodeHandle::send(self, event);
    }

    /// Queues it, or steps it, as [`NodeHandle::send_and_step`] does.
    fn hear(&self, messages: Vec<PeerMessage>, bytes: usize) -> bool {
        let mut entry = lock(&self.0.entry);
        let turns_max = entry.inbox.hear(messages, bytes);
        let room = entry.inbox.has_room_for_peers();
        drop(entry);
        self.see_to_it(turns_max);
        room
    }

    fn room(&self) -> Pin<Box<dyn Future<Output = ()> + '_>> {
        Box::pin(async {
            loop {
                let taken = self.0.peer_room.notified();
                if lock(&self.0.entry).inbox.has_room_for_peers() {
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

/// What the stepper and the node thread need of it.
impl NodeHandle {
    /// The node thread: steps when something came and nobody else did it, and when time has come.
    pub(super) fn run(&self, stepper: Stepper, process: Process) -> Result<(), Fatal> {
        let _end = End(self.clone());
        *lock(&self.0.node) = Some((stepper, process));
        loop {
            let stopping = self.sleep();
            let place = self.0.node.lock();
            lock(&self.0.entry).inbox.set_next(false);
            let Ok(mut place) = place else {
                return Err(Fatal("a thread that stepped the node panicked".into()));
            };
            let Some((stepper, process)) = place.as_mut() else {
                return Err(lock(&self.0.entry).fatal.take().unwrap_or_else(|| Fatal("the node is gone".into())));
            };
            if !stopping
                && self.is_idle()
                && let (until, now) = (stepper.due(), self.now())
                && until > now
            {
                // Another thread did what the alarm was set for.
                lock(&self.0.entry).inbox.rest(until, now);
                continue;
            }
            match stepper.turns(process) {
                Ok(_) if stopping => {
                    *place = None;
                    return Ok(());
                }
                Ok(until) => {
                    let now = self.now();
                    lock(&self.0.entry).inbox.rest(until, now);
                }
                Err(fatal) => {
                    *place = None;
                    return Err(fatal);
                }
            }
        }
    }

    /// Sleeps until something is queued, or the alarm goes; then the node is the node thread's next. Whether it is to
    /// stop.
    fn sleep(&self) -> bool {
        let mut entry = lock(&self.0.entry);
        while entry.fatal.is_none()
            && let now = self.now()
            && let Some(until) = entry.inbox.sleeps_until(now)
        {
            entry = self.0.wake.wait_timeout(entry, until - now).unwrap_or_else(PoisonError::into_inner).0;
        }
        entry.inbox.set_next(true);
        entry.inbox.is_stopping()
    }

    /// The user that a call is made for; `None`: nobody, or users are off.
    pub(crate) fn user(&self, token: Option<&[u8]>, common_name: Option<&str>) -> Option<Arc<str>> {
        let is_on = self.published().auth.is_enabled();
        is_on.then(|| self.logins().name_of(token, common_name, clock::now_ms(), clock::unix_ms)).flatten()
    }

    /// Time since the shell's fixed moment.
    pub(crate) fn now(&self) -> Duration {
        self.0.epoch.elapsed()
    }

    /// Appends all that waits to `events`.
    pub(super) fn take(&self, events: &mut Vec<Event>, boxes: &mut Vec<(u16, Arc<dyn MailBox>)>) {
        let mut entry = lock(&self.0.entry);
        if !entry.inbox.has_room_for_peers() {
            self.0.peer_room.notify_waiters();
        }
        entry.inbox.take(events);
        if boxes.len() != entry.boxes.len() {
            boxes.clone_from(&entry.boxes);
        }
    }

    /// Lets go of the node and ends the threads that work out answers. The node thread has ended.
    pub(super) fn forget_node(&self) {
        // There is one only if a thread panicked that stepped it.
        *lock(&self.0.node) = None;
        self.0.work.end();
    }

    /// Whether nothing waits.
    pub(super) fn is_idle(&self) -> bool {
        lock(&self.0.entry).inbox.is_empty()
    }

    /// Whether `new` names other members than the state before it.
    pub(super) fn is_new_roster(&self, new: &Published) -> bool {
        let published = lock(&self.0.published);
        !Arc::ptr_eq(&published.members, &new.members) || !Arc::ptr_eq(&published.removed_members, &new.removed_members)
    }

    /// Gives back the state before it: what only that held is freed with it, which takes time that nobody should wait
    /// for.
    pub(super) fn publish(&self, published: Arc<Published>) -> Arc<Published> {
        let mut place = lock(&self.0.published);
        let before = std::mem::replace(&mut *place, published);
        let awaited = self.0.waiting.load(Ordering::Relaxed) > 0;
        drop(place);
        if awaited {
            self.0.changed.notify_all();
        }
        before
    }

    /// Sets whether the reserve of free disk is being used up.
    pub(super) fn set_disk_low(&self, low: bool) {
        self.0.disk_low.store(low, Ordering::Release);
    }

    /// Posts mail, grouped by front.
    pub(super) fn post(&self, boxes: &[(u16, Arc<dyn MailBox>)], mail: impl IntoIterator<Item = (Ticket, Mail)>) {
        let mut by_front: Vec<Vec<Mail>> = boxes.iter().map(|_| Vec::new()).collect();
        for (ticket, mail) in mail {
            if ticket.front == OWN_FRONT {
                let own = lock(&self.0.own);
                if let Some((_, sender)) = own.waiting.iter().find(|(slot, _)| *slot == ticket.slot) {
                    // The asker may have given up.
                    let _ = sender.send(mail);
                }
            } else if let Some(at) = boxes.iter().position(|(front, _)| *front == ticket.front) {
                by_front[at].push(mail);
            }
        }
        for ((_, mailbox), mut mail) in boxes.iter().zip(by_front) {
            if !mail.is_empty() {
                mailbox.post(&mut mail);
            }
        }
    }
}

/// Tells those who would wait for the node thread that it has ended, however it did.
struct End(NodeHandle);

impl Drop for End {
    fn drop(&mut self) {
        let mut own = lock(&self.0.0.own);
        own.ended = true;
        own.waiting.clear();
        drop(own);
        self.0.0.end.notify_all();
    }
}
