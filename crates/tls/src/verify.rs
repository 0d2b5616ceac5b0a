//! Verifies the other side's certificate. Each handshake has its own [`Check`], which records the certificate and the
//! reason for any rejection.

use std::path::Path;
use std::sync::{Arc, OnceLock};

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{WebPkiSupportedAlgorithms, verify_tls13_signature_with_raw_key};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{CertificateError, DigitallySignedStruct, DistinguishedName, Error, SignatureScheme};
use tokio_rustls::rustls;

use crate::cert::Cert;
use crate::chain::{Path as Chain, Purpose, Refusal};
use crate::keypair;
use crate::pem;
use crate::revoked::Revoked;

/// Longer chains are rejected as abusive.
const CHAIN_MAX: usize = 64;

#[derive(Debug, Default)]
pub(crate) struct Authorities {
    pub(crate) certificates: Vec<Cert>,
    /// The CA names, sent to help clients choose a certificate.
    hints: Vec<DistinguishedName>,
}

impl Authorities {
    pub(crate) fn load(path: &Path) -> Result<Authorities, String> {
        let certificates = keypair::certificates(path, &pem::read(path)?)?;
        let hints = certificates.iter().map(|cert| DistinguishedName::from(cert.subject.clone())).collect();
        Ok(Authorities { certificates, hints })
    }

    /// Returns the system's CAs, loaded once. There are too many to send as hints.
    pub(crate) fn of_system() -> Arc<Authorities> {
        static SYSTEM: OnceLock<Arc<Authorities>> = OnceLock::new();
        let load = || {
            let found = rustls_native_certs::load_native_certs().certs;
            // Skip certificates that do not parse, which old systems have.
            let certificates = found.iter().filter_map(|der| Cert::read(der).ok()).collect();
            Arc::new(Authorities { certificates, hints: Vec::new() })
        };
        Arc::clone(SYSTEM.get_or_init(load))
    }
}

/// Allowlists that apply after chain validation. An empty list allows everything.
#[derive(Clone, Debug, Default)]
pub(crate) struct Allowed {
    pub(crate) common_names: Vec<String>,
    pub(crate) hosts: Vec<String>,
}

impl Allowed {
    fn check(&self, cert: &Cert) -> Result<(), Refusal> {
        let Allowed { common_names, hosts } = self;
        let identity = &cert.identity;
        if !common_names.is_empty() && !common_names.contains(&identity.common_name) {
            return Err(Refusal::Other(format!(
                "client certificate authentication failed: the common name {:?} is not in the allowed list ({})",
                identity.common_name,
                common_names.join(", ")
            )));
        }
        if !hosts.is_empty() && !hosts.iter().any(|host| identity.is_for_host(host)) {
            return Err(Refusal::Other(format!(
                "client certificate authentication failed: it is valid for {}, not for an allowed host ({})",
                identity.shown(),
                hosts.join(", ")
            )));
        }
        Ok(())
    }
}

#[derive(Clone, Debug)]
pub(crate) struct Trust {
    pub(crate) authorities: Arc<Authorities>,
    pub(crate) revoked: Option<Arc<Revoked>>,
    pub(crate) allowed: Arc<Allowed>,
}

#[derive(Debug)]
pub(crate) struct Check {
    /// `None` accepts any certificate whose key the other side holds.
    trust: Option<Trust>,
    /// The dialed host, for outbound connections.
    host: Option<String>,
    algorithms: WebPkiSupportedAlgorithms,
    leaf: OnceLock<Cert>,
    refusal: OnceLock<Refusal>,
}

impl Check {
    pub(crate) fn of_caller(trust: Trust, algorithms: WebPkiSupportedAlgorithms) -> Arc<Check> {
        let (leaf, refusal) = Default::default();
        Arc::new(Check { trust: Some(trust), host: None, algorithms, leaf, refusal })
    }

    pub(crate) fn of_server(trust: Option<Trust>, host: &str, algorithms: WebPkiSupportedAlgorithms) -> Arc<Check> {
        let (leaf, refusal) = Default::default();
        Arc::new(Check { trust, host: Some(host.to_owned()), algorithms, leaf, refusal })
    }

    pub(crate) fn leaf(&self) -> Option<&Cert> {
        self.leaf.get()
    }

    pub(crate) fn refusal(&self) -> Option<&Refusal> {
        self.refusal.get()
    }

    fn check(&self, leaf: &[u8], others: &[CertificateDer<'_>], now: UnixTime) -> Result<(), Error> {
        self.judge(leaf, others, now).map_err(|refusal| {
            // Send the same alert as Go.
            let error = match &refusal {
                Refusal::Time(_) => CertificateError::Expired,
                Refusal::Authority(_) => CertificateError::UnknownIssuer,
                Refusal::Revoked(_) | Refusal::Other(_) => CertificateError::BadEncoding,
            };
            let _ = self.refusal.set(refusal);
            Error::InvalidCertificate(error)
        })
    }

    fn judge(&self, leaf: &[u8], others: &[CertificateDer<'_>], now: UnixTime) -> Result<(), Refusal> {
        let read =
            |der: &[u8]| Cert::read(der).map_err(|why| Refusal::Other(format!("failed to parse certificate: {why}")));
        if others.len() >= CHAIN_MAX {
            return Err(Refusal::Other(format!("chain is too long ({} certificates)", others.len() + 1)));
        }
        let shown = read(leaf)?;
        let leaf = self.leaf.get_or_init(|| shown);
        let Some(trust) = &self.trust else { return Ok(()) };
        let others = others.iter().map(|der| read(der)).collect::<Result<Vec<_>, _>>()?;
        if let Some(host) = self.host.as_deref().filter(|host| !leaf.identity.is_for_host(host)) {
            let only = if leaf.identity.common_name.eq_ignore_ascii_case(host) {
                "; the common name is ignored, so reissue the certificate with a subjectAltName"
            } else {
                ""
            };
            let names = leaf.identity.shown();
            return Err(Refusal::Other(format!("certificate is valid for {names}, not {host}{only}")));
        }
        let chain = Chain {
            roots: &trust.authorities.certificates,
            others: &others,
            algorithms: self.algorithms.all,
            purpose: if self.host.is_some() { Purpose::Server } else { Purpose::Client },
            now: i64::try_from(now.as_secs()).unwrap_or(i64::MAX),
        };
        chain.check(leaf)?;
        let revoked = trust.revoked.as_ref().and_then(|revoked| revoked.find([leaf].into_iter().chain(&others)));
        if let Some(cert) = revoked {
            let serial: String = cert.serial.iter().map(|byte| format!("{byte:02x}")).collect();
            return Err(Refusal::Revoked(format!("certificate serial {serial} revoked: {:?}", cert.shown_subject)));
        }
        trust.allowed.check(leaf)
    }

    /// In TLS 1.2, a signature scheme does not specify the curve.
    fn check_tls12(&self, message: &[u8], signed: &DigitallySignedStruct) -> Result<HandshakeSignatureValid, Error> {
        let possible = self.algorithms.mapping.iter().find(|(scheme, _)| *scheme == signed.scheme);
        let possible = possible.map(|(_, algorithms)| *algorithms).unwrap_or_default();
        let is_good = self.leaf().is_some_and(|leaf| {
            possible.iter().any(|algorithm| leaf.has_signed(*algorithm, message, signed.signature()))
        });
        match is_good {
            true => Ok(HandshakeSignatureValid::assertion()),
            false => Err(Error::InvalidCertificate(CertificateError::BadSignature)),
        }
    }

    fn check_tls13(&self, message: &[u8], signed: &DigitallySignedStruct) -> Result<HandshakeSignatureValid, Error> {
        let leaf = self.leaf().ok_or(Error::InvalidCertificate(CertificateError::BadSignature))?;
        verify_tls13_signature_with_raw_key(message, &leaf.key, signed, &self.algorithms)
    }
}

impl ClientCertVerifier for Check {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.trust.as_ref().map_or(&[], |trust| &trust.authorities.hints)
    }

    fn verify_client_cert(
        &self,
        leaf: &CertificateDer<'_>,
        others: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        self.check(leaf, others, now).map(|()| ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        _: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.check_tls12(message, signed)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        _: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.check_tls13(message, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}

impl ServerCertVerifier for Check {
    fn verify_server_cert(
        &self,
        leaf: &CertificateDer<'_>,
        others: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        self.check(leaf, others, now).map(|()| ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        _: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.check_tls12(message, signed)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        _: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.check_tls13(message, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}
