//! Tests the in-process server.

mod console;
mod gateway;
#[cfg(target_os = "linux")]
mod guest;
mod server;
mod users;
