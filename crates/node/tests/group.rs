//! Groups of three and five whole members: what the rules of consensus come to.

mod catch_up;
mod changes;
mod damage;
mod etcd_peers;
mod failover;
mod failure;
mod flags;
mod forward;
mod halves;
mod harness;
mod history;
mod lease_ask;
mod leases;
mod migration;
mod ownership;
mod placement;
mod quarantine;
mod report;
mod revocation;
mod room;
mod slow_disks;
mod snapshot;
mod space;
mod stall;
mod transfer;
mod unlogged;
