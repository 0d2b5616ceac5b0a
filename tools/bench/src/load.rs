//! Generates load cheaply, with one thread, a minimal HTTP/2 client and directly encoded messages.
//!
//! A request costs one to two microseconds, so a server's CPU time can be measured on a machine that it shares with
//! its clients. Header blocks are never decoded: a call that ends without a message counts as failed, and the raw
//! block of the first failure is kept.

pub mod batches;
pub mod connection;
pub mod discard;
pub mod histogram;
pub(crate) mod identity;
pub mod keepalive;
pub mod meter;
pub mod pace;
pub mod requests;
pub(crate) mod socket;
pub mod steady;
pub mod unary;
pub mod watch;
pub mod wire;
