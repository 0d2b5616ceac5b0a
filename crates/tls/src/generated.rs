//! Generates and renews the self-signed certificate for `--auto-tls` and `--peer-auto-tls`, and stores it where etcd
//! does.

use std::io::Write as _;
use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use cetera_pki::{KeyPair, Source};
use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa, KeyUsagePurpose,
};

use crate::expiry;

const YEAR: Duration = Duration::from_secs(365 * 24 * 3600);

#[derive(Clone, Debug)]
pub struct Generated {
    /// The directory for `cert.pem` and `key.pem`.
    pub dir: PathBuf,
    /// The host names and IP addresses to certify.
    pub hosts: Vec<String>,
    /// `--self-signed-cert-validity`, in years.
    pub years: u64,
}

/// A generated certificate and key, as PEM.
pub(crate) struct Made {
    certificate: String,
    key: String,
}

impl Generated {
    pub(crate) fn certificate(&self) -> PathBuf {
        self.dir.join("cert.pem")
    }

    pub(crate) fn key(&self) -> PathBuf {
        self.dir.join("key.pem")
    }

    /// Generates a certificate and key, unless both files already exist.
    pub(crate) fn make(&self) -> Result<Option<Made>, String> {
        if self.certificate().exists() && self.key().exists() {
            return Ok(None);
        }
        if self.years == 0 {
            return Err("selfSignedCertValidity is invalid,it should be greater than 0".to_owned());
        }
        self.sign(None).map(Some)
    }

    /// Returns the file with the certificate that will replace the current one.
    pub(crate) fn next(&self) -> PathBuf {
        self.dir.join("next.pem")
    }

    /// Returns the next certificate if it is still good, or else a new one for the saved key.
    pub(crate) fn renew(&self) -> Result<Made, String> {
        let [certificate, key] =
            [self.next(), self.key()].map(|path| std::fs::read_to_string(path).unwrap_or_default());
        let next = Made { certificate, key };
        if next.pair().is_ok_and(|pair| !expiry::is_soon(&pair.leaf)) {
            return Ok(next);
        }
        self.sign(rcgen::KeyPair::from_pem(&next.key).ok())
    }

    /// Saves the next certificate, so that clients can trust it in advance.
    pub(crate) fn announce(&self) -> Result<(), String> {
        write(&self.next(), &self.renew()?.certificate)
    }

    fn sign(&self, key: Option<rcgen::KeyPair>) -> Result<Made, String> {
        let failed = |error: rcgen::Error| format!("cannot generate a certificate: {error}");
        let mut params = CertificateParams::new(self.hosts.clone()).map_err(failed)?;
        let now = SystemTime::now();
        // X.509 cannot represent dates after the year 9999.
        let years = u32::try_from(self.years).unwrap_or(u32::MAX).clamp(1, 1_000);
        params.not_before = now.into();
        params.not_after = (now + YEAR * years).into();
        params.distinguished_name = DistinguishedName::new();
        params.distinguished_name.push(DnType::OrganizationName, "etcd");
        if key.is_some() {
            // OpenSSL tries only one of the trusted certificates that share a subject.
            let seconds = now.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default().as_secs();
            params.distinguished_name.push(DnType::OrganizationalUnitName, format!("renewal {seconds}"));
        }
        // Clients may use the certificate as their CA.
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature, KeyUsagePurpose::KeyCertSign];
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
        let key = key.map_or_else(crate::issue::new_key, Ok).map_err(failed)?;
        let certificate = params.self_signed(&key).map_err(failed)?;
        Ok(Made { certificate: certificate.pem(), key: key.serialize_pem() })
    }

    /// Saves the certificate and key for the next start.
    pub(crate) fn keep(&self, made: &Made) -> Result<(), String> {
        std::fs::DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(&self.dir)
            .map_err(|error| format!("{}: {error}", self.dir.display()))?;
        // Write the certificate last; the files are reused only if both exist.
        write(&self.key(), &made.key)?;
        write(&self.certificate(), &made.certificate)
    }
}

fn write(path: &Path, text: &str) -> Result<(), String> {
    let new = path.with_extension("new");
    let mut options = std::fs::OpenOptions::new();
    let written = options.write(true).create(true).truncate(true).mode(0o600).open(&new).and_then(|mut file| {
        file.write_all(text.as_bytes())?;
        file.sync_all()?;
        std::fs::rename(&new, path)
    });
    written.map_err(|error| format!("{}: {error}", path.display()))
}

impl Made {
    pub(crate) fn pair(&self) -> Result<KeyPair, String> {
        let text = Source::text(self.text());
        KeyPair::load(&text, &text).map_err(|error| error.message)
    }

    /// Returns the certificate and key as one PEM file.
    pub(crate) fn text(&self) -> String {
        format!("{}{}", self.certificate, self.key)
    }
}
