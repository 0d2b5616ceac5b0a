//! Tracks the set of peers and routes the node's messages to their connections. Runs on the peer thread.
//!
//! Invariant: a slow or dead peer uses a bounded amount of memory and does not delay other peers. Messages that do not
//! fit in its queue are dropped.

mod admission;
mod exits;
pub(crate) mod link;
mod migration;
pub(crate) mod snapshot;
mod vetting;

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::IpAddr;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use cetera_config::Url;
use cetera_log as log;
use cetera_net::clock;
use cetera_node::event::{Event, Implementation};
use cetera_node::history::History;
use cetera_node::links::is_bulk;
use cetera_proto::ceterapb::{PeerMessage, peer_message::Body};
use cetera_proto::raftpb::{self, MessageType};
use cetera_state::member::Member;
use cetera_tls::{Acceptor, Tls};
use tokio::sync::{Notify, Semaphore};
use tokio::task::{JoinHandle, spawn_local};

use self::link::{End, Link};
use super::dial::{Channel, DialError, Hello};
use super::frame::Encoder;
use super::http::{PeerHttp, REQUESTS_MAX};
use super::kind::Kind;
use super::queue::Queue;
use super::tunnel::Tunnels;
use super::{LAST_WORDS, PeerNode, PeerOptions, PeersHandle, Roster, lock, probe};
use crate::metrics::PEERS;
use crate::metrics::PeerCounters;

/// Larger proposal batches are split, so that frame size does not grow with load.
const PROPOSAL_BYTES_MAX: usize = 1 << 20;
/// How long a removed peer's queues may take to drain.
const PARTING: Duration = Duration::from_secs(1);
const PARTING_LOOKS: Duration = Duration::from_millis(5);
/// The limit on members known only from their inbound connections.
const REMOTES_MAX: usize = 64;
/// The limit on pipeline messages that are read at once. An etcd member posts up to four at a time.
const PIPELINE_REQUESTS_MAX: usize = 32;

const URLS_MAX: usize = 64;

/// State shared by all connections.
pub(super) struct Net {
    pub(super) options: PeerOptions,
    shared: PeersHandle,
    pub(super) node: Arc<dyn PeerNode>,
    pub(super) http: Arc<dyn PeerHttp>,
    pub(super) http_places: Arc<Semaphore>,
    /// The number of open inbound connections.
    pub(super) connections: Cell<usize>,
    pub(super) pipeline_places: Semaphore,
    pub(super) tunnels: Tunnels,
    rejections: migration::RejectionLog,
    pub(super) acceptor: Option<Acceptor>,
    roster: RefCell<Roster>,
    /// Members that are not in the log yet.
    remotes: RefCell<Vec<Member>>,
    peers: RefCell<BTreeMap<u64, Peer>>,
    incoming: RefCell<BTreeMap<(u64, &'static str), Incoming>>,
    next_incoming: Cell<u64>,
    /// The peers that are connected in both directions.
    active: RefCell<BTreeSet<u64>>,
    exits: exits::Exits,
    /// Whether the inquiry has passed.
    admitted: Cell<bool>,
    /// Whether a caller from another cluster is being asked about this member.
    asks_caller: Cell<bool>,
}

struct Peer {
    counters: Arc<PeerCounters>,
    probing: JoinHandle<()>,
    /// `named` holds the URLs from the log, and `told` those from the peer's latest upgrade request.
    named: Vec<Url>,
    told: Vec<Url>,
    /// `named` followed by `told`: the peer may have moved in an entry that is not applied here yet.
    urls: Rc<RefCell<Vec<Url>>>,
    links: [Rc<Link>; Kind::LINKS.len()],
    encoders: [Encoder; Kind::LINKS.len()],
    tasks: [JoinHandle<()>; Kind::LINKS.len()],
    /// Entries were dropped although the queue was empty.
    dropped: bool,
}

impl Peer {
    fn know_urls(&self) {
        *self.urls.borrow_mut() = joined(&self.named, &self.told).cloned().collect();
    }
}

impl Drop for Peer {
    fn drop(&mut self) {
        self.tasks.iter().for_each(JoinHandle::abort);
        self.probing.abort();
    }
}

struct Incoming {
    number: u64,
    close: Rc<Notify>,
}

impl Net {
    pub(super) fn new(
        options: PeerOptions,
        shared: PeersHandle,
        node: Arc<dyn PeerNode>,
        http: Arc<dyn PeerHttp>,
    ) -> Net {
        let roster = Roster::of(&node.published());
        let acceptor = options.tls.clone().filter(Tls::can_listen).map(Acceptor::new);
        Net {
            remotes: RefCell::new(options.remotes.clone()),
            options,
            shared,
            node,
            http,
            http_places: Arc::new(Semaphore::new(REQUESTS_MAX)),
            connections: Cell::new(0),
            pipeline_places: Semaphore::new(PIPELINE_REQUESTS_MAX),
            tunnels: Tunnels::new(),
            rejections: migration::RejectionLog::default(),
            acceptor,
            roster: RefCell::new(roster),
            peers: RefCell::default(),
            incoming: RefCell::default(),
            next_incoming: Cell::new(0),
            active: RefCell::default(),
            exits: exits::Exits::default(),
            admitted: Cell::new(false),
            asks_caller: Cell::new(false),
        }
    }

    pub(super) fn takes_peers(&self) -> bool {
        self.admitted.get()
    }

    /// Routes the node's messages until shutdown.
    pub(super) async fn run(self: Rc<Self>) {
        if !self.is_admitted().await {
            return;
        }
        spawn_local(Rc::clone(&self).watch_suspects());
        spawn_local(snapshot::forget_found(Arc::clone(&self.options.snapshots)));
        // There are no peers yet, so none can depart.
        let _ = self.follow_roster();
        let mut messages = Vec::new();
        loop {
            self.shared.0.filled.notified().await;
            let (roster, snapshots, stop) = {
                let mut outbox = lock(&self.shared.0.outbox);
                std::mem::swap(&mut outbox.messages, &mut messages);
                outbox.busy = true;
                (outbox.roster.take(), std::mem::take(&mut outbox.snapshots), outbox.stop)
            };
            let departed = match roster {
                Some(roster) => {
                    *self.roster.borrow_mut() = roster;
                    self.follow_roster()
                }
                None => Vec::new(),
            };
            self.send(messages.drain(..));
            departed.into_iter().for_each(|id| self.part(id));
            // Direct writes are safe again.
            lock(&self.shared.0.outbox).busy = false;
            for snapshot in snapshots {
                spawn_local(snapshot::send(Rc::clone(&self), snapshot));
            }
            if stop {
                let _ = tokio::time::timeout(LAST_WORDS, self.written()).await;
                return;
            }
        }
    }

    /// Waits until every connected link has drained.
    async fn written(&self) {
        let left = || {
            let peers = self.peers.borrow();
            peers.values().any(|peer| peer.links.iter().any(|link| link.is_writing()))
        };
        while left() {
            tokio::task::yield_now().await;
        }
    }

    fn send(&self, messages: impl Iterator<Item = PeerMessage>) {
        let mut peers = self.peers.borrow_mut();
        for message in messages {
            let Some(peer) = peers.get_mut(&message.to) else { continue };
            let kind = kind_of(&message);
            let (link, encoder) = (&peer.links[kind as usize], &mut peer.encoders[kind as usize]);
            for message in split(message) {
                let queued = link.queue.bytes() + encoder.bytes();
                let has_capacity = !link.has_overflowed() && queued < kind.queue_bytes_max(self.options.backlog_bytes);
                if !(has_capacity && encoder.push(message)) {
                    peer.counters.sent_failures.fetch_add(1, Ordering::Relaxed);
                    match kind {
                        Kind::Append if queued > 0 => link.overflow(),
                        Kind::Append => peer.dropped = true,
                        _ => {}
                    }
                }
            }
        }
        for (id, peer) in &mut *peers {
            if std::mem::take(&mut peer.dropped) {
                self.node.send(Event::PeerUnreachable(*id));
            }
            for (link, encoder) in peer.links.iter().zip(&mut peer.encoders) {
                if encoder.bytes() > 0 {
                    link.queue.push(encoder.take());
                }
            }
        }
    }

    /// Drops a removed peer after its queues drain, so that it can learn of its removal.
    fn part(self: &Rc<Self>, id: u64) {
        let Some(peer) = self.peers.borrow_mut().remove(&id) else { return };
        lock(&self.shared.0.outbox).queues.remove(&id);
        self.exits.forget(id);
        lock(&self.shared.0.facts).too_old.remove(&id);
        log::info!("stopped remote peer", "remote-peer-id" = log::Hex(id));
        let this = Rc::clone(self);
        spawn_local(async move {
            let written = async {
                while peer.links.iter().any(|link| link.is_writing()) {
                    tokio::time::sleep(PARTING_LOOKS).await;
                }
            };
            let _ = tokio::time::timeout(PARTING, written).await;
            drop(peer);
            // It may have been added again.
            if !this.peers.borrow().contains_key(&id) {
                Kind::LINKS.iter().for_each(|kind| lock(&this.shared.0.facts).dialled_ended(id, *kind));
                this.tell_active(id);
            }
        });
    }

    /// Starts or updates a peer for every member and remote. Returns the IDs of peers that are no longer listed.
    fn follow_roster(self: &Rc<Self>) -> Vec<u64> {
        let roster = self.roster.borrow().clone();
        let me = self.options.member_id;
        let is_named = |id: u64| roster.members.iter().any(|member| member.id == id);
        let mut remotes = self.remotes.borrow_mut();
        if is_named(me) {
            remotes.retain(|remote| !self.options.remotes.contains(remote));
        }
        remotes.retain(|remote| remote.id != me && !is_named(remote.id) && !roster.removed.contains(&remote.id));
        if roster.removed.contains(&me) {
            lock(&self.shared.0.facts).removed = true;
        }
        let wanted: BTreeMap<u64, Vec<Url>> = roster
            .members
            .iter()
            .chain(remotes.iter())
            .filter(|member| member.id != me)
            .map(|member| (member.id, parsed(&member.peer_urls)))
            .collect();
        drop(remotes);
        let mut peers = self.peers.borrow_mut();
        let departed = peers.keys().filter(|id| !wanted.contains_key(id)).copied().collect();
        for ((from, _), incoming) in &*self.incoming.borrow() {
            if !wanted.contains_key(from) {
                incoming.close.notify_one();
            }
        }
        for (id, urls) in wanted {
            match peers.get_mut(&id) {
                Some(peer) => {
                    peer.named = urls;
                    peer.know_urls();
                }
                None => {
                    peers.insert(id, self.start(id, urls));
                }
            }
        }
        departed
    }

    fn start(self: &Rc<Self>, id: u64, named: Vec<Url>) -> Peer {
        let urls = Rc::new(RefCell::new(named.clone()));
        let counters = PEERS.of(id);
        let queues = Kind::LINKS.map(|_| Arc::new(Queue::new(Arc::clone(&counters))));
        lock(&self.shared.0.outbox).queues.insert(id, queues.clone());
        let links = queues.map(|queue| Rc::new(Link::new(queue)));
        let tasks = Kind::LINKS.map(|kind| {
            let hello = self.hello(id, kind);
            spawn_local(link::run(Rc::clone(&links[kind as usize]), Rc::clone(&urls), hello, Rc::clone(self)))
        });
        let probing =
            spawn_local(probe::run(Rc::clone(&urls), Arc::clone(&counters), self.options.tls.clone(), probe::EVERY));
        log::info!("started remote peer", "remote-peer-id" = log::Hex(id));
        let (told, encoders) = Default::default();
        Peer { counters, probing, named, told, urls, links, encoders, tasks, dropped: false }
    }

    pub(super) fn hello(&self, to: u64, kind: Kind) -> Hello {
        // The flag dates from the first start and may be stale.
        let roster = self.roster.borrow();
        let own = roster.members.iter().find(|member| member.id == self.options.member_id);
        let named = own.map_or(&[][..], |own| &own.peer_urls);
        let peer_urls: Vec<&str> = joined(named, &self.options.advertise_peer).map(String::as_str).collect();
        Hello {
            from: self.options.member_id,
            to,
            cluster_id: self.options.cluster_id,
            peer_urls: peer_urls.join(","),
            kind,
            dial_timeout: self.options.dial_timeout,
            read_timeout: self.options.read_timeout,
            write_timeout: self.options.write_timeout,
            tls: self.options.tls.clone(),
        }
    }

    pub(super) fn urls_of(&self, id: u64) -> Vec<Url> {
        self.peers.borrow().get(&id).map(|peer| peer.urls.borrow().clone()).unwrap_or_default()
    }

    /// Opens a snapshot connection, trying each of the peer's URLs.
    pub(super) async fn dial_for_snapshot(&self, to: u64) -> io::Result<Channel> {
        let hello = self.hello(to, Kind::Snapshot);
        let mut last = io::Error::new(io::ErrorKind::NotFound, "the peer has no known URL");
        for url in self.urls_of(to) {
            match self.dial(&url, &hello).await {
                Ok(dialled) => return Ok(dialled.channel),
                Err(error) => last = io::Error::other(error.to_string()),
            }
        }
        Err(last)
    }

    /// Delivers messages to the node and waits until it can accept more.
    pub(super) async fn deliver(&self, messages: Vec<PeerMessage>, bytes: usize) {
        if !self.node.deliver(messages, bytes) {
            self.node.wait_for_capacity().await;
        }
    }

    /// See [`PeersHandle::implementation`].
    pub(super) fn implementation(&self, peer: u64) -> Option<Implementation> {
        self.shared.implementation(peer)
    }

    /// Records the program that a connection showed `peer` to run, and tells the node of a change.
    pub(super) fn identified(&self, peer: u64, implementation: Implementation) {
        if self.implementation(peer) != Some(implementation) {
            lock(&self.shared.0.facts).identified(peer, implementation);
            self.node.send(Event::PeerImplementation(peer, implementation));
        }
    }

    /// Registers an inbound connection and closes the previous one of its kind.
    pub(super) fn accepted(&self, from: u64, kind: Kind) -> (u64, Rc<Notify>) {
        let number = self.next_incoming.replace(self.next_incoming.get() + 1);
        let close = Rc::new(Notify::new());
        let incoming = Incoming { number, close: Rc::clone(&close) };
        if let Some(before) = self.incoming.borrow_mut().insert((from, kind.name()), incoming) {
            before.close.notify_one();
        }
        if kind == Kind::Snapshot {
            return (number, close);
        }
        lock(&self.shared.0.facts).accepted(from, clock::now_ms());
        self.exits.connected(from);
        self.tell_active(from);
        self.redial(from);
        (number, close)
    }

    /// Makes the links to `peer` that are waiting to redial do so now.
    fn redial(&self, peer: u64) {
        if let Some(peer) = self.peers.borrow().get(&peer) {
            peer.links.iter().for_each(|link| link.hurry());
        }
    }

    pub(super) fn accepted_ended(&self, from: u64, kind: Kind, number: u64, end: &End) {
        let mut incoming = self.incoming.borrow_mut();
        if incoming.get(&(from, kind.name())).is_some_and(|incoming| incoming.number == number) {
            incoming.remove(&(from, kind.name()));
        }
        if kind == Kind::Snapshot {
            return log::info!(
                "snapshot connection closed",
                "remote-peer-id" = log::Hex(from),
                "error" = log::Shown(end)
            );
        }
        lock(&self.shared.0.facts).accepted_ended(from);
        self.tell_active(from);
        if !matches!(end, End::Closed | End::Superseded) {
            PEERS.of(from).received_failures.fetch_add(1, Ordering::Relaxed);
        }
        self.ended("lost TCP streaming connection from remote peer", from, kind, end);
        // A dial that was refused while this connection was still open has proved nothing.
        if !lock(&self.shared.0.facts).is_heard(from) {
            self.redial(from);
        }
    }

    pub(super) fn dialled(&self, peer: u64, kind: Kind) {
        lock(&self.shared.0.facts).dialled(peer, kind, clock::now_ms());
        self.exits.connected(peer);
        self.tell_active(peer);
        log::info!(
            "established TCP streaming connection with remote peer",
            "remote-peer-id" = log::Hex(peer),
            "stream" = kind.name()
        );
    }

    pub(super) fn dialled_ended(&self, peer: u64, kind: Kind, end: &End) {
        lock(&self.shared.0.facts).dialled_ended(peer, kind);
        self.tell_active(peer);
        self.ended("lost TCP streaming connection with remote peer", peer, kind, end);
        if kind == Kind::Append {
            // Messages in flight may have been lost.
            self.node.send(Event::PeerUnreachable(peer));
        }
    }

    fn ended(&self, what: &str, peer: u64, kind: Kind, end: &End) {
        log::warning!(what, "remote-peer-id" = log::Hex(peer), "stream" = kind.name(), "error" = log::Shown(end));
        if end.is_gone() {
            self.suspect(peer);
        }
    }

    /// `dropped` says whether queued messages were discarded.
    pub(super) fn dial_failed(&self, peer: u64, kind: Kind, error: &DialError, dropped: bool) {
        if dropped {
            PEERS.of(peer).sent_failures.fetch_add(1, Ordering::Relaxed);
        }
        if dropped && kind == Kind::Append {
            self.node.send(Event::PeerUnreachable(peer));
        }
        match error {
            DialError::Refused => self.report_exit(peer),
            DialError::Foreign => self.node.send(Event::PeerForeign(peer)),
            DialError::Removed { by_force } => {
                if let Some(history) = by_force {
                    self.node.send(Event::Dropped(*history));
                    lock(&self.shared.0.facts).removed_by_force = true;
                }
                let me = self.options.member_id;
                let roster = self.roster.borrow();
                let others = roster.members.iter().filter(|member| member.id != me && !member.is_learner);
                lock(&self.shared.0.facts).removed_by(peer, &others.map(|member| member.id).collect());
            }
            _ => {}
        }
    }

    /// Returns `(is_removed, is_peer)` for `id`.
    pub(super) fn knows(&self, id: u64) -> (bool, bool) {
        (self.roster.borrow().removed.contains(&id), self.peers.borrow().contains_key(&id))
    }

    /// Adds an unknown caller as a remote, because it may have joined in an entry that is not applied here yet. A sole
    /// member would have added the caller itself, so in that case the caller belongs to an earlier cluster, or this
    /// member's data is an old copy.
    pub(super) fn learn(self: &Rc<Self>, id: u64, peer_urls: Vec<String>) {
        lock(&self.shared.0.facts).called_by(id, peer_urls.iter().take(URLS_MAX).cloned().collect());
        if self.is_alone() {
            return;
        }
        {
            let mut remotes = self.remotes.borrow_mut();
            remotes.retain(|remote| remote.id != id);
            if remotes.len() >= REMOTES_MAX || id == 0 {
                return;
            }
            remotes.push(Member { id, peer_urls, ..Default::default() });
        }
        let departed = self.follow_roster();
        departed.into_iter().for_each(|id| self.part(id));
    }

    pub(super) fn is_alone(&self) -> bool {
        self.node.published().members.iter().map(|member| member.id).eq([self.options.member_id])
    }

    /// Records the URLs that a peer advertised and the IP address that it connected from.
    pub(super) fn heard_urls(&self, id: u64, peer_urls: &[String], ip: Option<IpAddr>) {
        if let Some(peer) = self.peers.borrow_mut().get_mut(&id) {
            // An unconfigured peer advertises the loopback default, which is valid only if it runs on this host.
            let is_near = peer.named.iter().any(is_loopback);
            // The peer may have moved before its flags or DNS were updated.
            let there = ip.into_iter().flat_map(|ip| {
                let plain = peer.named.iter().filter(|url| url.scheme == "http");
                plain.map(move |url| Url { host: ip.to_canonical().to_string(), ..url.clone() })
            });
            let told = parsed(peer_urls).into_iter().chain(there);
            peer.told = told.filter(|url| is_near || !is_loopback(url)).collect();
            peer.know_urls();
        }
    }

    /// Updates the peer's connectivity metrics, and logs a change.
    fn tell_active(&self, peer: u64) {
        let connected = lock(&self.shared.0.facts).connected_since_ms(peer).is_some();
        PEERS.of(peer).set_active(connected);
        let mut active = self.active.borrow_mut();
        if connected && active.insert(peer) {
            log::info!("peer became active", "peer-id" = log::Hex(peer));
        } else if !connected && active.remove(&peer) {
            log::warning!("peer became inactive (message send to peer failed)", "peer-id" = log::Hex(peer));
        }
    }

    pub(super) fn tell(&self, event: Event) {
        self.node.send(event);
    }

    pub(super) fn history(&self) -> History {
        self.node.published().history.history
    }
}

/// Yields `first`, then the items of `more` that are not in `first`.
fn joined<'a, T: PartialEq>(first: &'a [T], more: &'a [T]) -> impl Iterator<Item = &'a T> {
    first.iter().chain(more.iter().filter(|it| !first.contains(it)))
}

fn is_loopback(url: &Url) -> bool {
    url.host == "localhost" || url.host.parse().is_ok_and(|address: IpAddr| address.to_canonical().is_loopback())
}

fn parsed(urls: &[String]) -> Vec<Url> {
    urls.iter().filter_map(|url| Url::parse(url).ok()).take(URLS_MAX).collect()
}

pub(super) fn kind_of(message: &PeerMessage) -> Kind {
    if is_bulk(message) { Kind::Append } else { Kind::Other }
}

/// Splits a large proposal batch into several messages.
fn split(message: PeerMessage) -> impl Iterator<Item = PeerMessage> {
    let (first, rest) = match message {
        PeerMessage { from, to, body: Some(Body::Raft(raft)), history, disk }
            if raft.r#type() == MessageType::MsgProp =>
        {
            let mut messages = split_proposal(raft).into_iter().map(move |raft| PeerMessage {
                from,
                to,
                body: Some(Body::Raft(raft)),
                history,
                disk,
            });
            (messages.next(), Some(messages))
        }
        other => (Some(other), None),
    };
    first.into_iter().chain(rest.into_iter().flatten())
}

fn split_proposal(mut message: raftpb::Message) -> Vec<raftpb::Message> {
    let entries = std::mem::take(&mut message.entries);
    let mut out = Vec::new();
    let mut bytes = 0;
    for entry in entries {
        if out.is_empty() || bytes + entry.data.len() > PROPOSAL_BYTES_MAX {
            out.push(message.clone());
            bytes = 0;
        }
        bytes += entry.data.len();
        out.last_mut().expect("the first entry adds a message").entries.push(entry);
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_large_batch_of_proposals_is_split_into_ordered_messages() {
        let entry = |n: u8| raftpb::Entry { data: vec![n; PROPOSAL_BYTES_MAX / 3].into(), ..Default::default() };
        let mut raft = raftpb::Message { from: 1, to: 2, entries: (0..8).map(entry).collect(), ..Default::default() };
        raft.set_type(MessageType::MsgProp);
        let parts: Vec<_> = split(raft.clone().into()).collect();
        assert_eq!(parts.len(), 3);
        let entries = parts.into_iter().flat_map(|part| match part.body {
            Some(Body::Raft(raft)) => raft.entries,
            _ => panic!("a raft message"),
        });
        assert_eq!(entries.collect::<Vec<_>>(), raft.entries);
    }
}
