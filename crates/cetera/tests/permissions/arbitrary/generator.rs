//! Generates protobuf requests with arbitrary field values from the gateway's message schema.

use std::collections::HashMap;
use std::sync::LazyLock;

use cetera_proto::services::{Method, MethodId, ServiceId};
use cetera_rng::Rng;

use crate::permissions::deployment::{FOREIGN_LEASE, OWN_LEASE};
use crate::permissions::wire::{bytes_field, int_field};

const SCHEMA: &str = concat!(
    include_str!("../../../../json-api/schema.txt"),
    include_str!("../../../../json-api/browse.txt"),
    "message grpc.health.v1.HealthCheckRequest\n1 service service string\n",
);

/// Keys and prefixes that the restricted user may use.
const OWN: [&[u8]; 10] = [b"m/", b"m/", b"m/x/", b"m/x/1", b"m/e", b"m/x", b"m/\xff", b"m/z", b"k", b"w/1"];
/// Keys on and beyond the edges of its permissions.
const EDGES: [&[u8]; 18] = [
    b"",
    b"\0",
    b"a",
    b"a/",
    b"b",
    b"k\0",
    b"k/",
    b"l",
    b"m",
    b"m.",
    b"m0",
    b"m0\0",
    b"w/",
    b"w0",
    b"x/e",
    b"z/",
    b"\xff",
    b"\xff\xff",
];
const EXTREMES: [i64; 9] = [-1, -2, i64::MIN, i64::MAX, i64::MAX - 1, 1 << 31, 1 << 32, 9_000_000_000, 9_000_000_001];
/// None is a URL or a version, so no request changes the cluster's membership or version.
const STRINGS: [&str; 7] = ["", "a", "b", "é\0\"", "restricted", "$2a$", "-1"];

pub(crate) struct Field {
    pub(crate) number: u32,
    pub(crate) name: &'static str,
    pub(crate) kind: &'static str,
    pub(crate) is_list: bool,
    pub(crate) is_oneof: bool,
}

pub(crate) static MESSAGES: LazyLock<HashMap<&str, Vec<Field>>> = LazyLock::new(|| {
    let (mut messages, mut current) = (HashMap::<_, Vec<_>>::new(), "");
    for line in SCHEMA.lines().filter(|line| !line.starts_with(['#', 'c'])) {
        match line.split_whitespace().collect::<Vec<_>>()[..] {
            ["message", name] => current = messages.entry(name).insert_entry(Vec::new()).key(),
            [number, name, _, kind, ref rest @ ..] => messages.entry(current).or_default().push(Field {
                number: number.parse().expect("a field number"),
                name,
                kind,
                is_list: rest.contains(&"list"),
                is_oneof: rest.iter().any(|word| word.starts_with("oneof=")),
            }),
            _ => {}
        }
    }
    messages
});

/// Generates a well-formed request for `method`.
pub(super) fn request(rng: &mut Rng, method: &Method) -> Vec<u8> {
    message(rng, request_name(method), 0)
}

pub(crate) fn request_name(method: &Method) -> &'static str {
    let path = if method.id == MethodId::RangeStream { MethodId::Range.method().path } else { method.path };
    let declared = SCHEMA.lines().find_map(|line| line.strip_prefix(&format!("call {path} "))?.split(' ').next());
    let name = declared.or((method.service_id == ServiceId::Health).then_some("grpc.health.v1.HealthCheckRequest"));
    name.unwrap_or_else(|| panic!("the schema has no request for {method}"))
}

fn message(rng: &mut Rng, name: &str, depth: u32) -> Vec<u8> {
    let fields = &MESSAGES[name];
    let alternatives: Vec<u32> = fields.iter().filter(|field| field.is_oneof).map(|field| field.number).collect();
    let chosen = alternatives.first().map(|first| if rng.coin() { *first } else { pick(rng, &alternatives) });
    let mut out = Vec::new();
    for field in fields {
        let count = match field.name {
            _ if field.is_oneof => u64::from(chosen == Some(field.number)),
            _ if field.is_list => rng.below(if depth < 5 { 3 } else { 1 }),
            "key" | "prefix" | "name" | "leader" | "ID" | "delimiter" => u64::from(rng.chance(95)),
            "range_end" | "after" => u64::from(rng.coin()),
            _ => u64::from(rng.chance(25)),
        };
        for _ in 0..count {
            out.extend(value(rng, field, depth));
        }
    }
    out
}

fn value(rng: &mut Rng, field: &Field, depth: u32) -> Vec<u8> {
    let Field { number, name, kind, .. } = *field;
    match kind {
        "bytes" => bytes_field(number, &bytes(rng, name)),
        "string" => bytes_field(number, pick(rng, &STRINGS).repeat(pick(rng, &[1, 1, 1, 80])).as_bytes()),
        "bool" => int_field(number, 1),
        _ if MESSAGES.contains_key(kind) => bytes_field(number, &message(rng, kind, depth + 1)),
        _ if matches!(name, "ID" | "lease") && rng.chance(60) => {
            int_field(number, pick(rng, &[OWN_LEASE, FOREIGN_LEASE]))
        }
        _ if rng.chance(30) => int_field(number, pick(rng, &EXTREMES)),
        "int64" => int_field(number, rng.below(20) as i64),
        _ => int_field(number, rng.below(5) as i64),
    }
}

fn bytes(rng: &mut Rng, field: &str) -> Vec<u8> {
    let mut out = match field {
        "delimiter" | "contains" => pick(rng, &[&b"/"[..], b"/", b"/", b"", b"\xff", b"m", b"/x/"]),
        "range_end" if rng.coin() => b"m0",
        "range_end" | "after" if rng.chance(70) => pick(rng, &EDGES),
        _ if rng.chance(70) => pick(rng, &OWN),
        _ => pick(rng, &EDGES),
    }
    .to_vec();
    while rng.chance(15) {
        let (byte, len) = (rng.next_u64() as u8, pick(rng, &[1, 1, 1, 2, 300]));
        out.extend(std::iter::repeat_n(pick(rng, &[b'/', b'/', 0, 0xff, byte]), len));
    }
    out
}

/// Damages a request at the byte level.
pub(super) fn damage(rng: &mut Rng, request: &mut Vec<u8>) {
    let at = rng.below(request.len() as u64 + 1) as usize;
    if rng.coin() { request.truncate(at) } else { request.insert(at, rng.next_u64() as u8) }
}

/// Builds requests that nest up to, and just beyond, the decoder's recursion limit of 100.
pub(crate) fn deeply_nested(method: &Method) -> Vec<Vec<u8>> {
    // An unknown group with field number 15.
    let groups = (98..=101).map(|depth| [vec![0x7b; depth], vec![0x7c; depth]].concat());
    let put = bytes_field(2, &bytes_field(2, &bytes_field(1, b"m/nested")));
    let txn = |depth| (0..depth).fold(put.clone(), |inner, _| bytes_field(2, &bytes_field(4, &inner)));
    groups.chain((48..=51).filter(|_| method.id == MethodId::Txn).map(txn)).collect()
}

fn pick<T: Copy>(rng: &mut Rng, choices: &[T]) -> T {
    choices[rng.below(choices.len() as u64) as usize]
}
