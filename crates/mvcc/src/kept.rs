//! Iterates in revision order over the records that survive a view's compaction, even if its pass has not finished.
//! These are the records that etcd's store would contain.
//!
//! The records can be traversed any number of times, in bounded steps. Only the first traversal consults the index; it
//! stores one bit per record at or below the watermark for later ones. A slow reader therefore pins only the log's
//! segments, and not an index snapshot that would force the writer to copy nodes.

use std::ops::ControlFlow;

use cetera_storage::revision::Revision;
use cetera_storage::revlog::{LogError, LogReader, Record};

use crate::encode::key_of_payload;
use crate::past::KeyRevision;
use crate::tree::{Key, Tree};
use crate::view::View;

/// A repeatable traversal of the records that survive compaction.
pub struct KeptRecords {
    log: LogReader,
    compacted: i64,
    /// Held only until the first traversal ends.
    index: Option<Tree>,
    /// Whether each record at or below the watermark survives, in order.
    stays: Bits,
    /// The revision at which the next step starts.
    next: Revision,
    /// Number of records at or below the watermark that precede `next`.
    passed: usize,
}

impl KeptRecords {
    pub fn new(view: View) -> Self {
        let View { index, log, compacted, .. } = view;
        Self { log, compacted, index: Some(index), stays: Bits::default(), next: Revision::default(), passed: 0 }
    }

    /// Continues the traversal for at most `bytes_max` bytes of the log plus one record. Returns whether more records
    /// may remain; if not, the next step starts over. If `take` breaks, the step ends and that record counts as
    /// consumed.
    pub fn step(
        &mut self,
        bytes_max: u64,
        take: &mut dyn FnMut(Record<'_>) -> ControlFlow<()>,
    ) -> Result<bool, LogError> {
        let Self { log, compacted, index, stays, next, passed } = self;
        let (mut more, mut bytes) = (false, 0);
        log.scan(*next, &mut |location, record| {
            *next = Revision::new(record.revision.main, record.revision.sub + 1);
            bytes += location.record_bytes();
            let stay = record.revision.main > *compacted || {
                let stay = match index {
                    Some(index) => stays.push(is_kept(index, &record, *compacted)),
                    None => stays.get(*passed),
                };
                *passed += 1;
                stay
            };
            let continues = !stay || take(record).is_continue();
            more = !continues || bytes >= bytes_max;
            if more { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        })?;
        if !more {
            *index = None;
            *next = Revision::default();
            *passed = 0;
        }
        Ok(more)
    }

    /// Like [`KeptRecords::step`], but ends at the first error of `take` and returns it as the outer error.
    pub fn try_step<E>(
        &mut self,
        bytes_max: u64,
        mut take: impl FnMut(Record<'_>) -> Result<(), E>,
    ) -> Result<Result<bool, LogError>, E> {
        let mut taken = Ok(());
        let more = self.step(bytes_max, &mut |record| {
            taken = take(record);
            if taken.is_ok() { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
        });
        taken.map(|()| more)
    }
}

impl View {
    /// Iterates over the records that [`KeptRecords`] visits, using only the index: by key, and newest first.
    pub fn kept(&self) -> impl Iterator<Item = (Key<'_>, KeyRevision)> {
        self.index.iter().flat_map(|entry| {
            let first = entry.kept_from(self.compacted).unwrap_or(Revision::new(self.compacted + 1, 0));
            entry.revisions().take_while(move |it| it.modified >= first).map(move |it| (entry.key(), it))
        })
    }
}

fn is_kept(index: &Tree, record: &Record<'_>, compacted: i64) -> bool {
    let first = index.get(key_of_payload(record.payload)).and_then(|entry| entry.kept_from(compacted));
    first.is_some_and(|first| record.revision >= first)
}

#[derive(Default)]
struct Bits {
    words: Vec<u64>,
    len: usize,
}

impl Bits {
    fn push(&mut self, bit: bool) -> bool {
        if self.len.is_multiple_of(64) {
            self.words.push(0);
        }
        if let Some(word) = self.words.last_mut() {
            *word |= u64::from(bit) << (self.len % 64);
        }
        self.len += 1;
        bit
    }

    fn get(&self, at: usize) -> bool {
        self.words.get(at / 64).is_some_and(|word| word >> (at % 64) & 1 == 1)
    }
}
