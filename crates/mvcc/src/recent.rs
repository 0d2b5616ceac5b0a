//! Lists the newest changes under a prefix, using only the index.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use crate::browse::{Needle, key_end, prefix_end};
use crate::past::KeyRevision;
use crate::tree::KeyEntry;
use crate::view::View;

/// Selects changes. They are ordered newest first, and by key within a revision.
pub struct RecentQuery<'a> {
    pub prefix: &'a [u8],
    pub needle: Needle,
    /// Selects only deletions that can be undone: the key is still deleted, and its last value is readable.
    pub deleted: bool,
    pub min_revision: i64,
    pub max_revision: i64,
    /// At `max_revision`, selects only the keys after this one.
    pub after: &'a [u8],
    pub limit: usize,
}

/// The newest changes among the keys that one call examined.
#[derive(Debug, Default)]
pub struct Recent {
    pub changes: Vec<(Vec<u8>, KeyRevision)>,
    /// Whether the limit excluded a change.
    pub more: bool,
    /// The number of examined keys that have a selected change.
    pub keys: u64,
    /// The first key that was not examined, if any.
    pub rest: Option<Vec<u8>>,
}

impl View {
    /// Returns the newest uncompacted changes of at most `keys_max` keys, from `start` onward. Stops early once the
    /// names in the result take `names_bytes_max`.
    pub fn recent(&self, query: &RecentQuery<'_>, start: &[u8], keys_max: usize, names_bytes_max: usize) -> Recent {
        let oldest = query.min_revision.max(self.compacted + 1);
        let change_at = |entry: KeyEntry<'_>, main| entry.revision_at(main).filter(|it| it.modified.main >= oldest);
        let end = prefix_end(query.prefix);
        let mut entries = self.index.range(start.max(query.prefix), key_end(end.as_ref()));
        let mut found = Recent::default();

        // The newest changes belong to the most recently changed keys, so long histories are never traversed.
        let (mut key, mut lower, mut selected) = (Vec::new(), Vec::new(), Vec::new());
        for entry in entries.by_ref().take(keys_max).filter(|entry| !(query.deleted && entry.is_live())) {
            let key = entry.key().assemble(&mut key);
            let newest = query.max_revision.saturating_sub(i64::from(key <= query.after));
            let Some(change) = change_at(entry, newest) else { continue };
            let is_undoable = || change == entry.newest() && entry.at(change.modified.main - 1).is_some();
            if (!query.deleted || is_undoable()) && query.needle.is_in(key, &mut lower) {
                selected.push((change.modified.main, entry));
            }
        }
        found.keys = selected.len() as u64;
        found.rest = entries.next().map(|entry| entry.key().to_vec());

        let mut next: BinaryHeap<_> = selected.iter().enumerate().map(|(at, (main, _))| (*main, Reverse(at))).collect();
        let mut bytes = 0;
        while found.changes.len() < query.limit && bytes < names_bytes_max {
            let Some((main, Reverse(at))) = next.pop() else { break };
            let entry = selected[at].1;
            let key = entry.key().to_vec();
            bytes += key.len();
            found.changes.push((key, entry.revision_at(main).expect("the key changed at this revision")));
            if !query.deleted {
                next.extend(change_at(entry, main - 1).map(|older| (older.modified.main, Reverse(at))));
            }
        }
        found.more = !next.is_empty();
        found
    }
}
