//! Streams a snapshot from a store's tables and its records, which must be in revision order.

use std::io::Write;
use std::sync::Arc;

use cetera_storage::revision::Revision;
use cetera_storage::revlog::Record;

use super::sum::{SUM_BYTES, Summed};
use crate::file::{self, WriteError};
use crate::schema::{KEY, Tables, record::record_key, tables::TakeEntries};

/// Computes the layout of a snapshot from the lengths of its records.
pub struct Planner {
    tables: Tables,
    planner: file::Planner,
}

impl Planner {
    pub fn new(tables: Tables) -> Result<Self, WriteError> {
        let mut planner = file::Planner::new();
        tables.write_before_keys(&mut planner)?;
        planner.bucket(KEY.as_bytes())?;
        Ok(Self { tables, planner })
    }

    /// Adds the next record, given its revision and payload length.
    pub fn record(&mut self, revision: Revision, is_tombstone: bool, payload_bytes: usize) -> Result<(), WriteError> {
        self.planner.entry(&record_key(revision, is_tombstone), payload_bytes)
    }

    /// Returns the plan. Call this after the last record.
    pub fn finish(mut self) -> Result<Plan, WriteError> {
        self.tables.write_after_keys(&mut self.planner)?;
        Ok(Plan { tables: Arc::new(self.tables), plan: self.planner.finish()? })
    }
}

pub struct Plan {
    tables: Arc<Tables>,
    plan: file::Plan,
}

impl Plan {
    /// Returns the length of the snapshot, including the trailing checksum.
    pub fn bytes(&self) -> u64 {
        self.plan.file_bytes() + SUM_BYTES as u64
    }

    /// Starts writing the snapshot. Each page is written separately, so buffer `out` if writes are expensive.
    pub fn writer<W: Write>(&self, out: W) -> Result<Writer<W>, WriteError> {
        let mut writer = file::Writer::new(&self.plan, Summed::new(out))?;
        self.tables.write_before_keys(&mut writer)?;
        writer.bucket(KEY.as_bytes())?;
        Ok(Writer { tables: self.tables.clone(), writer })
    }
}

pub struct Writer<W> {
    tables: Arc<Tables>,
    writer: file::Writer<Summed<W>>,
}

impl<W: Write> Writer<W> {
    pub fn record(&mut self, record: &Record<'_>) -> Result<(), WriteError> {
        self.writer.entry(&record_key(record.revision, record.tombstone), record.payload)
    }

    /// Returns the output. If it is a buffer, the caller may drain it between records.
    pub fn out_mut(&mut self) -> &mut W {
        self.writer.out_mut().out_mut()
    }

    /// Writes the remaining pages and the checksum. If this fails, the output is not a valid snapshot.
    pub fn finish(mut self) -> Result<W, WriteError> {
        self.tables.write_after_keys(&mut self.writer)?;
        Ok(self.writer.finish()?.finish()?)
    }
}

impl TakeEntries for file::Planner {
    fn bucket(&mut self, name: &[u8]) -> Result<(), WriteError> {
        file::Planner::bucket(self, name)
    }

    fn entry(&mut self, key: &[u8], value: &[u8]) -> Result<(), WriteError> {
        file::Planner::entry(self, key, value.len())
    }
}

impl<W: Write> TakeEntries for file::Writer<W> {
    fn bucket(&mut self, name: &[u8]) -> Result<(), WriteError> {
        file::Writer::bucket(self, name)
    }

    fn entry(&mut self, key: &[u8], value: &[u8]) -> Result<(), WriteError> {
        file::Writer::entry(self, key, value)
    }
}
