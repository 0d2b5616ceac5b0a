//! Reads and patches single objects in the pod's namespace, with the pod's service account.

use std::fmt;
use std::io;
use std::net::ToSocketAddrs as _;
use std::path::PathBuf;
use std::time::Duration;

use bytes::Bytes;
use cetera_config::Url;
use cetera_net::http::{Connection, Response};
use cetera_net::socket::{Either, Socket};
use cetera_tls::{Port, Settings, Tls};
use http::header::{AUTHORIZATION, CONTENT_TYPE, HOST, USER_AGENT};
use serde_json::Value;
use tokio::runtime::Runtime;
use tokio::time::timeout;

use super::plan::StatefulSet;
use super::variable;

/// The chart mounts the token, the API server's CA and the namespace here.
const ACCOUNT: &str = "/etc/cetera/kubernetes";
/// The API server ends a request after 60 seconds. Until then, it may be waiting for admission webhooks or in a queue.
pub(super) const TIMEOUT: Duration = Duration::from_secs(65);
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
/// A read on a reused connection is repeated on a new one after this long, because that server may have vanished.
const REUSED_READ_TIMEOUT: Duration = Duration::from_secs(5);
/// The delay before a failed request that a new cluster depends on is repeated.
pub(super) const RETRY: Duration = Duration::from_secs(2);
/// Kubernetes stores no larger object.
const RESPONSE_BYTES_MAX: usize = 4 << 20;

#[derive(Copy, Clone, Debug)]
pub(super) enum Kind {
    Claim,
    ConfigMap,
    Secret,
    StatefulSet,
}

#[derive(Debug)]
pub(super) struct Error {
    /// The HTTP status, or `None` without a response.
    status: Option<u16>,
    is_unsupported: bool,
    text: String,
}

impl Error {
    pub(super) fn is_missing(&self) -> bool {
        self.status == Some(404)
    }

    pub(super) fn is_denied(&self) -> bool {
        matches!(self.status, Some(401 | 403))
    }

    /// Returns whether an operator must correct the release.
    pub(super) fn needs_operator(&self) -> bool {
        self.is_denied() || self.is_unsupported
    }

    /// Returns whether the object has changed since the version that a patch names.
    pub(super) fn is_conflict(&self) -> bool {
        self.status == Some(409)
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

impl From<String> for Error {
    fn from(text: String) -> Error {
        Error { status: None, is_unsupported: false, text }
    }
}

pub(super) struct Api {
    pub(super) timeout: Duration,
    connection: Option<Connection>,
    runtime: Runtime,
}

impl Api {
    pub(super) fn new(timeout: Duration) -> Result<Api, String> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        Ok(Api { timeout, connection: None, runtime: runtime.map_err(|error| error.to_string())? })
    }

    pub(super) fn stateful_set(&mut self, name: &str) -> Result<StatefulSet, Error> {
        let object = self.get(Kind::StatefulSet, name)?;
        if object["spec"]["ordinals"]["start"].as_u64().is_some_and(|start| start > 0) {
            let text = format!("the StatefulSet {name} has spec.ordinals.start, which is not supported; remove it");
            return Err(Error { is_unsupported: true, ..text.into() });
        }
        Ok(StatefulSet::read(&object).ok_or(format!("{name} is not a StatefulSet"))?)
    }

    pub(super) fn get(&mut self, kind: Kind, name: &str) -> Result<Value, Error> {
        self.call("GET", kind, name, Bytes::new())
    }

    /// Applies a JSON merge patch, and returns the object.
    pub(super) fn patch(&mut self, kind: Kind, name: &str, patch: &Value) -> Result<Value, Error> {
        self.call("PATCH", kind, name, patch.to_string().into())
    }

    fn call(&mut self, method: &str, kind: Kind, name: &str, body: Bytes) -> Result<Value, Error> {
        let (group, resource) = match kind {
            Kind::Claim => ("api/v1", "persistentvolumeclaims"),
            Kind::ConfigMap => ("api/v1", "configmaps"),
            Kind::Secret => ("api/v1", "secrets"),
            Kind::StatefulSet => ("apis/apps/v1", "statefulsets"),
        };
        // The kubelet replaces the token before it expires.
        let (url, namespace, token) = (server()?, read("namespace")?, read("token")?);
        let request = || {
            http::Request::builder()
                .method(method)
                .uri(format!("/{group}/namespaces/{namespace}/{resource}/{name}"))
                .header(HOST, url.authority())
                .header(AUTHORIZATION, format!("Bearer {token}"))
                .header(CONTENT_TYPE, "application/merge-patch+json")
                .header(USER_AGENT, "cetera")
        };
        let kept = self.connection.take();
        let kept_timeout = if body.is_empty() { REUSED_READ_TIMEOUT } else { TIMEOUT };
        let exchanged = self.runtime.block_on(async {
            let attempts = async {
                // The server may have closed an idle connection. Every request is safe to repeat.
                if let Some(kept) = kept
                    && let Ok(Ok(done)) = timeout(kept_timeout, exchange(kept, request(), body.clone())).await
                {
                    return Ok(done);
                }
                exchange(connect(&url).await?, request(), body).await
            };
            timeout(self.timeout, attempts).await?
        });
        let (connection, response, body) = exchanged.map_err(|error| format!("{url}: {error}"))?;
        self.connection = Some(connection);
        let object: Value = serde_json::from_slice(&body).unwrap_or_default();
        if response.status == 200 && object["metadata"].is_object() {
            return Ok(object);
        }
        let (status, message) = (response.status, object["message"].as_str().unwrap_or("unexpected response"));
        Err(Error { status: Some(status), ..format!("{method} {resource}/{name}: status {status}: {message}").into() })
    }
}

async fn exchange(
    mut connection: Connection,
    request: http::request::Builder,
    body: Bytes,
) -> io::Result<(Connection, Response, Vec<u8>)> {
    let response = connection.send(request, body).await?;
    let body = connection.read_to_end(RESPONSE_BYTES_MAX).await?;
    Ok((connection, response, body))
}

async fn connect(url: &Url) -> io::Result<Connection> {
    let settings = Settings { port: Port::Proxy, ca: file("ca.crt").display().to_string(), ..Settings::default() };
    let tls = Tls::load(settings, std::sync::Arc::new(|_| {})).map_err(io::Error::other)?;
    let addresses: Vec<_> = (url.host.as_str(), url.port).to_socket_addrs()?.collect();
    let socket = Socket::connect(url, &addresses, CONNECT_TIMEOUT).await?;
    Connection::new(Either::Right(Box::new(tls.connect(url.tls_host(), socket).await?.into()))).await
}

fn server() -> Result<Url, String> {
    let host = variable("KUBERNETES_SERVICE_HOST").ok_or("KUBERNETES_SERVICE_HOST is not set")?;
    let host = if host.contains(':') { format!("[{host}]") } else { host };
    Url::parse(&format!("https://{host}:{}", variable("KUBERNETES_SERVICE_PORT").as_deref().unwrap_or("443")))
}

fn file(name: &str) -> PathBuf {
    [ACCOUNT, name].iter().collect()
}

fn read(name: &str) -> Result<String, String> {
    let text = std::fs::read_to_string(file(name)).map_err(|error| format!("{}: {error}", file(name).display()))?;
    Ok(text.trim().to_owned())
}
