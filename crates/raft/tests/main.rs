//! Tests Raft groups on an in-memory network.

mod control;
mod group;
mod parting;
