//! Exports the type of `Config::console` under the name that older releases gave it.
//!
//! This crate is internal to Cetera; see `docs/reference/stability.md`.

#![forbid(unsafe_code)]

pub use cetera_config::ConsoleMode as Mode;
