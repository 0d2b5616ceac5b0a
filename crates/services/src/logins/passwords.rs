//! Hashes and verifies passwords with bcrypt, which is deliberately slow.
//!
//! Successful verifications are cached, so a thousand clients that reconnect at once cost one comparison per user. The
//! cache stores a keyed hash of the password and its bcrypt hash, never the password itself. Each bcrypt hash has its
//! own salt, so an entry matches only that user with that password, and a password change makes it obsolete.

use bcrypt::Version;

use super::secret::{Digest, Secret, VerifiedCache};

/// Capacity of the cache of verified passwords (about 2 MB).
const REMEMBERED_MAX: usize = 16_384;
/// Maximum password length in bytes. bcrypt ignores anything beyond it.
pub const PASSWORD_BYTES_MAX: usize = 72;

/// Dummy salt and hash for users that do not exist. Comparing with it takes the usual time and never succeeds.
const DUMMY_HASH: &str = ".....................................................";

pub(crate) struct Passwords {
    cost: u32,
    key: Secret,
    verified: VerifiedCache,
}

impl Passwords {
    /// Creates a hasher with this bcrypt cost. Each increment of `cost` doubles the time.
    pub(crate) fn new(cost: u32, key: Secret) -> Self {
        Passwords { cost, key, verified: VerifiedCache::new(REMEMBERED_MAX) }
    }

    /// Hashes a new password in the format that Go uses. This is slow.
    pub(crate) fn hash(&self, password: &str, salt: [u8; 16]) -> String {
        let hash = bcrypt::hash_with_salt(password, self.cost, salt);
        hash.expect("the bcrypt cost was validated at startup").format_for_version(Version::TwoA)
    }

    /// Returns whether `password` matches `hash`. Without a hash, returns false after the same amount of time. This is
    /// slow unless the match is cached.
    pub(crate) fn compare(&self, password: &str, hash: Option<&[u8]>) -> bool {
        let Some(hash) = hash else {
            let dummy = format!("$2a${:02}${DUMMY_HASH}", self.cost);
            return bcrypt::verify(password, &dummy).is_ok_and(|_| false);
        };
        if self.is_known(password, hash) {
            return true;
        }
        let is_right = std::str::from_utf8(hash).is_ok_and(|hash| bcrypt::verify(password, hash).unwrap_or(false));
        if is_right {
            self.verified.insert(self.digest(password, hash));
        }
        is_right
    }

    /// Returns whether a match of `password` and `hash` is cached. This is fast.
    pub(crate) fn is_known(&self, password: &str, hash: &[u8]) -> bool {
        self.verified.contains(&self.digest(password, hash))
    }

    fn digest(&self, password: &str, hash: &[u8]) -> Digest {
        self.key.digest(&[&(hash.len() as u64).to_le_bytes(), hash, password.as_bytes()])
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const COST: u32 = 4;

    #[test]
    fn hashes_are_compatible_with_go() {
        let passwords = Passwords::new(COST, Secret::new([7; 32]));
        let hash = passwords.hash("secret", [7; 16]);
        assert!(hash.starts_with("$2a$04$") && hash.len() == 60, "{hash}");
        assert!(passwords.compare("secret", Some(hash.as_bytes())));
        // A hash produced by Go's bcrypt.
        let go = "$2a$10$XajjQvNhvvRt5GSeFk1xFeyqRrsxkhBkUiQeg0dt.wU1qD4aFDcga";
        assert!(passwords.compare("allmine", Some(go.as_bytes())));
        assert!(!passwords.compare("allmin", Some(go.as_bytes())));
    }

    #[test]
    fn only_correct_passwords_are_cached() {
        let passwords = Passwords::new(COST, Secret::new([7; 32]));
        let [one, other] = [[1; 16], [2; 16]].map(|salt| passwords.hash("secret", salt).into_bytes());
        assert!(!passwords.compare("wrong", Some(&one)) && !passwords.is_known("wrong", &one));
        assert!(!passwords.is_known("secret", &one));
        assert!(passwords.compare("secret", Some(&one)) && passwords.is_known("secret", &one));
        assert!(!passwords.is_known("secret", &other), "another user, or another password of this one");
        for wrong in [&b""[..], b"$2a$04$", b"\xff\xff"] {
            assert!(!passwords.compare("secret", Some(wrong)));
        }
        assert!(!passwords.compare("secret", None));
    }

    #[test]
    fn the_dummy_hash_is_valid() {
        let hash = format!("$2a$04${DUMMY_HASH}");
        assert!(matches!(bcrypt::verify("", &hash), Ok(false)), "an invalid hash would fail without the delay");
    }
}
