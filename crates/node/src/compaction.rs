//! Runs compaction in background slices, and tracks the requests that wait for it and its hash jobs (D-4).

use cetera_mvcc::{LogError, Store, StoreRewrite};

use crate::event::{Rejection, Reply, Ticket};
use crate::limits;
use crate::replies::{Replies, reject_all};

/// The number of consecutive misses after which a slice reads its records regardless. This ensures progress if they are
/// evicted at once, or never reported as cached. It exceeds the number of loads that a seek through a segment needs.
const SLICE_MISSES_MAX: u8 = 32;

#[derive(Debug, Default)]
pub(crate) struct Compaction {
    waiting: Vec<Ticket>,
    /// Hash jobs in flight. They finish in the order in which they started.
    hashing: usize,
    /// How many of the oldest hash jobs belong to a state that has since been replaced.
    stale_hashes: usize,
    /// Slices completed since compaction last triggered a publish.
    hidden_slices: u32,
    /// The last finished pass after which nothing was left to rewrite.
    rewritten: Option<i64>,
    /// Whether slices wait for records to be loaded.
    is_loading: bool,
    /// How many slices in a row found their records missing from memory.
    misses: u8,
}

/// The progress of one round of slices, even if it ended with an error.
#[derive(Debug, Default)]
pub(crate) struct Sliced {
    pub(crate) should_publish: bool,
    /// The revision of the compaction that finished.
    pub(crate) compacted: Option<i64>,
}

impl Compaction {
    /// Runs one slice each of compaction and of index relocation after a rewrite. After [`LogError::Cold`], load the
    /// records and call [`Compaction::loaded`].
    pub(crate) fn run_slices(&mut self, store: &mut Store) -> (Sliced, Result<(), LogError>) {
        let (blocks, mut sliced) = (self.misses >= SLICE_MISSES_MAX, Sliced::default());
        store.set_steps_block(blocks);
        let done = self.compact_and_relocate(store, &mut sliced);
        store.set_steps_block(false);
        (self.is_loading, self.misses) = match done {
            Err(LogError::Cold(_)) => (true, self.misses + 1),
            // While loads do not help, each slice gets only one.
            _ if blocks => (false, SLICE_MISSES_MAX - 1),
            _ => (false, 0),
        };
        (sliced, done)
    }

    pub(crate) fn is_loading(&self) -> bool {
        self.is_loading
    }

    pub(crate) fn loaded(&mut self) {
        self.is_loading = false;
    }

    fn compact_and_relocate(&mut self, store: &mut Store, sliced: &mut Sliced) -> Result<(), LogError> {
        let relocating = store.is_relocating();
        if store.is_compacting() {
            sliced.should_publish = self.compact(store)?;
            sliced.compacted = (!store.is_compacting()).then(|| store.compacted());
        }
        if relocating {
            store.rewrite_step(limits::REWRITE_SLICE_RECORDS)?;
            sliced.should_publish = true;
        }
        Ok(())
    }

    /// Runs one slice and returns whether to publish the state. Dropping the old view frees the compacted index
    /// entries, so publishing periodically spreads out that cost.
    fn compact(&mut self, store: &mut Store) -> Result<bool, LogError> {
        self.hidden_slices += 1;
        let continues = store.compaction_step(limits::COMPACTION_SLICE_RECORDS)?;
        let shows = !continues || self.hidden_slices == limits::HIDDEN_SLICES;
        if shows {
            self.hidden_slices = 0;
        }
        Ok(shows)
    }

    /// Plans a rewrite. The garbage of a pass waits until it ends, or a rewrite would copy records that the pass is
    /// about to drop, which can fill a nearly full disk.
    pub(crate) fn plan_rewrite(&mut self, store: &mut Store) -> Option<StoreRewrite> {
        let finished = Some(store.compaction_finished());
        if store.is_compacting() && self.rewritten == finished {
            return None;
        }
        let plan = store.plan_rewrite(limits::REWRITE_BYTES_MAX);
        if plan.is_none() && !store.is_relocating() && !store.log().waits_for_checkpoint() {
            self.rewritten = finished;
        }
        plan
    }

    /// Registers a request that waits for compaction to finish.
    pub(crate) fn wait(&mut self, ticket: Ticket) {
        self.waiting.push(ticket);
    }

    /// Responds to the waiting requests if compaction has finished or cannot continue (`is_stuck`).
    pub(crate) fn settle(&mut self, is_compacting: bool, is_stuck: bool, replies: &mut Replies) {
        if self.hashing > 0 {
            return;
        }
        if !is_compacting {
            replies.extend(self.waiting.drain(..).map(|ticket| (ticket, Reply::Settled)));
        } else if is_stuck {
            self.reject(Rejection::Corrupt, replies);
        }
    }

    pub(crate) fn reject(&mut self, rejection: Rejection, replies: &mut Replies) {
        reject_all(self.waiting.drain(..), rejection, replies);
    }

    pub(crate) fn hashing(&mut self) {
        self.hashing += 1;
    }

    /// Records that a hash job finished or failed. Returns whether it belongs to the current state.
    pub(crate) fn hashed(&mut self) -> bool {
        self.hashing -= 1;
        let is_void = self.stale_hashes > 0;
        self.stale_hashes -= usize::from(is_void);
        !is_void
    }

    /// Invalidates the hash jobs in flight, because the state was replaced.
    pub(crate) fn state_replaced(&mut self) {
        self.stale_hashes = self.hashing;
    }
}
