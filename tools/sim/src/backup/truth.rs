//! Records the states that each history really had, and when. Restores are compared with this record.
//!
//! It is built only from what members publish and from the operator's actions, never from the archive.

use std::collections::BTreeMap;

use cetera_mvcc::View;
use cetera_node::{Node, Published};
use cetera_state::{StateExport, StateHash};

use crate::trace::digest;

/// Identifies a state.
#[derive(Copy, Clone, Debug, Eq, PartialEq)]
pub(crate) struct Fingerprint {
    pub(crate) index: u64,
    pub(crate) revision: i64,
    /// See [`keys`].
    pub(crate) keys: u64,
    outline: u64,
    hash: StateHash,
}

impl Fingerprint {
    pub(crate) fn of(state: &StateExport) -> Self {
        let StateExport { view, applied_index: index, outline, hash, .. } = state;
        Self { index: *index, revision: view.revision(), keys: keys(view), outline: *outline, hash: *hash }
    }
}

/// A state that a member published.
#[derive(Clone, Debug)]
pub(crate) struct Point {
    pub(crate) state: Fingerprint,
    /// The true time at which the first member reached it.
    pub(crate) reached_ms: u64,
}

/// The states of one history, including those from before it branched from another.
#[derive(Debug, Default)]
pub(crate) struct History {
    pub(crate) points: BTreeMap<u64, Point>,
    /// The true time at which its first member started.
    pub(crate) began_ms: u64,
    /// The history that `--force-new-cluster` left, and the last revision that the two share.
    pub(crate) forced_from: Option<(usize, i64)>,
}

impl History {
    /// Returns whether the history had this state. One that no member published must lie between its neighbors.
    pub(crate) fn had(&self, found: &Fingerprint) -> bool {
        let (before, after) = (self.points.range(..=found.index).next_back(), self.points.range(found.index..).next());
        let (Some((_, Point { state: before, .. })), Some((_, Point { state: after, .. }))) = (before, after) else {
            return false;
        };
        let is_same = before.outline == found.outline
            && (before.hash.finished != found.hash.finished || before.hash == found.hash);
        (before.index != found.index || is_same)
            && (before.revision..=after.revision).contains(&found.revision)
            && [before, after].iter().all(|it| it.revision != found.revision || it.keys == found.keys)
    }

    /// Returns the points from the first that has at least `revision`.
    pub(crate) fn since(&self, revision: i64) -> impl Iterator<Item = &Point> {
        self.points.values().skip_while(move |point| point.state.revision < revision)
    }
}

/// A point in a history, which a data directory has reached.
#[derive(Copy, Clone, Debug, Default)]
pub(crate) struct Position {
    pub(crate) history: usize,
    pub(crate) index: u64,
}

#[derive(Default)]
pub(crate) struct Truth {
    /// By the numbers that [`crate::checks::Checks`] gives them.
    pub(crate) histories: BTreeMap<usize, History>,
    /// The last state of each machine.
    pub(crate) positions: BTreeMap<usize, Position>,
}

impl Truth {
    pub(crate) fn record(&mut self, (machine, history): (usize, usize), node: &Node, state: &Published, now_ms: u64) {
        let (index, revision) = (state.applied_index, state.view.revision());
        self.positions.insert(machine, Position { history, index });
        let points = &mut self.history(history, now_ms).points;
        // An empty joiner's hash changes when it learns that the cluster is migrating.
        if index == 0 || state.fenced || points.contains_key(&index) {
            return;
        }
        let before = points.range(..index).next_back().map(|(_, point)| point.state);
        let keys = before.filter(|it| it.revision == revision).map_or_else(|| keys(&state.view), |it| it.keys);
        let state = Fingerprint { index, revision, keys, outline: node.state().outline(), hash: state.state_hash };
        // A lagging member may publish a state that the others passed within one step.
        let reached_ms = points.range(index..).next().map_or(now_ms, |(_, later)| later.reached_ms);
        points.insert(index, Point { state, reached_ms });
    }

    /// Gives `history` the past of a data directory that continues in it.
    pub(crate) fn branch(&mut self, history: usize, from: Position, is_forced: bool, now_ms: u64) {
        let Some(parent) = self.histories.get(&from.history).filter(|_| from.history != history) else { return };
        let past: Vec<_> = parent.points.range(..=from.index).map(|(index, point)| (*index, point.clone())).collect();
        let revision = past.last().map_or(0, |(_, point)| point.state.revision);
        let child = self.history(history, now_ms);
        child.forced_from = is_forced.then_some((from.history, revision));
        for (index, point) in past {
            child.points.entry(index).or_insert(point);
        }
    }

    fn history(&mut self, history: usize, now_ms: u64) -> &mut History {
        self.histories.entry(history).or_insert_with(|| History { began_ms: now_ms, ..History::default() })
    }
}

/// Returns a digest of the live keys with their revisions, versions and sizes. It reads nothing from the disk.
fn keys(view: &View) -> u64 {
    let mut bytes = Vec::new();
    for (key, it) in view.live(&[0], &[0]) {
        bytes.extend(key.to_vec());
        for number in [it.modified.main, it.created, it.version, it.location.len.into()] {
            bytes.extend(number.to_le_bytes());
        }
    }
    digest(&bytes)
}
