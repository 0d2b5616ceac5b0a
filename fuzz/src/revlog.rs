//! Fuzzes the revision log with edited files. A read must return the written record or an error, and a scan must return
//! all records or an error. Invalid manifests and locations must be errors too.

use std::ops::ControlFlow;
use std::path::Path;
use std::sync::{Arc, OnceLock};

use cetera_storage::revision::Revision;
use cetera_storage::revlog::{Location, LogManifest, RECORD_HEADER, RevLog, RevLogOptions};
use cetera_storage::vfs::{MemoryVfs, Vfs};

use crate::disk::{Image, u32_at};
use crate::input::Input;

const DIR: &str = "/log";
const OPTIONS: RevLogOptions = RevLogOptions { segment_bytes: 2 << 10 };
const SEGMENT_HEADER: usize = 32;

struct Base {
    image: Image,
    before: Image,
    manifest: LogManifest,
    records: Vec<(Location, Revision, bool, Vec<u8>)>,
}

fn base() -> &'static Base {
    static BASE: OnceLock<Base> = OnceLock::new();
    BASE.get_or_init(|| {
        let vfs = MemoryVfs::new();
        let disk: Arc<dyn Vfs> = Arc::new(vfs.clone());
        let mut log = RevLog::create(disk, Path::new(DIR), OPTIONS).expect("a healthy disk");
        let mut records = Vec::new();
        let mut before = Image::default();
        for main in 2..60i64 {
            let payload = vec![main as u8; (main as usize * 31) % 200];
            let revision = Revision::new(main / 2, main % 2);
            let location = log.append(revision, main % 7 == 0, &[&payload]);
            records.push((location, revision, main % 7 == 0, payload));
            log.flush().expect("a healthy disk");
            if main == 30 {
                before = Image::of(&vfs, &[DIR]);
            }
        }
        Base { image: Image::of(&vfs, &[DIR]), before, manifest: log.manifest(), records }
    })
}

pub(crate) fn run(data: &[u8]) {
    let mut input = Input::new(data);
    let base = base();
    match input.below(4) {
        0 => manifest(input.rest()),
        1 => edited(base, &mut input, false),
        2 => edited(base, &mut input, true),
        _ => locations(base, &mut input),
    }
}

/// Decodes arbitrary bytes as a manifest, and opens the log with it.
fn manifest(bytes: &[u8]) {
    let Ok(manifest) = LogManifest::decode(bytes) else { return };
    let mut again = Vec::new();
    manifest.encode(&mut again);
    assert_eq!(again, bytes, "the manifest does not round-trip");
    let disk = base().image.disk();
    match RevLog::open(disk.clone(), Path::new(DIR), OPTIONS, &manifest) {
        Ok(mut log) => {
            let _ = log.reader().verify(u64::MAX);
            let _ = log.reader().scan(Revision::default(), &mut |_, _| ControlFlow::Continue(()));
            if manifest.last().is_none_or(|last| last < Revision::new(i64::MAX, 0)) {
                let location = log.append(Revision::new(i64::MAX, 0), false, &[b"more"]);
                if log.flush().is_ok() {
                    log.reader().read(location, |record| assert_eq!(record.payload, b"more")).expect("valid data");
                }
            }
        }
        Err(_) => assert!(Image::of(&*disk, &[DIR]).files == base().image.files || !manifest.segments.is_empty()),
    }
}

/// Opens edited files with the original manifest.
fn edited(base: &Base, input: &mut Input<'_>, fixes_checksums: bool) {
    let mut image = base.image.clone();
    while !input.is_empty() {
        image.edit(input, &base.before);
    }
    if fixes_checksums {
        fix_checksums(&mut image);
    }
    let forged = fixes_checksums || forged(base, &image);
    let Ok(mut log) = RevLog::open(image.disk(), Path::new(DIR), OPTIONS, &base.manifest) else { return };
    let reader = log.reader();
    for (location, revision, tombstone, payload) in &base.records {
        let _ = reader.read(*location, |record| {
            let same = record.revision == *revision && record.tombstone == *tombstone && record.payload == payload;
            assert!(same || forged, "{location:?} differs from the written record");
        });
    }
    for from in [Revision::default(), Revision::new(15, 0), Revision::new(29, 1)] {
        let mut seen = 0;
        let mut expected = base.records.iter().filter(|(_, revision, ..)| *revision >= from);
        let scanned = reader.scan(from, &mut |_, record| {
            seen += 1;
            assert!(seen < 10_000, "the scan does not terminate");
            if !forged {
                let (_, revision, _, payload) = expected.next().expect("a scan yields only written records");
                assert_eq!((record.revision, record.payload), (*revision, &payload[..]));
            }
            ControlFlow::Continue(())
        });
        assert!(scanned.is_err() || forged || expected.next().is_none(), "a scan from {from:?} skipped records");
    }
    let _ = reader.verify(1 << 10);
    let _ = reader.scrub(Revision::new(3, 0), 1 << 10);
    let location = log.append(Revision::new(1_000, 0), false, &[&[1; 300]]);
    log.flush().expect("a healthy disk");
    log.reader().read(location, |record| assert_eq!(record.payload, [1; 300])).expect("valid data");
}

/// Returns whether an edited record still has a valid checksum.
fn forged(base: &Base, image: &Image) -> bool {
    base.records.iter().any(|(location, ..)| {
        let path = Path::new(DIR).join(format!("segment-{:08x}", location.segment));
        let range = location.offset as usize..location.offset as usize + location.record_bytes() as usize;
        let (Some(old), Some(new)) = (base.image.files.get(&path), image.files.get(&path)) else { return false };
        let (Some(old), Some(new)) = (old.get(range.clone()), new.get(range)) else { return false };
        // Use the length in the edited header.
        old != new && {
            let len = (RECORD_HEADER + u32_at(new, 4) as usize).min(new.len());
            crc32c::crc32c(&new[4..len.max(4)]) == u32_at(new, 0)
        }
    })
}

fn fix_checksums(image: &mut Image) {
    for bytes in image.files.values_mut() {
        let mut at = SEGMENT_HEADER;
        while at + RECORD_HEADER <= bytes.len() {
            let end = at + RECORD_HEADER + u32_at(bytes, at + 4) as usize;
            let Some(covered) = bytes.get(at + 4..end) else { break };
            let crc = crc32c::crc32c(covered);
            bytes[at..at + 4].copy_from_slice(&crc.to_le_bytes());
            at = end;
        }
    }
}

/// Reads from arbitrary locations.
fn locations(base: &Base, input: &mut Input<'_>) {
    let log = RevLog::open(base.image.disk(), Path::new(DIR), OPTIONS, &base.manifest).expect("a valid log");
    let reader = log.reader();
    while !input.is_empty() {
        let (segment, offset) = (u32::from(input.u8()), input.u64() as u32);
        let len = if input.flag() { u32::from(input.u16()) } else { input.u64() as u32 };
        let location = Location::raw(segment, offset, len);
        let known = base.records.iter().find(|(known, ..)| *known == location);
        match reader.read(location, |record| record.payload.to_vec()) {
            Ok(payload) => assert_eq!(Some(&payload), known.map(|(.., payload)| payload)),
            Err(_) => assert!(known.is_none(), "reading a valid record failed"),
        }
        let _ = log.read(location, |_| ());
    }
}

/// Returns a valid manifest, for a seed.
pub(crate) fn manifest_bytes() -> Vec<u8> {
    let mut bytes = Vec::new();
    base().manifest.encode(&mut bytes);
    bytes
}
