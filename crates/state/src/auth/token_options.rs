//! Parses `--auth-token`, which is `simple`, or `jwt` with options (A-10; etcd `auth.NewTokenProvider`). The caller
//! loads the key files named in [`JwtOptions`].

use std::fmt;
use std::time::Duration;

/// The default lifetime of a signed token (etcd `DefaultTTL`).
pub(crate) const JWT_TTL_DEFAULT: Duration = Duration::from_secs(300);

/// The kind of token that a member issues.
#[derive(Clone, Debug, Eq, PartialEq)]
pub enum TokenOptions {
    /// Simple tokens, which each member stores. See [`super::tokens`].
    Simple,
    /// Signed tokens, which are stateless.
    Jwt(JwtOptions),
    /// The flag is empty: password logins fail and no token is accepted.
    Off,
}

#[derive(Clone, Debug, Eq, PartialEq)]
pub struct JwtOptions {
    /// `sign-method`. Tokens signed with any other method are rejected.
    pub sign_method: SignMethod,
    /// `pub-key`: the PEM file with the verification key. Unused for HMAC.
    pub public_key: Option<String>,
    /// `priv-key`: the PEM file with the signing key. For HMAC, the file's raw bytes are the key.
    pub private_key: Option<String>,
    /// Zero if the option is zero or negative, in which case every issued token has already expired.
    pub ttl: Duration,
    /// Unrecognized options, for which etcd logs a warning.
    pub unknown: Vec<String>,
}

/// A signing algorithm, as named in a token's header.
#[derive(Copy, Clone, Debug, Eq, PartialEq)]
#[allow(missing_docs)]
pub enum SignMethod {
    Hs256,
    Hs384,
    Hs512,
    Rs256,
    Rs384,
    Rs512,
    Ps256,
    Ps384,
    Ps512,
    Es256,
    Es384,
    Es512,
    EdDsa,
}

impl SignMethod {
    /// All methods, with the names used in options and tokens.
    pub const ALL: [(&str, SignMethod); 13] = [
        ("HS256", Self::Hs256),
        ("HS384", Self::Hs384),
        ("HS512", Self::Hs512),
        ("RS256", Self::Rs256),
        ("RS384", Self::Rs384),
        ("RS512", Self::Rs512),
        ("PS256", Self::Ps256),
        ("PS384", Self::Ps384),
        ("PS512", Self::Ps512),
        ("ES256", Self::Es256),
        ("ES384", Self::Es384),
        ("ES512", Self::Es512),
        ("EdDSA", Self::EdDsa),
    ];

    /// Returns the name used in options and tokens.
    pub fn name(self) -> &'static str {
        let found = Self::ALL.iter().find(|(_, method)| *method == self);
        found.map(|(name, _)| *name).expect("ALL lists every method")
    }

    /// Returns whether one shared secret both signs and verifies.
    pub fn is_hmac(self) -> bool {
        matches!(self, Self::Hs256 | Self::Hs384 | Self::Hs512)
    }
}

#[derive(Clone, Debug, Eq, PartialEq)]
pub enum TokenOptionsError {
    /// Neither `simple` nor `jwt`.
    UnknownKind(String),
    /// An option is not `name=value`. File names therefore cannot contain `=`.
    NotAPair(String),
    /// An option is given more than once.
    Twice(String),
    /// `sign-method` is missing or unknown.
    SignMethod(String),
    /// `ttl` is not a duration.
    Ttl(String),
    /// `priv-key` is missing for HMAC, or both keys are missing for another method.
    MissingKey(SignMethod),
}

impl fmt::Display for TokenOptionsError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::UnknownKind(kind) => write!(f, "unknown token type {kind:?}; use simple or jwt"),
            Self::NotAPair(option) => write!(f, "token option {option:?} is not name=value"),
            Self::Twice(name) => write!(f, "token option {name} is given twice"),
            Self::SignMethod(name) => {
                let names = SignMethod::ALL.map(|(name, _)| name).join(", ");
                write!(f, "jwt needs sign-method to be one of {names}, but got {name:?}")
            }
            Self::Ttl(text) => write!(f, "token option ttl must be a duration such as 10m, but got {text:?}"),
            Self::MissingKey(method) if method.is_hmac() => f.write_str("jwt with an HMAC method needs priv-key"),
            Self::MissingKey(_) => f.write_str("jwt needs priv-key to sign, or pub-key to only check tokens"),
        }
    }
}

impl std::error::Error for TokenOptionsError {}

impl TokenOptions {
    /// Parses the flag's value. `duration` parses Go's duration syntax.
    pub fn parse(text: &str, duration: impl Fn(&str) -> Option<Duration>) -> Result<Self, TokenOptionsError> {
        let mut parts = text.split(',');
        let kind = parts.next().unwrap_or_default();
        let mut options: Vec<(&str, &str)> = Vec::new();
        for part in parts {
            let pair = part.split_once('=').filter(|(_, value)| !value.contains('='));
            let (name, value) = pair.ok_or_else(|| TokenOptionsError::NotAPair(part.into()))?;
            if options.iter().any(|(other, _)| *other == name) {
                return Err(TokenOptionsError::Twice(name.into()));
            }
            options.push((name, value));
        }
        match kind {
            "" => Ok(Self::Off),
            // As in etcd, its options are parsed but ignored.
            "simple" => Ok(Self::Simple),
            "jwt" => jwt(&options, duration).map(Self::Jwt),
            other => Err(TokenOptionsError::UnknownKind(other.into())),
        }
    }
}

fn jwt(options: &[(&str, &str)], duration: impl Fn(&str) -> Option<Duration>) -> Result<JwtOptions, TokenOptionsError> {
    const KNOWN: [&str; 4] = ["sign-method", "pub-key", "priv-key", "ttl"];
    // An empty value counts as unset.
    let value = |name: &str| options.iter().find(|(n, v)| *n == name && !v.is_empty()).map(|(_, value)| *value);
    let ttl = match value("ttl") {
        None => JWT_TTL_DEFAULT,
        Some(text) => match text.strip_prefix('-').filter(|rest| !rest.starts_with(['+', '-'])) {
            Some(magnitude) => duration(magnitude).map(|_| Duration::ZERO),
            None => duration(text),
        }
        .ok_or_else(|| TokenOptionsError::Ttl(text.into()))?,
    };
    let name = value("sign-method").unwrap_or_default();
    let method = SignMethod::ALL.iter().find(|(known, _)| *known == name).map(|(_, method)| *method);
    let sign_method = method.ok_or_else(|| TokenOptionsError::SignMethod(name.into()))?;
    let [public_key, private_key] = ["pub-key", "priv-key"].map(|name| value(name).map(str::to_owned));
    if private_key.is_none() && (sign_method.is_hmac() || public_key.is_none()) {
        return Err(TokenOptionsError::MissingKey(sign_method));
    }
    let unknown = options.iter().map(|(name, _)| *name).filter(|name| !KNOWN.contains(name)).map(str::to_owned);
    Ok(JwtOptions { sign_method, public_key, private_key, ttl, unknown: unknown.collect() })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(text: &str) -> Result<TokenOptions, TokenOptionsError> {
        TokenOptions::parse(text, |text| text.strip_suffix('s')?.parse().ok().map(Duration::from_secs))
    }

    ///
    #[test]
    fn accepts_the_options_that_etcd_accepts() {
        assert_eq!(parse("simple"), Ok(TokenOptions::Simple));
        assert_eq!(parse("simple,any=thing"), Ok(TokenOptions::Simple));
        assert_eq!(parse(""), Ok(TokenOptions::Off));
        let all = parse("jwt,pub-key=/a b.pem,priv-key=k,sign-method=RS256,ttl=10s,extra=1").unwrap();
        let mut want = JwtOptions {
            sign_method: SignMethod::Rs256,
            public_key: Some("/a b.pem".into()),
            private_key: Some("k".into()),
            ttl: Duration::from_secs(10),
            unknown: vec!["extra".into()],
        };
        assert_eq!(all, TokenOptions::Jwt(want.clone()));
        want = JwtOptions { private_key: None, ttl: JWT_TTL_DEFAULT, unknown: vec![], ..want };
        assert_eq!(parse("jwt,pub-key=/a b.pem,priv-key=,sign-method=RS256,ttl="), Ok(TokenOptions::Jwt(want)));
        for ttl in ["0s", "-5s"] {
            let parsed = parse(&format!("jwt,priv-key=k,sign-method=HS256,ttl={ttl}"));
            assert!(matches!(parsed, Ok(TokenOptions::Jwt(JwtOptions { ttl: Duration::ZERO, .. }))), "{ttl}");
        }
    }

    ///
    #[test]
    fn rejects_the_options_that_etcd_rejects() {
        for (text, want) in [
            ("Simple", "unknown token type"),
            ("jwt", "needs sign-method"),
            ("jwt,sign-method=rs256,priv-key=k", "needs sign-method"),
            ("jwt,sign-method=none,priv-key=k", "needs sign-method"),
            ("jwt,sign-method=HS256,pub-key=k", "needs priv-key"),
            ("jwt,sign-method=ES256", "needs priv-key to sign, or pub-key"),
            ("jwt,sign-method=ES256,priv-key=k,ttl=ten", "must be a duration"),
            ("jwt,sign-method=ES256,priv-key=k,ttl=--1s", "must be a duration"),
            ("jwt,sign-method=ES256,priv-key=a=b", "not name=value"),
            ("jwt,sign-method", "not name=value"),
            ("simple,", "not name=value"),
            ("jwt,ttl=1s,ttl=1s", "given twice"),
        ] {
            let error = parse(text).unwrap_err().to_string();
            assert!(error.contains(want), "{text}: {error}");
        }
    }
}
