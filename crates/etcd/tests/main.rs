//! The tests of the client: one program, because each of its own would be linked with a whole server.

mod blocking;
mod cache;
mod cluster;
mod common;
mod connections;
mod documentation;
mod keys;
mod kubernetes;
mod layers;
mod leases;
mod maintenance;
mod mock;
mod namespace;
mod naming;
mod reads;
mod recipes;
mod retries;
mod tls;
mod tutorial;
mod users;
mod watches;
