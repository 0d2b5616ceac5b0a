//! Configures TLS: the trusted CAs and the client certificate.
//!
//! Files are reread for each connection, so certificates, keys and CAs can be rotated without a restart. This is cheap
//! because the files are small and connections are rare.

mod verify;

use crate::Status;
use crate::redact::redact_keys;
use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use tokio_rustls::rustls::client::danger::ServerCertVerifier;
use tokio_rustls::rustls::crypto::{CryptoProvider, ring};
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use tokio_rustls::rustls::{ClientConfig, RootCertStore};
use verify::{AcceptAny, Trusted};

/// The TLS settings of a client.
///
/// By default, the client trusts the system's CAs and presents no certificate. Files are reread for each new
/// connection, so they can be rotated without a restart.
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
    cas: Option<Pem>,
    identity: Option<(Pem, Pem)>,
    server_name: Option<String>,
    unverified: bool,
}

#[derive(Clone)]
enum Pem {
    File(PathBuf),
    Text(Arc<[u8]>),
}

/// Omits anything that could be a private key.
impl fmt::Debug for Pem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Pem::File(_) => self.name().fmt(f),
            Pem::Text(_) => f.write_str("(inline)"),
        }
    }
}

impl Pem {
    fn read(&self) -> Result<Vec<u8>, String> {
        let bytes = match self {
            Pem::File(path) => std::fs::read(path).map_err(|e| format!("{}: {e}", self.name()))?,
            Pem::Text(bytes) => bytes.to_vec(),
        };
        // Strip the byte order mark that some editors add.
        Ok(bytes.strip_prefix(b"\xef\xbb\xbf").map(<[u8]>::to_vec).unwrap_or(bytes))
    }

    fn name(&self) -> String {
        match self {
            Pem::File(path) => redact_keys(&path.to_string_lossy()).into_owned(),
            Pem::Text(_) => "inline PEM".to_string(),
        }
    }
}

impl Tls {
    /// Creates settings that trust the system's CAs.
    pub fn new() -> Tls {
        Tls::default()
    }
    /// Trusts only the CA certificates in a PEM file.
    pub fn ca_file(mut self, path: impl AsRef<Path>) -> Tls {
        self.cas = Some(Pem::File(path.as_ref().to_path_buf()));
        self
    }
    /// Trusts only the CA certificates in `pem`.
    pub fn ca_pem(mut self, pem: impl AsRef<[u8]>) -> Tls {
        self.cas = Some(Pem::Text(pem.as_ref().into()));
        self
    }
    /// Sets the client certificate and its private key from PEM files.
    pub fn identity_files(mut self, certificate: impl AsRef<Path>, key: impl AsRef<Path>) -> Tls {
        self.identity = Some((Pem::File(certificate.as_ref().to_path_buf()), Pem::File(key.as_ref().to_path_buf())));
        self
    }
    /// Sets the client certificate and its private key from PEM data.
    pub fn identity_pem(mut self, certificate: impl AsRef<[u8]>, key: impl AsRef<[u8]>) -> Tls {
        self.identity = Some((Pem::Text(certificate.as_ref().into()), Pem::Text(key.as_ref().into())));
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

    /// Returns the server name and the rustls configuration for one connection.
    pub(crate) fn prepare(&self, host: &str) -> Result<(ServerName<'static>, Arc<ClientConfig>), String> {
        let name = self.server_name.as_deref().unwrap_or(host);
        let name =
            ServerName::try_from(name.to_string()).map_err(|_| format!("{name:?} is not a valid server name"))?;
        #[allow(deprecated)] // Newer rustls releases deprecate this provider because it lacks post-quantum algorithms.
        let provider = Arc::new(ring::default_provider());
        let builder = ClientConfig::builder_with_provider(Arc::clone(&provider))
            .with_safe_default_protocol_versions()
            .map_err(|e| e.to_string())?
            .dangerous()
            .with_custom_certificate_verifier(self.verifier(provider)?);
        let mut config = match &self.identity {
            None => builder.with_no_client_auth(),
            Some((certificate, key)) => {
                let key_name = key.name();
                let key = PrivateKeyDer::from_pem_slice(&key.read()?)
                    .map_err(|_| format!("{key_name}: no private key found"))?;
                let chain = certificates(certificate)?;
                builder.with_client_auth_cert(chain, key).map_err(|e| format!("{key_name}: {e}"))?
            }
        };
        config.alpn_protocols = vec![b"h2".to_vec()];
        Ok((name, Arc::new(config)))
    }

    fn verifier(&self, provider: Arc<CryptoProvider>) -> Result<Arc<dyn ServerCertVerifier>, String> {
        if self.unverified {
            return Ok(Arc::new(AcceptAny(provider)));
        }
        let (configured, system) = match &self.cas {
            Some(pem) => (certificates(pem)?, Vec::new()),
            None => (Vec::new(), rustls_native_certs::load_native_certs().certs),
        };
        let mut roots = RootCertStore::empty();
        for certificate in &configured {
            let name = || self.cas.as_ref().map_or_else(String::new, Pem::name);
            roots.add(certificate.clone()).map_err(|e| format!("{}: {e}", name()))?;
        }
        // Skip system certificates that cannot be parsed, which are common on older systems.
        roots.add_parsable_certificates(system);
        if roots.is_empty() {
            return Err("no system CA certificates found; specify a CA with `Tls::ca_file`".into());
        }
        Ok(Arc::new(Trusted::new(roots, configured, provider)?))
    }

    /// Validates the settings without connecting.
    pub(crate) fn check(&self) -> Result<(), Status> {
        self.prepare("localhost").map(drop).map_err(|reason| Status::invalid(format!("TLS: {reason}")))
    }
}

fn certificates(pem: &Pem) -> Result<Vec<CertificateDer<'static>>, String> {
    let text = pem.read()?;
    let all: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(&text).collect();
    match all {
        Ok(all) if !all.is_empty() => Ok(all),
        Ok(_) => Err(format!("{}: no certificate found", pem.name())),
        // The parser's error quotes the offending line, which may be a whole private key.
        Err(_) => Err(format!("{}: malformed PEM; check that it is complete and has its line breaks", pem.name())),
    }
}
