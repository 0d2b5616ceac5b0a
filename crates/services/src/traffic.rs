//! Implements the Traffic service, a Cetera extension that ranks clients and prefixes, and sets limits on them.
//!
//! Version 0.1.x would stop at an entry that sets a limit, so the first such entry is preceded by a check that the
//! running members support limits, and by an entry that raises the feature level. The allowance of a size limit needs a
//! further level. If any member does not confirm that one, the limit is set without the allowance.

use std::net::IpAddr;

use bytes::Bytes;
use cetera_node::event::Reply;
use cetera_proto::ceterapb::{Limit, LimitListRequest, LimitRemoveRequest, LimitSetRequest};
use cetera_proto::etcdserverpb::FeatureLevelSetRequest;
use cetera_proto::services::MethodId;
use cetera_proto::wire::raft_request;
use cetera_state::ApplyError;
use cetera_state::usage_limits::{self, CLEAR};
use cetera_state::version::{ALLOWANCE_FEATURE_LEVEL, LIMITS_FEATURE_LEVEL};
use prost::Message as _;

use crate::access::{NodeAccess, TrafficCall};
use crate::budget::Category;
use crate::calls::Call;
use crate::calls::wait::traffic::Wait;
use crate::context::{Context, decode};
use crate::service::{CallResult, Service};
use crate::status::{Code, Error, other, unimplemented};
use crate::transport::{CallId, JobOutput, Status};
use crate::usage;

pub(crate) struct Traffic;

impl<N: NodeAccess> Service<N> for Traffic {
    fn request(&mut self, cx: &mut Context<N>, call: Call, body: Bytes) -> CallResult {
        let mut change = match call.method.id {
            MethodId::Top => {
                let request = usage::normalized(decode(body)?).map_err(invalid)?;
                return survey(cx, &call, TrafficCall::Top(request));
            }
            MethodId::LimitList => {
                let LimitListRequest {} = decode(body)?;
                cx.confirm(call.id, Wait::List(Box::new(call)));
                return Ok(());
            }
            MethodId::LimitSet => decode::<LimitSetRequest>(body)?.limit.unwrap_or_default(),
            MethodId::LimitRemove => match decode(body)? {
                LimitRemoveRequest { prefix, client } if client.is_empty() => {
                    Limit { prefix, bytes: CLEAR, keys: CLEAR, ..Limit::default() }
                }
                LimitRemoveRequest { prefix, client } => {
                    let (writes_per_second, reads_per_second, watches) = (CLEAR, CLEAR, CLEAR);
                    Limit { prefix, client, writes_per_second, reads_per_second, watches, ..Limit::default() }
                }
            },
            _ => return Err(unimplemented(call.method)),
        };
        usage_limits::validate(&change).map_err(invalid)?;
        if let Ok(address) = change.client.parse::<IpAddr>() {
            change.client = address.to_canonical().to_string();
        }
        // An older limit with a malformed client must stay removable.
        if !sets_nothing(&change) {
            usage_limits::validate_client(&change.client).map_err(invalid)?;
        }
        change.has_allowance = change.bytes > 0;
        set(cx, call, change)
    }
}

fn set<N: NodeAccess>(cx: &mut Context<N>, call: Call, change: Limit) -> CallResult {
    if cx.published.feature_level >= level_of(&change) {
        return cx.propose(&call, raft_request::LIMIT_SET, &change.encode_to_vec());
    }
    // The read waits for a leader, and ensures that the check uses the current level and members.
    cx.confirm(call.id, Wait::FeatureCheck(Box::new((call, change))));
    Ok(())
}

fn level_of(change: &Limit) -> u64 {
    if change.has_allowance { ALLOWANCE_FEATURE_LEVEL } else { LIMITS_FEATURE_LEVEL }
}

fn sets_nothing(change: &Limit) -> bool {
    let Limit { bytes, keys, writes_per_second, reads_per_second, watches, .. } = *change;
    [bytes, keys, writes_per_second, reads_per_second, watches].iter().all(|it| *it <= 0)
}

pub(crate) fn resume<N: NodeAccess>(cx: &mut Context<N>, call: CallId, wait: Wait, reply: Reply) -> CallResult {
    match (wait, reply) {
        (Wait::List(call), Reply::Read) => survey(cx, &call, TrafficCall::LimitList),
        (Wait::FeatureCheck(_), Reply::Read) if cx.published.migrating => Err(other(
            Code::FailedPrecondition,
            "etcdserver: limits cannot be changed during a migration from etcd; run `cetera migrate finalize` first",
        )),
        (Wait::FeatureCheck(pending), Reply::Read) => {
            // Raising the level for nothing would needlessly rule out a rollback.
            if sets_nothing(&pending.1) && cx.published.feature_level < LIMITS_FEATURE_LEVEL {
                return Err(ApplyError::LimitNotFound.into());
            }
            let level = level_of(&pending.1);
            cx.wait(call, Wait::FeatureCheck(pending));
            cx.node.check_feature_level(cx.ticket(call), level);
            Ok(())
        }
        (Wait::FeatureRaise(pending), Reply::Applied(result)) => {
            result?;
            cx.propose(&pending.0, raft_request::LIMIT_SET, &pending.1.encode_to_vec())
        }
        (_, reply) => Err(cx.reply_to_status(reply)),
    }
}

pub(crate) fn resume_after_job<N: NodeAccess>(
    cx: &mut Context<N>,
    call: CallId,
    wait: Wait,
    result: Result<JobOutput, Status>,
) -> CallResult {
    match (wait, result) {
        (Wait::FeatureCheck(pending), Err(_)) if pending.1.has_allowance => {
            let (call, change) = *pending;
            set(cx, call, Limit { has_allowance: false, ..change })
        }
        (Wait::FeatureCheck(_), Err(status)) if status == Error::NotCapable.into() => Err(other(
            Code::FailedPrecondition,
            "etcdserver: a member runs a release without limits; upgrade every member first",
        )),
        (_, Err(status)) => Err(status),
        (Wait::FeatureCheck(pending), Ok(_)) => {
            let request = FeatureLevelSetRequest { level: level_of(&pending.1) }.encode_to_vec();
            let call = pending.0.clone();
            cx.propose_for(&call, raft_request::FEATURE_LEVEL_SET, &request, Wait::FeatureRaise(pending))
        }
        (_, Ok((revision, body))) => {
            let body = body.into_iter().map(|slice| cx.memory.hold(Category::Responses, slice));
            let body = body.collect::<Result<_, _>>()?;
            cx.respond_job_output(call, (revision, body));
            Ok(())
        }
    }
}

fn survey<N: NodeAccess>(cx: &mut Context<N>, call: &Call, request: TrafficCall) -> CallResult {
    cx.wait(call.id, Wait::Survey);
    let token = call.caller.token().filter(|_| cx.published.auth.is_enabled());
    cx.node.serve_traffic(cx.ticket(call.id), request, token);
    Ok(())
}

fn invalid(problem: &str) -> Status {
    other(Code::InvalidArgument, format!("etcdserver: {problem}"))
}
