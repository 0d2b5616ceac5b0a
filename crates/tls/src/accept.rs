//! Accepts TLS handshakes, with limits that keep a flood or a silent client from stalling other connections.

use std::io;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use rustls::server::Acceptor as Greeting;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::Semaphore;
use tokio_rustls::server::TlsStream;
use tokio_rustls::{LazyConfigAcceptor, rustls};

use crate::tls::explained;
use crate::verify::Check;
use crate::{Identity, Tls, address, reason};

/// The handshake timeout (etcd's `tlsHandshakeTimeout`).
pub(crate) const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
/// The limit on concurrent handshakes per thread; others wait. Each holds tens of kilobytes.
pub(crate) const HANDSHAKES_MAX: usize = 1_024;
/// The encrypted write buffer limit, sized so that one frontend batch needs only one write.
const AHEAD_BYTES_MAX: usize = 320 << 10;

/// Accepts handshakes for one thread. Clones share the limits.
#[derive(Clone)]
pub struct Acceptor {
    tls: Tls,
    places: Arc<Semaphore>,
    /// Serializes signing.
    turn: Arc<Semaphore>,
    /// [`HANDSHAKE_TIMEOUT`], except in tests.
    patience: Duration,
    offers_http2: bool,
}

pub struct Accepted<S> {
    pub stream: TlsStream<S>,
    /// The identity in the client's certificate, or `None` if none was requested.
    pub caller: Option<Arc<Identity>>,
}

impl Acceptor {
    pub fn new(tls: Tls) -> Acceptor {
        let semaphore = |places| Arc::new(Semaphore::new(places));
        Acceptor {
            tls,
            places: semaphore(HANDSHAKES_MAX),
            turn: semaphore(1),
            patience: HANDSHAKE_TIMEOUT,
            offers_http2: true,
        }
    }

    /// Removes HTTP/2 from the configured protocols.
    pub fn without_http2(self) -> Acceptor {
        Acceptor { offers_http2: false, ..self }
    }

    /// Performs the handshake. `from` is the client's IP address, if it has one.
    pub async fn accept<S>(&self, stream: S, from: Option<IpAddr>) -> Result<Accepted<S>, String>
    where
        S: AsyncRead + AsyncWrite + Unpin,
    {
        let _place = self.places.acquire().await;
        let shaken = tokio::time::timeout(self.patience, self.shake_hands(stream)).await;
        let (mut stream, check) = shaken.map_err(|_| "TLS handshake timeout".to_owned())?.map_err(|e| e.to_string())?;
        stream.get_mut().1.set_buffer_limit(Some(AHEAD_BYTES_MAX));
        let caller = check.and_then(|check| check.leaf().map(|leaf| Arc::new(leaf.identity.clone())));
        if let (true, Some(from), Some(caller)) = (self.tls.settings().check_address, from, &caller) {
            address::check(caller, from).await?;
        }
        Ok(Accepted { stream, caller })
    }

    /// Signing can take a millisecond and happens before the client is authenticated, so the thread yields to other
    /// work between signatures.
    async fn shake_hands<S>(&self, stream: S) -> io::Result<(TlsStream<S>, Option<Arc<Check>>)>
    where
        S: AsyncRead + AsyncWrite + Unpin,
    {
        let unexplained = |error| io::Error::other(reason::of(&error));
        let greeted = LazyConfigAcceptor::new(Greeting::default(), stream).await.map_err(unexplained)?;
        let turn = self.turn.acquire().await;
        let (mut config, check) = self.tls.for_caller()?;
        if !self.offers_http2 {
            Arc::make_mut(&mut config).alpn_protocols.retain(|protocol| protocol != b"h2");
        }
        // This call signs immediately, not when the future is polled.
        let answering = greeted.into_stream(config);
        tokio::task::yield_now().await;
        drop(turn);
        let stream = answering.await.map_err(|error| match &check {
            Some(check) => explained(error, check),
            None => unexplained(error),
        })?;
        Ok((stream, check))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Settings;

    /// A silent client holds one of a bounded number of slots until it times out, and then others can connect (H-18;
    /// CVE-2026-73500, GHSA-6vch-q96h-7gc3).
    #[tokio::test]
    async fn a_silent_client_is_disconnected() {
        let file = |name: &str| format!("{}/tests/certificates/{name}.pem", env!("CARGO_MANIFEST_DIR"));
        let settings = Settings { cert: file("usual"), key: file("usual"), ca: file("ca"), ..Settings::default() };
        let tls = Tls::load(settings, Arc::new(|_| {})).expect("good settings");
        let usual = Acceptor::new(tls.clone());
        assert_eq!((usual.patience, usual.places.available_permits()), (Duration::from_secs(10), 1_024));

        let acceptor = Acceptor { places: Arc::new(Semaphore::new(1)), patience: Duration::from_millis(100), ..usual };
        let (_silent, far) = tokio::io::duplex(1 << 10);
        let mut refused = std::pin::pin!(acceptor.accept(far, None));
        // The silent client holds the only slot.
        assert!(tokio::time::timeout(Duration::ZERO, &mut refused).await.is_err());
        assert_eq!(acceptor.places.available_permits(), 0);
        let (near, far) = tokio::io::duplex(64 << 10);
        // This clone shares the slot, and leaves time for a real handshake.
        let patient = Acceptor { patience: Duration::from_secs(60), ..acceptor.clone() };
        let (refused, accepted, connected) =
            tokio::join!(refused, patient.accept(far, None), tls.connect("localhost", near));
        assert_eq!(refused.err().as_deref(), Some("TLS handshake timeout"));
        assert!(accepted.is_ok() && connected.is_ok());
    }
}
