//! Provides an HMAC key that is private to this process, and a cache of the digests computed with it.

use std::collections::{HashSet, VecDeque};
use std::sync::{Mutex, PoisonError};

use hmac::{Hmac, Mac as _};
use sha2::Sha256;

/// An HMAC digest. It cannot be computed without the secret, and does not reveal its input.
pub(crate) type Print = [u8; 32];

/// An initialized HMAC key.
#[derive(Clone)]
pub(crate) struct Secret(Hmac<Sha256>);

impl Secret {
    pub(crate) fn new(key: [u8; 32]) -> Self {
        Secret(Hmac::new_from_slice(&key).expect("HMAC accepts keys of any length"))
    }

    /// Returns the digest of the concatenated parts. The boundaries between parts do not affect it.
    pub(crate) fn print(&self, text: &[&[u8]]) -> Print {
        let mut mac = self.0.clone();
        text.iter().for_each(|part| mac.update(part));
        mac.finalize().into_bytes().into()
    }
}

/// A bounded set of digests of credentials that were expensive to verify. Each entry takes about 100 bytes.
pub(crate) struct Known {
    /// The capacity. When it is exceeded, the oldest entry is evicted.
    most: usize,
    prints: Mutex<(HashSet<Print>, VecDeque<Print>)>,
}

impl Known {
    pub(crate) fn new(most: usize) -> Self {
        Known { most, prints: Mutex::default() }
    }

    pub(crate) fn contains(&self, print: &Print) -> bool {
        self.prints.lock().unwrap_or_else(PoisonError::into_inner).0.contains(print)
    }

    pub(crate) fn insert(&self, print: Print) {
        let mut prints = self.prints.lock().unwrap_or_else(PoisonError::into_inner);
        let (all, by_age) = &mut *prints;
        if !all.insert(print) {
            return;
        }
        by_age.push_back(print);
        if by_age.len() > self.most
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
    fn no_more_than_some_are_known() {
        let (known, secret) = (Known::new(3), Secret::new([7; 32]));
        let print = |n: u8| secret.print(&[&[n]]);
        for n in 0..=3 {
            known.insert(print(n));
            known.insert(print(n));
        }
        assert_eq!([0, 1, 2, 3].map(|n| known.contains(&print(n))), [false, true, true, true]);
        let prints = known.prints.lock().unwrap();
        assert_eq!((prints.0.len(), prints.1.len()), (3, 3));
    }
}
