//! Re-exports the peer transport. Its end-to-end tests are here because they need real node threads.

pub use cetera_peer::*;

#[cfg(test)]
mod tests;
