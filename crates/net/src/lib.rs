//! Provides the building blocks that the frontend, the peer transport and the proxies share: sockets, TLS loading, gRPC
//! framing, HTTP/2 settings and header corrections, an HTTP client, timeouts, clocks, signals, service manager
//! notifications, the open-file limit and histograms.
//!
//! This crate is internal to Cetera; see `docs/reference/stability.md`.

#![forbid(unsafe_code)]

pub mod bind;
pub mod clock;
#[cfg(feature = "fault-hooks")]
pub mod faults;
pub mod grpc;
pub mod histogram;
pub mod http;
pub mod http2;
pub mod open_files;
pub mod signals;
pub mod socket;
pub mod supervisor;
pub mod timeout;
pub mod tls;
