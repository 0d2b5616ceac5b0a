//! Implements simple tokens, which consist of 16 random letters, a period, and the log index at which they were
//! assigned.
//!
//! Tokens appear in the log but are not part of the replicated state. Each member stores the tokens that it has applied
//! and expires them by its own clock.

use std::collections::{HashMap, VecDeque};
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// The default lifetime of a token after its last use (etcd `simpleTokenTTLDefault`).
pub(crate) const TTL_DEFAULT_MS: u64 = 300_000;
/// Maximum number of stored tokens (about 150 MB). Beyond it, the least recently assigned or used token is evicted.
pub(crate) const TOKENS_MAX: usize = 1 << 20;

const LETTERS: &[u8; 52] = b"abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ";
/// Number of random letters in a token.
const PREFIX_LEN: usize = 16;

/// The effect of a log entry on simple tokens.
#[derive(Clone, Eq, PartialEq)]
pub enum TokenEffect {
    /// A user logged in.
    Assigned { token: String, user: String },
    /// A user's tokens were revoked because the user was deleted or its password changed.
    Revoked { user: String },
    /// All tokens were revoked because auth was disabled or the member's state was replaced.
    AllRevoked,
}

/// Omits the token, because the output may be logged.
impl fmt::Debug for TokenEffect {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Assigned { user, .. } => write!(f, "Assigned({user:?})"),
            Self::Revoked { user } => write!(f, "Revoked({user:?})"),
            Self::AllRevoked => f.write_str("AllRevoked"),
        }
    }
}

/// Generates the letters of a new token, for `InternalAuthenticateRequest.simple_token`. `random` must return
/// unpredictable bytes.
pub fn random_prefix(random: impl FnMut() -> u8) -> String {
    let fair = u8::MAX - u8::MAX % LETTERS.len() as u8;
    let letters = std::iter::repeat_with(random).filter(|byte| *byte < fair);
    letters.take(PREFIX_LEN).map(|byte| char::from(LETTERS[usize::from(byte) % LETTERS.len()])).collect()
}

/// Returns the token that the log entry at `index` assigns.
pub(super) fn token(prefix: &str, index: u64) -> String {
    format!("{prefix}.{index}")
}

/// Returns the log index in a simple token, or `None` for any other string. A member must apply that index before it
/// can validate the token.
pub fn assigned_at(token: &str) -> Option<u64> {
    let (_, index) = token.split_once('.')?;
    let digits = !index.is_empty() && index.bytes().all(|byte| byte.is_ascii_digit());
    if digits { index.parse().ok() } else { None }
}

/// A member's table of simple tokens. It must receive every [`TokenEffect`], in order.
pub struct SimpleTokens {
    ttl_ms: u64,
    tokens: HashMap<Arc<str>, Token>,
    /// One entry per token, queued with the time of its next expiry check, which is never after it expires.
    due: VecDeque<(u64, Arc<str>)>,
}

struct Token {
    user: Arc<str>,
    /// Atomic so that lookups can extend it through a shared reference.
    expires_ms: AtomicU64,
}

impl SimpleTokens {
    /// Creates an empty table. As in etcd, a `ttl_ms` of 0 means [`TTL_DEFAULT_MS`].
    pub fn new(ttl_ms: u64) -> Self {
        let ttl_ms = if ttl_ms == 0 { TTL_DEFAULT_MS } else { ttl_ms };
        Self { ttl_ms, tokens: HashMap::new(), due: VecDeque::new() }
    }

    /// Applies the effect of a log entry. `now_ms` must be monotonic.
    pub fn apply(&mut self, effect: &TokenEffect, now_ms: u64) {
        match effect {
            TokenEffect::Assigned { token, user } => {
                self.remove_expired(now_ms);
                let (token, expires_ms): (Arc<str>, _) = (Arc::from(&token[..]), now_ms + self.ttl_ms);
                let assigned = Token { user: Arc::from(&user[..]), expires_ms: AtomicU64::new(expires_ms) };
                if self.tokens.insert(token.clone(), assigned).is_none() {
                    self.due.push_back((expires_ms, token));
                }
            }
            TokenEffect::Revoked { user } => self.tokens.retain(|_, token| *token.user != **user),
            TokenEffect::AllRevoked => self.clear(),
        }
    }

    /// Returns the owner of a valid token and resets the token's TTL. Lookups may run concurrently.
    pub fn user_of(&self, token: &str, now_ms: u64) -> Option<Arc<str>> {
        let found = self.tokens.get(token)?;
        let expires_ms = found.expires_ms.load(Ordering::Relaxed);
        if now_ms >= expires_ms {
            return None;
        }
        // Write at most once per millisecond, because each write invalidates the cache line on other CPUs.
        if expires_ms < now_ms + self.ttl_ms {
            found.expires_ms.store(now_ms + self.ttl_ms, Ordering::Relaxed);
        }
        Some(found.user.clone())
    }

    /// Removes all tokens. Clients log in again automatically.
    pub fn clear(&mut self) {
        self.tokens.clear();
        self.due.clear();
    }

    /// Removes expired tokens and makes space for one more.
    fn remove_expired(&mut self, now_ms: u64) {
        while let Some((due_ms, _)) = self.due.front()
            && (*due_ms <= now_ms || self.due.len() >= TOKENS_MAX)
        {
            let (due_ms, token) = self.due.pop_front().expect("checked above");
            match self.tokens.get(&token).map(|found| found.expires_ms.load(Ordering::Relaxed)) {
                // The token was used after it was queued.
                Some(expires_ms) if expires_ms > now_ms && expires_ms > due_ms => {
                    self.due.push_back((expires_ms, token))
                }
                _ => drop(self.tokens.remove(&token)),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn assigned(token: &str, user: &str) -> TokenEffect {
        TokenEffect::Assigned { token: token.into(), user: user.into() }
    }

    ///
    #[test]
    fn tokens_have_etcds_format() {
        let mut byte = 0u8;
        let prefix = random_prefix(|| {
            byte = byte.wrapping_add(51);
            byte
        });
        assert_eq!(prefix.len(), 16);
        assert!(prefix.bytes().all(|letter| letter.is_ascii_alphabetic()), "{prefix}");
        assert_eq!(assigned_at(&token(&prefix, 18)), Some(18));
        for wrong in ["", "abc", "abc.", "abc.x", "abc.+1", "abc.1.2", "abc.99999999999999999999", "a.b.c"] {
            assert_eq!(assigned_at(wrong), None, "{wrong}");
        }
    }

    #[test]
    fn letters_are_uniformly_distributed() {
        let mut count = HashMap::new();
        let mut bytes = (0..=u8::MAX).cycle();
        for _ in 0..52 {
            let prefix = random_prefix(|| bytes.next().unwrap());
            prefix.chars().for_each(|letter| *count.entry(letter).or_insert(0) += 1);
        }
        assert_eq!(count.len(), 52);
        assert!(count.values().all(|n| *n == 16), "{count:?}");
    }

    ///
    #[test]
    fn a_token_lives_while_it_is_used() {
        let mut tokens = SimpleTokens::new(100);
        tokens.apply(&assigned("a.1", "alice"), 0);
        tokens.apply(&assigned("b.2", "bob"), 0);
        assert_eq!(tokens.user_of("a.1", 99).as_deref(), Some("alice"));
        assert_eq!(tokens.user_of("b.2", 100), None, "the unused token has expired");
        assert_eq!(tokens.user_of("a.1", 198).as_deref(), Some("alice"));
        tokens.apply(&assigned("c.3", "bob"), 250);
        assert_eq!((tokens.tokens.len(), tokens.due.len()), (2, 2), "expired tokens are removed");
        tokens.apply(&TokenEffect::Revoked { user: "bob".into() }, 250);
        assert_eq!(tokens.user_of("c.3", 250), None);
        assert_eq!(tokens.user_of("a.1", 250).as_deref(), Some("alice"));
        tokens.apply(&TokenEffect::AllRevoked, 250);
        assert_eq!(tokens.user_of("a.1", 250), None);
    }

    #[test]
    #[ignore = "slow: run ./scripts/test --all"]
    fn the_table_is_bounded() {
        let mut tokens = SimpleTokens::new(0);
        for n in 0..TOKENS_MAX + 10 {
            tokens.apply(&assigned(&format!("t.{n}"), "u"), 0);
        }
        assert_eq!((tokens.tokens.len(), tokens.due.len()), (TOKENS_MAX, TOKENS_MAX));
        assert_eq!(tokens.user_of("t.9", 0), None);
        assert!(tokens.user_of("t.10", 0).is_some());
    }
}
