//! Implements the Maintenance service: status, alarms, hashes, snapshots, leadership transfer and downgrades.

mod alarm;
mod downgrade;
mod snapshot;

use bytes::Bytes;
use cetera_node::event::{Event, Rejection, Reply};
use cetera_node::published::Published;
use cetera_proto::etcdserverpb::{
    AlarmMember, AlarmType, DowngradeInfo, HashKvRequest, HashKvResponse, HashResponse, MoveLeaderRequest,
    StatusResponse,
};
use cetera_proto::services::MethodId;
use cetera_state::auth::Requirement;
use cetera_state::version::Version;
use prost::Message as _;

use self::snapshot::SnapshotStream;
use crate::access::{NodeAccess, WorkKind};
use crate::calls::wait::maintenance::Wait;
use crate::calls::{Call, IdMap};
use crate::context::{Context, decode};
use crate::service::{CallResult, Service};
use crate::status::{Error, unimplemented};
use crate::transport::{CallId, JobOutput, Status};

/// Returns the storage version, which equals the cluster version once all members have reported theirs (V-3). Returns
/// `None` until then.
pub fn storage_version(published: &Published) -> Option<&str> {
    let version = &*published.cluster_version;
    (Version::parse(version)? > Version::CLUSTER_MIN).then_some(version)
}

#[derive(Default)]
pub(crate) struct Maintenance {
    snapshots: IdMap<SnapshotStream>,
}

impl<N: NodeAccess> Service<N> for Maintenance {
    fn request(&mut self, cx: &mut Context<N>, call: Call, body: Bytes) -> CallResult {
        match call.method.id {
            MethodId::Alarm => alarm::alarm(cx, call, body),
            MethodId::Status => {
                let body = status(cx);
                cx.respond_message(call.id, &body);
                Ok(())
            }
            MethodId::Defragment => {
                // There is nothing to defragment (M-3). The response has no header (G-14).
                cx.respond(call.id, Vec::new());
                Ok(())
            }
            MethodId::Hash => hash(cx, call.id),
            MethodId::HashKv => hash_kv(cx, call.id, body),
            MethodId::Snapshot => self.snapshot(cx, call, body),
            MethodId::MoveLeader => move_leader(cx, call.id, body),
            MethodId::Downgrade => downgrade::downgrade(cx, call, body),
            _ => Err(unimplemented(call.method)),
        }
    }

    fn cancel(&mut self, _: &mut Context<N>, call: CallId) {
        self.snapshots.remove(&call);
    }

    fn full(&mut self, cx: &mut Context<N>, call: CallId) {
        if let Some(stream) = self.snapshots.get_mut(&call) {
            stream.paused_since_ms = Some(cx.node.now_ms());
        }
    }

    fn drained(&mut self, cx: &mut Context<N>, call: CallId) {
        self.resume_snapshot(cx, call);
    }

    fn on_job_result(&mut self, cx: &mut Context<N>, call: CallId, piece: Result<JobOutput, Status>) {
        self.snapshot_piece(cx, call, piece.map(|(_, messages)| messages));
    }
}

impl Maintenance {
    pub(crate) fn resume<N: NodeAccess>(
        &mut self,
        cx: &mut Context<N>,
        call: CallId,
        wait: Wait,
        reply: Reply,
    ) -> CallResult {
        match (wait, reply) {
            (Wait::Alarm(waiting), Reply::Applied(result)) => alarm::resume(cx, waiting.0, waiting.1, result?),
            (Wait::Downgrade(request), Reply::Read) => downgrade::serve(cx, *request),
            (Wait::DowngradeSet, Reply::Applied(result)) => {
                result?;
                downgrade::respond(cx, call)
            }
            (Wait::Transfer, Reply::Transferred(_)) => {
                // The response has no header (G-14).
                cx.respond(call, Vec::new());
                Ok(())
            }
            (Wait::Snapshot(caller), Reply::Exported(state)) => {
                // The export is newer than the state that admitted the caller.
                cx.check(&caller, Requirement::Root)?;
                self.serve_snapshot(cx, call, *state)
            }
            (Wait::Transfer, Reply::Rejected(Rejection::Timeout)) => Err(Error::TimeoutLeaderTransfer.into()),
            (_, reply) => Err(cx.reply_to_status(reply)),
        }
    }
}

/// Builds the Status response (M-2).
fn status<N: NodeAccess>(cx: &Context<N>) -> StatusResponse {
    let published = &cx.published;
    let mut errors: Vec<_> = cx.conditions.iter().filter_map(|it| it.row().error).map(str::to_owned).collect();
    errors.extend(published.alarms.iter().map(alarm_text));
    StatusResponse {
        header: None,
        version: Version::SERVER.to_string(),
        db_size: published.db_bytes as i64,
        leader: published.leader,
        raft_index: published.committed_index,
        raft_term: published.term,
        raft_applied_index: published.applied_index,
        errors,
        db_size_in_use: published.db_bytes as i64,
        is_learner: published.is_learner,
        storage_version: storage_version(published).unwrap_or_default().to_owned(),
        db_size_quota: cx.settings.quota_bytes.map_or(-1, |bytes| bytes as i64),
        downgrade_info: Some(DowngradeInfo {
            enabled: published.downgrade_target.is_some(),
            target_version: published.downgrade_target.as_deref().unwrap_or_default().to_string(),
        }),
    }
}

/// Formats an alarm in protobuf text format, which omits zero fields.
fn alarm_text(alarm: &AlarmMember) -> String {
    let member = (alarm.member_id != 0).then(|| format!("memberID:{}", alarm.member_id));
    let kind = AlarmType::try_from(alarm.alarm).ok().filter(|kind| *kind != AlarmType::None);
    let kind = kind.map(|kind| format!("alarm:{}", kind.as_str_name()));
    member.into_iter().chain(kind).collect::<Vec<_>>().join(" ")
}

/// Handles Hash (M-4), which tests use to compare members.
fn hash<N: NodeAccess>(cx: &mut Context<N>, call: CallId) -> CallResult {
    cx.work(call, WorkKind::Hash, |view| {
        let hash = view.hash_kv(0)?;
        Ok(HashResponse { header: None, hash: hash.hash }.encode_to_vec().into())
    })
}

/// Handles HashKV (M-5).
fn hash_kv<N: NodeAccess>(cx: &mut Context<N>, call: CallId, body: Bytes) -> CallResult {
    let HashKvRequest { revision } = decode(body)?;
    cx.work(call, WorkKind::Hash, move |view| {
        let found = view.hash_kv(revision)?;
        let response = HashKvResponse {
            header: None,
            hash: found.hash,
            compact_revision: found.compact_revision,
            hash_revision: found.hash_revision,
        };
        Ok(response.encode_to_vec().into())
    })
}

/// Handles MoveLeader (M-7), which responds once the target is the leader. A transfer to the current leader changes
/// nothing.
fn move_leader<N: NodeAccess>(cx: &mut Context<N>, call: CallId, body: Bytes) -> CallResult {
    let MoveLeaderRequest { target_id: to } = decode(body)?;
    let published = &cx.published;
    if published.leader != published.member_id {
        return Err(Error::NotLeader.into());
    }
    if !published.members.iter().any(|member| member.id == to && !member.is_learner) {
        return Err(Error::BadLeaderTransferee.into());
    }
    cx.node.send(Event::Transfer { ticket: Some(cx.ticket(call)), to });
    cx.wait(call, Wait::Transfer);
    Ok(())
}
