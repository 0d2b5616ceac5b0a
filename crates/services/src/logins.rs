//! Holds a member's login state: tokens and the cache of verified passwords. It is shared by all frontend threads and
//! by the thread that carries out the node's effects.

pub(crate) mod passwords;
mod secret;
mod signed;

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, PoisonError, RwLock};
use std::time::Duration;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use cetera_state::auth::token_options::SignMethod;
use cetera_state::auth::tokens::{self, SimpleTokens};
use cetera_state::auth::{AuthStore, Credentials, Requirement, TokenEffect, jwt};

use self::passwords::Passwords;
use self::secret::{Digest, Secret, VerifiedCache};
use self::signed::password_id;
use crate::caller::{User, token_text};
use crate::status::{Code, Error, other};
use crate::transport::Status;

pub struct LoginOptions {
    /// The kind of token that the member issues and accepts (`--auth-token`).
    pub tokens: Tokens,
    /// Lifetime of a simple token after its last use, in milliseconds (`--auth-token-ttl`). 0 means five minutes.
    pub token_ttl_ms: u64,
    /// Whether the common name of a client certificate identifies the user (`--client-cert-auth`, A-11).
    pub certificates: bool,
    /// `--bcrypt-cost`, from 4 to 31.
    pub bcrypt_cost: u32,
    /// An unpredictable seed from which tokens and salts are derived.
    pub secret: [u8; 32],
}

/// See [`LoginOptions::tokens`].
pub enum Tokens {
    /// Simple tokens, which each member stores.
    Simple,
    /// Signed tokens (JWT), which are stateless.
    Signed {
        /// The only signing method that is accepted.
        method: SignMethod,
        ttl: Duration,
        /// Holds the keys.
        signer: Box<dyn Signer>,
    },
    /// No tokens. Only certificates identify users.
    Off,
}

/// Signs tokens and verifies signatures. See [`jwt`] for the token format.
pub trait Signer: Send + Sync {
    /// Signs `text`. Returns `None` if this member has no signing key.
    fn sign(&self, text: &[u8]) -> Option<Vec<u8>>;
    /// Returns whether `signature` is valid for `text`.
    fn verify(&self, text: &[u8], signature: &[u8]) -> bool;
}

/// Capacity of the cache of verified signatures (about 2 MB).
const SIGNED_MAX: usize = 16_384;

/// A member's login state. The default rejects every login.
pub struct Logins {
    tokens: Tokens,
    pub(crate) certificates: bool,
    /// Write-locked only when tokens are issued or revoked, so frontend threads do not block each other.
    simple: RwLock<SimpleTokens>,
    pub(crate) passwords: Passwords,
    signed: VerifiedCache,
    secret: Secret,
    counter: AtomicU64,
    allows_rescue: AtomicBool,
}

const BCRYPT_COST_MIN: u32 = 4;

impl Default for Logins {
    fn default() -> Self {
        Logins::new(LoginOptions {
            tokens: Tokens::Off,
            token_ttl_ms: 0,
            certificates: false,
            bcrypt_cost: BCRYPT_COST_MIN,
            secret: [0; 32],
        })
    }
}

impl Logins {
    pub fn new(options: LoginOptions) -> Self {
        let LoginOptions { tokens, token_ttl_ms, certificates, bcrypt_cost, secret } = options;
        let secret = Secret::new(secret);
        Logins {
            tokens,
            certificates,
            simple: RwLock::new(SimpleTokens::new(token_ttl_ms)),
            passwords: Passwords::new(bcrypt_cost, Secret::new(secret.digest(&[b"passwords"]))),
            signed: VerifiedCache::new(SIGNED_MAX),
            secret,
            counter: AtomicU64::new(0),
            allows_rescue: AtomicBool::new(false),
        }
    }

    /// Sets whether a member that has lost its data directory may log in root by itself. It must first rule out a quorum
    /// of the others, which could change the password.
    pub fn allow_rescue(&self, is_allowed: bool) {
        self.allows_rescue.store(is_allowed, Ordering::Relaxed);
    }

    pub(crate) fn allows_rescue(&self) -> bool {
        self.allows_rescue.load(Ordering::Relaxed)
    }

    /// Applies the token effects of log entries, in order. `now_ms` must be monotonic.
    pub fn apply(&self, effects: &[TokenEffect], now_ms: u64) {
        if !effects.is_empty() && matches!(self.tokens, Tokens::Simple) {
            let mut tokens = self.simple.write().unwrap_or_else(PoisonError::into_inner);
            effects.iter().for_each(|effect| tokens.apply(effect, now_ms));
        }
    }

    /// Returns the user of a token that is valid under `auth`. Only signed tokens need the wall clock.
    pub(crate) fn user_of(
        &self,
        token: &str,
        auth: &AuthStore,
        now_ms: u64,
        unix_ms: impl FnOnce() -> u64,
    ) -> Result<User, Error> {
        let (user, read) = self.verify(token, now_ms, unix_ms).ok_or(Error::InvalidAuthToken)?;
        let is_revoked = read.is_some_and(|read| signed::is_revoked(auth, user.identity(auth), read.password_id()));
        // Clients log in again after this error, and key requests with such a token return it in etcd too.
        if is_revoked { Err(Error::AuthOldRevision) } else { Ok(user) }
    }

    /// Counts as a use of a simple token, which resets its TTL unless it has expired.
    pub(crate) fn touch(&self, token: &str, now_ms: u64) {
        if matches!(self.tokens, Tokens::Simple) {
            self.simple.read().unwrap_or_else(PoisonError::into_inner).user_of(token, now_ms);
        }
    }

    /// Returns the auth revision that a signed token claims, without verifying the token.
    pub(crate) fn claimed_revision(&self, token: &str) -> Option<u64> {
        let Tokens::Signed { method, .. } = &self.tokens else { return None };
        jwt::read(token, *method)?.revision()
    }

    /// Returns the user of an authentic token that has not expired, and the token's contents if it is signed.
    fn verify<'a>(
        &self,
        token: &'a str,
        now_ms: u64,
        unix_ms: impl FnOnce() -> u64,
    ) -> Option<(User, Option<jwt::Unverified<'a>>)> {
        let stored = || {
            let tokens = self.simple.read().unwrap_or_else(PoisonError::into_inner);
            tokens.user_of(token, now_ms).map(|name| (User { name, auth_revision: None }, None))
        };
        match &self.tokens {
            Tokens::Simple => stored(),
            Tokens::Signed { method, signer, .. } => {
                // Only `assign_local` stores a token here.
                let Some(read) = jwt::read(token, *method) else { return stored() };
                let digest = self.secret.digest(&[b"signed", token.as_bytes()]);
                if !self.signed.contains(&digest) {
                    if !signer.verify(read.signed.as_bytes(), &read.signature) {
                        return None;
                    }
                    self.signed.insert(digest);
                }
                let jwt::Claims { user, revision } = read.claims(unix_ms() as f64 / 1_000.0)?;
                Some((User { name: user.into(), auth_revision: Some(revision) }, Some(read)))
            }
            Tokens::Off => None,
        }
    }

    /// Returns the user name for a token or, if there is no token, for a certificate. Returns `None` if the
    /// caller cannot be identified.
    pub fn name_of(
        &self,
        token: Option<&[u8]>,
        common_name: Option<&str>,
        now_ms: u64,
        unix_ms: impl FnOnce() -> u64,
    ) -> Option<Arc<str>> {
        match token {
            Some(token) => self.verify(token_text(token), now_ms, unix_ms).map(|(user, _)| user.name),
            None => common_name.filter(|name| self.certificates && !name.is_empty()).map(Arc::from),
        }
    }

    /// Returns whether a token is valid under `auth`, and its user has the root role.
    pub fn is_root(&self, token: &[u8], auth: &AuthStore, now_ms: u64, unix_ms: impl FnOnce() -> u64) -> bool {
        let user = self.user_of(token_text(token), auth, now_ms, unix_ms);
        user.is_ok_and(|user| auth.check(user.identity(auth), Requirement::Root).is_ok())
    }

    /// Generates the random prefix of a simple token, to which apply appends the log index. Returns an empty string if
    /// tokens are signed.
    pub(crate) fn generate_token(&self) -> Result<String, Status> {
        match &self.tokens {
            Tokens::Simple => {}
            Tokens::Signed { signer, .. } if signer.sign(b"").is_some() => return Ok(String::new()),
            Tokens::Signed { .. } => {
                return Err(other(Code::Unknown, "auth: token signing attempted with verify-only key"));
            }
            Tokens::Off => return Err(Error::AuthFailed.into()),
        }
        Ok(self.random_prefix())
    }

    /// Issues a token that only this member accepts, even if its other tokens are signed.
    pub(crate) fn assign_local(&self, user: &str, now_ms: u64) -> String {
        let token = format!("{}.0", self.random_prefix());
        let effect = TokenEffect::Assigned { token: token.clone(), user: user.to_owned() };
        self.simple.write().unwrap_or_else(PoisonError::into_inner).apply(&effect, now_ms);
        token
    }

    fn random_prefix(&self) -> String {
        let mut counter = Vec::new();
        let random = || loop {
            match counter.pop() {
                Some(byte) => return byte,
                None => counter.extend(self.random_bytes()),
            }
        };
        tokens::random_prefix(random)
    }

    /// Issues a signed token for an authenticated user. Returns `None` if this member does not sign tokens.
    pub(crate) fn sign(&self, user: &str, credentials: &Credentials, unix_ms: u64) -> Option<String> {
        let Tokens::Signed { method, ttl, signer } = &self.tokens else { return None };
        let claims = jwt::Claims { user: user.to_owned(), revision: credentials.revision };
        let expires_s = (unix_ms / 1_000).saturating_add(ttl.as_secs());
        let text = jwt::to_sign(*method, &claims, Some(&password_id(credentials)), expires_s);
        let signature = signer.sign(text.as_bytes())?;
        Some(jwt::token(text, &signature))
    }

    /// Hashes a password for the `hashed_password` field of a request. This is slow.
    pub fn hash_password(&self, password: &str) -> String {
        BASE64_STANDARD.encode(self.passwords.hash(password, self.generate_salt()))
    }

    /// Returns whether a password matches a user's stored hash. This is slow.
    pub fn is_password(&self, password: &str, hash: &[u8]) -> bool {
        self.passwords.compare(password, Some(hash))
    }

    pub(crate) fn generate_salt(&self) -> [u8; 16] {
        let counter = self.random_bytes();
        std::array::from_fn(|at| counter[at])
    }

    /// Generates bytes that never repeat and are unpredictable without the secret.
    fn random_bytes(&self) -> Digest {
        self.secret.digest(&[&self.counter.fetch_add(1, Ordering::Relaxed).to_le_bytes()])
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn generated_tokens_and_salts_are_unique() {
        let logins = |secret| {
            let (tokens, certificates) = (Tokens::Simple, false);
            Logins::new(LoginOptions { tokens, token_ttl_ms: 0, certificates, bcrypt_cost: 4, secret })
        };
        let (one, other) = (logins([1; 32]), logins([2; 32]));
        let mut tokens: Vec<_> = [&one, &one, &other, &other].iter().map(|logins| logins.generate_token()).collect();
        assert!(tokens.iter().all(|token| token.as_ref().is_ok_and(|token| token.len() == 16)), "{tokens:?}");
        tokens.sort_by_key(|token| token.clone().unwrap());
        tokens.dedup();
        assert_eq!(tokens.len(), 4);
        assert_ne!(one.generate_salt(), one.generate_salt());
        assert!(Logins::default().generate_token().is_err());
    }

    /// Uses the text itself as its signature.
    struct Echo;

    impl Signer for Echo {
        fn sign(&self, text: &[u8]) -> Option<Vec<u8>> {
            Some(text.to_vec())
        }

        fn verify(&self, text: &[u8], signature: &[u8]) -> bool {
            text == signature
        }
    }

    #[test]
    fn only_its_issuer_accepts_a_local_token() {
        let signed = || Tokens::Signed { method: SignMethod::Es256, ttl: Duration::ZERO, signer: Box::new(Echo) };
        for tokens in [[Tokens::Simple, Tokens::Simple], [signed(), signed()]] {
            let [issuer, other] = tokens.map(|tokens| {
                Logins::new(LoginOptions {
                    tokens,
                    token_ttl_ms: 0,
                    certificates: false,
                    bcrypt_cost: 4,
                    secret: [1; 32],
                })
            });
            let token = issuer.assign_local("root", 0);
            let user = |logins: &Logins| logins.name_of(Some(token.as_bytes()), None, 0, || 0);
            assert_eq!((user(&issuer).as_deref(), user(&other)), (Some("root"), None));
        }
    }

    ///
    #[test]
    fn a_signed_token_records_its_issue_time_and_expires() {
        let tokens = Tokens::Signed { method: SignMethod::Es256, ttl: Duration::from_secs(60), signer: Box::new(Echo) };
        let logins =
            Logins::new(LoginOptions { tokens, token_ttl_ms: 0, certificates: false, bcrypt_cost: 4, secret: [1; 32] });
        let credentials = Credentials { password_hash: "hash".into(), revision: 7 };
        let token = logins.sign("alice", &credentials, 5_000).expect("a signing key is configured");
        for _ in 0..2 {
            let (user, _) = logins.verify(&token, 0, || 64_999).expect("the token is valid");
            assert_eq!((&*user.name, user.auth_revision), ("alice", Some(7)));
        }
        assert!(logins.verify(&token, 0, || 65_000).is_none(), "the token has expired");
        let (rest, signature) = token.rsplit_once('.').expect("three parts");
        assert!(logins.verify(&format!("{rest}.A{signature}"), 0, || 5_000).is_none());
    }
}
