//! Implements Authenticate, which exchanges a password for a token.
//!
//! After a read confirmation, a background thread compares the password with the stored hash. The entry that assigns
//! the token then goes into the Raft log without the password. If the user's password has changed by the time that
//! entry is applied, the login starts over. Rejecting an unknown user takes as long as rejecting a wrong password.
//!
//! A member that has lost its data directory can neither confirm a read nor apply an entry, but may hold the last copy
//! of the data. So that an operator can save a snapshot, it logs in a user with the root role by itself, unless the
//! other members have a quorum. The password may have changed since, so no other member accepts that token.

use std::sync::Arc;

use bytes::Bytes;
use cetera_mvcc::View;
use cetera_proto::etcdserverpb::{AuthenticateRequest, AuthenticateResponse, InternalAuthenticateRequest};
use cetera_proto::wire::raft_request;
use cetera_state::Applied;
use cetera_state::auth::{AuthError, Identity, Requirement};
use prost::Message as _;

use super::log_rejected_login;
use crate::access::{NodeAccess, WorkKind};
use crate::caller::Caller;
use crate::calls::Call;
use crate::calls::wait::auth::{LogIn, Wait};
use crate::context::{Context, decode};
use crate::service::CallResult;
use crate::status::{Code, Error, other};
use crate::transport::{CallId, Status};

/// Maximum number of attempts per login. A user whose password changes faster than that has no use for a token.
const TRIES_MAX: u32 = 5;
const UNCONFIRMED_REJECTION: &str =
    "etcdserver: authentication failed: this member accepts only the password from before it lost its data directory";

pub(super) fn begin<N: NodeAccess>(cx: &mut Context<N>, call: Call, body: Bytes) -> CallResult {
    let AuthenticateRequest { name, password } = decode(body)?;
    // Ignore the caller's credentials, so that an expired token does not prevent it from getting a new one.
    let call = Call { caller: Caller::default(), ..call };
    let log_in = Box::new(LogIn { call, name, password, hash: None, tries: 0 });
    if is_rescue(cx, &log_in.name) {
        return compare(cx, log_in);
    }
    cx.confirm(log_in.call.id, Wait::LogIn(log_in));
    Ok(())
}

/// Returns whether a user's login skips the read confirmation. The only member of a cluster passes it anyway.
fn is_rescue<N: NodeAccess>(cx: &Context<N>, user: &str) -> bool {
    let (published, auth) = (&cx.published, &cx.published.auth);
    published.directory_loss.is_some()
        && published.members.len() > 1
        && cx.logins.allows_rescue()
        && auth.is_enabled()
        && auth.check(Identity { user, revision: auth.revision() }, Requirement::Root).is_ok()
}

/// Logs a failed comparison, and returns the error. Unless the state was confirmed, another member may accept the
/// password.
pub(super) fn reject<N: NodeAccess>(cx: &Context<N>, user: &str, status: Status) -> Status {
    log_rejected_login(cx, user, &status.message);
    let is_unconfirmed = cx.published.directory_loss.is_some() && cx.published.members.len() > 1;
    if is_unconfirmed && status == Error::AuthFailed.into() {
        return other(Code::Unavailable, UNCONFIRMED_REJECTION);
    }
    status
}

/// Compares the password with the stored hash.
pub(super) fn compare<N: NodeAccess>(cx: &mut Context<N>, mut log_in: Box<LogIn>) -> CallResult {
    log_in.tries += 1;
    log_in.hash = match cx.published.auth.credentials(&log_in.name) {
        Ok(found) => Some(found.password_hash),
        Err(AuthError::AuthFailed) => None,
        Err(error) => {
            if error != AuthError::AuthNotEnabled {
                log_rejected_login(cx, &log_in.name, Error::from(error).row().1);
            }
            return Err(Error::from(error).into());
        }
    };
    let (logins, call) = (Arc::clone(&cx.logins), log_in.call.id);
    if log_in.hash.as_ref().is_some_and(|hash| logins.passwords.is_known(&log_in.password, hash)) {
        return assign(cx, log_in);
    }
    let (password, hash) = (log_in.password.clone(), log_in.hash.clone());
    let awaited = Arc::new(());
    let still = Arc::downgrade(&awaited);
    cx.wait(call, Wait::Compared { log_in, _awaited: awaited });
    let compare = move |_: &View| match still.upgrade() {
        Some(_) if logins.passwords.compare(&password, hash.as_deref()) => Ok((0, Vec::new())),
        Some(_) => Err(Error::AuthFailed.into()),
        None => Err(Error::Canceled.into()),
    };
    cx.node.run_job(WorkKind::Password, cx.ticket(call), Box::new(compare));
    Ok(())
}

/// Proposes the entry that assigns a token, after the password has been verified.
pub(super) fn assign<N: NodeAccess>(cx: &mut Context<N>, log_in: Box<LogIn>) -> CallResult {
    let simple_token = cx.logins.generate_token()?;
    if cx.published.directory_loss.is_some() {
        return assign_locally(cx, &log_in);
    }
    let request = InternalAuthenticateRequest { name: log_in.name.clone(), password: String::new(), simple_token };
    let call = log_in.call.clone();
    cx.propose_for(&call, raft_request::AUTHENTICATE, &request.encode_to_vec(), Wait::LogIn(log_in))
}

/// Issues a token without a log entry.
fn assign_locally<N: NodeAccess>(cx: &mut Context<N>, log_in: &LogIn) -> CallResult {
    let current = cx.published.auth.credentials(&log_in.name).ok();
    current.filter(|it| Some(&it.password_hash) == log_in.hash.as_ref()).ok_or(Error::AuthOldRevision)?;
    let token = cx.logins.assign_local(&log_in.name, cx.node.now_ms());
    cx.respond_message(log_in.call.id, &AuthenticateResponse { header: None, token });
    Ok(())
}

/// Responds with the assigned token, or starts over if the password has changed in the meantime.
pub(super) fn logged_in<N: NodeAccess>(
    cx: &mut Context<N>,
    call: CallId,
    log_in: Box<LogIn>,
    applied: Applied,
) -> CallResult {
    let current = cx.published.auth.credentials(&log_in.name).ok();
    if let Some(current) = current.filter(|current| Some(&current.password_hash) == log_in.hash.as_ref()) {
        let Some(token) = cx.logins.sign(&log_in.name, &current, cx.node.unix_ms()) else {
            return cx.respond_applied(call, Ok(applied));
        };
        cx.respond_message(call, &AuthenticateResponse { header: None, token });
        return Ok(());
    }
    if log_in.tries >= TRIES_MAX { Err(Error::AuthOldRevision.into()) } else { compare(cx, log_in) }
}
