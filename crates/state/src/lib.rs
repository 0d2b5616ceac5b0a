//! Implements the replicated state machine. [`State::apply`] takes committed log entries in order and updates keys,
//! leases, members, alarms, versions, users and roles identically on every member.
//!
//! This crate is internal to Cetera; see `docs/reference/stability.md`.
//!
//! Invariants:
//! - Apply depends only on the log. It uses no clock, randomness, threads or flags. [`StateLimits`] can stop a member
//!   or change how a response is encoded, but never changes the outcome of an entry.
//! - Apply is total. An entry produces either a reply that is the same on all members, possibly an [`ApplyError`], or a
//!   [`Fatal`] error that stops the node. A rejected request consumes a log index but no revision (D-9).
//! - The crate builds without an async runtime, sockets or an RPC library.
//!
//! Responses are encoded once, without their header. The crate neither decides what to propose nor sends responses.
//! Requests are checked with [`validate`] before they are proposed, and reads go directly to a [`cetera_mvcc::View`].

#![forbid(unsafe_code)]

pub mod alarm;
mod allowances;
mod apply;
pub mod auth;
mod authorize;
mod boundary;
pub mod checkpoint;
mod epochs;
mod error;
mod export;
mod fields;
mod flags;
mod hash;
pub mod id;
pub mod import;
mod kv;
pub mod lease;
pub mod member;
pub mod quota;
mod request;
mod response;
mod rules;
mod state;
pub mod usage_limits;
pub mod validate;
pub mod version;
pub mod versions;
mod weight;
mod wire;

pub use self::{
    apply::{Applied, ConfOutcome, LeaseEffect, LeaseFate, LeaseOutlook, Outcome},
    checkpoint::{RestoreError, StateCheckpoint, StateRestore, StateTables},
    epochs::Epochs,
    error::{ApplyError, Fatal},
    export::StateExport,
    flags::EtcdFlags,
    kv::{ReadError, SlowTxn, TxnRead, is_read_only, is_serializable, predict_branch, range_query, read_txn},
    request::etcd::{EntryClass, classify, protect_ranges},
    request::plain::{decode_put, decode_range, decode_txn},
    response::{Body, Deferred, EncodeError, Encoder, Outline},
    state::{EMPTY_ORIGIN, State, StateHash, StateLimits},
    weight::footprint::{Footprint, request_id},
};
