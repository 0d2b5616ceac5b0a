//! Renders `-w json` exactly as Go's encoding/json does (T-11).
//!
//! Protobuf messages omit zero fields. clientv3's own structs (leases, watches, endpoint lists) keep them.

pub(super) mod message;
pub(super) mod writer;

use super::Output;
use cetera_proto::etcdserverpb::{Member, ResponseHeader};
use writer::{Object, object};

/// Returns `None` if etcdctl does not support this format for the command.
pub(super) fn text(output: &Output<'_>, hex: bool) -> Option<Vec<u8>> {
    let mut out = match output {
        Output::Get(r) | Output::Values(r) => message::range(r),
        Output::Put(r) => message::put(r),
        Output::Delete(r) => message::delete(r),
        Output::Txn(r) => message::txn(r),
        Output::Watch(r) => object(|o| {
            o.json("Header", &r.header.as_ref().map_or("null".to_string(), message::header));
            let events = message::list(r.events.iter().map(message::event));
            o.json("Events", if r.events.is_empty() { "null" } else { &events });
            o.scalar("CompactRevision", r.compact_revision);
            o.scalar("Canceled", r.canceled);
            o.scalar("Created", false);
            o.text("CancelReason", &r.cancel_reason);
        }),
        Output::Grant(r) => object(|o| {
            message::header_fields(o, &r.header);
            o.scalar("ID", r.id);
            o.scalar("TTL", r.ttl);
            o.text("Error", &r.error);
        }),
        Output::KeepAlive(r) => object(|o| {
            message::header_fields(o, &r.header);
            o.scalar("ID", r.id);
            o.scalar("TTL", r.ttl);
        }),
        Output::TimeToLive(r, _) => object(|o| {
            message::header_fields(o, &r.header);
            o.scalar("id", r.id);
            o.scalar("ttl", r.ttl);
            o.scalar("granted-ttl", r.granted_ttl);
            let keys = message::list(r.keys.iter().map(|k| writer::base64(k)));
            o.json("keys", if r.keys.is_empty() { "null" } else { &keys });
        }),
        Output::Leases(r) => object(|o| {
            message::header_fields(o, &r.header);
            o.json("leases", &message::list(r.leases.iter().map(|l| object(|o| o.scalar("id", l.id)))));
        }),
        Output::MoveLeader { .. } => return None,
        Output::MemberAdd(r) => members(hex, &r.header, Some(r.member.as_ref()), &r.members),
        Output::MemberRemove(_, r) => members(hex, &r.header, None, &r.members),
        Output::MemberUpdate(_, r) => members(hex, &r.header, None, &r.members),
        Output::MemberPromote(_, r) => members(hex, &r.header, None, &r.members),
        Output::MemberList(r) => members(hex, &r.header, None, &r.members),
        Output::Health(list) => endpoints(list.iter().map(|h| {
            object(|o| {
                o.text("endpoint", &h.endpoint);
                o.scalar("health", h.healthy);
                o.text("took", &h.took);
                o.text_unless_empty("error", &h.error);
            })
        })),
        Output::Status(list) => by_endpoint(list, "Status", message::status),
        Output::HashKv(list) => by_endpoint(list, "HashKV", message::hash_kv),
        Output::Alarm(r) => message::alarm(r),
        Output::Space(r) => message::folders(r),
        Output::Changed(_, header) => message::response(header, |_| {}),
        Output::AuthStatus(r) => message::response(&r.header, |o| {
            o.scalar_unless_zero("enabled", r.enabled);
            o.scalar_unless_zero("authRevision", r.auth_revision);
        }),
        Output::User(_, r) => message::names(&r.header, "roles", &r.roles),
        Output::Users(r) => message::names(&r.header, "users", &r.users),
        Output::Role(_, r) => message::role(r),
        Output::Roles(r) => message::names(&r.header, "roles", &r.roles),
        Output::Downgrade(_, r) => message::response(&r.header, |o| o.text_unless_empty("version", &r.version)),
    };
    out.push('\n');
    Some(out.into_bytes())
}

/// Renders a list of endpoints. Go prints an empty list as `null`.
fn endpoints(items: impl Iterator<Item = String>) -> String {
    let list = message::list(items);
    if list == "[]" { "null".to_string() } else { list }
}

/// Renders each endpoint with its response in the field `name`.
fn by_endpoint<R>(list: &[(String, R)], name: &str, render: fn(&R) -> String) -> String {
    endpoints(list.iter().map(|(endpoint, response)| {
        object(|o| {
            o.text("Endpoint", endpoint);
            o.json(name, &render(response));
        })
    }))
}

/// Renders a membership response. With `--hex`, IDs are strings.
fn members(hex: bool, header: &Option<ResponseHeader>, one: Option<Option<&Member>>, all: &[Member]) -> String {
    let member = |m: &Member| if hex { hex_member(m) } else { message::member(m) };
    object(|o| {
        if hex {
            o.json("header", &header.as_ref().map_or("null".to_string(), hex_header));
        } else {
            o.optional("header", header.as_ref().map(message::header));
        }
        match one {
            Some(Some(m)) => o.json("member", &member(m)),
            Some(None) if hex => o.json("member", "null"),
            Some(None) | None => {}
        }
        if hex || !all.is_empty() {
            o.json("members", &message::list(all.iter().map(member)));
        }
    })
}

fn hex_header(h: &ResponseHeader) -> String {
    object(|o| {
        o.text("cluster_id", &format!("{:x}", h.cluster_id));
        o.text("member_id", &format!("{:x}", h.member_id));
        o.scalar_unless_zero("revision", h.revision);
        o.scalar_unless_zero("raft_term", h.raft_term);
    })
}

fn hex_member(m: &Member) -> String {
    object(|o: &mut Object| {
        o.text("ID", &format!("{:x}", m.id));
        message::member_fields(o, m);
    })
}
