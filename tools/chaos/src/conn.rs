//! A connection to one member: one HTTP/2 connection, calls sent at most once, nothing repeated or opened again behind
//! the caller's back.

use std::future::Future;
use std::time::Duration;

use bytes::Bytes;
use cetera_check::generate::rights::call_of;
use cetera_check::history::{Outcome, Request, Response};
use cetera_proto::etcdserverpb as pb;
use cetera_proto::services::{METHODS, MethodId};
use cetera_testbed::calls::{Duplex, Metadata, Status, Transport as _};
use cetera_testbed::grpc::GrpcTransport;
use prost::Message;
use tokio::time::timeout;

use crate::tls;

/// A connection.
#[derive(Clone)]
pub struct Conn {
    transport: GrpcTransport,
    metadata: Metadata,
}

/// What came of a call.
#[derive(Clone, Debug, PartialEq)]
pub enum Answer<T> {
    /// Answered.
    Done(T),
    /// An error that says that nothing was done.
    Refused(String),
    /// It may have been done; `broken`: the connection is of no use any more.
    Unknown {
        /// Why.
        text: String,
        /// Whether to connect again.
        broken: bool,
    },
}

impl Conn {
    /// Connects; none if that takes longer than `patience` or is refused.
    pub async fn open(address: &str, patience: Duration) -> Option<Conn> {
        let (scheme, authority) = tls::split(address);
        let connect =
            async { GrpcTransport::over(tls::connect(address, "h2").await.ok()?, scheme, authority).await.ok() };
        let transport = timeout(patience, connect).await.ok()??;
        Some(Conn { transport, metadata: Vec::new() })
    }

    /// Logs in: calls from now on are those of this user. None if that is refused or takes longer than `patience`.
    pub async fn log_in(mut self, name: &str, password: &str, patience: Duration) -> Option<Conn> {
        let request = pb::AuthenticateRequest { name: name.to_owned(), password: password.to_owned() };
        let answer = self.call::<_, pb::AuthenticateResponse>(MethodId::Authenticate, &request, patience).await;
        let Answer::Done(answer) = answer else { return None };
        self.metadata = vec![("token".to_owned(), answer.token.into())];
        Some(self)
    }

    /// Returns a handle to this connection that sends the token of `other`.
    pub fn with_token_of(&self, other: &Conn) -> Conn {
        Conn { transport: self.transport.clone(), metadata: other.metadata.clone() }
    }

    /// One request, one answer.
    pub async fn call<Q: Message, S: Message + Default>(
        &self,
        method: MethodId,
        request: &Q,
        patience: Duration,
    ) -> Answer<S> {
        self.send(method, request.encode_to_vec().into(), patience).await
    }

    async fn send<S: Message + Default>(&self, method: MethodId, body: Bytes, patience: Duration) -> Answer<S> {
        within(patience, self.transport.unary(METHODS[method as usize].path, self.metadata.clone(), body)).await
    }

    /// Opens a stream.
    pub fn stream(&self, method: MethodId) -> Duplex {
        self.transport.stream(METHODS[method as usize].path, self.metadata.clone())
    }

    /// One keep-alive on a stream of its own.
    async fn keep_alive(
        &self,
        request: &pb::LeaseKeepAliveRequest,
        patience: Duration,
    ) -> Answer<pb::LeaseKeepAliveResponse> {
        let mut stream = self.stream(MethodId::LeaseKeepAlive);
        let body = Bytes::from(request.encode_to_vec());
        within(patience, async move {
            if let Some(send) = &stream.send {
                // Fails if the stream has ended, which its status tells.
                let _ = send.send(body).await;
            }
            let ended = || Status { code: "Unavailable", message: "the stream ended".to_owned() };
            stream.receive.recv().await.unwrap_or_else(|| Err(ended()))
        })
        .await
    }

    /// Makes any call of a history. The flag: the connection is of no use any more.
    pub async fn make(&self, request: &Request, patience: Duration) -> (Outcome, bool) {
        match request {
            Request::Range(q) => outcome(self.call(MethodId::Range, q, patience).await, Response::Range),
            Request::Put(q) => outcome(self.call(MethodId::Put, q, patience).await, Response::Put),
            Request::DeleteRange(q) => {
                outcome(self.call(MethodId::DeleteRange, q, patience).await, Response::DeleteRange)
            }
            Request::Txn(q) => outcome(self.call(MethodId::Txn, q, patience).await, Response::Txn),
            Request::Compact(q) => outcome(self.call(MethodId::Compact, q, patience).await, Response::Compact),
            Request::LeaseGrant(q) => outcome(self.call(MethodId::LeaseGrant, q, patience).await, Response::LeaseGrant),
            Request::LeaseRevoke(q) => {
                outcome(self.call(MethodId::LeaseRevoke, q, patience).await, Response::LeaseRevoke)
            }
            Request::LeaseKeepAlive(q) => outcome(self.keep_alive(q, patience).await, Response::LeaseKeepAlive),
            Request::LeaseTimeToLive(q) => {
                outcome(self.call(MethodId::LeaseTimeToLive, q, patience).await, Response::LeaseTimeToLive)
            }
            Request::Auth(q) => {
                let (method, body) = call_of(q);
                outcome(self.send(method, body, patience).await, Response::Auth)
            }
        }
    }
}

/// Refusals of who has to log in, or to log in again.
const LOGIN_WANTED: [&str; 3] = ["invalid auth token", "user name is empty", "revision of auth store is old"];

async fn within<S: Message + Default>(
    patience: Duration,
    call: impl Future<Output = Result<Bytes, Status>>,
) -> Answer<S> {
    match timeout(patience, call).await {
        Err(_) => Answer::Unknown { text: format!("no answer within {patience:?}"), broken: false },
        Ok(Err(status)) => judged(&status),
        Ok(Ok(bytes)) => match S::decode(bytes) {
            Ok(message) => Answer::Done(message),
            Err(error) => Answer::Unknown { text: format!("an answer that is no message: {error}"), broken: true },
        },
    }
}

/// What an error says of the call. Only what etcd answers instead of a proposal, or from its application, is a
/// refusal; all else leaves it open.
fn judged<T>(status: &Status) -> Answer<T> {
    let text = format!("{}: {}", status.code, status.message);
    let of_the_server = status.message.starts_with("etcdserver: ");
    match status.code {
        "InvalidArgument" | "NotFound" | "AlreadyExists" | "OutOfRange" | "FailedPrecondition"
        | "ResourceExhausted" | "PermissionDenied" | "Unauthenticated"
            if of_the_server =>
        {
            Answer::Refused(text)
        }
        _ => Answer::Unknown { text, broken: !of_the_server },
    }
}

fn outcome<T>(answer: Answer<T>, response: impl FnOnce(T) -> Response) -> (Outcome, bool) {
    match answer {
        Answer::Done(message) => (Outcome::Done(response(message)), false),
        Answer::Refused(text) => {
            let wants_login = LOGIN_WANTED.iter().any(|wanted| text.contains(wanted));
            (Outcome::Refused(text), wants_login)
        }
        Answer::Unknown { text, broken } => (Outcome::Unknown(text), broken),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn answer(code: &'static str, message: &str) -> Answer<()> {
        judged(&Status { code, message: message.to_owned() })
    }

    #[test]
    fn only_the_servers_own_refusals_are_refusals() {
        assert!(matches!(answer("ResourceExhausted", "etcdserver: mvcc: database space exceeded"), Answer::Refused(_)));
        assert!(matches!(
            answer("OutOfRange", "etcdserver: mvcc: required revision has been compacted"),
            Answer::Refused(_)
        ));
        assert!(matches!(answer("ResourceExhausted", "grpc: message too large"), Answer::Unknown { broken: true, .. }));
        assert!(matches!(
            answer("Unavailable", "etcdserver: request timed out"),
            Answer::Unknown { broken: false, .. }
        ));
        assert!(matches!(answer("Unavailable", "connection closed"), Answer::Unknown { broken: true, .. }));
    }
}
