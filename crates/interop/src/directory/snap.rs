//! Reads a `.snap` file, which holds the v2 store as JSON. etcd 3.5 keeps the members and the cluster version there.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use bytes::Bytes;
use cetera_proto::raftpb;
use cetera_state::member::{Member, read_context};
use cetera_state::version::Version;
use cetera_storage::crc::crc32c;
use cetera_storage::vfs::Vfs;
use prost::Message as _;
use serde_json::Value;

use super::Blocker;
use crate::wal::Snapshot;

/// Maximum size of a file. A member or a removed ID takes less than 1 KiB, so only user data makes a file larger.
const FILE_BYTES_MAX: u64 = 16 << 20;

/// `snappb.Snapshot`.
#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct Envelope {
    #[prost(uint32, tag = "1")]
    pub(super) crc: u32,
    #[prost(bytes = "bytes", tag = "2")]
    pub(super) data: Bytes,
}

#[derive(Default)]
pub(super) struct V2Store {
    pub(super) members: Vec<Member>,
    pub(super) removed: BTreeSet<u64>,
    pub(super) version: Option<Version>,
    /// The path of a key, user or role.
    pub(super) user_data: Option<String>,
}

/// Reads the file of `snapshot` in `dir`.
pub(super) fn read(vfs: &dyn Vfs, dir: &Path, snapshot: &Snapshot) -> Result<V2Store, Blocker> {
    let path = dir.join(format!("{:016x}-{:016x}.snap", snapshot.term, snapshot.index));
    let file = vfs.open_read_only(&path).map_err(|error| Blocker::database(&path, error))?;
    let len = file.len().map_err(Blocker::io(&path))?;
    if len > FILE_BYTES_MAX {
        return Err(Blocker::V2Data(format!("{len} bytes in {}", path.display())));
    }
    let mut bytes = vec![0; len as usize];
    file.read_at(&mut bytes, 0).map_err(Blocker::io(&path))?;
    let envelope = Envelope::decode(Bytes::from(bytes)).ok().filter(|it| it.crc == crc32c(&it.data));
    let envelope = envelope.ok_or_else(|| Blocker::database(&path, "checksum mismatch"))?;
    let json =
        raftpb::Snapshot::decode(envelope.data).ok().and_then(|it| serde_json::from_slice::<Value>(&it.data).ok());
    json.and_then(|json| parse(json.get("Root")?)).ok_or_else(|| Blocker::database(&path, "invalid v2 store"))
}

fn parse(root: &Value) -> Option<V2Store> {
    let cluster = &root["Children"]["0"]["Children"];
    let id = |name: &str| u64::from_str_radix(name, 16).ok();
    let mut members = BTreeMap::new();
    for (name, node) in children(&cluster["members"]) {
        let field = |name: &str| Some(read_context(node["Children"][name]["Value"].as_str()?.as_bytes()).ok()?.member);
        let Member { peer_urls, is_learner, .. } = field("raftAttributes")?;
        let member = Member { id: id(name)?, peer_urls, is_learner, ..field("attributes").unwrap_or_default() };
        members.insert(member.id, member);
    }
    // `/0` is the cluster's. Under `/2`, empty directories remain after all users and roles are deleted.
    let user_data = children(root).find_map(|(name, node)| match name.as_str() {
        "0" => None,
        "2" => children(node).find_map(|(_, node)| children(node).next()),
        _ => children(node).next(),
    });
    Some(V2Store {
        members: members.into_values().collect(),
        removed: children(&cluster["removed_members"]).map(|(name, _)| id(name)).collect::<Option<_>>()?,
        version: cluster["version"]["Value"].as_str().and_then(Version::parse),
        user_data: user_data.map(|(name, node)| node["Path"].as_str().unwrap_or(name).to_owned()),
    })
}

fn children(node: &Value) -> impl Iterator<Item = (&String, &Value)> {
    node["Children"].as_object().into_iter().flatten()
}
