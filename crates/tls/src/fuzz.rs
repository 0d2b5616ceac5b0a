//! Exposes the certificate, key and CRL parsers to fuzz targets. Requires the `fuzz` feature, which the product never
//! enables.

use std::path::Path;

use rustls::crypto::aws_lc_rs;
use tokio_rustls::rustls;

use crate::cert::Cert;
use crate::chain::{self, Purpose};
use crate::keypair::{self, KeyPair};
use crate::revoked::Revoked;

#[derive(Debug)]
pub struct Judged {
    /// The bytes that the signature covers.
    pub signed: Vec<u8>,
    /// Whether it is valid as a client certificate.
    pub is_trusted: bool,
}

/// Validates a certificate against one CA, at the later of their start times.
pub fn certificate(der: &[u8], authority: &[u8]) -> Result<Judged, String> {
    let (cert, root) = (Cert::read(der)?, Cert::read(authority)?);
    let now = *cert.valid.start().max(root.valid.start());
    let algorithms = aws_lc_rs::default_provider().signature_verification_algorithms.all;
    let path = chain::Path { roots: &[root], others: &[], algorithms, purpose: Purpose::Client, now };
    Ok(Judged { is_trusted: path.check(&cert).is_ok(), signed: cert.signed().to_vec() })
}

pub fn certificates(file: &[u8]) -> Result<usize, String> {
    keypair::certificates(Path::new("file"), file).map(|found| found.len())
}

/// Returns the length of a key pair's chain.
pub fn key_pair(certificates: &[u8], key: &[u8]) -> Result<usize, String> {
    let provider = aws_lc_rs::default_provider();
    let pair = KeyPair::read((Path::new("certificate"), certificates), (Path::new("key"), key), &provider)?;
    Ok(pair.certified.cert.len())
}

/// Returns whether a certificate is on a CRL.
pub fn is_revoked(list: &[u8], der: &[u8]) -> Result<bool, String> {
    let revoked = Revoked::read(Path::new("list"), list.to_vec())?;
    Ok(revoked.find(&[Cert::read(der)?]).is_some())
}
