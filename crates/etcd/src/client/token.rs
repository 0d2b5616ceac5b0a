//! Obtains and refreshes the auth token.
//!
//! The client logs in before its first request and again when a server rejects the token. Concurrent requests share one
//! login.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use cetera_proto::cause::Cause;
use cetera_proto::etcdserverpb::{AuthenticateRequest, AuthenticateResponse};
use cetera_proto::services::MethodId;
use http::HeaderValue;
use tokio::task::JoinSet;

use super::{Client, MAX_ATTEMPTS, RETRY_DELAY};
use crate::sync::lock;
use crate::time::{sleep, timeout};
use crate::transport::balancer::Choice;
use crate::{Code, Config, Status};

/// The maximum number of login attempts before the request fails.
const ATTEMPTS: usize = 5;
/// The delay before a login is also sent to the next endpoint. Every request waits for the login, and a stalled or
/// leaderless member can take a long time to fail. The delay leaves time for the deliberately slow password check.
const HEDGE_DELAY: Duration = Duration::from_secs(1);
/// How long to wait for a response after the last attempt has started.
const LOGIN_TIMEOUT: Duration = Duration::from_secs(15);
/// The error of a login whose runtime is shutting down.
const CANCELED: &str = "authentication was canceled";

pub(crate) struct Tokens {
    current: Arc<Mutex<Token>>,
    /// Held while a login is in flight.
    login: tokio::sync::Mutex<()>,
}

/// The auth token that is attached to requests.
#[derive(Clone, Default)]
pub(crate) struct Token {
    /// Incremented on each login, so a rejected request can detect that a newer token already exists.
    generation: u64,
    /// `None` if the client has not logged in or authentication is disabled.
    pub(crate) value: Option<HeaderValue>,
    /// The connection that issued the token. Other members may not know the token yet.
    at: Choice,
}

impl Tokens {
    pub(crate) fn new(config: &Config) -> Tokens {
        let value = config.token.as_deref().and_then(header);
        let current = Arc::new(Mutex::new(Token { value, ..Token::default() }));
        Tokens { current, login: tokio::sync::Mutex::new(()) }
    }

    /// Shares the token with a client on another runtime, which must not wait for a login on this one.
    pub(super) fn with_own_logins(&self) -> Arc<Tokens> {
        Arc::new(Tokens { current: Arc::clone(&self.current), login: tokio::sync::Mutex::new(()) })
    }

    pub(super) fn current(&self) -> Token {
        lock(&self.current).clone()
    }
}

fn header(token: &str) -> Option<HeaderValue> {
    let mut value = HeaderValue::from_str(token).ok().filter(|_| !token.is_empty())?;
    value.set_sensitive(true);
    Some(value)
}

impl Client {
    /// Returns the token to send, logging in first if necessary.
    pub(crate) async fn token(&self) -> Result<Token, Status> {
        let token = self.core.tokens.current();
        if token.generation == 0 && self.core.config.user.is_some() {
            return self.log_in(&token, Choice::Any).await;
        }
        Ok(token)
    }

    /// Refreshes a rejected token. Returns `true` if there is a newer token to retry with.
    ///
    /// On entry, `choice` excludes the connection that rejected the token. On return, it selects the connection that
    /// issued the new one.
    pub(crate) async fn refresh_token(&self, rejected: &Token, choice: &mut Choice) -> Result<bool, Status> {
        if self.core.config.user.is_none() {
            return Ok(false);
        }
        // The member that rejected the token is known to be responsive, so log in there first.
        let rejected_by = if let Choice::Not(id) = *choice { Choice::This(id) } else { Choice::Any };
        *choice = self.log_in(rejected, rejected_by).await?.at;
        Ok(true)
    }

    /// Returns `true` if a failed stream that used the token `used` should be reopened.
    ///
    /// Refreshes the token if necessary. If the login fails with a transient error, it is retried after the next stream
    /// fails.
    pub(crate) async fn should_reopen(&self, status: &Status, used: &Token, choice: &mut Choice) -> bool {
        if !status.needs_new_token() {
            return status.is_transient() || self.is_wrong_member(status);
        }
        match self.refresh_token(used, choice).await {
            Ok(is_newer) => is_newer,
            Err(failed) => failed.is_transient(),
        }
    }

    /// Logs in, starting on the connection `first`, unless another task has already replaced the token `known`.
    async fn log_in(&self, known: &Token, first: Choice) -> Result<Token, Status> {
        // A stream keeps its pending future between calls to `next` without polling it. If that future held the login
        // lock, it would block every other request, so a task takes the lock.
        let mut task = JoinSet::new();
        task.spawn(self.for_shared_task().replace_token(known.generation, first));
        task.join_next().await.and_then(Result::ok).unwrap_or_else(|| Err(Status::broken(CANCELED)))
    }

    async fn replace_token(self, generation: u64, first: Choice) -> Result<Token, Status> {
        let tokens = &self.core.tokens;
        let _guard = tokens.login.lock().await;
        let current = tokens.current();
        if current.generation != generation {
            return Ok(current);
        }
        let (at, value) = self.authenticate(first).await?;
        let token = Token { generation: current.generation + 1, value, at };
        *lock(&tokens.current) = token.clone();
        Ok(token)
    }

    /// Sends staggered logins to the endpoints and returns the first definitive result.
    async fn authenticate(&self, mut choice: Choice) -> Result<(Choice, Option<HeaderValue>), Status> {
        let mut logins = JoinSet::new();
        let mut attempts_left = ATTEMPTS;
        loop {
            if attempts_left > 0 {
                attempts_left -= 1;
                logins.spawn(self.for_shared_task().request_token(std::mem::take(&mut choice)));
            }
            let wait = if attempts_left > 0 { HEDGE_DELAY } else { LOGIN_TIMEOUT };
            let response = timeout(wait, logins.join_next()).await;
            let more_attempts = attempts_left > 0 || !logins.is_empty();
            match response {
                // Without a delay, all attempts could fail before a second endpoint is connected.
                Ok(Some(Ok(Err(status)))) if is_unavailable(&status) && more_attempts => sleep(RETRY_DELAY).await,
                Ok(Some(Ok(response))) => return response,
                Ok(_) => return Err(Status::broken(CANCELED)),
                Err(_elapsed) if attempts_left > 0 => {}
                Err(_elapsed) => return Err(Status::broken("authentication timed out on every endpoint")),
            }
        }
    }

    /// Returns the connection that issued the token, and the token, which is `None` if authentication is disabled.
    async fn request_token(self, choice: Choice) -> Result<(Choice, Option<HeaderValue>), Status> {
        let Some((name, password)) = self.core.config.user.clone() else { return Ok((Choice::Any, None)) };
        let request = AuthenticateRequest { name, password };
        // Send no token, because the server would reject a stale one.
        let none = Token::default();
        let mut response = self.once(choice, MethodId::Authenticate, &none, &request).await;
        // A learner cannot check passwords, and may be the only endpoint connected so far.
        for _ in 0..MAX_ATTEMPTS {
            if !response.as_ref().is_err_and(|status| self.is_wrong_member(status)) {
                break;
            }
            sleep(RETRY_DELAY).await;
            response = self.once(Choice::Any, MethodId::Authenticate, &none, &request).await;
        }
        match response {
            Ok((id, AuthenticateResponse { token, .. })) => Ok((Choice::This(id), header(&token))),
            Err(e) if e.reason() == Cause::AuthNotEnabled => Ok((Choice::Any, None)),
            Err(e) => Err(e),
        }
    }
}

/// Returns `true` if the member is reachable but cannot check a password because it has no leader or is shutting down.
fn is_unavailable(status: &Status) -> bool {
    status.code == Code::Unavailable && !status.unreachable
}
