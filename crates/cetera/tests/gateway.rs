//! Programs that speak JSON with the server: the `curl` lines of etcd's documentation, and what Patroni does.

mod curl;
mod http;
mod invalid;
mod large;
mod patroni;
mod redirect;
mod waiting;
mod watch;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

/// Bytes as JSON has them.
fn base64(text: &str) -> String {
    STANDARD.encode(text)
}
