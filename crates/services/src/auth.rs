//! Implements the Auth service: logins, and reading and changing users and roles.
//!
//! Queries are served from the local state after a read confirmation. Changes go through the Raft log, with passwords
//! hashed beforehand. Version 0.1.0a would stop at such an entry, so the first change checks that the running
//! members support auth and raises the feature level in the log. Later changes skip that check, and so does a
//! migrating cluster: all its members support auth, and raising the level would finalize it.

mod log_in;
pub(crate) mod sizes;

use std::sync::Arc;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use cetera_mvcc::View;
use cetera_node::event::Reply;
use cetera_proto::etcdserverpb as pb;
use cetera_proto::services::MethodId;
use cetera_proto::wire::raft_request;
use cetera_state::version::AUTH_FEATURE_LEVEL;
use prost::Message;

use crate::access::{NodeAccess, WorkKind};
use crate::calls::Call;
use crate::calls::wait::auth::{AuthCall, Wait};
use crate::context::{Context, decode};
use crate::log::{Level, LogLine};
use crate::logins::passwords::PASSWORD_BYTES_MAX;
use crate::service::{CallResult, Service};
use crate::status::{Code, Error, other, unimplemented};
use crate::summary::UNKNOWN_USER;
use crate::transport::{CallId, JobOutput, Status};

pub(crate) struct Auth;

impl<N: NodeAccess> Service<N> for Auth {
    fn request(&mut self, cx: &mut Context<N>, call: Call, body: Bytes) -> CallResult {
        match call.method.id {
            MethodId::Authenticate => log_in::begin(cx, call, body),
            MethodId::AuthStatus | MethodId::UserGet | MethodId::UserList | MethodId::RoleGet | MethodId::RoleList => {
                cx.confirm(call.id, Wait::Read(Box::new(AuthCall { call, body })));
                Ok(())
            }
            _ => {
                sizes::check(&cx.published.auth, call.method.id, &body, sizes::RECORD_BYTES_MAX)?;
                change(cx, AuthCall { call, body })
            }
        }
    }
}

pub(crate) fn resume<N: NodeAccess>(cx: &mut Context<N>, call: CallId, wait: Wait, reply: Reply) -> CallResult {
    match (wait, reply) {
        (Wait::Read(pending), Reply::Read) => serve_query(cx, *pending),
        (Wait::FeatureCheck(pending), Reply::Read) => {
            let ticket = cx.ticket(call);
            cx.wait(call, Wait::FeatureCheck(pending));
            cx.node.check_feature_level(ticket, AUTH_FEATURE_LEVEL);
            Ok(())
        }
        (Wait::FeatureRaise(pending), Reply::Applied(result)) => {
            result?;
            change(cx, *pending)
        }
        (Wait::LogIn(log_in), Reply::Read) => log_in::compare(cx, log_in),
        (Wait::LogIn(log_in), Reply::Applied(result)) => log_in::logged_in(cx, call, log_in, result?),
        (_, reply) => Err(cx.reply_to_status(reply)),
    }
}

pub(crate) fn resume_after_job<N: NodeAccess>(
    cx: &mut Context<N>,
    wait: Wait,
    result: Result<JobOutput, Status>,
) -> CallResult {
    match wait {
        Wait::FeatureCheck(pending) => {
            result?;
            let request = pb::FeatureLevelSetRequest { level: AUTH_FEATURE_LEVEL }.encode_to_vec();
            let call = pending.call.clone();
            cx.propose_for(&call, raft_request::FEATURE_LEVEL_SET, &request, Wait::FeatureRaise(pending))
        }
        Wait::Hash { pending, .. } => {
            let (_, hash) = result?;
            propose_hashed(cx, &pending, &hash.concat())
        }
        Wait::Compared { log_in, .. } => {
            result.map_err(|status| log_in::reject(cx, &log_in.name, status))?;
            log_in::assign(cx, log_in)
        }
        Wait::Read(_) | Wait::FeatureRaise(_) | Wait::LogIn(_) => {
            Err(other(Code::Internal, "received a background job result that the RPC did not request"))
        }
    }
}

/// Serves a query after its read is confirmed. The caller is authorized against the same state that produces the
/// response.
fn serve_query<N: NodeAccess>(cx: &mut Context<N>, AuthCall { call, body }: AuthCall) -> CallResult {
    let auth = Arc::clone(&cx.published.auth);
    let user = if auth.is_enabled() { Some(cx.identify(&call.caller)?) } else { None };
    let identity = user.as_ref().map_or(cetera_state::auth::Identity::ANONYMOUS, |user| user.identity(&auth));
    let to_status = |error| Status::from(Error::from(error));
    match call.method.id {
        MethodId::AuthStatus => cx.respond_message(call.id, &auth.status()),
        MethodId::UserGet => {
            let pb::AuthUserGetRequest { name } = decode(body)?;
            cx.respond_message(call.id, &auth.user_get(identity, &name).map_err(to_status)?);
        }
        MethodId::UserList => cx.respond_message(call.id, &auth.user_list(identity).map_err(to_status)?),
        MethodId::RoleGet => {
            let pb::AuthRoleGetRequest { role } = decode(body)?;
            cx.respond_message(call.id, &auth.role_get(identity, &role).map_err(to_status)?);
        }
        MethodId::RoleList => cx.respond_message(call.id, &auth.role_list(identity).map_err(to_status)?),
        _ => return Err(unimplemented(call.method)),
    }
    Ok(())
}

/// Proposes a change, once the feature level allows it.
fn change<N: NodeAccess>(cx: &mut Context<N>, pending: AuthCall) -> CallResult {
    if cx.published.feature_level < AUTH_FEATURE_LEVEL && !cx.published.migrating {
        // The read waits for a leader, and ensures that the check uses the current member list.
        cx.confirm(pending.call.id, Wait::FeatureCheck(Box::new(pending)));
        return Ok(());
    }
    let AuthCall { call, body } = &pending;
    let (field, request) = match call.method.id {
        MethodId::UserAdd | MethodId::UserChangePassword => return with_password(cx, pending),
        MethodId::AuthEnable => read::<pb::AuthEnableRequest>(body, raft_request::AUTH_ENABLE),
        MethodId::AuthDisable => read::<pb::AuthDisableRequest>(body, raft_request::AUTH_DISABLE),
        MethodId::UserDelete => read::<pb::AuthUserDeleteRequest>(body, raft_request::AUTH_USER_DELETE),
        MethodId::UserGrantRole => read::<pb::AuthUserGrantRoleRequest>(body, raft_request::AUTH_USER_GRANT_ROLE),
        MethodId::UserRevokeRole => read::<pb::AuthUserRevokeRoleRequest>(body, raft_request::AUTH_USER_REVOKE_ROLE),
        MethodId::RoleAdd => read::<pb::AuthRoleAddRequest>(body, raft_request::AUTH_ROLE_ADD),
        MethodId::RoleDelete => read::<pb::AuthRoleDeleteRequest>(body, raft_request::AUTH_ROLE_DELETE),
        MethodId::RoleGrantPermission => {
            read::<pb::AuthRoleGrantPermissionRequest>(body, raft_request::AUTH_ROLE_GRANT_PERMISSION)
        }
        MethodId::RoleRevokePermission => {
            read::<pb::AuthRoleRevokePermissionRequest>(body, raft_request::AUTH_ROLE_REVOKE_PERMISSION)
        }
        _ => Err(unimplemented(call.method)),
    }?;
    cx.propose(call, field, &request)
}

/// Returns the Raft log field for a request, and the request encoded again without unknown fields.
///
/// An entry that cannot be decoded stops every member. Apply decodes these requests one level deeper than this service
/// does, so unknown groups nested up to the decoder's recursion limit would pass here and fail there.
fn read<M: Message + Default>(body: &Bytes, field: u32) -> Result<(u32, Vec<u8>), Status> {
    decode::<M>(body.clone()).map(|request| (field, request.encode_to_vec()))
}

/// Handles UserAdd and UserChangePassword. A password is hashed on a background thread before the change is proposed.
fn with_password<N: NodeAccess>(cx: &mut Context<N>, pending: AuthCall) -> CallResult {
    let password = match pending.call.method.id {
        MethodId::UserAdd => {
            let request: pb::AuthUserAddRequest = decode(pending.body.clone())?;
            let has_none = request.options.is_some_and(|options| options.no_password);
            (!has_none).then_some(request.password)
        }
        _ => {
            let request: pb::AuthUserChangePasswordRequest = decode(pending.body.clone())?;
            Some(request.password).filter(|password| !password.is_empty())
        }
    };
    let Some(password) = password else { return propose_hashed(cx, &pending, b"") };
    if password.len() > PASSWORD_BYTES_MAX {
        return Err(other(Code::Unknown, "bcrypt: password length exceeds 72 bytes"));
    }
    let call = pending.call.id;
    let (awaited, logins) = (Arc::new(()), Arc::clone(&cx.logins));
    let still = Arc::downgrade(&awaited);
    cx.wait(call, Wait::Hash { pending: Box::new(pending), _awaited: awaited });
    let hash = move |_: &View| match still.upgrade() {
        Some(_) => Ok((0, vec![logins.passwords.hash(&password, logins.generate_salt()).into()])),
        None => Err(Error::Canceled.into()),
    };
    cx.node.run_job(WorkKind::Password, cx.ticket(call), Box::new(hash));
    Ok(())
}

/// Proposes the change with the password hash, if there is one. The plaintext password never enters the log.
fn propose_hashed<N: NodeAccess>(cx: &mut Context<N>, AuthCall { call, body }: &AuthCall, hash: &[u8]) -> CallResult {
    let (field, request) = match call.method.id {
        MethodId::UserAdd => {
            let mut request: pb::AuthUserAddRequest = decode(body.clone())?;
            request.password.clear();
            request.hashed_password = BASE64_STANDARD.encode(hash);
            (raft_request::AUTH_USER_ADD, request.encode_to_vec())
        }
        _ => {
            let mut request: pb::AuthUserChangePasswordRequest = decode(body.clone())?;
            request.password.clear();
            // As in etcd, a client may send a hash instead of a password.
            if !hash.is_empty() {
                request.hashed_password = BASE64_STANDARD.encode(hash);
            }
            (raft_request::AUTH_USER_CHANGE_PASSWORD, request.encode_to_vec())
        }
    };
    cx.propose(call, field, &request)
}

fn log_rejected_login<N: NodeAccess>(cx: &Context<N>, user: &str, why: &str) {
    let line = LogLine::new(Level::Warning, "invalid authentication was requested");
    // A name that no user has may be a password in the wrong place.
    let user = if cx.published.auth.has_user(user) { user } else { UNKNOWN_USER };
    cx.node.log(&line.with("user", user).with("error", why));
}
