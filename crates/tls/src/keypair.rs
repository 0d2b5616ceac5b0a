//! Loads a certificate chain and its private key. The chain may be in any order, and the files may be PEM or DER.

use std::path::Path;
use std::sync::Arc;

use rustls::crypto::CryptoProvider;
use rustls::pki_types::PrivateKeyDer;
use rustls::sign::{CertifiedKey, SigningKey};
use tokio_rustls::rustls;

use crate::cert::Cert;
use crate::pem::{self, Block};

#[derive(Debug)]
pub(crate) struct KeyPair {
    pub(crate) certified: Arc<CertifiedKey>,
    /// The certificate that matches the key.
    pub(crate) leaf: Cert,
}

impl KeyPair {
    /// Loads a key pair. Both paths may name the same file.
    pub(crate) fn load(certificate: &Path, key: &Path, provider: &CryptoProvider) -> Result<KeyPair, String> {
        KeyPair::read((certificate, &pem::read(certificate)?), (key, &pem::read(key)?), provider)
    }

    /// Parses a key pair from file contents. The paths are used only in errors.
    pub(crate) fn read(
        (certificate, chain): (&Path, &[u8]),
        (key, keys): (&Path, &[u8]),
        provider: &CryptoProvider,
    ) -> Result<KeyPair, String> {
        let certificates = certificates(certificate, chain)?;
        for signing in signing_keys(key, keys, provider)? {
            let public = signing.public_key();
            let of_key = certificates.iter().position(|found| public.as_ref() == Some(&found.key));
            if let Some(at) = of_key {
                let chain = ordered(certificates, at);
                let ders = chain.iter().map(|cert| cert.der.clone()).collect();
                let leaf = chain.into_iter().next().expect("the chain starts with the leaf");
                return Ok(KeyPair { certified: Arc::new(CertifiedKey::new(ders, signing)), leaf });
            }
        }
        Err(format!(
            "{}: private key does not match the certificate in {}; use the key that the certificate was issued for",
            key.display(),
            certificate.display()
        ))
    }
}

/// Parses all certificates in a file. Fails if there are none.
pub(crate) fn certificates(path: &Path, bytes: &[u8]) -> Result<Vec<Cert>, String> {
    let named = |why: String| format!("{}: {why}", path.display());
    let found: Result<Vec<Cert>, String> = if pem::is_der(bytes) {
        Cert::read(bytes).map(|cert| vec![cert])
    } else {
        let blocks = pem::blocks(bytes).map_err(named)?;
        if blocks.iter().any(Block::is_private_key) && !blocks.iter().any(Block::is_certificate) {
            return Err(named("no certificate found, only a key; are the certificate and key files swapped?".into()));
        }
        blocks.iter().filter(|block| block.is_certificate()).map(|block| Cert::read(&block.der)).collect()
    };
    match found {
        Ok(found) if found.is_empty() => Err(named("no certificate found".to_owned())),
        found => found.map_err(named),
    }
}

fn signing_keys(path: &Path, bytes: &[u8], provider: &CryptoProvider) -> Result<Vec<Arc<dyn SigningKey>>, String> {
    let file = path.display();
    let blocks = match pem::is_der(bytes) {
        true => vec![Block { label: "PRIVATE KEY".to_owned(), encrypted: false, der: bytes.to_vec() }],
        false => pem::blocks(bytes).map_err(|why| format!("{file}: {why}"))?,
    };
    let keys: Vec<&Block> = blocks.iter().filter(|block| block.is_private_key()).collect();
    if keys.is_empty() {
        let instead = match blocks.iter().any(Block::is_certificate) {
            true => ", only a certificate; are the certificate and key files swapped?",
            false => "",
        };
        return Err(format!("{file}: no private key found{instead}"));
    }
    let mut loaded = Vec::new();
    for block in keys {
        if block.encrypted {
            return Err(format!(
                "{file}: the private key is encrypted; decrypt it with: openssl pkey -in {file} -out new-key.pem"
            ));
        }
        // Detect the format from the content, because PEM labels are sometimes wrong.
        let der =
            PrivateKeyDer::try_from(block.der.clone()).map_err(|_| format!("{file}: the private key is malformed"))?;
        let key = provider.key_provider.load_private_key(der);
        loaded.push(key.map_err(|error| format!("{file}: the private key cannot be used: {error}"))?);
    }
    Ok(loaded)
}

/// Orders the chain from index `first` through its issuers, followed by any unrelated certificates.
fn ordered(mut certificates: Vec<Cert>, first: usize) -> Vec<Cert> {
    let mut chain = vec![certificates.remove(first)];
    while let Some(at) = certificates.iter().position(|cert| cert.subject == chain[chain.len() - 1].issuer) {
        chain.push(certificates.remove(at));
    }
    chain.append(&mut certificates);
    chain
}
