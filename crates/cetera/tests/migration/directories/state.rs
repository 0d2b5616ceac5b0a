//! Reads everything that a member has recovered, as text that does not depend on the implementation.

use std::collections::BTreeSet;

use bytes::Bytes;
use cetera_bolt::file::Database;
use cetera_bolt::schema::{Records, Tables};
use cetera_proto::etcdserverpb as pb;
use cetera_proto::mvccpb::KeyValue;
use cetera_testbed::Member;
use cetera_testbed::calls::Status;
use cetera_testbed::cluster::ELECTION;
use cetera_testbed::wait::retry;
use prost::Message as _;

pub(super) struct State {
    /// One fact per line.
    pub(super) text: String,
    pub(super) revision: i64,
    pub(super) tables: Tables,
    /// The retained history, without tombstones.
    pub(super) history: Vec<KeyValue>,
}

impl State {
    /// Reads the state of a voter in an idle cluster, once its compactions have finished.
    pub(super) fn read(member: &Member) -> State {
        retry(&[ELECTION, &["a compaction is still running"]].concat(), || read(member))
    }

    pub(super) fn situations(&self) -> Vec<&'static str> {
        let tables = &self.tables;
        let found = [
            (tables.auth.enabled, "recovered: auth enabled"),
            (tables.roles.iter().any(|role| role.key_permission.len() > 1), "recovered: several permissions"),
            (!tables.alarms.is_empty(), "recovered: alarm"),
            (!tables.removed.is_empty(), "recovered: removed member"),
            (tables.members.iter().any(|member| member.is_learner), "recovered: learner"),
            (tables.meta.compacted().is_some(), "recovered: compacted history"),
            (self.history.iter().any(|pair| pair.lease != 0), "recovered: leased keys"),
        ];
        found.into_iter().filter_map(|(is_found, situation)| is_found.then_some(situation)).collect()
    }
}

/// Asserts that two states are equal, and otherwise shows the lines that differ.
pub(super) fn assert_same(member: &str, etcd: &str, cetera: &str) {
    let only_in = |one: &str, other: &str| {
        let other: BTreeSet<&str> = other.lines().collect();
        one.lines().filter(|line| !other.contains(line)).take(15).collect::<Vec<_>>().join("\n")
    };
    assert!(etcd == cetera, "{member} differs\netcd:\n{}\nCetera:\n{}", only_in(etcd, cetera), only_in(cetera, etcd));
}

fn read(member: &Member) -> Result<State, Status> {
    let client = member.connect()?;
    // This read is linearizable, so the member has applied the whole log before the requests that follow.
    let all = Bytes::from_static(&[0]);
    let range: pb::RangeResponse =
        client.call("KV/Range", &pb::RangeRequest { key: all.clone(), range_end: all, ..Default::default() })?;
    let file = client.snapshot()?;
    let database = Database::open(&file[..]).expect("a valid snapshot");
    let tables = Tables::read(&database).expect("valid tables");
    if tables.meta.finished_compact != tables.meta.compacted() {
        return Err(Status { code: "Unavailable", message: "a compaction is still running".to_owned() });
    }
    let pb::ResponseHeader { cluster_id, member_id, revision, .. } = range.header.unwrap_or_default();
    let hash: pb::HashKvResponse = client.call("Maintenance/HashKV", &())?;
    let auth: pb::AuthStatusResponse = client.call("Auth/AuthStatus", &())?;
    let mut lines = vec![
        format!("cluster {cluster_id:x}, member {member_id:x}, version {:?}", tables.cluster.version),
        format!("revision {revision}, compacted {:?}", tables.meta.compacted()),
        format!("hash {}, compacted {}", hash.hash, hash.compact_revision),
        format!("auth enabled {}, revision {}", auth.enabled, auth.auth_revision),
    ];
    // etcd 3.5 serves the members from its v2 store, and its table can be stale.
    let members = client.call::<pb::MemberListResponse>("Cluster/MemberList", &())?.members;
    lines.extend(members.iter().map(|other| format!("{other:?}").replace(&member.launch.place.client, "self")));
    lines.extend(tables.removed.iter().map(|removed| format!("removed {:x}", removed.0)));
    lines.extend(tables.alarms.iter().map(|alarm| format!("{alarm:?}")));
    lines.extend(tables.users.iter().map(|user| format!("{user:?}")));
    lines.extend(tables.roles.iter().map(|role| format!("{role:?}")));
    for lease in &tables.leases {
        let request = pb::LeaseTimeToLiveRequest { id: lease.id, keys: true };
        let mut live: pb::LeaseTimeToLiveResponse = client.call("Lease/LeaseTimeToLive", &request)?;
        live.keys.sort();
        // A restart renews every lease. The margin covers the time since then.
        let is_renewed = live.ttl > live.granted_ttl - 120;
        lines.push(format!("{lease:?}, granted {}, renewed {is_renewed}, keys {:?}", live.granted_ttl, live.keys));
    }
    lines.extend(range.kvs.iter().map(|pair| format!("current {}", describe(pair))));
    let (mut records, mut history) = (Records::new(&database).expect("a key bucket"), Vec::new());
    while let Some(record) = records.next().expect("a valid record") {
        let pair = KeyValue::decode(record.payload).expect("a key-value pair");
        let kind = if record.tombstone { "delete" } else { "put" };
        lines.push(format!("{}.{} {kind} {}", record.revision.main, record.revision.sub, describe(&pair)));
        history.extend((!record.tombstone).then_some(pair));
    }
    Ok(State { text: lines.join("\n") + "\n", revision, tables, history })
}

fn describe(pair: &KeyValue) -> String {
    let KeyValue { key, value, create_revision, mod_revision, version, lease } = pair;
    let sum = value.iter().fold(0u32, |sum, &byte| sum.wrapping_mul(31).wrapping_add(byte.into()));
    let (key, length) = (key.escape_ascii(), value.len());
    format!("{key} create={create_revision} mod={mod_revision} v{version} lease={lease} value={length}:{sum:x}")
}
