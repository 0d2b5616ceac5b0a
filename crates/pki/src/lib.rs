//! Loads certificates and keys, and verifies certificate chains, for Cetera's server, clients and proxies.
//!
//! This crate is internal to Cetera; see `docs/reference/stability.md`.
//!
//! Verification gives the verdict of Go's `crypto/x509`, so certificates made for etcd keep working. The default
//! verifier of rustls cannot do that: it rejects version 1 certificates and leaves that are also CAs, both of which
//! common `openssl` commands produce, and it trusts expired roots.
//!
//! All cryptography comes from aws-lc. Nothing here uses the process-wide default provider of rustls.

#![forbid(unsafe_code)]

mod asn1;
mod cert;
mod chain;
mod constraints;
mod extensions;
#[cfg(feature = "fuzz")]
pub mod fuzz;
mod keys;
mod load;
mod names;
pub mod pem;
mod policies;
mod revoked;
mod signature;
mod source;
mod syntax;
pub mod verify;

pub use cert::{Cert, format_time};
pub use chain::Refusal;
pub use keys::{private_key, public_key};
pub use load::{Authorities, KeyPair};
pub use names::Identity;
pub use revoked::Revoked;
pub use source::{Content, LoadError, Source};

/// Returns the cryptography provider for every TLS configuration.
pub fn provider() -> rustls::crypto::CryptoProvider {
    rustls::crypto::aws_lc_rs::default_provider()
}
