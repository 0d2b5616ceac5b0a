//! Opens a blocking stream over gRPC or JSON, and keeps the responses that it has read.

use std::sync::LazyLock;
use std::time::Instant;

use cetera_testbed::calls::{Duplex, Transport as _};
use cetera_testbed::grpc::GrpcTransport;
use cetera_testbed::wait::TIMEOUT;
use tokio::runtime::Runtime;

use super::gateway::Gateway;
use super::message::{Request, Response};
use super::shape::Route;

pub(super) const REQUIRE_LEADER: (&str, &str) = ("hasleader", "true");

static RUNTIME: LazyLock<Runtime> = LazyLock::new(|| Runtime::new().expect("a runtime"));

pub(super) struct Stream {
    pub(super) route: Route,
    pub(super) responses: Vec<Response>,
    /// The final status, once it has been read.
    pub(super) end: Option<String>,
    first: Request,
    wire: Wire,
}

enum Wire {
    Grpc(GrpcTransport, Duplex),
    Json(Gateway),
}

impl Stream {
    /// Sends a request on a new connection, and reads the first response.
    pub(super) fn open(route: Route, address: &str, metadata: &[(&str, &str)], request: &Request) -> Stream {
        let wire = if route == Route::Json {
            Wire::Json(Gateway::post(address, metadata, request).expect("send a JSON request"))
        } else {
            let connection = RUNTIME.block_on(GrpcTransport::connect(address)).expect("connect to the server");
            Wire::Grpc(connection.clone(), call(&connection, metadata, request))
        };
        let mut stream = Stream { route, responses: Vec::new(), end: None, first: request.clone(), wire };
        stream.read_until(|_| true);
        stream
    }

    /// Continues with a new call on the same connection.
    pub(super) fn reopen(&mut self, metadata: &[(&str, &str)], request: &Request) {
        let (connection, duplex) = self.grpc();
        *duplex = call(connection, metadata, request);
        self.end = None;
    }

    pub(super) fn send(&mut self, request: &Request) -> &mut Stream {
        send(self.grpc().1, request);
        self
    }

    pub(super) fn half_close(&mut self) -> &mut Stream {
        if let Wire::Grpc(_, duplex) = &mut self.wire {
            duplex.send = None;
        }
        self
    }

    /// Reads until a new response satisfies `is_last`, or the stream ends.
    pub(super) fn read_until(&mut self, is_last: impl Fn(&Response) -> bool) -> &mut Stream {
        let (started, known) = (Instant::now(), self.responses.len());
        while self.end.is_none() && !self.responses[known..].last().is_some_and(&is_last) {
            assert!(started.elapsed() < TIMEOUT, "{}", self.failure("the expected response is missing"));
            match self.receive().unwrap_or_else(|error| panic!("{}", self.failure(&error))) {
                Ok(response) => self.responses.push(response),
                Err(end) => self.end = Some(end),
            }
        }
        self
    }

    /// Reads until watcher 0 has the event at `revision` or cannot get it any more.
    pub(super) fn read_through(&mut self, revision: i64) -> &mut Stream {
        let is_last = |it: &Response| it.watch_id <= 0 && (it.canceled || it.events.last() >= Some(&revision));
        if self.responses.iter().any(is_last) { self } else { self.read_until(is_last) }
    }

    pub(super) fn read_to_end(&mut self) -> &mut Stream {
        self.read_until(|_| false)
    }

    /// Lists the responses and the end, with revisions relative to `base`.
    pub(super) fn transcript(&self, base: i64) -> String {
        let responses = self.responses.iter().map(|response| response.describe(base));
        responses.chain(self.end.iter().map(|end| format!("end {end}"))).collect::<Vec<_>>().join("; ")
    }

    fn receive(&mut self) -> Result<Result<Response, String>, String> {
        let duplex = match &mut self.wire {
            Wire::Json(gateway) => return gateway.receive().map_err(|error| error.to_string()),
            Wire::Grpc(_, duplex) => duplex,
        };
        let next = RUNTIME.block_on(async { tokio::time::timeout(TIMEOUT, duplex.receive.recv()).await });
        match next.ok().flatten().ok_or("no response in time")? {
            Ok(body) => self.first.decode(body).map(Ok).map_err(|error| error.to_string()),
            Err(status) => Ok(Err(format!("{} {}", status.code, status.message).trim_end().to_owned())),
        }
    }

    fn grpc(&mut self) -> (&GrpcTransport, &mut Duplex) {
        let Wire::Grpc(connection, duplex) = &mut self.wire else { panic!("a JSON stream takes only one request") };
        (connection, duplex)
    }

    fn failure(&self, error: &str) -> String {
        format!("{:?} ({:?}): {error}, after {}", self.first, self.route, self.transcript(0))
    }
}

fn call(connection: &GrpcTransport, metadata: &[(&str, &str)], request: &Request) -> Duplex {
    let metadata = metadata.iter().map(|&(name, value)| (name.to_owned(), value.to_owned().into())).collect();
    let mut duplex = RUNTIME.block_on(async { connection.stream(request.method(), metadata) });
    send(&duplex, request);
    if matches!(request, Request::Observe(_)) {
        duplex.send = None;
    }
    duplex
}

fn send(duplex: &Duplex, request: &Request) {
    // If the stream has already ended, its status says why.
    let _ = duplex.send.as_ref().expect("the stream is not half-closed").blocking_send(request.encode().into());
}
