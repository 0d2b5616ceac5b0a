//! Dispatches the simulator's events to the members and clients, on one thread.

mod auto;
mod handshake;
pub(crate) mod nemesis;
pub(crate) mod operator;

use std::collections::BTreeMap;

use cetera_check::history::Request;
use cetera_proto::etcdserverpb as pb;
use cetera_proto::services::MethodId;
use prost::Message as _;

use self::nemesis::Nemesis;
use self::operator::Operator;
use crate::backup::Backup;
use crate::client::{CallId, Client, ClientEvent, Conn, Io, WatchKey};
use crate::clock::Clock;
use crate::connection::{Attempt, WatchSend};
use crate::core::{Core, SimEvent};
use crate::host::{Host, Role, initial_members};
use crate::limits::Ledger;
use crate::packet::{Packet, ServerPacket};
use crate::plan::{Options, Plan};
use crate::rng::{SimRng, Stream};
use crate::trace::{Kind, Trace, digest};

/// The initial members start within this time.
const FIRST_STARTS_US: u64 = 300_000;

/// A client and its random stream.
struct ClientSlot {
    /// `None` while the client handles an event.
    client: Option<Box<dyn Client>>,
    rng: SimRng,
}

pub(crate) struct World {
    pub(crate) core: Core,
    pub(crate) hosts: Vec<Host>,
    slots: Vec<ClientSlot>,
    pub(crate) nemesis: Nemesis,
    pub(crate) operator: Operator,
    /// The peer URLs at which another machine than the usual one responds to `auto` members.
    pub(crate) redirects: BTreeMap<String, usize>,
    /// No `auto` member may serve an older revision.
    pub(crate) revision_min: i64,
    seed: u64,
}

impl World {
    pub(crate) fn new(plan: &Plan) -> Self {
        Self::with(plan, Options::draw(plan))
    }

    /// Uses `options` instead of drawing them from the seed.
    pub(crate) fn with(plan: &Plan, options: Options) -> Self {
        let mut ids: Vec<u64> = initial_members(plan.members, &options).iter().map(|member| member.id).collect();
        ids.resize(options.machines, 0);
        let rng = SimRng::new(plan.seed, Stream::World);
        let nemesis = Nemesis::new(plan, &options);
        let operator = Operator::new(plan, &options);
        let mut core = Core::new(options, ids, rng, Trace::new(plan.trace));
        core.connections.history.first_revision = 1;
        core.mixing = plan.is_mixed.then(|| SimRng::new(plan.seed, Stream::Mixing));
        core.options.mixed_priorities |= plan.priorities;
        core.trace.say(0, "PLAN", || format!("{plan:?}"));
        core.limits = plan.limits.then(|| Ledger::new(!plan.is_scripted()));
        core.compression = plan.compression.then(Default::default);
        if plan.backup {
            core.backup = Some(Backup::new(plan, core.ids.len(), core.checks.allowances.clone()));
            core.after(0, SimEvent::StoreChanges);
        }
        let mut hosts = Vec::new();
        for index in 0..core.ids.len() {
            let offset_us = core.rng.within(0, 1 << 40);
            let role = if index < plan.members { Role::Initial } else { Role::Unused };
            let mut host = Host::new(index, Clock::new(offset_us), role);
            if core.options.migrates && role == Role::Initial {
                host.convert_from_etcd(&mut core);
            }
            hosts.push(host);
            let after_us = core.rng.within(0, FIRST_STARTS_US);
            core.after(after_us, SimEvent::Start { host: index });
        }
        let (slots, redirects) = Default::default();
        Self { core, hosts, slots, nemesis, operator, redirects, revision_min: 0, seed: plan.seed }
    }

    /// Counts an event and writes it to the readable trace.
    pub(crate) fn note(&mut self, actor: &str, name: &'static str, detail: impl std::fmt::Debug) {
        *self.operator.counts.entry(name).or_default() += 1;
        self.core.trace.say(self.core.now_us, actor, || format!("{name} {detail:?}"));
    }

    /// Adds a client and returns its number.
    pub(crate) fn join(&mut self, client: Box<dyn Client>) -> usize {
        let number = self.slots.len();
        let rng = SimRng::numbered(self.seed, Stream::Clients, number as u64);
        self.core.connections.join(client.user());
        self.slots.push(ClientSlot { client: Some(client), rng });
        self.core.after(0, SimEvent::Client { client: number, event: ClientEvent::Start });
        number
    }

    /// Lets a client act outside its event handler.
    pub(crate) fn act<T>(&mut self, client: usize, act: impl FnOnce(&mut dyn Io) -> T) -> T {
        act(&mut ClientIo { core: &mut self.core, client, rng: &mut self.slots[client].rng, name: String::new() })
    }

    pub(crate) fn clients(&self) -> usize {
        self.slots.len()
    }

    /// Tells all clients to finish.
    pub(crate) fn wind_down(&mut self) {
        for client in 0..self.slots.len() {
            self.core.after(0, SimEvent::Client { client, event: ClientEvent::WindDown });
        }
    }

    /// Returns the name of the first client that is not idle.
    pub(crate) fn busy_client(&self) -> Option<&str> {
        let clients = self.slots.iter().filter_map(|slot| slot.client.as_deref());
        clients.into_iter().find(|client| !client.is_idle()).map(Client::name)
    }

    pub(crate) fn is_client_idle(&self, client: usize) -> bool {
        self.slots[client].client.as_ref().is_some_and(|client| client.is_idle())
    }

    /// Handles the next event. Returns true if it was a [`SimEvent::Poll`].
    pub(crate) fn step(&mut self) -> bool {
        let Some(event) = self.core.next() else { return true };
        match event {
            SimEvent::Poll => return true,
            SimEvent::Start { host } => self.hosts[host].start(&mut self.core),
            SimEvent::Thread { host, incarnation, thread } => {
                self.hosts[host].thread(incarnation, thread, &mut self.core)
            }
            SimEvent::Peer { from, to, message } => {
                let content = digest(&message.encode_to_vec());
                self.core.trace.note(self.core.now_us, Kind::Peer, from as u64, to as u64, content);
                if !self.core.network.was_reset(self.core.now_us, from, to) && self.handshake(from, to, &message) {
                    self.hosts[to].peer(from, *message, &mut self.core);
                }
            }
            SimEvent::Frame { transfer, at, frame } => self.hosts[at].frame(transfer, frame, &mut self.core),
            SimEvent::PeerGone { at, gone } => {
                self.core.trace.note(self.core.now_us, Kind::PeerGone, at as u64, gone, 0);
                self.hosts[at].peer_gone(gone, &mut self.core);
            }
            SimEvent::Transport { at, event } => self.hosts[at].send(*event, &mut self.core),
            SimEvent::Up { conn, call, packet } => {
                let member = self.core.connections.get(conn).member;
                self.hosts[member].up(conn, call, packet, &mut self.core);
            }
            SimEvent::Hangup { conn } => {
                let member = self.core.connections.get(conn).member;
                self.hosts[member].hangup(conn, &mut self.core);
            }
            SimEvent::Down { conn, call, packet } => self.down(conn, call, packet),
            SimEvent::Broken { conn } => self.broken(conn),
            SimEvent::Timeout { conn, call } => self.timeout(conn, call),
            SimEvent::Client { client, event } => self.deliver(client, event),
            SimEvent::Auto(owner, event) => _ = self.auto_event(owner, *event),
            SimEvent::Operate => self.operate(),
            SimEvent::FaultBegins { fault } => self.fault_begins(fault),
            SimEvent::FaultEnds { fault } => self.fault_ends(fault),
            SimEvent::StoreChanges => self.store_changes(),
            SimEvent::ClockCorrected { host } => {
                let now_us = self.core.now_us;
                self.core.trace.say(now_us, "FAULT", || format!("the wall clock of m{host} is corrected"));
                self.backup().correct_clock(host, now_us);
            }
        }
        false
    }

    fn store_changes(&mut self) {
        // Only a leader's clock reaches the archive at once, so leaders count several times.
        let weight = |host: &Host| usize::from(host.is_alive()) + 3 * usize::from(host.leads());
        let machines: Vec<usize> = self.hosts.iter().flat_map(|host| vec![host.index; weight(host)]).collect();
        let now_us = self.core.now_us;
        let (name, lasts_us) = self.backup().change_faults(now_us);
        self.core.trace.say(now_us, "FAULT", || name.to_owned());
        self.core.after(lasts_us, SimEvent::StoreChanges);
        if let Some((host, by_ms, lasts_us)) = self.backup().disturb_clock(&machines, now_us) {
            self.core.trace.say(now_us, "FAULT", || format!("the wall clock of m{host} jumps by {by_ms} ms"));
            self.core.after(lasts_us, SimEvent::ClockCorrected { host });
        }
    }

    fn down(&mut self, conn: Conn, call: u64, packet: ServerPacket) {
        let now_us = self.core.now_us;
        let connection = self.core.connections.get(conn);
        let (member, client, open) = (connection.member, connection.client, connection.open);
        self.hosts[member].delivered(conn, call, &packet, &mut self.core);
        if !open {
            return;
        }
        if self.core.connections.is_login(conn, call) {
            return self.login(conn, call, packet);
        }
        match packet {
            ServerPacket::Message(body) => {
                self.core.trace.note(now_us, Kind::Down, conn.0, call, digest(&body));
                let Ok((responses, send)) = self.core.connections.message(conn, call, body, now_us) else {
                    return self.broken(conn);
                };
                for send in send {
                    send_watch(&mut self.core, conn, send);
                }
                for (key, responses) in responses {
                    self.deliver(client, ClientEvent::Watch(key, responses));
                }
            }
            ServerPacket::End(status) => {
                self.core.trace.note(now_us, Kind::Down, conn.0, call, u64::from(status.code));
                if let Some(attempt) = self.core.connections.resend(conn, call, &status, now_us) {
                    self.note("CLIENT", "resent calls", (conn, call, status.message));
                    return send_attempt(&mut self.core, conn, attempt);
                }
                match self.core.connections.end(conn, call, status, now_us) {
                    Ok(Some(event)) => self.deliver(client, event),
                    Ok(None) => {}
                    // Clients abandon a connection whose watch stream has ended.
                    Err(()) => self.broken(conn),
                }
            }
        }
    }

    /// Handles a response to a login: sends the waiting packets, or abandons the connection.
    fn login(&mut self, conn: Conn, call: u64, packet: ServerPacket) {
        let content = match &packet {
            ServerPacket::Message(body) => digest(body),
            ServerPacket::End(status) => u64::from(status.code),
        };
        self.core.trace.note(self.core.now_us, Kind::Down, conn.0, call, content);
        match self.core.connections.login(conn, packet) {
            Ok(waiting) => {
                for (call, packet) in waiting {
                    self.core.send_up(conn, call, packet);
                }
            }
            Err(why) => {
                self.core.trace.say(self.core.now_us, "LOGIN", || format!("on {conn:?} fails: {why}"));
                let after_us = self.core.rng.within(LOGIN_PAUSE_US.0, LOGIN_PAUSE_US.1);
                self.core.break_connection(conn, after_us);
            }
        }
    }

    fn broken(&mut self, conn: Conn) {
        let connection = self.core.connections.get(conn);
        let client = connection.client;
        if !connection.open {
            return;
        }
        let events = self.core.connections.close(conn, self.core.now_us, "the connection broke");
        for event in events {
            self.deliver(client, event);
        }
        self.deliver(client, ClientEvent::Broken(conn));
        let at_us = self.core.connections.get(conn).up_us;
        self.core.at(at_us, SimEvent::Hangup { conn });
    }

    fn timeout(&mut self, conn: Conn, call: u64) {
        let client = self.core.connections.get(conn).client;
        if let Some(event) = self.core.connections.timeout(conn, call, self.core.now_us) {
            self.core.send_up(conn, call, Packet::Cancel);
            self.deliver(client, event);
        }
    }

    fn deliver(&mut self, client: usize, event: ClientEvent) {
        let now_us = self.core.now_us;
        let kind = match &event {
            ClientEvent::Start => 0,
            ClientEvent::Timer(token) => 1 << 32 | token,
            ClientEvent::Response(id, _) => 2 << 32 | id,
            ClientEvent::Watch(key, _) => 3 << 32 | key,
            ClientEvent::Broken(conn) => 4 << 32 | conn.0,
            ClientEvent::WindDown => 5 << 32,
        };
        self.core.trace.note(now_us, Kind::ClientEvent, client as u64, kind, 0);
        let mut actor = self.slots[client].client.take().expect("a client handles one event at a time");
        if self.core.trace.is_readable() && !matches!(event, ClientEvent::Timer(_)) {
            let name = actor.name().to_owned();
            self.core.trace.say(now_us, &name, || describe(&event));
        }
        let mut io = ClientIo { core: &mut self.core, client, rng: &mut self.slots[client].rng, name: String::new() };
        if io.core.trace.is_readable() {
            io.name = actor.name().to_owned();
        }
        actor.on(event, &mut io);
        self.slots[client].client = Some(actor);
    }
}

fn describe(event: &ClientEvent) -> String {
    let mut text = format!("{event:?}");
    if text.len() > TEXT_MAX {
        let mut end = TEXT_MAX;
        while !text.is_char_boundary(end) {
            end -= 1;
        }
        text.truncate(end);
        text.push_str("...");
    }
    text
}

/// The range of the delay before a client abandons a connection after a failed login.
const LOGIN_PAUSE_US: (u64, u64) = (20_000, 200_000);
/// The longest text of a client event in the trace.
const TEXT_MAX: usize = 400;

fn send_attempt(core: &mut Core, conn: Conn, Attempt { call, packet, deadline_us }: Attempt) {
    core.send_up(conn, call, packet);
    core.at(deadline_us, SimEvent::Timeout { conn, call });
}

fn send_watch(core: &mut Core, conn: Conn, send: WatchSend) {
    match send {
        WatchSend::Open(call, body) => core.send_up(conn, call, Packet::open(MethodId::Watch, body)),
        WatchSend::Message(call, body) => core.send_up(conn, call, Packet::Message { body }),
    }
}

/// How often a client draws again after picking a machine without a member.
const MEMBER_REDRAWS: usize = 3;

/// Implements [`Io`] for one client.
struct ClientIo<'a> {
    core: &'a mut Core,
    client: usize,
    rng: &'a mut SimRng,
    name: String,
}

impl ClientIo<'_> {
    fn say(&mut self, what: impl FnOnce() -> String) {
        self.core.trace.say(self.core.now_us, &self.name, what);
    }
}

impl Io for ClientIo<'_> {
    fn now_us(&self) -> u64 {
        self.core.now_us
    }

    fn members(&self) -> u32 {
        self.core.ids.len() as u32
    }

    fn pick_member(&mut self) -> u32 {
        let machines = self.core.ids.len() as u64;
        let mut member = self.pick(machines) as usize;
        for _ in 0..MEMBER_REDRAWS {
            if self.core.ids[member] != 0 {
                break;
            }
            member = self.pick(machines) as usize;
        }
        member as u32
    }

    fn connect(&mut self, member: u32) -> Conn {
        let conn = self.core.connections.open(self.client, member as usize, self.core.now_us);
        self.say(|| format!("connects to m{member}: {conn:?}"));
        conn
    }

    fn close(&mut self, conn: Conn) {
        if !self.core.connections.get(conn).open {
            return;
        }
        self.say(|| format!("closes {conn:?}"));
        let events = self.core.connections.close(conn, self.core.now_us, "the client closed the connection");
        for event in events {
            self.core.after(0, SimEvent::Client { client: self.client, event });
        }
        let at_us = self.core.connections.get(conn).up_us;
        self.core.at(at_us, SimEvent::Hangup { conn });
    }

    fn call(&mut self, conn: Conn, id: CallId, request: Request, timeout_us: u64) {
        let member = self.core.connections.get(conn).member;
        if self.core.trace.is_readable() {
            self.say(|| format!("calls m{member} on {conn:?}, call {id}: {request:?}"));
        }
        match self.core.connections.call(conn, id, request, (self.core.now_us, timeout_us)) {
            Some(attempt) => send_attempt(self.core, conn, attempt),
            None => {
                let outcome = cetera_check::history::Outcome::Refused("the connection is closed".to_owned());
                self.core.after(0, SimEvent::Client { client: self.client, event: ClientEvent::Response(id, outcome) });
            }
        }
    }

    fn watch(&mut self, conn: Conn, key: WatchKey, request: pb::WatchCreateRequest, resumes: Option<WatchKey>) {
        let member = self.core.connections.get(conn).member;
        if self.core.trace.is_readable() {
            self.say(|| format!("watches at m{member} on {conn:?}, key {key}: {request:?}"));
        }
        let resumes = resumes.and_then(|resumes| self.core.connections.watcher_record(self.client, resumes));
        if let Some(send) = self.core.connections.watch(conn, key, request, resumes, self.core.now_us) {
            send_watch(self.core, conn, send);
        }
    }

    fn cancel(&mut self, key: WatchKey) {
        self.say(|| format!("cancels watcher {key}"));
        if let Some((conn, send)) = self.core.connections.cancel(self.client, key) {
            send_watch(self.core, conn, send);
        }
    }

    fn progress(&mut self, conn: Conn) {
        if let Some(send) = self.core.connections.progress(conn) {
            send_watch(self.core, conn, send);
        }
    }

    fn timer(&mut self, after_us: u64, token: u64) {
        self.core.after(after_us, SimEvent::Client { client: self.client, event: ClientEvent::Timer(token) });
    }

    fn pick(&mut self, below: u64) -> u64 {
        self.rng.below(below)
    }

    fn unique(&mut self) -> u64 {
        self.core.unique += 1;
        self.core.unique
    }
}
