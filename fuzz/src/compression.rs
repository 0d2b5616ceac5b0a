//! Compresses arbitrary values as records, log entries and stream blocks. They must decode exactly. After an edit that
//! keeps the outer checksum valid, as a faulty encoder would, they must decode exactly or be rejected.

use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use cetera_storage::compression::{Block, Compression, Compressor, Decompressor};
use cetera_storage::revision::Revision;
use cetera_storage::revlog::{self, RECORD_HEADER, RevLog, RevLogOptions};
use cetera_storage::vfs::{MemoryVfs, Vfs as _};
use cetera_storage::wal::{Wal, WalBatch, WalEntry, WalOptions};

use crate::input::Input;

const VALUES_MAX: usize = 12;
const DISK: &str = "a healthy disk";

/// A change to the encoding of one value.
struct Edit<'a> {
    value: usize,
    offset: usize,
    mask: &'a [u8],
}

impl Edit<'_> {
    fn apply(&self, bytes: &mut [u8]) {
        let offset = self.offset % bytes.len().max(1);
        bytes[offset..].iter_mut().zip(self.mask).for_each(|(byte, mask)| *byte ^= mask);
    }
}

pub(crate) fn run(data: &[u8]) {
    let mut input = Input::new(data);
    let (kind, count, mask_len) = (input.u8(), 1 + input.below(VALUES_MAX), input.below(9));
    let edit = Edit { value: input.below(count), offset: input.u16().into(), mask: input.take(mask_len) };
    // Each value replaces a part of the previous one with a repeated pattern.
    let mut value = Vec::new();
    let next = |_| {
        let start = usize::from(input.u16()) % (value.len() + 1);
        let (end, len) = (value.len().min(start + usize::from(input.u8())), input.below(48));
        let repeats = if input.u8() == u8::MAX { input.u16() / 8 } else { input.u8().into() };
        value.splice(start..end, input.take(len).repeat(repeats.into()));
        [&[10, 2, b'/', input.u8()], &value[..]].concat()
    };
    let values: Vec<Vec<u8>> = (0..count).map(next).collect();
    match kind % 4 {
        0 => entries(&values, edit.value),
        1 => blocks(&values, &edit),
        _ => records(&values, &edit),
    }
}

fn records(values: &[Vec<u8>], edit: &Edit<'_>) {
    let (vfs, dir) = (Arc::new(MemoryVfs::new()), Path::new("/log"));
    let mut log = RevLog::create(vfs.clone(), dir, RevLogOptions { segment_bytes: 4 << 10 }).expect(DISK);
    log.set_compression(Compression::active());
    let locations: Vec<_> =
        (0..).zip(values).map(|(sub, it)| log.append(Revision::new(1, sub), false, &[it])).collect();
    log.flush().expect(DISK);
    let check = |record: revlog::Record<'_>| assert!(record.payload == values[record.revision.sub as usize]);
    locations.iter().for_each(|location| log.read(*location, check).expect("an intact record"));

    let Some(location) = locations[edit.value..].iter().find(|location| location.stored > 0) else { return };
    let file = vfs.open(&dir.join(revlog::segment_name(location.segment))).expect(DISK);
    let mut record = vec![0; location.stored_bytes() as usize];
    file.read_exact(&mut record, location.offset.into()).expect(DISK);
    edit.apply(&mut record[RECORD_HEADER..]);
    file.write_at(&[&crc32c::crc32c(&record[4..]).to_le_bytes(), &record[4..]], location.offset.into()).expect(DISK);
    for error in locations.iter().filter_map(|location| log.read(*location, check).err()) {
        assert!(error.is_corruption(), "{error}");
    }
    let corruption = revlog::scan_segment(file.as_ref(), |record, _| check(record)).expect(DISK);
    assert_eq!(corruption.is_some(), log.reader().verify_decoded().is_err());
}

fn blocks(values: &[Vec<u8>], edit: &Edit<'_>) {
    let (mut compressor, mut decompressor) = (Compressor::default(), Decompressor::default());
    for (at, value) in values.iter().enumerate() {
        let (mut bytes, mut decoded) = (Vec::new(), Vec::new());
        compressor.compress([&value[..]], &mut bytes).expect("enough memory");
        if at == edit.value {
            edit.apply(&mut bytes);
        }
        let block = Block::parse(&bytes);
        let done = block.and_then(|block| decompressor.decompress(block, |piece| decoded.extend_from_slice(piece)));
        assert!(decoded.len() <= block.map_or(0, |block| block.decoded_len));
        // An edit can turn the header into that of an empty block, whose checksum is 0.
        let is_edited = at >= edit.value && !edit.mask.is_empty();
        assert!(if done.is_some() && !decoded.is_empty() { decoded == *value } else { is_edited });
    }
}

fn entries(values: &[Vec<u8>], after: usize) {
    let (vfs, dir) = (Arc::new(MemoryVfs::new()), Path::new("/wal"));
    let options = WalOptions { segment_bytes: 32 << 10, ..WalOptions::default() };
    let mut wal = Wal::create(vfs.clone(), dir, options, Bytes::new()).expect(DISK);
    wal.set_compression(Compression::active());
    let entries: Vec<_> =
        (1..).zip(values).map(|(index, it)| WalEntry { index, term: 1, data: it.clone().into() }).collect();
    for batch in entries.chunks(2) {
        wal.append_synced(&WalBatch { entries: batch.to_vec(), ..WalBatch::default() }).expect(DISK);
    }
    let log = Wal::inspect(vfs.as_ref(), dir).expect("an intact log");
    assert!(log.reader.read_after(after as u64).expect("an intact log") == entries[after..]);
}
