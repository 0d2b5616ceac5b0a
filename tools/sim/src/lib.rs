//! Simulates whole clusters deterministically on one thread. The real node, storage and services run on a simulated
//! disk, network and clock.
//!
//! [`run`] simulates a cluster and its clients under faults, lets it recover and checks the result. [`plan::Plan`]
//! configures the run, and [`plan::Report`] summarizes it. With [`Plan::runbook`], a run is a random sequence of
//! operator actions instead; with [`Plan::networks`], of faults in a wide-area network; and with [`Plan::volumes`], of
//! disks that fill up. Separately, [`crash`] cuts a single member's power at chosen disk operations, and compares
//! the recovered state with a reference that never crashed.

#![forbid(unsafe_code)]

pub mod actors;
mod allowances;
mod auto;
mod backup;
mod checks;
pub mod client;
mod client_mix;
mod clock;
mod compression;
mod connection;
mod core;
mod corruption;
pub mod crash;
pub mod evidence;
mod final_checks;
mod host;
mod limits;
pub mod member;
mod network;
mod packet;
pub mod plan;
mod probe;
mod progress;
mod restores;
pub mod rng;
pub mod run;
mod runbook;
pub mod scenario;
mod seed;
pub mod shrink;
mod task;
mod trace;
mod transfer;
mod volumes;
mod wide_area;
pub mod workload;
mod world;

pub use plan::{FaultKind, Options, Plan, Report};
pub use run::run_with;
pub use seed::run;
