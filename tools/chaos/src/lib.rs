//! Runs real server processes under load and faults, and checks what their clients observed.
//!
//! Each round starts a new cluster and runs clients while a nemesis injects faults. It then heals the faults, kills and
//! restarts the members, replays all events through a watch, and passes the [`cetera_check::history::History`] to the
//! checkers. The seed determines the test's choices, but timing differs between runs.
//!
//! The server can be any program that accepts etcd's flags. Where permitted, a run uses private network and mount
//! namespaces, which isolate its faults from the rest of the machine and disappear when it exits.

pub mod auth;
pub mod backup;
pub mod clients;
pub mod conn;
pub mod disk;
pub mod everything;
mod features;
pub mod kind;
pub mod links;
pub mod load;
pub mod logs;
pub mod member;
pub mod mixed;
pub mod monitor;
pub mod nemesis;
pub mod proxy;
pub mod record;
pub mod recovery;
pub mod round;
pub mod run;
pub mod sandbox;
pub mod state;
pub mod swap;
pub mod tls;
