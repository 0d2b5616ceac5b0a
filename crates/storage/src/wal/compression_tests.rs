//! Tests logs with compressed batches.

use cetera_rng::Rng;

use super::*;
use crate::compression::tests::{any, similar};
use crate::vfs::MemoryVfs;
use crate::vfs::memory::{Fault, FaultError, Op};

const DIR: &str = "/wal";

fn create(segment_bytes: u64) -> (MemoryVfs, Wal) {
    let (vfs, options) = (MemoryVfs::new(), WalOptions { segment_bytes, ..WalOptions::default() });
    let mut wal = Wal::create(Arc::new(vfs.clone()), Path::new(DIR), options, Bytes::new()).unwrap();
    vfs.sync_dir(Path::new("/")).unwrap();
    wal.set_compression(Compression::active());
    (vfs, wal)
}

fn batch(first: u64, term: u64, values: impl IntoIterator<Item = Vec<u8>>) -> WalBatch {
    let entries = (first..).zip(values).map(|(index, data)| WalEntry { index, term, data: data.into() });
    WalBatch { entries: entries.collect(), ..WalBatch::default() }
}

fn fill(wal: &mut Wal, count: u64, len: usize) -> Vec<WalEntry> {
    let batches = (1..=count).map(|index| batch(index, 1, [similar(&mut Rng::new(index), 0, len)]));
    batches.inspect(|batch| wal.append_synced(batch).unwrap()).flat_map(|batch| batch.entries).collect()
}

#[test]
#[ignore = "slow: run ./scripts/test --all"]
fn random_histories_survive_overrides_failed_writes_and_power_loss() {
    let (mut saved, mut failures) = (0, 0);
    for seed in 0..30 {
        let rng = &mut Rng::new(seed);
        let (mut vfs, mut wal) = create([8 << 10, 64 << 10, 1 << 20][seed as usize % 3]);
        // The contents at the last sync, and after each later append.
        let mut states = vec![Vec::<WalEntry>::new()];
        for term in 1..120 {
            let mut entries = states.last().unwrap().clone();
            entries.truncate(entries.len().saturating_sub(if rng.chance(10) { rng.below(6) as usize } else { 0 }));
            let mut batch = batch(entries.len() as u64 + 1, term, (0..rng.within(1, 4)).map(|_| any(rng)));
            batch.state = rng.coin().then(|| "state".into());
            if rng.chance(5) {
                vfs.fail(Fault::once(Op::Write, FaultError::Enospc));
            }
            match wal.append(&batch) {
                Ok(()) => states.push([entries, batch.entries].concat()),
                Err(WalError::NoSpace) => failures += 1,
                Err(error) => panic!("seed {seed}: {error}"),
            }
            let entries = states.last().unwrap();
            let from = entries.len().saturating_sub(rng.below(20) as usize);
            assert!(wal.reader().read_after(from as u64).unwrap() == entries[from..], "seed {seed}");
            if rng.chance(40) {
                wal.sync().unwrap();
                states.drain(..states.len() - 1);
            } else if rng.chance(8) {
                vfs = vfs.crash(rng.next_u64());
                wal = Wal::open(Arc::new(vfs.clone()), Path::new(DIR), wal.options.clone(), 0).unwrap().0;
                wal.set_compression(if rng.chance(70) { Compression::active() } else { Compression::default() });
                let found = wal.reader().read_after(0).unwrap();
                assert!(states.contains(&found), "seed {seed}");
                states = vec![found];
            }
        }
        saved += wal.saved_bytes();
    }
    assert!(saved > 1 << 20 && failures > 50, "{saved} {failures}");
}

#[test]
fn a_segment_holds_several_streams_and_reports_both_sizes() {
    let (vfs, mut wal) = create(2 << 20);
    let entries = fill(&mut wal, 200, 100_000);
    assert_eq!(wal.segments.len(), 1);
    let totals = wal.compression.totals(Part::Wal);
    assert!(totals.output.abs_diff(wal.bytes()) < 5_000 && totals.input.abs_diff(20_000_000) < 20_000, "{totals:?}");
    for reader in [wal.reader(), Wal::inspect(&vfs, Path::new(DIR)).unwrap().reader] {
        assert!(reader.read_after(0).unwrap() == entries);
        for index in [1, 83, 84, 85, 200] {
            assert!(reader.read(index, 201, 1).unwrap() == entries[index as usize - 1..][..1]);
        }
        assert!(reader.bytes_from(101).abs_diff(10_000_000) < 20_000 && reader.stored_bytes_from(101) < 500_000);
    }
    // A read from the last stream does not depend on the first.
    vfs.flip(&wal.active().path, 5_000, 1);
    assert!(matches!(wal.reader().read(50, 51, 1), Err(WalError::Gap { .. })));
    assert!(wal.reader().read_after(190).unwrap() == entries[190..]);
    assert!(matches!(Wal::inspect(&vfs, Path::new(DIR)), Err(WalError::Corrupt { .. })));
}

#[test]
fn a_stream_does_not_depend_on_released_segments() {
    let (_, mut wal) = create(8 << 10);
    let entries = fill(&mut wal, 200, 1_000);
    wal.release(150).unwrap();
    let first = wal.reader().range().0;
    assert!(first > 100 && wal.reader().read_after(first - 1).unwrap() == entries[first as usize - 1..]);
}
