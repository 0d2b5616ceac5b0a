//! Encodes the membership as etcd's v2 store, which a `MsgSnap` carries as JSON.
//!
//! etcd 3.6 loads this store with every snapshot and at every restart, and applies membership changes to it. It panics
//! if the store is missing or lacks a member that a later entry changes. etcd 3.7 ignores it.

use cetera_state::StateExport;
use cetera_state::member::Member;
use serde_json::{Map, Value, json};

enum Node {
    File(String),
    Directory(Vec<(String, Node)>),
}

pub(super) fn encode(state: &StateExport) -> Vec<u8> {
    let members = state.members.iter().map(|it| (format!("{:x}", it.id), member(it)));
    let removed = state.removed_members.iter().map(|id| (format!("{id:x}"), Node::File(String::new())));
    let mut cluster = vec![
        ("members".to_owned(), Node::Directory(members.collect())),
        ("removed_members".to_owned(), Node::Directory(removed.collect())),
    ];
    cluster.extend(state.cluster_version.map(|version| ("version".to_owned(), Node::File(version.to_string()))));
    // "/1" holds v2 keys, of which there are none.
    let root = vec![("0".to_owned(), Node::Directory(cluster)), ("1".to_owned(), Node::Directory(Vec::new()))];
    json!({ "Root": to_json("/", Node::Directory(root)), "CurrentIndex": 0, "CurrentVersion": 2 }).to_string().into()
}

fn member(member: &Member) -> Node {
    let raft = json!({ "peerURLs": member.peer_urls, "isLearner": member.is_learner });
    let mut files = vec![("raftAttributes".to_owned(), Node::File(raft.to_string()))];
    if !member.client_urls.is_empty() {
        let attributes = json!({ "name": member.name, "clientURLs": member.client_urls });
        files.push(("attributes".to_owned(), Node::File(attributes.to_string())));
    }
    Node::Directory(files)
}

/// etcd treats a node as a directory if it has `Children`, even if that map is empty.
fn to_json(path: &str, node: Node) -> Value {
    match node {
        Node::File(value) => json!({ "Path": path, "Value": value, "Children": null }),
        Node::Directory(children) => {
            let child = |(name, node): (String, Node)| {
                let value = to_json(&format!("{}/{name}", path.trim_end_matches('/')), node);
                (name, value)
            };
            json!({ "Path": path, "Value": "", "Children": children.into_iter().map(child).collect::<Map<_, _>>() })
        }
    }
}
