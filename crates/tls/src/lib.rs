//! TLS as etcd's flags ask for it: from the files that they name to what sockets are wrapped with, for clients and for
//! members, on both sides of a call.
//!
//! [`Tls::load`] reads all files and says in one line what is wrong with them. From then on changed files count for the next
//! connections, without a restart; a file that is damaged, or half replaced, leaves what was loaded before. Who may call,
//! and who is called, is decided by the rules of Go's `crypto/x509`, so that certificates that etcd takes are taken.
//!
//! rustls speaks the protocol, with aws-lc beneath it, which knows all curves that Go does. Nothing here logs: an operator's
//! news go to whoever calls [`Tls::load`].

#![forbid(unsafe_code)]

mod accept;
mod address;
mod cert;
mod chain;
mod constraints;
mod der;
#[cfg(feature = "fuzz")]
pub mod fuzz;
mod generated;
mod keypair;
mod names;
mod notice;
pub mod pem;
mod reason;
mod revoked;
mod settings;
mod suites;
mod tls;
mod verify;
mod watched;

pub use accept::{Accepted, Acceptor, HANDSHAKE_TIMEOUT, HANDSHAKES_MAX};
pub use generated::Generated;
pub use names::Identity;
pub use notice::{Notice, Say};
pub use settings::{Port, Settings};
pub use tls::{Blocking, Tls};
pub use tokio_rustls::TlsStream;
