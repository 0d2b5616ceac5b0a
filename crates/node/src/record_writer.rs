//! Schedules the jobs that write the revision log's in-memory records to its files.
//!
//! Invariants:
//!
//! - At most one job exists at a time.
//! - A job is released only once the write-ahead log is durable through the last entry whose records it writes, because
//!   a salvage takes the records in the files as proof that their entries are committed.

use cetera_storage::revlog::RevLog;

use crate::job::Job;

#[derive(Debug)]
pub(crate) struct RecordWriter {
    interval_ms: u64,
    /// Unwritten bytes at which a job begins without waiting for the interval.
    batch_bytes: u64,
    /// When the interval since the last job ends.
    due_ms: u64,
    write: Option<Write>,
}

/// A job, from its creation until it ends.
#[derive(Debug)]
struct Write {
    since_ms: u64,
    /// The applied index when the job was created.
    index: u64,
    /// `None` once released.
    held: Option<Job>,
}

impl RecordWriter {
    pub(crate) fn new(interval_ms: u64, batch_bytes: u64) -> Self {
        Self { interval_ms, batch_bytes, due_ms: 0, write: None }
    }

    /// Creates a job for the unwritten records of `log` once per interval, or sooner if they fill a batch. `number` is
    /// the log's directory number, and its records come from entries up to `applied_index`.
    pub(crate) fn begin_if_due(&mut self, log: &mut RevLog, number: u32, applied_index: u64, now_ms: u64) {
        let bytes_min = if now_ms >= self.due_ms { 1 } else { self.batch_bytes };
        if self.write.is_none()
            && log.unwritten_bytes() >= bytes_min
            && (now_ms >= self.due_ms || !log.usage().lacks_space)
        {
            let job = Job::WriteRecords { log: number, job: log.write_job() };
            self.write = Some(Write { since_ms: now_ms, index: applied_index, held: Some(job) });
            self.due_ms = now_ms + self.interval_ms;
        }
    }

    /// Releases the job if the write-ahead log, which is durable through `durable_index`, has all of its entries.
    pub(crate) fn take_logged(&mut self, durable_index: u64) -> Option<Job> {
        self.write.as_mut().filter(|write| write.index <= durable_index)?.held.take()
    }

    /// Records that the released job has ended.
    pub(crate) fn finished(&mut self) {
        self.write = None;
    }

    /// Returns the age of the job, including its wait for the write-ahead log, or 0 if there is none.
    pub(crate) fn latency_ms(&self, now_ms: u64) -> u64 {
        self.write.as_ref().map_or(0, |write| now_ms - write.since_ms)
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;
    use std::sync::Arc;

    use cetera_storage::revision::Revision;
    use cetera_storage::revlog::RevLogOptions;
    use cetera_storage::vfs::MemoryVfs;

    use super::*;

    const INTERVAL_MS: u64 = 100;
    const BATCH_BYTES: usize = 1_000;

    fn setup() -> (RecordWriter, RevLog) {
        let mut log = RevLog::create(Arc::new(MemoryVfs::new()), Path::new("/log"), RevLogOptions::default()).unwrap();
        log.defer_writes().unwrap();
        (RecordWriter::new(INTERVAL_MS, BATCH_BYTES as u64), log)
    }

    fn append(log: &mut RevLog, main: i64, bytes: usize) {
        log.append(Revision::new(main, 0), false, &[&vec![0; bytes]]);
        log.flush().unwrap();
    }

    /// Runs a job to its end if one is due, and returns whether one was.
    fn write(writer: &mut RecordWriter, log: &mut RevLog, now_ms: u64) -> bool {
        writer.begin_if_due(log, 0, 0, now_ms);
        let Some(Job::WriteRecords { job, .. }) = writer.take_logged(0) else { return false };
        job.run().unwrap();
        writer.finished();
        true
    }

    #[test]
    fn records_are_written_once_per_interval_or_when_they_fill_a_batch() {
        let (mut writer, mut log) = setup();
        append(&mut log, 1, 10);
        assert!(write(&mut writer, &mut log, 0));
        append(&mut log, 2, 10);
        assert!(!write(&mut writer, &mut log, INTERVAL_MS - 1));
        assert!(write(&mut writer, &mut log, INTERVAL_MS));
        append(&mut log, 3, BATCH_BYTES);
        assert!(write(&mut writer, &mut log, INTERVAL_MS + 1));
        assert!(!write(&mut writer, &mut log, 10 * INTERVAL_MS), "no records are left");
    }

    #[test]
    fn a_job_waits_for_the_write_ahead_log_and_blocks_the_next_one() {
        let (mut writer, mut log) = setup();
        append(&mut log, 1, BATCH_BYTES);
        writer.begin_if_due(&mut log, 3, 7, 50);
        assert!(writer.take_logged(6).is_none());
        writer.begin_if_due(&mut log, 3, 8, 500);
        assert!(matches!(writer.take_logged(7), Some(Job::WriteRecords { log: 3, .. })));
        writer.begin_if_due(&mut log, 3, 8, 600);
        assert!(writer.take_logged(8).is_none());
        assert_eq!(writer.latency_ms(600), 550);

        writer.finished();
        assert_eq!(writer.latency_ms(600), 0);
        writer.begin_if_due(&mut log, 3, 8, 600);
        assert!(writer.take_logged(8).is_some());
    }
}
