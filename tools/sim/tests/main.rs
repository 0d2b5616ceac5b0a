//! Runs fixed scenarios in the simulator.

mod clusters;
mod crash_seeds;
mod disks;
mod history;
mod large_stores;
mod membership;
mod snapshots;
