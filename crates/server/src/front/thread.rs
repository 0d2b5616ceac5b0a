//! Runs the frontend threads, each with a current-thread runtime and a pump between its connections and its services.
//!
//! The first thread accepts all connections and distributes them. Other threads reach a frontend thread only
//! through its [`Inbox`].

mod mail;
mod pool;
mod timer;

use std::cell::RefCell;
use std::future::Future;
use std::io;
use std::rc::{Rc, Weak};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{self, Receiver, RecvTimeoutError};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, Waker};
use std::time::{Duration, Instant};

use cetera_net::clock;
use cetera_net::socket::Either;
use cetera_net::timeout::within;
use cetera_services::budget::Budget;
use cetera_services::transport::{Inbound, Interest, Mail, Outbound, Services};
use tokio::runtime::Runtime;
use tokio::task::{LocalSet, spawn_local};

use self::mail::MailQueue;
use self::pool::{Pool, Share};
use self::timer::{IDLE_TICK, Timer};
use super::abort::reset;
use super::http1::{ClientInfo, HEADER_READ_TIMEOUT, HttpService, Serving};
use super::http2::Http2Options;
pub(crate) use super::listen::TLS_HANDSHAKE;
pub use super::listen::{Bound, Description};
use super::listen::{Handshaker, NewConnection, accept};
use super::rewind::{Protocol, peek};
use super::{Frontend, http1, http2};
use crate::metrics::pauses::{self, Pause};
use crate::metrics::{FrontendCounters, hour};
use crate::node_thread::MailBox;
use crate::requests::RequestObserver;

/// Input to a frontend thread from other threads.
#[derive(Default)]
pub(crate) struct Inbox {
    waiting: Mutex<Waiting>,
    /// Set when `waiting` has changed, so that an idle pump can skip the lock.
    filled: AtomicBool,
    /// Whether the thread has watch streams.
    wants_changes: AtomicBool,
    /// Whether the thread has recently used most of a CPU.
    is_busy: AtomicBool,
}

#[derive(Default)]
struct Waiting {
    mail: MailQueue,
    /// When the first mail arrived that could not wait.
    posted_at: Option<Instant>,
    /// While the thread sleeps, the changes that wake it.
    interest: Interest,
    connections: Vec<(NewConnection, Share)>,
    listeners: Vec<Bound>,
    stop: Option<Stop>,
    pump: Option<Waker>,
}

#[derive(Copy, Clone, Debug, Eq, Ord, PartialEq, PartialOrd)]
enum Stop {
    /// End streams and wait for unary calls.
    Graceful,
    Hard,
}

impl MailBox for Inbox {
    fn post(&self, mail: &mut Vec<Mail>) {
        let event_bytes = MailQueue::event_bytes(mail);
        let mut waiting = self.lock();
        let is_urgent = |mail: &Mail| !matches!(mail, Mail::Events(batch) if !waiting.interest.includes(batch));
        let is_urgent = mail.iter().any(is_urgent);
        waiting.mail.append(mail, event_bytes);
        if is_urgent || waiting.mail.is_long() {
            waiting.posted_at.get_or_insert_with(Instant::now);
            self.wake(waiting);
        }
    }

    fn alert(&self) {
        self.put(|_| {});
    }

    fn subscribe_changes(&self, wanted: bool) {
        self.wants_changes.store(wanted, Ordering::Release);
    }

    fn wants_changes(&self) -> bool {
        self.wants_changes.load(Ordering::Acquire)
    }
}

impl Inbox {
    fn lock(&self) -> MutexGuard<'_, Waiting> {
        self.waiting.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn put(&self, f: impl FnOnce(&mut Waiting)) {
        let mut waiting = self.lock();
        f(&mut waiting);
        self.wake(waiting);
    }

    fn wake(&self, waiting: MutexGuard<'_, Waiting>) {
        let pump = if self.filled.swap(true, Ordering::AcqRel) { None } else { waiting.pump.clone() };
        // Unlock first, because the pump takes the lock as soon as it wakes.
        drop(waiting);
        if let Some(pump) = pump {
            pump.wake();
        }
    }
}

#[derive(Clone, Debug)]
pub(crate) struct FrontendOptions {
    /// Maximum number of threads, at least one.
    pub threads: usize,
    pub max_message_bytes: usize,
    pub max_concurrent_streams: u32,
    pub keepalive_min_time: Duration,
    pub keepalive_interval: Option<Duration>,
    pub keepalive_timeout: Duration,
    /// `--watch-progress-notify-interval`. A short one needs more frequent ticks.
    pub progress_notify_interval: Duration,
}

/// The handlers of one frontend thread, created on that thread.
pub(crate) struct Handlers {
    pub(crate) services: Box<dyn Services>,
    pub(crate) http: Rc<dyn HttpService>,
    pub(crate) observer: RequestObserver,
    pub(crate) memory: Arc<Budget>,
}

pub(crate) struct Frontends {
    pool: Arc<Pool>,
    /// Never receives. It disconnects when all threads have exited.
    running: Receiver<()>,
}

impl Frontends {
    /// Creates one inbox per thread. Register them with the node before starting the threads.
    pub(crate) fn inboxes(threads: usize) -> Vec<Arc<Inbox>> {
        (0..threads.max(1)).map(|_| Arc::default()).collect()
    }

    /// Starts up to one thread per inbox, as they are needed. Each calls `handlers` with its thread number.
    pub(crate) fn start(
        inboxes: Vec<Arc<Inbox>>,
        options: &FrontendOptions,
        listeners: Vec<Bound>,
        handlers: impl Fn(u16) -> Handlers + Clone + Send + 'static,
    ) -> io::Result<Frontends> {
        let (alive, running) = mpsc::channel::<()>();
        let options = options.clone();
        let launch = move |number, pool: &Arc<Pool>| {
            let this = FrontendThread { number, pool: Arc::clone(pool), options: options.clone() };
            let (handlers, alive) = (handlers.clone(), alive.clone());
            let runtime = Unstarted(Some(tokio::runtime::Builder::new_current_thread().enable_all().build()?));
            std::thread::Builder::new().name(format!("front-{number}")).spawn(move || {
                this.run(&runtime.start(), handlers);
                drop(alive);
            })
        };
        let frontends = Frontends { pool: Pool::start(inboxes, Box::new(launch))?, running };
        frontends.listen(listeners);
        Ok(frontends)
    }

    /// Starts accepting on more listeners.
    pub(crate) fn listen(&self, listeners: Vec<Bound>) {
        if let Some(first) = self.pool.inboxes.first() {
            first.put(|waiting| waiting.listeners.extend(listeners));
        }
    }

    pub(crate) fn has_lost_thread(&self) -> bool {
        self.pool.has_lost_thread()
    }

    /// Ends streams, waits up to `grace` for unary calls, then stops (G-16).
    pub(crate) fn stop(self, grace: Duration) {
        let threads = self.pool.close();
        self.pool.stop(Stop::Graceful);
        if self.running.recv_timeout(grace) == Err(RecvTimeoutError::Timeout) {
            self.pool.stop(Stop::Hard);
        }
        for thread in threads {
            let _ = thread.join();
        }
    }
}

/// A runtime on its way to a new thread. If that does not start, it is dropped within the first thread's runtime, where
/// a plain drop would panic.
struct Unstarted(Option<Runtime>);

impl Unstarted {
    fn start(mut self) -> Runtime {
        self.0.take().expect("taken once")
    }
}

impl Drop for Unstarted {
    fn drop(&mut self) {
        self.0.take().into_iter().for_each(Runtime::shutdown_background);
    }
}

struct FrontendThread {
    number: usize,
    pool: Arc<Pool>,
    options: FrontendOptions,
}

impl FrontendThread {
    fn run(self, runtime: &Runtime, handlers: impl Fn(u16) -> Handlers) {
        let number = u16::try_from(self.number).expect("there are fewer than 2^16 threads");
        let Handlers { services, http, observer, memory } = handlers(number);
        let options = self.options;
        let connections = Connections {
            frontend: Frontend::new(options.max_message_bytes, FrontendCounters::register(), observer, memory),
            http,
            http2: Http2Options {
                max_concurrent_streams: options.max_concurrent_streams,
                keepalive_min_time: options.keepalive_min_time,
                keepalive_interval: options.keepalive_interval,
                keepalive_timeout: options.keepalive_timeout,
            },
            handshaker: Handshaker::default(),
            pump: Weak::new(),
        };
        let inbox = Arc::clone(&self.pool.inboxes[self.number]);
        let local = LocalSet::new();
        local.block_on(runtime, async move {
            let pump = Rc::new(RefCell::new(Pump {
                connections,
                services,
                inbox,
                pool: self.pool,
                acceptors: Vec::new(),
                timer: Timer::new(options.progress_notify_interval),
                batch: Vec::new(),
                mail: Vec::new(),
                out: Vec::new(),
                waker: None,
                has_interest: false,
                stop: None,
            }));
            pump.borrow_mut().connections.pump = Rc::downgrade(&pump);
            // Spawn the pump so that it is polled in turn with the connections instead of before each one.
            let _ = spawn_local(std::future::poll_fn(move |cx| pump.borrow_mut().turn(cx))).await;
        });
    }
}

#[derive(Clone)]
struct Connections {
    frontend: Rc<Frontend>,
    http: Rc<dyn HttpService>,
    http2: Http2Options,
    handshaker: Handshaker,
    pump: Weak<RefCell<Pump>>,
}

impl Connections {
    fn serve(&self, connection: NewConnection, share: Share) {
        let this = self.clone();
        let mut task = Box::pin(async move {
            let (serving, _share, _counted) = (connection.serving, share, Arc::clone(&connection.counted));
            let local_address = this.frontend.observer.tracer.as_ref().and_then(|_| connection.local_address());
            // The large futures are boxed, so that a connection holds only the memory of its current stage.
            let Some((stream, peer)) = Box::pin(this.handshaker.establish(connection, &this.http2)).await else {
                return;
            };
            let client_info = ClientInfo { local_address, ..ClientInfo::new(peer, matches!(stream, Either::Right(_))) };
            // The first bytes decide, whatever ALPN has selected (H-20).
            let Ok(Ok((protocol, io))) = within(HEADER_READ_TIMEOUT, peek(stream)).await else { return };
            match protocol {
                Protocol::Http2 => http2::serve(io, client_info, this.frontend, serving, this.http, this.http2).await,
                Protocol::Http1 if serving == Serving::Grpc => {}
                Protocol::Http1 => {
                    if let Some(aborted) =
                        Box::pin(http1::serve(io, client_info, this.frontend, serving, this.http)).await
                    {
                        reset(aborted.into_inner());
                    }
                }
            }
        });
        let (frontend, pump) = (Rc::clone(&self.frontend), Weak::clone(&self.pump));
        spawn_local(std::future::poll_fn(move |cx| {
            let polled = task.as_mut().poll(cx);
            if frontend.has_full_batch()
                && let Some(pump) = pump.upgrade()
            {
                pump.borrow_mut().turn_early();
            }
            polled
        }));
    }
}

/// Limits a turn, so that a steady stream of mail cannot starve the connections.
const PASSES_MAX: usize = 16;

/// Moves batches between the connections, the services and the node's mail.
struct Pump {
    connections: Connections,
    services: Box<dyn Services>,
    inbox: Arc<Inbox>,
    pool: Arc<Pool>,
    acceptors: Vec<tokio::task::JoinHandle<()>>,
    timer: Timer,
    batch: Vec<Inbound>,
    mail: Vec<Mail>,
    out: Vec<Outbound>,
    /// Wakes the pump's own task, once that has started.
    waker: Option<Waker>,
    /// Whether the inbox may be holding back changes.
    has_interest: bool,
    stop: Option<Stop>,
}

impl Pump {
    /// Passes all pending input through the services, up to [`PASSES_MAX`] times.
    fn turn(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        if self.waker.is_none() {
            self.waker = Some(cx.waker().clone());
            self.inbox.put(|waiting| waiting.pump = Some(cx.waker().clone()));
        }
        // The thread is quiet if it woke only for a tick.
        let is_tick = self.timer.take_tick();
        let mut is_quiet = is_tick;
        if std::mem::take(&mut self.has_interest) {
            // The changes that were held back come first, so that responses report the latest revision.
            is_quiet &= !self.inbox.filled.swap(false, Ordering::AcqRel);
            self.take_inbox();
        }
        if is_tick {
            self.inbox.is_busy.store(self.timer.is_busy(), Ordering::Relaxed);
            let now_ms = clock::now_ms();
            self.connections.frontend.expire(now_ms);
            hour::tick(now_ms);
            crate::heap::trim_thread();
            self.services.tick(now_ms, &mut self.out);
            self.deliver();
        }
        let mut idle = false;
        for _ in 0..PASSES_MAX {
            idle = true;
            if self.connections.frontend.poll_input(&mut self.batch, cx) {
                idle = false;
                self.services.handle(&mut self.batch, &mut self.out);
                self.batch.clear();
                self.deliver();
            }
            if self.inbox.filled.swap(false, Ordering::AcqRel) {
                idle = false;
                self.take_inbox();
            }
            if idle {
                break;
            }
            is_quiet = false;
        }
        let pending = self.services.pending() || self.services.next_turn() == Some(Duration::ZERO);
        if pending {
            self.services.turn(&mut self.out);
            self.deliver();
        }
        if pending || !idle {
            // Run again after the runtime has polled the sockets and other tasks.
            let _ = std::pin::pin!(tokio::task::yield_now()).poll(cx);
        } else if let interest = self.services.interest()
            && !interest.includes_all()
        {
            // Changes that arrived during this turn have already scheduled another.
            self.inbox.lock().interest = interest;
            self.has_interest = true;
        }
        let until_ms = || clock::now_ms() + IDLE_TICK.as_millis() as u64;
        let is_quiet = is_quiet && self.services.is_quiet() && self.connections.frontend.is_quiet_until(until_ms());
        self.timer.arm(is_quiet, self.services.next_turn(), cx);
        match self.stop {
            Some(Stop::Hard) => Poll::Ready(()),
            Some(Stop::Graceful) if self.connections.frontend.is_idle() => Poll::Ready(()),
            _ => Poll::Pending,
        }
    }

    /// Takes a turn within a connection's task. The pump's own task is queued behind all readable connections, so the
    /// log and the other members would have nothing to do until the last of those had been read.
    fn turn_early(&mut self) {
        if let Some(waker) = self.waker.clone()
            && self.turn(&mut Context::from_waker(&waker)).is_ready()
        {
            waker.wake();
        }
    }

    fn deliver(&mut self) {
        if !self.out.is_empty() {
            self.connections.frontend.deliver(&mut self.out, &mut *self.services);
        }
        // Clients must not wait until the member's own thread notices the removal.
        if self.connections.frontend.is_removed.take() && self.stop.is_none() {
            self.pool.stop(Stop::Graceful);
        }
    }

    fn take_inbox(&mut self) {
        let (connections, listeners, stop) = {
            let mut waiting = self.inbox.lock();
            waiting.interest = Interest::default();
            waiting.mail.take(&mut self.mail);
            pauses::record(Pause::FrontendQueue, waiting.posted_at.take().map_or(Duration::ZERO, |at| at.elapsed()));
            (std::mem::take(&mut waiting.connections), std::mem::take(&mut waiting.listeners), waiting.stop)
        };
        for bound in listeners {
            let pool = Arc::clone(&self.pool);
            let budget = Arc::clone(&self.connections.frontend.memory);
            self.acceptors.push(spawn_local(accept(bound, budget, move |connection| pool.dispatch(connection))));
        }
        for (connection, share) in connections {
            self.connections.serve(connection, share);
        }
        if !self.mail.is_empty() {
            self.services.deliver(&mut self.mail, &mut self.out);
            self.mail.clear();
            self.deliver();
        }
        if stop > self.stop {
            self.stop = stop;
            self.acceptors.drain(..).for_each(|acceptor| acceptor.abort());
            match stop {
                Some(Stop::Hard) => self.connections.frontend.end_calls(true),
                _ => self.connections.frontend.stop(),
            }
        }
    }
}
