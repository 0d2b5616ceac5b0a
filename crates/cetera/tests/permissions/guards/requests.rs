//! Builds the most expensive requests for an RPC from its schema.

use cetera_proto::services::{Method, MethodId};

use crate::permissions::arbitrary::generator::{Field, MESSAGES, deeply_nested, request_name};
use crate::permissions::deployment::OWN_LEASE;
use crate::permissions::wire::{bytes_field, int_field};

pub(super) struct Request {
    pub(super) what: String,
    pub(super) body: Vec<u8>,
    /// The list elements of a request that may be executed.
    pub(super) elements: usize,
}

/// Returns requests of about `len` bytes. Each makes one field as long or as frequent as it can be.
pub(super) fn expensive(method: &Method, len: usize) -> Vec<Request> {
    let name = request_name(method);
    // The name of a lock or an election occurs several times in the transaction that queues its key.
    let len = if name.starts_with("v3") { len / 2 } else { len };
    let request = |(what, tail): (String, Vec<u8>)| Request { what, body: [plain(name), tail].concat(), elements: 0 };
    let mut requests: Vec<_> = extremes(name, len, 0).into_iter().map(request).collect();
    requests.push(request(("unknown fields".to_owned(), int_field(14, 0).repeat(len / 2))));
    requests.extend(deeply_nested(method).into_iter().map(|tail| request(("deep nesting".to_owned(), tail))));
    if method.id == MethodId::Txn {
        requests.extend([("empty", Vec::new()), ("reads", bytes_field(1, &bytes_field(1, b"m/")))].map(
            |(what, op)| {
                let leaf = if op.is_empty() { bytes_field(2, &bytes_field(4, &[])) } else { bytes_field(2, &op) };
                let (mut body, mut elements) = (leaf, 1);
                // Each level has few operations, so the limit on their number never applies.
                while 2 * body.len() + 16 <= len {
                    (body, elements) = (bytes_field(2, &bytes_field(4, &body)).repeat(2), 2 * elements + 2);
                }
                Request { what: format!("a legal tree of {what} transactions"), body, elements }
            },
        ));
    }
    requests
}

/// Returns a small request that usually succeeds.
fn plain(message: &str) -> Vec<u8> {
    let field = |field: &Field| match field.name {
        "key" | "prefix" | "name" | "role" | "user" => bytes_field(field.number, b"m/guards"),
        "limit" if message.ends_with("LimitSetRequest") => bytes_field(field.number, &plain(field.kind)),
        "keys" if message.ends_with("Limit") => int_field(field.number, 1_000_000),
        "delimiter" => bytes_field(field.number, b"/"),
        "depth" => int_field(field.number, 10_000),
        "lease" if message.starts_with("v3") => int_field(field.number, OWN_LEASE),
        "success" | "request_put" | "create_request" | "leader" => bytes_field(field.number, &plain(field.kind)),
        _ => Vec::new(),
    };
    MESSAGES[message].iter().flat_map(field).collect()
}

/// Returns encoded fields to append to a [`plain`] message.
fn extremes(message: &str, len: usize, depth: usize) -> Vec<(String, Vec<u8>)> {
    let mut found = Vec::new();
    // The other alternatives of a watch request get no response.
    let is_answered = |field: &&Field| !field.is_oneof || depth > 0 || field.name == "create_request";
    for Field { number, name, kind, is_list, .. } in MESSAGES[message].iter().filter(is_answered) {
        let is_text = matches!(*kind, "bytes" | "string");
        if is_text {
            found.push((format!("a long {name}"), bytes_field(*number, &[b"m/", &vec![b'/'; len][..]].concat())));
        }
        if *is_list && (is_text || MESSAGES.contains_key(kind)) {
            found.push((format!("many {name}"), bytes_field(*number, &[]).repeat(len / 2)));
        } else if *is_list {
            found.push((format!("many {name}"), bytes_field(*number, &vec![0; len])));
        }
        if MESSAGES.contains_key(kind) && depth < 2 && *name != "failure" {
            // An operation has only one request.
            let start = if kind.ends_with("RequestOp") { Vec::new() } else { plain(kind) };
            let wrap =
                |(what, tail)| (format!("{what} in {name}"), bytes_field(*number, &[start.clone(), tail].concat()));
            found.extend(extremes(kind, len, depth + 1).into_iter().map(wrap));
        }
    }
    found
}
