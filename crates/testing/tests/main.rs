//! Tests the in-process server.

mod console;
mod gateway;
mod guest;
mod server;
mod users;
