//! Provides an HMAC key that is private to this process, and a cache of the digests computed with it.

use std::collections::{HashSet, VecDeque};
use std::sync::{Mutex, PoisonError};

use hmac::{Hmac, KeyInit as _, Mac as _};
use sha2::Sha256;

/// An HMAC digest. It cannot be computed without the secret, and does not reveal its input.
pub(crate) type Digest = [u8; 32];

#[derive(Clone)]
pub(crate) struct Secret(Hmac<Sha256>);

impl Secret {
    pub(crate) fn new(key: [u8; 32]) -> Self {
        Secret(Hmac::new_from_slice(&key).expect("HMAC accepts keys of any length"))
    }

    /// Returns the digest of the concatenated parts. The boundaries between parts do not affect it.
    pub(crate) fn digest(&self, text: &[&[u8]]) -> Digest {
        let mut mac = self.0.clone();
        text.iter().for_each(|part| mac.update(part));
        mac.finalize().into_bytes().into()
    }
}

/// A bounded set of digests of credentials that were expensive to verify. Each entry takes about 100 bytes.
pub(crate) struct VerifiedCache {
    /// The capacity. When it is exceeded, the oldest entry is evicted.
    capacity: usize,
    digests: Mutex<(HashSet<Digest>, VecDeque<Digest>)>,
}

impl VerifiedCache {
    pub(crate) fn new(capacity: usize) -> Self {
        VerifiedCache { capacity, digests: Mutex::default() }
    }

    pub(crate) fn contains(&self, digest: &Digest) -> bool {
        self.digests.lock().unwrap_or_else(PoisonError::into_inner).0.contains(digest)
    }

    pub(crate) fn insert(&self, digest: Digest) {
        let mut digests = self.digests.lock().unwrap_or_else(PoisonError::into_inner);
        let (all, by_age) = &mut *digests;
        if !all.insert(digest) {
            return;
        }
        by_age.push_back(digest);
        if by_age.len() > self.capacity
            && let Some(oldest) = by_age.pop_front()
        {
            all.remove(&oldest);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_cache_is_bounded() {
        let (known, secret) = (VerifiedCache::new(3), Secret::new([7; 32]));
        let digest = |n: u8| secret.digest(&[&[n]]);
        for n in 0..=3 {
            known.insert(digest(n));
            known.insert(digest(n));
        }
        assert_eq!([0, 1, 2, 3].map(|n| known.contains(&digest(n))), [false, true, true, true]);
        let digests = known.digests.lock().unwrap();
        assert_eq!((digests.0.len(), digests.1.len()), (3, 3));
    }
}
