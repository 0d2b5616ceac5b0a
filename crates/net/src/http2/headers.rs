//! Corrects the request headers that etcd's gRPC server accepts but `h2` rejects.
//!
//! | Header | Correction |
//! | --- | --- |
//! | An `:authority` that is not a host and port | Replaced |
//! | A malformed or missing `:scheme` | Replaced |
//! | `content-length`, which grpc-go does not check | Removed |
//! | `:protocol`, HTTP/1's hop-by-hop headers except `connection`, and `te` other than `trailers` | Removed |
//!
//! Malformed authorities are common. gRPC's C library sends its whole target, such as `a:2379,b:2379` or an escaped
//! socket path. Go's clientv3 3.5.0 sends `#initially=[a:2379]`, and the 3.4 maintenance client sends `http://a:2379`.
//!
//! Blocks pass unchanged until the first correction. That leaves `h2`'s dynamic table different from the client's, so
//! every later field is sent as a literal, from this module's own copy of the table.

use std::collections::VecDeque;

use http::uri::{Authority, Scheme};

use super::HEADER_LIST_BYTES_MAX;
use super::hpack::{Field, Fields, Name, Text, put_integer, put_literal};

/// The last index of the static table (RFC 7541, appendix A).
const STATIC_ENTRIES: usize = 61;
/// The static entries `:authority` with an empty value, and `:scheme: http`.
const AUTHORITY: usize = 1;
const SCHEME_HTTP: u8 = 0x80 | 6;
/// The size of the client's dynamic table is at most HTTP/2's default, because no setting raises it.
const TABLE_BYTES: usize = 4_096;
/// Longer names are not among those that need a correction, and longer values are treated as malformed.
const NAME_BYTES_MAX: usize = 17;
const VALUE_BYTES_MAX: usize = 512;
/// The most that literals may add to a block. Without a limit, one byte could stand for a whole table entry.
const GROWTH_BYTES_MAX: usize = 256 << 10;

/// The state of one connection's header compression.
#[derive(Debug, Default)]
pub(super) struct Headers {
    /// The client's dynamic table, newest first. It may keep entries that the client has evicted.
    table: VecDeque<Entry>,
    /// The total of [`Entry::size_min`].
    table_bytes: usize,
    is_rewriting: bool,
    /// The number of fields in the last block.
    pub(super) field_count: usize,
}

#[derive(Debug)]
struct Entry {
    /// The corrected field, as a literal that does not refer to the dynamic table.
    literal: Box<[u8]>,
    role: Role,
    is_removed: bool,
}

#[derive(Copy, Clone, Debug, Eq, PartialEq)]
enum Role {
    Authority,
    Scheme,
    OtherPseudo,
    Te,
    Unwanted,
    Regular,
}

#[derive(Default)]
struct Roles(u8);

impl Roles {
    fn insert(&mut self, role: Role) {
        self.0 |= 1 << role as u8;
    }

    fn contains(&self, role: Role) -> bool {
        self.0 & (1 << role as u8) != 0
    }

    fn is_empty(&self) -> bool {
        self.0 == 0
    }
}

/// A header block that violates HPACK or is too large.
#[derive(Debug)]
pub(super) struct Malformed;

impl Headers {
    /// Reads the next header block of the connection. Returns its replacement, if it needs one.
    pub(super) fn correct(&mut self, block: &[u8]) -> Result<Option<Vec<u8>>, Malformed> {
        let bytes_max = (block.len() + GROWTH_BYTES_MAX).min(HEADER_LIST_BYTES_MAX as usize);
        let mut out = self.is_rewriting.then(Vec::new);
        let mut fields = Fields::new(block);
        let mut seen = Roles::default();
        self.field_count = 0;
        while let [first, rest @ ..] = fields.rest {
            self.field_count += 1;
            if out.is_none()
                && let Some(role) = self.role_of_byte(*first)
            {
                seen.insert(role);
                fields.rest = rest;
                continue;
            }
            let before = &block[..block.len() - fields.rest.len()];
            let field = fields.field().ok_or(Malformed)?;
            let role = self.role_of(field)?;
            let correction = role.and_then(|role| correction(role, field));
            // `h2` accepts a new table size only at the start of a block.
            if correction.is_some() || fields.has_long_integer || role.is_none() && !seen.is_empty() {
                out.get_or_insert_with(|| before.to_vec());
            }
            if let Some(role) = role {
                seen.insert(role);
                self.apply(field, role, correction, out.as_mut());
            }
            if out.as_ref().is_some_and(|out| out.len() > bytes_max) {
                return Err(Malformed);
            }
        }
        self.is_rewriting = out.is_some();
        // Trailers have no pseudo-headers.
        if !seen.contains(Role::Scheme) && (seen.contains(Role::Authority) || seen.contains(Role::OtherPseudo)) {
            let out = out.get_or_insert_with(|| block.to_vec());
            let mut fields = Fields::new(out);
            let mut start = 0;
            while matches!(fields.field(), Some(Field::Resize)) {
                start = out.len() - fields.rest.len();
            }
            out.insert(start, SCHEME_HTTP);
        }
        Ok(out)
    }

    /// Returns the role of a field that takes only this byte and needs no correction, as most fields do.
    fn role_of_byte(&self, byte: u8) -> Option<Role> {
        let role = match usize::from(byte.checked_sub(0x80)?) {
            0 | AUTHORITY | 0x7f => return None,
            index @ 2..=STATIC_ENTRIES => Role::of_static(index),
            index => self.table.get(index - STATIC_ENTRIES - 1)?.role,
        };
        (role != Role::Unwanted).then_some(role)
    }

    /// Returns `None` for a new table size, which is not a header.
    fn role_of(&self, field: Field<'_>) -> Result<Option<Role>, Malformed> {
        Ok(Some(match field {
            Field::Resize => return Ok(None),
            Field::Literal { name: Name::Literal(name), .. } => Role::of_name(name),
            Field::Indexed(index) | Field::Literal { name: Name::Indexed(index), .. } => match index {
                0 => return Err(Malformed),
                1..=STATIC_ENTRIES => Role::of_static(index),
                _ => self.table.get(index - STATIC_ENTRIES - 1).ok_or(Malformed)?.role,
            },
        }))
    }

    /// Updates the table for a field whose indexes are valid, and appends the corrected field to `out`.
    fn apply(&mut self, field: Field<'_>, role: Role, correction: Option<Correction>, out: Option<&mut Vec<u8>>) {
        let entry = |index: usize| index.checked_sub(STATIC_ENTRIES + 1).map(|at| &self.table[at]);
        let is_removed = matches!(correction, Some(Correction::Remove));
        let (name, value, is_inserted) = match (field, correction) {
            (Field::Literal { name, is_inserted, .. }, Some(Correction::Replace(value))) => (name, value, is_inserted),
            (Field::Literal { name, value, is_inserted }, _) => (name, value, is_inserted),
            (Field::Indexed(index), Some(Correction::Replace(value))) => (Name::Indexed(index), value, false),
            (Field::Indexed(index), _) => {
                match (entry(index), out) {
                    (Some(entry), Some(out)) if !entry.is_removed => out.extend_from_slice(&entry.literal),
                    (None, Some(out)) if !is_removed => put_integer(0x80, 7, index, out),
                    _ => {}
                }
                return;
            }
            (Field::Resize, _) => return,
        };
        let name = match name {
            Name::Indexed(index) => entry(index).map_or(name, Entry::name),
            Name::Literal(_) => name,
        };
        if let Some(out) = out.filter(|_| !is_removed) {
            put_literal(name, value, out);
        }
        if is_inserted {
            let mut literal = Vec::with_capacity(32);
            put_literal(name, value, &mut literal);
            self.insert(Entry { literal: literal.into(), role, is_removed });
        }
    }

    fn insert(&mut self, entry: Entry) {
        self.table_bytes += entry.size_min();
        self.table.push_front(entry);
        while self.table_bytes > TABLE_BYTES
            && let Some(oldest) = self.table.pop_back()
        {
            self.table_bytes -= oldest.size_min();
        }
    }
}

impl Entry {
    fn name(&self) -> Name<'_> {
        match Fields::new(&self.literal).field() {
            Some(Field::Literal { name, .. }) => name,
            _ => unreachable!("an entry holds one literal"),
        }
    }

    /// Returns at most the entry's size in the client's table, so that it is never evicted here first. That size is 32
    /// plus the decoded lengths, and a Huffman code takes less than four bytes. The allowance covers the prefixes and a
    /// replaced value.
    fn size_min(&self) -> usize {
        32 + self.literal.len().saturating_sub(16) / 4
    }
}

impl Role {
    fn of_static(index: usize) -> Role {
        match index {
            AUTHORITY => Role::Authority,
            6 | 7 => Role::Scheme,
            2..=14 => Role::OtherPseudo,
            // `content-length` and `transfer-encoding`.
            28 | 57 => Role::Unwanted,
            _ => Role::Regular,
        }
    }

    fn of_name(name: Text<'_>) -> Role {
        match name.decode(NAME_BYTES_MAX).as_deref().unwrap_or_default() {
            b":authority" => Role::Authority,
            b":scheme" => Role::Scheme,
            b"te" => Role::Te,
            b":protocol" | b"content-length" | b"keep-alive" | b"proxy-connection" | b"transfer-encoding"
            | b"upgrade" => Role::Unwanted,
            [b':', ..] => Role::OtherPseudo,
            _ => Role::Regular,
        }
    }
}

#[derive(Copy, Clone)]
enum Correction {
    Replace(Text<'static>),
    Remove,
}

/// Returns what to do with a field. The entries of the dynamic table have been corrected already.
fn correction(role: Role, field: Field<'_>) -> Option<Correction> {
    let value = match field {
        _ if role == Role::Unwanted => return Some(Correction::Remove),
        Field::Literal { value, .. } => value,
        Field::Indexed(AUTHORITY) => Text::plain(b""),
        Field::Indexed(_) | Field::Resize => return None,
    };
    let is = |test: fn(&[u8]) -> bool| value.decode(VALUE_BYTES_MAX).is_some_and(|value| test(&value));
    match role {
        // This name is reserved, so it matches no list of allowed hosts (RFC 2606).
        Role::Authority if !is(|value| Authority::try_from(value).is_ok()) => {
            Some(Correction::Replace(Text::plain(b"invalid")))
        }
        Role::Scheme if !is(|value| Scheme::try_from(value).is_ok()) => Some(Correction::Replace(Text::plain(b"http"))),
        Role::Te if !is(|value| value == b"trailers") => Some(Correction::Remove),
        _ => None,
    }
}
