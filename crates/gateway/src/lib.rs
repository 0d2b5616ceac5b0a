//! etcd's JSON gateway without its sockets: which HTTP request is which gRPC call, and the same messages as JSON and as
//! protobuf.
//!
//! [`route`] finds the call of a request. [`Values`] cuts the request's body into JSON values, and [`Call::request`] turns
//! each into the call's message. [`Call::response`] and [`Call::line`] write what the call answers, [`Status`] what went
//! wrong, [`Metadata`] holds what headers say to the call, and [`Access`] who may ask.
//!
//! The bytes are those of etcd 3.7.4, the texts of errors included; where Go's libraries write either of two forms, chosen
//! by a hash of the program, it is the one without extra spaces. `tests/recorded` holds a real etcd's answers.
//!
//! Nothing here reads a clock or waits. Time and memory grow with the length of the input and with nothing else, and
//! input nests as deep as it wants without using the stack.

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
mod values;

pub use access::{Access, CORS, misdirected};
pub use call::Call;
pub use metadata::{ANSWERED, Metadata};
pub use route::{Route, calls, route};
pub use status::Status;
pub use values::Values;

#[cfg(test)]
mod tests;
