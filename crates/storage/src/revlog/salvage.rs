//! Reads the records of a segment file without a manifest.

use std::io;

use super::{
    RECORD_HEADER, Record,
    record::{self, Parsed},
    segment::SEGMENT_HEADER,
};
use crate::vfs::File;

/// Passes every intact record of a segment to `each`, with the offset of its payload. Returns the offset of the first
/// corrupt or torn record, if there is one.
///
/// A corrupt record is skipped using its length field. If that is corrupt too, the rest of the file is not read:
/// searching for the next record could mistake a client's value for one.
pub fn scan_segment(file: &dyn File, mut each: impl FnMut(Record<'_>, u64)) -> io::Result<Option<u64>> {
    let (len, mut at, mut corruption) = (file.len()? as usize, SEGMENT_HEADER as usize, None);
    file.view(0, len, &mut |bytes| {
        while let Some(rest) = bytes.get(at..).filter(|rest| rest.iter().any(|byte| *byte != 0)) {
            if let Parsed::Record(record) = record::parse(rest) {
                each(record, (at + RECORD_HEADER) as u64);
                at += RECORD_HEADER + record.payload.len();
                continue;
            }
            corruption.get_or_insert(at as u64);
            let next = rest.get(..RECORD_HEADER).map(|header| at + RECORD_HEADER + record::peek(header).0);
            let is_record = |next: &usize| matches!(bytes.get(*next..).map(record::parse), Some(Parsed::Record(_)));
            let Some(next) = next.filter(is_record) else { break };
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
