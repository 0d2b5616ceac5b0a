//! Sends RPCs: selects a connection, attaches metadata and retries failures.
//!
//! Reads are retried on transient errors. Writes are retried only if no server processed them. Retries stop at the
//! request's deadline.

use std::sync::Arc;
use std::time::{Duration, Instant};

use ::bytes::Bytes;
use cetera_proto::cause::Cause;
use cetera_proto::services::{MethodId, ServiceId};
use http::{HeaderMap, HeaderValue};
use prost::Message;
use tracing::{Instrument, debug, debug_span};

use super::failover::PROBE_DELAY;
use super::{Client, MAX_ATTEMPTS, RETRY_DELAY, Token};
use crate::config::{FailedAttempt, deadline_after};
use crate::time::{sleep, timeout_at};
use crate::transport::balancer::Choice;
use crate::transport::connection::Connection;
use crate::transport::message::encode;
use crate::transport::parts::ResponseParts;
use crate::transport::stream::{Receiver, Sender, stream, unary};
use crate::{Code, Status};

/// The server enforces the deadline too, and may reset the stream up to this long before the client's timer fires.
const TIMER_SLACK: Duration = Duration::from_millis(20);
/// The retries per other endpoint after a refusal by an unfit member. The others may still be connecting.
const UNFIT_ROUNDS: usize = 10;

/// Whether the client may retry a request that might have reached a server.
#[derive(Copy, Clone, Debug, Eq, PartialEq)]
pub enum RetryPolicy {
    /// Retry on any transient error. Use this for reads and other idempotent requests.
    Yes,
    /// Retry only if no server processed the request. Use this for writes.
    No,
}

impl Client {
    /// Logs in now instead of on the first request, so that a wrong password is reported early.
    ///
    /// Does nothing if the client has no password.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe.
    pub async fn log_in_raw(&self) -> Result<(), Status> {
        self.token().await.map(drop)
    }

    /// Sends a unary request, with retries, and returns the response.
    pub(crate) async fn unary<Q: Message, S: Message + Default>(
        &self,
        method: MethodId,
        retry: RetryPolicy,
        request: &Q,
    ) -> Result<S, Status> {
        let limit = self.core.config.max_receive_bytes;
        let exchange = |connection: Arc<Connection>, metadata, request| async move {
            unary(&connection, method, metadata, request, limit).await
        };
        self.call(method, retry, request, exchange).await
    }

    /// Sends a request, with retries until the first response starts to arrive.
    pub(crate) async fn in_parts<Q: Message>(
        &self,
        method: MethodId,
        retry: RetryPolicy,
        request: &Q,
    ) -> Result<ResponseParts, Status> {
        let limit = self.core.config.max_receive_bytes;
        let exchange =
            |connection, metadata, request| ResponseParts::open(connection, method, metadata, request, limit);
        self.call(method, retry, request, exchange).await
    }

    /// Runs `exchange`, which makes one attempt, until it succeeds or may not be retried.
    async fn call<T, F: Future<Output = Result<T, Status>>>(
        &self,
        method: MethodId,
        retry: RetryPolicy,
        request: &impl Message,
        exchange: impl Fn(Arc<Connection>, HeaderMap, Bytes) -> F,
    ) -> Result<T, Status> {
        let (bytes, limit) = (request.encoded_len(), self.core.config.max_send_bytes);
        if bytes > limit {
            let text = format!("trying to send message larger than max ({bytes} vs. {limit})");
            return Err(Status::new(Code::ResourceExhausted, text));
        }
        let encoded = encode(request);
        let deadline = deadline_after(self.scope.timeout);
        let span = debug_span!("etcd", method = method.method().path);
        let attempts = std::pin::pin!(self.attempts(method, retry, encoded, deadline, exchange).instrument(span));
        let Some(deadline) = deadline else { return attempts.await };
        match timeout_at(deadline, attempts).await {
            Ok(response) => response,
            Err(_elapsed) => {
                let mut status = Status::deadline();
                let connections = self.core.balancer.connections();
                if connections.is_empty() {
                    // The request timed out because no endpoint is reachable, so report the connection errors.
                    status = Status { unreachable: true, message: self.core.balancer.failures(), ..status };
                } else if connections.len() > 1 {
                    // The timeout may be too short for the attempt to have started a probe.
                    connections.iter().for_each(|connection| self.probe(connection, PROBE_DELAY));
                }
                self.report(method, "", 0, &status);
                Err(status)
            }
        }
    }

    async fn attempts<T, F: Future<Output = Result<T, Status>>>(
        &self,
        method: MethodId,
        retry: RetryPolicy,
        request: Bytes,
        deadline: Option<Instant>,
        exchange: impl Fn(Arc<Connection>, HeaderMap, Bytes) -> F,
    ) -> Result<T, Status> {
        let (mut attempt, mut moves) = (0, 0);
        let mut choice = Choice::Any;
        loop {
            let token = self.token().await?;
            let connection = self.connection(choice, method, attempt).await?;
            let metadata = self.metadata(&token, deadline);
            let response = std::pin::pin!(exchange(Arc::clone(&connection), metadata, request.clone()));
            let response = if retry == RetryPolicy::Yes || self.scope.caller_retries {
                self.or_move_on(&connection, &mut moves, response).await
            } else {
                self.probing(&connection, response).await
            };
            let mut status = match response {
                Ok(response) => return Ok(response),
                Err(status) => status,
            };
            if status.broken && deadline.is_some_and(|deadline| Instant::now() + TIMER_SLACK >= deadline) {
                status = Status::deadline();
            }
            self.report(method, &connection.endpoint, attempt, &status);
            choice = Choice::Not(connection.id);
            let should_retry = status.never_processed
                || (retry == RetryPolicy::Yes && status.is_transient())
                || self.is_wrong_member(&status)
                || (is_member_unfit(method, &status) && attempt as usize / UNFIT_ROUNDS + 1 < self.core.balancer.len())
                // A client that its certificate identifies has no token to refresh.
                || (token.value.is_none() && status.reason() == Cause::AuthOldRevision)
                || (status.needs_new_token() && self.refresh_token(&token, &mut choice).await?);
            attempt += 1;
            if !should_retry || attempt >= MAX_ATTEMPTS {
                return Err(status);
            }
            if (attempt as usize).is_multiple_of(self.core.balancer.len().max(1)) {
                sleep(RETRY_DELAY).await;
            }
        }
    }

    /// Makes a single attempt. Returns the connection ID and the response.
    pub(crate) async fn once<Q: Message, S: Message + Default>(
        &self,
        choice: Choice,
        method: MethodId,
        token: &Token,
        request: &Q,
    ) -> Result<(u64, S), Status> {
        let connection = self.connection(choice, method, 0).await?;
        let limit = self.core.config.max_receive_bytes;
        let response = unary(&connection, method, self.metadata(token, None), encode(request), limit).await?;
        Ok((connection.id, response))
    }

    /// Opens a streaming RPC. If the server rejects it, the error arrives on the stream.
    pub(crate) async fn open<Q: Message, S: Message + Default>(
        &self,
        method: MethodId,
        token: &Token,
        choice: Choice,
    ) -> Result<(Sender<Q>, Receiver<S>), Status> {
        loop {
            let connection = self.connection(choice, method, 0).await?;
            let metadata = self.metadata(token, None);
            match stream(&connection, method, metadata, self.core.config.max_receive_bytes) {
                Err(status) if status.never_processed => {}
                opened => return opened,
            }
        }
    }

    /// Sends one request on a streaming RPC. Returns the first response and a receiver for the rest.
    ///
    /// Retries like a read until the first response arrives.
    pub(crate) async fn request_stream<Q: Message, S: Message + Default>(
        &self,
        method: MethodId,
        request: &Q,
    ) -> Result<(S, Receiver<S>), Status> {
        let (mut choice, mut moves) = (Choice::Any, 0);
        let attempts = async {
            for _ in 0..MAX_ATTEMPTS {
                let token = self.token().await?;
                let (mut requests, mut responses): (Sender<Q>, Receiver<S>) = self.open(method, &token, choice).await?;
                requests.push(request);
                let connection = Arc::clone(responses.connection());
                let response = async {
                    requests.flush().await?;
                    requests.finish()?;
                    responses.message().await
                };
                let response = self.or_move_on(&connection, &mut moves, response).await;
                choice = Choice::Not(connection.id);
                match response {
                    Ok(Some(response)) => return Ok((response, responses)),
                    Err(e) if e.needs_new_token() && self.refresh_token(&token, &mut choice).await? => {}
                    Err(e) if !e.is_transient() && !self.is_wrong_member(&e) => return Err(e),
                    Ok(None) | Err(_) => sleep(RETRY_DELAY).await,
                }
            }
            Err(Status::broken("failed to open the stream: too many failed attempts"))
        };
        match self.scope.timeout {
            Some(timeout) => crate::time::timeout(timeout, attempts).await.unwrap_or_else(|_| Err(Status::deadline())),
            None => attempts.await,
        }
    }

    /// Selects a connection. Every RPC goes through this method.
    async fn connection(&self, choice: Choice, method: MethodId, attempt: u32) -> Result<Arc<Connection>, Status> {
        self.start_sync();
        self.core.balancer.connection(choice, |endpoint, status| self.report(method, endpoint, attempt, status)).await
    }

    /// Builds the gRPC metadata for a request.
    pub(super) fn metadata(&self, token: &Token, deadline: Option<Instant>) -> HeaderMap {
        let mut metadata = self.scope.forwarded.as_deref().cloned().unwrap_or_else(|| HeaderMap::with_capacity(8));
        metadata.insert("client-api-version", HeaderValue::from_static("3.7"));
        if let Some(token) = &token.value {
            metadata.insert("token", token.clone());
        }
        if self.scope.require_leader {
            metadata.insert("hasleader", HeaderValue::from_static("true"));
        }
        if let Some(deadline) = deadline {
            // gRPC limits the timeout to eight digits. The client enforces a longer one by itself.
            let ms = deadline.saturating_duration_since(Instant::now()).as_millis().max(1);
            if ms <= 99_999_999
                && let Ok(text) = HeaderValue::try_from(format!("{ms}m"))
            {
                metadata.insert("grpc-timeout", text);
            }
        }
        metadata
    }

    /// Returns `true` if another endpoint might accept the request: this member is a learner, or is a follower that
    /// received MoveLeader. The member did not process the request, so writes can be retried too.
    pub(super) fn is_wrong_member(&self, status: &Status) -> bool {
        self.core.balancer.len() > 1 && matches!(status.reason(), Cause::NotSupportedForLearner | Cause::NotLeader)
    }

    fn report(&self, method: MethodId, endpoint: &str, attempt: u32, status: &Status) {
        let method = method.method().path;
        debug!(endpoint, method, attempt, %status, "attempt failed");
        if let Some(listener) = &self.core.config.on_failed_attempt {
            listener(&FailedAttempt { endpoint, method, attempt, status });
        }
    }
}

/// Returns `true` if a member refused a request without processing it, because its own disk is full or its data is
/// damaged. For a membership change, the same error describes the whole cluster.
fn is_member_unfit(method: MethodId, status: &Status) -> bool {
    status.reason() == Cause::Unhealthy && method.method().service_id != ServiceId::Cluster
}
