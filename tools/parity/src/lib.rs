//! Records etcd's responses to scripted requests, and checks other servers against them.
//!
//! A script in `testscripts/` contains groups of commands, each followed by the responses from a real etcd. `record`
//! writes the responses, and `check` replays the commands and compares the results. Each script starts on a new server,
//! because responses contain revisions.
//!
//! Every decoded field is compared, except those that depend on the machine or clock: cluster and member IDs, the Raft
//! term, remaining lease TTLs and disk sizes. These are validated and replaced with placeholders. Instead of sleeping,
//! a script waits for a condition and fails at a deadline.
//!
//! [`script`] describes the file format, and [`session`] lists the commands. Scripts send one request at a time;
//! [`streams`] compares streams under concurrency with a running etcd.

#![forbid(unsafe_code)]

pub mod diff;
pub mod process;
pub mod render;
pub mod request;
pub mod runner;
pub mod script;
pub mod session;
pub mod streams;
pub mod transport;
pub mod words;

pub use process::ProcessLauncher;
pub use runner::{Mode, Report, ScriptReport, Verdict, collect_scripts, run_scripts};
pub use transport::{Launcher, Target};
