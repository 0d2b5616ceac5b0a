//! Generates the CA and the certificate that all servers and clients of a benchmark share for mutual TLS.

use std::path::Path;
use std::sync::LazyLock;
use std::{fs, io};

use rcgen::{BasicConstraints, Certificate, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair};

/// The names of the PEM files that [`Identity::write`] creates.
pub(crate) const CA_FILE: &str = "ca.pem";
pub(crate) const CERTIFICATE_FILE: &str = "cert.pem";
pub(crate) const KEY_FILE: &str = "key.pem";

pub(crate) static IDENTITY: LazyLock<Identity> =
    LazyLock::new(|| Identity::generate().expect("the certificate parameters are valid"));

/// A certificate for the loopback address, with its key and its CA.
pub(crate) struct Identity {
    ca_pem: String,
    pub(super) certificate: Certificate,
    pub(super) key: KeyPair,
}

impl Identity {
    fn generate() -> Result<Identity, rcgen::Error> {
        let mut ca = CertificateParams::default();
        ca.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let ca = CertifiedIssuer::self_signed(ca, KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)?)?;
        let (mut params, key) =
            (CertificateParams::new(["127.0.0.1".to_owned()])?, KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)?);
        params.distinguished_name.push(DnType::CommonName, "bench");
        // Kubernetes treats this organization as its group of administrators.
        params.distinguished_name.push(DnType::OrganizationName, "system:masters");
        Ok(Identity { ca_pem: ca.pem(), certificate: params.signed_by(&key, &ca)?, key })
    }

    /// Writes the PEM files to `dir`.
    pub(crate) fn write(&self, dir: &Path) -> io::Result<()> {
        fs::write(dir.join(CA_FILE), &self.ca_pem)?;
        fs::write(dir.join(CERTIFICATE_FILE), self.certificate.pem())?;
        fs::write(dir.join(KEY_FILE), self.key.serialize_pem())
    }
}
