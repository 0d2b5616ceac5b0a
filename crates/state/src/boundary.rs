//! Keeps the tombstones at a compaction revision out of the state hash, for compactions that etcd may have performed.
//!
//! Current etcd releases keep these tombstones until the next compaction, as Cetera does, but older ones drop them.
//! Healthy members can therefore differ in them, and `HashKV` leaves them out for the same reason.

use cetera_mvcc::{LogError, Store};

/// The tombstones at the revision of one compaction.
#[derive(Clone, Copy, PartialEq, prost::Message)]
pub(crate) struct Boundary {
    #[prost(int64, tag = "1")]
    revision: i64,
    /// Their part of the store's record sum.
    #[prost(fixed64, tag = "2")]
    sum: u64,
}

/// The boundaries of the last finished compaction and of all later ones, if they were applied while migrating.
#[derive(Clone, Debug, Default)]
pub(crate) struct Boundaries(pub(crate) Vec<Boundary>);

impl Boundaries {
    /// Records the boundary of the store's latest compaction.
    pub(crate) fn record(&mut self, store: &mut Store) -> Result<(), LogError> {
        self.0.retain(|boundary| boundary.revision >= store.compaction_finished());
        let revision = store.compacted();
        if revision > 0 {
            self.0.push(Boundary { revision, sum: store.tombstone_sum(revision)? });
        }
        Ok(())
    }

    /// Returns the amount to subtract from a record sum that reflects the compaction at `finished`.
    pub(crate) fn sum_at(&self, finished: i64) -> u64 {
        self.0.iter().find(|boundary| boundary.revision == finished).map_or(0, |boundary| boundary.sum)
    }
}
