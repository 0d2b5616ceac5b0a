//! Names the objects of an archive. The names alone show which points can be restored.
//!
//! ```text
//! timelines/00000001.json                       a Timeline, claimed by conditional create
//! timelines/missing.txt                         a note that the archive began in place of a missing one
//! 00000001/owner.json                           an Owner, once the timeline has taken over the archive
//! 00000001/head.json                            a Head, the only object that is ever replaced
//! 00000001/heads/NUMBER.json                    the Heads, if the store does not allow that
//! 00000001/bases/INDEX-ID/snapshot.db.zst       etcd's snapshot file
//! 00000001/bases/INDEX-ID/tables.zst            the state that etcd's format omits
//! 00000001/bases/INDEX-ID/manifest.json         a Manifest, written last and deleted first
//! 00000001/log/FIRST-LAST-REVISION-TIME.chunk   the entries FIRST to LAST
//! ```
//!
//! Indexes have 20 digits, so that paths sort by index. Encrypted files of a base end in `.age`.

use crate::records::Mark;

pub const TIMELINES: &str = "timelines";
pub(crate) const MISSING: &str = "timelines/missing.txt";
pub const MANIFEST: &str = "manifest.json";

pub fn timeline(number: u32) -> String {
    format!("{TIMELINES}/{number:08}.json")
}

pub fn parse_timeline(path: &str) -> Option<u32> {
    let number = path.strip_prefix(TIMELINES)?.strip_prefix('/')?.strip_suffix(".json")?.parse().ok()?;
    (timeline(number) == path).then_some(number)
}

/// Returns the directory that holds the head, bases and log of a timeline.
pub fn root(timeline: u32) -> String {
    format!("{timeline:08}")
}

pub fn owner(timeline: u32) -> String {
    format!("{timeline:08}/owner.json")
}

pub fn head(timeline: u32) -> String {
    format!("{timeline:08}/head.json")
}

pub fn heads(timeline: u32) -> String {
    format!("{timeline:08}/heads")
}

/// Numbers are consecutive from 1, so that the last head can be found by reading if a listing omits it.
pub(crate) fn numbered_head(timeline: u32, number: u64) -> String {
    format!("{}/{number:020}.json", heads(timeline))
}

/// Returns the path of the head, given the number of the last numbered head or 0.
pub(crate) fn current_head(timeline: u32, numbered: u64) -> String {
    if numbered == 0 { head(timeline) } else { numbered_head(timeline, numbered) }
}

pub(crate) fn parse_numbered_head(timeline: u32, path: &str) -> Option<u64> {
    let number = path.rsplit_once('/')?.1.strip_suffix(".json")?.parse().ok()?;
    (number < u64::MAX && numbered_head(timeline, number) == path).then_some(number)
}

pub fn bases(timeline: u32) -> String {
    format!("{timeline:08}/bases")
}

pub fn log(timeline: u32) -> String {
    format!("{timeline:08}/log")
}

/// The name of a base. `id` is random, because two members may upload a base at the same index.
#[derive(Copy, Clone, Debug, Eq, Ord, PartialEq, PartialOrd)]
pub struct BaseName {
    pub index: u64,
    pub id: u64,
}

impl BaseName {
    pub fn path(self, timeline: u32, file: &str) -> String {
        format!("{}/{:020}-{:016x}/{file}", bases(timeline), self.index, self.id)
    }

    /// Returns the base that an object belongs to, and the object's file name.
    pub fn parse(timeline: u32, path: &str) -> Option<(Self, &str)> {
        let (dir, file) = path.strip_prefix(&bases(timeline))?.strip_prefix('/')?.split_once('/')?;
        let (index, id) = dir.split_once('-')?;
        let name = Self { index: index.parse().ok()?, id: u64::from_str_radix(id, 16).ok()? };
        (name.path(timeline, file) == path).then_some((name, file))
    }

    /// Returns the base whose manifest is at `path`. A base is complete once it has one.
    pub(crate) fn parse_manifest(timeline: u32, path: &str) -> Option<Self> {
        Self::parse(timeline, path).filter(|(_, file)| *file == MANIFEST).map(|(name, _)| name)
    }
}

/// The name of a log chunk.
#[derive(Copy, Clone, Debug, Eq, Ord, PartialEq, PartialOrd)]
pub struct ChunkName {
    pub first: u64,
    pub last: u64,
    /// The revision and time of the latest mark at or before `last`, which may be in an earlier chunk.
    pub revision: i64,
    pub time_ms: u64,
}

impl ChunkName {
    pub fn end(self) -> Mark {
        Mark { index: self.last, revision: self.revision, time_ms: self.time_ms }
    }

    pub fn path(self, timeline: u32) -> String {
        let Self { first, last, revision, time_ms } = self;
        format!("{}/{first:020}-{last:020}-{revision}-{time_ms}.chunk", log(timeline))
    }

    pub fn parse(timeline: u32, path: &str) -> Option<Self> {
        let mut parts = path.strip_prefix(&log(timeline))?.strip_prefix('/')?.strip_suffix(".chunk")?.split('-');
        let name = Self {
            first: parts.next()?.parse().ok()?,
            last: parts.next()?.parse().ok()?,
            revision: parts.next()?.parse().ok()?,
            time_ms: parts.next()?.parse().ok()?,
        };
        ((1..=name.last).contains(&name.first) && name.last < u64::MAX && name.path(timeline) == path).then_some(name)
    }
}
