//! Creates the certificates of a run, and connects to `https://` addresses with them.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, UNIX_EPOCH};

use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::crypto::aws_lc_rs;
use tokio_rustls::rustls::pki_types::PrivatePkcs8KeyDer;
use tokio_rustls::rustls::{ClientConfig, RootCertStore};

/// The client configuration, which all connections of the process share.
static CONFIG: OnceLock<ClientConfig> = OnceLock::new();

type Ca = CertifiedIssuer<'static, KeyPair>;

/// A connection with or without TLS.
pub trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Stream for T {}

/// The files of a CA and of one certificate for 127.0.0.1, which members and clients share.
///
/// Its common name is `root`, so that a client can query a learner, which does not issue tokens.
#[derive(Debug)]
pub struct Certificates {
    dir: PathBuf,
    ca: Arc<Ca>,
}

impl Certificates {
    /// Writes the files to `dir`, and makes [`connect`] use them.
    ///
    /// # Errors
    /// If a file cannot be written, or the process already has certificates.
    pub fn create(dir: &Path) -> Result<Certificates, String> {
        let (config, ca) =
            generate(dir).map_err(|error| format!("cannot create certificates in {}: {error}", dir.display()))?;
        CONFIG.set(config).map_err(|_| "this process already has certificates")?;
        Ok(Certificates { dir: dir.to_owned(), ca: Arc::new(ca) })
    }

    /// Has the same CA certify a new key for `name` at `host`. Replaces any files in the subdirectory `name`.
    ///
    /// # Errors
    /// If a file cannot be written.
    pub fn issue(&self, name: &str, host: &str, lifetime: Duration) -> Result<Certificates, String> {
        let dir = self.dir.join(name);
        let write = || -> Result<(), Box<dyn std::error::Error>> {
            let mut params = CertificateParams::new([host.to_owned()])?;
            params.distinguished_name.push(DnType::CommonName, name);
            params.not_after = rcgen::date_time_ymd(1970, 1, 1) + UNIX_EPOCH.elapsed()? + lifetime;
            let key = KeyPair::generate()?;
            Ok(save(&dir, &self.ca, &params.signed_by(&key, &self.ca)?, &key)?)
        };
        write().map_err(|error| format!("cannot issue a certificate in {}: {error}", dir.display()))?;
        Ok(Certificates { dir, ca: Arc::clone(&self.ca) })
    }

    /// Returns the directory that contains `ca.pem`, `cert.pem` and `key.pem`.
    pub fn dir(&self) -> &Path {
        &self.dir
    }

    /// Returns the server flags that require mutual TLS from clients and peers.
    pub fn server_flags(&self) -> Vec<String> {
        let files = [("cert-file", "cert.pem"), ("key-file", "key.pem"), ("trusted-ca-file", "ca.pem")];
        let side = |prefix| self.flags(prefix, files).into_iter().chain([format!("--{prefix}client-cert-auth")]);
        side("").chain(side("peer-")).collect()
    }

    /// Returns the TLS flags of a command-line client.
    pub fn client_flags(&self) -> [String; 3] {
        self.flags("", [("cert", "cert.pem"), ("key", "key.pem"), ("cacert", "ca.pem")])
    }

    fn flags(&self, prefix: &str, files: [(&str, &str); 3]) -> [String; 3] {
        files.map(|(flag, file)| format!("--{prefix}{flag}={}", self.dir.join(file).display()))
    }
}

/// Splits an address into its scheme, which is `http` by default, and its `host:port`.
pub fn split(address: &str) -> (&str, &str) {
    address.split_once("://").unwrap_or(("http", address))
}

/// Connects to an address. If it starts with `https://`, uses TLS and offers the ALPN `protocol`.
///
/// # Errors
/// If the connection or the handshake fails.
pub async fn connect(address: &str, protocol: &str) -> io::Result<Box<dyn Stream>> {
    let (scheme, authority) = split(address);
    let socket = TcpStream::connect(authority).await?;
    socket.set_nodelay(true)?;
    if scheme != "https" {
        return Ok(Box::new(socket));
    }
    let mut config = CONFIG.get().ok_or_else(|| io::Error::other("this process has no certificates"))?.clone();
    config.alpn_protocols = vec![protocol.into()];
    let host = socket.peer_addr()?.ip().into();
    Ok(Box::new(TlsConnector::from(Arc::new(config)).connect(host, socket).await?))
}

fn generate(dir: &Path) -> Result<(ClientConfig, Ca), Box<dyn std::error::Error>> {
    let mut params = CertificateParams::default();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let ca = CertifiedIssuer::self_signed(params, KeyPair::generate()?)?;
    let mut params = CertificateParams::new(["127.0.0.1".to_owned()])?;
    params.distinguished_name.push(DnType::CommonName, "root");
    let key = KeyPair::generate()?;
    let cert = params.signed_by(&key, &ca)?;
    save(dir, &ca, &cert, &key)?;
    let mut roots = RootCertStore::empty();
    roots.add(ca.der().clone())?;
    let config = ClientConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()))
        .with_safe_default_protocol_versions()?
        .with_root_certificates(roots)
        .with_client_auth_cert(vec![cert.der().clone()], PrivatePkcs8KeyDer::from(key.serialize_der()).into())?;
    Ok((config, ca))
}

fn save(dir: &Path, ca: &Ca, cert: &rcgen::Certificate, key: &KeyPair) -> io::Result<()> {
    std::fs::create_dir_all(dir)?;
    for (name, pem) in [("ca.pem", ca.pem()), ("cert.pem", cert.pem()), ("key.pem", key.serialize_pem())] {
        std::fs::write(dir.join(name), pem)?;
    }
    Ok(())
}
