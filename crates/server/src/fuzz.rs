//! Exposes socketless connections and the small parsers to fuzz targets. Requires the `fuzz` feature.

use std::collections::VecDeque;
use std::io;
use std::pin::Pin;
use std::rc::Rc;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use bytes::Bytes;
pub use cetera_net::grpc::{percent_encode, timeout_ms};
use cetera_node::published::Published;
use cetera_services::transport::{Mail, Outbound, PeerIdentity, Services, Status};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::runtime::Runtime;
use tokio::task::LocalSet;

use crate::front::http1::{ClientInfo, Serving};
use crate::front::internals::{self, Assembler, Frontend, Http2Options, Protocol, Scanner, peek};
use crate::http::Endpoints;
use crate::metrics::FrontendCounters;
use crate::requests::RequestObserver;

/// Consecutive empty turns after which a connection is idle.
const QUIET_TURNS: u32 = 4;
const TURNS_MAX: u32 = 100_000;

#[derive(Default)]
struct Client {
    input: VecDeque<Bytes>,
    gone: bool,
    output: Vec<u8>,
    reader: Option<Waker>,
}

struct Io(Arc<Mutex<Client>>);

impl AsyncRead for Io {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let client = &mut *self.0.lock().expect("no panic before");
        if let Some(first) = client.input.front_mut() {
            let piece = first.split_to(first.len().min(buf.remaining()));
            buf.put_slice(&piece);
            if first.is_empty() {
                client.input.pop_front();
            }
            return Poll::Ready(Ok(()));
        }
        client.reader = Some(cx.waker().clone());
        if client.gone { Poll::Ready(Ok(())) } else { Poll::Pending }
    }
}

impl AsyncWrite for Io {
    fn poll_write(self: Pin<&mut Self>, _: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.0.lock().expect("no panic before").output.extend_from_slice(bytes);
        Poll::Ready(Ok(bytes.len()))
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }
}

thread_local! {
    static RUNTIME: (Runtime, Arc<FrontendCounters>) = (
        tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime"),
        FrontendCounters::register(),
    );
}

/// Serves one HTTP/1.1 or HTTP/2 connection and returns its output. The client sends each piece once the server is
/// idle, then disconnects. `settle` runs the node and returns its mail.
///
/// # Panics
/// Panics if the connection never becomes idle or outlives its client.
pub fn connection(
    pieces: impl IntoIterator<Item = Bytes>,
    serving: Serving,
    services: impl Services,
    published: Arc<Published>,
    settle: impl FnMut() -> Vec<Mail>,
) -> Vec<u8> {
    let client = Arc::new(Mutex::new(Client::default()));
    RUNTIME.with(|(runtime, counters)| {
        let frontend = Frontend::new(64 << 10, Arc::clone(counters), RequestObserver::default(), Arc::default());
        let mut pump = Pump { frontend: Rc::clone(&frontend), services, settle };
        let http = Endpoints {
            published: Arc::new(move || Arc::clone(&published)),
            quota_bytes: None,
            overview: Arc::default(),
            metrics_options: Arc::default(),
            request_timeout_ms: 7_000,
            command_line: Arc::new(vec!["fuzz".to_string()]),
            access: Arc::default(),
            gateway: true,
            console: cetera_config::ConsoleMode::ReadOnly,
            client_cert_auth: false,
        };
        let io = Io(Arc::clone(&client));
        LocalSet::new().block_on(runtime, async {
            let serving = tokio::task::spawn_local(async move {
                let options = Http2Options {
                    max_concurrent_streams: 8,
                    keepalive_min_time: Duration::from_secs(5),
                    keepalive_interval: None,
                    keepalive_timeout: Duration::from_secs(20),
                };
                let peer = Arc::new(PeerIdentity { address: "fuzz".to_string(), common_name: None });
                let (client_info, http) = (ClientInfo::new(peer, false), Rc::new(http));
                match peek(io).await {
                    Ok((Protocol::Http2, io)) => {
                        internals::serve_http2(io, client_info, frontend, serving, http, options).await;
                    }
                    Ok((Protocol::Http1, io)) => {
                        internals::serve_http1(io, client_info, frontend, serving, http).await;
                    }
                    Err(_) => {}
                }
            });
            for piece in pieces {
                update(&client, |client| client.input.push_back(piece));
                pump.run_until_idle().await;
            }
            update(&client, |client| client.gone = true);
            pump.run_until_idle().await;
            // Calls in flight may keep the connection open.
            pump.frontend.end_calls(true);
            pump.run_until_idle().await;
            assert!(serving.is_finished(), "a connection outlives its client");
        });
    });
    std::mem::take(&mut client.lock().expect("no panic before").output)
}

fn update(client: &Mutex<Client>, change: impl FnOnce(&mut Client)) {
    let mut client = client.lock().expect("no panic before");
    change(&mut client);
    if let Some(reader) = client.reader.take() {
        reader.wake();
    }
}

/// A manually driven version of the frontend's pump.
struct Pump<S, F> {
    frontend: Rc<Frontend>,
    services: S,
    settle: F,
}

impl<S: Services, F: FnMut() -> Vec<Mail>> Pump<S, F> {
    async fn run_until_idle(&mut self) {
        let mut quiet = 0;
        for _ in 0..TURNS_MAX {
            tokio::task::yield_now().await;
            quiet = if self.turn() { 0 } else { quiet + 1 };
            if quiet == QUIET_TURNS {
                return;
            }
        }
        panic!("the connection never became idle");
    }

    fn turn(&mut self) -> bool {
        let (mut batch, mut out) = (Vec::new(), Vec::new());
        let mut busy = self.frontend.poll_input(&mut batch, &Context::from_waker(Waker::noop()));
        if busy {
            self.services.handle(&mut batch, &mut out);
            self.deliver(&mut out);
        }
        let mut mail = (self.settle)();
        if !mail.is_empty() {
            busy = true;
            self.services.deliver(&mut mail, &mut out);
            self.deliver(&mut out);
        }
        if self.services.pending() {
            busy = true;
            self.services.turn(&mut out);
            self.deliver(&mut out);
        }
        busy
    }

    fn deliver(&mut self, out: &mut Vec<Outbound>) {
        if !out.is_empty() {
            self.frontend.deliver(out, &mut self.services);
        }
    }
}

/// Parses `chunks` as gRPC data. Returns the messages, any error, and whether the data ends on a message boundary.
pub fn messages(max: usize, encoding: Option<&str>, chunks: &[Bytes]) -> (Vec<Bytes>, Option<Status>, bool) {
    let mut assembler = Assembler::new(max, encoding.map(Box::from));
    let mut found = Vec::new();
    for chunk in chunks {
        if let Err(status) = assembler.push(chunk.clone(), |message| found.push(message)) {
            return (found, Some(status.into()), false);
        }
    }
    (found, None, assembler.is_between_messages())
}

pub fn pings(chunks: &[Bytes]) -> u32 {
    let mut scanner = Scanner::for_client();
    chunks.iter().for_each(|chunk| scanner.scan(chunk));
    scanner.take()
}
