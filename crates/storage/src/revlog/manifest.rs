//! Encodes the manifest, which records the log's segments and its end in a checkpoint.

use super::{
    LogError,
    compressed::PAYLOAD_BYTES_MAX,
    segment::{SEGMENT_HEADER, SegmentInfo},
};
use crate::revision::Revision;

/// A point-in-time description of the log.
#[derive(Clone, Debug, Default, Eq, PartialEq)]
pub struct LogManifest {
    /// The segments in revision order. The last one receives appends.
    pub segments: Vec<SegmentInfo>,
    /// No segment with this or a higher ID exists yet.
    pub next_id: u32,
    /// Number of installed rewrites. A segment retired in generation g appears in no manifest of generation g or later.
    pub generation: u64,
}

const VERSION: u32 = 1;
/// Adds the saved bytes of each segment. It is used only if a live record is compressed.
const COMPRESSED_VERSION: u32 = 2;
const SEGMENT_BYTES: usize = 4 + 2 * 12 + 8 + 8;

impl LogManifest {
    /// Appends the little-endian encoding to `out`: version, generation, next ID, segment count and segments. The
    /// enclosing checkpoint chunk provides the checksum.
    pub fn encode(&self, out: &mut Vec<u8>) {
        let is_compressed = self.segments.iter().any(|segment| segment.saved_bytes > 0);
        out.extend_from_slice(&if is_compressed { COMPRESSED_VERSION } else { VERSION }.to_le_bytes());
        out.extend_from_slice(&self.generation.to_le_bytes());
        out.extend_from_slice(&self.next_id.to_le_bytes());
        out.extend_from_slice(&(self.segments.len() as u32).to_le_bytes());
        for segment in &self.segments {
            out.extend_from_slice(&segment.id.to_le_bytes());
            for revision in [segment.first, segment.last] {
                out.extend_from_slice(&revision.main.to_le_bytes());
                out.extend_from_slice(&(revision.sub as u32).to_le_bytes());
            }
            out.extend_from_slice(&segment.bytes.to_le_bytes());
            out.extend_from_slice(&segment.live_bytes.to_le_bytes());
            if is_compressed {
                out.extend_from_slice(&segment.saved_bytes.to_le_bytes());
            }
        }
    }

    /// Decodes the output of [`LogManifest::encode`]. Rejects trailing bytes.
    pub fn decode(bytes: &[u8]) -> Result<LogManifest, LogError> {
        let mut input = Input(bytes);
        let is_compressed = match input.u32()? {
            VERSION => false,
            COMPRESSED_VERSION => true,
            _ => return Err(LogError::BadManifest("unknown version")),
        };
        let generation = input.u64()?;
        let next_id = input.u32()?;
        let count = input.u32()? as usize;
        if input.0.len() != count * (SEGMENT_BYTES + if is_compressed { 8 } else { 0 }) {
            return Err(LogError::BadManifest("wrong length"));
        }
        let segments = (0..count)
            .map(|_| {
                Ok(SegmentInfo {
                    id: input.u32()?,
                    first: input.revision()?,
                    last: input.revision()?,
                    bytes: input.u64()?,
                    live_bytes: input.u64()?,
                    saved_bytes: if is_compressed { input.u64()? } else { 0 },
                })
            })
            .collect::<Result<_, LogError>>()?;
        let manifest = LogManifest { segments, next_id, generation };
        manifest.check()?;
        Ok(manifest)
    }

    /// Returns the revision of the last record, or `None` if the log is empty.
    pub fn last(&self) -> Option<Revision> {
        self.segments.last().map(|segment| segment.last)
    }

    /// Returns whether segment `id` belongs to the log.
    pub fn names(&self, id: u32) -> bool {
        self.segments.iter().any(|segment| segment.id == id)
    }

    /// Validates the ordering and bounds that users of a manifest rely on.
    pub(crate) fn check(&self) -> Result<(), LogError> {
        let mut ids: Vec<u32> = self.segments.iter().map(|segment| segment.id).collect();
        ids.sort_unstable();
        if ids.windows(2).any(|pair| pair[0] == pair[1]) || ids.last().is_some_and(|id| *id >= self.next_id) {
            return Err(LogError::BadManifest("duplicate or out-of-range segment IDs"));
        }
        if self.segments.iter().any(|s| s.first > s.last) {
            return Err(LogError::BadManifest("a segment's first revision is after its last"));
        }
        if self.segments.windows(2).any(|pair| pair[0].last >= pair[1].first) {
            return Err(LogError::BadManifest("segments are out of order"));
        }
        let fits = |s: &SegmentInfo| {
            s.live_bytes.checked_sub(s.saved_bytes).is_some_and(|stored| stored <= s.bytes)
                && s.saved_bytes / PAYLOAD_BYTES_MAX as u64 <= s.bytes
        };
        if self.segments.iter().any(|s| s.bytes < SEGMENT_HEADER || !fits(s)) {
            return Err(LogError::BadManifest("invalid segment size"));
        }
        Ok(())
    }
}

struct Input<'a>(&'a [u8]);

impl Input<'_> {
    fn take<const N: usize>(&mut self) -> Result<[u8; N], LogError> {
        let (head, rest) = self.0.split_first_chunk::<N>().ok_or(LogError::BadManifest("too short"))?;
        self.0 = rest;
        Ok(*head)
    }

    fn u32(&mut self) -> Result<u32, LogError> {
        Ok(u32::from_le_bytes(self.take()?))
    }

    fn u64(&mut self) -> Result<u64, LogError> {
        Ok(u64::from_le_bytes(self.take()?))
    }

    fn revision(&mut self) -> Result<Revision, LogError> {
        Ok(Revision::new(i64::from_le_bytes(self.take()?), i64::from(self.u32()?)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sample() -> LogManifest {
        let info = |id, first, last| SegmentInfo {
            id,
            first: Revision::new(first, 0),
            last: Revision::new(last, 3),
            bytes: 1000,
            live_bytes: 900,
            saved_bytes: 0,
        };
        LogManifest { segments: vec![info(9, 2, 7), info(3, 8, 8)], next_id: 10, generation: 4 }
    }

    #[test]
    fn manifests_round_trip_and_every_truncation_is_detected() {
        for manifest in [sample(), LogManifest::default()] {
            let mut bytes = Vec::new();
            manifest.encode(&mut bytes);
            assert_eq!(LogManifest::decode(&bytes).unwrap(), manifest);
            for cut in 0..bytes.len() {
                assert!(LogManifest::decode(&bytes[..cut]).is_err());
            }
            bytes.push(0);
            assert!(LogManifest::decode(&bytes).is_err());
        }
    }

    #[test]
    fn malformed_manifests_are_rejected() {
        let rejected = |change: fn(&mut LogManifest)| {
            let mut manifest = sample();
            change(&mut manifest);
            assert!(matches!(manifest.check(), Err(LogError::BadManifest(_))), "{manifest:?}");
        };
        rejected(|m| m.segments.swap(0, 1));
        rejected(|m| m.next_id = 9);
        rejected(|m| m.segments[0].id = 3);
        rejected(|m| m.segments[1].live_bytes = 1001);
        rejected(|m| m.segments[1].bytes = 31);
        rejected(|m| m.segments[0].first = Revision::new(7, 4));
    }
}
