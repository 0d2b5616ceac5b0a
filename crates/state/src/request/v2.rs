//! Decodes the v2 requests in etcd's log. etcd 3.5 uses them to publish member attributes and the cluster version.

use bytes::Bytes;
use cetera_proto::membershippb::{Attributes, ClusterMemberAttrSetRequest, ClusterVersionSetRequest};
use prost::Message as _;

use super::Request;
use crate::member::read_context;
use crate::wire::{Field, next_field};

/// `InternalRaftRequest.v2`, and also the method of a bare v2 request.
const V2_FIELD: u32 = 2;

pub(super) enum V2 {
    /// The equivalent v3 request.
    Metadata(Box<Request>),
    /// A write to the v2 key space.
    Data {
        path: String,
    },
    Invalid(String),
}

/// The leading fields of etcd's v2 `Request`.
#[derive(Clone, PartialEq, prost::Message)]
struct Wire {
    #[prost(uint64, tag = "1")]
    id: u64,
    #[prost(string, tag = "2")]
    method: String,
    #[prost(bytes = "bytes", tag = "3")]
    path: Bytes,
    #[prost(bytes = "bytes", tag = "4")]
    value: Bytes,
}

/// Returns the ID and the meaning of the v2 request in an entry, or `None` if it has none.
pub(super) fn read(data: &Bytes) -> Option<(u64, V2)> {
    let mut input = data.clone();
    let field = loop {
        if let (V2_FIELD, Field::Message(field)) = next_field(&mut input).ok()?? {
            break field;
        }
    };
    // The entry is either the request itself, whose method is in this field, or an envelope around it.
    let is_bare = field.iter().all(u8::is_ascii_uppercase);
    Some(match Wire::decode(if is_bare { data.clone() } else { field }) {
        Ok(request) => (request.id, translate(&request)),
        Err(error) => (0, V2::Invalid(format!("invalid v2 request: {error}"))),
    })
}

fn translate(request: &Wire) -> V2 {
    let path = String::from_utf8_lossy(&request.path);
    let metadata = match (&request.method[..], member_id(&path)) {
        // These expire and read v2 keys.
        ("SYNC" | "QGET", _) => Request::NoOp("V2"),
        ("PUT", Some(member_id)) => {
            let member = match read_context(&request.value) {
                Ok(context) => context.member,
                Err(error) => return V2::Invalid(error.to_string()),
            };
            let member_attributes = Some(Attributes { name: member.name, client_urls: member.client_urls });
            Request::ClusterMemberAttrSet(ClusterMemberAttrSetRequest { member_id, member_attributes })
        }
        ("PUT", None) if path == "/0/version" => {
            Request::ClusterVersionSet(ClusterVersionSetRequest { ver: String::from_utf8_lossy(&request.value).into() })
        }
        ("PUT" | "POST" | "DELETE", _) => return V2::Data { path: path.into() },
        (method, _) => return V2::Invalid(format!("unknown v2 method {method:?}")),
    };
    V2::Metadata(Box::new(metadata))
}

/// Returns the member whose attributes are stored at `path`.
fn member_id(path: &str) -> Option<u64> {
    u64::from_str_radix(path.strip_prefix("/0/members/")?.strip_suffix("/attributes")?, 16).ok()
}
