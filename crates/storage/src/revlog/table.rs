//! Holds an immutable set of the log's segments. The writer publishes a new table when it adds or removes a segment.

use std::sync::Arc;

use super::{Location, segment::Segment};

/// The segments in revision order, with O(1) lookup by ID.
#[derive(Default)]
pub(crate) struct Table {
    /// The current segments, in revision order. The last one receives appends.
    pub(crate) segments: Vec<Arc<Segment>>,
    /// Segments replaced by rewrites. They stay readable by location until their files are removed.
    pub(crate) retired: Vec<Arc<Segment>>,
    /// An open-addressing hash table by ID, at most half full. IDs are sequential, so their low bits distribute well.
    slots: Vec<Option<Arc<Segment>>>,
}

impl Table {
    pub(crate) fn new(segments: Vec<Arc<Segment>>, retired: Vec<Arc<Segment>>) -> Table {
        assert!(segments.windows(2).all(|pair| pair[0].first < pair[1].first), "segments out of order");
        let capacity = ((segments.len() + retired.len()) * 2).next_power_of_two();
        let mut slots = vec![None; capacity];
        for segment in segments.iter().chain(&retired) {
            let mut at = segment.id as usize & (capacity - 1);
            while slots[at].is_some() {
                at = (at + 1) & (capacity - 1);
            }
            slots[at] = Some(segment.clone());
        }
        Table { segments, retired, slots }
    }

    #[inline]
    pub(crate) fn get(&self, id: u32) -> Option<&Arc<Segment>> {
        let mask = self.slots.len().wrapping_sub(1);
        let mut at = id as usize & mask;
        loop {
            let segment = self.slots.get(at)?.as_ref()?;
            if segment.id == id {
                return Some(segment);
            }
            at = (at + 1) & mask;
        }
    }

    #[inline]
    pub(crate) fn is_cached(&self, location: Location) -> bool {
        self.get(location.segment).is_none_or(|segment| segment.is_cached(location))
    }

    /// Returns a copy of this table with `segment` appended.
    pub(crate) fn with(&self, segment: Arc<Segment>) -> Table {
        let mut segments = self.segments.clone();
        segments.push(segment);
        Table::new(segments, self.retired.clone())
    }
}
