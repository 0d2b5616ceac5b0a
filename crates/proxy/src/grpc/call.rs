//! Routes an RPC and relays its responses.

use std::sync::Arc;

use cetera_etcd::raw::{RawStream, Status};
use cetera_etcd::{Client, Code};
use cetera_proto::services::{Kind, MethodId, method};
use http::Request;
use hyper::body::Incoming;

use super::admission::{Admission, exhausted};
use super::answers::{self, ResponseWriter};
use super::caller::{Caller, Retry, Route};
use super::deadline::Deadline;
use super::message::{Body, Payload, Requests, answer, refusal};
use super::relay::{Relay, Started};
use super::{Proxy, namespace, renew, watch};

type Response = http::Response<Body>;

pub(super) async fn serve(
    proxy: Arc<Proxy>,
    route: Arc<Route>,
    admission: Arc<Admission>,
    request: Request<Incoming>,
) -> Response {
    let Some(method) = method(request.uri().path()) else {
        let text = format!("unknown method {}", request.uri().path());
        return refusal(Status::new(Code::Unimplemented, text));
    };
    if admission.requests.refuses(0) || admission.unsent.refuses(0) {
        return refusal(exhausted());
    }
    let (head, body) = request.into_parts();
    let mut caller = Caller::new(route, &head.headers);
    // Clients share upstream watches, so those belong to no client's trace.
    if method.id != MethodId::Watch {
        caller.forward_trace_context(&head.headers);
    }
    let mut requests = Requests::new(&head.headers, body, Arc::clone(&admission.requests));
    let deadline = match Deadline::of(method, &head.headers) {
        Ok(deadline) => deadline,
        Err(status) => return refusal(status),
    };
    if method.id == MethodId::MemberList && proxy.members.is_advertised() {
        let list = async { proxy.members.list(&caller, &requests.only().await?).await }.await;
        return list.map_or_else(refusal, |list| answer(&list, &admission.unsent));
    }
    let relay = Relay {
        proxy,
        caller,
        admission: Arc::clone(&admission),
        method: method.id,
        retry: retry(method.id),
        deadline,
    };
    if method.kind == Kind::Unary {
        return match async { relay.start(requests.only().await?).await }.await {
            Ok(Started::Small(response)) => answer(&response, &admission.unsent),
            Ok(Started::Large(large)) => {
                answers::spawn(admission, |answers| async move { relay.finish(large, &answers).await })
            }
            Err(status) => refusal(status),
        };
    }
    answers::spawn(admission, |answers| async move {
        let Relay { proxy, caller, .. } = &relay;
        match method.id {
            MethodId::Watch => watch::serve(proxy, caller, requests, &answers).await,
            MethodId::LeaseKeepAlive => renew::serve(caller, requests, &answers).await,
            MethodId::RangeStream | MethodId::Snapshot => relay.stream(requests.only().await?, &answers).await,
            _ => server_stream(proxy, caller, method.id, requests, &answers).await,
        }
    })
}

/// Forwards a stream of small responses, which may be idle for a long time. It is retried until its first response.
async fn server_stream(
    proxy: &Proxy,
    caller: &Caller,
    method: MethodId,
    mut requests: Requests,
    answers: &ResponseWriter,
) -> Result<(), Status> {
    let request = &namespace::enter(&proxy.namespace, method, requests.only().await?)?;
    let open = |client: Client| async move {
        let mut stream: RawStream<Payload, Payload> = client.stream_raw(method).await?;
        // If sending fails, the response has the reason.
        let _ = stream.send(request).await.and_then(|()| stream.finish());
        Ok((stream.message().await?, stream))
    };
    let ((mut next, mut stream), member) = caller.call(retry(method), open).await?;
    let relay = async {
        while let Some(response) = next.take() {
            answers.send(&namespace::leave(&proxy.namespace, method, response)?).await?;
            next = stream.message().await?;
        }
        Ok(())
    };
    member.unless_stalled(retry(method).tolerance_once_started(), relay).await
}

/// Classifies an RPC. `Lock` and `Campaign` are writes: if one were repeated on another member, the first member could
/// delete the shared key when it learns that its request was canceled.
fn retry(method: MethodId) -> Retry {
    match method {
        MethodId::Defragment | MethodId::Snapshot => Retry::Maintenance,
        _ if method.method().is_write() => Retry::Write,
        _ => Retry::Read,
    }
}
