//! Reads certificate revocation lists (CRLs). As in etcd, only serial numbers count: the list's signer and expiry are
//! ignored. Unlike etcd 3.7, this module also accepts PEM.

use std::collections::HashSet;
use std::path::Path;

use crate::cert::{Cert, magnitude};
use crate::der::{Reader, tag};
use crate::pem;

/// Serial numbers without leading zeros.
#[derive(Debug, Default)]
pub(crate) struct Revoked(HashSet<Vec<u8>>);

impl Revoked {
    /// Loads a file that contains one or more CRLs.
    pub(crate) fn load(path: &Path) -> Result<Revoked, String> {
        Revoked::read(path, pem::read(path)?)
    }

    /// Parses file contents. `path` is used only in errors.
    pub(crate) fn read(path: &Path, bytes: Vec<u8>) -> Result<Revoked, String> {
        let named = |why: &str| format!("{}: {why}", path.display());
        let lists = if pem::is_der(&bytes) {
            vec![bytes]
        } else {
            let blocks = pem::blocks(&bytes).map_err(|why| named(&why))?;
            blocks.into_iter().filter(|block| block.label == "X509 CRL").map(|block| block.der).collect()
        };
        if lists.is_empty() {
            return Err(named("no certificate revocation list found"));
        }
        let mut revoked = HashSet::new();
        for list in lists {
            serials(&list, &mut revoked).ok_or_else(|| named("malformed certificate revocation list"))?;
        }
        Ok(Revoked(revoked))
    }

    /// Returns the first revoked certificate.
    pub(crate) fn find<'a>(&self, certificates: impl IntoIterator<Item = &'a Cert>) -> Option<&'a Cert> {
        certificates.into_iter().find(|cert| self.0.contains(&cert.serial))
    }
}

/// Adds one CRL's serial numbers to `revoked`.
fn serials(list: &[u8], revoked: &mut HashSet<Vec<u8>>) -> Option<()> {
    let mut body = Reader(list).sequence()?.sequence()?;
    let _version = body.element(tag::INTEGER);
    let (_algorithm, _issuer, _this_update) = (body.sequence()?, body.sequence()?, body.time()?);
    for next_update in [tag::UTC_TIME, tag::GENERALIZED_TIME] {
        let _ = body.element(next_update);
    }
    let Some(certificates) = body.element(tag::SEQUENCE) else { return Some(()) };
    let mut certificates = Reader(certificates.content);
    while !certificates.is_empty() {
        revoked.insert(magnitude(certificates.sequence()?.content(tag::INTEGER)?).to_vec());
    }
    Some(())
}
