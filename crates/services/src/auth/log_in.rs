//! Implements Authenticate, which exchanges a password for a token.
//!
//! After a read confirmation, a background thread compares the password with the stored hash. The entry that assigns
//! the token then goes into the Raft log without the password. If the user's password has changed by the time that
//! entry is applied, the login starts over. Rejecting an unknown user takes as long as rejecting a wrong password.

use std::sync::Arc;

use bytes::Bytes;
use cetera_mvcc::View;
use cetera_proto::etcdserverpb::{AuthenticateRequest, AuthenticateResponse, InternalAuthenticateRequest};
use cetera_proto::wire::raft_request;
use cetera_state::Applied;
use cetera_state::auth::{AuthError, TokenEffect};
use prost::Message as _;

use super::log_rejected_login;
use crate::access::{NodeAccess, WorkKind};
use crate::caller::Caller;
use crate::calls::Call;
use crate::calls::wait::auth::{LogIn, Wait};
use crate::context::{Context, decode};
use crate::service::CallResult;
use crate::status::Error;
use crate::transport::CallId;

/// Maximum number of attempts per login. A user whose password changes faster than that has no use for a token.
const TRIES_MAX: u32 = 5;

pub(super) fn begin<N: NodeAccess>(cx: &mut Context<N>, call: Call, body: Bytes) -> CallResult {
    let AuthenticateRequest { name, password } = decode(body)?;
    // Ignore the caller's credentials, so that an expired token does not prevent it from getting a new one.
    let call = Call { caller: Caller::default(), ..call };
    let id = call.id;
    cx.confirm(id, Wait::LogIn(Box::new(LogIn { call, name, password, hash: None, tries: 0 })));
    Ok(())
}

/// Compares the password with the hash in the confirmed state.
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
        return assign_locally(cx, &log_in, &simple_token);
    }
    let request = InternalAuthenticateRequest { name: log_in.name.clone(), password: String::new(), simple_token };
    let call = log_in.call.clone();
    cx.propose_for(&call, raft_request::AUTHENTICATE, &request.encode_to_vec(), Wait::LogIn(log_in))
}

/// Issues a token without a log entry, so that an operator can save the snapshot of a member that has lost its data
/// directory. Such a member applies nothing more, and only a sole voter gets past the read confirmation.
fn assign_locally<N: NodeAccess>(cx: &mut Context<N>, log_in: &LogIn, prefix: &str) -> CallResult {
    let current = cx.published.auth.credentials(&log_in.name).ok();
    let current = current.filter(|it| Some(&it.password_hash) == log_in.hash.as_ref()).ok_or(Error::AuthOldRevision)?;
    let token = cx.logins.sign(&log_in.name, &current, cx.node.unix_ms()).unwrap_or_else(|| {
        let token = format!("{prefix}.0");
        cx.logins.apply(&[TokenEffect::Assigned { token: token.clone(), user: log_in.name.clone() }], cx.node.now_ms());
        token
    });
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
