//! Tests the in-process server.

mod console;
mod gateway;
#[cfg(target_os = "linux")]
mod guest;
#[cfg(target_os = "linux")]
mod host;
mod server;
mod users;
