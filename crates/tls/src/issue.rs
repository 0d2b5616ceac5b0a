//! Issues a certificate from a new CA, for members that all share it.

use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    KeyUsagePurpose, PKCS_ECDSA_P256_SHA256,
};

/// Generates a P-256 key. rcgen's default, P-384, makes every handshake slower.
pub(crate) fn new_key() -> Result<KeyPair, rcgen::Error> {
    KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256)
}

/// Returns the CA, the certificate for `host` and its key, as PEM. The CA's key is discarded, so nothing could renew the
/// certificate, and it is valid until the year 4096.
pub fn issue(common_name: &str, host: &str) -> Result<[String; 3], String> {
    let named = |name: &str, hosts: Vec<String>| {
        let mut params = CertificateParams::new(hosts)?;
        params.distinguished_name = DistinguishedName::new();
        params.distinguished_name.push(DnType::CommonName, name);
        Ok::<_, rcgen::Error>((params, new_key()?))
    };
    let issue = || {
        let (mut ca, ca_key) = named(&format!("{common_name}-ca"), Vec::new())?;
        (ca.is_ca, ca.key_usages) = (IsCa::Ca(BasicConstraints::Constrained(0)), vec![KeyUsagePurpose::KeyCertSign]);
        let (mut leaf, key) = named(common_name, vec![host.to_owned()])?;
        leaf.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
        let ca_pem = ca.self_signed(&ca_key)?.pem();
        Ok([ca_pem, leaf.signed_by(&key, &Issuer::new(ca, ca_key))?.pem(), key.serialize_pem()])
    };
    issue().map_err(|error: rcgen::Error| format!("cannot generate a certificate: {error}"))
}
