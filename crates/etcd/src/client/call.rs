//! One call: which endpoint, which metadata, when to try again.
//!
//! A write is repeated only if no server acted on it. A read is repeated while what went wrong may pass. Both stop when
//! the call's time is up.

use super::{Client, Token};
use crate::config::FailedAttempt;
use crate::transport::balancer::Choice;
use crate::transport::connection::Connection;
use crate::transport::message::encode;
use crate::transport::stream::{Receiver, Sender, stream, unary};
use crate::{Code, Status};
use ::bytes::Bytes;
use cetera_proto::services::MethodId;
use http::{HeaderMap, HeaderValue};
use prost::Message;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout_at};
use tracing::{Instrument, debug, debug_span};

/// Attempts of one call (clientv3 `defaultUnaryMaxRetries`).
pub(super) const MAX_ATTEMPTS: u32 = 100;
/// Pause before another attempt once every endpoint had its turn (clientv3 `defaultBackoffWaitBetween`).
pub(super) const PAUSE: Duration = Duration::from_millis(25);

/// A server watches the time of a call too, and may end it a little before our own timer does.
const TIMER_SLACK: Duration = Duration::from_millis(20);

/// Whether a call that may have reached a server may be sent again.
#[derive(Copy, Clone, Debug, Eq, PartialEq)]
pub enum Repeat {
    /// It changes nothing.
    Yes,
    /// It may have taken effect.
    No,
}

impl Client {
    /// Logs in now, as the first call would: tells whether the password is good before there is anything to do. Sends
    /// nothing if there is no password.
    pub async fn log_in_raw(&self) -> Result<(), Status> {
        self.token().await.map(drop)
    }

    /// Sends `request` and waits for its answer, from whichever endpoint answers first in turn.
    pub(crate) async fn unary<Q: Message, S: Message + Default>(
        &self,
        method: MethodId,
        repeat: Repeat,
        request: &Q,
    ) -> Result<S, Status> {
        let (bytes, limit) = (request.encoded_len(), self.core.config.max_send_bytes);
        if bytes > limit {
            let text = format!("trying to send message larger than max ({bytes} vs. {limit})");
            return Err(Status::new(Code::ResourceExhausted, text));
        }
        let encoded = encode(request);
        let deadline = self.scope.timeout.map(|timeout| Instant::now() + timeout);
        let span = debug_span!("etcd", method = method.method().path);
        let attempts = self.attempts(method, repeat, encoded, deadline).instrument(span);
        let Some(deadline) = deadline else { return attempts.await };
        match timeout_at(deadline, attempts).await {
            Ok(answer) => answer,
            Err(_late) => {
                let mut status = Status::deadline();
                if self.core.balancer.pick(Choice::Any).is_none() {
                    // That no endpoint answers is why the time ran out.
                    status = Status { unreachable: true, message: self.core.balancer.failures(), ..status };
                }
                self.report(method, "", 0, &status);
                Err(status)
            }
        }
    }

    async fn attempts<S: Message + Default>(
        &self,
        method: MethodId,
        repeat: Repeat,
        request: Bytes,
        deadline: Option<Instant>,
    ) -> Result<S, Status> {
        let mut attempt = 0;
        let mut choice = Choice::Any;
        loop {
            let token = self.token().await?;
            let connection = self.connection(choice).await?;
            let metadata = self.metadata(&token, deadline);
            let limit = self.core.config.max_receive_bytes;
            let answer = unary(&connection, method, metadata, request.clone(), limit).await;
            let Err(mut status) = answer else { return answer };
            if status.broken && deadline.is_some_and(|deadline| Instant::now() + TIMER_SLACK >= deadline) {
                status = Status::deadline();
            }
            self.report(method, &connection.endpoint, attempt, &status);
            choice = Choice::Not(connection.id);
            let again = status.never_processed
                || (repeat == Repeat::Yes && status.is_transient())
                || self.asked_wrong_member(&status)
                || (status.wants_new_token() && self.renew_token(&token, &mut choice).await?);
            attempt += 1;
            if !again || attempt >= MAX_ATTEMPTS {
                return Err(status);
            }
            if (attempt as usize).is_multiple_of(self.core.balancer.len().max(1)) {
                sleep(PAUSE).await;
            }
        }
    }

    /// One attempt: the connection that it took, and the answer.
    pub(crate) async fn once<Q: Message, S: Message + Default>(
        &self,
        choice: Choice,
        method: MethodId,
        token: &Token,
        request: &Q,
    ) -> Result<(u64, S), Status> {
        let connection = self.connection(choice).await?;
        let limit = self.core.config.max_receive_bytes;
        let answer = unary(&connection, method, self.metadata(token, None), encode(request), limit).await?;
        Ok((connection.id, answer))
    }

    /// Opens a call on which at least the server streams. What the server refuses shows on the stream.
    pub(crate) async fn open<Q: Message, S: Message + Default>(
        &self,
        method: MethodId,
        token: &Token,
        choice: Choice,
    ) -> Result<(Sender<Q>, Receiver<S>), Status> {
        loop {
            let connection = self.connection(choice).await?;
            let metadata = self.metadata(token, None);
            match stream(&connection, method, metadata, self.core.config.max_receive_bytes) {
                Err(status) if status.never_processed => {}
                opened => return opened,
            }
        }
    }

    /// Asks one question on a call that streams: its first answer, and what brings the others. Repeated as a read is,
    /// until there is a first answer.
    pub(crate) async fn ask_stream<Q: Message, S: Message + Default>(
        &self,
        method: MethodId,
        request: &Q,
    ) -> Result<(S, Receiver<S>), Status> {
        let mut choice = Choice::Any;
        let asking = async {
            for _ in 0..MAX_ATTEMPTS {
                let token = self.token().await?;
                let (mut requests, mut answers): (Sender<Q>, Receiver<S>) = self.open(method, &token, choice).await?;
                requests.push(request);
                let answer = async {
                    requests.flush().await?;
                    requests.finish()?;
                    answers.message().await
                };
                let answer = answer.await;
                choice = Choice::Not(answers.connection().id);
                match answer {
                    Ok(Some(answer)) => return Ok((answer, answers)),
                    Err(e) if e.wants_new_token() && self.renew_token(&token, &mut choice).await? => {}
                    Err(e) if !e.is_transient() && !self.asked_wrong_member(&e) => return Err(e),
                    Ok(None) | Err(_) => sleep(PAUSE).await,
                }
            }
            Err(Status::broken("every attempt broke off"))
        };
        match self.scope.timeout {
            Some(timeout) => tokio::time::timeout(timeout, asking).await.unwrap_or_else(|_| Err(Status::deadline())),
            None => asking.await,
        }
    }

    /// The connection to take. All calls come by here.
    async fn connection(&self, choice: Choice) -> Result<Arc<Connection>, Status> {
        self.follow_members();
        self.core.balancer.connection(choice).await
    }

    /// What requests carry beside their message.
    fn metadata(&self, token: &Token, deadline: Option<Instant>) -> HeaderMap {
        let mut metadata = HeaderMap::with_capacity(8);
        metadata.insert("client-api-version", HeaderValue::from_static("3.7"));
        if let Some(token) = &token.value {
            metadata.insert("token", token.clone());
        }
        if self.scope.require_leader {
            metadata.insert("hasleader", HeaderValue::from_static("true"));
        }
        if let Some(deadline) = deadline {
            // gRPC allows eight digits.
            let ms = deadline.saturating_duration_since(Instant::now()).as_millis().clamp(1, 99_999_999);
            if let Ok(text) = HeaderValue::try_from(format!("{ms}m")) {
                metadata.insert("grpc-timeout", text);
            }
        }
        metadata
    }

    /// True if a member refused what another endpoint may do: a learner, or one that is asked to hand on the leadership and
    /// does not lead. It did nothing, so a write may be repeated too.
    pub(super) fn asked_wrong_member(&self, status: &Status) -> bool {
        let refused = ["etcdserver: rpc not supported for learner", "etcdserver: not leader"];
        self.core.balancer.len() > 1 && refused.contains(&status.message.as_str())
    }

    fn report(&self, method: MethodId, endpoint: &str, attempt: u32, status: &Status) {
        let method = method.method().path;
        debug!(endpoint, method, attempt, %status, "attempt failed");
        if let Some(listener) = &self.core.config.on_failed_attempt {
            listener(&FailedAttempt { endpoint, method, attempt, status });
        }
    }
}
