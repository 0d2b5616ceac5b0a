//! Parses W3C trace context, and exports spans to an OpenTelemetry collector with OTLP over gRPC.
//!
//! This crate is internal to Cetera; see `docs/reference/stability.md`.
//!
//! Invariant: adding a span never waits for the collector, and unsent spans take a bounded number of bytes.

#![forbid(unsafe_code)]

mod collector;
pub mod context;
mod environment;
mod exporter;
pub mod messages;
mod queue;

pub use self::exporter::Exporter;
pub use self::queue::{Queue, Scope, dropped_spans};
