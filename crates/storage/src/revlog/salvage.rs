//! Reads the records of a segment file without a manifest.

use std::io;

use super::{
    Location, RECORD_HEADER, Record,
    compressed::{Contents, Fault},
    record::{self, Parsed},
    segment::SEGMENT_HEADER,
};
use crate::{revision::Revision, vfs::File};

/// A record whose stored bytes are intact.
pub enum Salvaged<'a> {
    /// The location's segment ID is 0.
    Record(Record<'a>, Location),
    /// A compressed put that cannot be decoded because of the corruption at `offset`, which is normally in its frame.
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
pub fn salvage_segment(file: &dyn File, mut each: impl FnMut(Salvaged<'_>)) -> io::Result<Option<u64>> {
    let (len, mut at, mut corruption) = (file.len()? as usize, SEGMENT_HEADER as usize, None);
    file.view(0, len, &mut |bytes| {
        while let Some(rest) = bytes.get(at..).filter(|rest| rest.iter().any(|byte| *byte != 0)) {
            let next = rest.get(..RECORD_HEADER).map_or(len, |header| at + RECORD_HEADER + record::peek(header).0);
            match record::parse(rest) {
                Parsed::Record(record) => {
                    each(Salvaged::Record(record, Location::raw(0, at as u32, record.payload.len() as u32)));
                }
                Parsed::Compressed(record) => {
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
                    if !matches!(bytes.get(next..).map(record::parse), Some(Parsed::Record(_) | Parsed::Compressed(_)))
                    {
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
