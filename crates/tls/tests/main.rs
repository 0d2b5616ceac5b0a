//! Tests handshakes and certificate files.

mod certificates;
mod common;
mod tls;
