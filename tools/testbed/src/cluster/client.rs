//! Provides a blocking gRPC client that talks to one member and never retries.

use std::sync::LazyLock;
use std::time::Duration;

use bytes::Bytes;
use cetera_proto::etcdserverpb as pb;
use prost::Message;
use tokio::runtime::{Builder, Handle, Runtime};

use super::{Member, tls};
use crate::calls::{Metadata, Status, Transport as _, http_get};
use crate::grpc::GrpcTransport;

/// Exceeds the servers' own request timeout, so that callers normally see the server's error.
const CALL_TIMEOUT: Duration = Duration::from_secs(10);

static RUNTIME: LazyLock<Runtime> =
    LazyLock::new(|| Builder::new_multi_thread().worker_threads(1).enable_all().build().expect("a runtime"));

impl Member {
    /// Opens a new connection and logs in as [`Member::user`].
    pub fn connect(&self) -> Result<Client, Status> {
        block_on(within(CALL_TIMEOUT, self.try_connect()))
    }

    /// Works like [`Member::connect`], but must succeed.
    #[track_caller]
    pub fn client(&self) -> Client {
        self.connect().expect("connect to the member")
    }

    /// Returns the body of a plain HTTP GET on the client port.
    pub fn http_get(&self, path: &str) -> std::io::Result<String> {
        http_get(self.address(), path)
    }

    pub(super) async fn try_connect(&self) -> Result<Client, Status> {
        let transport = if self.launch.is_secure {
            tls::connect(&self.launch).await.map_err(|error| error.to_string())
        } else {
            GrpcTransport::connect(self.address()).await
        };
        let client = Client { transport: transport.map_err(unavailable)?, token: None, timeout: CALL_TIMEOUT };
        let Some((name, password)) = &self.user else { return Ok(client) };
        match client.clone().try_login(name, password).await {
            Err(status) if self.refuses_as_learner(&status) => Ok(client),
            outcome => outcome,
        }
    }

    pub(super) fn refuses_as_learner(&self, status: &Status) -> bool {
        self.is_learner && status.message.contains("not supported for learner")
    }
}

/// A connection to one member. Methods are named as in `KV/Put`, or by their full path.
#[derive(Clone)]
pub struct Client {
    transport: GrpcTransport,
    pub token: Option<String>,
    pub timeout: Duration,
}

impl Client {
    /// Connects to `host:port` in plain text.
    pub fn connect(address: &str) -> Result<Client, Status> {
        let connected = block_on(GrpcTransport::connect(address)).map_err(unavailable);
        Ok(Client { transport: connected?, token: None, timeout: CALL_TIMEOUT })
    }

    /// Authenticates, unless authentication is disabled.
    pub fn login(self, name: &str, password: &str) -> Result<Client, Status> {
        block_on(self.try_login(name, password))
    }

    async fn try_login(mut self, name: &str, password: &str) -> Result<Client, Status> {
        self.token = None;
        let request = pb::AuthenticateRequest { name: name.into(), password: password.into() };
        match self.try_call::<pb::AuthenticateResponse>("Auth/Authenticate", &request).await {
            Ok(response) => self.token = Some(response.token),
            Err(status) if status.message.contains("authentication is not enabled") => {}
            Err(status) => return Err(status),
        }
        Ok(self)
    }

    /// Makes a unary call. Use `()` for an empty request or to ignore the response.
    pub fn call<R: Message + Default>(&self, method: &str, request: &impl Message) -> Result<R, Status> {
        block_on(self.try_call(method, request))
    }

    pub(super) async fn try_call<R: Message + Default>(
        &self,
        method: &str,
        request: &impl Message,
    ) -> Result<R, Status> {
        let call = self.transport.unary(&path(method), self.metadata(), request.encode_to_vec().into());
        Ok(R::decode(within(self.timeout, call).await?).expect("a valid response"))
    }

    /// Returns the revision of the write.
    pub fn put(&self, key: &str, value: &str) -> Result<i64, Status> {
        let request = pb::PutRequest { key: bytes(key), value: bytes(value), ..Default::default() };
        Ok(self.call::<pb::PutResponse>("KV/Put", &request)?.header.unwrap_or_default().revision)
    }

    /// Reads a key linearizably.
    pub fn get(&self, key: &str) -> Result<Option<String>, Status> {
        let response: pb::RangeResponse =
            self.call("KV/Range", &pb::RangeRequest { key: bytes(key), ..Default::default() })?;
        Ok(response.kvs.first().map(|pair| String::from_utf8_lossy(&pair.value).into_owned()))
    }

    pub fn status(&self) -> Result<pb::StatusResponse, Status> {
        self.call("Maintenance/Status", &())
    }

    /// Downloads a snapshot, including its SHA-256 trailer.
    pub fn snapshot(&self) -> Result<Vec<u8>, Status> {
        block_on(within(self.timeout, async {
            let mut stream = self.transport.stream(&path("Maintenance/Snapshot"), self.metadata());
            // If the stream has already ended, its status says why.
            let _ = stream.send.take().expect("a new stream").send(Bytes::new()).await;
            let mut file = Vec::new();
            loop {
                match stream.receive.recv().await.expect("a stream ends with a status") {
                    Ok(message) => file.extend(pb::SnapshotResponse::decode(message).expect("a valid response").blob),
                    Err(status) if status.code == "OK" => return Ok(file),
                    Err(status) => return Err(status),
                }
            }
        }))
    }

    fn metadata(&self) -> Metadata {
        self.token.iter().map(|token| ("token".to_owned(), bytes(token))).collect()
    }
}

/// Runs a future on a shared runtime. A thread of another runtime may not do that itself, so it waits for a new thread.
pub(super) fn block_on<T: Send>(future: impl Future<Output = T> + Send) -> T {
    if Handle::try_current().is_err() {
        return RUNTIME.block_on(future);
    }
    std::thread::scope(|scope| scope.spawn(|| RUNTIME.block_on(future)).join()).expect("the request does not panic")
}

async fn within<T>(timeout: Duration, call: impl Future<Output = Result<T, Status>>) -> Result<T, Status> {
    let outcome = tokio::time::timeout(timeout, call).await;
    outcome.unwrap_or_else(|_| Err(Status { code: "DeadlineExceeded", message: "no response in time".to_owned() }))
}

fn path(method: &str) -> String {
    if method.starts_with('/') { method.to_owned() } else { format!("/etcdserverpb.{method}") }
}

fn bytes(text: &str) -> Bytes {
    Bytes::copy_from_slice(text.as_bytes())
}

fn unavailable(message: String) -> Status {
    Status { code: "Unavailable", message }
}
