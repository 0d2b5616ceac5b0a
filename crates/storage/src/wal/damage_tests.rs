//! Tests seals, and the reading of corrupt logs.

use super::{
    tests::{batch, entry, fill, new_log, options},
    *,
};
use crate::vfs::{
    MemoryVfs,
    memory::{Fault, FaultError, Op},
};

fn dir() -> &'static Path {
    Path::new("/wal")
}

fn reopen(vfs: &MemoryVfs) -> Wal {
    Wal::open(Arc::new(vfs.clone()), dir(), options(), 0).unwrap().0
}

fn is_sealed(vfs: &MemoryVfs) -> bool {
    Wal::unsealed(vfs, dir()).unwrap().is_empty()
}

#[test]
fn a_flipped_bit_in_a_sealed_log_is_harmless_or_found_and_corrected() {
    let (vfs, mut wal) = new_log();
    // The last write is the first of its segment.
    fill(&mut wal, 1..=7);
    wal.seal().unwrap();
    let entries = wal.reader().read_after(0).unwrap();
    for segment in &wal.segments {
        for at in (0..segment.end).filter(|at| at % 4096 < 140 || segment.end - at < 80 || at % 61 == 0) {
            vfs.flip(&segment.path, at, 1 << (at % 7));
            let contents = match Wal::inspect(&vfs, dir()) {
                Ok(contents) => {
                    vfs.flip(&segment.path, at, 1 << (at % 7));
                    contents
                }
                Err(error) => {
                    let bit = FlippedBit::find(&vfs, dir(), &error).unwrap_or_else(|| panic!("{at}: {error}"));
                    bit.correct(&vfs).unwrap();
                    bit.contents
                }
            };
            assert_eq!(contents.reader.read_after(0).unwrap(), entries, "{at}");
        }
    }
}

#[test]
fn wider_damage_leaves_the_entries_around_it() {
    for damaged in 1..=14 {
        let (vfs, mut wal) = new_log();
        fill(&mut wal, 1..=damaged);
        vfs.flip(&wal.active().path, wal.active().end - 100, 3);
        fill(&mut wal, damaged + 1..=14);
        wal.seal().unwrap();
        let error = Wal::inspect(&vfs, dir()).err().unwrap();
        assert!(FlippedBit::find(&vfs, dir(), &error).is_none());
        assert_eq!(WalContents::before(&vfs, dir(), &error).unwrap().reader.range(), (1, damaged - 1));
        let after = WalContents::after(&vfs, dir(), &error).unwrap().reader.read_after(damaged).unwrap();
        assert!(after.into_iter().eq((damaged + 1..=14).map(|index| entry(index, 1, 500))));
    }
}

#[test]
fn data_is_sealed_once_even_if_an_earlier_process_wrote_it() {
    let (vfs, mut wal) = new_log();
    fill(&mut wal, 1..=2);
    assert!(!is_sealed(&vfs));
    reopen(&vfs).seal_synced().unwrap();
    assert!(is_sealed(&vfs.crash(0)));
    let (mut wal, ops) = (reopen(&vfs), vfs.ops());
    wal.seal_synced().unwrap();
    assert_eq!(vfs.ops(), ops);
}

#[test]
fn a_seal_needs_no_new_segment_and_no_ballast() {
    let (vfs, mut wal) = new_log();
    ballast::fill(&vfs, dir(), 2048, 0).unwrap();
    wal.append_synced(&batch([entry(1, 1, wal.remaining_bytes() as usize - 84)])).unwrap();
    let used = vfs.used_bytes();
    vfs.fail(Fault::always(Op::Write, FaultError::Enospc));
    wal.seal_synced().unwrap();
    vfs.clear_faults();
    wal.seal_synced().unwrap();
    assert_eq!((is_sealed(&vfs), wal.remaining_bytes(), vfs.used_bytes()), (true, 0, used));
}
