//! The token of a user: earned with a password before the first call, by one caller for all, and again when a server no
//! longer knows it.

use super::Client;
use super::call::{MAX_ATTEMPTS, PAUSE};
use crate::transport::balancer::{Choice, lock};
use crate::{Code, Config, Status};
use cetera_proto::etcdserverpb::{AuthenticateRequest, AuthenticateResponse};
use cetera_proto::services::MethodId;
use http::HeaderValue;
use std::sync::Mutex;
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

/// Attempts to log in at endpoints that do not answer, before the call that needs it fails.
const ATTEMPTS: usize = 5;
/// A login that is not answered for so long is tried at the next endpoint as well: all calls wait for it, and a member that
/// stands still or has lost its leader says nothing for long. Members may need a moment, as each password is costly to check.
const PATIENCE: Duration = Duration::from_secs(1);
/// After so long there will be no answer.
const LONGEST: Duration = Duration::from_secs(15);

pub(crate) struct Tokens {
    current: Mutex<Token>,
    /// Held by the one who logs in.
    login: tokio::sync::Mutex<()>,
}

/// What requests carry.
#[derive(Clone, Default)]
pub(crate) struct Token {
    /// Grows with each login, so that one who was refused knows whether another has logged in since.
    generation: u64,
    /// None: not logged in, or users are off.
    pub(crate) value: Option<HeaderValue>,
    /// Where it was earned: others may hear of it later.
    at: Choice,
}

impl Tokens {
    pub(crate) fn new(config: &Config) -> Tokens {
        let value = config.token.as_deref().and_then(header);
        Tokens { current: Mutex::new(Token { value, ..Token::default() }), login: tokio::sync::Mutex::new(()) }
    }
}

fn header(token: &str) -> Option<HeaderValue> {
    let mut value = HeaderValue::from_str(token).ok().filter(|_| !token.is_empty())?;
    value.set_sensitive(true);
    Some(value)
}

impl Client {
    /// The token to send, earned first if there is a password and none has been earned yet.
    pub(crate) async fn token(&self) -> Result<Token, Status> {
        let token = lock(&self.core.tokens.current).clone();
        if token.generation == 0 && self.core.config.user.is_some() {
            return self.log_in(&token, Choice::Any).await;
        }
        Ok(token)
    }

    /// After a refusal of `refused`: true if there is a newer one to try. `choice` rules out the connection that refused it;
    /// it becomes the one where the new token was earned.
    pub(crate) async fn renew_token(&self, refused: &Token, choice: &mut Choice) -> Result<bool, Status> {
        if self.core.config.user.is_none() {
            return Ok(false);
        }
        // Who refuses is there and answers, which others may not.
        let refuser = if let Choice::Not(id) = *choice { Choice::This(id) } else { Choice::Any };
        *choice = self.log_in(refused, refuser).await?.at;
        Ok(true)
    }

    /// After a stream broke off that was opened with `used`: true if another may succeed. If a new token is wanted it is
    /// earned here; a login that fails for now, while there is no leader for example, is tried again after the next stream.
    pub(crate) async fn may_open_again(&self, status: &Status, used: &Token, choice: &mut Choice) -> bool {
        if !status.wants_new_token() {
            return status.is_transient() || self.asked_wrong_member(status);
        }
        match self.renew_token(used, choice).await {
            Ok(is_newer) => is_newer,
            Err(failed) => failed.is_transient(),
        }
    }

    /// Logs in, first at the connection that is chosen, unless somebody else has done so since `known`.
    async fn log_in(&self, known: &Token, first: Choice) -> Result<Token, Status> {
        let tokens = &self.core.tokens;
        let _turn = tokens.login.lock().await;
        let current = lock(&tokens.current).clone();
        if current.generation != known.generation {
            return Ok(current);
        }
        let (at, value) = self.authenticate(first).await?;
        let token = Token { generation: current.generation + 1, value, at };
        *lock(&tokens.current) = token.clone();
        Ok(token)
    }

    /// Asks one endpoint after the other, and takes the first answer that says whether the password is good.
    async fn authenticate(&self, mut choice: Choice) -> Result<(Choice, Option<HeaderValue>), Status> {
        let mut asked = JoinSet::new();
        let mut attempts_left = ATTEMPTS;
        loop {
            if attempts_left > 0 {
                attempts_left -= 1;
                asked.spawn(self.for_all().ask_for_token(std::mem::take(&mut choice)));
            }
            let patience = if attempts_left > 0 { PATIENCE } else { LONGEST };
            let answer = timeout(patience, asked.join_next()).await;
            let another_may_answer = attempts_left > 0 || !asked.is_empty();
            match answer {
                Ok(Some(Ok(Err(status)))) if serves_nobody_now(&status) && another_may_answer => {}
                Ok(Some(Ok(answer))) => return answer,
                // The runtime ends.
                Ok(_) => return Err(Status::broken("the login was given up")),
                Err(_late) if attempts_left > 0 => {}
                Err(_late) => return Err(Status::broken("no endpoint answers a login")),
            }
        }
    }

    /// Where the token is known, and the token; none if the server's users are off.
    async fn ask_for_token(self, choice: Choice) -> Result<(Choice, Option<HeaderValue>), Status> {
        let Some((name, password)) = self.core.config.user.clone() else { return Ok((Choice::Any, None)) };
        let request = AuthenticateRequest { name, password };
        // Asked without a token: an old one would be refused.
        let none = Token::default();
        let mut answer = self.once(choice, MethodId::Authenticate, &none, &request).await;
        // A learner cannot check passwords, and may be the only endpoint that is connected so far.
        for _ in 0..MAX_ATTEMPTS {
            if !answer.as_ref().is_err_and(|status| self.asked_wrong_member(status)) {
                break;
            }
            sleep(PAUSE).await;
            answer = self.once(Choice::Any, MethodId::Authenticate, &none, &request).await;
        }
        match answer {
            Ok((id, AuthenticateResponse { token, .. })) => Ok((Choice::This(id), header(&token))),
            Err(e) if e.message == "etcdserver: authentication is not enabled" => Ok((Choice::Any, None)),
            Err(e) => Err(e),
        }
    }
}

/// True if an endpoint was reached that cannot say whether a password is good: it has no leader, or is going away.
fn serves_nobody_now(status: &Status) -> bool {
    status.code == Code::Unavailable && !status.unreachable
}
