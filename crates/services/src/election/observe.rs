//! Implements Observe, which streams the current leader of an election, each later leader, and every value that they
//! proclaim (EL-4; `concurrency.Election.observe`).

use bytes::Bytes;
use cetera_proto::cause::Cause;
use cetera_proto::etcdserverpb::watch_request::RequestUnion;
use cetera_proto::etcdserverpb::{RangeResponse, ResponseHeader, WatchCreateRequest, WatchRequest, WatchResponse};
use cetera_proto::mvccpb::{KeyValue, event::EventType};
use cetera_proto::services::{MethodId, ServiceId};
use cetera_proto::v3electionpb::LeaderResponse;
use cetera_proto::watch::reason_message;
use prost::Message as _;

use super::leader_request;
use crate::access::NodeAccess;
use crate::caller::Caller;
use crate::calls::{Call, IdMap};
use crate::context::Context;
use crate::context::internal::CallOutput;
use crate::status::{Code, other};
use crate::transport::{CallId, Outbound, Status};
use crate::wait_queue::{prefix_of, range_end_of, read};

#[derive(Default)]
pub(super) struct Observers {
    /// Keyed by the client's RPC.
    open: IdMap<Observer>,
    /// Maps an observer's internal RPC to the client's RPC.
    client_calls: IdMap<CallId>,
}

struct Observer {
    caller: Caller,
    prefix: Bytes,
    stage: Stage,
    internal_call: CallId,
    is_full: bool,
    /// Whether the first read has succeeded.
    has_started: bool,
}

#[derive(Copy, Clone, Eq, PartialEq)]
enum Stage {
    ReadingLeader,
    /// Waiting for a first candidate, because there is no leader.
    Waiting,
    /// Watching the leader's key.
    Following,
}

impl Observers {
    pub(super) fn begin<N: NodeAccess>(&mut self, cx: &mut Context<N>, call: Call, name: &[u8]) {
        let mut observer = Observer {
            caller: call.caller,
            prefix: prefix_of(name),
            stage: Stage::ReadingLeader,
            internal_call: call.id,
            is_full: false,
            has_started: false,
        };
        cx.stream(call.id, ServiceId::Election);
        observer.read_leader(cx);
        self.client_calls.insert(observer.internal_call, call.id);
        self.open.insert(call.id, observer);
    }

    /// Handles the output of an observer's internal RPC. Returns `output` if the RPC does not belong to an observer.
    pub(super) fn on_internal_output<N: NodeAccess>(
        &mut self,
        cx: &mut Context<N>,
        internal_call: CallId,
        output: CallOutput,
    ) -> Option<CallOutput> {
        let Some(&call) = self.client_calls.get(&internal_call) else { return Some(output) };
        let observer = self.open.get_mut(&call).expect("an internal RPC belongs to an open observer");
        let result = match output {
            CallOutput::Message(body) => observer.advance(cx, call, &body),
            CallOutput::End(status) => Err(status),
        };
        if observer.internal_call != internal_call {
            self.client_calls.remove(&internal_call);
            self.client_calls.insert(observer.internal_call, call);
        }
        if let Err(status) = result {
            // A client whose credentials were accepted at first can log in again and retry.
            let must_log_in = observer.has_started && Cause::of(&status.message).needs_login();
            let status = if must_log_in { other(Code::Unavailable, status.message) } else { status.without_code() };
            self.end(cx, call);
            cx.forget(call);
            cx.finish(call, status);
        }
        None
    }

    pub(super) fn end<N: NodeAccess>(&mut self, cx: &mut Context<N>, call: CallId) {
        if let Some(observer) = self.open.remove(&call) {
            self.client_calls.remove(&observer.internal_call);
            cx.cancel_internal(observer.internal_call);
        }
    }

    pub(super) fn set_backpressure<N: NodeAccess>(&mut self, cx: &mut Context<N>, call: CallId, is_full: bool) {
        if let Some(observer) = self.open.get_mut(&call) {
            observer.is_full = is_full;
            cx.set_backpressure(observer.internal_call, is_full);
        }
    }
}

impl Observer {
    fn read_leader<N: NodeAccess>(&mut self, cx: &mut Context<N>) {
        self.stage = Stage::ReadingLeader;
        let range = leader_request(&self.prefix).encode_to_vec().into();
        self.internal_call = cx.call_internal(ServiceId::Election, MethodId::Range, &self.caller, [range]);
    }

    fn watch<N: NodeAccess>(&mut self, cx: &mut Context<N>, stage: Stage, key: Bytes, range_end: Bytes, from: i64) {
        self.stage = stage;
        let create = WatchCreateRequest { key, range_end, start_revision: from, ..WatchCreateRequest::default() };
        let request = WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) };
        self.internal_call =
            cx.call_internal(ServiceId::Election, MethodId::Watch, &self.caller, [request.encode_to_vec().into()]);
        if self.is_full {
            cx.set_backpressure(self.internal_call, true);
        }
    }

    fn advance<N: NodeAccess>(&mut self, cx: &mut Context<N>, call: CallId, body: &Bytes) -> Result<(), Status> {
        if self.stage == Stage::ReadingLeader {
            let RangeResponse { header, kvs, .. } = read(body)?;
            let header = header.unwrap_or_default();
            self.has_started = true;
            match kvs.into_iter().next() {
                Some(leader) => self.follow(cx, call, header, leader),
                None => {
                    let (key, range_end) = (self.prefix.clone(), range_end_of(&self.prefix));
                    self.watch(cx, Stage::Waiting, key, range_end, header.revision + 1);
                }
            }
            return Ok(());
        }
        let WatchResponse { header, canceled, cancel_reason, compact_revision, events, .. } = read(body)?;
        let header = header.unwrap_or_default();
        if compact_revision != 0 {
            // The start revision has been compacted, but the current leader can still be read.
            cx.cancel_internal(self.internal_call);
            self.read_leader(cx);
            return Ok(());
        }
        if canceled {
            return Err(other(Code::Unknown, reason_message(&cancel_reason)));
        }
        for event in events {
            let is_put = event.r#type == EventType::Put as i32;
            let kv = event.kv.unwrap_or_default();
            match self.stage {
                Stage::Following if is_put => send_leader(cx, call, header, kv),
                // The leader's key was deleted.
                Stage::Following => {
                    cx.cancel_internal(self.internal_call);
                    self.read_leader(cx);
                    return Ok(());
                }
                _ if is_put => {
                    cx.cancel_internal(self.internal_call);
                    self.follow(cx, call, ResponseHeader { revision: kv.mod_revision, ..header }, kv);
                    return Ok(());
                }
                _ => {}
            }
        }
        Ok(())
    }

    fn follow<N: NodeAccess>(&mut self, cx: &mut Context<N>, call: CallId, header: ResponseHeader, leader: KeyValue) {
        self.watch(cx, Stage::Following, leader.key.clone(), Bytes::new(), header.revision + 1);
        send_leader(cx, call, header, leader);
    }
}

fn send_leader<N: NodeAccess>(cx: &mut Context<N>, call: CallId, header: ResponseHeader, kv: KeyValue) {
    let response = LeaderResponse { header: Some(header), kv: Some(kv) };
    cx.out.push(Outbound::Message { call, slices: vec![response.encode_to_vec().into()] });
}
