//! TLS: whom to trust, and who we are.
//!
//! Files are read anew for each connection, so that certificates, keys and authorities are replaced without a restart:
//! whatever a connection needs is at most a few kilobytes, and connections are rare.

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
use verify::{Anybody, Trusted};

/// How to speak TLS. Without more than `Tls::new()`: the authorities that the system trusts, and no certificate of our
/// own.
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
    authorities: Option<Pem>,
    identity: Option<(Pem, Pem)>,
    server_name: Option<String>,
    unverified: bool,
}

#[derive(Clone)]
enum Pem {
    File(PathBuf),
    Text(Arc<[u8]>),
}

/// Leaves out what may be a key.
impl fmt::Debug for Pem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Pem::File(_) => self.name().fmt(f),
            Pem::Text(_) => f.write_str("(given)"),
        }
    }
}

impl Pem {
    fn read(&self) -> Result<Vec<u8>, String> {
        let bytes = match self {
            Pem::File(path) => std::fs::read(path).map_err(|e| format!("{}: {e}", self.name()))?,
            Pem::Text(bytes) => bytes.to_vec(),
        };
        // As some editors save it.
        Ok(bytes.strip_prefix(b"\xef\xbb\xbf").map(<[u8]>::to_vec).unwrap_or(bytes))
    }

    fn name(&self) -> String {
        match self {
            Pem::File(path) => redact_keys(&path.to_string_lossy()).into_owned(),
            Pem::Text(_) => "the PEM text given".to_string(),
        }
    }
}

impl Tls {
    /// Trusts the authorities that the system trusts.
    pub fn new() -> Tls {
        Tls::default()
    }
    /// Trusts the authorities in this file, and no others.
    pub fn ca_file(mut self, path: impl AsRef<Path>) -> Tls {
        self.authorities = Some(Pem::File(path.as_ref().to_path_buf()));
        self
    }
    /// Trusts the authorities in this text, and no others.
    pub fn ca_pem(mut self, pem: impl AsRef<[u8]>) -> Tls {
        self.authorities = Some(Pem::Text(pem.as_ref().into()));
        self
    }
    /// Shows the server this certificate, proved with this key.
    pub fn identity_files(mut self, certificate: impl AsRef<Path>, key: impl AsRef<Path>) -> Tls {
        self.identity = Some((Pem::File(certificate.as_ref().to_path_buf()), Pem::File(key.as_ref().to_path_buf())));
        self
    }
    /// Shows the server this certificate, proved with this key.
    pub fn identity_pem(mut self, certificate: impl AsRef<[u8]>, key: impl AsRef<[u8]>) -> Tls {
        self.identity = Some((Pem::Text(certificate.as_ref().into()), Pem::Text(key.as_ref().into())));
        self
    }
    /// The name that the server's certificate must have, if it is not the endpoint's host.
    pub fn server_name(mut self, name: impl Into<String>) -> Tls {
        self.server_name = Some(name.into());
        self
    }
    /// Takes any certificate. Whoever is on the way can read and change everything: for tests.
    pub fn danger_accept_any_certificate(mut self) -> Tls {
        self.unverified = true;
        self
    }

    /// The name to ask for, and the configuration of one connection.
    pub(crate) fn prepare(&self, host: &str) -> Result<(ServerName<'static>, Arc<ClientConfig>), String> {
        let name = self.server_name.as_deref().unwrap_or(host);
        let name = ServerName::try_from(name.to_string()).map_err(|_| format!("{name:?} is no name of a server"))?;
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
                    .map_err(|_| format!("{key_name}: there is no private key in it"))?;
                let chain = certificates(certificate)?;
                builder.with_client_auth_cert(chain, key).map_err(|e| format!("{key_name}: {e}"))?
            }
        };
        config.alpn_protocols = vec![b"h2".to_vec()];
        Ok((name, Arc::new(config)))
    }

    fn verifier(&self, provider: Arc<CryptoProvider>) -> Result<Arc<dyn ServerCertVerifier>, String> {
        if self.unverified {
            return Ok(Arc::new(Anybody(provider)));
        }
        let (given, system) = match &self.authorities {
            Some(pem) => (certificates(pem)?, Vec::new()),
            None => (Vec::new(), rustls_native_certs::load_native_certs().certs),
        };
        let mut roots = RootCertStore::empty();
        for certificate in &given {
            let name = || self.authorities.as_ref().map_or_else(String::new, Pem::name);
            roots.add(certificate.clone()).map_err(|e| format!("{}: {e}", name()))?;
        }
        // Old systems trust some that cannot be read; the others still count.
        roots.add_parsable_certificates(system);
        if roots.is_empty() {
            return Err("the system trusts no certificate authority: name one with `Tls::ca_file`".into());
        }
        Ok(Arc::new(Trusted::new(roots, given, provider)?))
    }

    /// What can be said before any connection is made.
    pub(crate) fn check(&self) -> Result<(), Status> {
        self.prepare("localhost").map(drop).map_err(|why| Status::refused(format!("TLS: {why}")))
    }
}

fn certificates(pem: &Pem) -> Result<Vec<CertificateDer<'static>>, String> {
    let text = pem.read()?;
    let all: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(&text).collect();
    match all {
        Ok(all) if !all.is_empty() => Ok(all),
        Ok(_) => Err(format!("{}: there is no certificate in it", pem.name())),
        // The parser's error quotes the offending line, which may be a whole private key.
        Err(_) => Err(format!("{}: malformed PEM; check that it is complete and has its line breaks", pem.name())),
    }
}
