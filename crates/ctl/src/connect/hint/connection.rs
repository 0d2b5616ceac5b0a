//! Finds out why a connection failed, by trying both TLS and plaintext on the same endpoint.
//!
//! The error alone cannot tell, because a server that receives the wrong protocol often just closes the connection. The
//! probes send no request, password or token, and show the client's certificate only to a server that it trusts.

use std::io;
use std::time::Duration;

use cetera_etcd::Tls;
use cetera_etcd::raw::ParsedEndpoint;
use cetera_formats::shell_word;
use futures_util::future::join_all;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::time::timeout;
use tokio_rustls::rustls;

use super::Target;
use crate::program::as_typed;

/// Limits each of the two rounds of probes. The command has already waited for its own timeout.
const PROBE_TIMEOUT: Duration = Duration::from_secs(1);
/// The preface of HTTP/2, and an empty SETTINGS frame.
const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0";
const SETTINGS: u8 = 4;

/// The most specific problem comes first.
#[derive(Clone, Copy, Eq, Ord, PartialEq, PartialOrd)]
enum Problem {
    NeedsTls,
    NeedsPlaintext,
    ServerCertificate,
    ClientCertificate,
    NoResponse,
    NoServer,
}

pub(super) async fn hint(target: &Target) -> Option<String> {
    let endpoints: Vec<_> = target.endpoints.iter().filter_map(|text| ParsedEndpoint::parse(text).ok()).collect();
    let problems = join_all(endpoints.iter().map(|endpoint| diagnose(endpoint, target))).await;
    let problem = *problems.iter().flatten().min()?;
    let [cacert, cert, key] = ["cacert", "cert", "key"].map(|name| target.flag(name));
    let corrected = |tls| {
        let urls: Vec<String> = endpoints
            .iter()
            .zip(&problems)
            .filter(|(_, it)| **it == Some(problem))
            .map(|(it, _)| with_scheme(it, tls))
            .collect();
        let start = if target.is_destination() { "the destination " } else { "--endpoints=" };
        format!("{start}{}", shell_word(urls.join(",").as_bytes()))
    };
    Some(match problem {
        Problem::NeedsTls => format!("the server requires TLS; use {}", corrected(true)),
        Problem::NeedsPlaintext => {
            format!("the server does not use TLS; to connect without encryption, use {}", corrected(false))
        }
        Problem::ServerCertificate => format!(
            "pass the CA that signed the server's certificate with {cacert} FILE; the certificate must also be \
             unexpired and name the endpoint's host"
        ),
        Problem::ClientCertificate => format!(
            "the server requires a valid client certificate from a CA that it trusts; pass one with {cert} FILE {key} \
             FILE"
        ),
        Problem::NoResponse => {
            "the server did not respond; check that it is running, that this is its client port, and \
                                that no firewall blocks it"
                .to_owned()
        }
        Problem::NoServer if target.is_destination() => "check that a server is running at the destination".to_owned(),
        Problem::NoServer => as_typed(
            "check that a server is running there, or set --endpoints or ETCDCTL_ENDPOINTS; `cetera dev` starts a \
             local cluster",
        ),
    })
}

async fn diagnose(endpoint: &ParsedEndpoint, target: &Target) -> Option<Problem> {
    let uses_tls = endpoint.tls.unwrap_or(target.config.tls.is_some());
    let anonymous = Tls::new().danger_accept_any_certificate();
    let (secure, plain) = tokio::join!(
        timeout(PROBE_TIMEOUT, handshake(endpoint, &anonymous)),
        timeout(PROBE_TIMEOUT, speaks_plaintext(endpoint)),
    );
    let speaks_tls = secure.is_ok_and(|outcome| outcome.err().is_none_or(|error| is_alert(&error)));
    match plain {
        Ok(Err(_)) => Some(Problem::NoServer),
        _ if speaks_tls && uses_tls => {
            let checked = timeout(PROBE_TIMEOUT, check_certificates(endpoint, &target.config.effective_tls())).await;
            checked.unwrap_or_default()
        }
        Ok(Ok(true)) => uses_tls.then_some(Problem::NeedsPlaintext),
        _ if speaks_tls => Some(Problem::NeedsTls),
        _ => Some(Problem::NoResponse),
    }
}

/// Never returns if each side accepts the other's certificate.
async fn check_certificates(endpoint: &ParsedEndpoint, tls: &Tls) -> Option<Problem> {
    match endpoint.connect_http(Some(tls)).await {
        // With TLS 1.3, the server rejects a client after the handshake.
        Ok(mut socket) => socket.read_u8().await.is_err_and(|it| is_alert(&it)).then_some(Problem::ClientCertificate),
        Err(_) => match handshake(endpoint, tls).await.err()? {
            error if is_alert(&error) => Some(Problem::ClientCertificate),
            error => (error.kind() == io::ErrorKind::Other).then_some(Problem::ServerCertificate),
        },
    }
}

async fn handshake(endpoint: &ParsedEndpoint, tls: &Tls) -> io::Result<()> {
    let url = endpoint.url(true);
    let host = if url.scheme.starts_with("unix") { "localhost" } else { &url.host };
    tls.connect_raw(host, open(endpoint).await?).await.map(drop)
}

/// Returns whether the server responds with HTTP. Fails if it does not accept the connection.
async fn speaks_plaintext(endpoint: &ParsedEndpoint) -> io::Result<bool> {
    let (mut socket, mut start) = (open(endpoint).await?, [0; 4]);
    let has_response = socket.write_all(PREFACE).await.is_ok() && socket.read_exact(&mut start).await.is_ok();
    Ok(has_response && matches!(&start, [0, _, _, SETTINGS] | b"HTTP"))
}

async fn open(endpoint: &ParsedEndpoint) -> io::Result<impl AsyncRead + AsyncWrite + Unpin + use<>> {
    let mut endpoint = endpoint.clone();
    endpoint.tls = Some(false);
    endpoint.connect_http(None).await
}

fn is_alert(error: &io::Error) -> bool {
    matches!(error.get_ref().and_then(|inner| inner.downcast_ref()), Some(rustls::Error::AlertReceived(_)))
}

fn with_scheme(endpoint: &ParsedEndpoint, tls: bool) -> String {
    let secure = if tls { "s" } else { "" };
    match endpoint.text.split_once(':') {
        Some((_, path)) if endpoint.url(tls).scheme.starts_with("unix") => format!("unix{secure}:{path}"),
        _ => format!("http{secure}://{}", endpoint.authority),
    }
}
