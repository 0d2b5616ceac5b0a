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
    let mut corruption = None;
    file.view(0, file.len()? as usize, &mut |bytes| {
        let mut at = SEGMENT_HEADER as usize;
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
    Ok(corruption)
}
