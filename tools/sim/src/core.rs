//! The simulator's shared state: the clock, event queue, network, client connections and checks.
//!
//! Events are ordered only by time and, at equal times, by the order in which they were scheduled.

use std::cmp::Ordering;
use std::collections::{BTreeMap, BinaryHeap};

use cetera_node::links::is_bulk;
use cetera_node::{Event, Node, Published};
use cetera_proto::ceterapb::{PeerMessage, peer_message::Body};
use cetera_proto::raftpb;
use prost::Message as _;

use crate::auto::AutoEvent;
use crate::backup::Backup;
use crate::checks::Checks;
use crate::client::{ClientEvent, Conn};
use crate::compression::Starts;
use crate::connection::Connections;
use crate::limits::Ledger;
use crate::network::{Network, Passage};
use crate::packet::{Packet, ServerPacket};
use crate::plan::Options;
use crate::rng::SimRng;
use crate::task::TaskOutcome;
use crate::trace::{Kind, Trace};
use crate::transfer::{Endpoints, Frame, TransferId};

/// The longest delay, beyond the network latency, before a peer notices a connection reset.
const RESET_US_MAX: u64 = 3_000;
/// How often the transport reports a message that is still arriving.
const PROGRESS_US: usize = 500_000;

/// Identifies the thread of a member that runs next.
#[derive(Copy, Clone, Debug, Eq, PartialEq)]
pub(crate) enum Thread {
    /// The node thread wakes.
    Node,
    /// The thread that stepped the node releases it.
    ReleaseNode,
    /// The thread that publishes the member's attributes checks its progress.
    Publish,
    /// A log sync completes.
    Log,
    /// The log retries a write after the disk was full.
    LogRetry,
    /// The log may be due for its seal.
    LogSeal,
    /// The running job completes.
    Job,
    /// The running read completes.
    Read,
    /// A long apply completes.
    Apply,
    /// Background work for a client request completes.
    Work,
    Frontend(u16),
    FrontendTick(u16),
    /// The archiver samples the published state.
    Sample,
    /// A worker of the archiver continues.
    Archiver(u8),
}

/// An event in the simulator's queue.
#[derive(Debug)]
pub(crate) enum SimEvent {
    Start {
        host: usize,
    },
    /// A thread runs, unless that incarnation of its process has ended.
    Thread {
        host: usize,
        incarnation: u32,
        thread: Thread,
    },
    /// A peer message arrives.
    Peer {
        from: usize,
        to: usize,
        message: Box<PeerMessage>,
    },
    /// A frame of a snapshot transfer arrives.
    Frame {
        transfer: TransferId,
        at: usize,
        frame: Frame,
    },
    /// A member learns that another has exited.
    PeerGone {
        at: usize,
        gone: u64,
    },
    /// A member's transport reports on one of its connections.
    Transport {
        at: usize,
        event: Box<Event>,
    },
    /// A client's packet arrives at its member.
    Up {
        conn: Conn,
        call: u64,
        packet: Packet,
    },
    /// A member learns that a client closed its connection.
    Hangup {
        conn: Conn,
    },
    /// A member's packet arrives at its client.
    Down {
        conn: Conn,
        call: u64,
        packet: ServerPacket,
    },
    /// A client learns that its connection broke.
    Broken {
        conn: Conn,
    },
    /// A call times out at the client.
    Timeout {
        conn: Conn,
        call: u64,
    },
    Client {
        client: usize,
        event: ClientEvent,
    },
    /// An event of an `auto` process, with its machine and round.
    Auto((usize, u64), Box<AutoEvent>),
    /// The operator polls the cluster.
    Operate,
    FaultBegins {
        fault: usize,
    },
    FaultEnds {
        fault: usize,
    },
    /// The faults of the backup's store change.
    StoreChanges,
    /// A machine's wall clock is corrected.
    ClockCorrected {
        host: usize,
    },
    /// Returns control to the code that drives the run.
    Poll,
}

struct Queued {
    at_us: u64,
    sequence: u64,
    event: SimEvent,
}

impl PartialEq for Queued {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other) == Ordering::Equal
    }
}

impl Eq for Queued {}

impl PartialOrd for Queued {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for Queued {
    /// Reversed, so that the max-heap yields the earliest event.
    fn cmp(&self, other: &Self) -> Ordering {
        (other.at_us, other.sequence).cmp(&(self.at_us, self.sequence))
    }
}

/// The first sequence number of scheduled events. Lower numbers are for overdue events.
const FIRST_SEQUENCE: u64 = 1 << 32;

pub(crate) struct Core {
    pub(crate) now_us: u64,
    queue: BinaryHeap<Queued>,
    sequence: u64,
    overdue: u64,
    pub(crate) options: Options,
    pub(crate) rng: SimRng,
    /// Set if the run has mixed features.
    pub(crate) mixing: Option<SimRng>,
    pub(crate) trace: Trace,
    pub(crate) network: Network,
    pub(crate) connections: Connections,
    pub(crate) checks: Checks,
    /// The member ID of each machine, or 0.
    pub(crate) ids: Vec<u64>,
    /// The network of each machine. Machines on different networks cannot communicate, and may have the same IDs.
    pub(crate) sites: Vec<u8>,
    /// Whether faults may still occur, including implicit ones such as a power loss during a start.
    pub(crate) faults_on: bool,
    /// Whether state reports between members are dropped, so that members cannot notice a divergence.
    pub(crate) drops_reports: bool,
    /// Whether messages lose their sender's space budget, as if it ran etcd.
    pub(crate) drops_budgets: bool,
    pub(crate) starts: u64,
    /// The number of snapshots that members installed.
    pub(crate) snapshots: u64,
    /// The bytes of snapshots that members received.
    pub(crate) snapshot_bytes: u64,
    /// The number of leadership transfers that leaders started by themselves.
    pub(crate) handovers: u64,
    pub(crate) unique: u64,
    /// The open snapshot transfers.
    pub(crate) transfers: BTreeMap<TransferId, Endpoints>,
    /// Replies to the operator's tasks, with their ticket slots.
    pub(crate) task_replies: Vec<(u64, TaskOutcome)>,
    /// The total clock jump of each machine.
    pub(crate) jumped_us: Vec<u64>,
    /// Set if the members archive.
    pub(crate) backup: Option<Backup>,
    /// Set if the run has limits.
    pub(crate) limits: Option<Ledger>,
    /// Set if members may compress.
    pub(crate) compression: Option<Starts>,
}

impl Core {
    pub(crate) fn new(options: Options, ids: Vec<u64>, rng: SimRng, trace: Trace) -> Self {
        let machines = ids.len();
        Self {
            now_us: 0,
            queue: BinaryHeap::new(),
            sequence: FIRST_SEQUENCE,
            overdue: 0,
            network: Network::new(machines, options.delay_us, options.client_delay_us),
            connections: Connections::default(),
            checks: Checks::new(&ids),
            options,
            rng,
            mixing: None,
            trace,
            ids,
            sites: vec![0; machines],
            faults_on: true,
            drops_reports: false,
            drops_budgets: false,
            starts: 0,
            snapshots: 0,
            snapshot_bytes: 0,
            handovers: 0,
            unique: 0,
            transfers: BTreeMap::new(),
            task_replies: Vec::new(),
            jumped_us: vec![0; machines],
            backup: None,
            limits: None,
            compression: None,
        }
    }

    /// Schedules an event, no earlier than now.
    pub(crate) fn at(&mut self, at_us: u64, event: SimEvent) {
        self.sequence += 1;
        self.queue.push(Queued { at_us: at_us.max(self.now_us), sequence: self.sequence, event });
    }

    /// Schedules an event for now, ahead of all regular events.
    pub(crate) fn overdue(&mut self, event: SimEvent) {
        self.overdue += 1;
        self.queue.push(Queued { at_us: self.now_us, sequence: self.overdue, event });
    }

    pub(crate) fn after(&mut self, after_us: u64, event: SimEvent) {
        self.at(self.now_us + after_us, event);
    }

    /// Advances the clock to the next event and returns it.
    pub(crate) fn next(&mut self) -> Option<SimEvent> {
        let next = self.queue.pop()?;
        self.now_us = next.at_us;
        Some(next.event)
    }

    /// Returns the machine at which `from` reaches a member.
    pub(crate) fn machine_of(&self, id: u64, from: usize) -> Option<usize> {
        (0..self.ids.len()).find(|at| self.ids[*at] == id && self.sites[*at] == self.sites[from])
    }

    /// Adds a member's state to the record that restores are compared with.
    pub(crate) fn record(&mut self, host: usize, node: &Node, published: &Published) {
        if let Some(Backup { truth, clocks, .. }) = &mut self.backup {
            truth.record((host, self.checks.history_of(host)), node, published, clocks.true_ms(self.now_us));
        }
    }

    pub(crate) fn send_peer(&mut self, from: usize, mut message: PeerMessage) {
        let Some(to) = self.machine_of(message.to, from) else { return };
        if message.from != self.ids[from] {
            // The real receiver would close the connection and drop all other messages on it.
            self.checks.violated(format!(
                "member {from} sends a message with the sender ID {:x}: {}",
                message.from,
                show(&message)
            ));
        }
        if self.drops_reports && matches!(message.body, Some(Body::StateReport(_))) {
            return;
        }
        if let Some(disk) = message.disk.as_mut().filter(|_| self.drops_budgets) {
            disk.room = None;
        }
        // Like TCP, never duplicate a proposal, because it would be applied twice.
        let once = raft(&message).is_some_and(|message| message.r#type() == raftpb::MessageType::MsgProp);
        let mut arrivals = self.arrivals((from, to), &message, once);
        if arrivals.is_empty() {
            self.trace.note(self.now_us, Kind::Lost, from as u64, to as u64, raft(&message).map_or(0, |m| m.index));
            self.trace
                .say(self.now_us, &format!("m{from}"), || format!("dropped message to m{to}: {}", show(&message)));
        }
        let last = arrivals.pop();
        for at_us in arrivals {
            self.at(at_us, SimEvent::Peer { from, to, message: Box::new(message.clone()) });
        }
        if let Some(at_us) = last {
            self.at(at_us, SimEvent::Peer { from, to, message: Box::new(message) });
        }
    }

    /// Returns when a message arrives, and schedules the transport's reports about it.
    fn arrivals(&mut self, (from, to): (usize, usize), message: &PeerMessage, once: bool) -> Vec<u64> {
        let mut arrivals = self.network.send(self.now_us, from, to, once, &mut self.rng);
        let Some(&first_us) = arrivals.first() else { return arrivals };
        match self.network.transmit(self.now_us, (from, to), message.encoded_len(), is_bulk(message)) {
            Passage::Immediate => {}
            Passage::Queued { from_us, until_us } => {
                let delay_us = first_us - self.now_us;
                for at_us in (from_us..until_us).step_by(PROGRESS_US).skip(1) {
                    self.at(
                        at_us + delay_us,
                        SimEvent::Transport { at: to, event: Event::PeerSending(message.from).into() },
                    );
                }
                arrivals = vec![self.network.dequeue((from, to), until_us + delay_us)];
            }
            Passage::Blocks { until_us } => {
                self.at(until_us, SimEvent::Transport { at: from, event: Event::PeerUnreachable(message.to).into() });
                arrivals.clear();
            }
            Passage::Lost => arrivals.clear(),
        }
        arrivals
    }

    /// Resets the connections between two running members, which reconnect at once.
    pub(crate) fn reset_link(&mut self, one: usize, other: usize) {
        for (from, to) in [(one, other), (other, one)] {
            self.network.reset(self.now_us, from, to);
            self.after(0, SimEvent::Transport { at: from, event: Event::PeerUnreachable(self.ids[to]).into() });
        }
    }

    pub(crate) fn auto_after(&mut self, after_us: u64, owner: (usize, u64), event: AutoEvent) {
        self.after(after_us, SimEvent::Auto(owner, event.into()));
    }

    /// Sends one hop of a request of `owner`.
    pub(crate) fn send_auto(&mut self, from: usize, to: usize, owner: (usize, u64), event: AutoEvent) {
        if let Some(at_us) = self.network.send(self.now_us, from, to, true, &mut self.rng).pop() {
            self.at(at_us, SimEvent::Auto(owner, event.into()));
        }
    }

    /// Resets the peers' connections to a process that has exited, unless their link is blocked.
    pub(crate) fn reset_peers(&mut self, gone: usize) {
        for at in (0..self.ids.len()).filter(|at| *at != gone) {
            self.reset_peer(at, gone);
        }
    }

    pub(crate) fn reset_peer(&mut self, at: usize, gone: usize) {
        let are_peers = self.ids[at] != 0 && self.ids[gone] != 0 && self.sites[at] == self.sites[gone];
        if are_peers && self.network.link(gone, at).blocked == 0 {
            let (_, high) = self.options.delay_us;
            // The reset takes one trip, and the refused dial two more.
            let after_us = self.rng.skewed(20, high + RESET_US_MAX) + 3 * self.network.link(gone, at).delay_us;
            self.after(after_us, SimEvent::PeerGone { at, gone: self.ids[gone] });
        }
    }

    /// Sends a packet from a member to a client.
    pub(crate) fn send_down(&mut self, conn: Conn, call: u64, packet: ServerPacket) {
        let connection = self.connections.get_mut(conn);
        let at_us = self.network.stream(self.now_us, connection.member, connection.client, &mut self.rng);
        connection.down_us = connection.down_us.max(at_us);
        let at_us = connection.down_us;
        self.at(at_us, SimEvent::Down { conn, call, packet });
    }

    /// Sends a packet from a client to its member, after a login if necessary.
    pub(crate) fn send_up(&mut self, conn: Conn, call: u64, packet: Packet) {
        if self.options.token_ttl_ms.is_none() {
            return self.transmit(conn, call, packet);
        }
        if let Some((call, packet)) = self.connections.as_user(conn, call, packet) {
            self.transmit(conn, call, packet);
        }
    }

    fn transmit(&mut self, conn: Conn, call: u64, packet: Packet) {
        let connection = self.connections.get_mut(conn);
        let at_us = self.network.stream(self.now_us, connection.member, connection.client, &mut self.rng);
        connection.up_us = connection.up_us.max(at_us);
        let at_us = connection.up_us;
        self.at(at_us, SimEvent::Up { conn, call, packet });
    }

    /// Closes the member's side of a connection. The client notices after it has received all earlier packets.
    pub(crate) fn break_connection(&mut self, conn: Conn, after_us: u64) {
        let at_us = (self.now_us + after_us).max(self.connections.get_mut(conn).down_us);
        self.at(at_us, SimEvent::Broken { conn });
    }
}

pub(crate) fn raft(message: &PeerMessage) -> Option<&raftpb::Message> {
    match &message.body {
        Some(Body::Raft(message)) => Some(message),
        _ => None,
    }
}

/// Formats a peer message for the trace.
pub(crate) fn show(message: &PeerMessage) -> String {
    let Some(message) = raft(message) else {
        return message.body.as_ref().map_or("greeting".to_owned(), |body| format!("{body:?}"));
    };
    let name = message.r#type().as_str_name();
    let mut text = format!("{} term {} index {}", name, message.term, message.index);
    if !message.entries.is_empty() {
        let (first, last) = (&message.entries[0], &message.entries[message.entries.len() - 1]);
        text.push_str(&format!(" entries {}..={}", first.index, last.index));
    }
    if message.commit > 0 {
        text.push_str(&format!(" commit {}", message.commit));
    }
    if message.reject {
        text.push_str(" REJECTED");
    }
    text
}
