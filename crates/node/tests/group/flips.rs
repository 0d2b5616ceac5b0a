//! Flips one bit in each kind of file and record of a stopped member, with and without compression.
//!
//! The member must serve exactly the acknowledged data or report the damage. In a cluster, it must then be repaired.
//! Alone, a salvage must keep what another copy has, and name every key that it loses. `SEED` selects other bits.

mod lost_end;
mod transactions;

use std::collections::BTreeMap;
use std::ops::Range;
use std::path::{Path, PathBuf};

use cetera_mvcc::KeyValueRef;
use cetera_node::salvage::{Options, Salvaged, salvage};
use cetera_proto::etcdserverpb::{self as pb, InternalRaftRequest as Request};
use cetera_rng::Rng;
use cetera_state::version::COMPRESSION_FEATURE_LEVEL;
use cetera_storage::vfs::memory::{Fault, FaultError, Op};
use cetera_storage::vfs::{MemoryVfs, Vfs as _};
use cetera_storage::wal::Wal;

use crate::group::harness::{Cluster, put};
use crate::group::ownership::files;

const LOG: &str = "/data/member/log";
const WAL: &str = "/data/member/wal";
/// The most keys that one corrupt record may cost, according to the manual.
const LOST_KEYS_MAX: usize = 64;

/// The encoded pair of each live key.
type Keys = BTreeMap<Vec<u8>, Vec<u8>>;

struct Stopped {
    cluster: Cluster,
    disks: Vec<MemoryVfs>,
    keys: Keys,
}

/// The entries that the write-ahead log (WAL) keeps.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Kept {
    Recent,
    All,
    /// All, but they do not describe the whole state.
    SinceRestore,
}

impl Stopped {
    /// Writes every kind of record, before and after a checkpoint.
    fn new(members: usize, compression: bool, kept: Kept) -> Self {
        let mut cluster = Cluster::with_checkpoints(members, 24 << 10);
        (cluster.compression, cluster.keeps_wal) = (compression, kept != Kept::Recent);
        if kept == Kept::SinceRestore {
            cluster.restore(0, "/pods/0");
        }
        cluster.restart();
        let leader = cluster.elect(None);
        let level = pb::FeatureLevelSetRequest { level: COMPRESSION_FEATURE_LEVEL };
        cluster.propose(leader, Request { feature_level_set: Some(level), ..Default::default() });
        cluster.grant(leader, 7, 1 << 20);
        cluster.tick(2);
        let text: String = (0..40).map(|at| format!("metadata.field{at};")).collect();
        let pods = if members == 1 { 80 } else { 40 };
        for number in 0..pods {
            cluster.propose(leader, put(&format!("/pods/{number}"), &format!("{text}{number}"), number % 2 * 7));
            if number % 5 == 1 {
                let key = format!("/pods/{}", number - 1).into();
                let delete = pb::DeleteRangeRequest { key, ..Default::default() };
                cluster.propose(leader, Request { delete_range: Some(delete.into()), ..Default::default() });
                cluster.put(leader, &format!("/small/{}", number % 4), &number.to_string());
            }
            cluster.settle();
            if number == 10 {
                cluster.compact(leader);
            }
        }
        // This put reads an old record, and the lease exists only in the WAL.
        let touch = pb::PutRequest { key: "/pods/1".into(), ignore_value: true, ..Default::default() };
        cluster.propose(leader, Request { put: Some(touch.into()), ..Default::default() });
        cluster.grant(leader, 8, 1 << 20);
        cluster.put(leader, "last", "acknowledged");
        cluster.tick(3);
        let keys = served(&cluster, 0);
        assert_eq!(keys.len() as i64, pods / 5 * 4 + 5);
        (0..members).for_each(|at| cluster.stop(at));
        Self { disks: cluster.hosts.iter().map(|host| host.vfs.outlive()).collect(), cluster, keys }
    }

    /// Returns a copy of the first disk for each kind of field, with `bits` adjacent bits flipped in one such field.
    fn damaged(&self, bits: u32) -> Vec<(String, MemoryVfs)> {
        let mut rng = Rng::new(std::env::var("SEED").map_or(1, |seed| seed.parse().expect("a number")));
        let fields = fields(&self.disks[0]);
        for kind in ["record frame body", "record delta body", "batch with flags 8 body"] {
            assert_eq!(fields.contains_key(kind), self.cluster.compression, "{kind}: {:?}", fields.keys());
        }
        assert!(fields.contains_key("checkpoint chunk 13") && fields.contains_key("record tombstone body"));
        let damage = |(kind, places): (String, Vec<(PathBuf, Range<usize>)>)| {
            let (path, range) = &places[rng.below(places.len() as u64) as usize];
            let at = range.start as u64 + rng.below(range.len() as u64);
            let (disk, mask) = (copy(&self.disks[0]), ((1_u8 << bits) - 1).rotate_left(rng.below(8) as u32));
            disk.flip(path, at, mask);
            (format!("{kind}: {} at {at}, mask {mask}, compression {}", path.display(), self.cluster.compression), disk)
        };
        fields.into_iter().map(damage).collect()
    }

    fn start(&mut self, disk: &MemoryVfs) -> Result<(), String> {
        self.cluster.queue.clear();
        (0..self.disks.len()).rev().try_for_each(|at| {
            self.cluster.wipe(at);
            self.cluster.hosts[at].vfs = copy(if at == 0 { disk } else { &self.disks[at] });
            self.cluster.try_start(at)
        })
    }

    /// Salvages a disk, checks that each missing or outdated key is named, and returns their number.
    fn salvage(&self, disk: &MemoryVfs, what: &str) -> (usize, Salvaged) {
        self.salvage_losing(disk, what, if self.cluster.compression { LOST_KEYS_MAX } else { 1 })
    }

    fn salvage_losing(&self, disk: &MemoryVfs, what: &str, lost_max: usize) -> (usize, Salvaged) {
        let salvaged = salvage(disk, Path::new("/data"), Options::default()).expect(what);
        let mut keys = Keys::new();
        for (tombstone, payload) in records(&salvaged) {
            let key = KeyValueRef::decode(&payload).expect("a pair").key.to_vec();
            _ = if tombstone { keys.remove(&key) } else { keys.insert(key, payload) };
        }
        let extra = keys.keys().filter(|key| !self.keys.contains_key(*key));
        let lost: Vec<_> = self.keys.keys().chain(extra).filter(|key| keys.get(*key) != self.keys.get(*key)).collect();
        let report = salvaged.problems.join("\n");
        for key in lost.iter().map(|key| key.escape_ascii()) {
            assert!(report.contains(&format!("key \"{key}\"")), "{what}: {key} is not named in: {report}");
        }
        assert!(lost.len() <= lost_max, "{what}: {report}");
        (lost.len(), salvaged)
    }
}

fn copy(disk: &MemoryVfs) -> MemoryVfs {
    let copy = MemoryVfs::new();
    for (path, bytes) in files(disk, "/") {
        copy.create_dir_all(path.parent().expect("a directory")).expect("room");
        copy.create(&path).and_then(|file| file.write_at(&[&bytes], 0)).expect("room");
    }
    copy
}

fn served(cluster: &Cluster, at: usize) -> Keys {
    let view = &cluster.published(at).view;
    view.live(b"\0", b"\0").map(|(key, it)| (key.to_vec(), view.at(it.location).expect("readable").into())).collect()
}

fn records(salvaged: &Salvaged) -> Vec<(bool, Vec<u8>)> {
    let mut records = Vec::new();
    let read = salvaged.each_record(&mut |record| {
        records.push((record.tombstone, record.payload.to_vec()));
        Ok(())
    });
    read.map(|()| records).expect("readable")
}

/// Parses the files as the manual describes them, and returns the places of each kind of field.
fn fields(disk: &MemoryVfs) -> BTreeMap<String, Vec<(PathBuf, Range<usize>)>> {
    let mut fields = BTreeMap::<_, Vec<_>>::new();
    let mut last = BTreeMap::new();
    for (path, bytes) in files(disk, "/data") {
        let name = path.file_name().expect("a name").to_string_lossy();
        let file = if name.ends_with(".wal") { "wal" } else { name.split("-0").next().expect("a name") };
        let word = |at: usize| u32::from_le_bytes(*bytes[at..].first_chunk().unwrap_or(&[0; 4])) as usize;
        // Adds consecutive fields, given by their ends, and returns the end of the last.
        let mut add = |kind: &str, mut at: usize, parts: &[(&str, usize)]| {
            let start = at;
            for (part, end) in parts {
                let range = std::mem::replace(&mut at, start + end)..start + end;
                if !range.is_empty() {
                    fields.entry(format!("{kind} {part}")).or_default().push((path.clone(), range));
                }
            }
            at
        };
        let header = |len| [("magic", 8), ("format", 12), ("header", len)];
        let mut at = 0;
        match file {
            "wal" => {
                at = add(file, 0, &header(48));
                at = add(file, at, &[("padding", 4096 - at)]);
                while bytes[at..].starts_with(b"cwb1") && word(at + 8) == word(16) {
                    let len = 64 + word(at + 20).next_multiple_of(8);
                    last.insert(if word(at + 44) > 0 { "last write" } else { "seal" }, (path.clone(), at..at + len));
                    let parts = [("start", 20), ("length", 24), ("header", 64), ("body", len)];
                    at = add(&format!("batch with flags {}", word(at + 60)), at, &parts);
                }
            }
            "segment" => {
                at = add(file, 0, &header(32));
                while at + 20 < bytes.len() && word(at + 4) != 0 {
                    let kind = match (word(at + 16) >> 31, word(at + 4) >> 31) {
                        (1, _) => "record tombstone",
                        (_, 0) => "record put",
                        _ if word(at + 28) == 0 => "record frame",
                        _ => "record delta",
                    };
                    let len = 20 + word(at + 4) % (1 << 31);
                    last.entry("record at the start").or_insert((path.clone(), at..at + len));
                    last.insert("record at the end", (path.clone(), at..at + len));
                    at = add(kind, at, &[("crc", 4), ("length", 8), ("revision", 20), ("start", 28), ("body", len)]);
                }
            }
            "checkpoint" => {
                at = add(file, 0, &header(24));
                while at < bytes.len() {
                    at = add(file, at, &[(&format!("chunk {:x}", bytes[at + 8]), 9 + word(at + 4))]);
                }
            }
            _ => {}
        }
        add(file, at, &[("rest", bytes.len() - at)]);
    }
    fields.extend(last.into_iter().map(|(kind, place)| (kind.to_owned(), vec![place])));
    fields
}

/// A higher number in `member/format` cannot be told from the data of a newer release.
fn looks_newer(what: &str, started: &Result<(), String>) -> bool {
    what.starts_with("format") && started.as_ref().is_err_and(|error| error.contains("is newer than"))
}

#[test]
#[ignore = "slow: run ./scripts/test --all"]
fn a_sole_member_serves_its_data_or_reports_damage_and_is_salvaged() {
    for compression in [false, true] {
        let mut stopped = Stopped::new(1, compression, Kept::Recent);
        for (what, disk) in stopped.damaged(1) {
            match stopped.start(&disk) {
                started if looks_newer(&what, &started) => continue,
                Ok(()) => {
                    stopped.cluster.elect(None);
                    assert!(served(&stopped.cluster, 0) == stopped.keys, "{what}");
                }
                Err(error) => assert!(error.contains("snapshot salvage"), "{what}: {error}"),
            }
            // An operator salvages what the failed start has left.
            let (lost, salvaged) = stopped.salvage(&copy(&stopped.cluster.hosts[0].vfs), &what);
            assert!(lost == 0 && salvaged.state.leases().count() == 2, "{what}: {:?}", salvaged.problems);
            if what.starts_with("record") {
                files(&disk, WAL).keys().for_each(|path| disk.remove(path).expect("a file"));
                stopped.salvage(&disk, &what);
            }
        }
    }
}

#[test]
#[ignore = "slow: run ./scripts/test --all"]
fn a_salvage_rebuilds_every_record_that_the_wal_has() {
    for (compression, kept) in [(true, Kept::All), (true, Kept::SinceRestore), (false, Kept::SinceRestore)] {
        let stopped = Stopped::new(1, compression, kept);
        let history = records(&stopped.salvage(&stopped.disks[0], "intact").1);
        let mut cases = stopped.damaged(2);
        cases.retain(|(what, _)| what.starts_with("record"));
        if kept == Kept::All {
            let disk = copy(&stopped.disks[0]);
            files(&disk, "/data/member/checkpoint").keys().for_each(|path| disk.flip(path, 30, 1));
            cases.push(("every checkpoint".to_owned(), disk));
        }
        for (what, disk) in cases {
            let (_, salvaged) = stopped.salvage(&disk, &what);
            assert!(salvaged.problems.is_empty(), "{what}, {kept:?}: {:?}", salvaged.problems);
            assert!(records(&salvaged) == history, "{what}, {kept:?}");
        }
    }
}

#[test]
#[ignore = "slow: run ./scripts/test --all"]
fn wider_damage_to_the_wal_costs_no_key() {
    for compression in [false, true] {
        let stopped = Stopped::new(1, compression, Kept::All);
        let disk = copy(&stopped.disks[0]);
        disk.flip(&fields(&disk)["wal header"][0].0, 20, 3);
        assert_eq!(stopped.salvage(&disk, "the oldest header").1.problems, [""; 0]);
        let is_batch = |what: &str| what.starts_with("batch") || what.starts_with("last write");
        for (what, disk) in stopped.damaged(2).iter().filter(|(what, _)| is_batch(what)) {
            let (lost, salvaged) = stopped.salvage(disk, what);
            // The damage is after the last grant, or long before the checkpoint.
            let keeps_leases = what.starts_with("last") || what.contains("01.wal") || salvaged.problems.is_empty();
            assert!(lost == 0 && (!keeps_leases || salvaged.state.leases().count() == 2), "{what}");
        }
    }
}

#[test]
#[ignore = "slow: run ./scripts/test --all"]
fn a_member_of_a_cluster_repairs_itself() {
    for compression in [false, true] {
        let mut stopped = Stopped::new(3, compression, Kept::Recent);
        for (what, disk) in stopped.damaged(1) {
            match stopped.start(&disk) {
                started if looks_newer(&what, &started) => continue,
                started => started.expect(&what),
            }
            let cluster = &mut stopped.cluster;
            assert_eq!(cluster.published(0).fenced, cluster.hosts[0].report.corruption.is_some(), "{what}");
            let deadline_ms = cluster.now_ms + 60_000;
            while cluster.published(0).fenced {
                assert!(cluster.now_ms < deadline_ms, "{what}: still fenced");
                cluster.tick(1);
            }
            assert!(served(cluster, 0) == stopped.keys, "{what}");
            cluster.stop(0);
            cluster.start(0);
            assert!(!cluster.published(0).fenced && served(cluster, 0) == stopped.keys, "{what}");
        }
    }
}

/// Flips two bits in the first occurrence of `text` in a directory.
fn spoil(disk: &MemoryVfs, dir: &str, text: &str) {
    let find = |bytes: &[u8]| bytes.windows(text.len()).position(|it| it == text.as_bytes());
    let (path, at) = files(disk, dir).into_iter().find_map(|(path, bytes)| Some((path, find(&bytes)?))).expect(text);
    disk.flip(&path, at as u64, 3);
}

#[test]
fn a_salvage_names_the_keys_whose_deletion_is_lost() {
    let mut cluster = Cluster::new(1);
    cluster.elect(None);
    cluster.grant(0, 7, 1 << 20);
    for (key, lease) in [("deleted", 0), ("leased", 7), ("intact", 0), ("spoiled", 0)] {
        cluster.propose(0, put(key, "value", lease));
        cluster.settle();
    }
    let delete = pb::DeleteRangeRequest { key: "d".into(), range_end: "e".into(), prev_kv: false };
    cluster.propose(0, Request { delete_range: Some(delete.into()), ..Default::default() });
    cluster.propose(0, Request { lease_revoke: Some(pb::LeaseRevokeRequest { id: 7 }.into()), ..Default::default() });
    cluster.tick(3);
    let disk = copy(&cluster.hosts[0].vfs);
    spoil(&disk, WAL, "spoiled");
    files(&disk, LOG).keys().for_each(|path| disk.remove(path).expect("a file"));
    let report = salvage(&disk, Path::new("/data"), Options::default()).expect("a state").problems.join("\n");
    let named = ["deleted", "leased", "intact"].map(|key| report.contains(&format!("key \"{key}\"")));
    assert_eq!(named, [true, true, false], "{report}");
}

#[test]
fn a_quarantine_with_a_cut_wal_trusts_only_committed_entries() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.elect(None);
    cluster.tick(3);
    cluster.isolate(leader, true);
    for key in ["uncommitted", "spoiled", "last"] {
        cluster.put(leader, key, "value");
        cluster.settle();
    }
    let disk = copy(&cluster.hosts[leader].vfs);
    let applied = Wal::inspect(&disk, Path::new(WAL)).expect("intact").reader.range().1 - 2;
    let file = disk.create(&Path::new(WAL).join("applied-index")).expect("room");
    file.write_at(&[applied.to_string().as_bytes()], 0).expect("room");
    spoil(&disk, WAL, "spoiled");
    let salvaged = salvage(&disk, Path::new(WAL), Options::default()).expect("a state");
    assert!(records(&salvaged).is_empty() && !salvaged.problems.is_empty(), "{:?}", salvaged.problems);
}

#[test]
#[ignore = "slow: run ./scripts/test --all"]
fn records_are_rebuilt_from_the_streams_after_damage_to_the_wal() {
    let mut stopped = Stopped::new(1, true, Kept::All);
    // A restart begins a new stream.
    stopped.start(&copy(&stopped.disks[0])).expect("intact");
    stopped.cluster.elect(None);
    let mut rng = Rng::new(1);
    for number in 0..100 {
        let value: String = (0..200).map(|_| rng.below(1 << 30).to_string()).collect();
        stopped.cluster.put(0, &format!("/later/{number}"), &value);
        stopped.cluster.settle();
    }
    stopped.keys = served(&stopped.cluster, 0);
    stopped.cluster.stop(0);
    let disk = copy(&stopped.cluster.hosts[0].vfs);
    let (path, range) = &fields(&disk)["batch with flags 8 body"][0];
    disk.flip(path, range.start as u64, 3);
    spoil(&disk, LOG, "/later/50");
    assert_eq!(stopped.salvage(&disk, "both logs").0, 0);
}

#[test]
fn a_put_that_keeps_its_value_is_rebuilt_after_a_failed_put() {
    let mut cluster = Cluster::with_checkpoints(1, 4 << 10);
    cluster.keeps_wal = true;
    cluster.restore(0, "restored");
    cluster.restart();
    cluster.elect(None);
    cluster.put(0, "key", "inherited");
    cluster.propose(0, put("key", "no such lease", 9));
    let touch = pb::PutRequest { key: "key".into(), ignore_value: true, ..Default::default() };
    cluster.propose(0, Request { put: Some(touch.into()), ..Default::default() });
    for _ in 0..30 {
        cluster.put(0, "filler", &"x".repeat(1_000));
        cluster.tick(1);
    }
    let disk = copy(&cluster.hosts[0].vfs);
    (0..2).for_each(|_| spoil(&disk, LOG, "inherited"));
    let salvaged = salvage(&disk, Path::new("/data"), Options::default()).expect("a state");
    assert!(salvaged.problems.is_empty() && !salvaged.corruption.is_empty(), "{:?}", salvaged.problems);
}

#[test]
fn records_are_rebuilt_from_a_damaged_wal() {
    let stopped = Stopped::new(1, false, Kept::All);
    let disk = copy(&stopped.disks[0]);
    spoil(&disk, WAL, "/pods/18");
    spoil(&disk, LOG, "/pods/13");
    let corrected = copy(&stopped.disks[0]);
    let (path, range) = &fields(&corrected)["last write"][0];
    corrected.flip(path, range.start as u64 + 70, 1);
    for (path, range) in &fields(&corrected)["record put length"] {
        corrected.flip(path, range.start as u64 + 2, 3);
    }
    assert_eq!(stopped.salvage(&disk, "skipped").1.problems, [""; 0]);
    assert_eq!(stopped.salvage(&corrected, "corrected").0, 0);
}

/// Returns a transaction that compares the value of `old`, and puts the key of the chosen branch, if it has one.
fn compare_old(value: &'static str, branches: [Option<&str>; 2]) -> Request {
    let compare = vec![pb::Compare {
        target: pb::compare::CompareTarget::Value as i32,
        key: "old".into(),
        target_union: Some(pb::compare::TargetUnion::Value(value.into())),
        ..Default::default()
    }];
    let operation =
        |key| pb::RequestOp { request: put(key, value, 0).put.map(|it| pb::request_op::Request::RequestPut(*it)) };
    let [success, failure] = branches.map(|key| Vec::from_iter(key.map(operation)));
    Request { txn: Some(pb::TxnRequest { compare, success, failure }.into()), ..Default::default() }
}

/// Applies `requests` after a checkpoint, and damages the value of `old`, which only that checkpoint's records have.
fn with_old_damage(members: usize, requests: Vec<Request>) -> (Stopped, MemoryVfs) {
    let mut cluster = Cluster::new(members);
    cluster.verified_bytes = 0;
    (0..members).for_each(|at| cluster.restore(at, "old"));
    cluster.restart();
    let leader = cluster.elect(None);
    for request in requests {
        cluster.propose(leader, request);
        cluster.tick(2);
    }
    let (keys, disks) = (served(&cluster, 0), Vec::from_iter(cluster.hosts.iter().map(|host| copy(&host.vfs))));
    let disk = copy(&disks[0]);
    spoil(&disk, LOG, "restored");
    (Stopped { cluster, disks, keys }, disk)
}

fn writes_that_read_old() -> Vec<Request> {
    vec![
        compare_old("wrong", [Some("never"), None]),
        compare_old("restored", [Some("then"), Some("never")]),
        compare_old("wrong", [Some("never"), Some("else")]),
        Request { lease_grant: Some(pb::LeaseGrantRequest { id: 7, ttl: 1 << 20 }.into()), ..Default::default() },
        put("else", "overwritten", 7),
        put("last", "acknowledged", 0),
    ]
}

#[test]
fn a_start_keeps_the_records_that_it_cannot_rebuild() {
    let touch = pb::PutRequest { key: "old".into(), ignore_value: true, ..Default::default() };
    // A single request is above the saved commit index.
    let touch = vec![Request { put: Some(touch.into()), ..Default::default() }];
    for members in [1, 3] {
        for (requests, lost, leases) in [(writes_that_read_old(), 1, 1), (touch.clone(), 0, 0)] {
            let (mut stopped, disk) = with_old_damage(members, requests);
            match stopped.start(&disk) {
                Ok(()) => assert!(members > 1 && stopped.cluster.published(0).fenced),
                Err(error) => assert!(members == 1 && error.contains("snapshot salvage"), "{error}"),
            }
            let left = copy(&stopped.cluster.hosts[0].vfs);
            assert!(files(&left, LOG) == files(&disk, LOG));
            let (count, Salvaged { state, problems, .. }) = stopped.salvage(&left, "an old record");
            // The history is lost too.
            assert_eq!((count, state.leases().count(), problems.len()), (lost, leases, lost + 1), "{problems:?}");
        }
    }
}

#[test]
fn a_restored_member_without_its_checkpoint_does_not_start_empty() {
    let (mut stopped, _) = with_old_damage(1, vec![put("new", "value", 0)]);
    let disk = copy(&stopped.disks[0]);
    files(&disk, "/data/member/checkpoint").keys().for_each(|path| disk.remove(path).expect("a file"));
    assert!(stopped.start(&disk).is_err_and(|error| error.contains("snapshot salvage")));
    assert_eq!(stopped.salvage(&stopped.cluster.hosts[0].vfs, "no checkpoint").0, 0);
}

#[test]
fn leases_that_were_granted_after_damage_to_the_wal_are_salvaged() {
    let (stopped, _) = with_old_damage(1, writes_that_read_old());
    let disk = copy(&stopped.disks[0]);
    spoil(&disk, WAL, "then");
    let (lost, salvaged) = stopped.salvage(&disk, "the WAL");
    assert_eq!((lost, salvaged.state.leases().count()), (0, 1), "{:?}", salvaged.problems);
}

#[test]
fn without_a_revision_log_a_salvage_keeps_the_unconditional_writes_and_names_the_others() {
    let (_, disk) = with_old_damage(1, writes_that_read_old());
    files(&disk, LOG).keys().for_each(|path| disk.remove(path).expect("a file"));
    let salvaged = salvage(&disk, Path::new("/data"), Options::default()).expect("a state");
    let named: Vec<_> = salvaged.problems.iter().filter_map(|problem| problem.split('"').nth(1)).collect();
    assert_eq!(named, ["never", "then", "old"], "{:?}", salvaged.problems);
    assert_eq!((records(&salvaged).len(), salvaged.state.leases().count()), (2, 1));
}

#[test]
#[ignore = "slow: run ./scripts/test --all"]
fn every_failed_start_gives_a_remedy_and_keeps_the_revision_log() {
    let mut stopped = Stopped::new(1, false, Kept::Recent);
    let mut cases = stopped.damaged(3);
    for part in ["checkpoint/", "segment-", ".wal", "history"] {
        for len in [None, Some(0), Some(20)] {
            let disk = copy(&stopped.disks[0]);
            for path in files(&disk, "/data").keys().filter(|path| path.to_string_lossy().contains(part)) {
                len.map_or_else(|| disk.remove(path), |len| disk.open(path)?.set_len(len)).expect("a file");
            }
            cases.push((format!("{part} cut to {len:?}"), disk));
        }
    }
    for (what, disk) in cases {
        let started = stopped.start(&disk);
        if let (false, Err(error)) = (looks_newer(&what, &started), started) {
            let remedy = if what.starts_with("wal-id") { "delete this file" } else { "snapshot salvage" };
            assert!(error.contains(remedy), "{what}: {error}");
            let left = &stopped.cluster.hosts[0].vfs;
            assert!(files(left, LOG) == files(&disk, LOG), "{what}");
            salvage(left, Path::new("/data"), Options::default()).expect(&what);
        }
    }
}

#[test]
#[ignore = "slow: run ./scripts/test --all"]
fn a_damaged_member_starts_fenced_even_if_it_cannot_record_that() {
    let mut stopped = Stopped::new(3, false, Kept::Recent);
    let is_chosen = |what: &str| what.starts_with("last write") || what.starts_with("record at the start");
    for (what, mut disk) in stopped.damaged(1).into_iter().filter(|(what, _)| is_chosen(what)) {
        stopped.start(&disk).expect(&what);
        let cluster = &mut stopped.cluster;
        for _ in 0..2 {
            cluster.wipe(0);
            disk = copy(&disk);
            for operation in [Op::Create, Op::Rename] {
                disk.fail(Fault::always(operation, FaultError::Enospc).path("member/wrong-state"));
                disk.fail(Fault::always(operation, FaultError::Enospc).path("spare-marker"));
            }
            cluster.hosts[0].vfs = disk.clone();
            cluster.start(0);
            cluster.tick(60);
            assert!(cluster.published(0).fenced, "{what}");
        }
        disk.clear_faults();
        cluster.tick(300);
        assert!(!cluster.published(0).fenced && served(cluster, 0) == stopped.keys, "{what}");
        assert!(Wal::inspect(&disk, Path::new(WAL)).is_ok(), "{what}");
    }
}

#[test]
fn a_zeroed_block_at_the_end_of_the_wal_stops_the_start_and_is_salvaged() {
    let writes = (0..12).map(|number| put(&format!("key{number}"), &"x".repeat(500), 0));
    let (mut stopped, _) = with_old_damage(1, writes.collect());
    stopped.cluster.stop(0);
    let disk = copy(&stopped.cluster.hosts[0].vfs);
    let (path, range) = &fields(&disk)["last write"][0];
    // These segments have only one block of batches, so spare what follows the seal.
    let zeros = vec![0; fields(&disk)["seal"][0].1.end.max(range.end) - 4096];
    disk.open(path).and_then(|file| file.write_at(&[&zeros], 4096)).expect("a file");
    assert!(stopped.start(&disk).is_err_and(|error| error.contains("snapshot salvage")));
    let left = &stopped.cluster.hosts[0].vfs;
    assert!(files(left, LOG) == files(&disk, LOG) && files(left, WAL) == files(&disk, WAL));
    assert_eq!(stopped.salvage(left, "a zeroed block").0, 0);
}

#[test]
fn a_corrupt_record_that_the_replay_does_not_read_costs_no_write() {
    let mut stale = compare_old("restored", [Some("never"), Some("else")]);
    // The version is not 0.
    stale.txn.as_mut().expect("a txn").compare.insert(0, pb::Compare { key: "old".into(), ..Default::default() });
    let (mut stopped, disk) =
        with_old_damage(1, vec![stale, put("old", "new", 0), compare_old("new", [Some("then"), None])]);
    stopped.start(&disk).expect("a start");
    stopped.cluster.elect(None);
    assert!(served(&stopped.cluster, 0) == stopped.keys);
    files(&disk, LOG).keys().for_each(|path| disk.remove(path).expect("a file"));
    assert_eq!(stopped.salvage(&disk, "no revision log").0, 0);
}

fn spoil_tombstone(disk: &MemoryVfs) {
    let (path, range) = &fields(disk)["record tombstone body"][0];
    disk.flip(path, range.start as u64, 3);
}

#[test]
fn a_salvage_names_the_keys_of_a_transaction_whose_records_may_be_incomplete() {
    let mut both = compare_old("restored", [Some("then"), None]);
    let delete = pb::DeleteRangeRequest { key: "deleted key".into(), ..Default::default() };
    let request = Some(pb::request_op::Request::RequestDeleteRange(delete));
    both.txn.as_mut().expect("a txn").success.push(pb::RequestOp { request });
    let requests = [put("deleted key", "value", 0), both, put("last", "value", 0)];
    for count in [2, 3] {
        let (stopped, disk) = with_old_damage(1, requests[..count].to_vec());
        spoil_tombstone(&disk);
        assert_warns(&disk, "key \"deleted key\"");
        assert!(!stopped.keys.contains_key(&b"deleted key"[..]));
    }
}

fn assert_warns(disk: &MemoryVfs, text: &str) {
    let report = salvage(disk, Path::new("/data"), Options::default()).expect("a state").problems.join("\n");
    assert!(report.contains(text), "{report}");
}

#[test]
fn a_salvage_warns_if_a_failed_transaction_may_have_taken_a_revision() {
    let requests = [compare_old("wrong", [Some("key"), None]), put("key", "wrong", 0), put("key", "wrong", 0)];
    for count in [2, 3] {
        assert_warns(&with_old_damage(1, requests[..count].to_vec()).1, "later revisions may differ");
    }
}

#[test]
fn a_salvage_keeps_a_revoked_lease_whose_key_survives() {
    let grant =
        Request { lease_grant: Some(pb::LeaseGrantRequest { id: 7, ttl: 1 << 20 }.into()), ..Default::default() };
    let revoke = Request { lease_revoke: Some(pb::LeaseRevokeRequest { id: 7 }.into()), ..Default::default() };
    let (stopped, _) = with_old_damage(1, vec![grant, put("leased key", "value", 7), revoke]);
    let disk = copy(&stopped.disks[0]);
    spoil(&disk, WAL, "leased key");
    assert_eq!(stopped.salvage(&disk, "deleted").1.state.leases().count(), 0);
    spoil_tombstone(&disk);
    assert_eq!(stopped.salvage(&disk, "alive").1.state.leases().count(), 1);
}

#[test]
fn no_repair_is_promised_while_every_member_is_fenced() {
    let mut cluster = Cluster::with_checkpoints(3, 4 << 10);
    let leader = cluster.elect(None);
    cluster.put(leader, "key", "spoiled");
    for _ in 0..30 {
        cluster.put(leader, "filler", &"x".repeat(1_000));
        cluster.tick(1);
    }
    (0..3).for_each(|at| cluster.stop(at));
    cluster.hosts.iter().for_each(|host| spoil(&host.vfs, LOG, "spoiled"));
    (0..3).for_each(|at| cluster.start(at));
    cluster.tick(200);
    for report in (0..3).map(|at| cluster.node(at).report()) {
        assert!(report.is_fenced && report.problem.contains("salvage each member"), "{}", report.problem);
    }
}
