//! Lists the certificates that a port relies on, with their expiry.

use std::time::{SystemTime, UNIX_EPOCH};

use cetera_pki::{Cert, KeyPair};

/// A certificate expires soon when less than this and less than a tenth of its lifetime remain. Short-lived
/// certificates are usually renewed automatically.
const SOON_SECONDS: i64 = 30 * 24 * 3600;
/// A larger bundle is a general-purpose one, which the cluster mostly does not use.
const OWN_AUTHORITIES_MAX: usize = 16;

#[derive(Clone, Debug, Eq, PartialEq)]
pub struct Expiry {
    /// The flag that names or generates the file, such as `--peer-cert-file`.
    pub flag: String,
    pub file: String,
    pub subject: String,
    /// The end of the validity period, as Unix time in seconds.
    pub not_after: i64,
    /// Whether it expires soon, or has expired.
    pub is_soon: bool,
}

impl Expiry {
    pub(crate) fn of(flag: &str, file: &str, cert: &Cert) -> Expiry {
        let (flag, file, subject) = (flag.to_owned(), file.to_owned(), cert.shown_subject.clone());
        Expiry { flag, file, subject, not_after: *cert.valid.end(), is_soon: is_soon(cert) }
    }

    /// Returns the seconds until the expiry, which are negative after it.
    pub fn seconds_left(&self) -> i64 {
        self.not_after - now()
    }
}

fn now() -> i64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs() as i64
}

pub(crate) fn is_soon(cert: &Cert) -> bool {
    let (begin, end) = (*cert.valid.start(), *cert.valid.end());
    end - now() < SOON_SECONDS.min((end - begin) / 10)
}

/// Returns whether a certificate has expired, or could during a handshake.
pub(crate) fn is_over(cert: &Cert) -> bool {
    *cert.valid.end() - now() <= 1
}

/// Returns the leaf and its issuers from the same file.
pub(crate) fn chain(pair: &KeyPair) -> Vec<&Cert> {
    let mut chain = vec![&pair.leaf];
    for cert in pair.rest.iter().filter(|cert| !pair.rest.iter().any(|other| cert.is_renewed_by(other))) {
        if chain.iter().any(|issued| cert.is_issuer_of(issued)) {
            chain.push(cert);
        }
    }
    chain
}

/// Returns the CAs of a bundle whose expiry matters: the issuers of `own` certificates, and any that clients may still
/// use. That excludes a CA that has been renewed, and one that has expired beside a valid one.
pub(crate) fn authorities<'a>(bundle: &'a [Cert], own: &[&Cert]) -> Vec<&'a Cert> {
    let last = bundle.iter().map(|cert| *cert.valid.end()).max().unwrap_or(0);
    let matters = |cert: &&Cert| {
        let may_be_used = bundle.len() <= OWN_AUTHORITIES_MAX && *cert.valid.end() >= now();
        let is_used = may_be_used || *cert.valid.end() == last || own.iter().any(|own| cert.is_issuer_of(own));
        is_used && !bundle.iter().any(|other| cert.is_renewed_by(other))
    };
    bundle.iter().filter(matters).collect()
}
