//! Routes an RPC and relays its responses.

use std::sync::Arc;

use cetera_etcd::raw::proto::services::{Kind, Method, MethodId, method};
use cetera_etcd::raw::{RawStream, RetryPolicy, Status};
use cetera_etcd::{Client, Code};
use http::Request;
use hyper::body::Incoming;

use super::message::{Answers, Body, Payload, Requests, answer, answers, timeout};
use super::{Proxy, namespace, renew, watch};

type Response = http::Response<Body>;

pub(super) async fn serve(proxy: Arc<Proxy>, request: Request<Incoming>) -> Response {
    let Some(method) = method(request.uri().path()) else {
        let text = format!("unknown method {}", request.uri().path());
        return answer::<Payload>(Err(Status::new(Code::Unimplemented, text)));
    };
    let (head, body) = request.into_parts();
    let requests = Requests::new(&head.headers, body);
    match method.id {
        MethodId::Watch => {
            let (sender, response) = answers();
            let caller = proxy.callers.of(&head.headers);
            tokio::spawn(watch::serve(caller, proxy.namespace.clone(), requests, sender));
            response
        }
        MethodId::LeaseKeepAlive => {
            let (sender, response) = answers();
            tokio::spawn(renew::serve(proxy.callers.of(&head.headers), requests, sender));
            response
        }
        MethodId::MemberList if proxy.members.is_advertised() => answer(Ok(proxy.members.list().await)),
        _ => {
            let client = match timeout(&head.headers) {
                Ok(timeout) => proxy.callers.client(&head.headers).with_timeout(timeout),
                Err(status) => return answer::<Payload>(Err(status)),
            };
            if method.kind == Kind::Unary {
                return answer(one(&proxy, &client, method, requests).await);
            }
            let (sender, response) = answers();
            tokio::spawn(async move {
                if let Some(end) = many(&proxy, &client, method, requests, &sender).await {
                    sender.end(end).await;
                }
            });
            response
        }
    }
}

async fn one(proxy: &Proxy, client: &Client, method: &Method, mut requests: Requests) -> Result<Payload, Status> {
    let request = namespace::enter(&proxy.namespace, method.id, requests.only().await?)?;
    let answer = client.call_raw(method.id, repeat(method.id), &request).await?;
    namespace::leave(&proxy.namespace, method.id, answer)
}

/// Forwards a server-streaming RPC. Returns `None` if the client disconnects.
async fn many(
    proxy: &Proxy,
    client: &Client,
    method: &Method,
    mut requests: Requests,
    answers: &Answers,
) -> Option<Result<(), Status>> {
    let passing = async {
        let request = namespace::enter(&proxy.namespace, method.id, requests.only().await?)?;
        let mut stream: RawStream<Payload, Payload> = client.stream_raw(method.id).await?;
        stream.send(&request).await?;
        stream.finish()?;
        while let Some(answer) = stream.message().await? {
            let answer = namespace::leave(&proxy.namespace, method.id, answer)?;
            if answers.send(&answer).await.is_err() {
                break;
            }
        }
        Ok::<(), Status>(())
    };
    tokio::select! {
        end = passing => Some(end),
        () = answers.gone() => None,
    }
}

/// Reads can be retried on another member. A write is resent only if no member acted on it.
fn repeat(method: MethodId) -> RetryPolicy {
    match method {
        MethodId::Range
        | MethodId::LeaseTimeToLive
        | MethodId::LeaseLeases
        | MethodId::MemberList
        | MethodId::Status
        | MethodId::Hash
        | MethodId::HashKv
        | MethodId::AuthStatus
        | MethodId::UserGet
        | MethodId::UserList
        | MethodId::RoleGet
        | MethodId::RoleList
        | MethodId::Leader => RetryPolicy::Yes,
        _ => RetryPolicy::No,
    }
}
