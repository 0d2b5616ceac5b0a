//! Tests checksums and multi-pass key counting.

use cetera_proto::authpb::Permission;
use cetera_rng::Rng;
use cetera_storage::revision::Revision;
use cetera_storage::revlog::Record;

use super::*;
use crate::file::{Database, ReadError};
use crate::schema::{Meta, Role, Tables, tables::TABLES_BYTES_MAX};

/// Builds a snapshot with random puts and deletes. Returns it with the number of live keys.
fn snapshot(keys: u64, changes: i64) -> (Vec<u8>, u64) {
    let mut rng = Rng::new(3);
    let mut live = std::collections::BTreeSet::new();
    let records: Vec<_> = (2..changes)
        .map(|main| {
            let key = rng.below(keys) as u32;
            let tombstone = live.contains(&key) && rng.coin();
            if tombstone {
                live.remove(&key)
            } else {
                live.insert(key)
            };
            (Revision::new(main, 0), tombstone, [&[10, 4][..], &key.to_le_bytes()].concat())
        })
        .collect();
    let meta = Meta { scheduled_compact: Some(changes * 2 / 3), ..Meta::default() };
    let mut planner = Planner::new(Tables { meta, ..Tables::default() }).unwrap();
    for (revision, tombstone, payload) in &records {
        planner.record(*revision, *tombstone, payload.len()).unwrap();
    }
    let plan = planner.finish().unwrap();
    let mut writer = plan.writer(Vec::new()).unwrap();
    for (revision, tombstone, payload) in &records {
        writer.record(&Record { revision: *revision, tombstone: *tombstone, payload }).unwrap();
    }
    (writer.finish().unwrap(), live.len() as u64)
}

#[test]
#[ignore = "slow: run ./scripts/test --all"]
fn live_keys_are_counted_under_any_memory_limit() {
    let (file, live) = snapshot(3_000, 9_000);
    let database = Database::open(&file[..]).unwrap();
    for keys_max in [usize::MAX, 1_000, 37] {
        assert_eq!(Status::read_with(&database, keys_max).unwrap().total_keys, live, "{keys_max} keys at a time");
    }
}

#[test]
fn the_hash_does_not_depend_on_the_memory_limit() {
    let (file, _) = snapshot(300, 900);
    let database = Database::open(&file[..]).unwrap();
    let hash = |revision, keys_max| HashKv::read_with(&database, revision, keys_max).unwrap().unwrap();
    for revision in [0, 700] {
        assert_eq!(hash(revision, 37), hash(revision, usize::MAX));
    }
}

#[test]
fn the_checksum_is_verified_if_present() {
    let (mut file, _) = snapshot(10, 100);
    assert!(check_sum(&file[..]).unwrap());
    assert!(!check_sum(&file[..file.len() - SUM_BYTES]).unwrap(), "as in a data directory");
    assert!(!check_sum(&b""[..]).unwrap());
    let at = file.len() - 9_000;
    file[at] ^= 1;
    let Err(ReadError::Sum { expected, found }) = check_sum(&file[..]) else { panic!("a flipped bit is found") };
    assert!(file.ends_with(&expected) && expected != found);
}

/// D-13.
#[test]
#[ignore = "slow: run ./scripts/test --all"]
fn long_names_and_large_tables_are_read_back() {
    let permission = Permission { key: vec![b'k'; 1 << 20].into(), ..Permission::default() };
    let role =
        |n| Role { name: format!("{}{n:03}", "n".repeat(40_000)).into(), key_permission: vec![permission.clone()] };
    let roles: Vec<Role> = (0..TABLES_BYTES_MAX >> 20).map(role).collect();
    let plan = Planner::new(Tables { roles: roles.clone(), ..Tables::default() }).unwrap().finish().unwrap();
    let file = plan.writer(Vec::new()).unwrap().finish().unwrap();
    let mut read = Tables::read(&Database::open(&file[..]).unwrap()).unwrap().roles;
    read.sort_by(|a, b| a.name.cmp(&b.name));
    assert!(read == roles);
}
