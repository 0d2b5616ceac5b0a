//! Tests the binary, and clusters of its processes.

mod backup;
mod clients;
mod collector;
// Its scripts need Bash 4, GNU tools and `/proc`.
#[cfg(target_os = "linux")]
mod command_line;
#[cfg(all(target_os = "linux", feature = "fault-hooks"))]
mod conditions;
mod ctl;
#[cfg(target_os = "linux")]
mod delays;
#[cfg(target_os = "linux")]
mod dev;
mod drop_in;
mod exits;
mod gateway;
mod group;
mod migration;
mod permissions;
mod programs;
// The recorded members listen on 127.0.77.0/24.
#[cfg(target_os = "linux")]
mod released;
mod revoked;
#[cfg(target_os = "linux")]
mod snapshot;
mod testbed;
mod upgrade;
#[cfg(target_os = "linux")]
mod volumes;
