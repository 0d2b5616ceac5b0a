//! Starts `kube-apiserver`, and sends it JSON requests over one HTTP/2 connection.

use std::error::Error;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use bytes::Bytes;
use cetera_testbed::process::{Server, free_address};
use http_body_util::{BodyExt as _, Full};
use hyper::body::Incoming;
use hyper::client::conn::http2::{self, SendRequest};
use hyper::{Method, Request};
use hyper_util::rt::{TokioExecutor, TokioIo};
use serde_json::Value;
use tokio::time::sleep;

use crate::load::identity::{CA_FILE, CERTIFICATE_FILE, KEY_FILE};
use crate::load::socket::Socket;

/// The time allowed for each step of the API server's startup.
const START_TIMEOUT: Duration = Duration::from_secs(180);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

const FLAGS: [&str; 6] = [
    "--bind-address=127.0.0.1",
    "--advertise-address=127.0.0.1",
    "--endpoint-reconciler-type=none",
    "--authorization-mode=RBAC",
    "--service-cluster-ip-range=10.0.0.0/24",
    "--service-account-issuer=https://issuer.invalid",
];
const FILE_FLAGS: [(&str, &str); 8] = [
    ("--etcd-cafile", CA_FILE),
    ("--etcd-certfile", CERTIFICATE_FILE),
    ("--etcd-keyfile", KEY_FILE),
    ("--client-ca-file", CA_FILE),
    ("--tls-cert-file", CERTIFICATE_FILE),
    ("--tls-private-key-file", KEY_FILE),
    ("--service-account-key-file", CERTIFICATE_FILE),
    ("--service-account-signing-key-file", KEY_FILE),
];

/// A running API server. Dropping it kills the process.
pub(super) struct Api {
    pub(super) process: Server,
    url: String,
    sender: SendRequest<Full<Bytes>>,
}

impl Api {
    /// Starts an API server with the certificates in `dir`, and waits until it is ready.
    pub(super) async fn start(program: &Path, dir: &Path, store: &str) -> Result<Api, String> {
        let url = format!("https://{}", free_address());
        let (_, port) = url.rsplit_once(':').expect("an address has a port");
        let mut command = Command::new(program);
        command.args(FLAGS).args(["--secure-port", port, "--etcd-servers", store]);
        for (flag, file) in FILE_FLAGS {
            command.arg(flag).arg(dir.join(file));
        }
        let mut process = Server::spawn(&mut command, &dir.join("apiserver.log"))
            .map_err(|error| format!("cannot start {}: {error}; set --kube-apiserver", program.display()))?;
        let sender = loop {
            if let Ok(sender) = connect(&url).await {
                break sender;
            }
            if process.ended().is_some() || process.started.elapsed() > START_TIMEOUT {
                return Err(format!("the API server did not start\n{}", process.log()));
            }
            sleep(POLL_INTERVAL).await;
        };
        let api = Api { process, url, sender };
        api.poll("/readyz").await?;
        Ok(api)
    }

    /// Repeats a GET request until it succeeds.
    pub(super) async fn poll(&self, path: &str) -> Result<Bytes, String> {
        let deadline = Instant::now() + START_TIMEOUT;
        loop {
            match self.get(path).await {
                Err(_) if Instant::now() < deadline && !self.sender.is_closed() => sleep(POLL_INTERVAL).await,
                outcome => return outcome,
            }
        }
    }

    pub(super) async fn get(&self, path: &str) -> Result<Bytes, String> {
        collect(self.send(Method::GET, path, String::new()).await?).await
    }

    pub(super) async fn create(&self, path: &str, object: &Value) -> Result<Bytes, String> {
        collect(self.send(Method::POST, path, object.to_string()).await?).await
    }

    pub(super) async fn patch(&self, path: &str, patch: &Value) -> Result<Bytes, String> {
        collect(self.send(Method::PATCH, path, patch.to_string()).await?).await
    }

    /// Opens a watch on a collection, and returns its stream of JSON lines.
    pub(super) async fn watch(&self, path: &str) -> Result<Incoming, String> {
        self.send(Method::GET, &format!("{path}?watch=true&resourceVersion=0"), String::new()).await
    }

    async fn send(&self, method: Method, path: &str, body: String) -> Result<Incoming, String> {
        let format = if method == Method::PATCH { "strategic-merge-patch+json" } else { "json" };
        let request = Request::builder()
            .method(&method)
            .uri(format!("{}{path}", self.url))
            .header("content-type", format!("application/{format}"))
            .header("user-agent", "bench")
            .body(Full::from(body))
            .map_err(|error| error.to_string())?;
        let response = self.sender.clone().send_request(request).await;
        let (head, body) = response.map_err(|error| format!("{method} {path} failed: {error}"))?.into_parts();
        if head.status.is_success() {
            return Ok(body);
        }
        Err(format!("{method} {path} returned {}\n{}", head.status, String::from_utf8_lossy(&collect(body).await?)))
    }
}

async fn connect(url: &str) -> Result<SendRequest<Full<Bytes>>, Box<dyn Error>> {
    let (Socket::Secure(socket), _) = Socket::open(url).await? else { unreachable!("the URL uses TLS") };
    let (sender, connection) = http2::handshake(TokioExecutor::new(), TokioIo::new(socket)).await?;
    tokio::spawn(connection);
    Ok(sender)
}

async fn collect(body: Incoming) -> Result<Bytes, String> {
    Ok(body.collect().await.map_err(|error| format!("cannot read the API server's response: {error}"))?.to_bytes())
}

pub(super) fn parse(json: &[u8]) -> Result<Value, String> {
    serde_json::from_slice(json).map_err(|error| format!("the API server returned invalid JSON: {error}"))
}

/// Checks that a list response has `expected` items.
pub(super) fn check_list(json: &[u8], expected: usize) -> Result<(), String> {
    let found = parse(json)?["items"].as_array().map_or(0, Vec::len);
    if found == expected { Ok(()) } else { Err(format!("a list returned {found} of {expected} objects")) }
}
