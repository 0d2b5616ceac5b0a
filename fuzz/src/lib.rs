//! Defines the fuzz targets for code that handles untrusted input.
//!
//! A target is a plain function that takes arbitrary bytes and panics on a finding. The corpus and past findings
//! therefore run as ordinary tests (`tests/replay/`), and a fuzzing engine needs only [`TARGETS`]. Random bytes would
//! fail the first checksum, so most targets interpret their input as edits to valid data ([`input::Input`]). Most also
//! check that the result is correct or that the input is rejected.

pub mod allocation;
mod apply;
mod bolt;
mod checkpoint;
mod compression;
mod config;
mod ctl;
mod datadir;
mod disk;
mod etcd_wal;
mod framing;
mod front;
mod gateway;
mod http;
mod hub;
pub mod input;
mod member;
mod peer;
mod revlog;
mod script;
pub mod seeds;
mod services;
mod start;
mod store;
mod stream;
mod tls;
mod wal;

/// A fuzz target.
pub struct Target {
    /// Its name, which is also its directory in the corpus.
    pub name: &'static str,
    /// A short description.
    pub about: &'static str,
    /// Runs one input. A panic is a finding.
    pub run: fn(&[u8]),
    /// The longest useful input, in bytes.
    pub max_len: usize,
}

/// All targets.
pub const TARGETS: &[Target] = &[
    Target { name: "wal", about: "recovery of an edited write-ahead log", run: wal::run, max_len: 512 },
    Target { name: "revlog", about: "edited segments, manifests and locations", run: revlog::run, max_len: 1024 },
    Target { name: "compression", about: "compressed values and edits to them", run: compression::run, max_len: 768 },
    Target { name: "checkpoint", about: "chunks restored to a state", run: checkpoint::run, max_len: 4096 },
    Target { name: "datadir", about: "format file and unknown files", run: datadir::run, max_len: 256 },
    Target { name: "start", about: "a member started on an edited data directory", run: start::run, max_len: 256 },
    Target { name: "apply", about: "arbitrary log entries on two states", run: apply::run, max_len: 4096 },
    Target { name: "services", about: "arbitrary calls to every service", run: services::run, max_len: 4096 },
    Target { name: "peer", about: "arbitrary messages from peers", run: peer::run, max_len: 2048 },
    Target { name: "stream", about: "the streams of an etcd member", run: stream::run, max_len: 1024 },
    Target { name: "store", about: "operations on the store against a plain model", run: store::run, max_len: 2048 },
    Target {
        name: "hub",
        about: "watchers, writes and compactions against a plain model",
        run: hub::run,
        max_len: 1024,
    },
    Target { name: "config", about: "command line, environment, durations, URLs", run: config::run, max_len: 512 },
    Target { name: "http", about: "HTTP/1.1 connections", run: http::run, max_len: 2048 },
    Target { name: "front", about: "HTTP/2 connections and gRPC calls on them", run: front::run, max_len: 4096 },
    Target { name: "framing", about: "split gRPC messages, header values", run: framing::run, max_len: 512 },
    Target { name: "gateway", about: "requests and responses of the JSON gateway", run: gateway::run, max_len: 2048 },
    Target { name: "script", about: "recorded scripts and their requests", run: script::run, max_len: 2048 },
    Target { name: "bolt", about: "edited etcd databases, arbitrary rows", run: bolt::run, max_len: 512 },
    Target { name: "etcd-wal", about: "edited write-ahead logs of etcd", run: etcd_wal::run, max_len: 1024 },
    Target { name: "tls", about: "certificates, keys and revocation lists", run: tls::run, max_len: 2048 },
    Target { name: "ctl", about: "etcdctl's transactions and output formats", run: ctl::run, max_len: 2048 },
];

/// Looks up a target by name.
pub fn target(name: &str) -> Option<&'static Target> {
    TARGETS.iter().find(|target| target.name == name)
}
