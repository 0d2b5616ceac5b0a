//! Configures TLS: the trusted CAs and the client certificate.
//!
//! Files are reread for each connection, so certificates, keys and CAs can be rotated without a restart. This is cheap
//! because the files are small and connections are rare. The loaders and the verifier are the same as the server's.

#[cfg(test)]
mod differential;

use std::panic::AssertUnwindSafe;
use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError};
use std::{fmt, io};

use cetera_formats::redact_keys;
use cetera_pki::verify::{Check, Trust};
use cetera_pki::{Authorities, Content, KeyPair, LoadError, Refusal, Source};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tokio_rustls::rustls::pki_types::ServerName;
use tokio_rustls::rustls::{self, AlertDescription, ClientConfig};

use crate::Status;

/// The TLS settings of a client.
///
/// By default, the client trusts the system's CAs and presents no certificate. Files are reread for each new
/// connection, so they can be rotated without a restart. If they become invalid, as they are halfway through a
/// rotation, the client keeps using the last valid version. A pipe is read only once.
///
/// Certificates are verified by the rules of Go's `crypto/x509`, as in etcd's own client.
///
/// ```no_run
/// # fn example() -> Result<(), cetera_etcd::Error> {
/// use cetera_etcd::{Client, Tls};
///
/// let tls = Tls::new().ca_file("ca.crt").identity_files("client.crt", "client.key");
/// let client = Client::builder(["https://etcd-1:2379"]).tls(tls).build()?;
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Debug, Default)]
pub struct Tls {
    cas: Option<Arc<Reloaded<Authorities, 1>>>,
    identity: Option<Arc<Reloaded<KeyPair, 2>>>,
    custom: Option<Arc<Custom>>,
    server_name: Option<String>,
    unverified: bool,
    flag_prefix: Option<&'static str>,
    /// Whether endpoints without a scheme use plaintext.
    pub(crate) https_only: bool,
}

/// The application's own configuration. The client never modifies it, so a panic cannot leave it inconsistent.
struct Custom(AssertUnwindSafe<Arc<ClientConfig>>);

impl Custom {
    async fn negotiate<S>(&self, host: &str, socket: S, protocol: &[u8]) -> Result<TlsStream<S>, HandshakeError>
    where
        S: AsyncRead + AsyncWrite + Unpin,
    {
        let name = parse_name(host).map_err(HandshakeError::Rejected)?;
        let mut config = ClientConfig::clone(&self.0);
        config.alpn_protocols = vec![protocol.to_vec()];
        TlsConnector::from(Arc::new(config)).connect(name, socket).await.map_err(|error| match rustls_error(&error) {
            Some(rustls::Error::InvalidCertificate(_)) => HandshakeError::Rejected(format!("TLS: {error}")),
            _ => HandshakeError::Protocol(error),
        })
    }
}

/// Omits anything that could be a private key.
impl fmt::Debug for Custom {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ClientConfig").finish_non_exhaustive()
    }
}

/// A value that is loaded from its sources on each use.
struct Reloaded<T, const N: usize> {
    sources: [Source; N],
    last_valid: Mutex<Option<Arc<T>>>,
}

impl<T, const N: usize> Reloaded<T, N> {
    fn new(sources: [Source; N]) -> Option<Arc<Self>> {
        Some(Arc::new(Reloaded { sources, last_valid: Mutex::new(None) }))
    }

    fn get(&self, load: impl Fn(&[Source; N]) -> Result<T, LoadError>) -> Result<Arc<T>, LoadError> {
        let mut last_valid = self.last_valid.lock().unwrap_or_else(PoisonError::into_inner);
        match (load(&self.sources), &*last_valid) {
            (Ok(value), _) => Ok(Arc::clone(last_valid.insert(Arc::new(value)))),
            (Err(error), Some(value)) => {
                let error = redact_keys(&error.message);
                tracing::warn!(%error, "cannot reload certificates; still using the previous ones");
                Ok(Arc::clone(value))
            }
            (Err(error), None) => Err(error),
        }
    }
}

/// Omits anything that could be a private key.
impl<T, const N: usize> fmt::Debug for Reloaded<T, N> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.sources.iter().map(|source| redact_keys(&source.to_string()).into_owned())).finish()
    }
}

impl Tls {
    /// Creates settings that trust the system's CAs.
    pub fn new() -> Tls {
        Tls::default()
    }
    /// Uses the application's own rustls configuration, with its verifier, client certificate and crypto provider.
    ///
    /// The client replaces only the ALPN protocols. Of the other settings, only [`Tls::server_name`] can be added; any
    /// other makes [`ClientBuilder::build`](crate::ClientBuilder::build) fail.
    ///
    /// ```no_run
    /// # fn example(roots: cetera_etcd::rustls::RootCertStore) -> Result<(), cetera_etcd::Error> {
    /// use cetera_etcd::{Client, Tls, rustls};
    ///
    /// let config = rustls::ClientConfig::builder().with_root_certificates(roots).with_no_client_auth();
    /// let client = Client::builder("https://etcd-1:2379").tls(Tls::from_rustls(config)).build()?;
    /// # Ok(())
    /// # }
    /// ```
    pub fn from_rustls(config: impl Into<Arc<ClientConfig>>) -> Tls {
        Tls { custom: Some(Arc::new(Custom(AssertUnwindSafe(config.into())))), ..Tls::default() }
    }
    /// Trusts only the CA certificates in a PEM file.
    pub fn ca_file(mut self, path: impl AsRef<Path>) -> Tls {
        self.cas = Reloaded::new([Source::file(path)]);
        self
    }
    /// Trusts only the CA certificates in `pem`.
    pub fn ca_pem(mut self, pem: impl AsRef<[u8]>) -> Tls {
        self.cas = Reloaded::new([Source::text(pem)]);
        self
    }
    /// Sets the client certificate and its private key from PEM files.
    pub fn identity_files(mut self, certificate: impl AsRef<Path>, key: impl AsRef<Path>) -> Tls {
        self.identity = Reloaded::new([Source::file(certificate), Source::file(key)]);
        self
    }
    /// Sets the client certificate and its private key from PEM data.
    pub fn identity_pem(mut self, certificate: impl AsRef<[u8]>, key: impl AsRef<[u8]>) -> Tls {
        self.identity = Reloaded::new([Source::text(certificate), Source::text(key)]);
        self
    }
    /// Sets the name to verify the server's certificate against. The default is the endpoint's host.
    pub fn server_name(mut self, name: impl Into<String>) -> Tls {
        self.server_name = Some(name.into());
        self
    }
    /// Disables verification of the server's certificate.
    ///
    /// This allows man-in-the-middle attacks. Use it only in tests.
    pub fn danger_accept_any_certificate(mut self) -> Tls {
        self.unverified = true;
        self
    }
    /// Makes errors name a command's flags, which are `prefix` followed by `cacert`, `cert` or `key`.
    #[doc(hidden)]
    pub fn flag_prefix(mut self, prefix: &'static str) -> Tls {
        self.flag_prefix = Some(prefix);
        self
    }
    /// Applies these settings only to `https` endpoints, and loads nothing until one is dialed.
    #[doc(hidden)]
    pub fn https_only(mut self) -> Tls {
        self.https_only = true;
        self
    }

    /// Validates the settings without connecting.
    pub(crate) fn check(&self) -> Result<(), Status> {
        if self.https_only { Ok(()) } else { self.load().map(drop).map_err(Status::invalid) }
    }

    /// Performs a handshake with `host` for HTTP/1.1 instead of gRPC, for example to read a member's metrics.
    ///
    /// # Errors
    ///
    /// Fails if a file cannot be loaded or the handshake fails.
    ///
    /// # Cancel safety
    ///
    /// This method is not cancel safe. Dropping its future closes the socket.
    pub async fn connect_raw<S>(&self, host: &str, socket: S) -> io::Result<impl AsyncRead + AsyncWrite + use<S>>
    where
        S: AsyncRead + AsyncWrite + Unpin,
    {
        self.negotiate(host, socket, b"http/1.1").await.map_err(|error| match error {
            HandshakeError::Rejected(cause) => io::Error::other(cause),
            HandshakeError::Protocol(error) => error,
        })
    }

    /// Performs a handshake with `host`, and offers `protocol` through ALPN.
    pub(crate) async fn negotiate<S>(
        &self,
        host: &str,
        socket: S,
        protocol: &[u8],
    ) -> Result<TlsStream<S>, HandshakeError>
    where
        S: AsyncRead + AsyncWrite + Unpin,
    {
        let (trust, identity) = self.load().map_err(HandshakeError::Rejected)?;
        let host = self.server_name.as_deref().unwrap_or(host);
        if let Some(custom) = &self.custom {
            return custom.negotiate(host, socket, protocol).await;
        }
        let check = Check::of_server(trust, host);
        let builder = ClientConfig::builder_with_provider(Arc::new(cetera_pki::provider()))
            .with_safe_default_protocol_versions()
            .expect("the provider supports the default versions");
        let (name, mut config) = check.client_config(builder, identity.as_deref());
        config.alpn_protocols = vec![protocol.to_vec()];
        TlsConnector::from(Arc::new(config)).connect(name, socket).await.map_err(|error| match check.refusal() {
            Some(Refusal::Authority(detail)) => HandshakeError::Rejected(format!(
                "TLS: {}; set {} to the server's CA file ({detail})",
                Refusal::UNKNOWN_AUTHORITY,
                self.ca_setting()
            )),
            Some(refusal) => HandshakeError::Rejected(format!("TLS: {refusal}")),
            None => HandshakeError::Protocol(error),
        })
    }

    fn load(&self) -> Result<(Option<Trust>, Option<Arc<KeyPair>>), String> {
        if self.custom.is_some() {
            if self.cas.is_some() || self.identity.is_some() || self.unverified {
                return Err("TLS: with `Tls::from_rustls`, set certificates and verification in rustls".to_owned());
            }
            return self.server_name.as_deref().map(parse_name).transpose().map(|_| (None, None));
        }
        let authorities = match &self.cas {
            _ if self.unverified => None,
            Some(cas) => Some(cas.get(|[source]| Authorities::load(source)).map_err(|error| self.describe(&error))?),
            None => Some(Authorities::of_system()),
        };
        let identity = self.identity.as_ref().map(|pair| pair.get(|[cert, key]| KeyPair::load(cert, key)));
        let identity = identity.transpose().map_err(|error| self.describe(&error))?;
        if authorities.as_ref().is_some_and(|authorities| authorities.certificates.is_empty()) {
            return Err(format!("TLS: no system CA certificates found; specify a CA with {}", self.ca_setting()));
        }
        if self.server_name.as_deref() == Some("") {
            return Err("TLS: the server name is empty".to_owned());
        }
        Ok((authorities.map(|authorities| Trust { authorities, revoked: None, allowed: Arc::default() }), identity))
    }

    fn describe(&self, error: &LoadError) -> String {
        let setting = match (self.flag_prefix, error.content) {
            (None, _) => "TLS".to_owned(),
            (Some(prefix), Content::Certificate) => format!("{prefix}cert"),
            (Some(prefix), Content::Key) => format!("{prefix}key"),
            (Some(_), Content::Authorities | Content::Revocations) => self.ca_setting(),
        };
        format!("{setting}: {}", redact_keys(&error.message))
    }

    fn ca_setting(&self) -> String {
        self.flag_prefix.map_or_else(|| "`Tls::ca_file`".to_owned(), |prefix| format!("{prefix}cacert"))
    }
}

fn parse_name(host: &str) -> Result<ServerName<'static>, String> {
    ServerName::try_from(host.to_owned())
        .map_err(|_| format!("TLS: {host:?} is not a valid server name; set one with `Tls::server_name`"))
}

pub(crate) fn rustls_error(error: &io::Error) -> Option<&rustls::Error> {
    error.get_ref()?.downcast_ref()
}

/// Gives a rejection of the client's certificate its own kind, because h2 keeps only an error's kind and text.
///
/// TLS 1.3 reports it after the handshake. It can be transient, because servers reload their CAs and revocation lists.
pub(crate) fn mark_rejection(error: io::Error) -> io::Error {
    match rustls_error(&error) {
        Some(rustls::Error::AlertReceived(alert)) if *alert != AlertDescription::CertificateRequired => {
            io::Error::new(io::ErrorKind::PermissionDenied, error)
        }
        _ => error,
    }
}

/// The reason that a handshake failed.
#[derive(Debug)]
pub(crate) enum HandshakeError {
    /// The settings cannot be loaded, or they do not accept the server's certificate.
    Rejected(String),
    Protocol(io::Error),
}
