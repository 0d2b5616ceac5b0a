//! Tests the binary, and clusters of its processes.

mod backup;
mod clients;
mod command_line;
mod delays;
mod dev;
mod drop_in;
mod exits;
mod gateway;
mod group;
mod migration;
mod permissions;
mod released;
mod revoked;
mod snapshot;
