//! Who the peers are and what goes where. All of it lives on the peers' thread.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::IpAddr;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use cetera_config::Url;
use cetera_log as log;
use cetera_net::clock;
use cetera_node::event::Event;
use cetera_node::history::History;
use cetera_proto::ceterapb::{PeerMessage, peer_message::Body};
use cetera_proto::raftpb::{self, MessageType};
use cetera_state::member::Member;
use cetera_tls::{Acceptor, Tls};
use prost::Message as _;
use tokio::sync::{Notify, Semaphore};
use tokio::task::{JoinHandle, spawn_local};

use super::dial::{self, DialError, Hello};
use super::frame::Encoder;
use super::http::{PeerHttp, REQUESTS_MAX};
use super::link::{self, End, Kind, Link};
use super::queue::Queue;
use super::snapshot::{self, Receiver};
use super::stream::PeerStream;
use super::{LAST_WORDS, PeerNode, PeerOptions, PeersHandle, Roster, lock, probe};
use crate::inquiry::already_bootstrapped;
use crate::metrics::PEERS;
use crate::metrics::PeerCounters;

/// Bytes of proposals in one message: a large batch is sent as several, so that no frame grows with the load.
const PROPOSAL_BYTES_MAX: usize = 1 << 20;
/// How long what was sent to a member that was removed may take to be written.
const PARTING: Duration = Duration::from_secs(1);
/// Pause between two looks at that.
const PARTING_LOOKS: Duration = Duration::from_millis(5);
/// Members known only because they called, at most.
const REMOTES_MAX: usize = 64;

/// Every so many rounds one may take as long as [`LONG_ROUND`].
const LONG_ROUND_EVERY: u32 = 4;
/// See [`LONG_ROUND_EVERY`].
const LONG_ROUND: Duration = Duration::from_secs(10);
/// Between looks whether this member is told to stop meanwhile.
const STOP_LOOKS: Duration = Duration::from_millis(100);
/// URLs of one member that are tried, at most.
const URLS_MAX: usize = 64;

/// Entries that a cluster may have which gives way to another one of its name.
const YOUNG_ENTRIES_MAX: u64 = 1_000;

/// Between two rounds of the inquiry.
const INQUIRY_PAUSE: Duration = Duration::from_millis(50);
/// How long that is the pause.
const EARLY: Duration = Duration::from_secs(2);
/// The pause after that.
const LATER_INQUIRY_PAUSE: Duration = Duration::from_millis(500);

/// Everything the connections share.
pub(super) struct Net {
    options: PeerOptions,
    shared: PeersHandle,
    node: Arc<dyn PeerNode>,
    http: Arc<dyn PeerHttp>,
    http_places: Arc<Semaphore>,
    /// For those who call over TLS.
    acceptor: Option<Acceptor>,
    roster: RefCell<Roster>,
    /// Members the log does not name (yet).
    remotes: RefCell<Vec<Member>>,
    peers: RefCell<BTreeMap<u64, Peer>>,
    incoming: RefCell<BTreeMap<(u64, &'static str), Incoming>>,
    next_incoming: Cell<u64>,
    /// It takes part: nothing stands against it any more.
    admitted: Cell<bool>,
}

/// A peer and the connections to it.
struct Peer {
    counters: Arc<PeerCounters>,
    probing: JoinHandle<()>,
    /// As the log names them, and as the peer did when it called last.
    named: Vec<Url>,
    told: Vec<Url>,
    /// Both, in this order: it may have moved after what this member has applied.
    urls: Rc<RefCell<Vec<Url>>>,
    links: [Rc<Link>; Kind::LINKS.len()],
    encoders: [Encoder; Kind::LINKS.len()],
    tasks: [JoinHandle<()>; Kind::LINKS.len()],
    /// Entries did not get into an empty queue.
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

/// A connection from a peer.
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
            acceptor,
            roster: RefCell::new(roster),
            peers: RefCell::default(),
            incoming: RefCell::default(),
            next_incoming: Cell::new(0),
            admitted: Cell::new(false),
        }
    }

    /// Asks the others until this member may take part. False: it may not, or is told to stop.
    async fn is_admitted(&self) -> bool {
        let (begun, mut round, mut told) = (Instant::now(), 0, BTreeSet::new());
        while let Some(inquiry) = self.options.inquiry.clone() {
            round += 1;
            // The others may be slow: names that are looked up, distant members.
            let is_long = round % LONG_ROUND_EVERY == 0;
            let timeout = self.options.dial_timeout.max(if is_long { LONG_ROUND } else { Duration::ZERO });
            let mut asking = tokio::task::spawn_blocking(move || inquiry.ask(timeout));
            let answer = loop {
                match tokio::time::timeout(STOP_LOOKS, &mut asking).await {
                    Ok(answer) => break answer,
                    Err(_) if lock(&self.shared.0.outbox).stop => return false,
                    Err(_) => {}
                }
            };
            match answer {
                Ok(Ok(heard)) if heard.enough => break,
                Ok(Err(why)) => {
                    lock(&self.shared.0.facts).refused = Some(why);
                    return false;
                }
                // Founders are started one after another: at first nobody is missed.
                _ if begun.elapsed() < EARLY => tokio::time::sleep(INQUIRY_PAUSE).await,
                heard => {
                    for (address, error) in heard.into_iter().flatten().flat_map(|heard| heard.silent) {
                        if told.insert((address.clone(), error.clone())) {
                            log::warning!(
                                "a founder does not answer; this member waits for more of them",
                                "address" = address,
                                "error" = error
                            );
                        }
                    }
                    tokio::time::sleep(LATER_INQUIRY_PAUSE).await;
                }
            }
            if lock(&self.shared.0.outbox).stop {
                return false;
            }
        }
        // What the node said to nobody meanwhile is of no use to anybody.
        lock(&self.shared.0.outbox).messages.clear();
        self.admitted.set(true);
        true
    }

    /// Whether connections of peers are taken.
    pub(super) fn takes_peers(&self) -> bool {
        self.admitted.get()
    }

    /// Carries what the node posts to the links until it is told to stop.
    pub(super) async fn run(self: Rc<Self>) {
        if !self.is_admitted().await {
            return;
        }
        // Nobody departs from an empty list.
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
            // From here on the node may write past this thread again.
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

    /// Waits until no link that is connected has anything left to write.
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
                let room = !link.has_overflowed() && queued < kind.queue_bytes_max();
                if !(room && encoder.push(message)) {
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

    /// Lets go of a peer that is none any more, once it has what was sent to it: how else is it to know.
    fn part(self: &Rc<Self>, id: u64) {
        let Some(peer) = self.peers.borrow_mut().remove(&id) else { return };
        lock(&self.shared.0.outbox).queues.remove(&id);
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
            // It may be a peer again by now.
            if !this.peers.borrow().contains_key(&id) {
                Kind::LINKS.iter().for_each(|kind| lock(&this.shared.0.facts).dialled_ended(id, *kind));
                this.tell_active(id);
            }
        });
    }

    /// Makes the peers those that the roster and the remotes name, besides those that are none any more; returns them.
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

    fn hello(&self, to: u64, kind: Kind) -> Hello {
        // The flag is of the first start, and may be wrong by now.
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
            write_timeout: self.options.write_timeout,
            tls: self.options.tls.clone(),
        }
    }

    /// A connection for a snapshot, by whichever of the peer's URLs answers.
    pub(super) async fn dial_for_snapshot(&self, to: u64) -> io::Result<PeerStream> {
        let urls = self.peers.borrow().get(&to).map(|peer| peer.urls.borrow().clone()).unwrap_or_default();
        let hello = self.hello(to, Kind::Snapshot);
        let mut last = io::Error::new(io::ErrorKind::NotFound, "no URL is known");
        for url in urls {
            match dial::in_time(&url, &hello, self.history()).await {
                Ok(stream) => return Ok(stream),
                Err(error) => last = io::Error::other(error.to_string()),
            }
        }
        Err(last)
    }

    /// Gives messages to the node; returns when it may be given more.
    pub(super) async fn hear(&self, messages: Vec<PeerMessage>, bytes: usize) {
        if !self.node.hear(messages, bytes) {
            self.node.room().await;
        }
    }

    /// A connection from `from` begins; one that it had before ends.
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
        self.tell_active(from);
        if let Some(peer) = self.peers.borrow().get(&from) {
            peer.links.iter().for_each(|link| link.hurry());
        }
        (number, close)
    }

    pub(super) fn accepted_ended(&self, from: u64, kind: Kind, number: u64, end: &End) {
        let mut incoming = self.incoming.borrow_mut();
        if incoming.get(&(from, kind.name())).is_some_and(|incoming| incoming.number == number) {
            incoming.remove(&(from, kind.name()));
        }
        if kind == Kind::Snapshot {
            return log::info!(
                "a connection for a snapshot ended",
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
    }

    pub(super) fn dialled(&self, peer: u64, kind: Kind) {
        lock(&self.shared.0.facts).dialled(peer, kind, clock::now_ms());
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
            // What was on its way may or may not have got there.
            self.node.send(Event::PeerUnreachable(peer));
        }
    }

    fn ended(&self, what: &str, peer: u64, kind: Kind, end: &End) {
        log::warning!(what, "remote-peer-id" = log::Hex(peer), "stream" = kind.name(), "error" = log::Shown(end));
        if end.is_gone() {
            self.node.send(Event::PeerGone(peer));
        }
    }

    /// `dropped`: something waited for the connection and is lost.
    pub(super) fn dial_failed(&self, peer: u64, kind: Kind, error: &DialError, dropped: bool) {
        if dropped {
            PEERS.of(peer).sent_failures.fetch_add(1, Ordering::Relaxed);
        }
        if dropped && kind == Kind::Append {
            self.node.send(Event::PeerUnreachable(peer));
        }
        match error {
            // Somebody who is heard from is there, whatever the port says.
            DialError::Refused if !lock(&self.shared.0.facts).is_heard(peer) => self.node.send(Event::PeerGone(peer)),
            DialError::Foreign => self.node.send(Event::PeerForeign(peer)),
            DialError::Removed { by_force } => {
                lock(&self.shared.0.facts).removed_by_force |= by_force;
                let me = self.options.member_id;
                let roster = self.roster.borrow();
                let others = roster.members.iter().filter(|member| member.id != me && !member.is_learner);
                lock(&self.shared.0.facts).removed_by(peer, &others.map(|member| member.id).collect());
            }
            _ => {}
        }
    }

    /// Whether `id` was removed, and whether it is a peer.
    pub(super) fn knows(&self, id: u64) -> (bool, bool) {
        (self.roster.borrow().removed.contains(&id), self.peers.borrow().contains_key(&id))
    }

    /// A caller the log does not name: it may have joined after what this member has applied. Not if this one is alone: it
    /// would have let it in itself, and who calls is of a cluster that was here before.
    pub(super) fn learn(self: &Rc<Self>, id: u64, peer_urls: Vec<String>) {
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

    /// A member of this cluster calls that this one does not know. If this one is alone, has never removed anybody and holds
    /// next to nothing, it has founded a second cluster of the same name in an empty directory: what it takes is lost.
    pub(super) fn called_by_stranger(&self) {
        let published = self.node.published();
        let is_young = published.applied_index < YOUNG_ENTRIES_MAX && !published.history.history.is_restored();
        if self.is_alone() && published.removed_members.is_empty() && is_young {
            lock(&self.shared.0.facts).refused = Some(already_bootstrapped(self.options.member_id));
        }
    }

    fn is_alone(&self) -> bool {
        self.node.published().members.iter().map(|member| member.id).eq([self.options.member_id])
    }

    /// A peer called, from `ip`, and said where it can be reached.
    pub(super) fn heard_urls(&self, id: u64, peer_urls: &[String], ip: Option<IpAddr>) {
        if let Some(peer) = self.peers.borrow_mut().get_mut(&id) {
            // Of a member that was not told what to say it is the default, and here somebody else.
            let is_near = peer.named.iter().any(is_loopback);
            // Its host may have moved, and neither a flag nor a nameserver know yet.
            let there = ip.into_iter().flat_map(|ip| {
                let plain = peer.named.iter().filter(|url| url.scheme == "http");
                plain.map(move |url| Url { host: ip.to_canonical().to_string(), ..url.clone() })
            });
            let told = parsed(peer_urls).into_iter().chain(there);
            peer.told = told.filter(|url| is_near || !is_loopback(url)).collect();
            peer.know_urls();
        }
    }

    /// Whether a peer is connected is a metric, too.
    fn tell_active(&self, peer: u64) {
        let connected = lock(&self.shared.0.facts).connected_since_ms(peer).is_some();
        PEERS.of(peer).set_active(connected);
    }

    pub(super) fn acceptor(&self) -> Option<&Acceptor> {
        self.acceptor.as_ref()
    }

    pub(super) fn member_id(&self) -> u64 {
        self.options.member_id
    }

    pub(super) fn snapshots(&self) -> Receiver {
        Arc::clone(&self.options.snapshots)
    }

    pub(super) fn node(&self) -> Arc<dyn PeerNode> {
        Arc::clone(&self.node)
    }

    pub(super) fn tell(&self, event: Event) {
        self.node.send(event);
    }

    pub(super) fn history(&self) -> History {
        self.node.published().history.history
    }

    pub(super) fn cluster_id(&self) -> u64 {
        self.options.cluster_id
    }

    pub(super) fn http(&self) -> Arc<dyn PeerHttp> {
        Arc::clone(&self.http)
    }

    pub(super) fn http_places(&self) -> Arc<Semaphore> {
        Arc::clone(&self.http_places)
    }

    pub(super) fn read_timeout(&self) -> Duration {
        self.options.read_timeout
    }

    pub(super) fn write_timeout(&self) -> Duration {
        self.options.write_timeout
    }
}

/// What `first` has, and then what only `more` has.
fn joined<'a, T: PartialEq>(first: &'a [T], more: &'a [T]) -> impl Iterator<Item = &'a T> {
    first.iter().chain(more.iter().filter(|it| !first.contains(it)))
}

fn is_loopback(url: &Url) -> bool {
    url.host == "localhost" || url.host.parse().is_ok_and(|address: IpAddr| address.is_loopback())
}

/// At most [`URLS_MAX`], without those that are none.
fn parsed(urls: &[String]) -> Vec<Url> {
    urls.iter().filter_map(|url| Url::parse(url).ok()).take(URLS_MAX).collect()
}

/// Longest answer to questions about leases that goes where heartbeats go.
const ANSWER_BYTES_MAX: usize = 64 << 10;

pub(super) fn kind_of(message: &PeerMessage) -> Kind {
    match &message.body {
        Some(Body::Raft(raft)) => match raft.r#type() {
            MessageType::MsgApp | MessageType::MsgProp | MessageType::MsgSnap => Kind::Append,
            _ => Kind::Other,
        },
        // With all the keys of a lease it may be long, and heartbeats do not wait behind it.
        Some(Body::LeaseAnswer(answer)) if answer.encoded_len() > ANSWER_BYTES_MAX => Kind::Append,
        _ => Kind::Other,
    }
}

/// A large batch of proposals as several messages; everything else as it is.
fn split(message: PeerMessage) -> impl Iterator<Item = PeerMessage> {
    let (first, rest) = match message {
        PeerMessage { from, to, body: Some(Body::Raft(raft)), history } if raft.r#type() == MessageType::MsgProp => {
            let mut messages = split_proposal(raft).into_iter().map(move |raft| PeerMessage {
                from,
                to,
                body: Some(Body::Raft(raft)),
                history,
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
        out.last_mut().expect("there is one by now").entries.push(entry);
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_large_batch_of_proposals_is_several_messages_in_order() {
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
