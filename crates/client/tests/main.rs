//! Tests the legacy client.

mod recipes;
mod released;
