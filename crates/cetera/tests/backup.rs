//! Tests continuous backup and point-in-time restore end to end, with servers and commands as processes.
//!
//! `CETERA_SERVER` selects another build of Cetera, and `CETERA_BACKUP_SCALE` multiplies the length of the tests that
//! run under load. Tests that run etcd are `#[ignore]`d and read the directory of its binaries from `REAL_ETCD`.

#![cfg(all(target_os = "linux", feature = "backup"))]
#![allow(clippy::unwrap_used, reason = "only tests call these functions")]

mod agents;
mod archive;
mod disaster;
mod etcd;
mod faults;
mod flags;
mod history;
mod load;
mod mistakes;
mod outage;
mod recovery;
mod shutdown;
mod store_faults;
mod stores;
mod undo;
