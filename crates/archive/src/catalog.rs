//! Lists an archive and derives its restorable windows. The store's listing is the only catalog.

use std::collections::{BTreeMap, BTreeSet};

use crate::layout::{self, BaseName, ChunkName};
use crate::records::{self, FORMAT, Head, Manifest, Mark, Timeline};
use crate::store::{Object, StoreErrorKind};
use crate::succession::{self, Claim};
use crate::{Error, Store};

/// A listing may be incomplete, so this many numbers before the last timeline are read even if they are not listed.
const UNLISTED_MAX: u32 = 32;

/// Returns the numbers that may have a timeline record, in ascending order. The last one has a record.
pub fn numbers(store: &dyn Store) -> Result<Vec<u32>, Error> {
    let listed = store.list(layout::TIMELINES, None)?;
    let mut numbers: BTreeSet<u32> = listed.iter().filter_map(|object| layout::parse_timeline(&object.path)).collect();
    let mut last = numbers.last().copied().unwrap_or(0);
    while let Some(next) = last.checked_add(1) {
        match records::read::<Timeline>(store, &layout::timeline(next)) {
            Ok(None) => break,
            Ok(Some(_)) | Err(Error::Corrupt { .. }) => last = next,
            Err(error) => return Err(error),
        }
    }
    numbers.extend(last.saturating_sub(UNLISTED_MAX).max(1)..=last);
    Ok(numbers.into_iter().collect())
}

/// Returns the number of a timeline's last numbered head, or 0 if it has none. `known` is the last one seen so far.
/// With `search`, a listing saves reading all that follow it.
pub(crate) fn last_head(store: &dyn Store, timeline: u32, known: u64, search: bool) -> Result<u64, Error> {
    let mut last = known;
    if search {
        let listed = store.list(&layout::heads(timeline), Some(&layout::numbered_head(timeline, known)))?;
        last = listed.iter().filter_map(|it| layout::parse_numbered_head(timeline, &it.path)).fold(last, u64::max);
    }
    while last < u64::MAX - 1 {
        match records::read::<Head>(store, &layout::numbered_head(timeline, last + 1)) {
            Ok(None) => break,
            Ok(Some(_)) | Err(Error::Corrupt { .. }) => last += 1,
            Err(error) => return Err(error),
        }
    }
    Ok(last)
}

/// Returns the timelines in ascending order of number.
pub fn timelines(store: &dyn Store) -> Result<Vec<(u32, Timeline)>, Error> {
    let mut found = Vec::new();
    for number in numbers(store)? {
        let path = layout::timeline(number);
        let Some(timeline) = records::read::<Timeline>(store, &path)? else { continue };
        if timeline.format != FORMAT {
            return Err(Error::other(format!("{path} has format {}, which needs a newer release", timeline.format)));
        }
        found.push((number, timeline));
    }
    Ok(found)
}

/// Pairs each of `chunks`, which are in ascending order, with whether it overlaps another or borders on a gap. That
/// happens after a leader change, a failed upload, a loss or a fork.
pub(crate) fn seams(chunks: &[ChunkName]) -> impl Iterator<Item = (ChunkName, bool)> {
    let mut reached = chunks.first().map_or(0, |name| name.first - 1);
    chunks.iter().enumerate().map(move |(position, name)| {
        let next = chunks.get(position + 1);
        let is_seam = name.first != reached + 1 || next.is_some_and(|next| next.first != name.last + 1);
        reached = reached.max(name.last);
        (*name, is_seam)
    })
}

#[derive(Clone, Debug)]
pub struct Base {
    pub name: BaseName,
    pub manifest: Manifest,
}

/// The contents of one timeline.
#[derive(Debug)]
pub struct Catalog {
    pub number: u32,
    pub timeline: Timeline,
    pub head: Option<Head>,
    pub head_path: String,
    /// Whether the timeline has taken over the archive. A later one may have done so too.
    pub is_owner: bool,
    /// The numbered heads, oldest first.
    pub heads: Vec<Object>,
    /// The complete bases, in ascending order of index.
    pub bases: Vec<Base>,
    /// All files of bases, including those that have no valid manifest.
    pub base_files: Vec<(BaseName, Object)>,
    /// The chunks and their sizes, in ascending order of first index. They may overlap.
    pub chunks: Vec<(ChunkName, u64)>,
    /// When each chunk was written, by the store's clock.
    pub stored_ms: BTreeMap<ChunkName, u64>,
    /// When the newest object was written, by the store's clock. The head advances it in an idle cluster.
    pub modified_ms: u64,
    /// Records that were ignored because they are damaged or foreign.
    pub problems: Vec<Error>,
}

/// A run of the log in which every point can be restored, because a base starts it and no entry is missing.
#[derive(Copy, Clone, Debug, Eq, PartialEq)]
pub struct Window {
    pub from: Mark,
    /// `index` is the last entry. The revision and time are those of the latest mark at or before it.
    pub to: Mark,
}

impl Catalog {
    pub fn load(store: &dyn Store, number: u32, timeline: Timeline) -> Result<Self, Error> {
        Self::load_from(store, number, timeline, 0)
    }

    /// Loads a timeline that has reached the numbered head `known`.
    fn load_from(store: &dyn Store, number: u32, timeline: Timeline, known: u64) -> Result<Self, Error> {
        let (mut problems, mut bases, mut base_files) = (Vec::new(), Vec::new(), Vec::new());
        let is_owner = succession::is_owner(store, number, &timeline)?;
        // Read the head first, so that the listing includes everything that it describes.
        let last_head = last_head(store, number, known, true)?;
        let path = layout::current_head(number, last_head);
        let mut head = tolerate(records::read::<Head>(store, &path), &mut problems)?;
        // Read the manifests after listing the log. Retention deletes them first, so it cannot cause a false gap.
        let (mut chunks, mut stored_ms, mut heads, mut modified_ms) = (Vec::new(), BTreeMap::new(), Vec::new(), 0);
        for object in store.list(&layout::root(number), None)? {
            modified_ms = modified_ms.max(object.modified_ms);
            if let Some(name) = ChunkName::parse(number, &object.path) {
                chunks.push((name, object.bytes));
                stored_ms.insert(name, object.modified_ms);
            } else if layout::parse_numbered_head(number, &object.path).is_some() {
                heads.push(object);
                continue;
            }
            let Some((name, file)) = BaseName::parse(number, &object.path) else { continue };
            if file == layout::MANIFEST
                && let Some(manifest) = tolerate(records::read::<Manifest>(store, &object.path), &mut problems)?
            {
                if manifest.timeline_id != timeline.id {
                    problems.push(Error::Foreign { path: object.path.clone() });
                } else if manifest.mark.index != name.index {
                    problems.push(Error::corrupt(&object.path, "its name does not match the base that it describes"));
                } else {
                    bases.push(Base { name, manifest });
                }
            }
            base_files.push((name, object));
        }
        // Heads that were written meanwhile continue the numbering. After a gap, the first listing has missed the last.
        let later =
            heads.iter().filter_map(|it| layout::parse_numbered_head(number, &it.path)).find(|it| *it > last_head);
        if let Some(missed) = later.filter(|it| it - 1 > last_head) {
            return Self::load_from(store, number, timeline, missed);
        }
        if head.take_if(|head| head.timeline_id != timeline.id).is_some() {
            problems.push(Error::Foreign { path: path.clone() });
        }
        bases.retain(|Base { name, manifest }| {
            let lost = [&manifest.snapshot, &manifest.tables].into_iter().find_map(|file| {
                let path = name.path(number, &file.name);
                (!base_files.iter().any(|(_, found)| found.path == path && found.bytes == file.bytes)).then_some(path)
            });
            problems.extend(lost.as_ref().map(|path| Error::corrupt(path, "it is missing or has the wrong size")));
            lost.is_none()
        });
        Ok(Self {
            number,
            timeline,
            head,
            head_path: path,
            is_owner,
            heads,
            bases,
            base_files,
            chunks,
            stored_ms,
            modified_ms,
            problems,
        })
    }

    /// Returns the bases that another timeline wrote under the same number.
    pub(crate) fn foreign_bases(&self) -> impl Iterator<Item = BaseName> {
        self.problems.iter().filter_map(|problem| match problem {
            Error::Foreign { path } => Some(BaseName::parse(self.number, path)?.0),
            _ => None,
        })
    }

    pub(crate) fn claim(&self) -> Claim<'_> {
        Claim { timeline: &self.timeline, head: self.head.as_ref(), is_owner: self.is_owner }
    }

    /// Returns the restorable windows in ascending order. There is a gap between each one and the next.
    pub fn windows(&self) -> Vec<Window> {
        let mut windows: Vec<Window> = Vec::new();
        let mut chunks = self.chunks.iter().map(|(name, _)| name).peekable();
        for base in self.bases.iter().map(|base| base.manifest.mark) {
            if windows.last().is_none_or(|window| window.to.index < base.index) {
                windows.push(Window { from: base, to: base });
            }
            let window = windows.last_mut().expect("a window contains the base");
            while let Some(chunk) = chunks.next_if(|chunk| chunk.first <= window.to.index + 1) {
                if chunk.last > window.to.index {
                    window.extend(chunk.end());
                }
            }
            window.extend(base);
            if let Some(head) = self.head.as_ref().filter(|head| head.mark.index == window.to.index) {
                window.extend(head.mark);
            }
        }
        windows
    }

    /// Returns the base marks, the ends of the chunks and the head, in that order.
    pub(crate) fn marks(&self) -> impl Iterator<Item = Mark> {
        let bases = self.bases.iter().map(|base| base.manifest.mark);
        bases.chain(self.chunks.iter().map(|(name, _)| name.end())).chain(self.head.as_ref().map(|head| head.mark))
    }

    /// Returns the highest term that the timeline's records show, or 0.
    pub(crate) fn term(&self) -> u64 {
        let epochs = [self.head.as_ref().and_then(|it| it.epoch), self.timeline.start.as_ref().and_then(|it| it.epoch)];
        let terms = epochs.into_iter().flatten().map(|epoch| epoch.term);
        terms.chain(self.bases.iter().map(|base| base.manifest.term)).max().unwrap_or(0)
    }

    /// Returns the latest point that the cluster is known to have reached, whether or not it can be restored.
    pub fn reach(&self) -> Option<Mark> {
        self.marks().reduce(latest)
    }
}

impl Window {
    fn extend(&mut self, to: Mark) {
        self.to = latest(self.to, to);
    }
}

fn latest(one: Mark, other: Mark) -> Mark {
    Mark {
        index: one.index.max(other.index),
        revision: one.revision.max(other.revision),
        time_ms: one.time_ms.max(other.time_ms),
    }
}

/// Moves a damaged record to `problems`, so that the rest of the timeline remains usable.
fn tolerate<T>(read: Result<Option<T>, Error>, problems: &mut Vec<Error>) -> Result<Option<T>, Error> {
    match read {
        Err(error @ Error::Corrupt { .. }) => {
            problems.push(error);
            Ok(None)
        }
        read => read,
    }
}

/// Explains the risk of restoring an archive for which [`is_substitute`] holds.
pub const SUBSTITUTE: &str = "this archive began in place of a missing one, which may have newer data; mount the backup \
                              volume or, if that archive is gone for good, delete timelines/missing.txt from this one";

/// Returns whether the archive began in place of a missing one, and no operator has accepted that.
pub fn is_substitute(store: &dyn Store) -> Result<bool, Error> {
    match store.read(layout::MISSING) {
        Ok(_) => Ok(true),
        Err(error) if error.kind == StoreErrorKind::NotFound => Ok(false),
        Err(error) => Err(error.into()),
    }
}
