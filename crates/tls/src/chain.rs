//! Validates certificate chains, following Go's `x509.Certificate.Verify`, which etcd uses.
//!
//! webpki, the default in rustls, rejects version 1 certificates and leaves that are also CAs. Common `openssl`
//! one-liners produce both.

use rustls::pki_types::SignatureVerificationAlgorithm;
use tokio_rustls::rustls;

use crate::cert::{Cert, Usages};
use crate::der::shown_time;

/// The limit on signature checks per validation (Go's `maxChainSignatureChecks`).
const SIGNATURES_MAX: usize = 100;

#[derive(Clone, Debug, Eq, PartialEq)]
pub(crate) enum Refusal {
    /// Expired or not yet valid.
    Time(String),
    /// No chain leads to a trusted CA.
    Authority(String),
    Revoked(String),
    Other(String),
}

impl Refusal {
    pub(crate) fn text(&self) -> &str {
        match self {
            Self::Time(text) | Self::Authority(text) | Self::Revoked(text) | Self::Other(text) => text,
        }
    }
}

#[derive(Copy, Clone, Debug, Eq, PartialEq)]
pub(crate) enum Purpose {
    Server,
    Client,
}

/// The inputs to chain validation.
pub(crate) struct Path<'a> {
    pub(crate) roots: &'a [Cert],
    /// The intermediates that were sent with the leaf.
    pub(crate) others: &'a [Cert],
    pub(crate) algorithms: &'a [&'a dyn SignatureVerificationAlgorithm],
    pub(crate) purpose: Purpose,
    /// Unix time in seconds.
    pub(crate) now: i64,
}

impl Path<'_> {
    /// Checks that `leaf` chains to a root, and returns the first problem found otherwise.
    pub(crate) fn check(&self, leaf: &Cert) -> Result<(), Refusal> {
        self.check_alone(leaf, None)?;
        // The leaf itself is trusted, as with a certificate from `openssl req -x509`.
        if self.roots.iter().any(|root| root.der == leaf.der) {
            return self.check_whole(&[leaf]);
        }
        let mut search = Search { signatures: 0, hint: None };
        if self.is_found(&mut vec![leaf], &mut search) {
            return Ok(());
        }
        let (name, issuer) = (&leaf.shown_subject, &leaf.shown_issuer);
        let why = match search.hint {
            Some(Refusal::Authority(why)) => why,
            Some(other) => return Err(other),
            None if self.roots.is_empty() => "and no trusted CAs were found".to_owned(),
            None => "which is not a trusted CA".to_owned(),
        };
        Err(Refusal::Authority(format!("certificate signed by unknown authority: {name:?} by {issuer:?}, {why}")))
    }

    /// Extends `chain` depth-first and returns whether it reached a root.
    fn is_found<'c>(&'c self, chain: &mut Vec<&'c Cert>, search: &mut Search) -> bool {
        let last = chain[chain.len() - 1];
        let roots = self.roots.iter().map(|cert| (cert, true));
        for (issuer, is_root) in roots.chain(self.others.iter().map(|cert| (cert, false))) {
            if issuer.subject != last.issuer || chain.iter().any(|cert| is_same(cert, issuer)) {
                continue;
            }
            search.signatures += 1;
            if search.signatures > SIGNATURES_MAX {
                search.keep(Refusal::Other("certificate chain needs too many signature checks".to_owned()));
                return false;
            }
            let fits = last
                .check_signed_by(issuer, self.algorithms)
                .map_err(Refusal::Authority)
                .and_then(|()| self.check_alone(issuer, Some((chain.len(), is_root))));
            if let Err(refusal) = fits {
                search.keep(refusal);
                continue;
            }
            chain.push(issuer);
            let found = if is_root {
                self.check_whole(chain).map_err(|refusal| search.keep(refusal)).is_ok()
            } else {
                self.is_found(chain, search)
            };
            if found {
                return true;
            }
            chain.pop();
        }
        false
    }

    /// Checks one certificate. For an issuer, `issuer` is the number of certificates below it and whether it is a root.
    fn check_alone(&self, cert: &Cert, issuer: Option<(usize, bool)>) -> Result<(), Refusal> {
        let name = &cert.shown_subject;
        if let Some(oid) = &cert.unknown {
            return Err(Refusal::Other(format!("{name:?} has unsupported critical extension {oid}")));
        }
        if self.now < *cert.valid.start() {
            return Err(Refusal::Time(format!(
                "certificate has expired or is not yet valid: {name:?} is not valid until {}; check the system clock",
                shown_time(*cert.valid.start())
            )));
        }
        if self.now > *cert.valid.end() {
            return Err(Refusal::Time(format!(
                "certificate has expired or is not yet valid: {name:?} expired at {}",
                shown_time(*cert.valid.end())
            )));
        }
        let Some((below, is_root)) = issuer else { return Ok(()) };
        if !is_root && cert.is_authority != Some(true) {
            return Err(Refusal::Other(format!("{name:?} is not a CA and cannot sign certificates")));
        }
        if cert.path_max.is_some_and(|max| below - 1 > max as usize) {
            return Err(Refusal::Other(format!("the chain exceeds the path length limit of {name:?}")));
        }
        Ok(())
    }

    /// Checks the extended key usages and name constraints of a complete chain.
    fn check_whole(&self, chain: &[&Cert]) -> Result<(), Refusal> {
        let allows = |usages: Usages| match self.purpose {
            Purpose::Server => usages.server,
            Purpose::Client => usages.client,
        };
        if let Some(cert) = chain.iter().find(|cert| cert.usages.is_some_and(|usages| !allows(usages))) {
            let (side, usage) = match self.purpose {
                Purpose::Server => ("server", "serverAuth"),
                Purpose::Client => ("client", "clientAuth"),
            };
            return Err(Refusal::Other(format!(
                "certificate specifies an incompatible key usage: {:?} is not valid for a {side}; reissue it with \
                 extendedKeyUsage={usage}",
                cert.shown_subject
            )));
        }
        for (at, cert) in chain.iter().enumerate() {
            for above in &chain[at + 1..] {
                if let Some(constraints) = &above.constraints {
                    constraints.check(&cert.identity).map_err(Refusal::Other)?;
                }
            }
        }
        Ok(())
    }
}

struct Search {
    signatures: usize,
    /// The first reason that a candidate chain failed.
    hint: Option<Refusal>,
}

impl Search {
    fn keep(&mut self, refusal: Refusal) {
        self.hint.get_or_insert(refusal);
    }
}

/// Returns whether two certificates identify the same CA, which a chain never needs twice.
fn is_same(one: &Cert, other: &Cert) -> bool {
    one.subject == other.subject
        && one.key == other.key
        && one.identity.dns_names == other.identity.dns_names
        && one.identity.ip_addresses == other.identity.ip_addresses
}
