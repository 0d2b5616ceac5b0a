//! Reads the records of a segment file without a manifest, and substitutes other copies for corrupt records.

use std::io;

use super::{
    Location, RECORD_HEADER, Record, RevLog,
    compressed::{BODY_HEADER, Compressed, Contents, Fault, split_key},
    record::{self, Parsed},
    segment::SEGMENT_HEADER,
};
use crate::{crc::crc32c, revision::Revision, vfs::File};

/// A record that was found in a segment.
pub enum Salvaged<'a> {
    /// The location's segment ID is 0.
    Record(Record<'a>, Location),
    /// A change that cannot be read because of the corruption at `offset`, which is in its record or its frame.
    Undecodable { revision: Revision, key: &'a [u8], offset: u64 },
}

/// Like [`salvage_segment`], but passes only the readable records, each with the offset of its body.
pub fn scan_segment(file: &dyn File, mut each: impl FnMut(Record<'_>, u64)) -> io::Result<Option<u64>> {
    salvage_segment(file, |found| {
        if let Salvaged::Record(record, location) = found {
            each(record, u64::from(location.offset) + RECORD_HEADER as u64);
        }
    })
}

/// Verifies a record that [`salvage_segment`] found and passes it to `f`.
pub fn read_record<R>(file: &dyn File, location: Location, f: impl FnOnce(Record<'_>) -> R) -> io::Result<R> {
    Contents::of(file).read(location, f).map_err(|fault| match fault {
        Fault::Corrupt(offset) => io::Error::other(format!("the record at offset {offset} is corrupt")),
        Fault::Io(error) => error,
    })
}

/// Passes every intact record of a segment to `each`. Returns the offset of the first corrupt or torn record, if there
/// is one.
///
/// A corrupt record is skipped using its length field. If that is corrupt too, the rest of the file is not read:
/// searching for the next record could mistake a client's value for one.
pub fn salvage_segment(file: &dyn File, each: impl FnMut(Salvaged<'_>)) -> io::Result<Option<u64>> {
    walk(file, false, each)
}

/// Like [`salvage_segment`], but also names the corrupt records where it can, and searches for the next record after a
/// destroyed header. Use it only if there is no other copy of the records.
pub fn search_segment(file: &dyn File, each: impl FnMut(Salvaged<'_>)) -> io::Result<Option<u64>> {
    walk(file, true, each)
}

impl RevLog {
    /// Makes reads by location return `record` in place of the unreadable one at `location`, and returns true. A put
    /// must match a checksum or the body that remains in the file. Scans still fail, and no file changes.
    pub fn substitute(&mut self, location: Location, record: Record<'_>) -> bool {
        let segment = self.table.get(location.segment).filter(|_| record.payload.len() == location.len as usize);
        let Some(segment) = segment else { return false };
        let (mut encoded, mut stored) = (Vec::new(), vec![0; location.stored_bytes() as usize]);
        record::encode(&mut encoded, record.revision, record.tombstone, &[record.payload]);
        // A view tolerates unreadable pages. If it fails, the zeros match nothing.
        _ = segment.file.view(location.offset.into(), stored.len(), &mut |bytes| stored.copy_from_slice(bytes));
        let matches = if location.stored == 0 {
            record.tombstone || stored[..4] == encoded[..4] || stored[RECORD_HEADER..] == *record.payload
        } else {
            let (field, crc) = (&mut stored[RECORD_HEADER + 4..][..4], crc32c(record.payload).to_le_bytes());
            let is_equal = *field == crc;
            field.copy_from_slice(&crc);
            is_equal || record::is_intact(&stored)
        };
        if matches {
            segment.substitute(location.offset, &encoded);
        }
        matches
    }

    /// Like [`RevLog::substitute`], but corrects one flipped bit in the record or its frame. See [`crate::flip`] for
    /// how far the result can be trusted.
    pub fn substitute_corrected(&mut self, location: Location) -> bool {
        let Some(segment) = self.table.get(location.segment) else { return false };
        let Some(encoded) = read_corrected(segment.file.as_ref(), location) else { return false };
        segment.substitute(location.offset, &encoded);
        true
    }
}

/// Returns the corrected record at `location`, encoded without compression.
fn read_corrected(file: &dyn File, location: Location) -> Option<Vec<u8>> {
    let read = |offset: u32, len: u64| {
        let mut bytes = vec![0; len as usize];
        file.read_exact(&mut bytes, offset.into()).ok()?;
        if record::is_intact(&bytes) { Some(bytes) } else { record::corrected(&bytes) }
    };
    let bytes = read(location.offset, location.stored_bytes())?;
    let Parsed::Compressed(compressed) = record::parse(&bytes) else { return Some(bytes) };
    let frame = if location.frame == 0 {
        Vec::new()
    } else {
        let distance = u64::from(location.offset.checked_sub(location.frame)?);
        let buffer = &read(location.frame, Compressed::frame_bytes_max(location.len).min(distance))?;
        Contents { buffer, ..Contents::default() }.frame(0, buffer.len() as u64).ok()?
    };
    let (payload, mut encoded) = (compressed.decode(&frame)?, Vec::new());
    record::encode(&mut encoded, compressed.revision, false, &[&payload]);
    Some(encoded)
}

fn walk(file: &dyn File, searches: bool, mut each: impl FnMut(Salvaged<'_>)) -> io::Result<Option<u64>> {
    let mut last = Revision::default();
    let (len, mut at, mut corruption) = (file.len()? as usize, SEGMENT_HEADER as usize, None);
    file.view(0, len, &mut |bytes| {
        while let Some(rest) = bytes.get(at..).filter(|rest| rest.iter().any(|byte| *byte != 0)) {
            let mut next = at + stated_size(rest);
            match record::parse(rest) {
                Parsed::Record(record) => {
                    last = record.revision;
                    each(Salvaged::Record(record, Location::raw(0, at as u32, record.payload.len() as u32)));
                }
                Parsed::Compressed(record) => {
                    last = record.revision;
                    let (contents, location) =
                        (Contents { buffer: bytes, ..Contents::default() }, record.location(0, at as u32));
                    let decoded = contents.decode(record, at as u64, |it| each(Salvaged::Record(it, location)));
                    if let Err(Fault::Corrupt(offset)) = decoded {
                        corruption.get_or_insert(offset);
                        each(Salvaged::Undecodable { revision: record.revision, key: record.key(), offset });
                    }
                }
                Parsed::Partial(_) | Parsed::Bad => {
                    corruption.get_or_insert(at as u64);
                    if searches {
                        let corrected = record::corrected(rest);
                        next = at + corrected.as_ref().map_or_else(|| search(rest, last), |it| stated_size(it));
                        let following =
                            bytes.get(next..).filter(|it| record::is_intact(it)).map(|it| record::peek(it).1);
                        let gap = &corrected.as_deref().unwrap_or(rest)[..next - at];
                        name_skipped(gap, at as u64, last, following, &mut each);
                    } else if !bytes.get(next..).is_some_and(record::is_intact) {
                        break;
                    }
                }
            }
            at = next;
        }
    })?;
    if corruption.is_some() {
        return Ok(corruption);
    }
    // Unreadable pages look like the zeros after the last record, but only in a view.
    let next = &mut [0; RECORD_HEADER][..len.saturating_sub(at).min(RECORD_HEADER)];
    let is_end = file.read_exact(next, at as u64).is_ok() && next.iter().all(|byte| *byte == 0);
    Ok((!is_end).then_some(at as u64))
}

/// Names the records in `gap`, which lies at `offset` between the revisions `previous` and `following`, for as long as
/// their lengths lead from one to the next.
fn name_skipped(
    gap: &[u8],
    offset: u64,
    mut previous: Revision,
    following: Option<Revision>,
    each: &mut impl FnMut(Salvaged<'_>),
) {
    let mut at = 0;
    while let Some(rest) = gap.get(at..).filter(|rest| stated_size(rest) > RECORD_HEADER || at == 0) {
        if let Some((stated, key)) = identify(rest) {
            // A corrupt revision would hide the key behind that of another record, so its neighbors replace it.
            previous = match following {
                _ if previous < stated && following.is_none_or(|next| stated < next) => stated,
                Some(next)
                    if next.main <= previous.main.saturating_add(1)
                        && (next.sub == 0 || next.main == previous.main) =>
                {
                    Revision::new(previous.main, previous.sub + 1)
                }
                Some(next) if previous == Revision::default() && next.sub > 0 => Revision::new(next.main, next.sub - 1),
                // The transaction may begin in the previous segment, so its sub revision must not be a real one.
                Some(next) if previous == Revision::default() => Revision::new(next.main - 1, u32::MAX.into()),
                _ => Revision::new(previous.main.saturating_add(1), 0),
            };
            each(Salvaged::Undecodable { revision: previous, key, offset: offset + at as u64 });
        }
        at += stated_size(rest);
    }
}

/// Returns the size of the record that starts `bytes`, according to its unverified header.
fn stated_size(bytes: &[u8]) -> usize {
    RECORD_HEADER + bytes.get(..RECORD_HEADER).map_or(0, |header| record::peek(header).0)
}

/// Returns the unverified revision and key of the record that starts `bytes`.
fn identify(bytes: &[u8]) -> Option<(Revision, &[u8])> {
    let (header, body) = bytes.split_at_checked(RECORD_HEADER)?;
    let (key, _) = split_key(body.get(if record::is_compressed(header) { BODY_HEADER } else { 0 }..)?)?;
    Some((record::peek(header).1, key))
}

/// Returns the offset of the record after the corrupt one that starts `bytes`, or their length. `last` is the revision
/// before them.
///
/// A value may contain something that looks like records. It is passed over unless the records after it continue it
/// without a gap and in order.
fn search(bytes: &[u8], last: Revision) -> usize {
    /// The number of consecutive records that confirm a match.
    const RUN: usize = 4;
    /// Higher revisions are taken for other data, which saves computing a checksum at most offsets.
    const REVISION_GAP_MAX: i64 = 1 << 48;
    let end = bytes.iter().rposition(|byte| *byte != 0).map_or(0, |at| at + 1);
    let starts_run = |start: &usize| {
        let (mut at, mut last) = (*start, last);
        (0..RUN).all(|_| {
            let Some(rest) = bytes.get(at..).filter(|rest| at < end && rest.len() >= RECORD_HEADER) else {
                return at > *start;
            };
            let previous = std::mem::replace(&mut last, record::peek(rest).1);
            at += stated_size(rest);
            previous < last && last.main.saturating_sub(previous.main) < REVISION_GAP_MAX && record::is_intact(rest)
        })
    };
    let stated = Some(stated_size(bytes)).filter(|at| *at == end || bytes.get(*at..).is_some_and(record::is_intact));
    stated.or_else(|| (RECORD_HEADER..end).find(starts_run)).unwrap_or(bytes.len())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::revision::Revision;
    use crate::vfs::{RealVfs, Vfs as _};

    #[test]
    fn unreadable_pages_are_not_taken_for_the_end_of_a_segment() {
        const BOUNDARY: u64 = 64 << 10;
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("segment");
        let mut bytes = vec![0; SEGMENT_HEADER as usize];
        let payload = vec![7; (BOUNDARY - SEGMENT_HEADER) as usize - RECORD_HEADER];
        for main in [1, 2] {
            record::encode(&mut bytes, Revision::new(main, 0), false, &[&payload]);
        }
        let file = RealVfs.create(&path).unwrap();
        file.write_at(&[&bytes, &[0; 100]], 0).unwrap();
        assert_eq!(scan_segment(&*file, |_, _| ()).unwrap(), None);
        // Fault on the second record's pages while they are missing. They remain zeros in the map.
        std::fs::File::options().write(true).open(&path).unwrap().set_len(BOUNDARY).unwrap();
        file.view(0, bytes.len(), &mut |bytes| assert!(bytes[BOUNDARY as usize..].iter().all(|it| *it == 0))).unwrap();
        file.write_at(&[&bytes], 0).unwrap();
        assert_eq!(scan_segment(&*file, |_, _| ()).unwrap(), Some(BOUNDARY));
    }
}
