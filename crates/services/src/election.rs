//! Implements the Election service, for clients that cannot maintain a lease and watch keys themselves (EL-1 to EL-4).
//! The leader is the first candidate in the wait queue, and the value of its key is the proclaimed value.

mod observe;

use bytes::Bytes;
use cetera_proto::etcdserverpb::compare::{CompareResult, TargetUnion};
use cetera_proto::etcdserverpb::{PutRequest, RangeRequest, RangeResponse, RequestOp, TxnRequest, TxnResponse};
use cetera_proto::services::{MethodId, ServiceId};
use cetera_proto::v3electionpb::{
    CampaignRequest, CampaignResponse, LeaderKey, LeaderRequest, LeaderResponse, ProclaimRequest, ProclaimResponse,
    ResignRequest, ResignResponse,
};

use self::observe::Observers;
use crate::access::NodeAccess;
use crate::calls::{Call, IdMap};
use crate::context::inner::Heard;
use crate::context::{Context, decode, decode_of_stream};
use crate::line::{Line, Turn, Wish, compare, delete, oldest, prefix_of, put, read};
use crate::seam::{CallId, Status};
use crate::service::{Progress, Service};
use crate::status::{Code, other, unimplemented};

const NOT_LEADER: &str = "election: not leader";

/// The Election service of one frontend thread.
pub(crate) struct Election {
    line: Line,
    observers: Observers,
    /// Maps an internal RPC to the client's RPC and its kind.
    asked: IdMap<(CallId, Question)>,
}

/// A request that needs a single internal RPC.
#[derive(Copy, Clone)]
enum Question {
    Proclaim,
    Resign,
    Leader,
}

impl Default for Election {
    fn default() -> Self {
        Election {
            line: Line::new(ServiceId::Election, NOT_LEADER),
            observers: Observers::default(),
            asked: IdMap::default(),
        }
    }
}

impl<N: NodeAccess> Service<N> for Election {
    fn request(&mut self, cx: &mut Context<N>, call: Call, body: Bytes) -> Progress {
        match call.method.id {
            MethodId::Campaign => {
                let CampaignRequest { name, lease, value } = decode(body)?;
                self.line.enter(cx, call, Wish { name: &name, lease, value: Some(value) });
            }
            MethodId::Proclaim => {
                let ProclaimRequest { leader, value } = decode(body)?;
                let LeaderKey { key, rev, lease, .. } = leader.ok_or_else(no_leader_given)?;
                // If the request has no lease, the key keeps its current lease.
                let value =
                    PutRequest { key: key.clone(), value, lease, ignore_lease: lease == 0, ..PutRequest::default() };
                self.ask_leader(cx, &call, Question::Proclaim, (&key, rev), put(value));
            }
            MethodId::Resign => {
                let ResignRequest { leader } = decode(body)?;
                let LeaderKey { key, rev, .. } = leader.ok_or_else(no_leader_given)?;
                self.ask_leader(cx, &call, Question::Resign, (&key, rev), delete(&key));
            }
            MethodId::Leader => {
                let LeaderRequest { name } = decode(body)?;
                self.ask(cx, &call, Question::Leader, MethodId::Range, &first_of(&prefix_of(&name)));
            }
            MethodId::Observe => {
                let LeaderRequest { name } = decode_of_stream(body)?;
                self.observers.begin(cx, call, &name);
            }
            _ => return Err(unimplemented(call.method)),
        }
        Ok(())
    }

    fn heard(&mut self, cx: &mut Context<N>, asked: CallId, heard: Heard) {
        if let Some((call, question)) = self.asked.remove(&asked) {
            return answer(cx, call, question, heard.message());
        }
        let Some(heard) = self.observers.heard(cx, asked, heard) else { return };
        if let Some((call, result)) = self.line.heard(cx, asked, heard) {
            cx.answer(call, result.map(won));
        }
    }

    fn cancel(&mut self, cx: &mut Context<N>, call: CallId) {
        self.observers.end(cx, call);
        self.line.give_up(cx, call);
    }

    fn full(&mut self, cx: &mut Context<N>, call: CallId) {
        self.observers.hold(cx, call, true);
    }

    fn drained(&mut self, cx: &mut Context<N>, call: CallId) {
        self.observers.hold(cx, call, false);
    }
}

impl Election {
    /// Runs periodic maintenance of the wait queue.
    pub(crate) fn tick<N: NodeAccess>(&mut self, cx: &mut Context<N>) {
        self.line.tick(cx);
    }

    /// Runs `does` in a transaction, provided that the key's create revision is still `rev`.
    fn ask_leader<N: NodeAccess>(
        &mut self,
        cx: &mut Context<N>,
        call: &Call,
        question: Question,
        (key, rev): (&Bytes, i64),
        does: RequestOp,
    ) {
        let compare = vec![compare(key, CompareResult::Equal, TargetUnion::CreateRevision(rev))];
        let txn = TxnRequest { compare, success: vec![does], ..TxnRequest::default() };
        self.ask(cx, call, question, MethodId::Txn, &txn);
    }

    fn ask<N: NodeAccess>(
        &mut self,
        cx: &mut Context<N>,
        call: &Call,
        question: Question,
        method: MethodId,
        request: &impl prost::Message,
    ) {
        let asked = cx.ask(ServiceId::Election, method, &call.caller, [request.encode_to_vec().into()]);
        self.asked.insert(asked, (call.id, question));
        cx.stream(call.id, ServiceId::Election);
    }
}

/// Builds a request for the leader's key and value.
fn first_of(prefix: &Bytes) -> RangeRequest {
    RangeRequest { keys_only: false, ..oldest(prefix) }
}

fn won(turn: Turn) -> CampaignResponse {
    let Turn { name, key, lease, created: rev, entered, .. } = turn;
    CampaignResponse { header: Some(entered), leader: Some(LeaderKey { name, key, rev, lease }) }
}

fn answer<N: NodeAccess>(cx: &mut Context<N>, call: CallId, question: Question, heard: Result<Bytes, Status>) {
    match question {
        Question::Proclaim => {
            let txn = heard.and_then(|body| read::<TxnResponse>(&body));
            let txn = txn.and_then(|txn| if txn.succeeded { Ok(txn) } else { Err(other(Code::Unknown, NOT_LEADER)) });
            cx.answer(call, txn.map(|txn| ProclaimResponse { header: txn.header }));
        }
        // Resigning succeeds even if the caller is no longer the leader.
        Question::Resign => {
            let txn = heard.and_then(|body| read::<TxnResponse>(&body));
            cx.answer(call, txn.map(|txn| ResignResponse { header: txn.header }));
        }
        Question::Leader => {
            let range = heard.and_then(|body| read::<RangeResponse>(&body));
            let leader = range.and_then(|RangeResponse { header, kvs, .. }| match kvs.into_iter().next() {
                Some(kv) => Ok(LeaderResponse { header, kv: Some(kv) }),
                None => Err(other(Code::Unknown, "election: no leader")),
            });
            cx.answer(call, leader);
        }
    }
}

fn no_leader_given() -> Status {
    other(Code::Unknown, "\"leader\" field must be provided")
}
