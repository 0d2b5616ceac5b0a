//! Runs an OTLP collector that keeps what it receives.

use std::sync::{Arc, Mutex, MutexGuard};

use bytes::Bytes;
use cetera_otlp::messages::{ExportTraceServiceRequest, ResourceSpans, Span};
use cetera_testbed::wait::eventually;
use h2::RecvStream;
use h2::server::SendResponse;
use http::{HeaderMap, Request, Response};
use prost::Message as _;
use tokio::net::TcpListener;
use tokio::runtime::{Builder, Runtime};

pub(crate) struct Collector {
    pub(crate) runtime: Runtime,
    state: Arc<Mutex<State>>,
}

#[derive(Default)]
pub(crate) struct State {
    /// The gRPC code to respond with.
    pub(crate) code: u32,
    pub(crate) rejections: usize,
    pub(crate) headers: HeaderMap,
    pub(crate) accepted: Vec<ResourceSpans>,
}

impl Collector {
    pub(crate) fn start(address: &str) -> Collector {
        let runtime = Builder::new_multi_thread().worker_threads(1).enable_all().build().expect("a runtime");
        let listener = runtime.block_on(TcpListener::bind(address)).expect("a free port");
        let collector = Collector { runtime, state: Arc::default() };
        let state = Arc::clone(&collector.state);
        collector.runtime.spawn(async move {
            while let Ok((socket, _)) = listener.accept().await {
                let state = Arc::clone(&state);
                tokio::spawn(async move {
                    let Ok(mut connection) = h2::server::handshake(socket).await else { return };
                    while let Some(Ok((request, respond))) = connection.accept().await {
                        tokio::spawn(export(request, respond, Arc::clone(&state)));
                    }
                });
            }
        });
        collector
    }

    pub(crate) fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("no task has panicked")
    }

    pub(crate) fn spans(&self) -> Vec<Span> {
        self.state().accepted.iter().flat_map(|it| &it.scope_spans).flat_map(|it| it.spans.clone()).collect()
    }

    /// Waits for the first span with this name in a trace.
    pub(crate) fn span(&self, trace: u128, name: &str) -> Span {
        let is_wanted = |span: &Span| span.trace_id == trace.to_be_bytes() && span.name == name;
        eventually(&format!("the span {name} of trace {trace}"), || self.spans().into_iter().find(is_wanted).ok_or(()))
    }
}

async fn export(
    request: Request<RecvStream>,
    mut respond: SendResponse<Bytes>,
    state: Arc<Mutex<State>>,
) -> Result<(), h2::Error> {
    let ((head, mut body), mut data) = (request.into_parts(), Vec::new());
    while let Some(chunk) = body.data().await.transpose()? {
        body.flow_control().release_capacity(chunk.len())?;
        data.extend_from_slice(&chunk);
    }
    let mut state = state.lock().expect("no task has panicked");
    let spans = ExportTraceServiceRequest::decode(&data[5..]).expect("a valid export").resource_spans;
    match state.code {
        0 => state.accepted.extend(spans),
        _ => state.rejections += spans.len(),
    }
    state.headers = head.headers;
    let mut trailers = HeaderMap::new();
    trailers.insert("grpc-status", state.code.into());
    let mut response = respond.send_response(Response::new(()), false)?;
    response.send_data(Bytes::from_static(&[0; 5]), false)?;
    response.send_trailers(trailers)
}
