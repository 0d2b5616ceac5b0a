//! Parses X.509 certificates with `x509-parser`, and applies the further checks of Go's `x509.ParseCertificate`.

use std::ops::RangeInclusive;

use rustls::pki_types::{CertificateDer, SubjectPublicKeyInfoDer};
use x509_parser::asn1_rs::{Any, Class, Tag};
use x509_parser::prelude::{ASN1Time, FromDer as _, X509Certificate, X509Name};

use crate::asn1::{format_oid, magnitude};
use crate::extensions::Extensions;
use crate::names::Identity;
use crate::signature::{PublicKey, Signature};

/// A parsed certificate.
#[derive(Debug)]
pub struct Cert {
    pub identity: Identity,
    /// The subject, formatted for display.
    pub shown_subject: String,
    /// The validity period, as Unix time in seconds.
    pub valid: RangeInclusive<i64>,
    pub(crate) der: CertificateDer<'static>,
    /// The DER-encoded subject.
    pub(crate) subject: Vec<u8>,
    /// The DER-encoded issuer.
    pub(crate) issuer: Vec<u8>,
    pub(crate) shown_issuer: String,
    /// The serial number, without leading zeros.
    pub(crate) serial: Vec<u8>,
    pub(crate) key_info: SubjectPublicKeyInfoDer<'static>,
    pub(crate) key: PublicKey,
    pub(crate) signature: Signature,
    pub(crate) is_version_3: bool,
    pub(crate) extensions: Extensions,
    /// Why Go would not parse this certificate. It may be in a bundle, but it is never part of a valid chain.
    pub(crate) defect: Option<String>,
}

impl Cert {
    /// Parses a DER-encoded certificate.
    /// Returns whether `other` names this certificate's subject as its issuer.
    pub fn is_issuer_of(&self, other: &Cert) -> bool {
        self.subject == other.issuer
    }

    /// Returns whether `other` has the same subject and expires later.
    pub fn is_renewed_by(&self, other: &Cert) -> bool {
        self.subject == other.subject && self.valid.end() < other.valid.end()
    }

    pub(crate) fn read(der: &[u8]) -> Result<Cert, String> {
        let (rest, parsed) =
            X509Certificate::from_der(der).map_err(|error| format!("malformed certificate ({error})"))?;
        if !rest.is_empty() {
            return Err("malformed certificate (trailing data)".to_owned());
        }
        let (subject, issuer) = (Name::read(parsed.subject()), Name::read(parsed.issuer()));
        let mut cert = Cert {
            identity: Identity { common_name: subject.common_name, ..Identity::default() },
            shown_subject: subject.shown,
            valid: parsed.validity().not_before.timestamp()..=parsed.validity().not_after.timestamp(),
            der: CertificateDer::from(der.to_vec()),
            subject: parsed.subject().as_raw().to_vec(),
            issuer: parsed.issuer().as_raw().to_vec(),
            shown_issuer: issuer.shown,
            serial: magnitude(parsed.raw_serial()).to_vec(),
            key_info: SubjectPublicKeyInfoDer::from(parsed.public_key().raw.to_vec()),
            key: PublicKey::read(parsed.public_key()),
            signature: Signature::read(&parsed),
            is_version_3: parsed.version().0 == 2,
            extensions: Extensions::default(),
            defect: None,
        };
        // As in Go, extensions in older versions are ignored.
        let extensions = if cert.is_version_3 { parsed.extensions() } else { &[] };
        let in_extensions = cert.extensions.read(extensions, &mut cert.identity).err();
        let defects = [
            (parsed.version().0 > 2, "invalid version"),
            (parsed.raw_serial().first().is_none_or(|byte| byte & 0x80 != 0), "negative serial number"),
            (matches!(parsed.raw_serial(), [0, 0..0x80, ..]), "malformed serial number"),
            (parsed.signature_algorithm != parsed.signature, "inner and outer signature algorithms don't match"),
            (!subject.is_valid || !issuer.is_valid, "invalid string in the subject or issuer"),
            (cert.key.is_malformed(), "malformed public key or unsupported elliptic curve"),
        ];
        cert.defect = defects.iter().find(|(found, _)| *found).map(|(_, why)| (*why).to_owned()).or(in_extensions);
        Ok(cert)
    }
}

/// Formats a Unix time in seconds for display.
pub fn format_time(seconds: i64) -> String {
    let Ok(time) = ASN1Time::from_timestamp(seconds) else { return format!("Unix time {seconds}") };
    let time = time.to_datetime();
    format!("{} {:02}:{:02}:{:02} UTC", time.date(), time.hour(), time.minute(), time.second())
}

/// A distinguished name.
struct Name {
    shown: String,
    /// The last common name, as in Go.
    common_name: String,
    is_valid: bool,
}

impl Name {
    fn read(name: &X509Name<'_>) -> Name {
        let (mut shown, mut common_name, mut is_valid) = (Vec::new(), String::new(), true);
        for attribute in name.iter_attributes() {
            let value = string(attribute.attr_value());
            let kind = match attribute.attr_type().as_bytes() {
                [0x55, 0x04, 0x03] => "CN".to_owned(),
                [0x55, 0x04, 0x06] => "C".to_owned(),
                [0x55, 0x04, 0x07] => "L".to_owned(),
                [0x55, 0x04, 0x08] => "ST".to_owned(),
                [0x55, 0x04, 0x0a] => "O".to_owned(),
                [0x55, 0x04, 0x0b] => "OU".to_owned(),
                _ => format_oid(attribute.attr_type()),
            };
            shown.push(format!("{kind}={}", value.as_deref().unwrap_or("?")));
            is_valid &= value.is_some();
            if kind == "CN" {
                common_name = value.unwrap_or_default();
            }
        }
        Name { shown: shown.join(", "), common_name, is_valid }
    }
}

/// Decodes the string types that Go supports, with the characters that Go allows in each.
fn string(value: &Any<'_>) -> Option<String> {
    let bytes = value.data;
    let text = |allowed: fn(&u8) -> bool| String::from_utf8(bytes.to_vec()).ok().filter(|_| bytes.iter().all(allowed));
    match value.tag() {
        _ if value.class() != Class::Universal => None,
        Tag::Utf8String => text(|_| true),
        Tag::Ia5String => text(u8::is_ascii),
        Tag::PrintableString => text(|byte| byte.is_ascii_alphanumeric() || b" '()+,-./:=?*&".contains(byte)),
        Tag::NumericString => text(|byte| byte.is_ascii_digit() || *byte == b' '),
        Tag::T61String => Some(bytes.iter().copied().map(char::from).collect()),
        Tag::BmpString if bytes.len().is_multiple_of(2) => {
            let (units, _) = bytes.strip_suffix(&[0, 0]).unwrap_or(bytes).as_chunks();
            let units = units.iter().map(|two| u32::from(u16::from_be_bytes(*two)));
            units.map(|unit| char::from_u32(unit).filter(|_| !matches!(unit, 0xfdd0..=0xfdef | 0xfffe..))).collect()
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::pem;

    /// Certificates are parsed before the sender is authenticated.
    #[test]
    fn corrupt_certificates_do_not_panic() {
        let dir = format!("{}/../tls/tests/certificates", env!("CARGO_MANIFEST_DIR"));
        for name in ["usual", "within", "by-pss", "version-1"] {
            let text = std::fs::read(format!("{dir}/{name}.pem")).expect("a fixture");
            for block in pem::parse(&text).blocks.iter().filter(|block| block.is_certificate()) {
                assert_eq!(Cert::read(&block.der).expect("a valid certificate").defect, None);
                for at in 0..block.der.len() {
                    assert!(Cert::read(&block.der[..at]).is_err(), "{name}, truncated at {at}");
                    for bits in [0x01, 0x80, 0xff] {
                        let mut corrupt = block.der.clone();
                        corrupt[at] ^= bits;
                        // Parsing may succeed, because the signature check catches the corruption.
                        let _ = Cert::read(&corrupt);
                    }
                }
            }
        }
    }

    /// etcd 3.7 rejects such attributes, although Go 1.27 accepts them.
    #[test]
    fn name_attributes_of_other_types_are_invalid() {
        for tag in [Tag::VisibleString, Tag::Integer] {
            assert_eq!(string(&Any::from_tag_and_data(tag, b"a")), None);
        }
        assert_eq!(string(&Any::from_tag_and_data(Tag::Utf8String, b"a")).as_deref(), Some("a"));
    }

    #[test]
    fn times_are_formatted_in_utc() {
        assert_eq!(format_time(951_782_461), "2000-02-29 00:01:01 UTC");
        assert_eq!(format_time(-1), "1969-12-31 23:59:59 UTC");
    }
}
