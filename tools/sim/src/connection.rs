//! The client side of connections. Tracks logins, calls and watchers, and records them in the history.

mod download;
mod login;

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;
use cetera_check::generate::rights::encode_auth_call;
use cetera_check::history::{
    Call, History, Outcome, Request, Response, WatchMessage, WatchPayload as WatchNews, Watcher,
};
use cetera_proto::etcdserverpb as pb;
use cetera_proto::services::MethodId;
use cetera_services::status::Code;
use cetera_services::transport::Status;
use prost::Message as _;

use self::download::Download;
use self::login::{Login, needs_login};
use crate::client::{CallId, ClientEvent, Conn, WatchKey};
use crate::packet::Packet;

/// Watch responses for the client, and watch requests to send.
type WatchOutput = (Vec<(WatchKey, WatchMessage)>, Vec<WatchSend>);

/// The most concurrent calls per client. The history treats each lane as a separate client.
const LANES_MAX: u32 = 1_000;

#[derive(Debug)]
pub(crate) struct Connection {
    pub(crate) client: usize,
    pub(crate) member: usize,
    /// Whether the client may use it.
    pub(crate) open: bool,
    /// The incarnation of the member that accepted the connection.
    pub(crate) incarnation: Option<u32>,
    /// When the last bytes sent to the member arrive.
    pub(crate) up_us: u64,
    /// When the last bytes sent to the client arrive.
    pub(crate) down_us: u64,
    next_call: u64,
    calls: BTreeMap<u64, Pending>,
    stream: Option<WatchStream>,
    login: Login,
}

#[derive(Debug)]
struct Pending {
    id: CallId,
    /// The index in the history.
    record: usize,
    lane: u32,
    method: MethodId,
    /// When the client's timer fires.
    deadline_us: u64,
    body: Option<Bytes>,
}

/// One transmission of a call.
pub(crate) struct Attempt {
    pub(crate) call: u64,
    pub(crate) packet: Packet,
    pub(crate) deadline_us: u64,
}

#[derive(Debug)]
struct WatchStream {
    call: u64,
    /// Unconfirmed watchers. Confirmations arrive in request order.
    creating: VecDeque<WatchKey>,
    ids: BTreeMap<i64, WatchKey>,
}

#[derive(Debug)]
struct WatcherState {
    conn: Conn,
    /// The index in the history.
    record: usize,
    id: Option<i64>,
    canceled: bool,
    /// Cancel the watcher as soon as it is confirmed.
    cancel: bool,
}

/// A request on a client's watch stream.
#[derive(Debug)]
pub(crate) enum WatchSend {
    /// The stream's first message.
    Open(u64, Bytes),
    Message(u64, Bytes),
}

/// All connections of a run, and its history.
#[derive(Debug, Default)]
pub(crate) struct Connections {
    all: Vec<Connection>,
    lanes: Vec<Vec<bool>>,
    watchers: BTreeMap<(usize, WatchKey), WatcherState>,
    /// The history index of every watcher ever created.
    records: BTreeMap<(usize, WatchKey), usize>,
    /// The user name of each client.
    users: Vec<String>,
    download: Option<Download>,
    pub(crate) history: History,
}

impl Connections {
    pub(crate) fn get_mut(&mut self, conn: Conn) -> &mut Connection {
        &mut self.all[conn.0 as usize]
    }

    pub(crate) fn get(&self, conn: Conn) -> &Connection {
        &self.all[conn.0 as usize]
    }

    /// Registers the next client.
    pub(crate) fn join(&mut self, user: &str) {
        self.users.push(user.to_owned());
    }

    pub(crate) fn open(&mut self, client: usize, member: usize, now_us: u64) -> Conn {
        let conn = Conn(self.all.len() as u64);
        self.all.push(Connection {
            client,
            member,
            open: true,
            incarnation: None,
            up_us: now_us,
            down_us: now_us,
            next_call: 0,
            calls: BTreeMap::new(),
            stream: None,
            login: Login::Needed,
        });
        conn
    }

    /// Returns the open connections to a member.
    pub(crate) fn open_to(&self, member: usize) -> Vec<Conn> {
        let open = self.all.iter().enumerate().filter(|(_, conn)| conn.open && conn.member == member);
        open.map(|(at, _)| Conn(at as u64)).collect()
    }

    /// Records a call and numbers it. Returns `None` if the connection is closed.
    pub(crate) fn call(
        &mut self,
        conn: Conn,
        id: CallId,
        request: Request,
        (now_us, timeout_us): (u64, u64),
    ) -> Option<Attempt> {
        let Connection { client, member, open, .. } = *self.get(conn);
        let lane = self.take_lane(client);
        let (method, body) = encode(&request);
        let record = self.history.calls.len();
        self.history.calls.push(Call {
            client: client as u32 * LANES_MAX + lane,
            member: member as u32,
            start_us: now_us,
            end_us: now_us,
            request,
            outcome: Outcome::Refused("the connection is closed".to_owned()),
        });
        if !open {
            self.lanes[client][lane as usize] = false;
            return None;
        }
        self.history.calls[record].outcome = Outcome::Unknown("the run ended".to_owned());
        let pending = Pending { id, record, lane, method, deadline_us: now_us + timeout_us, body: None };
        Some(self.attempt(conn, pending, body, now_us))
    }

    /// Sends a call again if it ended with a timeout or a cancellation before the client's own timer fired, as Go's
    /// clientv3 does even for a write. The history keeps a single call, so a second effect is a violation.
    pub(crate) fn resend(&mut self, conn: Conn, call: u64, status: &Status, now_us: u64) -> Option<Attempt> {
        let is_context_error = [Code::DeadlineExceeded as u32, Code::Canceled as u32].contains(&status.code);
        let calls = &mut self.get_mut(conn).calls;
        if !is_context_error || calls.get(&call)?.deadline_us <= now_us {
            return None;
        }
        let pending = calls.remove(&call)?;
        let (_, body) = encode(&self.history.calls[pending.record].request);
        Some(self.attempt(conn, pending, body, now_us))
    }

    fn attempt(&mut self, conn: Conn, pending: Pending, body: Bytes, now_us: u64) -> Attempt {
        let Pending { method, deadline_us, .. } = pending;
        let connection = self.get_mut(conn);
        let call = connection.next_call;
        connection.next_call += 1;
        connection.calls.insert(call, pending);
        let timeout_ms = Some((deadline_us - now_us).div_ceil(1_000));
        Attempt { call, packet: Packet::Open { method, body, half_close: true, token: None, timeout_ms }, deadline_us }
    }

    fn take_lane(&mut self, client: usize) -> u32 {
        if self.lanes.len() <= client {
            self.lanes.resize_with(client + 1, Vec::new);
        }
        let lanes = &mut self.lanes[client];
        let free = lanes.iter().position(|busy| !busy).unwrap_or(lanes.len());
        if free == lanes.len() {
            lanes.push(false);
        }
        lanes[free] = true;
        assert!(free < LANES_MAX as usize, "client {client} has too many calls in flight");
        free as u32
    }

    /// Completes a call. Returns `None` if it had already completed.
    fn end_call(&mut self, conn: Conn, call: u64, now_us: u64, outcome: Outcome) -> Option<ClientEvent> {
        let connection = self.get_mut(conn);
        let pending = connection.calls.remove(&call)?;
        let client = connection.client;
        self.lanes[client][pending.lane as usize] = false;
        let record = &mut self.history.calls[pending.record];
        record.end_us = now_us;
        record.outcome = outcome.clone();
        Some(ClientEvent::Response(pending.id, outcome))
    }

    pub(crate) fn timeout(&mut self, conn: Conn, call: u64, now_us: u64) -> Option<ClientEvent> {
        self.end_call(conn, call, now_us, Outcome::Unknown("timed out at the client".to_owned()))
    }

    /// Closes a connection, and returns the events for its client in order.
    pub(crate) fn close(&mut self, conn: Conn, now_us: u64, why: &str) -> Vec<ClientEvent> {
        let connection = self.get_mut(conn);
        connection.open = false;
        let client = connection.client;
        let calls: Vec<u64> = connection.calls.keys().copied().collect();
        let stream = connection.stream.take();
        let ends =
            calls.into_iter().filter_map(|call| self.end_call(conn, call, now_us, Outcome::Unknown(why.to_owned())));
        let events = ends.collect();
        if stream.is_some() {
            self.end_watchers(client, conn, now_us);
        }
        events
    }

    fn end_watchers(&mut self, client: usize, conn: Conn, now_us: u64) {
        let all = self.watchers.range((client, 0)..=(client, WatchKey::MAX));
        let gone: Vec<_> = all.filter(|(_, watcher)| watcher.conn == conn).map(|(key, _)| *key).collect();
        for key in gone {
            let watcher = self.watchers.remove(&key).expect("checked above");
            if !watcher.canceled {
                self.history.watchers[watcher.record].end_us = now_us;
            }
        }
    }

    /// Handles a message from a member. Fails if the watch stream is unusable because the client must log in again.
    pub(crate) fn message(&mut self, conn: Conn, call: u64, body: Bytes, now_us: u64) -> Result<WatchOutput, ()> {
        if let Some(download) = self.download_of(conn, call) {
            download.receive(body);
            return Ok(WatchOutput::default());
        }
        let connection = self.get_mut(conn);
        if connection.stream.as_ref().is_some_and(|stream| stream.call == call) {
            return self.watch_response(conn, body, now_us);
        }
        if let Some(pending) = connection.calls.get_mut(&call) {
            pending.body = Some(body);
        }
        Ok((Vec::new(), Vec::new()))
    }

    /// Handles the end of a call. Fails if the watch stream ended; the caller must then break the connection.
    pub(crate) fn end(
        &mut self,
        conn: Conn,
        call: u64,
        status: Status,
        now_us: u64,
    ) -> Result<Option<ClientEvent>, ()> {
        if let Some(download) = self.download_of(conn, call) {
            download.end(&status);
            return Ok(None);
        }
        let connection = self.get_mut(conn);
        if connection.stream.as_ref().is_some_and(|stream| stream.call == call) {
            return Err(());
        }
        let Some(pending) = connection.calls.get_mut(&call) else { return Ok(None) };
        let outcome = outcome(pending.method, pending.body.take(), status);
        if let Outcome::Refused(why) = &outcome {
            connection.login.rejected(why);
        }
        Ok(self.end_call(conn, call, now_us, outcome))
    }

    /// Records a new watcher, and returns the request to send.
    pub(crate) fn watch(
        &mut self,
        conn: Conn,
        key: WatchKey,
        request: pb::WatchCreateRequest,
        resumes: Option<usize>,
        now_us: u64,
    ) -> Option<WatchSend> {
        let Connection { client, member, open, .. } = *self.get(conn);
        let record = self.history.watchers.len();
        self.history.watchers.push(Watcher {
            client: client as u32 * LANES_MAX,
            member: member as u32,
            request: request.clone(),
            resumes,
            start_us: now_us,
            end_us: now_us,
            ..Default::default()
        });
        let watcher = WatcherState { conn, record, id: None, canceled: false, cancel: false };
        let before = self.records.insert((client, key), record);
        assert!(before.is_none(), "client {client} uses the watch key {key} twice");
        if !open {
            return None;
        }
        self.watchers.insert((client, key), watcher);
        let message = watch_request(pb::watch_request::RequestUnion::CreateRequest(request));
        let connection = self.get_mut(conn);
        if let Some(stream) = &mut connection.stream {
            stream.creating.push_back(key);
            return Some(WatchSend::Message(stream.call, message));
        }
        let call = connection.next_call;
        connection.next_call += 1;
        connection.stream = Some(WatchStream { call, creating: [key].into(), ids: BTreeMap::new() });
        Some(WatchSend::Open(call, message))
    }

    /// Returns a watcher's index in the history.
    pub(crate) fn watcher_record(&self, client: usize, key: WatchKey) -> Option<usize> {
        self.records.get(&(client, key)).copied()
    }

    /// Returns the request that cancels a watcher, and its connection.
    pub(crate) fn cancel(&mut self, client: usize, key: WatchKey) -> Option<(Conn, WatchSend)> {
        let watcher = self.watchers.get_mut(&(client, key)).filter(|watcher| !watcher.canceled)?;
        watcher.cancel = true;
        let (conn, id) = (watcher.conn, watcher.id?);
        let call = self.get(conn).stream.as_ref()?.call;
        Some((conn, WatchSend::Message(call, cancel_request(id))))
    }

    pub(crate) fn progress(&self, conn: Conn) -> Option<WatchSend> {
        let call = self.get(conn).stream.as_ref()?.call;
        let request = pb::watch_request::RequestUnion::ProgressRequest(pb::WatchProgressRequest {});
        Some(WatchSend::Message(call, watch_request(request)))
    }

    fn watch_response(&mut self, conn: Conn, body: Bytes, now_us: u64) -> Result<WatchOutput, ()> {
        let response = pb::WatchResponse::decode(body).expect("a member sends watch responses on a watch stream");
        if response.created && response.canceled && needs_login(&response.cancel_reason) {
            return Err(());
        }
        let revision = response.header.as_ref().map_or(0, |header| header.revision);
        let connection = self.get_mut(conn);
        let client = connection.client;
        let stream = connection.stream.as_mut().expect("checked by the caller");
        let call = stream.call;
        let mut keys = Vec::new();
        if response.created {
            let key = stream.creating.pop_front().expect("each watcher is confirmed once");
            if !response.canceled {
                stream.ids.insert(response.watch_id, key);
            }
            keys.push(key);
        } else if response.canceled {
            keys.extend(stream.ids.remove(&response.watch_id));
        } else if response.watch_id == NO_WATCHER {
            keys.extend(stream.ids.values().copied());
            keys.sort_unstable();
        } else {
            keys.extend(stream.ids.get(&response.watch_id).copied());
        }
        let news = if response.canceled {
            WatchNews::Canceled { compact_revision: response.compact_revision, reason: response.cancel_reason }
        } else if response.created {
            WatchNews::Created
        } else if response.events.is_empty() {
            WatchNews::Progress
        } else {
            WatchNews::Events { events: response.events, fragment: response.fragment }
        };
        let mut responses = Vec::new();
        let mut send = Vec::new();
        for key in keys {
            let watcher = self.watchers.get_mut(&(client, key)).expect("the stream's watchers are known");
            let record = &mut self.history.watchers[watcher.record];
            if response.created {
                watcher.id = Some(response.watch_id);
                if watcher.cancel && !response.canceled {
                    send.push(WatchSend::Message(call, cancel_request(response.watch_id)));
                }
            }
            if response.canceled {
                watcher.canceled = true;
                record.end_us = now_us;
            }
            let this = WatchMessage { at_us: now_us, revision, payload: news.clone() };
            record.messages.push(this.clone());
            responses.push((key, this));
        }
        Ok((responses, send))
    }

    /// Ends all open calls and watchers in the history. If the cluster settled, open watchers must have received every
    /// event through revision `settled`.
    pub(crate) fn finish(&mut self, now_us: u64, settled: Option<i64>) {
        for connection in &self.all {
            for pending in connection.calls.values() {
                self.history.calls[pending.record].end_us = now_us;
            }
        }
        for watcher in self.watchers.values().filter(|watcher| !watcher.canceled) {
            let record = &mut self.history.watchers[watcher.record];
            record.end_us = now_us;
            record.expected_through = settled.filter(|_| watcher.id.is_some() && !watcher.cancel);
        }
    }
}

/// The watch ID of responses that address all watchers on a stream.
const NO_WATCHER: i64 = cetera_services::hub::NO_WATCHER;

fn watch_request(request: pb::watch_request::RequestUnion) -> Bytes {
    pb::WatchRequest { request_union: Some(request) }.encode_to_vec().into()
}

fn cancel_request(watch_id: i64) -> Bytes {
    watch_request(pb::watch_request::RequestUnion::CancelRequest(pb::WatchCancelRequest { watch_id }))
}

fn encode(request: &Request) -> (MethodId, Bytes) {
    let (method, body) = match request {
        Request::Range(message) => (MethodId::Range, message.encode_to_vec()),
        Request::Put(message) => (MethodId::Put, message.encode_to_vec()),
        Request::DeleteRange(message) => (MethodId::DeleteRange, message.encode_to_vec()),
        Request::Txn(message) => (MethodId::Txn, message.encode_to_vec()),
        Request::Compact(message) => (MethodId::Compact, message.encode_to_vec()),
        Request::LeaseGrant(message) => (MethodId::LeaseGrant, message.encode_to_vec()),
        Request::LeaseRevoke(message) => (MethodId::LeaseRevoke, message.encode_to_vec()),
        Request::LeaseKeepAlive(message) => (MethodId::LeaseKeepAlive, message.encode_to_vec()),
        Request::LeaseTimeToLive(message) => (MethodId::LeaseTimeToLive, message.encode_to_vec()),
        Request::Auth(request) => return encode_auth_call(request),
    };
    (method, body.into())
}

/// Classifies the end of a call. An error is a rejection only if it guarantees that the request had no effect.
fn outcome(method: MethodId, body: Option<Bytes>, status: Status) -> Outcome {
    const AMBIGUOUS: [u32; 5] = [
        Code::Unavailable as u32,
        Code::DeadlineExceeded as u32,
        Code::Canceled as u32,
        Code::DataLoss as u32,
        Code::Internal as u32,
    ];
    if status.code == Code::Ok as u32 {
        return match body {
            Some(body) => Outcome::Done(decode(method, body)),
            None => Outcome::Unknown("ended without a response".to_owned()),
        };
    }
    if AMBIGUOUS.contains(&status.code) { Outcome::Unknown(status.message) } else { Outcome::Refused(status.message) }
}

const COMPLETE: &str = "a member's responses are complete messages";

fn decode(method: MethodId, body: Bytes) -> Response {
    match method {
        MethodId::Range => Response::Range(pb::RangeResponse::decode(body).expect(COMPLETE)),
        MethodId::Put => Response::Put(pb::PutResponse::decode(body).expect(COMPLETE)),
        MethodId::DeleteRange => Response::DeleteRange(pb::DeleteRangeResponse::decode(body).expect(COMPLETE)),
        MethodId::Txn => Response::Txn(pb::TxnResponse::decode(body).expect(COMPLETE)),
        MethodId::Compact => Response::Compact(pb::CompactionResponse::decode(body).expect(COMPLETE)),
        MethodId::LeaseGrant => Response::LeaseGrant(pb::LeaseGrantResponse::decode(body).expect(COMPLETE)),
        MethodId::LeaseRevoke => Response::LeaseRevoke(pb::LeaseRevokeResponse::decode(body).expect(COMPLETE)),
        MethodId::LeaseKeepAlive => Response::LeaseKeepAlive(pb::LeaseKeepAliveResponse::decode(body).expect(COMPLETE)),
        MethodId::LeaseTimeToLive => {
            Response::LeaseTimeToLive(pb::LeaseTimeToLiveResponse::decode(body).expect(COMPLETE))
        }
        // All user and role changes respond with just a header.
        _ => Response::Auth(pb::AuthEnableResponse::decode(body).expect(COMPLETE)),
    }
}
