//! Tests round trips of random files and the handling of corrupt files.

use cetera_rng::Rng;

use super::format::{ELEMENT, Meta, PAGE_HEADER, u16_at, u32_at, u64_at};
use super::*;

type Bucket = (Vec<u8>, Vec<(Vec<u8>, Vec<u8>)>);

fn plan(buckets: &[Bucket], page_bytes: usize) -> Plan {
    let mut planner = Planner::with_page_bytes(page_bytes);
    for (name, entries) in buckets {
        planner.bucket(name).unwrap();
        entries.iter().for_each(|(key, value)| planner.entry(key, value.len()).unwrap());
    }
    planner.finish().unwrap()
}

fn write(buckets: &[Bucket], page_bytes: usize) -> Vec<u8> {
    let plan = plan(buckets, page_bytes);
    let mut writer = Writer::new(&plan, Vec::new()).unwrap();
    for (name, entries) in buckets {
        writer.bucket(name).unwrap();
        entries.iter().for_each(|(key, value)| writer.entry(key, value).unwrap());
    }
    let file = writer.finish().unwrap();
    assert_eq!(file.len() as u64, plan.file_bytes());
    file
}

fn read(file: &[u8]) -> Result<Vec<Bucket>, ReadError> {
    let mut buckets: Vec<Bucket> = Vec::new();
    Database::open(file)?.check(|name, entry| {
        match entry {
            None => buckets.push((name.to_vec(), Vec::new())),
            Some(Entry { key, value }) => {
                buckets.last_mut().expect("a bucket was begun").1.push((key.to_vec(), value.to_vec()));
            }
        }
        Ok(())
    })?;
    Ok(buckets)
}

fn random_bytes(rng: &mut Rng, bytes: u64) -> Vec<u8> {
    (0..bytes).map(|_| rng.next_u64() as u8).collect()
}

/// Generates buckets with varying numbers and sizes of entries.
fn random_buckets(rng: &mut Rng) -> Vec<Bucket> {
    let mut names: Vec<_> = (0..rng.below(5)).map(|at| vec![b'a' + at as u8; 1 + rng.below(40) as usize]).collect();
    names.dedup();
    let keys = [1, 17, 300, 5_000, 32_700][rng.below(5) as usize];
    let values = [0, 10, 1_000, 70_000][rng.below(4) as usize];
    let count = 1 + [3, 200, 4_000][rng.below(3) as usize] / (1 + (keys + values) / 50);
    let mut bucket = |name| {
        let mut entries = std::collections::BTreeMap::new();
        for _ in 0..rng.below(count) {
            let key_bytes = rng.within(1, keys + 4);
            let value_bytes = rng.below(values + 1);
            entries.insert(random_bytes(rng, key_bytes), random_bytes(rng, value_bytes));
        }
        (name, entries.into_iter().collect())
    };
    names.into_iter().map(&mut bucket).collect()
}

#[test]
fn written_files_round_trip() {
    for seed in 0..300 {
        let mut rng = Rng::new(seed);
        let buckets = random_buckets(&mut rng);
        let page_bytes = [1 << 10, 4 << 10, 64 << 10][rng.below(3) as usize];
        let file = write(&buckets, page_bytes);
        assert_eq!(read(&file).unwrap(), buckets, "seed {seed}");
        let database = Database::open(&file[..]).unwrap();
        assert!(database.entries(b"nobody").unwrap().is_none());
        for (name, entries) in &buckets {
            let mut found = database.entries(name).unwrap().expect("it is there");
            for (key, value) in entries {
                assert_eq!(found.next().unwrap(), Some(Entry { key, value }));
            }
            assert_eq!(found.next().unwrap(), None);
        }
    }
}

/// Returns three buckets with many small entries and a few multi-page ones, covering all tree shapes in few pages.
fn small() -> Vec<Bucket> {
    let numbered = |count: u32, bytes: usize| {
        (0..count).map(|at| (at.to_be_bytes().to_vec(), vec![at as u8; bytes + at as usize % 7])).collect()
    };
    let long = vec![(b"long".to_vec(), vec![1; 2_500]), (b"longer".to_vec(), vec![2; 1_500])];
    vec![(b"few".to_vec(), numbered(3, 4)), (b"long".to_vec(), long), (b"many".to_vec(), numbered(4_000, 2))]
}

/// Returns each page's start, its kind, and the end of the region in which every bit is significant. A branch's keys
/// only have to separate its children, and need not equal their keys.
fn pages(file: &[u8], page_bytes: usize) -> Vec<(usize, u16, usize)> {
    let (mut at, mut pages) = (0, Vec::new());
    while at < file.len() {
        let (kind, count) = (u16_at(file, at + 8), usize::from(u16_at(file, at + 10)));
        let element = at + 16 * count;
        let end = match kind {
            _ if count == 0 => at + 16,
            1 => element + 16,
            _ => element + (4..16).step_by(4).map(|field| u32_at(file, element + field) as usize).sum::<usize>(),
        };
        pages.push((at, kind, end));
        at += page_bytes * (1 + u32_at(file, at + 12) as usize);
    }
    pages
}

#[test]
#[ignore = "slow: run ./scripts/test --all"]
fn a_flipped_byte_fails_the_read_or_changes_its_result() {
    let (buckets, mut rng) = (small(), Rng::new(1));
    let file = write(&buckets, 1 << 10);
    assert!(file.len() > 60 << 10, "several levels");
    let (mut errors, pages) = (0, pages(&file, 1 << 10));
    for at in 0..file.len() {
        // Corrupt the headers and first elements more often than the rest.
        if !rng.chance(if at % (1 << 10) < 80 { 20 } else { 1 }) {
            continue;
        }
        let mut damaged = file.clone();
        damaged[at] ^= 1 << rng.below(8);
        match read(&damaged) {
            Err(error) => {
                errors += 1;
                assert!(!error.to_string().is_empty());
            }
            // One valid meta page is enough, and the directory holds bucket sequences, which etcd does not use.
            Ok(read) => {
                let (.., end) = pages[pages.partition_point(|(begin, ..)| *begin <= at) - 1];
                let is_number = at > file.len() - (1 << 10) + PAGE_HEADER + 3 * ELEMENT;
                assert!(read != buckets || at < 2 << 10 || at >= end || is_number, "byte {at}");
            }
        }
    }
    assert!(errors > 1_000, "{errors}");
}

#[test]
fn a_truncated_file_is_reported() {
    let file = write(&small(), 1 << 10);
    for bytes in 0..file.len() {
        let error = read(&file[..bytes]).expect_err("the end is missing");
        let is_told = matches!(error, ReadError::CutOff { .. } | ReadError::Foreign { .. });
        assert!(is_told && (bytes < 1 << 10 || matches!(error, ReadError::CutOff { .. })), "{bytes}: {error}");
    }
}

#[test]
fn cycles_and_shared_pages_are_rejected() {
    let page_bytes = 1 << 10;
    let file = write(&small(), page_bytes);
    let count = file.len() / page_bytes;
    let branches: Vec<_> = pages(&file, page_bytes).into_iter().filter(|(_, kind, _)| *kind == 1).collect();
    assert!(branches.len() > 2, "there are branches over branches");
    for (branch, ..) in branches {
        for (element, child) in (0..2).flat_map(|element| (0..count + 2).map(move |child| (element, child))) {
            let at = branch + 16 + element * 16 + 8;
            if u64_at(&file, at) == child as u64 {
                continue;
            }
            let mut damaged = file.clone();
            damaged[at..at + 8].copy_from_slice(&(child as u64).to_le_bytes());
            assert!(matches!(read(&damaged), Err(ReadError::Page { .. })), "at {branch}, to {child}");
        }
    }
}

#[test]
fn either_meta_page_is_enough() {
    let file = write(&small(), 2 << 10);
    for meta in [0, 2 << 10] {
        let mut torn = file.clone();
        torn[meta + 16..meta + 80].fill(0);
        assert_eq!(read(&torn).unwrap(), small());
    }
    let mut torn = file.clone();
    torn[16] = 0;
    torn[(2 << 10) + 75] ^= 1;
    assert!(matches!(read(&torn), Err(ReadError::Foreign { flaw: Flaw::NotMeta, .. })));
}

/// A crash between writing the data and the meta page must leave the older transaction readable.
#[test]
fn the_last_committed_transaction_is_read() {
    let (old, new) = (small(), vec![(b"new".to_vec(), vec![(b"key".to_vec(), vec![3; 900])])]);
    let (mut file, other) = (write(&old, 1 << 10), write(&new, 1 << 10));
    // Append the new transaction's pages after the old ones.
    let moved = file.len() as u64 / 1024 - 3;
    for page in other[3 << 10..].chunks(1 << 10) {
        let at = file.len();
        file.extend_from_slice(page);
        let id = u64_at(page, 0) + moved;
        file[at..at + 8].copy_from_slice(&id.to_le_bytes());
    }
    let directory = file.len() - 1024;
    let value = directory + 16 + 16 + b"new".len();
    let root = u64_at(&file, value) + moved;
    file[value..value + 8].copy_from_slice(&root.to_le_bytes());
    let pages = file.len() as u64 / 1024;
    let meta = Meta { page_bytes: 1 << 10, root: pages - 1, free_list: u64::MAX, pages, transaction: 3 };
    let torn = file.clone();
    file[1024..1024 + 80].copy_from_slice(&meta.encode(1));
    assert_eq!(read(&file).unwrap(), new);
    assert_eq!(read(&torn).unwrap(), old);
}

#[test]
fn foreign_files_are_reported() {
    let text = |bytes: &[u8]| read(bytes).unwrap_err().to_string();
    assert_eq!(text(b""), "not an etcd database, but an empty file");
    assert_eq!(text(b"\x1f\x8b\x08\0"), "not an etcd database, but a gzip file; decompress it first");
    assert_eq!(text(&[7; 9_000]), "not an etcd database: bbolt header not found");
}

#[test]
fn the_writer_rejects_input_that_would_be_unreadable() {
    let mut planner = Planner::new();
    assert!(matches!(planner.entry(b"a", 1), Err(WriteError::NoBucket)));
    planner.bucket(b"b").unwrap();
    assert!(matches!(planner.entry(b"", 1), Err(WriteError::KeyLength(0))));
    assert!(matches!(planner.entry(&[0; KEY_BYTES_MAX + 1], 1), Err(WriteError::KeyLength(_))));
    assert!(matches!(planner.entry(b"a", VALUE_BYTES_MAX + 1), Err(WriteError::ValueLength(_))));
    planner.entry(b"b", 1).unwrap();
    assert!(matches!(planner.entry(b"b", 1), Err(WriteError::Order(_))));
    planner.bucket(b"a").unwrap();
    assert!(matches!(planner.finish(), Err(WriteError::Order(_))));
}

#[test]
fn writes_that_deviate_from_the_plan_fail() {
    let plan = plan(&[(b"a".to_vec(), vec![(b"k".to_vec(), vec![0; 2_000])])], 4 << 10);
    let write = |bytes: usize| {
        let mut out = Vec::new();
        let mut writer = Writer::new(&plan, &mut out).unwrap();
        writer.bucket(b"a").unwrap();
        let written = writer.entry(b"k", &vec![0; bytes]).and_then(|()| writer.finish().map(drop));
        (written, out.len() as u64)
    };
    assert!(write(2_000).0.is_ok());
    for bytes in [0, 10_000] {
        let (written, len) = write(bytes);
        assert!(matches!(written, Err(WriteError::NotAsPlanned)), "{bytes}");
        assert!(len <= plan.file_bytes());
    }
}

/// The file was written by bbolt 1.5.0 in three transactions with 1 KiB pages, and has a non-empty free list.
#[test]
fn reads_a_bbolt_file_with_free_pages() {
    let file = include_bytes!("../../tests/data/bbolt-1.5.0.db");
    let large = (0..60).filter(|number| number % 3 != 2).map(|number| (format!("key-{number:02}").into(), vec![0; 90]));
    let buckets: [Bucket; 3] = [
        (b"empty".to_vec(), Vec::new()),
        (b"large".to_vec(), large.collect()),
        (b"small".to_vec(), vec![(b"round".to_vec(), b"2".to_vec())]),
    ];
    assert_eq!(read(file).unwrap(), buckets);

    let database = Database::open(&file[..]).unwrap();
    let (list, root) = (database.file.meta.free_list, database.file.meta.root);
    let at = list as usize * 1024;
    let damaged = |at: usize, byte: u8| {
        let mut damaged = file.to_vec();
        damaged[at] = byte;
        read(&damaged).unwrap_err()
    };
    let count = file[at + 10];
    assert!(count > 2, "there are free pages");
    let free = u64_at(file, at + PAGE_HEADER + 8 * (usize::from(count) - 1));
    let is_lost = |error: ReadError| matches!(error, ReadError::Page { page, flaw: Flaw::Lost(lost) } if (page, lost) == (list, free));
    assert!(is_lost(damaged(at + 10, count - 1)));
    let is_freed = |error: ReadError| matches!(error, ReadError::Page { flaw: Flaw::Freed(page), .. } if page == root);
    assert!(is_freed(damaged(at + PAGE_HEADER, root as u8)));
}
