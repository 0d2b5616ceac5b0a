//! Writes and inspects snapshots. A snapshot is a database followed by its SHA-256 checksum, as sent by
//! `Maintenance/Snapshot` and saved by `etcdctl snapshot save` (D-12).
//!
//! The writer streams its output, so a snapshot is never held in memory as a whole.
//!
//! ```
//! use cetera_bolt::file::Database;
//! use cetera_bolt::schema::{Meta, Record, Records, Tables};
//! use cetera_bolt::snapshot::{Planner, Status, check_sum};
//!
//! let tables = Tables { meta: Meta { consistent_index: 9, term: 2, ..Meta::default() }, ..Tables::default() };
//! let records = [Record { revision: cetera_storage::revision::Revision::new(2, 0), tombstone: false, payload: b"\n\x01a" }];
//!
//! // The first pass supplies the lengths, and the second writes the data.
//! let mut planner = Planner::new(tables)?;
//! for record in &records {
//!     planner.record(record.revision, record.tombstone, record.payload.len())?;
//! }
//! let plan = planner.finish()?;
//! let mut writer = plan.writer(Vec::new())?;
//! for record in &records {
//!     writer.record(record)?;
//! }
//! let file = writer.finish()?;
//! assert_eq!(file.len() as u64, plan.bytes());
//!
//! assert!(check_sum(&file[..])?);
//! let database = Database::open(&file[..])?;
//! assert_eq!(Records::new(&database)?.next()?, Some(records[0]));
//! assert_eq!(Status::read(&database)?.revision, 2);
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

mod hash;
mod live;
mod prefix;
mod status;
mod sum;
#[cfg(test)]
mod tests;
mod writer;

pub use self::{
    hash::HashKv,
    prefix::{Prefix, Unavailable},
    status::Status,
    sum::{SUM_BYTES, check_sum},
    writer::{Plan, Planner, Writer},
};
