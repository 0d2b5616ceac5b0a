//! Renders protobuf messages as JSON, with the field names from Go's struct tags.

use super::writer::{Object, object};
use cetera_formats::json_string;
use cetera_proto::authpb::Permission;
use cetera_proto::ceterapb::{Folder, FoldersResponse};
use cetera_proto::etcdserverpb::response_op::Response;
use cetera_proto::etcdserverpb::{
    AlarmMember, AlarmResponse, AuthRoleGetResponse, DeleteRangeResponse, HashKvResponse, Member, PutResponse,
    RangeResponse, ResponseHeader, ResponseOp, StatusResponse, TxnResponse,
};
use cetera_proto::mvccpb::{Event, KeyValue};

pub(super) fn list(items: impl Iterator<Item = String>) -> String {
    format!("[{}]", items.collect::<Vec<_>>().join(","))
}

pub(super) fn header(h: &ResponseHeader) -> String {
    object(|o| header_fields(o, &Some(*h)))
}

/// Writes the header's fields directly into the enclosing object.
pub(super) fn header_fields(o: &mut Object, header: &Option<ResponseHeader>) {
    let h = header.unwrap_or_default();
    o.scalar_unless_zero("cluster_id", h.cluster_id);
    o.scalar_unless_zero("member_id", h.member_id);
    o.scalar_unless_zero("revision", h.revision);
    o.scalar_unless_zero("raft_term", h.raft_term);
}

/// Renders a response: its header, if present, and then the fields that `fill` adds.
pub(crate) fn response(response_header: &Option<ResponseHeader>, fill: impl FnOnce(&mut Object)) -> String {
    object(|o| {
        o.optional("header", response_header.as_ref().map(header));
        fill(o);
    })
}

fn kv(kv: &KeyValue) -> String {
    object(|o| kv_fields(o, kv))
}

pub(crate) fn kv_fields(o: &mut Object, kv: &KeyValue) {
    o.bytes_unless_empty("key", &kv.key);
    o.scalar_unless_zero("create_revision", kv.create_revision);
    o.scalar_unless_zero("mod_revision", kv.mod_revision);
    o.scalar_unless_zero("version", kv.version);
    o.bytes_unless_empty("value", &kv.value);
    o.scalar_unless_zero("lease", kv.lease);
}

pub(super) fn event(event: &Event) -> String {
    object(|o| {
        o.scalar_unless_zero("type", event.r#type);
        o.optional("kv", event.kv.as_ref().map(kv));
        o.optional("prev_kv", event.prev_kv.as_ref().map(kv));
    })
}

pub(super) fn range(r: &RangeResponse) -> String {
    response(&r.header, |o| {
        o.list_unless_empty("kvs", r.kvs.iter().map(kv));
        o.scalar_unless_zero("more", r.more);
        o.scalar_unless_zero("count", r.count);
    })
}

pub(super) fn put(r: &PutResponse) -> String {
    response(&r.header, |o| o.optional("prev_kv", r.prev_kv.as_ref().map(kv)))
}

pub(super) fn delete(r: &DeleteRangeResponse) -> String {
    response(&r.header, |o| {
        o.scalar_unless_zero("deleted", r.deleted);
        o.list_unless_empty("prev_kvs", r.prev_kvs.iter().map(kv));
    })
}

pub(super) fn txn(r: &TxnResponse) -> String {
    response(&r.header, |o| {
        o.scalar_unless_zero("succeeded", r.succeeded);
        o.list_unless_empty("responses", r.responses.iter().map(response_op));
    })
}

/// Adds a `Response` wrapper, because Go stores a oneof in a separate field.
fn response_op(op: &ResponseOp) -> String {
    let inner = object(|o| match &op.response {
        Some(Response::ResponseRange(r)) => o.json("response_range", &range(r)),
        Some(Response::ResponsePut(r)) => o.json("response_put", &put(r)),
        Some(Response::ResponseDeleteRange(r)) => o.json("response_delete_range", &delete(r)),
        Some(Response::ResponseTxn(r)) => o.json("response_txn", &txn(r)),
        None => {}
    });
    object(|o| o.json("Response", &inner))
}

pub(super) fn member(m: &Member) -> String {
    object(|o| {
        o.scalar_unless_zero("ID", m.id);
        member_fields(o, m);
    })
}

/// Writes every field except the ID.
pub(super) fn member_fields(o: &mut Object, m: &Member) {
    let text = |s: &String| json_string(s.as_bytes());
    o.text_unless_empty("name", &m.name);
    o.list_unless_empty("peerURLs", m.peer_urls.iter().map(text));
    o.list_unless_empty("clientURLs", m.client_urls.iter().map(text));
    o.scalar_unless_zero("isLearner", m.is_learner);
}

pub(super) fn status(r: &StatusResponse) -> String {
    response(&r.header, |o| {
        o.text_unless_empty("version", &r.version);
        o.scalar_unless_zero("dbSize", r.db_size);
        o.scalar_unless_zero("leader", r.leader);
        o.scalar_unless_zero("raftIndex", r.raft_index);
        o.scalar_unless_zero("raftTerm", r.raft_term);
        o.scalar_unless_zero("raftAppliedIndex", r.raft_applied_index);
        o.list_unless_empty("errors", r.errors.iter().map(|e| json_string(e.as_bytes())));
        o.scalar_unless_zero("dbSizeInUse", r.db_size_in_use);
        o.scalar_unless_zero("isLearner", r.is_learner);
        o.text_unless_empty("storageVersion", &r.storage_version);
        o.scalar_unless_zero("dbSizeQuota", r.db_size_quota);
        if let Some(downgrade) = &r.downgrade_info {
            let fields = object(|o| {
                o.scalar_unless_zero("enabled", downgrade.enabled);
                o.text_unless_empty("targetVersion", &downgrade.target_version);
            });
            o.json("downgradeInfo", &fields);
        }
    })
}

/// Uses the field names of the HTTP API, but prints integers as JSON numbers, like the other commands.
pub(super) fn folders(r: &FoldersResponse) -> String {
    let folder = |it: &Folder| {
        object(|o| {
            o.bytes_unless_empty("name", &it.name);
            o.scalar_unless_zero("depth", it.depth);
            o.scalar("keys", it.keys);
            o.scalar("bytes", it.bytes);
            o.scalar("history_revisions", it.history_revisions);
            o.scalar("history_bytes", it.history_bytes);
        })
    };
    response(&r.header, |o| {
        o.optional("total", r.total.as_ref().map(folder));
        o.json("folders", &list(r.folders.iter().map(folder)));
    })
}

pub(super) fn hash_kv(r: &HashKvResponse) -> String {
    response(&r.header, |o| {
        o.scalar_unless_zero("hash", r.hash);
        o.scalar_unless_zero("compact_revision", r.compact_revision);
        o.scalar_unless_zero("hash_revision", r.hash_revision);
    })
}

/// Renders a list of users or roles.
pub(super) fn names(header: &Option<ResponseHeader>, field: &str, names: &[String]) -> String {
    response(header, |o| o.list_unless_empty(field, names.iter().map(|name| json_string(name.as_bytes()))))
}

pub(super) fn role(r: &AuthRoleGetResponse) -> String {
    let permission = |p: &Permission| {
        object(|o| {
            o.scalar_unless_zero("permType", p.perm_type);
            o.bytes_unless_empty("key", &p.key);
            o.bytes_unless_empty("range_end", &p.range_end);
        })
    };
    response(&r.header, |o| o.list_unless_empty("perm", r.perm.iter().map(permission)))
}

pub(super) fn alarm(r: &AlarmResponse) -> String {
    let alarm = |a: &AlarmMember| {
        object(|o| {
            o.scalar_unless_zero("memberID", a.member_id);
            o.scalar_unless_zero("alarm", a.alarm);
        })
    };
    response(&r.header, |o| o.list_unless_empty("alarms", r.alarms.iter().map(alarm)))
}
