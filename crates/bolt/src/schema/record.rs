//! Reads the revisions in the `key` bucket and encodes their keys.

use cetera_storage::revision::Revision;
use cetera_storage::revlog::Record;

use super::KEY;
use crate::file::{Database, Entries, ReadAt, ReadError};

/// Separates the main and sub revisions in a key.
const SEPARATOR: u8 = b'_';
/// Follows the revision in a tombstone's key.
const TOMBSTONE: u8 = b't';
/// Length of an encoded revision: `main i64 | _ | sub i64`, big-endian.
const REVISION_BYTES: usize = 17;

/// Encodes a revision as a key of 17 bytes, or 18 for a tombstone.
pub(crate) fn record_key(revision: Revision, is_tombstone: bool) -> Vec<u8> {
    let mut key = Vec::with_capacity(REVISION_BYTES + 1);
    key.extend_from_slice(&revision.main.to_be_bytes());
    key.push(SEPARATOR);
    key.extend_from_slice(&revision.sub.to_be_bytes());
    if is_tombstone {
        key.push(TOMBSTONE);
    }
    key
}

/// Parses the output of [`record_key`].
pub(crate) fn parse_record_key(key: &[u8]) -> Result<(Revision, bool), &'static str> {
    let (numbers, mark) = key.split_at_checked(REVISION_BYTES).ok_or("revision is too short")?;
    let number = |at: usize| numbers[at..at + 8].iter().fold(0, |number, byte| number << 8 | i64::from(*byte));
    let revision = Revision::new(number(0), number(9));
    match mark {
        _ if numbers[8] != SEPARATOR => Err("revision has an invalid separator"),
        _ if revision.main < 0 || revision.sub < 0 => Err("revision is negative"),
        [] => Ok((revision, false)),
        [TOMBSTONE] => Ok((revision, true)),
        _ => Err("revision has trailing bytes"),
    }
}

/// A cursor over all uncompacted revisions, in order.
pub struct Records<'a, S>(Entries<'a, S>);

impl<'a, S: ReadAt> Records<'a, S> {
    pub fn new(database: &'a Database<S>) -> Result<Self, ReadError> {
        database.entries(KEY.as_bytes())?.map(Self).ok_or(ReadError::NotEtcd(KEY))
    }

    /// Returns the next record. Its payload is an `mvccpb.KeyValue`, which contains only the key for a tombstone. After
    /// `etcdutl snapshot restore --bump-revision`, the last record has no payload and belongs to no key.
    // This cannot be an `Iterator`, because each record borrows from the cursor.
    #[allow(clippy::should_implement_trait)]
    pub fn next(&mut self) -> Result<Option<Record<'_>>, ReadError> {
        let Some(entry) = self.0.next()? else { return Ok(None) };
        let (revision, tombstone) = parse_record_key(entry.key).map_err(|flaw| bad_record(entry.key, flaw))?;
        Ok(Some(Record { revision, tombstone, payload: entry.value }))
    }

    /// Returns the file offset of the last record's payload.
    pub(crate) fn payload_offset(&self) -> u64 {
        self.0.value_offset()
    }
}

pub(crate) fn bad_record(key: &[u8], flaw: impl ToString) -> ReadError {
    ReadError::Row { bucket: KEY, key: key.to_vec(), flaw: flaw.to_string() }
}
