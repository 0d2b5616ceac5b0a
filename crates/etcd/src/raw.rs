//! The calls with their messages as they travel: for tools that show or pass on everything, and for layers that have
//! types of their own. Programs want [`Client`]'s own methods.
//!
//! ```
//! # cetera_testing::example! { |client|
//! use cetera_etcd::raw::Repeat;
//! use cetera_etcd::raw::proto::etcdserverpb::{StatusRequest, StatusResponse};
//! use cetera_etcd::raw::proto::services::MethodId;
//!
//! let status: StatusResponse = client.call_raw(MethodId::Status, Repeat::Yes, &StatusRequest {}).await?;
//! println!("{} serves version {}", status.header.unwrap_or_default().member_id, status.version);
//! # }
//! ```

pub use crate::client::Repeat;
pub use crate::namespace::Namespace;
pub use crate::redact::redact_keys;
pub use crate::status::Status;
pub use crate::watch::{Progress, RawWatcher};
pub use cetera_proto as proto;

use crate::client::Token;
use crate::transport::balancer::Choice;
use crate::transport::stream::{Receiver, Sender};
use crate::{Client, Config};
use cetera_proto::services::MethodId;
use prost::Message;

impl Client {
    /// The same connections for another caller, who sends this token, or none. Watches and leases of the two have
    /// streams of their own.
    pub fn with_token_raw(&self, token: Option<&str>) -> Client {
        let config = Config { user: None, token: token.map(str::to_string), ..(*self.core.config).clone() };
        Client { scope: self.scope.clone(), ..Client::beside(&self.core.balancer, config) }
    }

    /// Sends `request` and waits for its answer. Tokens, repeats and the client's timeout are as for any other call.
    pub async fn call_raw<Q: Message, S: Message + Default>(
        &self,
        method: MethodId,
        repeat: Repeat,
        request: &Q,
    ) -> Result<S, Status> {
        self.unary(method, repeat, request).await
    }

    /// Opens a call on which at least one side streams. Nothing on it is repeated; see [`RawStream::refused`].
    pub async fn stream_raw<Q: Message, S: Message + Default>(
        &self,
        method: MethodId,
    ) -> Result<RawStream<Q, S>, Status> {
        let token = self.token().await?;
        let (requests, answers) = self.open(method, &token, Choice::Any).await?;
        Ok(RawStream { client: self.clone(), token, requests, answers })
    }
}

/// Both sides of a call that streams.
pub struct RawStream<Q, S> {
    client: Client,
    token: Token,
    requests: Sender<Q>,
    answers: Receiver<S>,
}

impl<Q: Message, S: Message + Default> RawStream<Q, S> {
    /// Sends a request. If the future is dropped, the next one sends what is left of it.
    pub async fn send(&mut self, request: &Q) -> Result<(), Status> {
        self.requests.push(request);
        self.requests.flush().await
    }

    /// Says that no more requests will come.
    pub fn finish(&mut self) -> Result<(), Status> {
        self.requests.finish()
    }

    /// The next answer; None at the end. Dropping the future loses nothing.
    pub async fn message(&mut self) -> Result<Option<S>, Status> {
        self.answers.message().await
    }

    /// After the stream ended with `status`: true if it was for a token that is not known any more, and a new one was
    /// earned, so that the same call may now succeed.
    pub async fn refused(&self, status: &Status) -> Result<bool, Status> {
        let mut refuser = Choice::Not(self.answers.connection().id);
        Ok(status.wants_new_token() && self.client.renew_token(&self.token, &mut refuser).await?)
    }
}
