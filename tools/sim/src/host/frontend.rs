//! Simulates a frontend thread, which runs the real services between client connections and the node.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use cetera_node::Published;
use cetera_proto::services::MethodId;
use cetera_services::hub::HubOptions;
use cetera_services::transport::{
    CallId, CallMetadata, Inbound, Mail, Outbound, PREFIX_BYTES, PeerIdentity, Services, prefix,
};
use cetera_services::watch::WatchService;
use cetera_services::{RpcServices, Settings, deadline};

use super::Host;
use super::access::Access;
use crate::client::Conn;
use crate::core::{Core, Thread};
use crate::packet::{Packet, ServerPacket};
use crate::plan::Options;
use crate::trace::{Kind, digest};

/// The services' tick interval, as in the server.
const TICK_US: u64 = 100_000;
/// The range of a frontend's wakeup latency, skewed low.
const WAKE_US: (u64, u64) = (2, 300);

pub(super) struct Frontend {
    services: RpcServices<Access>,
    inbound: Vec<Inbound>,
    pub(super) mail: Vec<Mail>,
    scheduled: bool,
    next_call: u64,
    calls: BTreeMap<CallId, Served>,
    by_connection: BTreeMap<(Conn, u64), CallId>,
}

#[derive(Debug)]
struct Served {
    conn: Conn,
    call: u64,
    method: MethodId,
    stream: bool,
    /// When the call times out, on the member's clock.
    ends_at_ms: u64,
    /// Bytes in flight to the client.
    unsent: usize,
    full: bool,
    /// The parts of an incomplete message, including its prefix.
    partial: Vec<u8>,
}

impl Frontend {
    pub(super) fn new(
        number: u16,
        access: Access,
        settings: Arc<Settings>,
        published: &Published,
        options: &Options,
        index: usize,
    ) -> Self {
        let seed = options.hub.seed ^ (index as u64) << 8 ^ u64::from(number);
        let watch = WatchService::new(HubOptions { seed, ..options.hub.clone() }, published);
        Self {
            services: RpcServices::new(number, access, settings, watch),
            inbound: Vec::new(),
            mail: Vec::new(),
            scheduled: false,
            next_call: 1,
            calls: BTreeMap::new(),
            by_connection: BTreeMap::new(),
        }
    }
}

impl Host {
    /// Returns whether any stream has messages in flight or more to send.
    pub(crate) fn is_sending(&self) -> bool {
        let mut frontends = self.process.iter().flat_map(|process| &process.frontends);
        frontends.any(|it| it.scheduled || it.calls.values().any(|call| call.stream && call.unsent > 0))
    }

    pub(super) fn wake_frontend(&mut self, frontend: u16, core: &mut Core) {
        let Some(process) = &mut self.process else { return };
        let this = &mut process.frontends[usize::from(frontend)];
        if !this.scheduled {
            this.scheduled = true;
            let after_us = core.rng.skewed(WAKE_US.0, WAKE_US.1);
            self.schedule(after_us, Thread::Frontend(frontend), core);
        }
    }

    pub(super) fn frontend_packet(&mut self, conn: Conn, call: u64, packet: Packet, core: &mut Core) {
        let now_ms = self.now_ms(core);
        let Some(process) = &mut self.process else { return };
        let number = frontend_of(conn, process.frontends.len());
        let frontend = &mut process.frontends[usize::from(number)];
        match packet {
            Packet::Open { method, body, half_close, token, timeout_ms } => {
                core.trace.note(core.now_us, Kind::Up, conn.0, call, digest(&body));
                let id = CallId(frontend.next_call);
                frontend.next_call += 1;
                let stream = method == MethodId::Watch;
                let ends_at_ms = timeout_ms.map_or(u64::MAX, |ms| deadline::ends_at_ms(method.method(), now_ms, ms));
                let partial = Vec::new();
                frontend
                    .calls
                    .insert(id, Served { conn, call, method, stream, ends_at_ms, unsent: 0, full: false, partial });
                frontend.by_connection.insert((conn, call), id);
                let identity = || PeerIdentity { address: format!("client-{}", conn.0), common_name: None }.into();
                let peer = core.limits.is_some().then(identity);
                // Go's client always requires a leader for its renewals.
                let has_leader = (method == MethodId::LeaseKeepAlive).then(|| "true".into());
                let metadata = CallMetadata { token, peer, has_leader, ..CallMetadata::default() };
                frontend.inbound.push(Inbound::Open { call: id, method: method.method(), metadata });
                frontend.inbound.push(Inbound::Message { call: id, body });
                if half_close {
                    frontend.inbound.push(Inbound::HalfClose { call: id });
                }
            }
            Packet::Message { body } => {
                core.trace.note(core.now_us, Kind::Up, conn.0, call, digest(&body));
                let Some(id) = frontend.by_connection.get(&(conn, call)) else { return };
                frontend.inbound.push(Inbound::Message { call: *id, body });
            }
            Packet::Cancel => {
                let Some(id) = frontend.by_connection.remove(&(conn, call)) else { return };
                frontend.calls.remove(&id);
                frontend.inbound.push(Inbound::Cancel { call: id });
            }
        }
        self.wake_frontend(number, core);
    }

    /// Cancels the calls of a closed connection.
    pub(super) fn frontend_hangup(&mut self, conn: Conn, core: &mut Core) {
        let Some(process) = &mut self.process else { return };
        let number = frontend_of(conn, process.frontends.len());
        let frontend = &mut process.frontends[usize::from(number)];
        let calls: Vec<(u64, CallId)> =
            frontend.by_connection.range((conn, 0)..=(conn, u64::MAX)).map(|((_, call), id)| (*call, *id)).collect();
        for (call, id) in calls {
            frontend.by_connection.remove(&(conn, call));
            frontend.calls.remove(&id);
            frontend.inbound.push(Inbound::Cancel { call: id });
        }
        self.wake_frontend(number, core);
    }

    /// Releases a call's send budget after a message has reached the client.
    pub(super) fn frontend_delivered(&mut self, conn: Conn, call: u64, bytes: usize, core: &mut Core) {
        let budget = core.options.stream_budget_bytes;
        let Some(process) = &mut self.process else { return };
        let number = frontend_of(conn, process.frontends.len());
        let frontend = &mut process.frontends[usize::from(number)];
        let Some(id) = frontend.by_connection.get(&(conn, call)) else { return };
        let served = frontend.calls.get_mut(id).expect("the two maps agree");
        // Bytes that an earlier incarnation sent were not counted.
        served.unsent = served.unsent.saturating_sub(bytes);
        if served.full && served.unsent < budget {
            served.full = false;
            frontend.inbound.push(Inbound::Drained { call: *id });
            self.wake_frontend(number, core);
        }
    }

    pub(super) fn frontend_tick(&mut self, number: u16, core: &mut Core) {
        let after_us = self.clock.world_us_until(TICK_US);
        self.schedule(after_us, Thread::FrontendTick(number), core);
        let now_ms = self.now_ms(core);
        let Some(process) = &mut self.process else { return };
        let mut out = Vec::new();
        process.access.set_now_ms(now_ms);
        let frontend = &mut process.frontends[usize::from(number)];
        for (id, served) in frontend.calls.iter().filter(|(_, served)| served.ends_at_ms <= now_ms) {
            out.push(Outbound::Finish { call: *id, status: deadline::status(served.method.method()) });
            frontend.inbound.push(Inbound::Cancel { call: *id });
        }
        let has_expired = !out.is_empty();
        frontend.services.tick(now_ms, &mut out);
        self.frontend_output(number, out, core);
        if has_expired {
            self.wake_frontend(number, core);
        }
    }

    /// Passes all pending input through the services.
    pub(super) fn frontend_turn(&mut self, number: u16, core: &mut Core) {
        let now_ms = self.now_ms(core);
        let Some(process) = &mut self.process else { return };
        process.access.set_now_ms(now_ms);
        let frontend = &mut process.frontends[usize::from(number)];
        frontend.scheduled = false;
        let mut out = Vec::new();
        let calls_first = core.rng.chance(500);
        for calls in [calls_first, !calls_first] {
            if calls && !frontend.inbound.is_empty() {
                frontend.services.handle(&mut frontend.inbound, &mut out);
                frontend.inbound.clear();
            } else if !calls && !frontend.mail.is_empty() {
                frontend.services.deliver(&mut frontend.mail, &mut out);
                frontend.mail.clear();
            }
        }
        if frontend.services.pending() {
            frontend.services.turn(&mut out);
        }
        let pending = frontend.services.pending();
        self.frontend_output(number, out, core);
        if pending {
            self.wake_frontend(number, core);
        }
    }

    fn frontend_output(&mut self, number: u16, out: Vec<Outbound>, core: &mut Core) {
        for outbound in out {
            match outbound {
                Outbound::Message { call, slices } => {
                    self.frontend_send(number, call, slices.concat().into(), core);
                }
                Outbound::Messages { call, messages } => {
                    for message in messages.into_messages() {
                        self.frontend_send(number, call, message, core);
                    }
                }
                Outbound::Part { call, data, is_last } => self.frontend_part(number, call, &data, is_last, core),
                Outbound::Rejected { .. } | Outbound::Identified { .. } | Outbound::Queued { .. } => {}
                Outbound::Finish { call, status } | Outbound::Refused { call, status } => {
                    let Some(process) = &mut self.process else { return };
                    let frontend = &mut process.frontends[usize::from(number)];
                    let Some(served) = frontend.calls.remove(&call) else { continue };
                    frontend.by_connection.remove(&(served.conn, served.call));
                    core.send_down(served.conn, served.call, ServerPacket::End(status));
                }
            }
        }
        let Some(process) = &mut self.process else { return };
        for event in process.access.take_events() {
            self.submit(event, core);
        }
        if let Some(process) = &mut self.process {
            let work = process.access.take_work();
            process.jobs.enqueue_work(work);
        }
        self.jobs_kick(core);
    }

    /// Collects a part of a message, and requests the next one or sends the complete message.
    fn frontend_part(&mut self, number: u16, id: CallId, data: &[u8], is_last: bool, core: &mut Core) {
        let Some(process) = &mut self.process else { return };
        let frontend = &mut process.frontends[usize::from(number)];
        let Some(served) = frontend.calls.get_mut(&id) else { return };
        served.partial.extend_from_slice(data);
        if !is_last {
            served.full = false;
            frontend.inbound.push(Inbound::Drained { call: id });
            return self.wake_frontend(number, core);
        }
        let mut message = Bytes::from(std::mem::take(&mut served.partial));
        let head = message.split_to(PREFIX_BYTES);
        assert_eq!(head[..], prefix(message.len()), "the announced length of a streamed message");
        self.frontend_send(number, id, message, core);
    }

    fn frontend_send(&mut self, number: u16, id: CallId, body: Bytes, core: &mut Core) {
        let budget = core.options.stream_budget_bytes;
        let Some(process) = &mut self.process else { return };
        let frontend = &mut process.frontends[usize::from(number)];
        let Some(served) = frontend.calls.get_mut(&id) else { return };
        served.unsent += body.len();
        if served.stream && !served.full && served.unsent >= budget {
            served.full = true;
            frontend.services.full(id);
        }
        core.send_down(served.conn, served.call, ServerPacket::Message(body));
    }
}

/// Spreads connections across the frontends.
fn frontend_of(conn: Conn, frontends: usize) -> u16 {
    (conn.0 % frontends as u64) as u16
}
