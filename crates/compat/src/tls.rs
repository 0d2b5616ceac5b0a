//! How a server proves who it is, and who we are.

use cetera_etcd::Tls;

/// Certificates in PEM.
#[derive(Clone)]
pub struct Certificate(Vec<u8>);

/// Omits the text, which may also hold a private key.
impl std::fmt::Debug for Certificate {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Certificate").finish_non_exhaustive()
    }
}

impl Certificate {
    /// One certificate, or several.
    pub fn from_pem(pem: impl AsRef<[u8]>) -> Certificate {
        Certificate(pem.as_ref().to_vec())
    }
    /// The text.
    pub fn get_ref(&self) -> &[u8] {
        &self.0
    }
    /// The text.
    pub fn into_inner(self) -> Vec<u8> {
        self.0
    }
}

impl AsRef<[u8]> for Certificate {
    fn as_ref(&self) -> &[u8] {
        &self.0
    }
}

/// A certificate and its key, in PEM.
#[derive(Clone)]
pub struct Identity {
    certificate: Vec<u8>,
    key: Vec<u8>,
}

impl Identity {
    /// Whom the server is to see.
    pub fn from_pem(certificate: impl AsRef<[u8]>, key: impl AsRef<[u8]>) -> Identity {
        Identity { certificate: certificate.as_ref().to_vec(), key: key.as_ref().to_vec() }
    }
}

/// Leaves out the key.
impl std::fmt::Debug for Identity {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Identity").finish_non_exhaustive()
    }
}

/// How to speak TLS. Servers are trusted if the system trusts them, or whoever [`TlsOptions::ca_certificate`] names.
#[derive(Clone, Debug, Default)]
pub struct TlsOptions {
    authorities: Vec<Certificate>,
    identity: Option<Identity>,
    domain: Option<String>,
}

impl TlsOptions {
    /// As the system has it.
    pub fn new() -> TlsOptions {
        TlsOptions::default()
    }
    /// The name that the server's certificate must have, if it is not the endpoint's host.
    pub fn domain_name(mut self, name: impl Into<String>) -> TlsOptions {
        self.domain = Some(name.into());
        self
    }
    /// Trusts servers that this authority vouches for, and those of other calls like this one.
    pub fn ca_certificate(mut self, certificate: Certificate) -> TlsOptions {
        self.authorities.push(certificate);
        self
    }
    /// The same for several.
    pub fn ca_certificates(self, certificates: impl IntoIterator<Item = Certificate>) -> TlsOptions {
        certificates.into_iter().fold(self, TlsOptions::ca_certificate)
    }
    /// Shows the server this certificate.
    pub fn identity(mut self, identity: Identity) -> TlsOptions {
        self.identity = Some(identity);
        self
    }
    /// HTTP/2 is spoken whether the server has said so or not.
    pub fn assume_http2(self, _assume: bool) -> TlsOptions {
        self
    }
    /// The system's authorities count unless [`TlsOptions::ca_certificate`] names others.
    pub fn with_native_roots(self) -> TlsOptions {
        self
    }
    /// The same.
    pub fn with_enabled_roots(self) -> TlsOptions {
        self
    }

    pub(crate) fn into_tls(self) -> Tls {
        let mut tls = Tls::new();
        if !self.authorities.is_empty() {
            let texts: Vec<_> = self.authorities.into_iter().map(Certificate::into_inner).collect();
            tls = tls.ca_pem(texts.join(&b'\n'));
        }
        if let Some(Identity { certificate, key }) = self.identity {
            tls = tls.identity_pem(certificate, key);
        }
        if let Some(domain) = self.domain {
            tls = tls.server_name(domain);
        }
        tls
    }
}

/// The options of those who chose OpenSSL. It is rustls that speaks.
#[derive(Clone, Debug, Default)]
pub struct OpenSslClientConfig(pub(crate) TlsOptions);

impl OpenSslClientConfig {
    /// Trusts servers that this authority vouches for. Nothing, if it is empty.
    pub fn ca_cert_pem(self, pem: &[u8]) -> OpenSslClientConfig {
        if pem.is_empty() { self } else { OpenSslClientConfig(self.0.ca_certificate(Certificate::from_pem(pem))) }
    }
    /// Shows the server this certificate. Nothing, if one of them is empty.
    pub fn client_cert_pem_and_key(self, certificate: &[u8], key: &[u8]) -> OpenSslClientConfig {
        if certificate.is_empty() || key.is_empty() {
            return self;
        }
        OpenSslClientConfig(self.0.identity(Identity::from_pem(certificate, key)))
    }
}
