//! Implements etcd's JSON gateway without I/O: maps HTTP requests to RPCs, and converts between JSON and protobuf.
//!
//! This crate is internal to Cetera; see `docs/reference/stability.md`.
//!
//! [`route`] finds the RPC, [`Values`] splits the body into JSON values, and [`Call::request`] converts each to a
//! message. [`Call::response`], [`Call::line`] and [`Status`] encode the result, and a [`Transcoder`] encodes one that
//! arrives in pieces. [`Metadata`] maps headers, and [`Access`] checks origins and hosts. [`inspect_request`]
//! applies the same schema to protobuf requests.
//!
//! Output and errors match etcd 3.7.4 byte for byte (see `tests/recorded`). Where Go varies whitespace by a hash of the
//! binary, this crate uses the form without extra spaces.
//!
//! This crate never reads a clock or blocks. Time and memory depend only on input length, and nested JSON uses no
//! stack.

#![forbid(unsafe_code)]

mod access;
mod base64;
mod call;
mod metadata;
mod number;
mod request;
mod response;
mod route;
mod scan;
mod schema;
mod status;
mod text;
mod token;
mod transcoder;
mod values;
mod wire_types;

pub use access::{Access, CORS, misdirected};
pub use call::Call;
pub use metadata::{ANSWERED, Metadata};
pub use route::{Route, calls, route};
pub use status::Status;
pub use transcoder::Transcoder;
pub use values::Values;
pub use wire_types::inspect_request;

#[cfg(test)]
mod tests;
