//! Implements Observe, which streams the current leader of an election, each later leader, and every value that they
//! proclaim (EL-4; `concurrency.Election.observe`).

use bytes::Bytes;
use cetera_proto::etcdserverpb::watch_request::RequestUnion;
use cetera_proto::etcdserverpb::{RangeResponse, ResponseHeader, WatchCreateRequest, WatchRequest, WatchResponse};
use cetera_proto::mvccpb::{KeyValue, event::EventType};
use cetera_proto::services::{MethodId, ServiceId};
use cetera_proto::v3electionpb::LeaderResponse;
use prost::Message as _;

use super::first_of;
use crate::access::NodeAccess;
use crate::caller::Caller;
use crate::calls::{Call, IdMap};
use crate::context::Context;
use crate::context::inner::Heard;
use crate::line::{end_of, prefix_of, read};
use crate::seam::{CallId, Outbound, Status};
use crate::status::ok;

/// The election observers of one frontend thread.
#[derive(Default)]
pub(super) struct Observers {
    /// Keyed by the client's RPC.
    open: IdMap<Observer>,
    /// Maps an observer's internal RPC to the client's RPC.
    asked: IdMap<CallId>,
}

struct Observer {
    caller: Caller,
    prefix: Bytes,
    stage: Stage,
    asked: CallId,
    /// Set while the client's stream is over its output budget.
    is_full: bool,
}

#[derive(Copy, Clone, Eq, PartialEq)]
enum Stage {
    /// Reading the current leader.
    Looking,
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
            stage: Stage::Looking,
            asked: call.id,
            is_full: false,
        };
        cx.stream(call.id, ServiceId::Election);
        observer.look(cx);
        self.asked.insert(observer.asked, call.id);
        self.open.insert(call.id, observer);
    }

    /// Handles the output of an observer's internal RPC. Returns `heard` if the RPC does not belong to an observer.
    pub(super) fn heard<N: NodeAccess>(&mut self, cx: &mut Context<N>, asked: CallId, heard: Heard) -> Option<Heard> {
        let Some(&call) = self.asked.get(&asked) else { return Some(heard) };
        let observer = self.open.get_mut(&call).expect("an internal RPC belongs to an open observer");
        let goes_on = match heard {
            Heard::Message(body) => observer.go_on(cx, call, &body),
            Heard::End(status) => Err(status),
        };
        if observer.asked != asked {
            self.asked.remove(&asked);
            self.asked.insert(observer.asked, call);
        }
        if goes_on.is_err() {
            self.end(cx, call);
            cx.forget(call);
            // As in etcd, the stream ends with OK whatever the cause.
            cx.finish(call, ok());
        }
        None
    }

    /// Removes the observer of this RPC, if there is one.
    pub(super) fn end<N: NodeAccess>(&mut self, cx: &mut Context<N>, call: CallId) {
        if let Some(observer) = self.open.remove(&call) {
            self.asked.remove(&observer.asked);
            cx.hang_up(observer.asked);
        }
    }

    /// Pauses or resumes an observer in response to backpressure.
    pub(super) fn hold<N: NodeAccess>(&mut self, cx: &mut Context<N>, call: CallId, is_full: bool) {
        if let Some(observer) = self.open.get_mut(&call) {
            observer.is_full = is_full;
            cx.hold(observer.asked, is_full);
        }
    }
}

impl Observer {
    fn look<N: NodeAccess>(&mut self, cx: &mut Context<N>) {
        self.stage = Stage::Looking;
        let range = first_of(&self.prefix).encode_to_vec().into();
        self.asked = cx.ask(ServiceId::Election, MethodId::Range, &self.caller, [range]);
    }

    fn watch<N: NodeAccess>(&mut self, cx: &mut Context<N>, stage: Stage, key: Bytes, range_end: Bytes, from: i64) {
        self.stage = stage;
        let create = WatchCreateRequest { key, range_end, start_revision: from, ..WatchCreateRequest::default() };
        let request = WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) };
        self.asked = cx.ask(ServiceId::Election, MethodId::Watch, &self.caller, [request.encode_to_vec().into()]);
        if self.is_full {
            cx.hold(self.asked, true);
        }
    }

    fn go_on<N: NodeAccess>(&mut self, cx: &mut Context<N>, call: CallId, body: &Bytes) -> Result<(), Status> {
        if self.stage == Stage::Looking {
            let RangeResponse { header, kvs, .. } = read(body)?;
            let header = header.unwrap_or_default();
            match kvs.into_iter().next() {
                Some(leader) => self.follow(cx, call, header, leader),
                None => {
                    let (key, range_end) = (self.prefix.clone(), end_of(&self.prefix));
                    self.watch(cx, Stage::Waiting, key, range_end, header.revision + 1);
                }
            }
            return Ok(());
        }
        let WatchResponse { header, canceled, compact_revision, events, .. } = read(body)?;
        let header = header.unwrap_or_default();
        if compact_revision != 0 {
            // The start revision has been compacted, but the current leader can still be read.
            cx.hang_up(self.asked);
            self.look(cx);
            return Ok(());
        }
        if canceled {
            return Err(ok());
        }
        for event in events {
            let is_put = event.r#type == EventType::Put as i32;
            let kv = event.kv.unwrap_or_default();
            match self.stage {
                Stage::Following if is_put => tell(cx, call, header, kv),
                // The leader's key was deleted.
                Stage::Following => {
                    cx.hang_up(self.asked);
                    self.look(cx);
                    return Ok(());
                }
                _ if is_put => {
                    cx.hang_up(self.asked);
                    self.follow(cx, call, ResponseHeader { revision: kv.mod_revision, ..header }, kv);
                    return Ok(());
                }
                _ => {}
            }
        }
        Ok(())
    }

    /// Reports a new leader and starts to watch its proclamations.
    fn follow<N: NodeAccess>(&mut self, cx: &mut Context<N>, call: CallId, header: ResponseHeader, leader: KeyValue) {
        self.watch(cx, Stage::Following, leader.key.clone(), Bytes::new(), header.revision + 1);
        tell(cx, call, header, leader);
    }
}

fn tell<N: NodeAccess>(cx: &mut Context<N>, call: CallId, header: ResponseHeader, kv: KeyValue) {
    let told = LeaderResponse { header: Some(header), kv: Some(kv) };
    cx.out.push(Outbound::Message { call, slices: vec![told.encode_to_vec().into()] });
}
