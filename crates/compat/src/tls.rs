//! Defines the TLS configuration types.

use cetera_etcd::Tls;

/// One or more PEM-encoded certificates.
#[derive(Clone)]
pub struct Certificate(Vec<u8>);

/// Omits the text, which may also hold a private key.
impl std::fmt::Debug for Certificate {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Certificate").finish_non_exhaustive()
    }
}

impl Certificate {
    /// Creates a certificate or a bundle from PEM data.
    pub fn from_pem(pem: impl AsRef<[u8]>) -> Certificate {
        Certificate(pem.as_ref().to_vec())
    }
    /// Returns the PEM data.
    pub fn get_ref(&self) -> &[u8] {
        &self.0
    }
    /// Converts the certificate into its PEM data.
    pub fn into_inner(self) -> Vec<u8> {
        self.0
    }
}

impl AsRef<[u8]> for Certificate {
    fn as_ref(&self) -> &[u8] {
        &self.0
    }
}

/// A PEM-encoded client certificate and its private key.
#[derive(Clone)]
pub struct Identity {
    certificate: Vec<u8>,
    key: Vec<u8>,
}

impl Identity {
    /// Creates an identity from a PEM certificate and private key.
    pub fn from_pem(certificate: impl AsRef<[u8]>, key: impl AsRef<[u8]>) -> Identity {
        Identity { certificate: certificate.as_ref().to_vec(), key: key.as_ref().to_vec() }
    }
}

/// Omits the private key.
impl std::fmt::Debug for Identity {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Identity").finish_non_exhaustive()
    }
}

/// TLS options. The client trusts the system's CAs unless [`TlsOptions::ca_certificate`] supplies others.
#[derive(Clone, Debug, Default)]
pub struct TlsOptions {
    authorities: Vec<Certificate>,
    identity: Option<Identity>,
    domain: Option<String>,
}

impl TlsOptions {
    /// Creates options that trust the system's CAs.
    pub fn new() -> TlsOptions {
        TlsOptions::default()
    }
    /// Sets the name to verify the server's certificate against. The default is the endpoint's host.
    pub fn domain_name(mut self, name: impl Into<String>) -> TlsOptions {
        self.domain = Some(name.into());
        self
    }
    /// Adds a trusted CA certificate.
    pub fn ca_certificate(mut self, certificate: Certificate) -> TlsOptions {
        self.authorities.push(certificate);
        self
    }
    /// Adds several trusted CA certificates.
    pub fn ca_certificates(self, certificates: impl IntoIterator<Item = Certificate>) -> TlsOptions {
        certificates.into_iter().fold(self, TlsOptions::ca_certificate)
    }
    /// Sets the client certificate.
    pub fn identity(mut self, identity: Identity) -> TlsOptions {
        self.identity = Some(identity);
        self
    }
    /// Has no effect: the client uses HTTP/2 whether or not the server advertises it.
    pub fn assume_http2(self, _assume: bool) -> TlsOptions {
        self
    }
    /// Has no effect: the system's CAs are trusted unless [`TlsOptions::ca_certificate`] supplies others.
    pub fn with_native_roots(self) -> TlsOptions {
        self
    }
    /// Has no effect. See [`TlsOptions::with_native_roots`].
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

/// TLS options for programs that use `etcd-client`'s OpenSSL API. The connection uses rustls.
#[derive(Clone, Debug, Default)]
pub struct OpenSslClientConfig(pub(crate) TlsOptions);

impl OpenSslClientConfig {
    /// Adds a trusted CA certificate. Does nothing if `pem` is empty.
    pub fn ca_cert_pem(self, pem: &[u8]) -> OpenSslClientConfig {
        if pem.is_empty() { self } else { OpenSslClientConfig(self.0.ca_certificate(Certificate::from_pem(pem))) }
    }
    /// Sets the client certificate. Does nothing if either argument is empty.
    pub fn client_cert_pem_and_key(self, certificate: &[u8], key: &[u8]) -> OpenSslClientConfig {
        if certificate.is_empty() || key.is_empty() {
            return self;
        }
        OpenSslClientConfig(self.0.identity(Identity::from_pem(certificate, key)))
    }
}
