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
        wal.seal().unwrap();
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
    assert!(matches!(wal.seal_synced(), Err(WalError::NoSpace)));
    vfs.clear_faults();
    wal.seal_synced().unwrap();
    assert_eq!((is_sealed(&vfs), wal.remaining_bytes(), vfs.used_bytes()), (true, 0, used));
}

#[test]
fn a_seal_adds_no_operation_to_the_next_append_even_in_a_new_segment() {
    let operations = [false, true].map(|seals| {
        let (vfs, mut wal) = new_log();
        let append = |index| {
            let before = vfs.ops();
            fill(&mut wal, index..=index);
            let count = vfs.ops() - before;
            if seals {
                wal.seal().unwrap();
            }
            let (copy, found) = Wal::open(Arc::new(vfs.crash(index)), dir(), options(), 0).unwrap();
            assert_eq!((copy.last_index(), found.torn), (index, None));
            count
        };
        (1..=20).map(append).collect::<Vec<_>>()
    });
    assert_eq!(operations[0], operations[1]);
}

#[test]
fn a_seal_whose_sync_lacks_space_is_written_again_and_costs_no_entry() {
    let (vfs, mut wal) = new_log();
    for index in 1..=30 {
        fill(&mut wal, index..=index);
        vfs.fail(Fault::once(Op::Sync, FaultError::Enospc));
        assert!(matches!(wal.seal_synced(), Err(WalError::NoSpace)));
        if index % 2 == 1 {
            wal.seal_synced().unwrap();
            assert!(is_sealed(&vfs.crash(index)));
        }
        assert_eq!(reopen(&vfs.crash(index)).last_index(), index);
    }
}

#[test]
fn a_segment_with_a_bit_corrected_in_memory_can_be_reused() {
    let (vfs, mut wal) = new_log();
    fill(&mut wal, 1..=2);
    vfs.flip(&wal.active().path, 4096 + 300, 1);
    let bit = FlippedBit::find(&vfs, dir(), &Wal::inspect(&vfs, dir()).err().unwrap()).unwrap();
    let mut wal = bit.open(Arc::new(vfs.clone()), dir(), options(), 0).unwrap().0;
    assert!(Wal::inspect(&vfs, dir()).is_err() && wal.reader().read_after(0).is_ok());
    for index in 3..=40 {
        fill(&mut wal, index..=index);
        assert_eq!(wal.reader().read_after(index - 1).unwrap(), [entry(index, 1, 500)]);
        wal.release(index).unwrap();
    }
}

#[test]
fn a_truncated_or_deleted_last_segment_is_reported_unless_it_lost_nothing() {
    for is_sealed in [false, true] {
        let (vfs, mut wal) = new_log();
        fill(&mut wal, 1..=8);
        let mut wal = (0..4).map(|_| reopen(&vfs)).reduce(|_, last| last).unwrap();
        fill(&mut wal, 9..=9);
        wal.reserve_next().unwrap();
        if is_sealed {
            wal.seal_synced().unwrap();
        }
        let Segment { path, end, .. } = wal.active();
        let lens = [0, 20, 4095].into_iter().chain((4096..end + 300).step_by(19)).map(Some);
        for len in lens.chain(is_sealed.then_some(None)) {
            let disk = vfs.crash(0);
            len.map_or_else(|| disk.remove(path), |len| disk.open(path)?.set_len(len)).unwrap();
            match Wal::open(Arc::new(disk.clone()), dir(), options(), 0) {
                Ok((wal, _)) => assert_eq!(wal.last_index(), 9, "{len:?}"),
                Err(error) => assert!(matches!(error, WalError::Corrupt { file, .. } if file == *path), "{len:?}"),
            }
            let mut wal = Wal::open_remaining(Arc::new(disk.clone()), dir(), options(), 0).unwrap().0;
            let next = wal.last_index() + 1;
            fill(&mut wal, next..=10);
            wal.seal_synced().unwrap();
            assert_eq!(reopen(&disk.crash(0)).reader().read_after(0).unwrap().len(), 10, "{len:?}");
        }
    }
}

#[test]
fn neither_a_used_up_reserve_nor_a_crash_looks_like_a_lost_end() {
    let (vfs, mut wal) = new_log();
    wal.append_synced(&batch([entry(1, 1, wal.remaining_bytes() as usize - 84)])).unwrap();
    (0..8).for_each(|_| reopen(&vfs).seal_synced().unwrap());
    for seed in 0..200 {
        let (vfs, mut wal) = new_log();
        fill(&mut wal, 1..=6);
        vfs.crash_after(seed % 20);
        _ = (7..=8).try_for_each(|index| {
            wal.append(&batch([entry(index, 1, 500)]))?;
            wal.seal_forward().and_then(|()| wal.seal_synced())
        });
        assert!(reopen(&vfs.crash(seed)).last_index() >= 6);
    }
}
