//! Exports the type of `Config::console` under the name that older releases gave it.

#![forbid(unsafe_code)]

pub use cetera_config::ConsoleMode as Mode;
