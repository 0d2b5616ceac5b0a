//! Builds etcd data directories on a simulated disk.

use std::collections::BTreeMap;

use bytes::Bytes;
use cetera_bolt::schema::{Lease, Meta, Record, Removed, Tables};
use cetera_bolt::snapshot::Planner;
use cetera_proto::etcdserverpb::{InternalRaftRequest, PutRequest};
use cetera_proto::mvccpb::KeyValue;
use cetera_proto::raftpb::{self, ConfChange, ConfChangeType, Entry, EntryType};
use cetera_state::member::write_member;
use cetera_storage::crc::crc32c;
use cetera_storage::revision::Revision;
use cetera_storage::vfs::MemoryVfs;
use prost::Message as _;
use serde_json::{Value, json};

use super::super::snap::Envelope;
use super::*;
use crate::wal::tests::Writer;

pub(super) const OTHER: u64 = 0xb2;
pub(super) const LEARNER: u64 = 0xb3;
pub(super) const GONE: u64 = 0xb4;

#[derive(Clone)]
pub(super) struct Etcd {
    pub(super) log: Writer,
    pub(super) tables: Tables,
    /// The number of puts in the database. Put `n` writes `k<n>` at revision `n + 1`.
    pub(super) puts: i64,
    /// Further files in `member/snap`, which may replace `db`.
    pub(super) snap: BTreeMap<String, Vec<u8>>,
    pub(super) wal_dir: Option<&'static Path>,
}

impl Etcd {
    /// Returns a member that has neither applied nor logged anything.
    pub(super) fn empty() -> Etcd {
        Etcd { log: Writer::new(), tables: Tables::default(), puts: 0, snap: BTreeMap::new(), wal_dir: None }
    }

    /// Returns a follower of etcd 3.7 with the puts 1 to 5 at the indexes 3 to 7. It has applied index 5, knows that
    /// index 6 is committed, and has voted in term 3.
    pub(super) fn follower() -> Etcd {
        let mut etcd = Etcd { puts: 3, ..Etcd::empty() };
        etcd.log.entry(&add(1, 1, MEMBER)).entry(&add(2, 1, OTHER)).entry(&put(3, 2)).entry(&put(4, 2)).cut();
        etcd.log.entry(&put(5, 2)).entry(&put(6, 2)).entry(&put(7, 2)).state(3, OTHER, 6);
        etcd.tables = Tables {
            members: vec![member(MEMBER), member(OTHER), Member { is_learner: true, ..member(LEARNER) }],
            removed: vec![Removed(GONE)],
            leases: vec![Lease { id: 9, ttl: 60, remaining_ttl: 0 }],
            meta: Meta { consistent_index: 5, term: 2, scheduled_compact: Some(3), ..Meta::default() },
            ..Tables::default()
        };
        etcd.set_version("3.7.0");
        etcd
    }

    pub(super) fn set_version(&mut self, text: &str) {
        let version = Version::parse(text);
        self.tables.cluster.version = version;
        self.tables.meta.storage_version = version.filter(|version| version.minor > 5);
    }

    pub(super) fn database(&self) -> Vec<u8> {
        let pair = |n: i64| {
            let (key, value) = (format!("k{n}").into(), "v".into());
            KeyValue { key, value, create_revision: n + 1, mod_revision: n + 1, version: 1, lease: 0 }.encode_to_vec()
        };
        let mut planner = Planner::new(self.tables.clone()).unwrap();
        (1..=self.puts).for_each(|n| planner.record(Revision::new(n + 1, 0), false, pair(n).len()).unwrap());
        let plan = planner.finish().unwrap();
        let mut writer = plan.writer(Vec::new()).unwrap();
        for n in 1..=self.puts {
            writer.record(&Record { revision: Revision::new(n + 1, 0), tombstone: false, payload: &pair(n) }).unwrap();
        }
        writer.finish().unwrap()
    }

    /// Adds a `.snap` file. `keys` are the children of the v2 key space.
    pub(super) fn add_snap_file(&mut self, (index, term): (u64, u64), members: &[u64], keys: &Value) {
        let dir = |children: Value| json!({ "Children": children });
        let node = |id: &u64| {
            let attributes = json!({ "peerURLs": member(*id).peer_urls }).to_string();
            (format!("{id:x}"), dir(json!({ "raftAttributes": { "Value": attributes } })))
        };
        let cluster = json!({
            "members": dir(members.iter().map(node).collect()),
            "removed_members": dir(json!({ "b5": {} })),
            "version": { "Value": "3.5.0" },
        });
        let auth = json!({ "users": dir(json!({})) });
        let store = json!({ "Root": dir(json!({ "0": dir(cluster), "1": dir(keys.clone()), "2": dir(auth) })) });
        let data = Bytes::from(raftpb::Snapshot { data: store.to_string().into(), metadata: None }.encode_to_vec());
        let file = Envelope { crc: crc32c(&data), data }.encode_to_vec();
        self.snap.insert(format!("{term:016x}-{index:016x}.snap"), file);
    }

    pub(super) fn wal(&self) -> &'static Path {
        self.wal_dir.unwrap_or(Path::new("/d/member/wal"))
    }

    pub(super) fn files(&self) -> BTreeMap<PathBuf, Vec<u8>> {
        let snap = [("db".to_owned(), self.database())].into_iter().chain(self.snap.clone());
        let snap = snap.map(|(name, bytes)| (Path::new("/d/member/snap").join(name), bytes));
        snap.chain(self.log.named().map(|(name, bytes)| (self.wal().join(name), bytes))).collect()
    }

    pub(super) fn disk(&self) -> MemoryVfs {
        let vfs = MemoryVfs::new();
        self.write_to(&vfs);
        vfs
    }

    pub(super) fn write_to(&self, vfs: &MemoryVfs) {
        for (path, bytes) in self.files() {
            vfs.create_dir_all(path.parent().unwrap()).unwrap();
            let file = vfs.open(&path).or_else(|_| vfs.create(&path)).unwrap();
            file.write_at(&[&bytes], 0).and_then(|()| file.sync_data()).unwrap();
            path.ancestors().skip(1).for_each(|dir| vfs.sync_dir(dir).unwrap());
        }
    }
}

pub(super) fn member(id: u64) -> Member {
    Member { id, peer_urls: vec![format!("http://{id:x}:2380")], ..Member::default() }
}

pub(super) fn change(index: u64, term: u64, kind: ConfChangeType, member: &Member) -> Entry {
    let change = ConfChange { r#type: kind as i32, node_id: member.id, context: write_member(member).into(), id: 0 };
    Entry { r#type: EntryType::EntryConfChange as i32, term, index, data: change.encode_to_vec().into() }
}

pub(super) fn add(index: u64, term: u64, id: u64) -> Entry {
    change(index, term, ConfChangeType::ConfChangeAddNode, &member(id))
}

pub(super) fn request(index: u64, term: u64, request: &InternalRaftRequest) -> Entry {
    Entry { index, term, data: request.encode_to_vec().into(), ..Entry::default() }
}

pub(super) fn put(index: u64, term: u64) -> Entry {
    let put = PutRequest { key: format!("k{}", index - 2).into(), value: "v".into(), ..PutRequest::default() };
    request(index, term, &InternalRaftRequest { put: Some(Box::new(put)), ..InternalRaftRequest::default() })
}

pub(super) fn v2_put(index: u64, term: u64, path: &str, value: &str) -> Entry {
    let field = |tag: u8, text: &str| [&[tag << 3 | 2, text.len() as u8], text.as_bytes()].concat();
    let data = [vec![8, 1], field(2, "PUT"), field(3, path), field(4, value)].concat().into();
    Entry { index, term, data, ..Entry::default() }
}
