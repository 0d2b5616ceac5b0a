//! Orders the idle workers, so that a new item wakes one of them instead of all.
//!
//! Each waiting worker has a key, its *place*, and watches the queue. Its turn comes when there are more available
//! items than places before its own. If the items stay unclaimed, it assumes that those workers are dead or blocked. It
//! then overtakes them, and its claim deletes their places.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use ::bytes::Bytes;

use super::backlog::{Backlog, CLAIMS, IDLE, ITEMS};
use crate::concurrency::Session;
use crate::concurrency::wait::next_batch;
use crate::sync::lock;
use crate::time::sleep_until;
use crate::{Delete, Error, Event};

/// The second worker in line waits twice this long for the first. Each doubling of its position adds as much again.
const PATIENCE: Duration = Duration::from_millis(250);

/// A session's place in the line.
pub(super) struct Place {
    key: Bytes,
    is_overtaking: bool,
    /// Whether another worker has joined the line or claimed an item while this one waited.
    has_competitors: bool,
}

impl Place {
    /// Returns the operation with which a claim leaves the line.
    pub(super) fn leave(&self, backlog: &Backlog) -> Delete {
        let first = if self.is_overtaking { backlog.key(IDLE, b"") } else { self.key.clone() };
        Delete::new(first).range([&self.key[..], b"\0"].concat())
    }
}

/// Waits until an item may be available to this worker, given that none was at `revision`. Returns its ID if the
/// line assigns it.
///
/// The worker keeps its `place` if that still exists, and otherwise takes a new one.
pub(super) async fn wait(
    backlog: &Backlog,
    session: &Session,
    place: &mut Option<Place>,
    revision: i64,
) -> Result<Option<Bytes>, Error> {
    let client = &backlog.client;
    let kept = match place {
        Some(place) if client.get(&place.key).revision(revision).count_only().await?.count > 0 => Some(&place.key),
        _ => None,
    };
    let is_new = kept.is_none();
    let new = || backlog.key(IDLE, format!("{revision:019}-{}", session.lease().id()).as_bytes());
    let key = kept.cloned().unwrap_or_else(new);
    let has_competitors = place.as_ref().is_some_and(|place| place.has_competitors);
    *place = Some(Place { key: key.clone(), is_overtaking: false, has_competitors });
    let (joined, ahead, events) = tokio::join!(
        async { if is_new { client.put(&key, "").lease(session).await.map(drop) } else { Ok(()) } },
        client.get(backlog.key(IDLE, b"")).range(&key).revision(revision).count_only().into_future(),
        client.watch(backlog.key(".", b"")).prefix().from_revision(revision + 1).monitored(),
    );
    match joined {
        // A role may allow writes to only the other kinds of keys. The line is an optimization.
        Err(Error::PermissionDenied) => *place = None,
        joined => joined?,
    }
    let (mut line, mut events) = (Line { has_competitors, ..Line::new(backlog, key, ahead?.count) }, events?);
    let mut restarted_at = None;
    while !line.is_turn() {
        tokio::select! {
            biased;
            batch = next_batch(&mut events) => match batch? {
                Some(batch) => {
                    line.apply(&batch);
                    place.iter_mut().for_each(|place| place.has_competitors = line.has_competitors);
                }
                None => return Ok(None),
            },
            () = sleep_until(line.since + line.patience()), if !line.available.is_empty() => {
                if restarted_at == Some(line.since) {
                    place.iter_mut().for_each(|place| place.is_overtaking = true);
                    return Ok(None);
                }
                // A stall of this process or the cluster expires the timers of many workers together. Each therefore
                // waits once more, from the moment that the cluster responds.
                client.get(backlog.key(IDLE, b"")).range(backlog.key(IDLE, b"\0")).await?;
                line.since = Instant::now();
                restarted_at = Some(line.since);
            }
        }
    }
    // A single worker may be behind the places of dead ones, and must still take the items in order.
    let is_assigned = !line.is_overtaken && (line.ahead == 0 || line.has_competitors);
    let assigned = line.available.iter().nth(line.ahead).filter(|_| is_assigned);
    Ok(assigned.map(|id| Bytes::copy_from_slice(id)))
}

/// One worker's view of the line.
struct Line<'a> {
    backlog: &'a Backlog,
    place: Bytes,
    /// The number of places before this one.
    ahead: usize,
    is_overtaken: bool,
    has_competitors: bool,
    /// The IDs of the unclaimed items.
    available: BTreeSet<Vec<u8>>,
    /// When an item was last claimed, or the first one became available.
    since: Instant,
}

impl Line<'_> {
    fn new(backlog: &Backlog, place: Bytes, ahead: i64) -> Line<'_> {
        let ahead = usize::try_from(ahead).unwrap_or(0);
        Line {
            backlog,
            place,
            ahead,
            is_overtaken: false,
            has_competitors: false,
            available: BTreeSet::new(),
            since: Instant::now(),
        }
    }

    fn is_turn(&self) -> bool {
        self.is_overtaken || self.available.len() > self.ahead
    }

    fn patience(&self) -> Duration {
        PATIENCE.mul_f64((self.ahead as f64 + 1.0).log2())
    }

    fn apply(&mut self, batch: &[Event]) {
        let (mut acknowledged, abandoned) = (None, *lock(&self.backlog.abandoned));
        for event in batch {
            let (key, is_delete) = (&event.kv().key, matches!(event, Event::Delete(_)));
            let is_own = *key == self.place || abandoned.is_some() && event.kv().lease == abandoned;
            self.has_competitors |= !is_delete && !is_own && self.backlog.id(ITEMS, key).is_none();
            if self.available.is_empty() {
                self.since = Instant::now();
            }
            if let Some(id) = self.backlog.id(ITEMS, key) {
                if event.is_create() {
                    self.available.insert(id.to_vec());
                } else if is_delete {
                    self.available.remove(id);
                    acknowledged = Some(id);
                }
            } else if let Some(id) = self.backlog.id(CLAIMS, key) {
                if !is_delete && self.available.remove(id) {
                    self.since = Instant::now();
                } else if is_delete && acknowledged != Some(id) {
                    self.available.insert(id.to_vec());
                }
            } else if *key == self.place {
                self.is_overtaken |= is_delete;
            } else if *key < self.place && self.backlog.id(IDLE, key).is_some() {
                self.ahead = (self.ahead + usize::from(event.is_create())).saturating_sub(usize::from(is_delete));
            }
        }
    }
}
