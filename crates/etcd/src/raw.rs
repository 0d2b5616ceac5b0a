//! Provides low-level access to the RPCs and their protobuf messages.
//!
//! This module is meant for proxies, command-line tools and wrappers with their own types. Applications should prefer
//! the typed methods of [`Client`].
//!
//! ```
//! # cetera_testing::example! { |client|
//! use cetera_etcd::raw::RetryPolicy;
//! use cetera_etcd::raw::proto::etcdserverpb::{StatusRequest, StatusResponse};
//! use cetera_etcd::raw::proto::services::MethodId;
//!
//! let status: StatusResponse = client.call_raw(MethodId::Status, RetryPolicy::Yes, &StatusRequest {}).await?;
//! println!("{} serves version {}", status.header.unwrap_or_default().member_id, status.version);
//! # }
//! ```

pub use cetera_formats::redact_keys;
pub use cetera_proto as proto;
use cetera_proto::etcdserverpb::{RangeRequest, RangeResponse, RangeStreamResponse};
use cetera_proto::services::MethodId;
use prost::Message;

pub use crate::client::RetryPolicy;
use crate::client::Token;
#[doc(hidden)]
pub use crate::maintenance::destination::Destination;
pub use crate::namespace::Namespace;
#[doc(hidden)]
pub use crate::op::txn::is_read_only;
pub use crate::status::Status;
use crate::transport::balancer::Choice;
#[doc(hidden)]
pub use crate::transport::endpoint::Endpoint as ParsedEndpoint;
pub use crate::transport::parts::ResponseParts;
use crate::transport::stream::{Receiver, Sender};
pub use crate::watch::{Progress, RawWatcher};
use crate::{Client, Code, Config};

/// How often a streamed read starts over after the server has interrupted it.
const RESTARTS_MAX: u32 = 3;

impl Client {
    /// Returns a client that shares this client's connections but sends `token`, or no token.
    ///
    /// The new client has its own watch and lease streams.
    pub fn with_token_raw(&self, token: Option<&str>) -> Client {
        let config = Config { user: None, token: token.map(str::to_string), ..(*self.core.config).clone() };
        Client { scope: self.scope.clone(), ..Client::with_balancer(&self.core.balancer, config) }
    }

    /// Adds `metadata` to this client's raw RPCs, for the gRPC proxy.
    #[doc(hidden)]
    pub fn forwarding(mut self, metadata: Option<std::sync::Arc<http::HeaderMap>>) -> Client {
        self.scope.forwarded = metadata;
        self
    }

    /// Sends a unary request and returns the response. Authentication, retries and the client's timeout apply as usual.
    ///
    /// # Cancel safety
    ///
    /// This depends on whether the request is a [read or a write](crate#cancel-safety).
    pub async fn call_raw<Q: Message, S: Message + Default>(
        &self,
        method: MethodId,
        retry: RetryPolicy,
        request: &Q,
    ) -> Result<S, Status> {
        self.unary(method, retry, request).await
    }

    /// Sends the request of a unary or server-streaming RPC, and returns the encoded responses for reading in parts.
    ///
    /// Retries and the client's timeout apply until the first response starts to arrive. The server applies the timeout
    /// to the whole RPC.
    ///
    /// # Cancel safety
    ///
    /// This depends on whether the request is a [read or a write](crate#cancel-safety).
    pub async fn call_in_parts_raw<Q: Message>(
        &self,
        method: MethodId,
        retry: RetryPolicy,
        request: &Q,
    ) -> Result<ResponseParts, Status> {
        self.in_parts(method, retry, request).await
    }

    /// Opens a streaming RPC. The client does not retry it; see [`RawStream::refresh_token`].
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe.
    pub async fn stream_raw<Q: Message, S: Message + Default>(
        &self,
        method: MethodId,
    ) -> Result<RawStream<Q, S>, Status> {
        let token = self.token().await?;
        let (requests, responses) = self.open(method, &token, Choice::Any).await?;
        Ok(RawStream { client: self.clone(), token, requests, responses })
    }

    /// Reads a range with the RangeStream RPC and merges the chunks. Starts over if the auth token had to be renewed,
    /// or the server is temporarily unavailable.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe, like every [read](crate#cancel-safety).
    #[doc(hidden)]
    pub async fn range_streamed_raw(&self, request: &RangeRequest) -> Result<RangeResponse, Status> {
        let mut restarts = 0..RESTARTS_MAX;
        loop {
            let mut chunks = self.stream_raw::<RangeRequest, RangeStreamResponse>(MethodId::RangeStream).await?;
            let read = async {
                chunks.send(request).await?;
                chunks.finish()?;
                let mut merged = RangeResponse::default();
                while let Some(RangeStreamResponse { range_response }) = chunks.message().await? {
                    let Some(chunk) = range_response else { continue };
                    merged.kvs.extend(chunk.kvs);
                    // Only the last chunk sets these fields (contract KV-12).
                    merged.header = chunk.header.or(merged.header);
                    merged.more |= chunk.more;
                    merged.count += chunk.count;
                }
                Ok(merged)
            };
            match read.await {
                Err(status) if chunks.refresh_token(&status).await? => {}
                Err(status) if status.code == Code::Unavailable && restarts.next().is_some() => {}
                result => return result,
            }
        }
    }
}

/// A streaming RPC, created by [`Client::stream_raw`].
pub struct RawStream<Q, S> {
    client: Client,
    token: Token,
    requests: Sender<Q>,
    responses: Receiver<S>,
}

impl<Q: Message, S: Message + Default> RawStream<Q, S> {
    /// Sends a request.
    ///
    /// # Cancel safety
    ///
    /// This method is not cancel safe. If its future is dropped after the first poll, the next call sends the rest of
    /// the request first.
    pub async fn send(&mut self, request: &Q) -> Result<(), Status> {
        self.requests.push(request);
        self.requests.flush().await
    }

    /// Closes the sending side of the stream.
    pub fn finish(&mut self) -> Result<(), Status> {
        self.requests.finish()
    }

    /// Returns the next response, or `None` at the end of the stream.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe.
    pub async fn message(&mut self) -> Result<Option<S>, Status> {
        self.responses.message().await
    }

    /// Logs in again if `status`, the error that ended this stream, means that the token was rejected.
    ///
    /// Returns `true` if there is a new token, in which case the caller should retry the RPC on a new stream.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe.
    pub async fn refresh_token(&self, status: &Status) -> Result<bool, Status> {
        let mut rejected_by = Choice::Not(self.responses.connection().id);
        Ok(status.needs_new_token() && self.client.refresh_token(&self.token, &mut rejected_by).await?)
    }
}
