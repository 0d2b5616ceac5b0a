//! Loads the keys that sign and verify JWTs (`--auth-token=jwt`, A-10).
//!
//! Keys are read once at startup, by the same loader as TLS keys. A public key may also be a certificate. An HMAC
//! secret is the file's exact bytes.

use aws_lc_rs::rand::SystemRandom;
use aws_lc_rs::signature::{
    self, EcdsaKeyPair, EcdsaSigningAlgorithm, Ed25519KeyPair, KeyPair as _, ParsedPublicKey, RsaEncoding, RsaKeyPair,
    VerificationAlgorithm,
};
use aws_lc_rs::{error::KeyRejected, hmac};
use cetera_log as log;
use cetera_services::{Signer, Tokens};
use cetera_state::auth::token_options::{JwtOptions, SignMethod, TokenOptions};
use cetera_tls::pki::{self, Content, Source};

pub(crate) struct TokenKeys {
    /// `None` if this member only verifies tokens.
    signing_key: Option<Signing>,
    verifying_key: Verifying,
}

enum Signing {
    Hmac(hmac::Key),
    Rsa(Box<RsaKeyPair>, &'static dyn RsaEncoding),
    Ecdsa(Box<EcdsaKeyPair>),
    EdDsa(Box<Ed25519KeyPair>),
}

enum Verifying {
    Hmac(hmac::Key),
    Public(Box<ParsedPublicKey>),
}

pub(crate) fn tokens(options: &TokenOptions) -> Result<Tokens, String> {
    Ok(match options {
        TokenOptions::Simple => Tokens::Simple,
        TokenOptions::Off => Tokens::Off,
        TokenOptions::Jwt(options) => {
            let signer = TokenKeys::load(options).map_err(|error| format!("--auth-token: {error}"))?;
            if options.ttl.is_zero() {
                log::warning!("JWT ttl is not positive, so tokens expire immediately; set ttl in --auth-token");
            }
            Tokens::Signed { method: options.sign_method, ttl: options.ttl, signer: Box::new(signer) }
        }
    })
}

/// Returns the files that [`TokenKeys::load`] reads.
pub(crate) fn files(options: &JwtOptions) -> impl Iterator<Item = &str> {
    let public_key = options.public_key.as_deref().filter(|_| !matches!(family(options.sign_method), Family::Hmac(_)));
    options.private_key.as_deref().into_iter().chain(public_key)
}

enum Family {
    Hmac(hmac::Algorithm),
    Rsa(&'static dyn RsaEncoding, &'static dyn VerificationAlgorithm),
    Ecdsa(&'static EcdsaSigningAlgorithm, &'static dyn VerificationAlgorithm),
    EdDsa,
}

fn family(method: SignMethod) -> Family {
    use signature as s;
    match method {
        SignMethod::Hs256 => Family::Hmac(hmac::HMAC_SHA256),
        SignMethod::Hs384 => Family::Hmac(hmac::HMAC_SHA384),
        SignMethod::Hs512 => Family::Hmac(hmac::HMAC_SHA512),
        SignMethod::Rs256 => Family::Rsa(&s::RSA_PKCS1_SHA256, &s::RSA_PKCS1_2048_8192_SHA256),
        SignMethod::Rs384 => Family::Rsa(&s::RSA_PKCS1_SHA384, &s::RSA_PKCS1_2048_8192_SHA384),
        SignMethod::Rs512 => Family::Rsa(&s::RSA_PKCS1_SHA512, &s::RSA_PKCS1_2048_8192_SHA512),
        SignMethod::Ps256 => Family::Rsa(&s::RSA_PSS_SHA256, &s::RSA_PSS_2048_8192_SHA256),
        SignMethod::Ps384 => Family::Rsa(&s::RSA_PSS_SHA384, &s::RSA_PSS_2048_8192_SHA384),
        SignMethod::Ps512 => Family::Rsa(&s::RSA_PSS_SHA512, &s::RSA_PSS_2048_8192_SHA512),
        SignMethod::Es256 => Family::Ecdsa(&s::ECDSA_P256_SHA256_FIXED_SIGNING, &s::ECDSA_P256_SHA256_FIXED),
        SignMethod::Es384 => Family::Ecdsa(&s::ECDSA_P384_SHA384_FIXED_SIGNING, &s::ECDSA_P384_SHA384_FIXED),
        SignMethod::Es512 => Family::Ecdsa(&s::ECDSA_P521_SHA512_FIXED_SIGNING, &s::ECDSA_P521_SHA512_FIXED),
        SignMethod::EdDsa => Family::EdDsa,
    }
}

impl TokenKeys {
    /// Reads the key files. An error names the file and the problem.
    pub(crate) fn load(options: &JwtOptions) -> Result<Self, String> {
        Self::load_with(options, |file| log::warning!("ignoring an empty JWT key file", "file" = file.to_string()))
    }

    /// As [`TokenKeys::load`], but passes an empty file to `ignore` instead of logging it.
    pub(crate) fn load_with(options: &JwtOptions, ignore: fn(&Source)) -> Result<Self, String> {
        let JwtOptions { sign_method, public_key, private_key, .. } = options;
        let family = family(*sign_method);
        if let Family::Hmac(algorithm) = family {
            let file = private_key.as_deref().ok_or("jwt with an HMAC method needs priv-key")?;
            let key = hmac::Key::new(algorithm, &secret(file)?);
            return Ok(TokenKeys {
                signing_key: Some(Signing::Hmac(key.clone())),
                verifying_key: Verifying::Hmac(key),
            });
        }
        let verification = match &family {
            Family::Rsa(_, verification) | Family::Ecdsa(_, verification) => *verification,
            _ => &signature::ED25519,
        };
        let parse =
            |der: &[u8]| ParsedPublicKey::new(verification, der).map_err(|error| key_error(*sign_method, &error));
        let (public_key, private_key) =
            (nonempty(public_key.as_deref(), ignore)?, nonempty(private_key.as_deref(), ignore)?);
        let signing_key = private_key.map(|file| signing(&family, &file, *sign_method)).transpose()?;
        let configured = public_key.map(|file| {
            let der = pki::public_key(&file).map_err(|error| error.message)?;
            parse(&der).map_err(|reason| format!("{file}: {reason}"))
        });
        let verifying = match (configured.transpose()?, &signing_key) {
            (Some(configured), _) => configured,
            (None, Some(Signing::Rsa(pair, _))) => parse(pair.public_key().as_ref())?,
            (None, Some(Signing::Ecdsa(pair))) => parse(pair.public_key().as_ref())?,
            (None, Some(Signing::EdDsa(pair))) => parse(pair.public_key().as_ref())?,
            (None, _) => return Err("jwt needs priv-key to sign, or pub-key to only check tokens".to_owned()),
        };
        let keys = TokenKeys { signing_key, verifying_key: Verifying::Public(Box::new(verifying)) };
        match keys.sign(b"one pair") {
            Some(signature) if !keys.verify(b"one pair", &signature) => {
                Err("pub-key does not match priv-key".to_owned())
            }
            _ => Ok(keys),
        }
    }
}

impl Signer for TokenKeys {
    fn sign(&self, text: &[u8]) -> Option<Vec<u8>> {
        let random = SystemRandom::new();
        match self.signing_key.as_ref()? {
            Signing::Hmac(key) => Some(hmac::sign(key, text).as_ref().to_vec()),
            Signing::Rsa(pair, encoding) => {
                let mut signature = vec![0; pair.public_modulus_len()];
                pair.sign(*encoding, &random, text, &mut signature).ok()?;
                Some(signature)
            }
            Signing::Ecdsa(pair) => Some(pair.sign(&random, text).ok()?.as_ref().to_vec()),
            Signing::EdDsa(pair) => Some(pair.try_sign(text).ok()?.as_ref().to_vec()),
        }
    }

    fn verify(&self, text: &[u8], signature: &[u8]) -> bool {
        match &self.verifying_key {
            Verifying::Hmac(key) => hmac::verify(key, text, signature).is_ok(),
            Verifying::Public(key) => key.verify_sig(text, signature).is_ok(),
        }
    }
}

/// Reads an HMAC secret. A blank one is rejected because any client could sign tokens with it.
fn secret(file: &str) -> Result<Vec<u8>, String> {
    let secret = Source::file(file).read(Content::Key).map_err(|error| error.message)?;
    let marks: [&[u8]; 3] = [b"\xef\xbb\xbf", b"\xff\xfe", b"\xfe\xff"];
    let content = marks.iter().find_map(|mark| secret.strip_prefix(*mark)).unwrap_or(&secret);
    // HMAC pads its key with zeros, so a key of zeros equals the empty key.
    if String::from_utf8_lossy(content).chars().all(|c| c.is_whitespace() || c == '\0') {
        return Err(format!(
            "{file}: the HMAC secret is empty or only whitespace; generate one with `openssl rand -base64 48`"
        ));
    }
    Ok(secret.to_vec())
}

fn signing(family: &Family, file: &Source, method: SignMethod) -> Result<Signing, String> {
    let der = pki::private_key(file).map_err(|error| error.message)?;
    let pair = match family {
        Family::Rsa(encoding, _) => RsaKeyPair::from_pkcs8(&der)
            .or_else(|_| RsaKeyPair::from_der(&der))
            .map(|pair| Signing::Rsa(Box::new(pair), *encoding)),
        Family::Ecdsa(algorithm, _) => {
            EcdsaKeyPair::from_private_key_der(algorithm, &der).map(|pair| Signing::Ecdsa(Box::new(pair)))
        }
        Family::EdDsa | Family::Hmac(_) => {
            Ed25519KeyPair::from_pkcs8_maybe_unchecked(&der).map(|pair| Signing::EdDsa(Box::new(pair)))
        }
    };
    pair.map_err(|error| format!("{file}: {}", key_error(method, &error)))
}

fn key_error(method: SignMethod, error: &KeyRejected) -> String {
    format!("not a valid key for {}: {error}", method.name())
}

/// Opens a key file. As in etcd, an empty file counts as an unset option.
fn nonempty(file: Option<&str>, ignore: fn(&Source)) -> Result<Option<Source>, String> {
    let Some(source) = file.map(Source::file) else { return Ok(None) };
    if source.read(Content::Key).map_err(|error| error.message)?.is_empty() {
        ignore(&source);
        return Ok(None);
    }
    Ok(Some(source))
}

#[cfg(test)]
mod tests {
    use super::*;
    use aws_lc_rs::encoding::{AsDer, EcPrivateKeyRfc5915Der, Pkcs8V1Der, PublicKeyX509Der};
    use aws_lc_rs::rsa::KeySize;
    use base64::Engine as _;
    use base64::prelude::BASE64_STANDARD;

    /// Writes key files as a Windows editor would, with a BOM and CRLF.
    struct Files(tempfile::TempDir);

    impl Files {
        fn pem(&self, name: &str, label: &str, der: &[u8]) -> String {
            let body = BASE64_STANDARD.encode(der).into_bytes();
            let lines: Vec<_> = body.chunks(64).map(|line| String::from_utf8_lossy(line).into_owned()).collect();
            let text = format!(
                "\u{feff}The keys of our tokens\r\n-----BEGIN {label}-----\r\n{}\r\n-----END {label}-----\r\n",
                lines.join("\r\n")
            );
            self.file(name, text.as_bytes())
        }

        fn file(&self, name: &str, bytes: &[u8]) -> String {
            let path = self.0.path().join(name);
            std::fs::write(&path, bytes).expect("written");
            path.to_str().expect("text").to_owned()
        }

        /// Generates a key pair and returns the private and public key files.
        fn pair(&self, name: &str, method: SignMethod) -> (String, String) {
            fn public<K: AsDer<PublicKeyX509Der<'static>>>(key: &K) -> Vec<u8> {
                key.as_der().expect("a key").as_ref().to_vec()
            }
            let (label, private, public) = match family(method) {
                Family::Hmac(_) => return (self.file(name, b"a secret\n"), String::new()),
                Family::Rsa(..) => {
                    let pair = RsaKeyPair::generate(KeySize::Rsa2048).expect("a pair");
                    let private = AsDer::<Pkcs8V1Der>::as_der(&pair).expect("a key").as_ref().to_vec();
                    ("PRIVATE KEY", private, public(pair.public_key()))
                }
                Family::Ecdsa(algorithm, _) => {
                    let pair = EcdsaKeyPair::generate(algorithm).expect("a pair");
                    let private = AsDer::<EcPrivateKeyRfc5915Der>::as_der(&pair.private_key()).expect("a key");
                    ("EC PRIVATE KEY", private.as_ref().to_vec(), public(pair.public_key()))
                }
                Family::EdDsa => {
                    let pair = Ed25519KeyPair::generate().expect("a pair");
                    let private = pair.to_pkcs8v1().expect("a key").as_ref().to_vec();
                    ("PRIVATE KEY", private, public(pair.public_key()))
                }
            };
            (self.pem(name, label, &private), self.pem(&format!("{name}.pub"), "PUBLIC KEY", &public))
        }
    }

    fn load(method: SignMethod, private: Option<&String>, public: Option<&String>) -> Result<TokenKeys, String> {
        TokenKeys::load(&JwtOptions {
            sign_method: method,
            public_key: public.cloned(),
            private_key: private.cloned(),
            ttl: std::time::Duration::from_secs(60),
            unknown: Vec::new(),
        })
    }

    ///
    #[test]
    #[ignore = "slow: run ./scripts/test --long"]
    fn each_method_signs_and_verifies() {
        let files = Files(tempfile::tempdir().expect("a directory"));
        for (name, method) in SignMethod::ALL {
            let (private, public) = files.pair(name, method);
            let signing_key = load(method, Some(&private), None).expect(name);
            let signature = signing_key.sign(b"text").expect(name);
            assert!(signing_key.verify(b"text", &signature) && !signing_key.verify(b"next", &signature), "{name}");
            if method.is_hmac() {
                continue;
            }
            let verifying_key = load(method, None, Some(&public)).expect(name);
            assert!(verifying_key.verify(b"text", &signature) && verifying_key.sign(b"text").is_none(), "{name}");
            load(method, Some(&private), Some(&public)).expect("one pair");
            let (_, other) = files.pair("other", method);
            let error = load(method, Some(&private), Some(&other)).err().expect(name);
            assert!(error.contains("does not match"), "{error}");
        }
    }

    ///
    #[test]
    fn the_public_key_can_be_a_certificate_or_pkcs1() {
        let fixture = |name: &str| format!("{}/../tls/tests/certificates/{name}.pem", env!("CARGO_MANIFEST_DIR"));
        for (name, method) in [("rsa", SignMethod::Rs256), ("p521", SignMethod::Es512), ("ed25519", SignMethod::EdDsa)]
        {
            load(method, Some(&fixture(name)), Some(&fixture(name))).expect(name);
        }
        let files = Files(tempfile::tempdir().expect("a directory"));
        let verifier = load(SignMethod::Rs256, Some(&files.file("empty", b"")), Some(&fixture("rsa")));
        assert!(verifier.expect("an empty file is ignored").signing_key.is_none());
        let keys = load(SignMethod::Ps256, Some(&fixture("rsa")), None).expect("a key");
        let Some(Signing::Rsa(pair, _)) = &keys.signing_key else { panic!("not an RSA key") };
        for label in ["RSA PUBLIC KEY", "PUBLIC KEY"] {
            let public = files.pem("public", label, pair.public_key().as_ref());
            load(SignMethod::Ps256, Some(&fixture("rsa")), Some(&public)).expect(label);
        }
    }

    #[test]
    fn a_blank_hmac_secret_is_refused() {
        let files = Files(tempfile::tempdir().expect("a directory"));
        for blank in [&b""[..], b"\n", b" \t\r\n", b"\xef\xbb\xbf\r\n", b"\xff\xfe\r\0\n\0", &[0; 32]] {
            let file = files.file("secret", blank);
            for method in [SignMethod::Hs256, SignMethod::Hs384, SignMethod::Hs512] {
                let error = load(method, Some(&file), None).err().expect("a blank secret");
                assert!(error.starts_with(&format!("{file}: the HMAC secret is empty")), "{error}");
            }
        }
    }

    #[test]
    fn invalid_keys_are_explained() {
        let files = Files(tempfile::tempdir().expect("a directory"));
        let (private, public) = files.pair("key", SignMethod::Es256);
        let (stranger, _) = files.pair("stranger", SignMethod::Es384);
        let cut = files.file("cut", &std::fs::read(&private).expect("a file")[..100]);
        let certificate = files.pem("certificate", "CERTIFICATE", b"x");
        let missing = "/nowhere/key".to_owned();
        for (private, public, reason) in [
            (Some(&missing), None, "/nowhere/key: No such file"),
            (Some(&stranger), None, "not a valid key for ES256"),
            (Some(&public), None, "no private key found"),
            (Some(&cut), None, "has no end"),
            (None, Some(&certificate), "malformed certificate"),
            (None, Some(&private), "no public key or certificate found"),
        ] {
            let error = load(SignMethod::Es256, private, public).err().expect(reason);
            assert!(error.contains(reason), "{error}");
        }
    }
}
