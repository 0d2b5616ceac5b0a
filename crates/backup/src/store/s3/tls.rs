//! Verifies the store's certificate by the rules of Cetera's other connections, which accept a self-signed certificate
//! that is its own CA.

use std::sync::Arc;

use cetera_pki::verify::{Check, Trust};
use cetera_pki::{Authorities, Refusal, Source};
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::{ClientConfig, DigitallySignedStruct, Error, SignatureScheme};

use crate::store::failure::Described;

/// Trusts the CAs in the file `bundle` and those of the system.
pub(super) fn config(bundle: Option<&str>) -> Result<ClientConfig, String> {
    let load = |path: &str| {
        let pem = std::fs::read(path).map_err(|error| format!("cannot read AWS_CA_BUNDLE {path}: {error}"))?;
        let authorities = Authorities::load(&Source::text(pem));
        authorities.map(Arc::new).map_err(|_| format!("AWS_CA_BUNDLE {path} is not a PEM certificate file"))
    };
    let verifier = Arc::new(Verifier { bundle: bundle.map(load).transpose()? });
    let builder = ClientConfig::builder_with_provider(cetera_pki::provider().into());
    let builder = builder.with_safe_default_protocol_versions().map_err(|error| error.to_string())?;
    Ok(builder.dangerous().with_custom_certificate_verifier(verifier).with_no_client_auth())
}

/// Serves many handshakes, each with a [`Check`] of its own.
#[derive(Debug)]
struct Verifier {
    bundle: Option<Arc<Authorities>>,
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        leaf: &CertificateDer<'_>,
        others: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let verify = |authorities| {
            let trust = Trust { authorities, revoked: None, allowed: Arc::default() };
            let check = Check::of_server(Some(trust), name.to_str().trim_end_matches('.'));
            let refusal = |error: Error| check.refusal().cloned().unwrap_or(Refusal::Invalid(error.to_string()));
            check.verify_server_cert(leaf, others, name, &[], now).map_err(refusal)
        };
        let verified = match self.bundle.clone().map(verify) {
            None | Some(Err(Refusal::Authority(_))) => verify(Authorities::of_system()),
            Some(Err(refusal)) => verify(Authorities::of_system()).or(Err(refusal)),
            Some(verified) => verified,
        };
        verified.map_err(|refusal| Error::Other(rustls::OtherError(Arc::new(Described::certificate(&refusal)))))
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        leaf: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        holding(leaf)?.verify_tls12_signature(message, leaf, signed)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        leaf: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        holding(leaf)?.verify_tls13_signature(message, leaf, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        cetera_pki::provider().signature_verification_algorithms.supported_schemes()
    }
}

/// Returns a check for the signatures of `leaf`, whose chain has already been verified.
fn holding(leaf: &CertificateDer<'_>) -> Result<Arc<Check>, Error> {
    let (check, unused) = (Check::of_server(None, ""), std::net::Ipv4Addr::UNSPECIFIED.into());
    check.verify_server_cert(leaf, &[], &unused, &[], UnixTime::now())?;
    Ok(check)
}
