//! Holds the TLS flags of one port.

use std::path::PathBuf;

use crate::Generated;
use crate::suites::Protocols;

/// The port that the flags configure. Flag names and some behavior differ between ports.
#[derive(Copy, Clone, Debug, Default, Eq, PartialEq)]
pub enum Port {
    /// `--cert-file` and related flags.
    #[default]
    Client,
    /// `--peer-cert-file` and related flags. The certificate is also used to dial peers.
    Peer,
    /// `--cert`, `--key` and `--cacert`, which the gRPC proxy uses to dial members.
    Proxy,
}

/// The values of the TLS flags. Unset flags are empty.
#[derive(Clone, Debug, Default)]
pub struct Settings {
    pub port: Port,
    pub cert: String,
    pub key: String,
    /// `--client-cert-file`, for outbound connections. Defaults to `cert`.
    pub client_cert: String,
    pub client_key: String,
    /// `--trusted-ca-file`. Setting it also requires clients to present a certificate.
    pub ca: String,
    /// `--client-cert-auth`: requires client certificates. Without `ca`, the system's CAs verify them.
    pub client_cert_auth: bool,
    pub crl: String,
    /// `--peer-cert-allowed-cn`.
    pub allowed_common_names: Vec<String>,
    /// `--client-cert-allowed-hostname`.
    pub allowed_hostnames: Vec<String>,
    /// Whether a client's certificate must cover its source address. Peers require this unless
    /// `--peer-skip-client-san-verification` is set.
    pub check_address: bool,
    pub cipher_suites: Vec<String>,
    pub min_version: String,
    pub max_version: String,
    /// `--auto-tls`: generates a certificate if `cert` is empty.
    pub generated: Option<Generated>,
    /// The ALPN protocols in order of preference. If empty, any protocol is accepted.
    pub protocols: &'static [&'static str],
}

impl Settings {
    /// Returns whether no certificate is configured or generated.
    pub fn is_empty(&self) -> bool {
        self.cert.is_empty() && self.key.is_empty() && self.generated.is_none()
    }

    pub(crate) fn is_generated(&self) -> bool {
        self.cert.is_empty() && self.key.is_empty() && self.generated.is_some()
    }

    /// Returns the flag that generates the certificate, if one does, and the paths of that certificate and its key.
    pub fn generated_files(&self) -> Option<(&'static str, [PathBuf; 2])> {
        let generated = self.generated.as_ref().filter(|_| self.is_generated())?;
        let flag = if self.port == Port::Peer { "--peer-auto-tls" } else { "--auto-tls" };
        Some((flag, [generated.certificate(), generated.key()]))
    }

    /// Makes the checks of [`crate::Tls::load`] that need no files.
    pub fn validate(&self) -> Result<(), String> {
        self.check()?;
        Protocols::read(&self.cipher_suites, &self.min_version, &self.max_version, &mut Vec::new()).map(drop)
    }

    /// Returns this port's flag for a kind of file, such as `--peer-key-file` for `key`.
    pub fn flag(&self, kind: &str) -> String {
        match (self.port, kind) {
            (Port::Client, "crl") => "--client-crl-file".to_owned(),
            (Port::Client, _) => format!("--{kind}-file"),
            (Port::Peer, _) => format!("--peer-{kind}-file"),
            (Port::Proxy, _) => format!("--{}", kind.replace("trusted-ca", "cacert")),
        }
    }

    /// Rejects inconsistent flags with etcd's messages.
    pub(crate) fn check(&self) -> Result<(), String> {
        let Settings { cert, key, client_cert, client_key, .. } = self;
        if cert.is_empty() != key.is_empty() {
            let missing = self.flag(if key.is_empty() { "key" } else { "cert" });
            return Err(format!("KeyFile and CertFile must both be present[key: {key}, cert: {cert}]: add {missing}"));
        }
        if client_cert.is_empty() != client_key.is_empty() {
            let missing = self.flag(if client_key.is_empty() { "client-key" } else { "client-cert" });
            return Err(format!(
                "ClientKeyFile and ClientCertFile must both be present or both absent: key: {client_key}, \
                 cert: {client_cert}]: add {missing}"
            ));
        }
        if !self.allowed_common_names.is_empty() && !self.allowed_hostnames.is_empty() {
            return Err(format!(
                "AllowedCNs and AllowedHostnames are mutually exclusive (cns={:?}, hostnames={:?})",
                self.allowed_common_names, self.allowed_hostnames
            ));
        }
        Ok(())
    }
}
