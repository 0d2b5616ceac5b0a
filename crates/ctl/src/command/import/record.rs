//! Interprets the JSON objects that `export`, `etcdctl get -w json` and etcdhelper write.
//!
//! | Source | `key` and `value` | Empty value | `lease` |
//! | --- | --- | --- | --- |
//! | `export` | Text, or `key_base64` and `value_base64` | `""` | Hexadecimal string |
//! | `etcdctl get` | Base64 | Omitted | Decimal number |
//! | etcdhelper | Text | Omitted | Decimal number |
//!
//! The revisions and the version are not validated, because a server assigns them.

use crate::transfer::quoted;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use serde::de::{Deserialize, Deserializer, MapAccess, Visitor};
use serde_json::Value;
use std::fmt;

/// Some versions of etcdhelper add `gkv`, the Kubernetes type of the value.
const FIELDS: [&str; 9] =
    ["key", "key_base64", "value", "value_base64", "create_revision", "mod_revision", "version", "lease", "gkv"];
const RESPONSE_FIELDS: [&str; 4] = ["header", "kvs", "more", "count"];
const EXPORT_ORDER: [&str; 5] = ["key", "value", "create_revision", "mod_revision", "version"];
const GET_ORDER: [&str; 4] = ["key", "create_revision", "mod_revision", "version"];

pub(super) const FORMATS: &str = "import expects JSON from `export`, `etcdctl get -w json` or `etcdhelper dump`, or \
                                  objects such as {\"key\":\"a\",\"value\":\"1\"}";
pub(super) const ROUNDED_LEASE: &str = "the lease ID appears to have been rounded, as jq 1.6 and JavaScript do; import \
                                        the original dump, or pass --leases drop";

#[derive(Debug, Eq, PartialEq)]
pub(super) struct Pair {
    pub(super) key: Bytes,
    pub(super) value: Bytes,
    /// 0 for none.
    pub(super) lease: i64,
}

/// The encoding of the fields `key` and `value`.
#[derive(Clone, Copy, Eq, PartialEq)]
pub(super) enum Encoding {
    Text,
    Base64,
}

/// The position of a pair in the input.
#[derive(Clone, Copy, Eq, PartialEq)]
pub(super) enum Place {
    Top,
    Array,
    Response,
}

/// The order of the fields of a pair.
#[derive(Clone, Copy, Eq, PartialEq)]
pub(super) enum Order {
    Export,
    Get,
    Other,
}

/// A pair before decoding.
pub(super) struct Record {
    pub(super) place: Place,
    pub(super) order: Order,
    pub(super) has_revisions: bool,
    key: Field,
    value: Field,
    lease: Option<Value>,
}

/// The two forms of a key or value.
struct Field {
    plain: Option<Value>,
    base64: Option<Value>,
}

impl Record {
    pub(super) fn new(members: Members, place: Place) -> Result<Record, String> {
        let begins = |order: &[&str]| members.0.iter().map(|(name, _)| name).take(order.len()).eq(order);
        let order = match (begins(&EXPORT_ORDER), begins(&GET_ORDER)) {
            (true, _) => Order::Export,
            (_, true) => Order::Get,
            _ => Order::Other,
        };
        let [key, key_base64, value, value_base64, created, modified, version, lease, _] = members.fields(FIELDS)?;
        Ok(Record {
            place,
            order,
            has_revisions: created.is_some() && modified.is_some() && version.is_some(),
            key: Field { plain: key, base64: key_base64 },
            value: Field { plain: value, base64: value_base64 },
            lease,
        })
    }

    pub(super) fn has_value(&self) -> bool {
        self.value.base64.is_some() || self.value.plain.as_ref().is_some_and(|value| !value.is_null())
    }

    /// Returns the lease ID if it is a JSON number other than 0, which `export` never writes.
    pub(super) fn numeric_lease(&self) -> Option<i64> {
        self.lease.as_ref().and_then(Value::as_i64).filter(|id| *id != 0)
    }

    /// Returns the decoded key if the pair could come from `etcdctl get`.
    pub(super) fn key_if_base64(&self) -> Option<Vec<u8>> {
        let [key, value] = self.fields_if_base64();
        value.and(key)
    }

    /// Returns the decoded key and value, each if it is valid base64. A missing value is empty.
    pub(super) fn fields_if_base64(&self) -> [Option<Vec<u8>>; 2] {
        let decode = |field: &Field| STANDARD.decode(field.plain.as_ref()?.as_str()?).ok();
        let is_plain = self.key.base64.is_none() && self.value.base64.is_none();
        let value = if self.has_value() { decode(&self.value) } else { Some(Vec::new()) };
        [decode(&self.key), value].map(|field| field.filter(|_| is_plain))
    }

    /// Decodes the pair. `encoding` does not apply inside a response, which is always base64.
    pub(super) fn decode(self, encoding: Encoding, keep_lease: bool) -> Result<Pair, String> {
        let is_base64 = encoding == Encoding::Base64 || self.place == Place::Response;
        let is_empty = !self.has_value() && (is_base64 || (self.place == Place::Array && self.has_revisions));
        let key = self.key.decode("key", is_base64)?;
        if key.is_empty() {
            return Err("the key is empty".into());
        }
        let value = if is_empty { Bytes::new() } else { self.value.decode("value", is_base64)? };
        let lease = match self.lease {
            Some(lease) if keep_lease => lease_id(&lease, is_base64, self.has_revisions)?,
            _ => 0,
        };
        Ok(Pair { key, value, lease })
    }
}

impl Field {
    fn decode(self, name: &str, is_base64: bool) -> Result<Bytes, String> {
        let (value, suffix) = match (self.plain, self.base64) {
            (Some(value), None) => (value, ""),
            (None, Some(value)) => (value, "_base64"),
            (Some(_), Some(_)) => return Err(format!("both \"{name}\" and \"{name}_base64\" are present; remove one")),
            (None, None) => return Err(format!("the {name} is missing; add \"{name}\" or \"{name}_base64\"")),
        };
        match value {
            Value::String(text) if suffix.is_empty() && !is_base64 => Ok(text.into()),
            Value::String(text) => STANDARD.decode(text).map(Bytes::from).map_err(|_| {
                format!("\"{name}{suffix}\" is not valid base64; use the standard alphabet, with padding and no spaces")
            }),
            other => Err(format!("\"{name}{suffix}\" must be a string, not {}", kind(&other))),
        }
    }
}

fn lease_id(lease: &Value, is_base64: bool, has_revisions: bool) -> Result<i64, String> {
    let id = match lease {
        Value::Null => Some(0),
        Value::String(text) if text.is_empty() => Some(0),
        // The JSON gateway quotes 64-bit integers.
        Value::String(text) if is_base64 => text.parse().ok(),
        Value::String(text) => {
            i64::from_str_radix(text, 16).or_else(|_| u64::from_str_radix(text, 16).map(u64::cast_signed)).ok()
        }
        Value::Number(id) if is_base64 || has_revisions => return id.as_i64().ok_or_else(|| ROUNDED_LEASE.into()),
        // In a handwritten pair, any other number could be hexadecimal without its quotes.
        other => other.as_i64().filter(|id| *id == 0),
    };
    let form = if is_base64 { "a decimal integer" } else { "a hexadecimal string, such as \"694d77aa9e38260f\"" };
    id.ok_or_else(|| format!("\"lease\" must be {form}; to ignore it, pass --leases drop"))
}

/// The fields of a range response that show whether it is complete.
pub(super) struct Response {
    pub(super) more: bool,
    /// The number of keys in the range, including those that the response omits.
    pub(super) count: u64,
    /// The integers in the header, which include the 64-bit cluster and member IDs.
    pub(super) ids: Vec<u64>,
}

impl Response {
    /// Interprets a response from which the pairs have been cut out.
    pub(super) fn new(members: Members) -> Result<Response, String> {
        let [header, pairs, more, count] = members.fields(RESPONSE_FIELDS)?.map(Option::unwrap_or_default);
        if !pairs.is_null() && !pairs.as_array().is_some_and(Vec::is_empty) {
            return Err("\"kvs\" must be an array of pairs".into());
        }
        let count = count.as_u64().or_else(|| count.as_str()?.parse().ok()).unwrap_or(0);
        let ids = header.as_object().into_iter().flatten().filter_map(|(_, id)| id.as_u64()).collect();
        Ok(Response { ids, more: !matches!(more, Value::Null | Value::Bool(false)), count })
    }
}

fn kind(value: &Value) -> &'static str {
    match value {
        Value::Null => "null",
        Value::Bool(_) => "a boolean",
        Value::Number(_) => "a number",
        Value::String(_) => "a string",
        Value::Array(_) => "an array",
        Value::Object(_) => "an object",
    }
}

/// The members of a JSON object in order, including repeated ones, which a map would hide.
pub(super) struct Members(Vec<(String, Value)>);

impl Members {
    pub(super) fn is_response(&self) -> bool {
        self.0.first().is_some_and(|(name, _)| RESPONSE_FIELDS.contains(&name.as_str()))
    }

    /// Returns the value for each of `names`, and rejects other and repeated names.
    fn fields<const N: usize>(self, names: [&str; N]) -> Result<[Option<Value>; N], String> {
        let mut fields = [const { None }; N];
        for (name, value) in self.0 {
            let Some(at) = names.iter().position(|field| *field == name) else {
                let (name, names) = (quoted(name.as_bytes()), names.join(", "));
                return Err(format!("unknown field {name}; the fields are {names}; {FORMATS}"));
            };
            if fields[at].replace(value).is_some() {
                return Err(format!("field \"{name}\" is repeated"));
            }
        }
        Ok(fields)
    }
}

impl<'de> Deserialize<'de> for Members {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Members, D::Error> {
        deserializer.deserialize_map(Members(Vec::new()))
    }
}

impl<'de> Visitor<'de> for Members {
    type Value = Members;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut map: A) -> Result<Members, A::Error> {
        while let Some(member) = map.next_entry()? {
            self.0.push(member);
        }
        Ok(self)
    }
}
