//! Carries messages and snapshots between cluster members.
//!
//! This crate is internal to Cetera; see `docs/reference/stability.md`.
//!
//! The peer thread owns every connection. It serves HTTP/1.1 on `--listen-peer-urls`, where [`PeerHttp`] handles etcd's
//! endpoints. Each member dials every other member, upgrades the request, and then sends frames one way. It opens two
//! connections per peer: one for appends and proposals, which can be large, and one for everything else, so that
//! heartbeats, votes and read confirmations never wait behind bulk data. If a proxy drops the upgrade, a tunnel of two
//! plain responses takes the place of each connection.
//!
//! The node posts messages in batches and receives one event per read. Sending never blocks the node: if a queue is
//! full, messages are dropped, the peer is reported unreachable, and Raft retransmits. The transport makes no consensus
//! decisions.
//!
//! During a migration, a link whose peer turns out to be etcd translates its queue to etcd's protocol
//! ([`cetera_interop::rafthttp`]). Every dial tries the native protocol first.
//!
//! # Invariants
//!
//! - Messages of one kind to one peer arrive in the order the node produced them, or not at all.
//! - A slow or dead peer uses a bounded amount of memory and does not delay other peers.
//! - A proposal leaves this member at most once.
//! - A peer whose release is known to be too old exchanges no messages or snapshots with this member.
//! - A hop between threads carries a batch.

#![forbid(unsafe_code)]

mod accept;
pub mod auto;
mod compression;
mod dial;
mod facts;
pub mod frame;
pub mod http;
pub mod inquiry;
mod kind;
pub mod metrics;
mod net;
mod one_way;
mod probe;
mod queue;
mod race;
mod receive;
mod release;
pub mod remote;
mod stream;
mod tunnel;

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::rc::Rc;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread::JoinHandle;
use std::time::Duration;

use cetera_config::Url;
use cetera_net::socket::Listener;
use cetera_node::event::Event;
pub use cetera_node::event::Implementation;
use cetera_node::published::Published;
use cetera_node::snapshot::{SnapshotReceiver, SnapshotSend};
use cetera_proto::ceterapb::{PeerMessage, peer_message::Body};
use cetera_state::member::Member;
use cetera_tls::Tls;
pub use release::FEATURE_LEVEL_HEADER;
use tokio::sync::Notify;
use tokio::task::LocalSet;

pub use self::accept::TRANSPORT_PATHS;
pub use self::dial::PATH;
use self::frame::Encoder;
pub use self::http::PeerHttp;
pub use self::kind::Kind;
use self::net::{Net, kind_of};
use self::queue::Queue;
use crate::inquiry::Inquiry;

/// Further messages are dropped.
const OUTBOX_MESSAGES_MAX: usize = 1 << 16;
/// The largest batch that the posting thread writes directly.
const WRITTEN_HERE_MAX: usize = 16;
/// The most entry bytes in that batch. Copying more into the sockets takes longer than waking the peer thread.
const WRITTEN_HERE_BYTES_MAX: usize = 96 << 10;
/// These threads run HTTP handlers, DNS lookups, snapshot file I/O and snapshot verification.
const BLOCKING_THREADS_MAX: usize = 16;
/// How long shutdown waits for the queues to drain.
const LAST_WORDS: Duration = Duration::from_millis(200);

/// The transport's interface to the node.
pub trait PeerNode: Send + Sync {
    /// Queues an event.
    fn send(&self, event: Event);
    /// Delivers messages from a peer. If this returns `false`, wait for [`PeerNode::wait_for_capacity`] before delivering more.
    fn deliver(&self, messages: Vec<PeerMessage>, bytes: usize) -> bool;
    /// Waits until the node can accept more messages.
    fn wait_for_capacity(&self) -> Pin<Box<dyn Future<Output = ()> + '_>>;
    fn published(&self) -> Arc<Published>;
}

pub struct PeerOptions {
    pub member_id: u64,
    pub cluster_id: u64,
    /// The URLs sent in `X-PeerURLs`, for peers that do not know this member yet.
    pub advertise_peer: Vec<String>,
    /// For a joining member, the members from `--initial-cluster`. They are used until the log includes this member.
    pub remotes: Vec<Member>,
    /// A check that must pass before this member exchanges any messages.
    pub inquiry: Option<Inquiry>,
    /// Stores incoming snapshots.
    pub snapshots: Arc<Mutex<SnapshotReceiver>>,
    /// The dial timeout, which grows with the election timeout (etcd's `PeerDialTimeout`).
    pub dial_timeout: Duration,
    /// Closes connections that receive nothing for this long (`--raft-read-timeout`).
    pub read_timeout: Duration,
    /// Closes connections whose writes stall for this long (`--raft-write-timeout`).
    pub write_timeout: Duration,
    /// The node's backlog limit, which also bounds the queue of entries to each peer.
    pub backlog_bytes: usize,
    pub tls: Option<Tls>,
}

/// A handle to the peer thread. Cheap to clone.
#[derive(Clone, Default)]
pub struct PeersHandle(Arc<Shared>);

#[derive(Default)]
struct Shared {
    outbox: Mutex<Outbox>,
    filled: Notify,
    facts: Mutex<facts::Facts>,
}

#[derive(Default)]
struct Outbox {
    messages: Vec<PeerMessage>,
    snapshots: Vec<SnapshotSend>,
    /// A pending membership update.
    roster: Option<Roster>,
    stop: bool,
    /// The peer thread is routing a batch, which direct writes must not overtake.
    busy: bool,
    queues: BTreeMap<u64, [Arc<Queue>; Kind::LINKS.len()]>,
    encoder: Encoder,
}

#[derive(Clone)]
struct Roster {
    members: Arc<Vec<Member>>,
    removed: Arc<std::collections::BTreeSet<u64>>,
}

impl Roster {
    fn of(published: &Published) -> Roster {
        Roster { members: published.members.clone(), removed: published.removed_members.clone() }
    }
}

impl Outbox {
    /// Writes small messages directly if nothing is queued ahead of them, because waking the peer thread costs more
    /// than the write. Leaves the rest in `messages`.
    fn write(&mut self, messages: &mut Vec<PeerMessage>) {
        if messages.len() > WRITTEN_HERE_MAX || messages.iter().map(entry_bytes).sum::<usize>() > WRITTEN_HERE_BYTES_MAX
        {
            return;
        }
        let mut left = Vec::new();
        for message in messages.drain(..) {
            let queue = self.queues.get(&message.to).map(|queues| &queues[kind_of(&message) as usize]);
            // To preserve order, once a message is deferred, so are all later ones to that member.
            match queue {
                Some(queue) if queue.is_open() && !left.iter().any(|before: &PeerMessage| before.to == message.to) => {
                    if self.encoder.push(message) {
                        queue.write(self.encoder.take());
                    }
                }
                _ => left.push(message),
            }
        }
        messages.append(&mut left);
    }
}

fn entry_bytes(message: &PeerMessage) -> usize {
    match &message.body {
        Some(Body::Raft(raft)) => raft.entries.iter().map(|entry| entry.data.len()).sum(),
        _ => 0,
    }
}

impl PeersHandle {
    /// Posts one step's messages and snapshots, with one lock and at most one wake-up. Pass `published` if the
    /// membership changed.
    pub fn post(&self, messages: &mut Vec<PeerMessage>, snapshots: Vec<SnapshotSend>, published: Option<&Published>) {
        if messages.is_empty() && snapshots.is_empty() && published.is_none() {
            return;
        }
        let mut outbox = lock(&self.0.outbox);
        if let Some(published) = published {
            outbox.roster = Some(Roster::of(published));
        }
        if !outbox.busy && outbox.messages.is_empty() {
            outbox.write(messages);
            if messages.is_empty() && snapshots.is_empty() && published.is_none() {
                return;
            }
        }
        let capacity = OUTBOX_MESSAGES_MAX - outbox.messages.len();
        messages.truncate(capacity);
        if outbox.messages.is_empty() {
            std::mem::swap(&mut outbox.messages, messages);
        } else {
            outbox.messages.append(messages);
        }
        outbox.snapshots.extend(snapshots);
        drop(outbox);
        messages.clear();
        self.0.filled.notify_one();
    }

    /// Returns since when ([`cetera_net::clock::now_ms`]) `member` has been connected in both directions, if it is.
    pub fn connected_since_ms(&self, member: u64) -> Option<u64> {
        lock(&self.0.facts).connected_since_ms(member)
    }

    /// Returns the program that the peer `member` ran when it was last connected, or `None` if it has not been
    /// connected since this member started.
    pub fn implementation(&self, member: u64) -> Option<Implementation> {
        lock(&self.0.facts).implementation(member)
    }

    /// Returns whether this member's log or a peer reports that it was permanently removed.
    pub fn is_removed(&self) -> bool {
        lock(&self.0.facts).removed
    }

    /// Returns whether a member started with `--force-new-cluster` removed this one.
    pub fn is_removed_by_force(&self) -> bool {
        lock(&self.0.facts).removed_by_force
    }

    /// Returns the peer URLs of the callers from this member's cluster that it did not list.
    pub fn stranger_urls(&self) -> Vec<String> {
        lock(&self.0.facts).strangers.values().flatten().cloned().collect()
    }

    /// Returns whether this member refuses a peer, because its release is too old.
    pub fn refuses_old_peer(&self) -> bool {
        !lock(&self.0.facts).too_old.is_empty()
    }

    /// Returns the reason, if any, why this member must not participate in its cluster.
    pub fn refused(&self) -> Option<String> {
        lock(&self.0.facts).refused.clone()
    }

    /// Returns whether a majority of the remaining voters confirmed the removal and no longer need this member.
    pub fn is_let_go(&self) -> bool {
        lock(&self.0.facts).let_go
    }
}

pub struct Peers {
    handle: PeersHandle,
    thread: JoinHandle<()>,
}

/// A bound peer listener that is not serving yet.
pub struct PeerListener {
    pub listener: Listener,
    pub secure: bool,
}

impl PeerListener {
    pub fn bind(url: &Url) -> io::Result<PeerListener> {
        Ok(PeerListener { listener: Listener::bind(url)?, secure: url.is_secure() })
    }

    /// Returns the listening address, or `None` for a Unix socket.
    pub fn address(&self) -> io::Result<Option<SocketAddr>> {
        self.listener.address()
    }
}

impl Peers {
    /// Starts the peer thread. `handle` must be the one that the node posts to; `http` handles plain HTTP requests.
    pub fn start(
        handle: PeersHandle,
        options: PeerOptions,
        listeners: Vec<PeerListener>,
        node: Arc<dyn PeerNode>,
        http: Arc<dyn PeerHttp>,
    ) -> io::Result<Peers> {
        let shared = handle.clone();
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .max_blocking_threads(BLOCKING_THREADS_MAX)
            .thread_name("cetera-peer-work")
            .build()?;
        let run = move || {
            let local = LocalSet::new();
            local.block_on(&runtime, async move {
                let net = Rc::new(Net::new(options, shared, node, http));
                for listener in listeners {
                    tokio::task::spawn_local(accept::listen(listener.listener, listener.secure, Rc::clone(&net)));
                }
                // Spawn a task, so that it is polled fairly with the connections.
                let _ = tokio::task::spawn_local(net.run()).await;
            });
            // A running handler must not delay process exit.
            runtime.shutdown_background();
        };
        let thread = std::thread::Builder::new().name("cetera-peers".into()).spawn(run)?;
        Ok(Peers { handle, thread })
    }

    /// Returns the handle that the thread was started with.
    pub fn handle(&self) -> &PeersHandle {
        &self.handle
    }

    /// Returns whether the thread has exited. Before [`Peers::stop`], only a refusal or a panic ends it.
    pub fn has_ended(&self) -> bool {
        self.thread.is_finished()
    }

    /// Waits briefly for the queues to drain, then closes every connection.
    pub fn stop(self) {
        lock(&self.handle.0.outbox).stop = true;
        self.handle.0.filled.notify_one();
        let _ = self.thread.join();
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
