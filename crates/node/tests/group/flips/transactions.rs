//! Damages the records of a transaction that the write-ahead log (WAL) cannot replay.

use std::path::Path;

use cetera_proto::etcdserverpb::{self as pb, InternalRaftRequest as Request, request_op::Request::RequestPut};
use cetera_storage::vfs::{MemoryVfs, Vfs as _};

use super::{Stopped, WAL, assert_warns, copy, fields, files, put, spoil, with_old_damage};

/// Writes revision 6 as record 1, and a transaction as records 2 to 5.
fn stopped(is_last: bool) -> (Stopped, MemoryVfs) {
    let operation = |key| pb::RequestOp { request: put(key, "together", 0).put.map(|it| RequestPut(*it)) };
    let txn = pb::TxnRequest { success: ["a", "b", "c", "d"].map(operation).into(), ..Default::default() };
    let mut requests = vec![put("d", "earlier", 0), Request { txn: Some(txn.into()), ..Default::default() }];
    requests.extend((!is_last).then(|| put("last", "value", 0)));
    let (mut stopped, _) = with_old_damage(1, requests);
    stopped.cluster.stop(0);
    let disk = copy(&stopped.cluster.hosts[0].vfs);
    (stopped, disk)
}

fn write(disk: &MemoryVfs, path: &Path, at: usize, bytes: &[u8]) {
    disk.open(path).and_then(|file| file.write_at(&[bytes], at as u64)).expect("a file");
}

#[test]
fn every_lost_key_that_a_record_still_shows_is_named() {
    for is_last in [false, true] {
        let (stopped, disk) = stopped(is_last);
        let records = &fields(&disk)["record put crc"][2..6];
        spoil(&disk, WAL, "together");
        // The checksum, the length and the revision of one record, and the checksums of several.
        for (field, count) in [(0, 1), (4, 1), (8, 1), (0, 2), (0, 3)] {
            for damaged in records.windows(count) {
                let disk = copy(&disk);
                damaged.iter().for_each(|(path, range)| write(&disk, path, range.start + field, &[0; 4]));
                let (lost, salvaged) = stopped.salvage_losing(&disk, &format!("{field} of {damaged:?}"), count);
                let is_flagged = salvaged.problems.iter().any(|it| it.starts_with("revision 7 may be only part"));
                assert!(lost > 0 && is_flagged, "{:?}", salvaged.problems);
            }
        }
    }
}

#[test]
fn every_lost_key_that_an_entry_still_shows_is_named() {
    let (stopped, disk) = stopped(true);
    let (path, range) = &fields(&disk)["record put crc"][4];
    disk.open(path).and_then(|file| file.set_len(range.start as u64)).expect("a file");
    spoil(&disk, WAL, "earlier");
    assert_eq!(stopped.salvage_losing(&disk, "half of the records", 2).0, 2);
    spoil(&disk, WAL, "together");
    assert_warns(&disk, r#"has its changes to "a", "b", and a key that neither log still shows cannot be named"#);
}

#[test]
fn the_keys_of_an_omitted_transaction_are_named() {
    let (stopped, disk) = stopped(true);
    let (path, range) = &fields(&disk)["last write"][0];
    write(&disk, path, range.start, &vec![0; files(&disk, WAL)[path].len() - range.start]);
    assert_eq!(stopped.salvage_losing(&disk, "a WAL that is behind", 4).0, 4);
    spoil(&disk, super::LOG, "together");
    assert_eq!(stopped.salvage_losing(&disk, "and a corrupt record", 4).0, 4);
}
