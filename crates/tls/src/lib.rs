//! Implements etcd's TLS flags for inbound and outbound connections on the client and peer ports.
//!
//! This crate is internal to Cetera; see `docs/reference/stability.md`.
//!
//! [`Tls::load`] reads and validates the files. Later changes apply to new connections without a restart; if a file is
//! corrupt or only partly replaced, the previous version stays in use. The loaders and the verifier come
//! from [`pki`], which the client shares.
//!
//! The protocol comes from rustls with aws-lc, which supports all of Go's curves. This crate does not log; it passes
//! each [`Notice`] to a callback.

#![forbid(unsafe_code)]

mod accept;
mod address;
mod expiry;
mod generated;
mod issue;
mod notice;
mod reason;
mod settings;
mod suites;
mod tls;
mod watched;

pub use accept::{Accepted, Acceptor};
use cetera_pki::verify;
pub use cetera_pki::{self as pki, Identity};
pub use expiry::Expiry;
pub use generated::Generated;
pub use issue::issue;
pub use notice::{Notice, Say};
pub use settings::{Port, Settings};
pub use tls::Tls;
pub use tokio_rustls::TlsStream;
