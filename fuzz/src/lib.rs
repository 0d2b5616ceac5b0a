//! Defines the fuzz targets for code that handles untrusted input.
//!
//! A target is a plain function that takes arbitrary bytes and panics on a finding. The corpus and past findings
//! therefore run as ordinary tests (`tests/replay.rs`), and a fuzzing engine needs only [`TARGETS`]. Random bytes would
//! fail the first checksum, so most targets interpret their input as edits to valid data ([`input::Input`]). Most also
//! check that the result is correct or that the input is rejected.

pub mod allocation;
mod apply;
mod bolt;
mod checkpoint;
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

/// One target.
pub struct Target {
    /// Its name, and that of its folder in the corpus.
    pub name: &'static str,
    /// What it is about.
    pub about: &'static str,
    /// Takes any bytes; a panic is a finding.
    pub run: fn(&[u8]),
    /// Longest input worth trying, in bytes.
    pub max_len: usize,
}

/// All targets.
pub const TARGETS: &[Target] = &[
    Target { name: "wal", about: "recovery of an edited write-ahead log", run: wal::run, max_len: 512 },
    Target { name: "revlog", about: "edited segments, manifests and places", run: revlog::run, max_len: 1024 },
    Target { name: "checkpoint", about: "chunks restored to a state", run: checkpoint::run, max_len: 4096 },
    Target { name: "datadir", about: "format file and foreign names", run: datadir::run, max_len: 256 },
    Target { name: "start", about: "a member started on an edited data directory", run: start::run, max_len: 256 },
    Target { name: "apply", about: "log entries of any bytes, on two states", run: apply::run, max_len: 4096 },
    Target { name: "services", about: "calls of any bytes to every service", run: services::run, max_len: 4096 },
    Target { name: "peer", about: "messages of any bytes from other members", run: peer::run, max_len: 2048 },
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
    Target { name: "framing", about: "gRPC messages cut anywhere, header values", run: framing::run, max_len: 512 },
    Target { name: "gateway", about: "requests and answers of the JSON gateway", run: gateway::run, max_len: 2048 },
    Target { name: "script", about: "recorded scripts and their requests", run: script::run, max_len: 2048 },
    Target { name: "bolt", about: "edited database files of etcd, and any rows", run: bolt::run, max_len: 512 },
    Target { name: "etcd-wal", about: "edited write-ahead logs of etcd", run: etcd_wal::run, max_len: 1024 },
    Target { name: "tls", about: "certificates, keys and revocation lists", run: tls::run, max_len: 2048 },
    Target { name: "ctl", about: "etcdctl's transactions and output formats", run: ctl::run, max_len: 2048 },
];

/// The target of that name.
pub fn target(name: &str) -> Option<&'static Target> {
    TARGETS.iter().find(|target| target.name == name)
}
